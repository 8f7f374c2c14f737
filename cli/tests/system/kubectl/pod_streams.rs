//! exec, cp, attach, debug, port-forward and /proxy.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::thread;

use serde_json::json;

use super::program;
use crate::cluster::Cluster;
use crate::manifests::{WAIT, pod};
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
    let cluster = Cluster::of_runtime("process");
    cluster.apply(pod("p", WAIT));
    cluster.wait("pod/p", "condition=Ready");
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

/// Kubernetes gave an ephemeral container no Secret that was new to its pod (kubernetes/kubernetes#114984).
#[test]
fn kubectl_debugs_a_pod() {
    let cluster = Cluster::with_pod();
    cluster.apply(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "stringData": {"WORD": "found"}}));
    let custom = cluster
        .place
        .file("custom.json", br#"{"envFrom": [{"secretRef": {"name": "s"}}]}"#);
    let mut debug = command(&program(), &cluster, &["debug", "p", "--custom", &custom]);
    debug.args("--image=busybox -c d -- printenv WORD".split(' '));
    let output = debug.output().expect("kubectl starts");
    assert!(output.status.success(), "{output:?}");
    cluster.wait_field(
        "pod/p",
        ".status.ephemeralContainerStatuses[0].state.terminated.reason",
        "Completed",
    );
    assert_eq!(cluster.ok("logs p -c d").trim(), "found");
}

/// Kubernetes' proxy decoded slashes, and lost the last one (kubernetes/kubernetes#14193, #3509).
#[test]
fn the_proxy_passes_a_path_on_as_it_is() {
    let cluster = Cluster::up();
    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    let mut manifest = pod("web", "sleep 1000");
    manifest["spec"]["containers"][0]["ports"] =
        json!([{"containerPort": server.local_addr().expect("an address").port()}]);
    cluster.apply(manifest);
    cluster.wait("pod/web", "condition=Ready");
    thread::spawn(move || {
        let (mut stream, _) = server.accept().expect("a connection");
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        write!(
            stream,
            "HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<a href='/a'>{}",
            head[0]
        )
        .expect("it is taken");
    });
    let prefix = "/api/v1/namespaces/default/pods/web/proxy";
    // kubectl would decode the path itself.
    let mut client = TcpStream::connect(cluster.address()).expect("it listens");
    write!(client, "GET {prefix}/a%2Fb//c/?d=e HTTP/1.0\r\n\r\n").expect("it is taken");
    let answer = std::io::read_to_string(client).expect("an answer");
    assert!(
        answer.ends_with(&format!("<a href='{prefix}/a'>GET /a%2Fb//c/?d=e HTTP/1.1")),
        "{answer}"
    );
}
