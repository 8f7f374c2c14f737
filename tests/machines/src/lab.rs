//! A cluster whose machines are Linux namespaces: a server on the hub, and a machine for each node.

use std::path::{Path, PathBuf};

use crate::machine::{Kind, Machine};

/// Writes /run/image.tar, the image `busybox:lab`.
pub const MAKE_IMAGE: &str = r#"
mkdir -p /run/image/layer/bin && cd /run/image
cp "$(command -v busybox)" layer/bin && chroot layer /bin/busybox --install -s /bin
tar -C layer -cf layer.tar .
printf '{"os":"linux","architecture":"%s","config":{"Env":["PATH=/bin"],"Cmd":["sleep","inf"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
    "$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')" "$(sha256sum <layer.tar | cut -c -64)" >config.json
echo '[{"Config":"config.json","RepoTags":["busybox:lab"],"Layers":["layer.tar"]}]' >manifest.json
tar -cf /run/image.tar manifest.json config.json layer.tar
"#;

const CONTAINERD_CONFIG: &str = r#"
version = 2
root = "/run/containerd-root"
plugins."io.containerd.internal.v1.opt".path = "/run/opt"
[plugins."io.containerd.grpc.v1.cri"]
restrict_oom_score_adj = true
sandbox_image = "docker.io/library/busybox:lab"
containerd.snapshotter = "native"
cni.conf_dir = "/run/cni"
cni.bin_dir = "/usr/lib/cni"
"#;

/// One server and some nodes.
pub struct Lab {
    /// 192.0.2.1: the switch, the server, and the place of the operator and of external clients.
    pub hub: Machine,
    /// `node-0` has 192.0.2.10, and so on.
    pub nodes: Vec<Machine>,
    program: PathBuf,
}

impl Lab {
    /// Starts a node for each of these runtimes. The error says what this machine lacks.
    pub fn start(program: &Path, runtimes: &[&str]) -> Result<Self, String> {
        let hub = Machine::hub(program, 1)?;
        let engines = runtimes.iter().flat_map(|runtime| match *runtime {
            "docker" => &["dockerd", "iptables"][..],
            "containerd" => &["containerd", "/usr/lib/cni/bridge"],
            _ => &[],
        });
        for needed in engines.chain(&["nft", "busybox", "curl", "dnsmasq", "tcpdump"]) {
            hub.try_run(&format!("command -v {needed}"))
                .map_err(|_| format!("{needed} is not installed"))?;
        }
        let mut lab = Self {
            hub,
            nodes: Vec::new(),
            program: program.to_owned(),
        };
        lab.hub.run("bosun keys new /run/keyring");
        lab.start_server();
        for runtime in runtimes {
            lab.add_node(runtime, "true");
        }
        Ok(lab)
    }

    /// Starts the server, which is `server` for [`Machine::stop`].
    pub fn start_server(&self) {
        self.hub.spawn("server", "bosun server --data-dir /run/server --keys /run/keyring --listen 0.0.0.0:7600 --advertise 192.0.2.1:7600");
        self.hub.until("bosun get service kubernetes");
    }

    /// Adds a machine without an agent to the nodes, and runs `script` there.
    pub fn add_machine(&mut self, script: &str) -> &Machine {
        let number = self.nodes.len();
        let last_byte = u8::try_from(10 + number).expect("the LAN has a free address");
        let program = &self.program;
        let node = self
            .hub
            .connect(&format!("node-{number}"), last_byte, Kind::Namespaces { program });
        node.run(&format!("echo 0 >/proc/sys/net/ipv4/ip_forward; {script}"));
        self.nodes.push(node);
        &self.nodes[number]
    }

    /// Adds a node, which runs `script` before its agent.
    pub fn add_node(&mut self, runtime: &str, script: &str) {
        let node = self.add_machine(script);
        if runtime == "docker" {
            node.run(MAKE_IMAGE);
            node.spawn(
                "engine",
                "dockerd --data-root /run/docker-root --storage-driver vfs",
            );
            node.until("docker load -i /run/image.tar");
        } else if runtime == "containerd" {
            node.run(&format!(
                "{MAKE_IMAGE}\necho '{CONTAINERD_CONFIG}' >/run/containerd.toml; mount -t tmpfs lib /var/lib"
            ));
            node.spawn("engine", "containerd --config /run/containerd.toml");
            node.until("ctr -n k8s.io images import --snapshotter native /run/image.tar");
        }
        self.join(&format!("--runtime {runtime}"));
    }

    /// Starts the first agent of the newest machine, and waits until its node is ready.
    pub fn join(&self, options: &str) {
        let number = self.nodes.len() - 1;
        let invitation = self.hub.run("bosun invite node --quiet");
        self.start_agent(number, &format!("{options} --invitation '{invitation}'"));
        self.hub
            .until(&format!("bosun wait --for condition=Ready node/node-{number}"));
    }

    /// Starts the agent of a node, which is `agent` for [`Machine::stop`].
    pub fn start_agent(&self, number: usize, options: &str) {
        self.nodes[number].spawn(
            "agent",
            &format!("bosun agent --node-name node-{number} --data-dir /run/agent {options}"),
        );
    }

    /// Applies a manifest in a namespace.
    #[track_caller]
    pub fn apply(&self, namespace: &str, manifest: &str) {
        self.hub.run(&format!(
            "bosun apply -n {namespace} -f - <<'END'\n{manifest}\nEND"
        ));
    }

    /// Waits until a field of an object has a value, and returns it. `object` is as for `bosun get`.
    #[track_caller]
    pub fn field(&self, object: &str, path: &str) -> String {
        self.hub
            .until(&format!("bosun get {object} -o 'jsonpath={{{path}}}' | grep ."))
    }

    /// The state of the cluster and the ends of its logs, to explain the failure of a test that shares the lab, and so does not drop it.
    pub fn describe(&self) -> String {
        let (Ok(state) | Err(state)) = self
            .hub
            .try_run("timeout 10 bosun get pods,endpointslices -A -o wide");
        let machines = std::iter::once(&self.hub).chain(&self.nodes);
        state + "\n" + &machines.map(Machine::last_log_lines).collect::<String>()
    }
}

/// The fields of a pod's spec, in YAML's flow style, for a web server on the port `http`. `/` has the pod's hostname, and
/// `/cgi-bin/client` the address of the client. It exits at once on SIGTERM.
pub fn web_server(port: u16) -> String {
    let script = format!(
        "cd /srv; mkdir -p cgi-bin; echo $HOSTNAME >index.html; (echo '#!/bin/sh'; echo 'echo; echo $REMOTE_ADDR') >cgi-bin/client; \
         chmod +x cgi-bin/client; trap exit TERM; busybox httpd -f -p 0.0.0.0:{port} & wait"
    );
    format!(
        r#"volumes: [{{name: files, emptyDir: {{}}}}], containers: [{{name: web, image: "busybox:lab", command: [sh, -c, "{script}"], "#
    ) + &format!(
        "ports: [{{name: http, containerPort: {port}}}], readinessProbe: {{tcpSocket: {{port: http}}, periodSeconds: 1}}, \
         volumeMounts: [{{name: files, mountPath: /srv}}]}}]"
    )
}

/// A Deployment `web` of two such servers, behind a Service `web` with the port 80.
pub fn web_deployment() -> String {
    format!(
        "{{apiVersion: v1, kind: Service, metadata: {{name: web}}, spec: {{selector: {{app: web}}, ports: [{{port: 80, targetPort: http}}]}}}}\n---\n\
         {{apiVersion: apps/v1, kind: Deployment, metadata: {{name: web}}, spec: {{replicas: 2, selector: {{matchLabels: {{app: web}}}}, \
         template: {{metadata: {{labels: {{app: web}}}}, spec: {{{}}}}}}}}}",
        web_server(8080)
    )
}
