//! An unmodified kubectl against a cluster of ours: each verb that people type, its output and its exit code.

mod objects;
mod pod_streams;
mod workloads;

use std::ffi::OsString;
use std::process::Command;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::program::{Output, Program};

/// Names another kubectl than the one on PATH.
const KUBECTL: &str = "BOSUN_KUBECTL";

/// The first minor version that speaks to servers as this one does.
const OLDEST: u32 = 27;

/// The kubectl to be tried.
fn program() -> OsString {
    let program = std::env::var_os(KUBECTL).unwrap_or_else(|| "kubectl".into());
    let told = Command::new(&program)
        .args(["version", "--client", "--output=json"])
        .output();
    let version: Option<Value> = told
        .ok()
        .and_then(|told| serde_json::from_slice(&told.stdout).ok());
    let minor = version
        .as_ref()
        .and_then(|version| version["clientVersion"]["minor"].as_str());
    let minor = minor.and_then(|minor| minor.trim_end_matches('+').parse::<u32>().ok());
    assert!(
        minor.is_some_and(|minor| minor >= OLDEST),
        "this test needs kubectl 1.{OLDEST} or newer: put it on PATH, or name it in {KUBECTL}"
    );
    program
}

/// kubectl, a cluster, and the file by which the first knows the second.
struct Kubectl {
    program: OsString,
    config: String,
    cluster: Cluster,
}

impl Kubectl {
    fn with_cluster() -> Self {
        let program = program();
        // kubectl demands an image for each pod, and these tests have no registry.
        let cluster = Cluster::of_runtime("process");
        let config = cluster.place.file("kubeconfig", cluster.ok("kubeconfig"));
        Self {
            program,
            config,
            cluster,
        }
    }

    fn start(&self, words: &[&str], input: &str) -> Program {
        let mut command = Command::new(&self.program);
        command
            .args(words)
            .env("KUBECONFIG", &self.config)
            .env("HOME", self.cluster.place.path("home"))
            .env("KUBE_EDITOR", self.cluster.place.path("editor"))
            .current_dir(self.cluster.place.path("tmp"));
        Program::start(command, &words.join(" "), input)
    }

    #[track_caller]
    fn run(&self, line: &str) -> Output {
        self.start(&line.split_whitespace().collect::<Vec<_>>(), "").end()
    }

    /// The output of a line that must succeed.
    #[track_caller]
    fn ok(&self, line: &str) -> String {
        self.run(line).succeeded()
    }

    /// The same for words that have spaces in them.
    #[track_caller]
    fn words(&self, words: &[&str]) -> String {
        self.start(words, "").end().succeeded()
    }

    /// The same for a verb that reads a manifest.
    #[track_caller]
    fn pipe(&self, line: &str, manifest: &Value) -> String {
        let words: Vec<_> = line.split_whitespace().collect();
        self.start(&words, &manifest.to_string()).end().succeeded()
    }
}

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

fn web(replicas: i32, image: &str) -> Value {
    let container =
        json!({"name": "c", "image": image, "command": ["sh", "-c", "echo started; exec sleep 1000"]});
    json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "web", "labels": {"tier": "front"}},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": "web"}},
            "template": {
                "metadata": {"labels": {"app": "web"}},
                "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]},
            },
        },
    })
}
