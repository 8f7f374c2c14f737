//! Real packets between machines that are network namespaces. Tests whose names begin with `should` stand for the conformance
//! tests of Kubernetes with those names.

mod addresses;
mod both_ways;
mod builtin;
mod failures;
mod forwarding;
mod isolation;
mod log_links;
mod machines;
mod names;
mod policies;
mod services;
mod udp;

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU16, Ordering};

use bosun_machines::{Lab, eventually, web_server};

use crate::needs;

/// The nodes of the shared cluster.
const PROCESS: usize = 0;
const DOCKER: usize = 1;
const CONTAINERD: usize = 2;

/// A cluster with a node for each of these runtimes.
fn lab(runtimes: &[&str]) -> Lab {
    needs::root();
    let lab = Lab::start(env!("CARGO_BIN_EXE_bosun").as_ref(), runtimes);
    lab.unwrap_or_else(|missing| {
        panic!("cannot set up the network of pods: {missing}. .ci/run lists the packages to install")
    })
}

/// A namespace in a cluster with a node of each runtime, which tests share.
struct Team {
    lab: &'static Lab,
    namespace: String,
    /// The port of its web servers. Host processes of different tests must not have the same.
    port: u16,
}

impl Team {
    fn new() -> Self {
        static SHARED: OnceLock<Lab> = OnceLock::new();
        Self::within(SHARED.get_or_init(|| lab(&["process", "docker", "containerd"])))
    }

    /// A namespace in another cluster.
    fn within(lab: &'static Lab) -> Self {
        static NEXT_PORT: AtomicU16 = AtomicU16::new(8000);
        let port = NEXT_PORT.fetch_add(1, Ordering::Relaxed);
        let namespace = format!("team-{port}");
        lab.hub.run(&format!("bosun create namespace {namespace}"));
        Self { lab, namespace, port }
    }

    #[track_caller]
    fn bosun(&self, arguments: &str) -> String {
        self.lab
            .hub
            .run(&format!("bosun -n {} {arguments}", self.namespace))
    }

    #[track_caller]
    fn apply(&self, version: &str, kind: &str, name: &str, fields: &str) {
        let metadata = format!("{{name: {name}, labels: {{app: web, name: {name}}}}}");
        self.lab.apply(
            &self.namespace,
            &format!("apiVersion: {version}\nkind: {kind}\nmetadata: {metadata}\n{fields}"),
        );
    }

    /// A Service `web` for all pods, with the port 80. `more` are further fields of its spec.
    #[track_caller]
    fn service(&self, more: &str) {
        let spec = format!(
            "spec: {{selector: {{app: web}}, ports: [{{name: http, port: 80, targetPort: http}}], {more}}}"
        );
        self.apply("v1", "Service", "web", &spec);
    }

    /// Starts web servers by name and node, and waits until they are ready.
    #[track_caller]
    fn pods(&self, pods: &[(&str, usize)], more: &str) {
        for (name, node) in pods {
            let spec = format!(
                "spec: {{nodeName: node-{node}, hostname: {name}, {}, {more}}}",
                web_server(self.port)
            );
            self.apply("v1", "Pod", name, &spec);
        }
        self.bosun("wait --for condition=Ready --timeout 90s pods --all");
    }

    #[track_caller]
    fn field(&self, object: &str, path: &str) -> String {
        self.lab.field(&format!("-n {} {object}", self.namespace), path)
    }

    /// All that a script prints in a pod, whether or not it fails.
    fn exec(&self, pod: &str, script: &str) -> String {
        let (Ok(output) | Err(output)) = self.lab.hub.try_run(&format!(
            "bosun -n {} exec {pod} -- busybox sh -c '{script}'",
            self.namespace
        ));
        output
    }

    /// Waits until a script prints this text in a pod.
    #[track_caller]
    fn expect(&self, pod: &str, script: &str, expected: &str) {
        eventually(|| match self.exec(pod, script) {
            output if output.contains(expected) => Ok(()),
            output => Err(format!(
                "in {pod}, `{script}` prints {output:?} instead of {expected:?}"
            )),
        });
    }

    /// The different answers that a pod gets from an address, in order. A failure is `none`.
    fn answers(&self, pod: &str, address: &str) -> String {
        let script = format!(
            "for _ in $(seq 16); do busybox timeout 2 busybox wget -qO- http://{address} || exec echo none; done"
        );
        Vec::from_iter(self.exec(pod, &script).lines().collect::<BTreeSet<_>>()).join(" ")
    }

    #[track_caller]
    fn expect_answers(&self, pod: &str, address: &str, expected: &str) {
        eventually(|| match self.answers(pod, address) {
            answers if answers == expected => Ok(()),
            answers => Err(format!(
                "{pod} gets {answers:?} from {address}, instead of {expected:?}"
            )),
        });
    }

    /// The node port of `web` on a node.
    fn node_port(&self, node: usize) -> String {
        format!(
            "192.0.2.1{node}:{}",
            self.field("service/web", ".spec.ports[0].nodePort")
        )
    }
}

impl Drop for Team {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.lab.describe());
        }
        drop(
            self.lab
                .hub
                .try_run(&format!("bosun delete namespace {} --wait=false", self.namespace)),
        );
    }
}
