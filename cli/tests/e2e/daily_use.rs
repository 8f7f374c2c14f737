//! What people ask each morning, and what they do about it.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{WAIT, cron_job};
use crate::program::spin;

fn records(cluster: &Cluster, what: &str, count: usize) -> Vec<Value> {
    let mut found = Vec::new();
    spin("the records", || {
        let list: Value =
            serde_json::from_str(&cluster.ok(&format!("history {what} -o json"))).expect("JSON");
        found = list["items"].as_array().cloned().unwrap_or_default();
        found.len() >= count
    });
    found
}

#[test]
fn a_run_is_repeated_for_one_customer_and_found_by_its_output() {
    let cluster = Cluster::up();
    let mut invoices = cron_job("invoices", "@yearly", "echo \"no address for $CUSTOMER\"; exit 3");
    invoices["spec"]["failedJobsHistoryLimit"] = json!(0);
    invoices["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "CUSTOMER", "value": "all"}]);
    cluster.apply(invoices);
    cluster
        .bosun("trigger invoices -e COSTUMER=1")
        .refused(&["COSTUMER", "it has CUSTOMER"]);
    cluster.ok("trigger invoices -e CUSTOMER=$(HOME)");
    let job = records(&cluster, "invoices", 1)[0]["metadata"]["name"].clone();
    let job = job.as_str().unwrap();
    spin("the Job is deleted", || cluster.names("jobs").is_empty());

    spin("the failure with its last line", || {
        let failed = cluster.ok("history --failed --since 1h -A");
        failed.contains("CUSTOMER=\"$(HOME)\"") && failed.contains("no address for $(HOME)")
    });
    assert_eq!(cluster.ok("history --until 1h -o name"), "");
    assert_eq!(cluster.ok("history --since 2999-01-01 -o name"), "");
    assert!(cluster.ok("logs --grep address").starts_with(job));
    assert!(
        cluster
            .ok("describe cronjob invoices")
            .contains("requests none; the last run used at most")
    );
    cluster
        .bosun(&format!("retry job/{job}"))
        .refused(&["bosun trigger cronjob/invoices -e 'CUSTOMER=$(HOME)'"]);
}

#[test]
fn a_failed_backfill_keeps_its_parameters_when_it_is_repeated() {
    for target in ["cronjob/first", "pipeline/first"] {
        let cluster = Cluster::up();
        let mut first = cron_job("first", "@yearly", "exit 3");
        first["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["env"] =
            json!([{"name": "A"}, {"name": "B"}]);
        cluster.apply(first);
        if target.starts_with("pipeline") {
            let mut second = cron_job("second", "@yearly", "true");
            second["spec"]["jobTemplate"]["metadata"] = json!({"annotations": {"bosun.dev/after": "first"}});
            cluster.apply(second);
        }
        let backfill = format!("trigger {target} --from 2020-01-01 --to 2020-01-01");
        cluster.ok(&format!("{backfill} -e A=1 -e B=1"));
        spin("the run has failed", || {
            cluster.ok(&format!("history {target}")).contains("Failed")
        });
        cluster.ok(&format!("{backfill} --failed -e B=2"));
        spin("the second run", || {
            cluster
                .ok(&format!("history {target}"))
                .contains(r#"A="1",B="2""#)
        });
    }
}

#[test]
fn the_logs_of_a_pipeline_have_all_steps() {
    let cluster = Cluster::up();
    cluster.apply(cron_job("extract", "@yearly", "echo extracted"));
    let mut load = cron_job("load", "@yearly", "echo loaded");
    load["spec"]["jobTemplate"]["metadata"] = json!({"annotations": {"bosun.dev/after": "extract"}});
    cluster.apply(load);
    cluster.ok("trigger pipeline/extract");
    records(&cluster, "", 2);
    let output = cluster.ok("logs pipeline/extract");
    let lines = output.lines().filter_map(|line| line.split(" | ").nth(1));
    assert_eq!(lines.collect::<Vec<_>>(), ["extracted", "loaded"]);
}

#[test]
fn a_window_holds_every_run_and_resumes_nothing() {
    let cluster = Cluster::up();
    cluster.apply(cron_job("retired", "@every 1s", "true"));
    cluster.ok("suspend cronjob/retired");
    cluster
        .bosun("pause default nowhere --for 1h --reason x")
        .refused(&["nowhere"]);
    let paused = cluster.ok("pause -A --for 1h --reason upgrade");
    assert!(paused.contains("by bosun:owner: upgrade"), "{paused}");
    assert!(cluster.bosun("status").stdout.contains("Paused:   all CronJobs"));

    cluster.ok("create cronjob tick --schedule @yearly --timeout 1h -- true");
    let mut tick = cron_job("often", "@every 1s", WAIT);
    tick["spec"]["concurrencyPolicy"] = json!("Forbid");
    cluster.apply(tick);
    assert!(
        cluster
            .bosun("trigger tick")
            .stderr
            .contains("the run waits, because all CronJobs are paused")
    );
    let answers = || cluster.ok("history often --due-times");
    let stretch_of = |result: &str| {
        let rows = answers();
        let mut rows = rows.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
        rows.any(|row| row[4] == result && row[3] != "1")
    };
    spin("two due times in the window", || stretch_of("Suspended"));
    assert!(cluster.names("jobs").iter().all(|job| job.starts_with("retired")));

    cluster.ok("pause -A --end");
    records(&cluster, "tick", 1);
    spin("skipped due times", || stretch_of("Skipped"));
    assert!(
        answers().contains("paused by bosun:owner: upgrade"),
        "{}",
        answers()
    );
    assert_eq!(cluster.ok("history often -o name"), "");
    assert_eq!(cluster.get("cronjob/retired")["spec"]["suspend"], true);
    assert_eq!(
        cluster.get("cronjob/tick")["spec"]["jobTemplate"]["spec"]["activeDeadlineSeconds"],
        3_600
    );
}

/// `dd` fills one buffer of the given size. The shell's `times` is the judge of the CPU time.
#[test]
fn a_short_run_is_measured_without_its_page_cache() {
    const MIB: i64 = 1 << 20;
    let cluster = Cluster::up();
    let file = crate::program::text(&cluster.place.path("large"));
    let script =
        format!("dd if=/dev/zero of={file} bs=400M count=1; cat {file} >/dev/null; rm {file}; times");
    cluster.apply(cron_job("large", "@yearly", &script));
    cluster.ok("trigger large");
    let record = records(&cluster, "large", 1).remove(0);
    let amount = |field: &str| record["usage"][field].as_i64().unwrap_or(0);
    assert!(
        (400 * MIB..440 * MIB).contains(&amount("peakMemoryBytes")),
        "{record}"
    );
    let output = cluster.ok("logs cronjob/large");
    let seconds = output.lines().rev().take(2).flat_map(str::split_whitespace);
    let seconds = seconds.map(|time| {
        time.trim_start_matches("0m")
            .trim_end_matches('s')
            .parse::<f64>()
            .unwrap()
    });
    let judged = seconds.sum::<f64>() * 1_000.0;
    let measured = f64::from(i32::try_from(amount("cpuMillis")).unwrap());
    // `times` cuts each of its four figures to a tick of 10 ms.
    assert!(
        (judged..=judged * 1.1 + 40.0).contains(&(measured + 1.0)),
        "{judged} ms: {record}"
    );
    assert!(
        amount("durationMillis") > 0 && record["attempts"] == 1,
        "{record}"
    );
}
