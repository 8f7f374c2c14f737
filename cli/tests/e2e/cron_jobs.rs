//! CronJobs: what is due becomes a Job.

use std::collections::BTreeSet;

use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{WAIT, cron_job, job};
use crate::program::spin;

#[test]
fn a_job_is_made_by_hand_from_its_template() {
    let cluster = Cluster::up();
    cluster.apply(cron_job("yearly", "0 0 1 1 *", "echo happy new year"));
    cluster.ok("create job now --from=cronjob/yearly");
    cluster.wait("job/now", "condition=Complete");
    for what in ["job/now", "cronjob/yearly"] {
        assert_eq!(cluster.ok(&format!("logs {what}")), "happy new year\n");
        let all = cluster.ok(&format!("logs {what} --all"));
        assert!(all.ends_with("| happy new year\n"), "{all}");
    }
    let job = cluster.get("job/now");
    assert_eq!(
        job["metadata"]["annotations"]["cronjob.kubernetes.io/instantiate"],
        "manual"
    );
    assert_eq!(job["metadata"]["ownerReferences"][0]["name"], "yearly");
    cluster
        .bosun("create job other --from=cronjob/none")
        .refused(&["cronjobs.batch \"none\" not found"]);
    cluster
        .bosun("create job now --from=cronjob/yearly")
        .refused(&["now", "already exists"]);
    assert_eq!(
        cluster.ok("suspend cronjobs --all"),
        "cronjob.batch/yearly suspended\n"
    );
    assert_eq!(cluster.get("cronjob/yearly")["spec"]["suspend"], true);
    assert_eq!(
        cluster.ok("resume cronjob/yearly"),
        "cronjob.batch/yearly resumed\n"
    );
}

#[test]
fn it_fires_by_itself_and_shows_when() {
    let cluster = Cluster::up();
    let mut manifest = cron_job("quick", "@every 1s", "echo fired");
    manifest["spec"]["concurrencyPolicy"] = json!("Forbid");
    manifest["spec"]["successfulJobsHistoryLimit"] = json!(1);
    cluster.apply(&manifest);
    cluster.wait("cronjob/quick", "jsonpath={.status.lastSuccessfulTime}");
    let patch = cluster.pipe("apply -f -", {
        manifest["spec"]["suspend"] = json!(true);
        &manifest
    });
    assert!(patch.succeeded().contains("configured"));
    let cron_job = cluster.get("cronjob/quick");
    assert!(
        cron_job["status"]["lastScheduleTime"].is_string(),
        "{}",
        cron_job["status"]
    );
    // One request, because the older Job is deleted when the next one ends.
    let jobs = cluster.get("jobs");
    let jobs = jobs["items"].as_array().expect("a list");
    assert!(!jobs.is_empty());
    for metadata in jobs.iter().map(|job| &job["metadata"]) {
        assert!(metadata["name"].as_str().expect("a name").starts_with("quick-"));
        assert_eq!(metadata["ownerReferences"][0]["kind"], "CronJob");
    }
    let table = cluster.ok("get cronjobs");
    for part in ["SCHEDULE", "NEXT", "@every 1s", "True", "LAST RESULT", "Complete"] {
        assert!(table.contains(part), "no {part:?} in:\n{table}");
    }
    let described = cluster.ok("describe cronjob quick");
    assert!(described.contains("SuccessfulCreate"), "{described}");
}

#[test]
fn past_runs_are_found_when_their_jobs_are_deleted() {
    let cluster = Cluster::up();
    let mut manifest = cron_job("quick", "@every 1s", "echo tried; exit 3");
    manifest["spec"]["concurrencyPolicy"] = json!("Forbid");
    manifest["spec"]["failedJobsHistoryLimit"] = json!(0);
    cluster.apply(&manifest);
    let runs = || cluster.ok("history cronjob/quick --limit=0 -o name");
    spin("two runs have ended", || runs().lines().count() >= 2);
    manifest["spec"]["suspend"] = json!(true);
    cluster.apply(&manifest);
    let has_jobs = || !cluster.names("jobs").is_empty();
    spin("the Jobs are deleted", || !has_jobs());

    let runs = runs();
    let names: BTreeSet<&str> = runs.lines().collect();
    assert_eq!(names.len(), runs.lines().count(), "each has one record:\n{runs}");
    let table = cluster.ok("history quick");
    assert!(table.contains("Failed") && table.contains("  3  "), "{table}");
    assert!(cluster.ok("get cronjobs").contains("Failed"));
    for what in names.into_iter().chain(["cronjob/quick"]) {
        let output = || cluster.ok(&format!("logs {what}"));
        spin("its output is kept", || output() == "tried\n");
    }
    let all = cluster.ok("logs cronjob/quick --all");
    assert_eq!(all.lines().count(), runs.lines().count(), "{all}");
    cluster.bosun("history cronjob/none").refused(&["not found"]);
}

#[test]
fn replaced_runs_are_among_the_failed_ones_and_cancelled_jobs_are_not() {
    let cluster = Cluster::up();
    let script = format!("trap 'exit 0' TERM; {WAIT}");
    let mut manifest = cron_job("slow", "@every 1s", &script);
    manifest["spec"]["concurrencyPolicy"] = json!("Replace");
    cluster.apply(&manifest);
    let replaced = || cluster.ok("history slow --limit=0 -o name");
    spin("a run is replaced", || !replaced().is_empty());
    manifest["spec"]["suspend"] = json!(true);
    cluster.apply(&manifest);
    cluster.apply(job("broken", "exit 3"));
    cluster.wait("job/broken", "condition=Failed");
    cluster.apply(job("cancelled", &script));
    cluster.wait_pod_of("cancelled");
    cluster.ok("delete job cancelled");
    spin("all are recorded", || cluster.ok("history").contains("cancelled"));

    let broken = cluster.ok("history job/broken -o name");
    assert_eq!(
        cluster.ok("history --failed --limit=0 -o name"),
        broken.clone() + &replaced()
    );
    let latest = cluster.bosun("history --failed --limit=1 -o name");
    assert!(
        latest.stdout == broken && latest.stderr.contains("older ones"),
        "{latest:?}"
    );
}

#[test]
fn deleting_it_deletes_its_jobs() {
    let cluster = Cluster::up();
    cluster.apply(cron_job("yearly", "@yearly", "true"));
    cluster.ok("create job now --from=cronjob/yearly");
    cluster.wait("job/now", "condition=Complete");
    cluster.ok("delete cronjob yearly");
    cluster.wait("job/now", "delete");
}

/// `tests/trials/https/run` runs these manifests with an authority. This cluster has no node, so nothing is pulled or ordered.
#[test]
fn the_job_for_a_certificate_fits_the_pod_security_level_of_its_namespace() {
    let cluster = Cluster::of_server_alone();
    cluster.apply(include_str!("../../../examples/https.yaml"));
    cluster.apply(include_str!("../../../examples/https-app.yaml"));
    cluster.ok("trigger cronjob/certificate -n https");
    spin("the Job and the application have their pods", || {
        cluster.names("pods -n https -l app=certificate").len() == 1 && cluster.names("pods").len() == 3
    });
}
