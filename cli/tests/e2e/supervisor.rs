//! Containers, their supervisor and the agent, each killed in turn: what docs/design/fencing.md and `bosun agent --help` say of it.

use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{WAIT, job, pod, seeing_processes, wait_for};
use crate::program::{Program, TestDirectory, spin};

/// A server, and one agent that can be killed without it.
pub(crate) struct Node {
    agent: Option<Program>,
    pub(crate) cluster: Cluster,
}

impl Node {
    pub(crate) fn start(options: &str) -> Self {
        Self::start_in(Cluster::of_server_alone(), options)
    }

    pub(crate) fn start_in(cluster: Cluster, options: &str) -> Self {
        let mut node = Self { agent: None, cluster };
        node.start_agent(options);
        node
    }

    pub(crate) fn start_agent(&mut self, options: &str) {
        let directory = self.cluster.place.path("agent");
        let line = format!(
            "agent --network relay --runtime process --node-name node-1 --data-dir {} {options}",
            directory.display()
        );
        self.agent = Some(self.cluster.begin(&line));
    }

    pub(crate) fn kill_agent(&mut self) {
        let agent = self.agent.take().expect("it runs");
        agent.signal(Signal::KILL);
        assert_eq!(agent.end().code, None);
    }

    fn kill_supervisor(&self) {
        let process = number_in(&self.cluster.place.path("agent/supervisor.pid"));
        let process = Pid::from_raw(process).expect("the number of a process");
        kill_process(process, Signal::KILL).expect("it runs");
    }

    /// The process of a pod whose script begins with [`SAY_PROCESS`].
    pub(crate) fn process_of(&self, pod: &str) -> i32 {
        process_in(&self.cluster.wait_line(pod, "process "))
    }

    fn container_of(&self, pod: &str) -> Value {
        self.cluster.get(&format!("pod/{pod}"))["status"]["containerStatuses"][0].clone()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Gently, so that it ends the containers.
        if let Some(agent) = self.agent.take() {
            agent.signal(Signal::TERM);
            let output = agent.end();
            assert!(std::thread::panicking() || output.code == Some(0), "{output:#?}");
        }
    }
}

/// Shell that prints the number of its process. $$ stands for one $ in a container's command.
pub(crate) const SAY_PROCESS: &str = "echo process $$$$";

fn process_in(line: &str) -> i32 {
    let number = line.trim().rsplit(' ').next();
    number
        .and_then(|number| number.parse().ok())
        .unwrap_or_else(|| panic!("no number of a process in {line:?}"))
}

fn number_in(file: &Path) -> i32 {
    let text = std::fs::read_to_string(file).expect("a file with a number");
    text.trim().parse().expect("a number")
}

/// Whether a process runs; one that only waits for its parent to look does not.
fn runs(process: i32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    let state = stat.rsplit_once(") ").map(|(_, rest)| rest);
    state.is_some_and(|state| !state.starts_with(['Z', 'X']))
}

/// Whether a process runs whose command names this.
fn somebody_runs(command: &str) -> bool {
    let processes = std::fs::read_dir("/proc").expect("/proc").flatten();
    let commands =
        processes.filter_map(|process| std::fs::read_to_string(process.path().join("cmdline")).ok());
    commands.into_iter().any(|line| line.contains(command))
}

/// Whether this machine lets containers have processes of their own.
pub(crate) fn can_separate_processes() -> bool {
    let tried = Command::new("unshare")
        .args(["--mount", "--pid", "--fork", "--mount-proc", "true"])
        .output();
    tried.is_ok_and(|tried| tried.status.success())
}

#[test]
fn containers_go_on_without_the_agent_and_the_next_one_accounts_for_them() {
    let mut node = Node::start("");
    let cluster = &node.cluster;
    let (away, back) = (cluster.place.path("away"), cluster.place.path("back"));
    let (until_away, until_back) = (wait_for(&away), wait_for(&back));
    let script = format!("{SAY_PROCESS}; {until_away}; echo meanwhile; {until_back}; echo later");
    cluster.apply(seeing_processes(job("long", &script)));
    cluster.apply(job("fails", &format!("{until_away}; echo last words; exit 7")));
    // One index ends before the agent dies, one while it is dead, one after its return.
    let script = format!("case $JOB_COMPLETION_INDEX in 1) {until_away};; 2) {until_back};; esac");
    let mut counted = job("counted", &script);
    counted["spec"]["completions"] = json!(3);
    counted["spec"]["parallelism"] = json!(3);
    counted["spec"]["completionMode"] = json!("Indexed");
    cluster.apply(counted);
    let long = cluster.wait_pod_of("long");
    let process = node.process_of(&long);
    cluster.wait_field("job/fails", ".status.ready", "1");
    cluster.wait_field("job/counted", ".status.succeeded", "1");
    cluster.wait_field("job/counted", ".status.ready", "2");

    node.kill_agent();
    std::fs::write(&away, "").expect("a file");
    let journal = node.cluster.place.path("agent/containers.journal");
    spin("the end is recorded", || {
        std::fs::read_to_string(&journal).is_ok_and(|text| text.contains("\"code\":7"))
    });
    assert!(runs(process), "it ended with the agent");
    node.start_agent("");

    let cluster = &node.cluster;
    cluster.wait("job/fails", "condition=Failed");
    assert_eq!(cluster.get("job/fails")["status"]["failed"], 1);
    let failed = node.container_of(&cluster.name("pods -l job-name=fails"));
    assert_eq!(failed["state"]["terminated"]["exitCode"], 7, "{failed}");
    assert_eq!(cluster.ok("logs job/fails"), "last words\n");
    cluster.wait_field("job/counted", ".status.succeeded", "2");
    std::fs::write(&back, "").expect("a file");
    for job in ["long", "counted"] {
        cluster.wait(&format!("job/{job}"), "condition=Complete");
    }
    assert_eq!(
        cluster.ok("logs job/long"),
        format!("process {process}\nmeanwhile\nlater\n")
    );
    let status = &cluster.get("job/counted")["status"];
    let counts = (&status["succeeded"], &status["failed"]);
    assert_eq!(counts, (&json!(3), &Value::Null), "{status}");
    assert_eq!(cluster.names("pods -l job-name=counted").len(), 3);
}

#[test]
fn what_lost_its_supervisor_is_ended_and_told_and_never_runs_twice() {
    let mut node = Node::start("");
    let script = format!("{SAY_PROCESS}; {WAIT}");
    let mut serving = seeing_processes(pod("serving", &script));
    serving["spec"]["restartPolicy"] = json!("Always");
    node.cluster.apply(serving);
    node.cluster.apply(seeing_processes(job("once", &script)));
    let once = node.cluster.wait_pod_of("once");
    let first = [node.process_of("serving"), node.process_of(&once)];

    node.kill_supervisor();
    node.cluster.wait("job/once", "condition=Failed");
    assert_eq!(node.cluster.get("job/once")["status"]["failed"], 1);
    let lost = &node.container_of(&once)["state"]["terminated"];
    let told = (&lost["exitCode"], &lost["reason"]);
    assert_eq!(told, (&json!(137), &json!("ContainerStatusUnknown")), "{lost}");
    node.cluster
        .wait_field("pod/serving", ".status.containerStatuses[0].restartCount", "1");
    assert!(!first.into_iter().any(runs), "the first containers live");
    let second = node.process_of("serving");

    // Nobody is left to end what sees the processes of the node, until there is an agent again. All else ends by itself.
    let mark = node.cluster.place.path("mark").display().to_string();
    node.cluster.apply(pod("by-itself", &format!(": {mark}; {WAIT}")));
    node.cluster.wait("pod/by-itself", "condition=Ready");
    node.kill_agent();
    node.kill_supervisor();
    assert!(runs(second));
    if can_separate_processes() {
        spin("a container ends with its supervisor", || !somebody_runs(&mark));
    }
    node.start_agent("");
    spin("the second container ends", || !runs(second));
}

#[test]
fn an_agent_that_is_replaced_leaves_its_pods_to_the_next_one() {
    let mut node = Node::start("--keep-pods");
    let go = node.cluster.place.path("go");
    let script = format!("{SAY_PROCESS}; {}; echo went on", wait_for(&go));
    node.cluster.apply(seeing_processes(pod("kept", &script)));
    let process = node.process_of("kept");
    let agent = node.agent.take().expect("it runs");
    agent.signal(Signal::TERM);
    agent.end().succeeded();
    assert!(runs(process), "it ended with the agent");
    node.start_agent("");
    std::fs::write(&go, "").expect("a file");
    node.cluster.wait_field("pod/kept", ".status.phase", "Succeeded");
    assert_eq!(node.container_of("kept")["restartCount"], 0);
    assert_eq!(
        node.cluster.ok("logs kept"),
        format!("process {process}\nwent on\n")
    );
}

#[test]
fn a_run_that_is_killed_leaves_nothing_running() {
    let place = TestDirectory::new();
    let file = place.file(
        "job.yaml",
        seeing_processes(job("long", &format!("{SAY_PROCESS}; {WAIT}"))).to_string(),
    );
    let mut run = place.start(&format!("run {file}"));
    let container = process_in(&run.until("| process "));
    let supervisor = place.left_in_tmp().into_iter().find_map(|name| {
        let file = place.path("tmp").join(name).join("agent/supervisor.pid");
        file.exists().then(|| number_in(&file))
    });
    let supervisor = supervisor.expect("the run has a directory of its own");
    assert!(runs(supervisor) && runs(container));
    run.signal(Signal::KILL);
    assert_eq!(run.end().code, None);
    spin("container and supervisor end", || {
        !runs(container) && !runs(supervisor)
    });
}
