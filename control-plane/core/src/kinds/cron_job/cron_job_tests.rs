//! CronJobs: what is refused and by which path, defaults, warnings, rows.

use crate::cron::TimeZones;
use crate::kinds;
use crate::kinds::fixtures::{NOW, changed, check, check_rows, created, object};

const GOOD: &str = "
apiVersion: batch/v1
kind: CronJob
metadata: {name: c, namespace: default}
spec:
  schedule: '*/5 * * * *'
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers: [{name: a, image: busybox, command: [sh]}]
";

#[test]
fn what_is_refused() {
    check(
        GOOD,
        r#"
        metadata.name = "a23456789-123456789-123456789-123456789-123456789-12" => fine
        metadata.name = "a23456789-123456789-123456789-123456789-123456789-123" => metadata.name: 52 at most
        metadata.annotations = {"bosun.dev/catch-up":"some"} => metadata.annotations[bosun.dev/catch-up]: latest, all, none
        metadata.annotations = {"bosun.dev/jitter":"5"} => metadata.annotations[bosun.dev/jitter]: like 30s or 5m
        metadata.annotations = {"bosun.dev/schedule-rules":"vixie"} => metadata.annotations[bosun.dev/schedule-rules]: kubernetes, cron
        metadata.annotations = {"bosun.dev/jitter":"25h"} => metadata.annotations[bosun.dev/jitter]: a day at most
        metadata.annotations = {"bosun.dev/on-overlap":"wait"} => metadata.annotations[bosun.dev/on-overlap]: skip, queue
        metadata.annotations = {"bosun.dev/on-overlap":"queue=0"} => metadata.annotations[bosun.dev/on-overlap]: from 1 to 100
        metadata.annotations = {"bosun.dev/on-overlap":"queue=3","bosun.dev/catch-up":"all","bosun.dev/jitter":"90s"} => fine
        metadata.annotations = {"bosun.dev/ping":"ftp://x"} => metadata.annotations[bosun.dev/ping]: https://
        metadata.annotations = {"bosun.dev/ping":"https://hc-ping.com/x"} => fine
        metadata.annotations = {"bosun.dev/ping":"watchdog"} => fine
        spec.schedule = - => spec.schedule: say when
        spec.schedule = "* * * *" => spec.schedule: five fields
        spec.schedule = "61 * * * *" => spec.schedule: minute
        spec.schedule = "TZ=UTC * * * * *" => spec.schedule: timeZone
        spec.schedule = "* * * * 7" => spec.schedule: 0
        spec.schedule = "* * * * fri-mon" => spec.schedule: do not wrap
        spec.schedule = "0 0 ? * MON" => fine
        spec.schedule = "@reboot" => spec.schedule: @hourly
        spec.schedule = "@every 1h30m" => fine
        spec.schedule = "@every -5m" => spec.schedule: negative
        spec.timeZone = "Europe/Berlin" => fine
        spec.timeZone = "" => spec.timeZone: empty
        spec.timeZone = - => fine
        spec.timeZone = "Local" => spec.timeZone: Europe/Berlin
        spec.timeZone = "Mars/Base" => spec.timeZone: IANA
        spec.concurrencyPolicy = "Queue" => spec.concurrencyPolicy: Forbid
        spec.startingDeadlineSeconds = -1 => spec.startingDeadlineSeconds: 0 or more
        spec.startingDeadlineSeconds = 0 => fine
        spec.successfulJobsHistoryLimit = 0 => fine
        spec.successfulJobsHistoryLimit = -1 => spec.successfulJobsHistoryLimit: 0 or more
        spec.failedJobsHistoryLimit = -1 => spec.failedJobsHistoryLimit: 0 or more
        spec.jobTemplate = - => spec.jobTemplate.spec: describe
        spec.jobTemplate.metadata.labels = {"a":"-"} => spec.jobTemplate.metadata.labels[a]: label value
        spec.jobTemplate.metadata.annotations = {"":"x"} => spec.jobTemplate.metadata.annotations: is not a key
        spec.jobTemplate.metadata.finalizers = ["mine"] => fine
        spec.jobTemplate.metadata.annotations = {"bosun.dev/after":"a=b"} => spec.jobTemplate.metadata.annotations[bosun.dev/after]: succeeded, failed or finished
        spec.jobTemplate.spec.selector = {} => spec.jobTemplate.spec.selector: leave it out
        spec.jobTemplate.spec.manualSelector = true => spec.jobTemplate.spec.manualSelector: leave it out
        spec.jobTemplate.spec.backoffLimit = -1 => spec.jobTemplate.spec.backoffLimit: 0 or more
        spec.jobTemplate.spec.template.spec.restartPolicy = - => spec.jobTemplate.spec.template.spec.restartPolicy: Never or OnFailure
        "#,
    );
}

#[test]
fn defaults_reach_the_pods_but_not_the_jobs() {
    let json = created(object(GOOD)).to_json();
    let at = |path: &str| json.pointer(path).cloned().unwrap_or_default().to_string();
    assert_eq!(at("/spec/concurrencyPolicy"), "\"Allow\"");
    assert_eq!(at("/spec/suspend"), "false");
    assert_eq!(at("/spec/successfulJobsHistoryLimit"), "3");
    assert_eq!(at("/spec/failedJobsHistoryLimit"), "1");
    assert_eq!(at("/spec/jobTemplate/spec/backoffLimit"), "null");
    assert_eq!(
        at("/spec/jobTemplate/spec/template/spec/dnsPolicy"),
        "\"ClusterFirst\""
    );
}

#[test]
fn a_schedule_that_never_fires_is_refused() {
    let refused = |schedule: &str| {
        let cron_job = changed(&object(GOOD), &format!("spec.schedule = \"{schedule}\""));
        kinds::validate(&cron_job, &TimeZones::default())
            .iter()
            .any(|error| error.field == "spec.schedule" && error.message.contains("never fires"))
    };
    assert!(refused("0 0 30 2 *"));
    assert!(!refused("0 0 29 2 *"));
}

#[test]
fn a_name_that_no_host_can_have_is_warned_of() {
    let named = |name: &str| kinds::warnings(&changed(&object(GOOD), &format!("metadata.name = \"{name}\"")));
    let about_the_name =
        |warnings: Vec<String>| warnings.iter().any(|text| text.starts_with("metadata.name:"));
    assert!(about_the_name(named("a.b")));
    assert!(!about_the_name(named("a-b")));
}

#[test]
fn an_annotation_without_effect_is_warned_of() {
    let with = |annotation: &str, policy: &str| {
        let changes =
            format!("metadata.annotations = {{{annotation}}}\nspec.concurrencyPolicy = \"{policy}\"");
        kinds::warnings(&changed(&object(GOOD), &changes)).join(" ")
    };
    let overlap = "\"bosun.dev/on-overlap\":\"skip\"";
    assert!(with(overlap, "Allow").contains("[bosun.dev/on-overlap] has no effect"));
    assert!(!with(overlap, "Forbid").contains("bosun.dev"));
    assert!(with("\"bosun.dev/catch-up\":\"all\"", "Replace").contains("only the latest missed start"));
}

/// NOW is 08:00:00 on a full hour.
#[test]
fn rows_show_the_last_and_the_next_firing() {
    check_rows(
        &created(object(GOOD)),
        NOW.plus_seconds(151),
        r#"
        nothing => */5 * * * * | UTC | False | 0 | <none> | in 2m29s | 2m31s | a | busybox | <none> | <none> | <none>
        metadata.annotations = {"bosun.dev/last-result":"2027-01-15T08:02:00Z Failed c-1"}; status.lastSuccessfulTime = "2027-01-15T08:00:31Z" => */5 * * * * | UTC | False | 0 | <none> | in 2m29s | 2m31s | a | busybox | <none> | Failed | 2m
        status.lastScheduleTime = "2027-01-15T08:00:00Z" => */5 * * * * | UTC | False | 0 | 2m31s | in 2m29s
        spec.suspend = true => */5 * * * * | UTC | True | 0 | <none> | <none>
        spec.schedule = "0 10 * * *"; spec.timeZone = "Europe/Berlin" => 0 10 * * * | Europe/Berlin | False | 0 | <none> | in 57m
        metadata.annotations = {"bosun.dev/schedule-since":"2027-01-15T08:00:00Z UTC */5 * * * *"}; status.nextScheduleTime = "2027-01-15T08:03:31Z" => */5 * * * * | UTC | False | 0 | <none> | in 60s
        status.nextScheduleTime = "2027-01-15T08:03:31Z" => */5 * * * * | UTC | False | 0 | <none> | in 2m29s
        status.active = [{},{}] => */5 * * * * | UTC | False | 2
        metadata.annotations = {"bosun.dev/jitter":"1s"} => */5 * * * * | UTC | False | 0 | <none> | in 2m29s
        metadata.annotations = {"bosun.dev/jitter":"60s"} => */5 * * * * | UTC | False | 0 | <none> | in 2m38s
        spec.schedule = "@every 1m" => @every 1m | UTC | False | 0 | <none> | in 29s
        spec.schedule = "@every 1m"; status.lastScheduleTime = "2027-01-15T08:00:50Z" => @every 1m | UTC | False | 0 | 101s | in 19s
        "#,
    );
}
