//! A trial of somebody's workloads: makes faults while they run, watches them, and judges how they did.
//!
//! [`history`] takes in what the API and the process table show, and [`verdict`] judges it. Both are pure.

mod choices;
mod history;
mod html;
mod report;
mod verdict;
#[cfg(test)]
mod verdict_tests;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bosun_client::{Client, Query, Step};
use bosun_local_cluster::{Cluster, now_ms, process_table, uptime_seconds};
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::{Kind, Time};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

pub use choices::{CHOICES, Choice};
use history::History;
pub use report::{Finding, Moment, Report, Status};

use crate::faults::Faults;
use crate::random::Random;

/// The pause between two looks at the processes.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// How long the first fault waits for the workloads to run.
const START_MAX: Duration = Duration::from_secs(30);
/// How long a request may be repeated: longer than any fault.
const RETRY_MAX: Duration = Duration::from_mins(2);
/// The kinds that the verdict needs.
const KINDS: [Kind; 10] = [
    Kind::Node,
    Kind::Pod,
    Kind::Job,
    Kind::CronJob,
    Kind::ReplicaSet,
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
    /// For how long faults begin; `None` makes each kind once.
    pub duration: Option<Duration>,
    /// How long the workloads may take afterwards to finish or to be whole again.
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

#[derive(Clone)]
struct SharedHistory(Arc<Mutex<History>>);

impl SharedHistory {
    /// The history, with its clock at the present.
    fn now(&self) -> MutexGuard<'_, History> {
        let mut history = self.0.lock();
        history.set_clock(uptime_seconds().unwrap_or_default());
        history
    }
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
        Ok(Self {
            history,
            client,
            _watchers: watchers,
        })
    }

    /// Makes the faults, waits for the workloads, and judges them.
    pub async fn run(self, cluster: &mut Cluster, plan: &Plan) -> Result<Report> {
        self.until(START_MAX, verdict::has_started).await;
        let kinds = plan.faults.iter().map(|choice| choice.fault).collect();
        let mut faults = Faults::new(Random::new(plan.seed, 2), kinds).beginning_with_first_kind();
        let (begun, mut made) = (Instant::now(), 0);
        while plan
            .duration
            .map_or(made < plan.faults.len(), |duration| begun.elapsed() < duration)
        {
            // A fault of an idle node would prove nothing.
            let busy = self.history.now().busy_nodes();
            let busy: Vec<usize> = (0..cluster.nodes.len())
                .filter(|node| busy.contains(cluster.nodes[*node].name()))
                .collect();
            let planned = faults.draw(cluster, &busy).await;
            let (name, text) = choices::describe(cluster, planned);
            self.history.now().begin_fault(name, text);
            faults.make(cluster, planned).await?;
            self.history.now().end_fault();
            sleep(faults.calm()).await;
            made += 1;
        }
        let end = Time::from_seconds(now_ms() / 1_000);
        self.history
            .now()
            .tell("no more faults; waiting for the workloads".into());
        cluster.ready().await?;
        self.until(plan.settle, |history| verdict::is_settled(history, end))
            .await;
        // A Job may have come and gone while no server answered this process.
        let records = self
            .client
            .job_records(FindJobRecordsRequest::default())
            .await?
            .records;
        let history = self.history.now();
        let findings = verdict::findings(&history, &records, cluster.awakenings(), end);
        Ok(Report::new(plan.seed, &history, findings))
    }

    async fn until(&self, limit: Duration, holds: impl Fn(&History) -> bool) {
        let deadline = Instant::now() + limit;
        loop {
            // First, so that the history has what was just done.
            sleep(2 * SAMPLE_INTERVAL).await;
            if holds(&self.history.now()) || Instant::now() >= deadline {
                return;
            }
        }
    }
}

async fn follow(client: Client, kind: Kind, history: SharedHistory) {
    let mut follow = client.follow(Query::new(kind, ""));
    loop {
        match follow.next().await {
            Ok(Step::Change(change)) => history.now().note(change),
            Ok(Step::CaughtUp) => {}
            // If the servers stay away, `Trial::run` fails.
            Err(_) => sleep(SAMPLE_INTERVAL).await,
        }
    }
}

/// Looks which pods really run, and where. The API cannot know that of a node that is cut off.
async fn sample(program: PathBuf, directory: PathBuf, history: SharedHistory) {
    loop {
        let mut running = BTreeMap::new();
        for process in process_table::below(&program, &directory) {
            let node = process
                .output
                .as_ref()
                .and_then(|output| output.strip_prefix(&directory).ok()?.iter().next());
            if let (Some(uid), Some(node)) = (process.running_pod(), node) {
                running.insert(uid.to_owned(), node.to_string_lossy().into_owned());
            }
        }
        history.now().sample(running);
        sleep(SAMPLE_INTERVAL).await;
    }
}
