//! An HTTP server on loopback for what Bosun sends to other programs: it answers every request alike.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};
use std::thread;

/// A request that it has answered.
pub(crate) struct Request {
    /// The first line and the headers.
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
}

/// An answer without a body.
pub(crate) const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// Starts one that gives this answer. Returns its address, and the requests in the order in which they came.
pub(crate) fn http_endpoint(answer: &'static str) -> (String, Receiver<Request>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = format!("http://{}", listener.local_addr().expect("an address"));
    let (sender, requests) = channel();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.expect("a connection"));
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).is_ok_and(|read| read > 0) {}
            let length = head
                .lines()
                .find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
            let mut body = vec![0; length.unwrap_or(0)];
            if !head.ends_with("\r\n\r\n") || stream.read_exact(&mut body).is_err() {
                // The program has ended while it was beginning a request.
                continue;
            }
            // Before the answer, because the client may end after it.
            let sent = sender.send(Request { head, body });
            stream
                .get_mut()
                .write_all(answer.as_bytes())
                .expect("the client waits for the answer");
            if sent.is_err() {
                return;
            }
        }
    });
    (address, requests)
}
