//! The whole output of containers in an object store: a folder, or a bucket that is played here.

use rustix::process::Signal;

use crate::cluster::Cluster;
use crate::http_endpoint::http_endpoint;
use crate::manifests::job;
use crate::program::{Program, TestDirectory, text};

/// Longer than what the servers keep by themselves.
const LINES: usize = 3_000;
/// Looks at what is brought to the store after a container has ended; each takes longer than that.
const LOOKS_MAX: usize = 100;

/// A server that keeps output in a folder, and the options to start it again.
fn cluster() -> (Cluster, String) {
    let mut cluster = Cluster::of_server_alone();
    cluster.stop().succeeded();
    let folder = text(&cluster.place.path("archive"));
    std::fs::create_dir(&folder).expect("a directory");
    let options = format!("--archive-logs {folder}");
    cluster.start_server(&options);
    (cluster, options)
}

/// Runs a Job that says much, and deletes it. Gives the name of its pod.
fn say_much(cluster: &Cluster) -> String {
    cluster.apply(job(
        "long",
        &format!("seq -f 'this is line number %g of a long output' {LINES}"),
    ));
    cluster.wait("job/long", "condition=Complete");
    let pod = cluster.name("pods -l job-name=long");
    cluster.ok("delete job long --cascade=foreground");
    pod
}

fn has_whole_output(cluster: &Cluster, pod: &str) -> bool {
    (0..LOOKS_MAX).any(|_| cluster.ok(&format!("logs {pod}")).lines().count() == LINES)
}

#[test]
fn the_whole_output_outlives_pod_and_node() {
    let (mut cluster, options) = cluster();
    let node = cluster.start_agent();
    let pod = say_much(&cluster);
    node.signal(Signal::TERM);
    node.end().succeeded();
    assert!(
        has_whole_output(&cluster, &pod),
        "{}",
        cluster.ok(&format!("logs {pod} --tail=3"))
    );
    assert_eq!(cluster.ok("logs job/long --all").lines().count(), LINES);
    assert_eq!(
        cluster.ok("logs job/long --all --since=1h").lines().count(),
        LINES
    );
    // Nothing can be read below a file.
    let (folder, aside) = (cluster.place.path("archive"), cluster.place.path("aside"));
    std::fs::rename(&folder, &aside)
        .and_then(|()| std::fs::write(&folder, ""))
        .expect("the store is away");
    for what in [pod.as_str(), "job/long --all"] {
        let broken = cluster.bosun(&format!("logs {what}"));
        assert!(
            broken.code == Some(1) && broken.stderr.contains("object store"),
            "{}",
            broken.stderr
        );
    }
    std::fs::remove_file(&folder)
        .and_then(|()| std::fs::rename(&aside, &folder))
        .expect("the store is back");
    // Also when the server has forgotten all about it.
    cluster.stop().succeeded();
    std::fs::remove_dir_all(cluster.place.path("server").join("tails")).expect("they are there");
    cluster.start_server(&options);
    let output = cluster.ok(&format!("logs {pod}"));
    assert!(output.starts_with("this is line number 1 of"), "{output}");
    assert_eq!(output.lines().count(), LINES);
}

#[test]
fn output_waits_for_its_store_and_for_the_next_agent() {
    let (cluster, _) = cluster();
    let (folder, aside) = (cluster.place.path("archive"), cluster.place.path("aside"));
    // Nothing can be written below a file.
    std::fs::rename(&folder, &aside)
        .and_then(|()| std::fs::write(&folder, ""))
        .expect("the store is away");
    let node = cluster.start_agent();
    let pod = say_much(&cluster);
    let noted = cluster.place.path("agent").join("undelivered");
    let is_noted = || std::fs::read_dir(&noted).is_ok_and(|mut files| files.next().is_some());
    assert!((0..LOOKS_MAX).any(|_| !cluster.ok("get nodes").is_empty() && is_noted()));
    node.signal(Signal::KILL);
    node.end();
    std::fs::remove_file(&folder)
        .and_then(|()| std::fs::rename(&aside, &folder))
        .expect("the store is back");
    let _next = cluster.start_agent();
    assert!(
        has_whole_output(&cluster, &pod),
        "{}",
        cluster.ok(&format!("logs {pod} --tail=3"))
    );
    assert!((0..LOOKS_MAX).any(|_| !cluster.ok("get nodes").is_empty() && !is_noted()));
}

/// Starts a server with a bucket at this endpoint, which is named in a profile, as its keys are.
fn server_with_bucket(place: &TestDirectory, endpoint: &str, allow_http: &str) -> Program {
    let line = format!(
        "server --listen 127.0.0.1:0 --data-dir {} --archive-logs s3://logs/of/mine",
        text(&place.path("server"))
    );
    let keys = "aws_access_key_id = the-id\naws_secret_access_key = the-secret";
    let credentials = place.file("credentials", format!("[mine]\n{keys}\n"));
    let config = place.file("config", format!("[profile mine]\nendpoint_url = {endpoint}\n"));
    let mut command = place.command(env!("CARGO_BIN_EXE_bosun"), &line);
    command
        .env_remove("AWS_ACCESS_KEY_ID")
        .env_remove("AWS_SECRET_ACCESS_KEY")
        .env_remove("AWS_ENDPOINT")
        .env_remove("AWS_ENDPOINT_URL_S3")
        .env_remove("AWS_ENDPOINT_URL")
        .env("AWS_PROFILE", "mine")
        .env("AWS_SHARED_CREDENTIALS_FILE", credentials)
        .env("AWS_CONFIG_FILE", config)
        .env("AWS_ALLOW_HTTP", allow_http);
    Program::start(command, &line, "")
}

#[test]
fn a_server_writes_to_its_bucket_before_it_serves() {
    let place = TestDirectory::new();
    let (address, requests) =
        http_endpoint("HTTP/1.1 200 OK\r\nETag: \"1\"\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    let mut server = server_with_bucket(&place, &address, "true");
    server.until("listening on ");
    let head = requests.recv().expect("a request").head;
    assert!(head.starts_with("PUT /logs/of/mine/about.txt "), "{head}");
    assert!(head.contains("Credential=the-id/"), "{head}");
    server.signal(Signal::TERM);
    server.end().succeeded();
}

#[test]
fn a_store_that_takes_nothing_ends_the_start() {
    let place = TestDirectory::new();
    let (address, _requests) = http_endpoint(
        "HTTP/1.1 403 Forbidden\r\nContent-Length: 40\r\nConnection: close\r\n\r\n<Error><Code>AccessDenied</Code></Error>",
    );
    let server = server_with_bucket(&place, &address, "true");
    server.end().refused(&["--archive-logs", "AccessDenied"]);
    let server = server_with_bucket(&place, &address, "false");
    server.end().refused(&[&address, "AWS_ALLOW_HTTP=true"]);
    let file = place.file("file", "");
    let data = text(&place.path("server"));
    let line = format!("server --listen 127.0.0.1:0 --data-dir {data} --archive-logs {file}/below");
    place.bosun(&line).refused(&["--archive-logs", "Not a directory"]);
}
