//! Pipelines from the command line: trigger, history, stop and retry.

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

#[test]
fn a_stopped_run_cleans_up_and_only_its_day_runs_again() {
    needs::container_namespaces();
    let cluster = Cluster::up();
    let mut up = cron_job("up", "0 3 * * *", "true");
    up["spec"]["suspend"] = json!(true);
    cluster.apply(up);
    let mut work = step("work", "up", "true");
    work["spec"]["jobTemplate"]["spec"]["suspend"] = json!(true);
    cluster.apply(work.clone());
    cluster.apply(step("down", "work=finished", "true"));
    let until = |text: &str| spin(text, || cluster.ok("history pipeline/up").contains(text));
    let failed_days = "trigger pipeline/up --from 2020-01-01 --to 2020-01-03 --failed --dry-run=server";
    cluster.ok("trigger pipeline/up --from 2020-01-02 --to 2020-01-02");
    until("  waiting: work, down");
    assert_eq!(
        cluster.ok("stop pipeline/up"),
        "job.batch/work-26298900 is being stopped\n"
    );
    until("stopped: work\n");
    let days = cluster.ok(failed_days);
    assert!(days.lines().count() == 1 && days.contains("2020-01-02"), "{days}");
    work["spec"]["jobTemplate"]["spec"]["suspend"] = json!(false);
    cluster.apply(work);
    cluster
        .bosun("retry pipeline/up --from typo")
        .refused(&["has no step typo"]);
    assert!(
        cluster
            .ok("retry pipeline/up --from up")
            .contains("up, work, down")
    );
    until("all 3 steps have succeeded");
    assert_eq!(cluster.ok(failed_days), "");
}
