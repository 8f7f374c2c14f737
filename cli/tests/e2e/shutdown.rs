//! An agent that is told to stop: what its pods get, and what the servers learn.

use std::path::Path;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{WAIT, job, pod, wait_for};
use crate::program::text;

/// A pod that notes its preStop hook and each SIGTERM in `steps`, and then cleans up until the file `go` exists.
fn database(steps: &Path, go: &Path) -> Value {
    let steps = text(steps);
    let script = format!(
        "trap 'echo term >>{steps}' TERM; echo up; {WAIT}; {}; echo clean >>{steps}",
        wait_for(go)
    );
    let mut database = pod("db", &script);
    database["spec"]["restartPolicy"] = json!("Always");
    database["spec"]["terminationGracePeriodSeconds"] = json!(600);
    database["spec"]["containers"][0]["lifecycle"] =
        json!({"preStop": {"exec": {"command": ["sh", "-c", format!("echo preStop >>{steps}")]}}});
    database
}

#[test]
fn pods_get_their_grace_period_and_the_servers_hear_of_their_end_before_the_agent_ends() {
    let cluster = Cluster::of_server_alone();
    let mut agent = cluster.start_agent();
    let (steps, go) = (cluster.place.path("steps"), cluster.place.path("go"));
    cluster.apply(database(&steps, &go));
    cluster.apply(job("work", WAIT));
    cluster.wait_line("db", "up");
    cluster.wait_field("job/work", ".status.ready", "1");
    let work = cluster.wait_pod_of("work");

    agent.signal(Signal::TERM);
    cluster.wait_field(&format!("pod/{work}"), ".status.reason", "Terminated");
    agent.until("Waiting for the end of default/db.");
    std::fs::write(&go, "").expect("a file");
    agent.end().succeeded();
    assert_eq!(
        std::fs::read_to_string(&steps).expect("a file"),
        "preStop\nterm\nclean\n"
    );
    let status = &cluster.get("pod/db")["status"];
    let exit_code = &status["containerStatuses"][0]["state"]["terminated"]["exitCode"];
    assert_eq!(
        (&status["phase"], exit_code),
        (&json!("Running"), &json!(0)),
        "{status}"
    );
    assert!(
        cluster.get("node/n")["status"]["conditions"]
            .to_string()
            .contains("SignedOff")
    );

    assert_eq!(cluster.ok("logs db"), "up\n");

    let agent = cluster.start_agent();
    cluster.wait_field("pod/db", ".status.containerStatuses[0].restartCount", "1");
    agent.signal(Signal::TERM);
    agent.end().succeeded();
}

#[test]
fn a_limit_or_a_second_signal_ends_the_grace_period() {
    for options in ["--shutdown-timeout 1s", ""] {
        let cluster = Cluster::of_server_alone();
        let data = text(&cluster.place.path("agent"));
        let mut agent = cluster.begin(&format!(
            "agent --network relay --node-name n --runtime process --data-dir {data} {options}"
        ));
        cluster.apply(database(
            &cluster.place.path("steps"),
            &cluster.place.path("never"),
        ));
        cluster.wait_line("db", "up");
        agent.signal(Signal::TERM);
        if options.is_empty() {
            agent.until("Waiting for the end of default/db.");
            agent.signal(Signal::INT);
        }
        agent.end().succeeded();
        let status = &cluster.get("pod/db")["status"]["containerStatuses"][0];
        assert_eq!(status["state"]["terminated"]["exitCode"], 137, "{status}");
    }
}

#[test]
fn a_job_that_exits_with_0_on_sigterm_has_an_unknown_result() {
    let cluster = Cluster::of_server_alone();
    let agent = cluster.start_agent();
    cluster.apply(job("work", &format!("trap 'exit 0' TERM; echo up; {WAIT}")));
    cluster.wait_line(&cluster.wait_pod_of("work"), "up");
    agent.signal(Signal::TERM);
    agent.end().succeeded();
    cluster.wait_field("job/work", ".status.lostWork.result", "Unknown");
}
