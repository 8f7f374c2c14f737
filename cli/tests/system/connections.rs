//! As many idle connections as a large cluster has: the server goes on to answer others.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};

use crate::program::{Program, TestDirectory, text};

const CONNECTIONS: u64 = 10_000;
/// What this process needs besides, with all other tests in it.
const OTHER_FILES: u64 = 2_000;
/// The longest time that an answer may take.
const ANSWER_MAX: Duration = Duration::from_mins(1);

/// Asks whether the server is well, and keeps the connection.
fn asked(address: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(Some(ANSWER_MAX)).expect("a limit");
    stream
        .write_all(b"GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n")
        .expect("it is taken");
    let mut answer = Vec::new();
    let mut part = [0; 512];
    while !answer.ends_with(b"\r\n\r\nok") {
        let bytes = stream.read(&mut part).expect("an answer");
        assert!(bytes > 0, "it was closed: {}", String::from_utf8_lossy(&answer));
        answer.extend_from_slice(&part[..bytes]);
    }
    stream
}

#[test]
fn ten_thousand_idle_connections_keep_nobody_out() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    setrlimit(Resource::Nofile, raised).expect("up to the maximum everybody may");
    let needed = CONNECTIONS + OTHER_FILES;
    assert!(
        maximum.is_none_or(|maximum| maximum >= needed),
        "this test needs {needed} open files: raise the limit with `ulimit -Hn {needed}`"
    );
    let place = TestDirectory::new();
    // As most machines start it, whatever the limit of this process.
    let mut command = Command::new("sh");
    command
        .args([
            "-c",
            r#"ulimit -Sn 1024; exec "$0" server --listen 127.0.0.1:0 --data-dir "$1""#,
        ])
        .args([env!("CARGO_BIN_EXE_bosun"), &text(&place.path("server"))])
        .env("HOME", place.path("home"));
    let mut server = Program::start(command, "server", "");
    let line = server.until("listening on ");
    let address = line.trim().rsplit(' ').next().expect("the address in the line");
    let idle: Vec<_> = (0..CONNECTIONS).map(|_| asked(address)).collect();
    place
        .start_with("get namespaces", Some(address), "")
        .end()
        .succeeded();
    drop(idle);
    server.signal(Signal::TERM);
    server.end().succeeded();
}
