//! Clients that mean harm or are broken: requests of two meanings, and watches that nobody reads. The server stays up and
//! answers others.

use bosun_host::{Connection, Host};
use http::{Method, StatusCode};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::http::Http;
use crate::server::{TestServer, soon};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
/// A request that must never be seen as one: it stands where only a wrong reading finds it.
const HIDDEN: &str =
    "DELETE /api/v1/namespaces/default/configmaps/victim HTTP/1.1\r\nhost: localhost\r\n\r\n";
/// A request after which the server closes the connection.
const LAST: &str = "GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";

async fn connect(http: Http) -> Connection {
    let connected = soon(Host::system().network.connect(&http.0.to_string())).await;
    connected.expect("it listens")
}

/// Says something, and gives all that is answered until the server closes the connection.
async fn answers(http: Http, said: &str) -> String {
    let mut connection = connect(http).await;
    connection.write_all(said.as_bytes()).await.expect("it is taken");
    let mut answers = Vec::new();
    // The server may close before it has read everything, which some systems tell as an error.
    drop(soon(connection.read_to_end(&mut answers)).await);
    String::from_utf8_lossy(&answers).into_owned()
}

/// The codes of the answers in it.
fn codes(answers: &str) -> Vec<&str> {
    let after = answers.split("HTTP/1.1 ").skip(1);
    after.map(|answer| &answer[..3]).collect()
}

/// A request that creates something, with these lines in its head.
fn post(head: &str, content: &str) -> String {
    format!(
        "POST {MAPS} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n{head}\r\n\r\n{content}"
    )
}

#[tokio::test]
async fn requests_of_two_meanings_hide_no_other_request() {
    let server = TestServer::start().await;
    let http = server.http();
    let map = json!({"metadata": {"name": "victim"}});
    http.put_json(Method::POST, MAPS, &map).await;
    let chunked = format!("{:x}\r\n{HIDDEN}\r\n0\r\n\r\n", HIDDEN.len());
    let both = "transfer-encoding: chunked\r\ncontent-length: 4";
    let both_turned = "content-length: 4\r\ntransfer-encoding: chunked";
    for (head, content) in [
        (both, &*chunked),
        (both_turned, &chunked),
        ("content-length: 0\r\ncontent-length: 81", HIDDEN),
        ("content-length: 0, 81", HIDDEN),
        ("content-length: +81", HIDDEN),
        ("content-length: -1", HIDDEN),
        ("content-length: 0x51", HIDDEN),
        ("content-length:", HIDDEN),
        ("content-length : 81", HIDDEN),
        ("x-a: b\r\n content-length: 81", HIDDEN),
        ("x-a: b\rcontent-length: 81", HIDDEN),
        ("transfer-encoding : chunked", &chunked),
        ("transfer-encoding: chunked, identity", &chunked),
        ("transfer-encoding: xchunked", &chunked),
        ("transfer-encoding:\r\n chunked", &chunked),
        ("transfer-encoding: chunked", &format!("+{chunked}")),
        ("transfer-encoding: chunked", &format!("0x{chunked}")),
        ("transfer-encoding: chunked", &format!("-1\r\n{HIDDEN}")),
        (
            "transfer-encoding: chunked",
            &format!("fffffffffffffffff\r\n{HIDDEN}"),
        ),
        ("transfer-encoding: chunked", &format!("1;a\n{chunked}")),
        ("transfer-encoding: chunked", &format!("0\n\n{HIDDEN}")),
        ("transfer-encoding: chunked", &format!("1\r\n{{x\r\n{chunked}")),
    ] {
        let told = answers(http, &format!("{}{LAST}", post(head, content))).await;
        assert_eq!(codes(&told), ["400"], "{head:?} {content:?}: {told}");
    }
    let found = http.get(&format!("{MAPS}/victim")).await;
    assert_eq!(found.code, StatusCode::OK, "nobody has deleted it");
    server.stop().await;
}

/// An answer may be given before the content was read: the next request still begins after it.
#[tokio::test]
async fn content_that_nobody_reads_is_no_request() {
    let server = TestServer::start().await;
    let length = HIDDEN.len();
    let told = answers(
        server.http(),
        &format!(
            "POST /nothing HTTP/1.1\r\nhost: localhost\r\ncontent-length: {length}\r\n\r\n{HIDDEN}{LAST}"
        ),
    )
    .await;
    assert_eq!(codes(&told), ["404", "200"], "{told}");
    let head = format!("content-length: {length}\r\nsec-fetch-site: cross-site");
    let told = answers(server.http(), &format!("{}{LAST}", post(&head, HIDDEN))).await;
    assert_eq!(codes(&told), ["403", "200"], "{told}");
    server.stop().await;
}

/// Many clients read only after they have sent everything. The body is larger than the buffers of a socket.
#[tokio::test]
async fn a_refusal_reaches_a_client_that_is_still_sending() {
    let server = TestServer::start().await;
    let content = "x".repeat(16 << 20);
    for (path, header, code) in [
        ("/apis/resource.k8s.io/v1/deviceclasses", "x-a: b", "405"),
        ("/apis/a.example/v1/widgets", "x-a: b", "404"),
        (MAPS, "x-a: b", "413"),
        (MAPS, "impersonate-user: alice", "403"),
        (MAPS, "sec-fetch-site: cross-site", "403"),
    ] {
        let head = post(&format!("content-length: {}\r\n{header}", content.len()), "").replace(MAPS, path);
        let told = answers(server.http(), &format!("{head}{content}{LAST}")).await;
        assert_eq!(codes(&told), [code, "200"], "{path} {header}: {told}");
    }
    server.stop().await;
}

/// It costs nothing while it is not read, and is told at its end that it has missed something.
#[tokio::test]
async fn a_watch_that_is_read_too_slowly_ends_with_the_reason() {
    let server = TestServer::start().await;
    let http = server.http();
    let mut watch = connect(http).await;
    let request = format!("GET {MAPS}?watch=true HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    watch.write_all(request.as_bytes()).await.expect("it is taken");
    let mut first = [0; 12];
    soon(watch.read_exact(&mut first)).await.expect("an answer");
    assert_eq!(&first, b"HTTP/1.1 200");
    let filler = "x".repeat(900_000);
    for number in 0..70 {
        let map =
            json!({"metadata": {"name": "x"}, "data": {"number": number.to_string(), "filler": filler}});
        let (method, path) = match number {
            0 => (Method::POST, MAPS.to_owned()),
            _ => (Method::PUT, format!("{MAPS}/x")),
        };
        let written = http.put_json(method, &path, &map).await;
        assert!(written.code.is_success(), "{}", written.text);
    }
    let mut told = Vec::new();
    soon(watch.read_to_end(&mut told)).await.expect("it ends well");
    let told = String::from_utf8(told).expect("text");
    let events: Vec<Value> = told
        .lines()
        .filter(|line| line.starts_with('{'))
        .map(|line| serde_json::from_str(line).expect("whole documents"))
        .collect();
    let numbers: Vec<u32> = events
        .iter()
        .filter_map(|event| event["object"]["data"]["number"].as_str()?.parse().ok())
        .collect();
    assert!(
        numbers
            .iter()
            .copied()
            .eq(0..u32::try_from(numbers.len()).expect("few")),
        "without gaps: {numbers:?}"
    );
    let last = &events.last().expect("something is told");
    assert_eq!(
        (&last["type"], &last["object"]["reason"], &last["object"]["code"]),
        (&json!("ERROR"), &json!("Expired"), &json!(410))
    );
    server.stop().await;
}
