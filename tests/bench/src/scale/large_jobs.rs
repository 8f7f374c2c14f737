//! Large Jobs: how many pods per second, and what each of them costs the leader.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use bosun_client::{PatchKind, Query};
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_proto::batch_v1::Job;
use bosun_proto::{Key, Kind};
use serde_json::json;

use super::cluster::ScaleCluster;
use super::leader_usage::LeaderUsage;
use super::objects::{self, Pods};
use super::table::{Figure, Figures};
use crate::footprint::megabytes;
use crate::machine::per_second;

/// How many Jobs share the pods.
const JOBS: usize = 10;
/// How many pods run at once on each node, if the servers keep up.
const AT_ONCE_PER_NODE: usize = 10;
/// The command of these pods. They are so short that the servers limit the rate. Half load has the same, because a longer pod is also
/// reported while it runs, and so costs more.
const SHORT: &str = "sleep 0.1";
/// The namespace of half load.
const HALF_LOAD: &str = "half-load";
/// How often half load corrects the number of pods that run at once.
const ADJUSTMENT_INTERVAL: Duration = Duration::from_secs(10);
/// If a pod exists for longer than this, the servers do not manage half load, and more pods at once would not help.
const POD_SECONDS_MAX: usize = 10;
/// The target for full load. Half load is half of this if full load was not measured.
const PODS_PER_SECOND: usize = 3_000;
/// A million with 5,000 nodes.
const PODS_PER_NODE: usize = 200;
/// How long so many pods may take.
const MILLION_MAX: Duration = Duration::from_hours(1);
/// How often to say how many of them have succeeded.
const PROGRESS: Duration = Duration::from_mins(1);
/// The pause between two looks at Jobs that will end.
const LOOK: Duration = Duration::from_millis(500);

/// Runs as many pods as the servers manage. The figures are those of the second half of the time. In the first half, the first pods begin,
/// which cost the leader something although they have not ended yet.
pub(super) async fn full_load(cluster: &mut ScaleCluster, time: Duration) -> anyhow::Result<Figures> {
    let usage = begin_full_load(cluster, "full-load").await?;
    cluster.run_for(time / 2).await;
    let worked_before = usage.worked(&cluster.servers).await;
    let succeeded_before = succeeded(&jobs(cluster, "full-load").await?)?;
    let start = Instant::now();
    cluster.run_for(time / 2).await;
    let succeeded = succeeded(&jobs(cluster, "full-load").await?)?;
    let elapsed = start.elapsed();
    ensure!(succeeded > 0, "no pod has succeeded within {time:.0?}");
    let pods = succeeded.saturating_sub(succeeded_before);
    cluster.pods_per_second = Some(pods * 1_000 / usize::try_from(elapsed.as_millis())?.max(1));
    let time_per_pod = match (worked_before, usage.worked(&cluster.servers).await) {
        (Ok(before), Ok(worked)) => {
            let worked = worked.saturating_sub(before);
            format!("{:.2} ms", 1_000.0 / per_second(pods, worked))
        }
        (Err(error), _) | (_, Err(error)) => error.to_string(),
    };
    Ok(Figures::from([
        (
            Figure::FullLoad,
            format!("{:.0} pods/s", per_second(pods, elapsed)),
        ),
        (Figure::TimePerPod, time_per_pod),
    ]))
}

/// Submits the Jobs of full load, which run until their namespace is deleted.
pub(super) async fn begin_full_load(
    cluster: &mut ScaleCluster,
    namespace: &str,
) -> anyhow::Result<LeaderUsage> {
    let at_once = cluster.nodes * AT_ONCE_PER_NODE;
    submit_endless(cluster, namespace, at_once).await
}

/// Runs half as many. The figure is that of the second half of the time.
pub(super) async fn half_load(cluster: &mut ScaleCluster, time: Duration) -> anyhow::Result<Figures> {
    let wanted = cluster.pods_per_second.unwrap_or(PODS_PER_SECOND) / 2;
    let mut at_once = wanted;
    submit_endless(cluster, HALF_LOAD, at_once).await?;
    let mut counts = vec![(Instant::now(), 0)];
    while counts[0].0.elapsed() < time {
        cluster.run_for(ADJUSTMENT_INTERVAL).await;
        let (before, succeeded_before) = counts[counts.len() - 1];
        let succeeded = succeeded(&jobs(cluster, HALF_LOAD).await?)?;
        counts.push((Instant::now(), succeeded));
        at_once = adjusted(at_once, wanted, succeeded - succeeded_before, before.elapsed());
        set_parallelism(cluster, HALF_LOAD, at_once).await?;
    }
    let ((middle, before), (end, after)) = (counts[(counts.len() - 1) / 2], counts[counts.len() - 1]);
    let rate = per_second(after - before, end - middle);
    Ok(Figures::from([(Figure::HalfLoad, format!("{rate:.0} pods/s"))]))
}

/// How many pods have to run at once so that `wanted` end in a second, if `ended` have ended in this time with `at_once`. A pod exists for
/// longer than its command runs, and the more so the busier the servers are.
fn adjusted(at_once: usize, wanted: usize, ended: usize, time: Duration) -> usize {
    let millis = usize::try_from(time.as_millis()).unwrap_or(usize::MAX);
    let needed = (at_once * wanted).saturating_mul(millis) / (ended.max(1) * 1_000);
    needed.min(2 * at_once).min(POD_SECONDS_MAX * wanted).max(JOBS)
}

async fn set_parallelism(cluster: &ScaleCluster, namespace: &str, at_once: usize) -> anyhow::Result<()> {
    let patch = json!({"spec": {"parallelism": at_once.div_ceil(JOBS)}});
    for number in 0..JOBS {
        let key = Key::new(Kind::Job, namespace, job_name(number));
        cluster
            .client()
            .patch(&key, PatchKind::Merge, &patch, false)
            .await?;
    }
    Ok(())
}

/// Runs a number of pods to their end, and watches the memory of the leader.
pub(super) async fn million(cluster: &mut ScaleCluster) -> anyhow::Result<Figures> {
    let pods = Pods {
        count: cluster.nodes * PODS_PER_NODE / JOBS,
        at_once: cluster.nodes * AT_ONCE_PER_NODE / JOBS,
        command: SHORT,
    };
    cluster.create_namespace("million").await?;
    let usage = LeaderUsage::start(&cluster.servers).await?;
    let start = Instant::now();
    submit(cluster, "million", pods).await?;
    let mut memory = 0;
    let mut progress_at = start + PROGRESS;
    loop {
        memory = usage.resident_bytes(&cluster.servers)?.max(memory);
        let jobs = jobs(cluster, "million").await?;
        let succeeded = succeeded(&jobs)?;
        if jobs
            .iter()
            .all(|job| job::outcome_of(job) == Some(JobOutcome::Complete))
        {
            ensure!(succeeded == JOBS * pods.count, "{succeeded} pods were counted");
            break;
        }
        if Instant::now() >= progress_at {
            println!("    {succeeded} pods after {:.0?}", start.elapsed());
            progress_at += PROGRESS;
        }
        if start.elapsed() > MILLION_MAX {
            bail!("{succeeded} of {} pods within {MILLION_MAX:?}", JOBS * pods.count);
        }
        cluster.run_for(LOOK).await;
    }
    let text = format!("{:.0?}; {:.0} MB", start.elapsed(), megabytes(memory));
    Ok(Figures::from([(Figure::Million, text)]))
}

/// Submits Jobs that never end, in a namespace of their own.
async fn submit_endless(
    cluster: &mut ScaleCluster,
    namespace: &str,
    at_once: usize,
) -> anyhow::Result<LeaderUsage> {
    cluster.create_namespace(namespace).await?;
    let usage = LeaderUsage::start(&cluster.servers).await?;
    let pods = Pods {
        count: usize::try_from(i32::MAX)?,
        at_once: at_once.div_ceil(JOBS),
        command: SHORT,
    };
    submit(cluster, namespace, pods).await?;
    Ok(usage)
}

async fn submit(cluster: &ScaleCluster, namespace: &str, pods: Pods) -> anyhow::Result<()> {
    for number in 0..JOBS {
        let job = objects::job(namespace, &job_name(number), pods);
        cluster.client().create(&job, false).await?;
    }
    Ok(())
}

fn job_name(number: usize) -> String {
    format!("large-{number}")
}

async fn jobs(cluster: &ScaleCluster, namespace: &str) -> anyhow::Result<Vec<Arc<Job>>> {
    let query = Query::new(Kind::Job, namespace);
    Ok(cluster.client().list_as::<Job>(query).await?)
}

/// How many pods of these Jobs have succeeded.
fn succeeded(jobs: &[Arc<Job>]) -> anyhow::Result<usize> {
    let succeeded: i64 = jobs.iter().map(|job| i64::from(job::status(job).succeeded)).sum();
    Ok(usize::try_from(succeeded)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_load_runs_more_pods_at_once_if_too_few_have_ended() {
        for (at_once, ended, expected) in [
            (1_000, 10_000, 1_000),
            (1_000, 8_000, 1_250),
            (2_000, 12_500, 1_600),
            (1_000, 0, 2_000),
            (8_000, 5_000, 10_000),
        ] {
            assert_eq!(adjusted(at_once, 1_000, ended, Duration::from_secs(10)), expected);
        }
    }
}
