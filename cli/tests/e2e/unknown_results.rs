//! Runs whose result nobody knows: how commands show them, repeat them, and record what a person has found out.

use chrono::{TimeDelta, Utc};

use crate::cluster::Cluster;
use crate::manifests::{WAIT, cron_job};
use crate::node::Node;
use crate::program::spin;

fn await_history(cluster: &Cluster, what: &str, result: &str) {
    spin(result, || {
        cluster.bosun(&format!("history {what}")).stdout.contains(result)
    });
}

#[test]
fn a_run_that_has_obeyed_a_signal_is_repeated_only_at_a_persons_word() {
    let cluster = Cluster::up();
    let script = cluster.place.file(
        "pay.sh",
        "trap 'exit 0' TERM; echo begun; for i in $(seq 3000); do sleep 0.1; done",
    );
    let mut run = cluster.begin(&format!("run -- sh {script}"));
    run.until("begun");
    let name = cluster.name("jobs");
    cluster.ok(&format!("delete pod {}", cluster.wait_pod_of(&name)));
    let output = run.end();
    assert!(
        output.code != Some(0) && format!("{}{}", output.stdout, output.stderr).contains("bosun resolve"),
        "{output:#?}"
    );
    await_history(&cluster, "--failed", "Unknown");
    assert!(
        cluster
            .bosun("status")
            .stdout
            .contains("after it was told to stop")
    );
    cluster
        .bosun(&format!("retry job/{name}"))
        .refused(&["may have done its work", "--unknown"]);
    cluster.ok(&format!("retry job/{name} --unknown"));
    cluster.wait_pod_of(&format!("{name}-retry-1"));
}

#[test]
fn a_backfill_repeats_a_deleted_unknown_run_after_a_person_has_called_it_failed() {
    let node = Node::start("");
    let cluster = &node.cluster;
    let mut manifest = cron_job("pay", "0 0 * * *", &format!("echo begun; {WAIT}"));
    manifest["spec"]["failedJobsHistoryLimit"] = 0.into();
    manifest["spec"]["suspend"] = true.into();
    cluster.apply(manifest);
    let day = (Utc::now() - TimeDelta::days(3)).date_naive();
    let trigger = format!("trigger cronjob/pay --from {day} --to {day}");
    cluster.ok(&trigger);
    cluster.wait_field("cronjob/pay", ".status.active[0].kind", "Job");
    let name = cluster.name("jobs");
    cluster.wait_line(&cluster.wait_pod_of(&name), "begun");
    node.kill_supervisor();
    await_history(cluster, "cronjob/pay", "Unknown");
    spin("the deletion", || cluster.names("jobs").is_empty());
    assert!(
        cluster
            .bosun("status")
            .stdout
            .contains(&format!("bosun resolve job/{name}"))
    );

    let repeats = || {
        cluster
            .ok(&format!("{trigger} --failed --dry-run"))
            .contains("triggered for")
    };
    assert!(!repeats());
    assert!(
        cluster
            .ok(&format!("{trigger} --failed --unknown --dry-run"))
            .contains("triggered for")
    );
    for (finding, result) in [("complete", "Complete"), ("failed", "Failed")] {
        cluster.ok(&format!("resolve job/{name} --as {finding}"));
        await_history(cluster, "cronjob/pay", result);
        assert_eq!(repeats(), finding == "failed");
    }
    cluster
        .bosun("resolve job/other --as failed")
        .refused(&["does not exist"]);
}
