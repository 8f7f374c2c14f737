//! Three servers as real processes: they form a cluster, survive the loss of one, take a new one in its place, and go on
//! after all were killed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bosun_local_cluster::{Cluster, Layout, Machine, Processes, Supervision};
use rustix::process::Signal;

use crate::manifests::{WAIT, pod};
use crate::program::{Output, TestDirectory, spin, text};

/// How long a change of the servers may take. Far more than any needs.
const DEADLINE: Duration = Duration::from_mins(1);

const NAMES: [&str; 3] = ["server-1", "server-2", "server-3"];

struct Servers {
    cluster: Cluster,
    place: TestDirectory,
}

impl Servers {
    fn form() -> Self {
        Self::form_with("")
    }

    /// With further options for each server.
    fn form_with(options: &str) -> Self {
        Self::form_as(options, false)
    }

    fn form_as(options: &str, has_keyring: bool) -> Self {
        let place = TestDirectory::new();
        let layout = Layout {
            nodes: 0,
            server_options: options.split_whitespace().map(str::to_owned).collect(),
            has_keyring,
            supervision: Supervision::Foreground,
            ..Layout::new(env!("CARGO_BIN_EXE_bosun"), &place.path(""))
        };
        let cluster = layout.start(None).expect("the servers start");
        let servers = Self { cluster, place };
        servers.until_all_vote();
        servers
    }

    fn list(&self) -> String {
        self.cluster.addresses.join(",")
    }

    fn machine(&mut self, name: &str) -> &mut dyn Machine {
        let found = self.cluster.machines().find(|machine| machine.name() == name);
        &mut **found.expect("a server of this name")
    }

    fn processes(&mut self, name: &str) -> &Processes {
        self.machine(name).processes().expect("it is a process")
    }

    fn directory(&mut self, name: &str) -> PathBuf {
        self.processes(name).data()
    }

    fn start(&mut self, name: &str) {
        self.machine(name).start().expect("it starts");
    }

    fn kill_9(&mut self, name: &str) {
        assert!(self.machine(name).pid().is_some(), "{}", self.cluster.log_ends());
        self.machine(name).kill().expect("it is killed");
    }

    /// Waits until a server ends by itself. Returns what it has logged since its last such end.
    fn end(&mut self, name: &str) -> Output {
        spin("the end of the server", || self.machine(name).pid().is_none());
        let server = self.processes(name);
        let stderr = std::fs::read_to_string(server.log()).expect("its log");
        std::fs::remove_file(server.log()).expect("its log");
        Output {
            line: name.to_owned(),
            stdout: String::new(),
            stderr,
            code: server.exit_status.and_then(|status| status.code()),
        }
    }

    /// Runs a verb against all of them.
    fn bosun(&self, line: &str) -> Output {
        self.place.start_with(line, Some(&self.list()), "").end()
    }

    /// The rows of `bosun servers`, by name.
    fn table(&self) -> BTreeMap<String, Vec<String>> {
        let output = self.bosun("servers");
        let rows = output.stdout.lines().skip(1);
        rows.map(|row| row.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
            .map(|row| (row[0].clone(), row))
            .collect()
    }

    #[track_caller]
    fn until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let limit = Instant::now() + DEADLINE;
        spin(what, || {
            assert!(Instant::now() < limit, "in vain: {what}; {:#?}", self.table());
            holds()
        });
    }

    /// Waits until all servers vote and answer, and no others are there.
    #[track_caller]
    fn until_all_vote(&self) {
        self.until("all vote", || {
            let table = self.table();
            let voting = |row: &Vec<String>| row[3] != "learner" && row[4] == "now";
            table.keys().map(String::as_str).eq(NAMES) && table.values().all(voting)
        });
    }

    /// Waits for a leader, because a busy machine causes elections.
    fn leader(&self) -> &'static str {
        let mut leader = None;
        self.until("one leads", || {
            let table = self.table();
            let leads = |name: &&str| table.get(*name).is_some_and(|row| row[3] == "leader");
            leader = NAMES.into_iter().find(leads);
            leader.is_some()
        });
        leader.expect("it was awaited")
    }

    /// Waits until all that run answer with the same namespaces, these among them.
    #[track_caller]
    fn until_equal(&self, names: &[&str]) {
        let read = |address: &String| {
            self.place
                .start_with("get namespaces -o json", Some(address), "")
                .end()
                .stdout
        };
        let servers = self.cluster.servers.iter().zip(&self.cluster.addresses);
        let running: Vec<&String> = servers
            .filter_map(|(server, address)| server.processes()?.process().map(|_| address))
            .collect();
        self.until("the same state everywhere", || {
            let states: Vec<String> = running.iter().copied().map(read).collect();
            let complete = |state: &String| names.iter().all(|name| state.contains(&format!("\"{name}\"")));
            states.windows(2).all(|pair| pair[0] == pair[1]) && states.iter().all(complete)
        });
    }

    #[track_caller]
    fn write(&self, name: &str) {
        self.bosun(&format!("create namespace {name}")).succeeded();
    }
}

#[test]
fn three_servers_lose_one_replace_it_and_survive_a_kill_of_all() {
    let mut servers = Servers::form();
    servers.write("before");

    let victim = servers.leader();
    servers.kill_9(victim);
    servers.until("another one leads", || {
        servers
            .table()
            .values()
            .any(|row| row[0] != victim && row[3] == "leader")
    });
    servers.write("with-two");

    // Its disk is lost: a new one takes its place under its name, with a number of its own.
    let number = servers.table()[victim][1].clone();
    std::fs::remove_dir_all(servers.directory(victim)).expect("its directory");
    servers.start(victim);
    servers.until("a new number", || {
        servers.table().get(victim).is_some_and(|row| row[1] != number)
    });
    servers.until_all_vote();
    servers.until_equal(&["before", "with-two"]);

    for name in NAMES {
        servers.kill_9(name);
    }
    for name in NAMES {
        servers.start(name);
    }
    servers.until_all_vote();
    servers.write("after");
    servers.until_equal(&["before", "with-two", "after"]);
}

#[test]
fn the_last_of_three_goes_on_alone() {
    // It answers nobody for two seconds instead of ten.
    let mut servers = Servers::form_with("--not-ready-after 2s --lease 500ms --lost-after 2s");
    servers.write("before");
    servers.until_equal(&["before"]);
    servers
        .bosun("servers recover")
        .refused(&["has a leader and works"]);
    let survivor = servers.leader();
    for name in NAMES.into_iter().filter(|name| *name != survivor) {
        servers.kill_9(name);
    }
    servers.until("people are told what is wrong", || {
        let told = servers.bosun("servers").stderr;
        told.contains("1 of 3 servers answers, and 2 are needed") && told.contains("`bosun servers recover`")
    });
    let list = servers.list();
    let mut reading = servers.place.start_with("get namespaces", Some(&list), "");
    reading.until("Waiting for the cluster: no server leads: 1 of 3 servers answers, and 2 are needed.");
    drop(reading);
    let command = format!("bosun servers recover {survivor}");
    let told = servers.bosun("servers recover").succeeded();
    assert!(told.contains(&command), "{told}");

    servers.bosun(&command["bosun ".len()..]).succeeded();
    servers.write("after");
    servers.until_equal(&["before", "after"]);
    assert_eq!(servers.table().len(), 1);
}

#[test]
fn a_server_is_removed_and_joins_anew() {
    let mut servers = Servers::form();
    let leader = servers.leader();
    servers.bosun(&format!("servers remove {leader}")).succeeded();
    let ended = servers.end(leader);
    ended.refused(&["was removed from the cluster", "move its data directory"]);
    servers.start(leader);
    servers.end(leader).refused(&["was removed from the cluster"]);
    servers.write("with-two");
    servers
        .bosun("servers remove nobody")
        .refused(&["there is no server \"nobody\""]);

    std::fs::remove_dir_all(servers.directory(leader)).expect("its directory");
    servers.start(leader);
    servers.until_all_vote();
    servers.until_equal(&["with-two"]);

    // On a busy machine it may just not have answered for a moment.
    servers.until("it takes over", || {
        servers.bosun(&format!("servers transfer {leader}")).code == Some(0)
    });
    servers.until("it leads", || servers.leader() == leader);

    // Its directory is its own.
    let other = format!(
        "server --name other --listen 127.0.0.1:0 --data-dir {}",
        text(&servers.directory(leader))
    );
    servers
        .place
        .bosun(&other)
        .refused(&["in use by another bosun process"]);
    servers.kill_9(leader);
    servers
        .place
        .bosun(&other)
        .refused(&["--name other", &format!("belongs to server {leader}")]);
}

#[test]
fn each_server_leads_to_the_pods_of_an_agent() {
    let servers = Servers::form();
    let line = format!(
        "agent --network relay --runtime process --node-name n --data-dir {}",
        text(&servers.place.path("agent"))
    );
    let agent = servers.place.start_with(&line, Some(&servers.list()), "");
    let manifest = servers.place.file("pod.json", pod("p", WAIT).to_string());
    servers.bosun(&format!("apply -f {manifest}")).succeeded();
    servers
        .bosun("wait pod/p --for=condition=Ready --timeout=60s")
        .succeeded();
    for address in &servers.cluster.addresses {
        let exec = servers
            .place
            .start_with("exec -i p -- cat", Some(address), "said to each");
        assert_eq!(exec.end().succeeded(), "said to each");
        let refused = servers
            .place
            .start_with("exec p -- no-such-program", Some(address), "");
        refused.end().refused(&["no-such-program"]);
    }
    agent.signal(Signal::TERM);
    agent.end().succeeded();
}

#[test]
fn a_login_outlives_the_server_that_it_began_with() {
    let mut servers = Servers::form_as("", true);
    let first = &servers.cluster.addresses[0];
    let invite = format!("invite user alice --role view -A --quiet --address {first}");
    let invitation = servers.bosun(&invite).succeeded();
    servers.place.bosun(&format!("login {invitation}")).succeeded();
    let second = servers.cluster.addresses[1].clone();
    servers.until("the login knows the others", || {
        servers.place.bosun("get pods").succeeded();
        let contexts = std::fs::read_to_string(servers.place.path("home/.config/bosun/config"));
        contexts.expect("the file of contexts").contains(&second)
    });

    servers.kill_9(NAMES[0]);
    servers.place.bosun("get pods").succeeded();
}
