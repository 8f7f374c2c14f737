//! CronJobs: many that are due in the same second, and some that are due all the time while leaders die. Each due time must have one Job.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use bosun_client::{Follow, Query, Step};
use bosun_core::kinds::controller_of;
use bosun_proto::Kind;
use bosun_proto::meta_v1::ObjectMeta;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::cluster::{Failure, ScaleCluster};
use super::objects::cron_job;
use super::table::{Figure, Figures};

const NAMESPACE: &str = "cron-jobs";
/// How many CronJobs are due together: so many for each node, up to a maximum.
const PER_NODE: usize = 10;
const TOGETHER_MAX: usize = 10_000;
/// How many are created at once.
const CREATED_AT_ONCE: usize = 64;
/// The CronJobs must exist when they are due. So long before that, and for each of them so much longer, their creation begins.
const LEAD: Duration = Duration::from_secs(3);
const LEAD_EACH: Duration = Duration::from_millis(4);
/// The schedule of these has one due time a day.
const DAY_MINUTES: i64 = 24 * 60;
/// How long after the due time Jobs may come.
const JOBS_MAX: Duration = Duration::from_mins(1);
/// How long to wait for Jobs that come twice.
const AFTERMATH: Duration = Duration::from_secs(5);

/// How often the leader is killed.
const DEATHS: usize = 100;
/// How often CronJobs are due meanwhile, and the schedule that says so.
const PERIOD_SECONDS: i64 = 5;
const STEADY_SCHEDULE: &str = "@every 5s";

/// Measures how long after a full minute the last of many CronJobs gets its Job.
pub(super) async fn due_together(cluster: &mut ScaleCluster) -> anyhow::Result<Figures> {
    let count = (cluster.nodes * PER_NODE).min(TOGETHER_MAX);
    let lead = LEAD + LEAD_EACH * u32::try_from(count)?;
    let earliest = SystemTime::now().duration_since(UNIX_EPOCH)? + lead;
    let minute = earliest.as_secs().div_ceil(60);
    let schedule = format!("{} {} * * *", minute % 60, minute / 60 % 24);
    create(cluster, count, &schedule).await?;
    let left = (UNIX_EPOCH + Duration::from_mins(minute)).duration_since(SystemTime::now());
    let due = Instant::now() + left.context("the CronJobs took too long to create")?;
    let mut jobs = cluster.client().follow(Query::new(Kind::Job, NAMESPACE));
    let mut started = StartedJobs::default();
    while started.0.len() < count && started.next(&mut jobs, due + JOBS_MAX).await? {}
    let took = due.elapsed();
    while started.next(&mut jobs, due + took + AFTERMATH).await? {}
    let (missed, doubled) = started.compare(count, DAY_MINUTES);
    ensure!(
        missed + doubled == 0,
        "{missed} of {count} were missed, {doubled} doubled"
    );
    Ok(Figures::from([(
        Figure::CronJobs,
        format!("{count} in {took:.2?}"),
    )]))
}

/// Kills the leader again and again, and checks that no due time of so many CronJobs is missed or doubled. Stops at the first
/// that is, because an overloaded cluster recovers more slowly from each death.
pub(super) async fn while_leaders_die(cluster: &mut ScaleCluster, count: usize) -> anyhow::Result<Figures> {
    create(cluster, count, STEADY_SCHEDULE).await?;
    let mut jobs = cluster.client().follow(Query::new(Kind::Job, NAMESPACE));
    let mut started = StartedJobs::default();
    for deaths in 1..=DEATHS {
        let leader = cluster.servers.leader().await?;
        let replaced = cluster.replace_server(leader, Failure::Crash, Duration::ZERO);
        started.observe_during(&mut jobs, replaced).await?;
        // The first deaths can be over before all CronJobs were due.
        let expected = if deaths == DEATHS { count } else { started.0.len() };
        let (missed, doubled) = started.compare(expected, PERIOD_SECONDS);
        ensure!(
            missed + doubled == 0,
            "after {deaths} deaths and {} Jobs, {missed} due times were missed, {doubled} doubled",
            started.jobs()
        );
    }
    Ok(Figures::from([(
        Figure::CronJobsAndDeaths,
        format!("{count} CronJobs: none of {}", started.jobs()),
    )]))
}

/// Creates so many CronJobs, in a namespace of their own.
async fn create(cluster: &mut ScaleCluster, count: usize, schedule: &str) -> anyhow::Result<()> {
    cluster.create_namespace(NAMESPACE).await?;
    let mut running = JoinSet::new();
    for first in 0..CREATED_AT_ONCE {
        let client = cluster.clients[first % cluster.clients.len()].clone();
        let schedule = schedule.to_owned();
        bosun_host::spawn_in(&mut running, async move {
            for number in (first..count).step_by(CREATED_AT_ONCE) {
                let cron_job = cron_job(NAMESPACE, &format!("cron-{number}"), &schedule);
                client.create(&cron_job, false).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(created) = running.join_next().await {
        created??;
    }
    Ok(())
}

/// The Jobs that CronJobs have started, by the CronJob: the due time at the end of each name, in seconds or minutes, and the uid.
#[derive(Default)]
struct StartedJobs(BTreeMap<String, BTreeSet<(i64, String)>>);

impl StartedJobs {
    /// Waits for the next change of a Job. False if there is none until `end`.
    async fn next(&mut self, jobs: &mut Follow, end: Instant) -> anyhow::Result<bool> {
        let Ok(step) = timeout_at(end, jobs.next()).await else {
            return Ok(false);
        };
        self.observe(&step?);
        Ok(true)
    }

    /// Observes Jobs until `work` is done.
    async fn observe_during<T>(
        &mut self,
        jobs: &mut Follow,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        tokio::pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return done,
                step = jobs.next() => self.observe(&step?),
            }
        }
    }

    fn jobs(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    fn observe(&mut self, step: &Step) {
        if let Step::Change(change) = step {
            self.add(change.object.metadata());
        }
    }

    fn add(&mut self, job: &ObjectMeta) {
        let due = job.name.rsplit_once('-').and_then(|(_, due)| due.parse().ok());
        if let (Some(owner), Some(due)) = (controller_of(job), due) {
            let jobs = self.0.entry(owner.name.clone()).or_default();
            jobs.insert((due, job.uid.clone()));
        }
    }

    /// How many due times have no Job, and how many Jobs are too many. There are so many CronJobs, each due once in a period.
    fn compare(&self, cron_jobs: usize, period: i64) -> (usize, usize) {
        let (mut missed, mut doubled) = (cron_jobs.saturating_sub(self.0.len()), 0);
        for jobs in self.0.values() {
            let next_ones = jobs.iter().skip(1);
            for ((due, _), (next, _)) in jobs.iter().zip(next_ones) {
                match usize::try_from((next - due) / period) {
                    Ok(periods @ 1..) => missed += periods - 1,
                    Ok(0) | Err(_) => doubled += 1,
                }
            }
        }
        (missed, doubled)
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::meta_v1::OwnerReference;

    use super::*;

    #[test]
    fn each_due_time_has_one_job() {
        for (jobs, expected) in [
            ("a-5 a-10 b-7 b-12", (0, 0)),
            ("a-5 a-10 a-10 b-7", (0, 1)),
            ("a-5 a-20 b-7", (2, 0)),
            ("a-5 a-6 b-7", (0, 1)),
            ("a-5 a-10", (1, 0)),
        ] {
            let mut started = StartedJobs::default();
            for (uid, name) in jobs.split(' ').enumerate() {
                let owner = OwnerReference {
                    name: name[..1].to_owned(),
                    controller: Some(true),
                    ..OwnerReference::default()
                };
                started.add(&ObjectMeta {
                    name: name.to_owned(),
                    uid: uid.to_string(),
                    owner_references: vec![owner].into(),
                    ..ObjectMeta::default()
                });
            }
            assert_eq!(started.compare(2, 5), expected, "{jobs}");
        }
    }
}
