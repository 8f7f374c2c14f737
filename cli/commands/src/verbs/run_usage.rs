//! The lines of `bosun describe` that compare what a CronJob or Job requests with what its runs have used.

use bosun_client::Client;
use bosun_core::job_records::{bytes_in_words, time_in_words};
use bosun_core::kinds::{cron_job, job};
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_proto::Object;
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::core_v1::{PodSpec, RunUsage};

/// How many of the latest runs count.
const RUNS_MAX: u32 = 30;
/// With fewer runs, nothing can be said about a trend.
const TREND_RUNS_MIN: usize = 6;

/// Empty if no run was measured, or the caller may not read the records.
pub(super) async fn lines(client: &Client, object: &Object) -> Vec<String> {
    let metadata = object.metadata();
    let mut request = FindJobRecordsRequest {
        namespace: metadata.namespace.clone(),
        limit: RUNS_MAX,
        ..FindJobRecordsRequest::default()
    };
    let spec = match object {
        Object::CronJob(found) => {
            request.cron_job.clone_from(&metadata.name);
            let template = cron_job::spec(found).job_template.as_ref();
            template.and_then(|template| template.spec.as_deref())
        }
        Object::Job(found) => {
            request.job.clone_from(&metadata.name);
            Some(job::spec(found))
        }
        _ => None,
    };
    let Some(pod) = spec.and_then(|spec| spec.template.as_ref()?.spec.as_deref()) else {
        return Vec::new();
    };
    let mut records = client.job_records(request).await.unwrap_or_default().records;
    if let Object::Job(_) = object {
        records.retain(|record| {
            record
                .metadata
                .as_ref()
                .is_some_and(|own| own.uid == metadata.uid)
        });
    }
    let runs: Vec<RunUsage> = records.iter().filter_map(|record| record.usage).collect();
    compare(pod, &runs)
}

/// `runs` has the latest first.
fn compare(pod: &PodSpec, runs: &[RunUsage]) -> Vec<String> {
    let Some(longest) = runs.iter().map(|run| run.duration_millis).max() else {
        return Vec::new();
    };
    let mut duration = format!("{} took at most {}", subject(runs.len()), time_in_words(longest));
    if runs.len() >= TREND_RUNS_MIN {
        let third = runs.len() / 3;
        let [latest, earliest] =
            [&runs[..third], &runs[runs.len() - third..]].map(|part| time_in_words(median(part)));
        duration = format!("{duration}; typically {earliest} at first, and {latest} lately");
    }
    let mut lines = vec!["Usage:".to_owned(), format!("  Time:    {duration}")];
    let measured: Vec<&RunUsage> = runs.iter().filter(|run| run.peak_memory_bytes > 0).collect();
    let Some(peak) = measured.iter().map(|run| run.peak_memory_bytes).max() else {
        lines.push(
            "  Memory:  unknown, because these runs ended before the first sample of their engine".to_owned(),
        );
        return lines;
    };
    let cpu = measured.iter().map(|run| run.cpu_millis).max().unwrap_or(0);
    let is_sampled = measured.iter().any(|run| run.sampled);
    let method = if is_sampled {
        ", or more: the figure is not exact"
    } else {
        ""
    };
    let used = if is_sampled { "used up to" } else { "used at most" };
    let requests = ResourceAmounts::of_pod(pod);
    let requested = |resource: &str, in_words: fn(i64) -> String| match i64::try_from(requests.get(resource))
    {
        Ok(amount @ 1..) => in_words(amount),
        _ => "none".to_owned(),
    };
    let runs = subject(measured.len());
    lines.push(format!(
        "  Memory:  requests {}; {runs} {used} {}{method}",
        requested("memory", bytes_in_words),
        bytes_in_words(peak)
    ));
    lines.push(format!(
        "  CPU:     requests {}; {runs} {used} {} of CPU time{method}",
        requested("cpu", |milli| format!("{milli}m")),
        time_in_words(cpu)
    ));
    lines
}

fn subject(runs: usize) -> String {
    match runs {
        1 => "the last run".to_owned(),
        count => format!("the last {count} runs"),
    }
}

fn median(runs: &[RunUsage]) -> i64 {
    let mut durations: Vec<i64> = runs.iter().map(|run| run.duration_millis).collect();
    durations.sort_unstable();
    durations[durations.len() / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_stand_beside_the_most_that_was_used() {
        let requests = serde_json::json!({"memory": "8Gi", "cpu": "2"});
        let pod = serde_json::json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"resources": {"requests": requests}}]}});
        let Ok((Object::Pod(pod), _)) = Object::from_json(pod) else {
            panic!("a pod")
        };
        let run = |seconds: i64| RunUsage {
            duration_millis: seconds * 1_000,
            cpu_millis: seconds * 10,
            peak_memory_bytes: (seconds * 100) << 20,
            ..RunUsage::default()
        };
        let pod = bosun_core::kinds::pod::spec(&pod);
        assert_eq!(
            compare(pod, &[9, 8, 5, 5, 3, 3].map(run)),
            [
                "Usage:",
                "  Time:    the last 6 runs took at most 9.0s; typically 3.0s at first, and 9.0s lately",
                "  Memory:  requests 8 GiB; the last 6 runs used at most 900 MiB",
                "  CPU:     requests 2000m; the last 6 runs used at most 90ms of CPU time",
            ]
        );
        let sampled = RunUsage {
            sampled: true,
            ..run(20)
        };
        assert!(compare(pod, &[sampled])[2].ends_with("up to 2 GiB, or more: the figure is not exact"));
        assert!(compare(pod, &[run(0)])[2].contains("unknown"));
    }
}
