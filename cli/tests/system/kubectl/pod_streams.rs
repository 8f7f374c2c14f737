//! exec, cp, attach and port-forward.

use std::ffi::OsStr;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::thread;

use serde_json::json;

use super::program;
use crate::cluster::Cluster;
use crate::manifests::pod;
use crate::program::{Program, finish, text};

/// kubectl with these words, against a cluster that it knows only by its address.
fn command(program: &OsStr, cluster: &Cluster, words: &[&str]) -> Command {
    let mut command = Command::new(program);
    command
        .arg(format!("--server=http://{}", cluster.address()))
        .args(words)
        .env("HOME", cluster.place.path("home"))
        .env_remove("KUBECONFIG");
    command
}

#[test]
fn kubectl_runs_commands_copies_files_and_attaches() {
    let program = program();
    let cluster = Cluster::with_pod();
    let run = |words: &[&str], input: &[u8]| {
        let mut command = command(&program, &cluster, words);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        finish(command.spawn().expect("kubectl starts"), input.to_vec())
    };
    let output = run(&["exec", "-i", "p", "--", "sh", "-c", "cat; exit 3"], b"said");
    assert_eq!(
        (output.status.code(), output.stdout.as_slice()),
        (Some(3), &b"said"[..]),
        "{output:?}"
    );
    let output = run(&["exec", "p", "-c", "other", "--", "true"], b"");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("container other is not valid"),
        "{output:?}"
    );

    let data: Vec<u8> = (0..500_000_u32).flat_map(u32::to_le_bytes).collect();
    let original = cluster.place.file("original", &data);
    let [there, back] = ["there", "back"].map(|name| text(&cluster.place.path(name)));
    for (from, to) in [
        (original, format!("p:{there}")),
        (format!("p:{there}"), back.clone()),
    ] {
        let output = run(&["cp", &from, &to], b"");
        assert!(output.status.success(), "{output:?}");
    }
    assert!(std::fs::read(back).expect("it is there") == data);

    let mut manifest = pod("reads", "read line; echo \"<$$line>\"");
    manifest["spec"]["containers"][0]["stdin"] = json!(true);
    cluster.apply(manifest);
    cluster.wait("pod/reads", "condition=Ready");
    let output = run(&["attach", "-i", "reads"], b"said\n");
    assert_eq!(
        (output.status.code(), output.stdout.as_slice()),
        (Some(0), &b"<said>\n"[..]),
        "{output:?}"
    );

    let words = "run -i --rm --quiet --restart=Never cat --image=busybox --";
    let mut words: Vec<_> = words.split(' ').collect();
    words.extend(["sh", "-c", "echo start; cat; echo end"]);
    let output = run(&words, b"data\n");
    assert!(output.stdout.starts_with(b"start\ndata\nend\n"), "{output:?}");

    // It has ended long before its client is attached.
    let words = "run -i --rm --quiet short --image=busybox -- echo hi";
    let output = run(&words.split(' ').collect::<Vec<_>>(), b"");
    assert!(
        output.status.success() && output.stdout.starts_with(b"hi\n"),
        "{output:?}"
    );
}

/// It speaks SPDY, from 1.31 on within a WebSocket.
#[test]
fn kubectl_leads_to_a_port() {
    let program = program();
    let cluster = Cluster::with_pod();
    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = server.local_addr().expect("an address").port();
    let command = command(&program, &cluster, &["port-forward", "p", &format!(":{port}")]);
    let mut forward = Program::start(command, "kubectl port-forward", "");
    let told = forward.until("Forwarding from 127.0.0.1:");
    let address = told.split(' ').nth(2).expect("the address").to_owned();
    let data = vec![5; 4_000_000];
    for _ in 0..2 {
        let (sent, address) = (data.clone(), address.clone());
        let client = thread::spawn(move || {
            let mut stream = TcpStream::connect(address).expect("it listens");
            stream.write_all(&sent).expect("it is taken");
            let mut answer = vec![0; sent.len()];
            stream.read_exact(&mut answer).expect("an answer");
            answer
        });
        let (mut stream, _) = server.accept().expect("a connection");
        let mut heard = vec![0; data.len()];
        stream.read_exact(&mut heard).expect("a question");
        stream.write_all(&heard).expect("it is taken");
        assert!(client.join().expect("no panic") == data);
    }
    drop(server);
    let mut refused = TcpStream::connect(address).expect("it listens");
    assert_eq!(refused.read(&mut [0]).unwrap_or(0), 0);
    forward.until("nobody listens on port");
}
