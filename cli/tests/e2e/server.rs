//! Starting a server where it cannot run: each refusal names the setting and the way out.

use std::net::TcpListener;

use crate::cluster::Cluster;
use crate::program::{TestDirectory, text};

#[test]
fn a_second_start_on_one_directory_is_refused() {
    let cluster = Cluster::up();
    let second = cluster.place.bosun(&cluster.up_line());
    second.refused(&[
        &text(&cluster.place.path("data")),
        "in use by another bosun process",
    ]);
    // The first is none the worse for it.
    cluster.ok("get nodes");
}

#[test]
fn a_port_in_use_is_named() {
    let place = TestDirectory::new();
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = taken.local_addr().expect("an address").to_string();
    for line in [
        format!("up --listen {address} --data-dir {}", text(&place.path("up"))),
        format!(
            "server --listen {address} --data-dir {}",
            text(&place.path("server"))
        ),
    ] {
        place.bosun(&line).refused(&[&address, "--listen"]);
    }
    place
        .bosun("up --listen nowhere")
        .refused(&["nowhere", "IP:PORT"]);
    place
        .bosun(&format!(
            "server --listen 0.0.0.0:0 --advertise a:7600 --servers a:7600,b:7600 --name a --data-dir {}",
            text(&place.path("open"))
        ))
        .refused(&["--keys", "--insecure-plaintext"]);
}

#[test]
fn a_directory_of_another_format_is_refused_and_left_as_it_is() {
    let mut cluster = Cluster::up();
    cluster.stop().succeeded();
    let segment = first_segment(&cluster.place);
    let mut bytes = std::fs::read(&segment).expect("a segment of the log");
    let original = bytes.clone();
    // The head as docs/design/log-format.md has it: version at 8, checksum of the 64 bytes at 12.
    bytes[8] = 99;
    bytes[12..16].fill(0);
    let checksum = crc32fast::hash(&bytes[..64]);
    bytes[12..16].copy_from_slice(&checksum.to_le_bytes());
    std::fs::write(&segment, &bytes).expect("a segment of the log");
    let refused = cluster.place.bosun(&cluster.up_line());
    refused.refused(&["99", "version"]);
    assert_eq!(std::fs::read(&segment).expect("a segment of the log"), bytes);
    std::fs::write(&segment, original).expect("a segment of the log");
    cluster.start();
}

/// The first file of the raft log.
fn first_segment(place: &TestDirectory) -> std::path::PathBuf {
    let mut waiting = vec![place.path("data")];
    let mut found = Vec::new();
    while let Some(folder) = waiting.pop() {
        for entry in std::fs::read_dir(folder).expect("a folder") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                waiting.push(path);
            } else if path.extension().is_some_and(|end| end == "log") && text(&path).contains("raft") {
                found.push(path);
            }
        }
    }
    found.sort();
    found.into_iter().next().expect("a segment")
}

#[test]
fn a_directory_that_cannot_be_written_is_named() {
    let place = TestDirectory::new();
    let file = place.file("file", "not a directory");
    place
        .bosun(&format!("up --listen 127.0.0.1:0 --data-dir {file}"))
        .refused(&["data directory", &file, "another directory"]);
    // A place where also root cannot write.
    place
        .bosun("up --listen 127.0.0.1:0 --data-dir /proc/bosun")
        .refused(&["data directory", "/proc/bosun"]);
}

#[test]
fn no_server_is_told_with_the_way_out() {
    let place = TestDirectory::new();
    for line in [
        "get pods",
        "apply -f examples/job.yaml",
        "delete job x",
        "logs x",
        "describe job x",
        "wait job/x --for=delete",
        "scale rs/x --replicas=1",
        "run examples/job.yaml",
    ] {
        // Port 1 is where nobody listens.
        place.bosun(&format!("{line} --server 127.0.0.1:1")).refused(&[
            "127.0.0.1:1",
            "bosun up",
            "--server",
        ]);
    }
    place.bosun("get pods --server somewhere").refused(&["somewhere"]);
}
