//! A server and the nodes `node-1` and `node-2`, with the runtime `mixed`, and their faults.

use std::path::Path;

use bosun_machines::{Kind, Machine, serve_images};

use crate::needs;

const IMAGES: &[&str] = &["busybox", "debian", "postgres", "python", "restic", "rclone"];
const NODES: [&str; 2] = ["node-1", "node-2"];
/// From now on, `bosun` runs as nobody. Supervisors without root have their own mount namespace, and must see later mounts.
const PREPARE_FOR_NOBODY: &str = r#"
mount --make-rshared /run/disk; mount --make-rshared /var/lib
echo nobody:700000:65536 | tee /etc/subuid >/etc/subgid
install -d -o nobody /var/lib/bosun
touch /run/bosun; mount --bind /run/bin/bosun /run/bosun; umount /run/bin/bosun
printf '#!/bin/sh\nHOME=/var/lib/bosun exec setpriv --reuid nobody --regid nogroup --clear-groups /run/bosun "$@"' >/run/bin/bosun
chmod +x /run/bin/bosun"#;

/// The user of the daemons and of the commands.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum User {
    /// Each daemon has its own machine.
    Root,
    /// `bosun up` runs all daemons on the laptop.
    Nobody,
}

pub(super) struct Cluster {
    pub(super) user: User,
    /// Runs the commands.
    pub(super) laptop: Machine,
    /// The server and the nodes, for [`User::Root`].
    machines: Vec<Machine>,
    /// Has the registry, and stands for the internet.
    pub(super) hub: Machine,
    pub(super) mirror: String,
}

/// Where a node's agent runs.
pub(super) struct Node<'a> {
    pub(super) machine: &'a Machine,
    pub(super) data_directory: String,
    log: String,
}

impl Cluster {
    pub(super) fn start(user: User) -> Self {
        Self::of_program(user, &needs::program())
    }

    pub(super) fn of_program(user: User, program: &Path) -> Self {
        let hub = needs::hub(1);
        let connect = |(name, number)| hub.connect(name, number, Kind::Namespaces { program });
        let machines = match user {
            User::Root => [("server", 10), (NODES[0], 11), (NODES[1], 12)]
                .map(connect)
                .into(),
            User::Nobody => Vec::new(),
        };
        let cluster = Self {
            user,
            laptop: connect(("laptop", 2)),
            machines,
            mirror: serve_images(&hub, IMAGES),
            hub,
        };
        cluster.set_up();
        cluster
    }

    fn set_up(&self) {
        let mirror = format!("--registry-mirror {}", self.mirror);
        if let Some((server, nodes)) = self.machines.split_first() {
            server.run("bosun keys new /etc/keyring; sync");
            server.enable("server", &self.server_command());
            let invitation = server.until("bosun invite user admin --role cluster-admin --quiet");
            self.laptop.run(&format!("echo {invitation} | bosun login"));
            let invitation = server.run("bosun invite node --quiet");
            for node in nodes {
                let options = format!(
                    "--node-name {} --runtime mixed --invitation {invitation} {mirror}",
                    node.name()
                );
                node.enable(
                    "agent",
                    &format!("bosun agent --data-dir /var/lib/bosun {options}"),
                );
            }
        } else {
            self.laptop.run(PREPARE_FOR_NOBODY);
            self.laptop.spawn(
                "up",
                &format!("bosun up --nodes 2 --data-dir /var/lib/bosun {mirror}"),
            );
        }
        self.laptop
            .until("bosun wait --for condition=Ready node/node-1 node/node-2");
    }

    /// Runs `bosun`, which has to succeed.
    #[track_caller]
    pub(super) fn bosun(&self, arguments: &str) -> String {
        self.laptop.run(&format!("bosun {arguments}"))
    }

    /// Repeats `bosun` until it prints the text.
    #[track_caller]
    pub(super) fn until_it_says(&self, arguments: &str, text: &str) -> String {
        self.laptop.until_it_says(&format!("bosun {arguments}"), text)
    }

    #[track_caller]
    pub(super) fn apply(&self, manifest: &str) {
        self.bosun(&format!("apply -f - <<'END'\n{manifest}\nEND"));
    }

    #[track_caller]
    pub(super) fn apply_example(&self, file: &str) {
        self.bosun(&format!("apply -f - <\"$CHECKOUT/examples/postgresql/{file}\""));
    }

    /// Deletes the claims that restores and moves have kept, and erases their data.
    #[track_caller]
    pub(super) fn delete_old_data(&self) {
        self.laptop.run("for old in $(bosun get pvc -o name | grep -F .old-); do bosun delete $old && bosun volume erase $old || exit; done");
    }

    /// The machine on whose loopback address the server listens.
    pub(super) fn server(&self) -> &Machine {
        self.machines.first().unwrap_or(&self.laptop)
    }

    pub(super) fn node(&self, name: &str) -> Node<'_> {
        match self.machines.iter().find(|machine| machine.name() == name) {
            Some(machine) => Node {
                machine,
                data_directory: "/var/lib/bosun".to_owned(),
                log: "/run/agent.log".to_owned(),
            },
            None => Node {
                machine: &self.laptop,
                data_directory: format!("/var/lib/bosun/machines/{name}/data"),
                log: format!("/var/lib/bosun/machines/{name}.log"),
            },
        }
    }

    /// The names of the volumes whose directories are on the nodes.
    pub(super) fn volume_directories(&self) -> Vec<String> {
        let list = |node: Node<'_>| {
            node.machine
                .run(&format!("ls {}/persistent-volumes || true", node.data_directory))
        };
        let lists = NODES.map(|name| list(self.node(name)));
        lists
            .iter()
            .flat_map(|list| list.lines())
            .map(str::to_owned)
            .collect()
    }

    /// Signals a daemon of `bosun up`, which prints their process ids.
    fn signal_daemon(&self, name: &str, signal: &str) {
        self.laptop.run(&format!(
            "kill -{signal} $(awk '/# {name}/ {{ print $3 }}' /run/up.log)"
        ));
    }

    /// A stopped `bosun up` starts no daemon again.
    fn signal_up(&self, signal: &str) {
        self.laptop.run(&format!("kill -{signal} $(cat /run/up.pid)"));
    }

    /// The node does not come back.
    pub(super) fn destroy(&self, node: &str) {
        match self.user {
            User::Root => self.node(node).machine.power_off(),
            User::Nobody => {
                self.signal_up("STOP");
                self.signal_daemon(node, "KILL");
            }
        }
    }

    /// Runs `work` while the server runs on, but does not answer.
    pub(super) fn while_server_is_silent(&self, work: impl FnOnce()) {
        match self.user {
            User::Root => self.server().cut_link(),
            User::Nobody => self.signal_daemon("server-1", "STOP"),
        }
        work();
        match self.user {
            User::Root => self.server().restore_link(),
            User::Nobody => self.signal_daemon("server-1", "CONT"),
        }
    }

    /// Kills the server, and keeps it away until the lease of a node has expired.
    pub(super) fn outage(&self, node: &str) {
        let node = self.node(node);
        let expired = node.expired_leases();
        match self.user {
            User::Root => self.server().power_off(),
            User::Nobody => {
                self.signal_up("STOP");
                self.laptop
                    .run("pkill -KILL --full 'server .*/machines/server-1'");
            }
        }
        node.until_leases_have_expired(expired + 1);
        match self.user {
            User::Root => self.server().power_on(),
            User::Nobody => self.signal_up("CONT"),
        }
    }

    /// Restarts the server and then the agents with another binary, for [`User::Root`]. The pods run on.
    pub(super) fn upgrade(&self, program: &Path) {
        // Programs before the minimum release must not run beside the new ones. An agent takes its supervisor with it.
        let services = self.machines.iter().zip(["server", "agent", "agent"]);
        for (machine, service) in services.clone().rev() {
            machine.stop(service, "TERM");
        }
        for (machine, service) in services {
            machine.install(program);
            machine.start_service(service);
        }
    }

    /// Backs the server up, for [`User::Root`].
    pub(super) fn back_up(&self) {
        self.server()
            .run("bosun backup /etc/backup --key /etc/backup.key");
    }

    /// Replaces the server's data with its backup, and waits until the agents have reported.
    pub(super) fn restore(&self) {
        let server = self.server();
        server.stop("server", "KILL");
        server.run("rm -r /var/lib/bosun");
        server.spawn(
            "server",
            &format!("{} --restore /etc/backup", self.server_command()),
        );
        self.laptop.until_it_says(
            "bosun get nodes -o yaml >/run/nodes && ! grep UnknownPods /run/nodes && echo all have reported",
            "all have reported",
        );
    }

    /// A restored server waits for `--lost-after`, whose default is that of a large cluster.
    fn server_command(&self) -> String {
        let address = self.server().address();
        format!(
            "bosun server --data-dir /var/lib/bosun --keys /etc/keyring --listen 0.0.0.0:7600 --advertise {address}:7600 --lost-after 10s"
        )
    }

    /// Replaces all machines but the hub with a new, empty cluster.
    pub(super) fn start_from_scratch(&self) {
        for machine in self.machines.iter().chain([&self.laptop]) {
            machine.wipe_disk();
            machine.power_on();
        }
        self.set_up();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let (Ok(objects) | Err(objects)) = self
                .laptop
                .try_run("timeout 10 bosun get pods,pvc,events -o wide");
            eprintln!("{objects}");
        }
    }
}

impl Node<'_> {
    fn expired_leases(&self) -> u32 {
        let script = format!("grep -c 'no contact with the control plane' {} || true", self.log);
        self.machine.run(&script).parse().expect("grep prints a number")
    }

    /// Waits until the agent has lost its lease so often, while it had fenced pods.
    pub(super) fn until_leases_have_expired(&self, count: u32) {
        bosun_machines::eventually(|| {
            let has_expired = self.expired_leases() >= count;
            has_expired
                .then_some(())
                .ok_or_else(|| "the lease has not expired".to_owned())
        });
    }
}
