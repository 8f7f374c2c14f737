//! Notifications and pings, to a receiver on loopback that is played here.

use std::sync::mpsc::Receiver;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::http_endpoint::{OK, Request, http_endpoint};
use crate::manifests::{cron_job, job};
use crate::program::Program;

/// Far longer than any message takes.
const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

/// A receiver that takes everything: its address, and its requests.
fn receiver() -> (String, Receiver<Request>) {
    http_endpoint(OK)
}

/// A server with more options, and a node.
fn cluster(options: &str) -> (Cluster, Program) {
    let cluster = Cluster::of_server_with(options);
    let node = cluster.start_agent();
    (cluster, node)
}

/// A Notification that goes to this address.
fn notify(cluster: &Cluster, address: &str) {
    cluster.apply(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "chat"},
        "stringData": {"url": format!("{address}/hook")},
    }));
    cluster.apply(json!({
        "apiVersion": "bosun.dev/v1", "kind": "Notification", "metadata": {"name": "team"},
        "spec": {"secretName": "chat"},
    }));
}

#[test]
fn a_failed_job_and_the_runs_of_a_cron_job_reach_a_receiver() {
    let (address, requests) = receiver();
    let (cluster, node) = cluster("--allow-local-webhooks");
    // The first line and the body of a request.
    let next = || {
        let Request { head, body } = requests.recv_timeout(WAIT_TIMEOUT).expect("a request");
        assert!(head.to_lowercase().contains("\ncontent-length: "), "{head}");
        let line = head.lines().next().unwrap_or_default().to_owned();
        (line, String::from_utf8(body).expect("text"))
    };
    notify(&cluster, &address);
    let (line, body) = next();
    assert_eq!(line, "POST /hook HTTP/1.1");
    assert!(body.contains("Bosun will tell you here"), "{body}");

    cluster.apply(job("import", "exit 3"));
    let (_, body) = next();
    let body: Value = serde_json::from_str(&body).expect("JSON");
    assert_eq!(body["status"], "firing");
    let message = body["text"].as_str().expect("a text");
    assert!(
        message.starts_with("Job default/import has failed\n") && message.contains("exit code 3 ("),
        "{message}"
    );
    let table = cluster.ok("get notifications");
    assert!(table.contains("secret/chat") && table.contains("yes"), "{table}");

    let mut watched = cron_job("yearly", "@yearly", "true");
    watched["metadata"]["annotations"] = json!({"bosun.dev/ping": format!("{address}/check")});
    cluster.apply(watched);
    cluster.ok("create job now --from=cronjob/yearly");
    let mut line = next().0;
    if line.starts_with("POST /check/start?rid=") {
        line = next().0;
    }
    // A start is left out if the run is over before it could be sent.
    assert!(line.starts_with("POST /check?rid="), "{line}");
    node.signal(Signal::TERM);
    node.end().succeeded();
}

#[test]
fn a_server_does_not_connect_to_its_own_machine_for_users() {
    let (address, requests) = receiver();
    let (cluster, node) = cluster("");
    notify(&cluster, &address);
    cluster.wait("notification/team", "jsonpath={.status.lastError}");
    let described = cluster.ok("describe notification team");
    assert!(described.contains("--allow-local-webhooks"), "{described}");
    assert!(
        requests.try_recv().is_err(),
        "it would have come before the error"
    );
    node.signal(Signal::TERM);
    node.end().succeeded();
}

#[test]
fn a_server_without_ca_certificates_posts_through_a_proxy_on_its_own_machine() {
    let (address, requests) = receiver();
    let proxy = address.replace("127.0.0.1", "localhost");
    let cluster = Cluster::of_server_in(&[
        ("HTTP_PROXY", &proxy),
        ("NO_PROXY", "localhost"),
        ("SSL_CERT_FILE", "/dev/null"),
        ("SSL_CERT_DIR", "/nonexistent"),
    ]);
    // The name of the proxy is no way for users to reach the machine.
    notify(&cluster, &proxy);
    cluster.wait("notification/team", "jsonpath={.status.lastError}");
    assert!(
        requests.try_recv().is_err(),
        "it would have come before the error"
    );
    notify(&cluster, "http://chat.invalid");
    let head = requests.recv_timeout(WAIT_TIMEOUT).expect("a request").head;
    assert!(head.starts_with("POST http://chat.invalid/hook "), "{head}");
}
