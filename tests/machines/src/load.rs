//! HTTP requests, each on a connection of its own.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use crate::machine::Machine;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);

/// The body of the page `/` at `ADDRESS:PORT`.
pub fn get(address: &str) -> io::Result<String> {
    let mut stream =
        TcpStream::connect_timeout(&address.parse().map_err(io::Error::other)?, REQUEST_TIMEOUT)?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let body = response
        .split_once("\r\n\r\n")
        .filter(|(head, _)| head.contains(" 200 "));
    body.map(|(_, body)| body.trim().to_owned())
        .ok_or_else(|| io::Error::other(format!("{response:?}")))
}

/// Runs `work` while a machine sends requests at a fixed rate. Returns when each request began and ended, and its result.
pub fn under_load(
    client: &Machine,
    address: &str,
    per_second: u32,
    work: impl FnOnce(),
) -> Vec<(Range<Instant>, io::Result<String>)> {
    let (working, done) = mpsc::channel::<()>();
    let load = move || {
        let (mut requests, mut due) = (Vec::new(), Instant::now());
        while done.recv_timeout(due.saturating_duration_since(Instant::now()))
            == Err(RecvTimeoutError::Timeout)
        {
            due += Duration::from_secs(1) / per_second;
            let address = address.to_owned();
            requests.push(std::thread::spawn(move || {
                let (began, result) = (Instant::now(), get(&address));
                (began..Instant::now(), result)
            }));
        }
        requests
            .into_iter()
            .map(|request| request.join().expect("a request returns its errors"))
            .collect()
    };
    std::thread::scope(|scope| {
        let load = scope.spawn(|| client.within(load));
        work();
        drop(working);
        load.join().expect("the load returns its errors")
    })
}
