//! Pipelines from the command line: trigger, history and retry.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::cron_job;
use crate::needs;
use crate::program::spin;

fn step(name: &str, after: &str, script: &str) -> Value {
    let mut step = cron_job(name, "0 3 * * *", script);
    step["spec"]["jobTemplate"]["metadata"] = json!({"annotations": {"bosun.dev/after": after}});
    step["spec"]["jobTemplate"]["spec"]["backoffLimit"] = json!(0);
    step
}

#[test]
fn a_past_run_fails_is_retried_and_is_not_run_twice() {
    // The file for the result of a step is a mount.
    needs::container_namespaces();
    let cluster = Cluster::up();
    let mut first = cron_job("first", "0 3 * * *", "echo 42 >$BOSUN_STEP_OUTPUT");
    first["spec"]["suspend"] = json!(true);
    cluster.apply(first);
    cluster.apply(step("second", "first", "exit 3"));
    cluster.apply(step(
        "third",
        "second",
        "echo $BOSUN_DUE_TIME $BOSUN_RESULT_FIRST",
    ));
    let until = |results: &str| {
        spin(results, || {
            cluster
                .ok("history pipeline/third -o jsonpath={.items[*].result}")
                .trim()
                == results
        });
    };
    let trigger = "trigger cronjob/first --from 2020-01-01 --to 2020-01-01";
    assert_eq!(
        cluster.ok(trigger),
        "cronjob.batch/first triggered for 2020-01-01T03:00:00Z\n"
    );
    until("Failed");
    assert!(
        cluster
            .ok("history pipeline/first --failed")
            .contains("failed: second; skipped: third")
    );
    cluster.apply(step("second", "first", "true"));
    assert!(cluster.ok("retry cronjob/first").contains("second, third"));
    until("Complete");
    assert_eq!(
        cluster.ok("logs job/third-26297460-retry-1"),
        "2020-01-01T03:00:00Z 42\n"
    );
    cluster.bosun("retry pipeline/first").refused(&["no failed step"]);
    cluster.ok("delete jobs --all");
    cluster.apply(step("new", "third", "true"));
    assert_eq!(cluster.ok(&trigger.replace("first", "new")), "");
    cluster.ok(&format!("{trigger} --again"));
    cluster.ok("trigger pipeline/second");
    until("Complete Complete Complete");
    cluster.apply(
        "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {count/jobs.batch: 3}}}",
    );
    let told = cluster.bosun("trigger pipeline/second").stderr;
    assert!(told.contains("room for 0 of its 4 Jobs"), "{told}");
}
