//! Owns how far a Job is, in a line: counts, a bar, and the time that is probably left.

use super::age;
use bosun_core::kinds::job;
use bosun_proto::Time;
use bosun_proto::batch_v1::Job;

/// How many characters the bar has.
const BAR_WIDTH: usize = 20;

/// `34/50 succeeded, 1 failed, 4 active`.
pub(crate) fn counts(job: &Job) -> String {
    let status = job::status(job);
    if job::has_condition(status, "Suspended") {
        return "suspended".to_owned();
    }
    let succeeded = job::spec(job).completions.map_or_else(
        || status.succeeded.to_string(),
        |wanted| format!("{}/{wanted}", status.succeeded),
    );
    let mut parts = vec![format!("{succeeded} succeeded")];
    parts.extend((status.failed > 0).then(|| format!("{} failed", status.failed)));
    let lost = job::node_losses::lost_pods(status);
    parts.extend((lost > 0).then(|| format!("{lost} lost with a node")));
    parts.extend((status.active > 0).then(|| format!("{} active", status.active)));
    parts.extend(
        status
            .terminating
            .filter(|count| *count > 0)
            .map(|count| format!("{count} ending")),
    );
    parts.join(", ")
}

/// `about 35s left  [#############.......]`. `None` for a Job of one pod, whose progress nobody knows.
pub(crate) fn bar(job: &Job, now: Time) -> Option<String> {
    let wanted = usize::try_from(job::spec(job).completions?).ok()?;
    let succeeded = usize::try_from(job::status(job).succeeded).ok()?.min(wanted);
    if wanted < 2 {
        return None;
    }
    let filled = BAR_WIDTH * succeeded / wanted;
    let bar = format!("[{}{}]", "#".repeat(filled), ".".repeat(BAR_WIDTH - filled));
    Some(match seconds_left(job, now) {
        Some(seconds) => format!("about {} left  {bar}", age::short(seconds)),
        None => bar,
    })
}

/// How long the Job takes if it goes on as fast as so far; `None` before the first success.
fn seconds_left(job: &Job, now: Time) -> Option<i64> {
    let status = job::status(job);
    let elapsed = now.millis_since(status.start_time?);
    let skipped = i64::try_from(job::skipped_indexes(job).len()).ok()?;
    let done = i64::from(status.succeeded) - skipped;
    let left = i64::from(job::spec(job).completions?) - i64::from(status.succeeded);
    (done > 0 && left > 0 && elapsed > 0).then(|| elapsed.saturating_mul(left) / done / 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_proto::{Object, Resource as _};
    use serde_json::{Value, json};

    fn check(spec: Value, status: Value, expected: Option<&str>) {
        let metadata = json!({"name": "j", "annotations": {"bosun.dev/only-indexes": "0-9"}});
        let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec, "status": status});
        let job = Object::from_json(job).unwrap().0;
        let job = Job::from_object(&job).unwrap();
        assert_eq!(bar(job, Time::from_seconds(100)).as_deref(), expected);
    }

    #[test]
    fn the_time_left_follows_from_the_time_so_far() {
        let start = "1970-01-01T00:00:40Z";
        check(
            json!({"completions": 50}),
            json!({"succeeded": 30, "startTime": start}),
            Some("about 40s left  [############........]"),
        );
        check(
            json!({"completions": 50}),
            json!({"succeeded": 0, "startTime": start}),
            Some("[....................]"),
        );
        check(json!({"completions": 1}), json!({"startTime": start}), None);
        // 40 of 50 indexes were never to run, so that 5 took a minute.
        check(
            json!({"completions": 50, "completionMode": "Indexed"}),
            json!({"succeeded": 45, "startTime": start}),
            Some("about 60s left  [##################..]"),
        );
    }
}
