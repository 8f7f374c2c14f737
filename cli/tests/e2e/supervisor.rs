//! Containers, their supervisor and the agent, each killed in turn: what docs/design/fencing.md and `bosun agent --help` say of it.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::manifests::{WAIT, job, pod, seeing_processes, wait_for};
use crate::node::{Node, SAY_PROCESS, number_in, process_in};
use crate::program::{TestDirectory, spin};

impl Node {
    fn container_of(&self, pod: &str) -> Value {
        self.cluster.get(&format!("pod/{pod}"))["status"]["containerStatuses"][0].clone()
    }
}

/// Whether a process runs; one that only waits for its parent to look does not.
fn runs(process: i32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    let state = stat.rsplit_once(") ").map(|(_, rest)| rest);
    state.is_some_and(|state| !state.starts_with(['Z', 'X']))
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

    // Nobody is left to end what sees the processes of the node, until there is an agent again.
    node.kill_agent();
    node.kill_supervisor();
    assert!(runs(second));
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
