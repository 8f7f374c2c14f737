//! A trial of somebody's workloads: makes faults while they run, watches them, and judges how they did.
//!
//! [`observers`] feed the [`history`], [`aim`] chooses the victims by it, [`moves`] says when a dead node may return, and
//! [`verdict`] judges the history. All but the observers are pure.

mod aim;
mod choices;
mod connections;
mod history;
mod html;
mod journals;
mod moves;
#[cfg(test)]
mod moves_tests;
mod observers;
mod probes;
mod report;
mod schedule;
mod verdict;
#[cfg(test)]
mod verdict_tests;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use bosun_client::{Client, Query};
use bosun_local_cluster::{Cluster, Machine, PodPorts, uptime_seconds};
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::{Kind, Time};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

pub use choices::{CHOICES, Choice};
use history::{History, Seen};
use observers::{SAMPLE_INTERVAL, SharedHistory, connect, follow, sample};
pub use report::{Finding, Moment, Report, Status};
use verdict::reasons::unusable_image;

use crate::faults::Faults;
use crate::random::Random;

/// How long the first fault waits for Jobs to run. One Job may be waiting for the room of another.
const JOB_START_MAX: Duration = Duration::from_secs(30);
/// For how long all has to be well at the end. The API still calls a pod ready that has just started again, and is about to crash.
const SETTLED_SECONDS: f64 = 3.0;
/// How much longer a node stays cut off if busy servers are late in replacing its pods.
const OVERTIME_MAX: Duration = Duration::from_secs(30);
/// How much longer than [`Plan::settle`] the trial waits for slow probes.
const PROBES_MAX: Duration = Duration::from_mins(5);
/// How often one kind of fault is made in a row: once for each node, and once for pods that have started meanwhile.
const REPEATS_MAX: usize = 4;
/// How long a request may be repeated: longer than any outage of the servers.
const RETRY_MAX: Duration = Duration::from_mins(2);
/// The kinds that the verdict needs.
const KINDS: [Kind; 11] = [
    Kind::Node,
    Kind::Pod,
    Kind::Job,
    Kind::CronJob,
    Kind::ReplicaSet,
    Kind::ReplicationController,
    Kind::Deployment,
    Kind::StatefulSet,
    Kind::DaemonSet,
    Kind::Service,
    Kind::EndpointSlice,
];

/// What a trial does.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The kinds of faults, at least one. The first one comes first.
    pub faults: Vec<Choice>,
    /// For how long faults begin; `None` makes each kind until it has hit each subject.
    pub duration: Option<Duration>,
    /// How long the workloads may take to start, to move, and afterwards to finish or to be whole again.
    pub settle: Duration,
    /// Decides the order of the faults, their lengths and their victims.
    pub seed: u64,
}

/// A trial that watches its cluster.
pub struct Trial {
    history: SharedHistory,
    client: Client,
    /// They end when this is dropped.
    _watchers: JoinSet<()>,
}

impl Trial {
    /// Begins to watch a cluster of processes, before the workloads are applied. `show` gets each moment of the timeline at once.
    pub fn watch(cluster: &Cluster, show: impl Fn(&Moment) + Send + 'static) -> Result<Self> {
        let history = History::new(uptime_seconds()?, Box::new(show));
        let (history, client) = (
            SharedHistory(Arc::new(Mutex::new(history))),
            cluster.client(RETRY_MAX),
        );
        let mut watchers = JoinSet::new();
        for kind in KINDS {
            bosun_host::spawn_in(&mut watchers, follow(client.clone(), kind, history.clone()));
        }
        if let Some(node) = cluster.nodes.first().and_then(|node| node.processes())
            && let Some(directory) = node.directory.parent()
        {
            bosun_host::spawn_in(
                &mut watchers,
                sample(node.program.clone(), directory.to_owned(), history.clone()),
            );
        }
        for node in cluster.nodes.iter().filter_map(|node| node.processes()) {
            bosun_host::spawn_in(
                &mut watchers,
                observers::read_journal(node.data(), history.clone()),
            );
        }
        let ports = Arc::new(PodPorts::before_any_pod());
        bosun_host::spawn_in(&mut watchers, connect(ports, history.clone()));
        Ok(Self {
            history,
            client,
            _watchers: watchers,
        })
    }

    /// Makes the faults, waits for the workloads, and judges them.
    pub async fn run(self, cluster: &mut Cluster, plan: &Plan) -> Result<Report> {
        self.wait_for_start(plan).await?;
        let kinds = plan.faults.iter().map(|choice| choice.fault).collect();
        let mut faults = Faults::new(Random::new(plan.seed, 2), kinds).beginning_with_first_kind();
        self.strike_in_turn(cluster, plan, &mut faults).await?;
        if plan.duration.is_none() {
            self.strike_late_jobs(cluster, plan, &mut faults).await?;
        }
        let end = self.history.now().wall;
        self.history
            .now()
            .tell("no more faults; waiting for the workloads".into());
        self.wait_for_recovery(plan, end).await;
        // The journals may have more than the last look has shown.
        tokio::time::sleep(2 * observers::SAMPLE_INTERVAL).await;
        // A moment later, a workload that keeps crashing may look sound again.
        let mut history = self.history.take();
        observers::read_crash_output(&self.client, &mut history).await;
        // A Job may have come and gone while no server answered this process.
        let records = self
            .client
            .all_job_records(FindJobRecordsRequest::default())
            .await?
            .records;
        let findings = verdict::findings(&history, &records, cluster.awakenings(), end);
        Ok(Report::new(
            plan.seed,
            &history,
            &names(&cluster.servers),
            findings,
        ))
    }

    /// Waits until the subjects work, because an earlier fault would not test them. Fails if a pod cannot have its image.
    async fn wait_for_start(&self, plan: &Plan) -> Result<()> {
        // The watches may not have delivered the manifests yet.
        let mut applied = Vec::new();
        for kind in KINDS {
            applied.extend(self.client.list(&Query::new(kind, "")).await?.items);
        }
        let begun = Instant::now();
        self.until(plan.settle.max(JOB_START_MAX), |history| {
            let is_known = applied
                .iter()
                .all(|object| history.objects.contains_key(&object.metadata().uid));
            let is_excused =
                |seen: &Seen| seen.object.kind() == Kind::Job && begun.elapsed() >= JOB_START_MAX;
            unusable_image(history).is_some() || (is_known && verdict::starting(history).all(is_excused))
        })
        .await;
        let mut history = self.history.now();
        if let Some(problem) = unusable_image(&history) {
            bail!(problem);
        }
        let mut late: Vec<String> = verdict::starting(&history).map(Seen::name).collect();
        late.sort();
        for name in late {
            history.tell(format!("{name} has not started; the faults begin without it"));
        }
        Ok(())
    }

    /// Waits until the subjects work or their time is up, and until the probes of those that seem to work could have failed.
    async fn wait_for_recovery(&self, plan: &Plan, end: Time) {
        let begun = Instant::now();
        let mut unsettled_at = self.history.now().now;
        self.until(plan.settle + PROBES_MAX, |history| {
            if !verdict::is_settled(history, end) {
                unsettled_at = history.now;
            }
            (history.now - unsettled_at >= SETTLED_SECONDS || begun.elapsed() >= plan.settle)
                && !verdict::awaits_probes(history)
        })
        .await;
    }

    /// Makes each kind of fault, and repeats a fault of a node until that kind has hit each subject that runs.
    async fn strike_in_turn(&self, cluster: &mut Cluster, plan: &Plan, faults: &mut Faults) -> Result<()> {
        let (begun, nodes) = (Instant::now(), names(&cluster.nodes));
        for _ in 0..plan.duration.map_or(plan.faults.len(), |_| usize::MAX) {
            let choice = Choice::of(faults.next_kind());
            for _ in 0..REPEATS_MAX {
                if plan.duration.is_some_and(|duration| begun.elapsed() >= duration) {
                    return Ok(());
                }
                self.strike(cluster, plan, faults, choice).await?;
                if !choice.hits_node() || aim::next_nodes(&self.history.now(), choice, &nodes).is_empty() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Waits for the Jobs and due times that no fault has hit because they come later, and makes a fault for each.
    async fn strike_late_jobs(&self, cluster: &mut Cluster, plan: &Plan, faults: &mut Faults) -> Result<()> {
        let (mut progress_at, mut hit_max, nodes) = (Instant::now(), 0, names(&cluster.nodes));
        let since = self.history.now().wall;
        // A program that keeps creating Jobs must not prolong the trial for ever.
        let subjects = self.history.now().subjects().count();
        while progress_at.elapsed() < plan.settle
            && aim::expects_chance(&self.history.now(), &plan.faults, since)
        {
            let chance = aim::chance(&self.history.now(), &plan.faults, &nodes);
            match chance {
                Some(choice) => self.strike(cluster, plan, faults, choice).await?,
                None => sleep(SAMPLE_INTERVAL).await,
            }
            let hit = aim::subjects_hit(&self.history.now());
            if hit > hit_max && hit <= subjects {
                (progress_at, hit_max) = (Instant::now(), hit);
            }
        }
        Ok(())
    }

    /// Makes one fault and undoes it.
    async fn strike(
        &self,
        cluster: &mut Cluster,
        plan: &Plan,
        faults: &mut Faults,
        choice: Choice,
    ) -> Result<()> {
        let nodes = names(&cluster.nodes);
        let preferred = aim::victims(&self.history.now(), choice, &nodes);
        let mut planned = faults.draw(cluster, choice.fault, &preferred).await;
        planned.length = planned.length.max(choice.length_min());
        let (servers, text) = (
            choice.servers(cluster, planned),
            choice.describe(cluster, planned),
        );
        self.history
            .now()
            .begin_fault(choice, &nodes[planned.node], servers, text);
        faults.begin(cluster, planned).await?;
        if choice.isolates_node() {
            self.until(OVERTIME_MAX, |history| aim::has_replaced_fenced_pods(history))
                .await;
        } else if choice.kills_node() {
            self.until(plan.settle + PROBES_MAX, |history| {
                moves::update(history, plan.settle)
            })
            .await;
        }
        crate::faults::end(planned.fault, cluster, planned.server, planned.node).await?;
        self.history.now().end_fault();
        let calm = sleep(faults.calm());
        // Otherwise the next fault could take a second node or server away.
        cluster.ready().await?;
        calm.await;
        Ok(())
    }

    async fn until(&self, limit: Duration, mut holds: impl FnMut(&mut History) -> bool) {
        let deadline = Instant::now() + limit;
        loop {
            // First, so that the history has what was just done.
            sleep(2 * SAMPLE_INTERVAL).await;
            if holds(&mut self.history.now()) || Instant::now() >= deadline {
                return;
            }
        }
    }
}

fn names(machines: &[Box<dyn Machine>]) -> Vec<String> {
    machines.iter().map(|machine| machine.name().to_owned()).collect()
}
