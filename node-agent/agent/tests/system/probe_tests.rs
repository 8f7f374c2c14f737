//! Probes that need OpenSSL as their server, or IPv6.
#![expect(clippy::disallowed_methods, reason = "the tests listen by themselves")]

use std::net::SocketAddr;
use std::process::Stdio;

use bosun_runtime::RuntimeKind;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;

use crate::whole_agent::Rig;
use crate::whole_agent::pods::{main, probe, server};

/// Runs a pod with this readiness probe until the pod is ready.
async fn until_ready(mut rig: Rig, handler: &str) {
    rig.full_set(vec![server(&probe("readinessProbe", handler))], &[])
        .await;
    rig.until_it(|status| main(status).ready).await;
    rig.stop_agent().await;
}

/// Runs a pod with this readiness probe until the probe fails. Returns the message of the event.
async fn failure(mut rig: Rig, handler: &str) -> String {
    rig.full_set(vec![server(&probe("readinessProbe", handler))], &[])
        .await;
    let message = rig.until_event("Unhealthy").await;
    rig.stop_agent().await;
    message
}

/// OpenSSL sends the file that a path names as the whole response. Its certificate is self-signed and for another name.
#[tokio::test]
async fn the_status_of_an_https_response_decides() {
    const SERVE: &str = r#"
        printf 'HTTP/1.0 200 OK\r\n\r\n' >good; printf 'HTTP/1.0 503 No\r\n\r\n' >bad
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=other -keyout key -out certificate 2>/dev/null
        exec openssl s_server -accept 127.0.0.1:0 -key key -cert certificate -HTTP "$0" 2>/dev/null"#;
    for version in ["-tls1_2", "-tls1_3"] {
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", SERVE, version]).current_dir(&directory);
        let mut openssl = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut lines = BufReader::new(openssl.stdout.take().unwrap()).lines();
        let port = loop {
            let line = lines
                .next_line()
                .await
                .unwrap()
                .expect("this test needs a TLS server; install the package openssl");
            if let Some(port) = line.strip_prefix("ACCEPT 127.0.0.1:") {
                break port.parse::<u16>().unwrap();
            }
        };
        let get = |path| format!(r#""httpGet": {{"scheme": "HTTPS", "path": "{path}", "port": {port}}}"#);
        until_ready(Rig::new().await, &get("/good")).await;
        let message = failure(Rig::new().await, &get("/bad")).await;
        assert!(message.ends_with("GET /bad: status 503"), "{message}");
    }
}

/// IPv6 has only one loopback address, so a server could not tell such a connection from one of a user of the machine.
#[tokio::test]
async fn pods_do_not_reach_a_server_on_the_loopback_of_ipv6() {
    let other = TcpListener::bind("[::1]:0").await;
    let other = other.expect("this test needs the address ::1; enable IPv6 on the loopback");
    let rig = || Rig::with_server_at("[::1]:0", RuntimeKind::Process);
    let connect =
        |address: SocketAddr| format!(r#""tcpSocket": {{"host": "::1", "port": {}}}"#, address.port());
    until_ready(rig().await, &connect(other.local_addr().unwrap())).await;
    let rig = rig().await;
    let to_server = connect(rig.address.parse().unwrap());
    let message = failure(rig, &to_server).await;
    assert!(message.contains("a Bosun server may listen there"), "{message}");
}
