//! The probes of running containers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::sleep;
use tokio_stream::wrappers::TcpListenerStream;
use tonic_health::ServingStatus;

use crate::whole_agent::Rig;
use crate::whole_agent::pods::{main, probe, server, until_lines};

/// An HTTP server for probes.
struct Asked {
    port: u16,
    status: Arc<AtomicU16>,
    count: Arc<AtomicUsize>,
}

impl Asked {
    async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let asked = Self {
            port: listener.local_addr().unwrap().port(),
            status: Arc::new(AtomicU16::new(200)),
            count: Arc::default(),
        };
        let (status, count) = (Arc::clone(&asked.status), Arc::clone(&asked.count));
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                // A TCP probe only connects.
                let said = stream.read(&mut [0; 1000]).await.unwrap_or(0);
                let status = status.load(Ordering::SeqCst);
                let answer = format!("HTTP/1.1 {status} X\r\n\r\n");
                if said > 0 {
                    stream.write_all(answer.as_bytes()).await.unwrap_or_default();
                }
                count.fetch_add(1, Ordering::SeqCst);
            }
        });
        asked
    }

    async fn until_asked(&self, count: usize) {
        while self.count.load(Ordering::SeqCst) < count {
            sleep(Duration::from_millis(5)).await;
        }
    }
}

fn exec(script: &str) -> String {
    format!(r#""exec": {{"command": ["sh", "-c", "{script}"]}}"#)
}

#[tokio::test]
async fn with_readiness_probe_should_not_be_ready_before_initial_delay_and_never_restart() {
    let handler = format!(r#"{}, "initialDelaySeconds": 1"#, exec("true"));
    let mut rig = Rig::running(server(&probe("readinessProbe", &handler))).await;
    let status = rig.until_it(|status| main(status).ready).await;
    let since = |time: Option<bosun_proto::scalars::Time>| bosun_host::WallTime::from(time.unwrap());
    let ready = status
        .conditions
        .iter()
        .find(|found| found.r#type == "Ready")
        .unwrap();
    let started = main(&status).state.clone().unwrap().running.unwrap().started_at;
    let delay = since(ready.last_transition_time) - since(started);
    assert!(delay >= chrono::TimeDelta::seconds(1), "{delay}");
    assert_eq!(main(&status).restart_count, 0);
}

#[tokio::test]
async fn with_readiness_probe_that_fails_should_never_be_ready_and_never_restart() {
    let mut rig = Rig::running(server(&probe("readinessProbe", &exec("echo why; false")))).await;
    let message = rig.until_event("Unhealthy").await;
    assert!(message.contains("exit code 1: why"), "{message}");
    let pod = server(&probe("readinessProbe", &exec("echo why; false")));
    rig.assign(pod).await;
    let status = rig.until_it(|_| true).await;
    assert_eq!((main(&status).ready, main(&status).restart_count), (false, 0));
}

#[tokio::test]
async fn should_be_restarted_with_an_exec_cat_tmp_health_liveness_probe() {
    let mut rig = Rig::new().await;
    let health = rig.directory.path().join("health");
    std::fs::write(&health, "").unwrap();
    let probe = probe("livenessProbe", &exec(&format!("cat {}", health.display())));
    rig.full_set(vec![server(&probe)], &[]).await;
    rig.until_it(|status| main(status).ready).await;
    std::fs::remove_file(&health).unwrap();
    let status = rig.until_it(|status| main(status).restart_count == 1).await;
    let last = main(&status)
        .last_state
        .clone()
        .unwrap()
        .terminated
        .clone()
        .unwrap();
    assert_eq!(last.exit_code, 143);
}

#[tokio::test]
async fn should_not_be_restarted_with_an_exec_cat_tmp_health_liveness_probe() {
    let mut rig = Rig::new().await;
    let trace = rig.directory.path().join("trace");
    let pod = server(&probe(
        "livenessProbe",
        &exec(&format!("echo >>{}", trace.display())),
    ));
    rig.full_set(vec![pod.clone()], &[]).await;
    until_lines(&trace, 2).await;
    rig.assign(pod).await;
    let status = rig.until_it(|status| main(status).ready).await;
    assert_eq!(main(&status).restart_count, 0);
}

#[tokio::test]
async fn should_be_restarted_with_a_healthz_http_liveness_probe() {
    let asked = Asked::new().await;
    let get = format!(r#""httpGet": {{"path": "/healthz", "port": {}}}"#, asked.port);
    let mut rig = Rig::running(server(&probe("livenessProbe", &get))).await;
    asked.until_asked(1).await;
    asked.status.store(500, Ordering::SeqCst);
    let status = rig.until_it(|status| main(status).restart_count == 1).await;
    assert_eq!(status.phase, "Running");
}

#[tokio::test]
async fn should_not_be_restarted_with_a_healthz_http_or_a_tcp_liveness_probe() {
    let asked = Asked::new().await;
    for handler in ["httpGet", "tcpSocket"] {
        let probe = probe(
            "livenessProbe",
            &format!(r#""{handler}": {{"port": {}}}"#, asked.port),
        );
        let pod = server(&probe);
        let mut rig = Rig::running(pod.clone()).await;
        let before = asked.count.load(Ordering::SeqCst);
        asked.until_asked(before + 2).await;
        rig.assign(pod).await;
        let status = rig.until_it(|status| main(status).ready).await;
        assert_eq!(main(&status).restart_count, 0, "{handler}");
    }
}

#[tokio::test]
async fn should_be_restarted_with_a_grpc_liveness_probe_that_fails() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let (reporter, service) = tonic_health::server::health_reporter();
    reporter.set_service_status("", ServingStatus::Serving).await;
    let server = tonic::transport::Server::builder().add_service(service);
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let mut rig = Rig::running(server_with_probe(port)).await;
    let status = rig.until_it(|status| main(status).ready).await;
    assert_eq!(main(&status).restart_count, 0);
    reporter.set_service_status("", ServingStatus::NotServing).await;
    rig.until_it(|status| main(status).restart_count == 1).await;
}

fn server_with_probe(port: u16) -> bosun_proto::core_v1::Pod {
    server(&probe("livenessProbe", &format!(r#""grpc": {{"port": {port}}}"#)))
}

#[tokio::test]
async fn should_be_ready_immediately_after_startup_probe_succeeds() {
    let mut rig = Rig::new().await;
    let up = rig.directory.path().join("up");
    let probes = format!(
        "{}{}",
        probe("startupProbe", &exec(&format!("cat {}", up.display())))
            .replace(r#"Threshold": 1"#, r#"Threshold": 60"#),
        probe("readinessProbe", &exec("true")).replace(r#""periodSeconds": 1"#, r#""periodSeconds": 60"#)
    );
    rig.full_set(vec![server(&probes)], &[]).await;
    rig.until_event("Unhealthy").await;
    std::fs::write(&up, "").unwrap();
    let status = rig.until_it(|status| main(status).started == Some(true)).await;
    let status = if main(&status).ready {
        status
    } else {
        rig.until_it(|status| main(status).ready).await
    };
    assert_eq!(main(&status).restart_count, 0);
}
