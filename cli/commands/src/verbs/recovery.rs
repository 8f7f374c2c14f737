//! What `bosun servers recover` tells people before and while a server goes on alone.

use crate::output::terminal::print_line;
use anyhow::{Result, anyhow, bail};
use bosun_client::{Client, RecoveryReport, RetryTimeout};
use std::fmt::Write as _;
use std::time::Duration;

/// How long the server may take beyond its pause: it reads its log, and writes its state once.
const START_TIMEOUT: Duration = Duration::from_mins(5);
/// The pause between two looks whether it has started.
const PAUSE: Duration = Duration::from_millis(200);
/// CronJobs that are named at most.
const CRON_JOBS_NAMED_MAX: usize = 10;

/// What it means for the server to go on alone, and how to have it do so.
pub(crate) fn explain(recovery: &RecoveryReport) -> String {
    let RecoveryReport {
        name,
        address,
        others,
        newest_change,
        due_cron_jobs,
        pause,
        cluster_id: _,
    } = recovery;
    let others = others.join(", ");
    let newest = newest_change.map_or_else(|| "of unknown age".to_owned(), |time| format!("from {time}"));
    let mut text = format!(
        "Server {name} ({address}) can go on alone, with everything that it has.\n\
         Do this only if these servers are lost for good: {others}.\n\n\
         - Its newest change is {newest}. Later ones are lost if only the other servers had them:\n  \
           objects are as they were, Jobs that have finished since run again, and access that was ended is valid again.\n"
    );
    if !due_cron_jobs.is_empty() {
        let named = due_cron_jobs.len().min(CRON_JOBS_NAMED_MAX);
        let mut names = due_cron_jobs[..named].join(", ");
        if due_cron_jobs.len() > named {
            write!(names, " and {} others", due_cron_jobs.len() - named).expect("a String takes everything");
        }
        writeln!(
            text,
            "- These CronJobs start a run at once, which may have run before: {names}."
        )
        .expect("a String takes everything");
    }
    write!(
        text,
        "- It answers nobody for {} s, so that no pod runs twice.\n\
         - Never start the other servers again with their old data. New ones can join.\n\n\
         To go on: bosun servers recover {name}",
        pause.as_secs()
    )
    .expect("a String takes everything");
    text
}

/// Waits until the server is a cluster of its own.
pub(crate) async fn wait(client: &Client, recovery: &RecoveryReport) -> Result<()> {
    let RecoveryReport { name, pause, .. } = recovery;
    let seconds = pause.as_secs();
    print_line(&format!(
        "server {name} starts again, to go on alone; it answers in about {seconds} s"
    ))?;
    let start_timeout = *pause + START_TIMEOUT;
    let client = client.clone().with_retry_timeout(RetryTimeout(start_timeout));
    let started = async {
        loop {
            let state = client.server_state().await?;
            match (state.leader_id, state.cluster_id == recovery.cluster_id) {
                (Some(_), false) => return anyhow::Ok(()),
                (Some(_), true) => {
                    bail!("server {name} has not gone on alone, because its cluster has a leader again")
                }
                (None, _) => tokio::time::sleep(PAUSE).await,
            }
        }
    };
    let started = tokio::time::timeout(start_timeout, started).await;
    started.unwrap_or_else(|_| {
        Err(anyhow!(
            "server {name} does not answer yet; its log says what it is doing"
        ))
    })?;
    print_line(&format!(
        "server {name} is a cluster of its own; let new servers join it before it is lost, too"
    ))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_proto::Time;

    #[test]
    fn people_learn_what_may_be_missing_or_run_again() {
        let mut recovery = RecoveryReport {
            name: "a".to_owned(),
            address: "10.0.0.1:7600".to_owned(),
            cluster_id: "old".to_owned(),
            others: vec!["b (10.0.0.2:7600)".to_owned(), "c (10.0.0.3:7600)".to_owned()],
            newest_change: Some(Time::from_seconds(86_400)),
            due_cron_jobs: vec!["shop/nightly".to_owned()],
            pause: Duration::from_secs(10),
        };
        let told = explain(&recovery);
        for part in [
            "lost for good: b (10.0.0.2:7600), c (10.0.0.3:7600).",
            "from 1970-01-02T00:00:00Z",
            "have run before: shop/nightly.\n",
            "nobody for 10 s",
            "\nTo go on: bosun servers recover a",
        ] {
            assert!(told.contains(part), "{part}: {told}");
        }
        recovery.due_cron_jobs = (1..=12).map(|number| format!("shop/{number}")).collect();
        assert!(explain(&recovery).contains("shop/10 and 2 others."));
        recovery.due_cron_jobs.clear();
        assert!(!explain(&recovery).contains("CronJobs"));
    }
}
