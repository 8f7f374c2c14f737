//! A model of several nodes and a quota, with gangs, anti-affinity, and pods that wait for pods that they have started.
//!
//! A hash chooses among equal nodes, so this model takes the nodes from the scheduler. It plays the programs, and knows what would fit.

use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;

use super::gang_tests::GANG;
use super::queue_tests::{cluster, end, set_quota, submit_with};
use crate::Fixture;

/// The CPUs of each node.
pub(super) const CPUS: usize = 4;
/// The clock moves in steps of this length.
pub(super) const TICK_SECONDS: i64 = 30;
/// The namespace that may have a quota.
pub(super) const LIMITED: &str = "a";
/// For the spec of a pod that shares its node with no other.
pub(super) const EXCLUSIVE: &str = "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: \
    [{topologyKey: kubernetes.io/hostname, labelSelector: {}, namespaceSelector: {}}]}}";

/// A Job whose pods start together.
#[derive(Clone, Debug)]
pub(super) struct Work {
    pub(super) team: &'static str,
    pub(super) pods: usize,
    pub(super) cpus: usize,
    pub(super) is_exclusive: bool,
    pub(super) seconds: i64,
    pub(super) on_start: OnStart,
}

#[derive(Clone, Debug)]
pub(super) enum OnStart {
    Nothing,
    /// Submits a copy of itself, which makes an endless stream.
    Repeat,
    /// Submits other work, and does not end before that has ended.
    Await(Box<Work>),
}

/// Work that was submitted and has not ended.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) name: String,
    work: Work,
    pub(super) started: Option<i64>,
    awaits: Option<String>,
}

pub(super) struct Cluster {
    pub(super) fixture: Fixture,
    nodes: usize,
    quota_cpus: Option<usize>,
    submitted: usize,
    pub(super) runs: Vec<Run>,
    /// When work last started or ended.
    pub(super) progressed: i64,
}

impl Cluster {
    pub(super) fn new(nodes: usize, quota_cpus: Option<usize>) -> Self {
        let cpus = CPUS.to_string();
        let mut fixture = cluster(&vec![cpus.as_str(); nodes]);
        if let Some(cpus) = quota_cpus {
            set_quota(&mut fixture, LIMITED, &format!("requests.cpu: {cpus}"));
        }
        Self {
            progressed: fixture.now().seconds,
            fixture,
            nodes,
            quota_cpus,
            submitted: 0,
            runs: Vec::new(),
        }
    }

    pub(super) fn now(&self) -> i64 {
        self.fixture.now().seconds
    }

    /// Returns NAMESPACE/NAME.
    pub(super) fn submit(&mut self, work: Work) -> String {
        self.submitted += 1;
        let name = format!("{}/w{}", work.team, self.submitted);
        let in_job = if work.pods > 1 { GANG } else { "" };
        let in_pod = if work.is_exclusive { EXCLUSIVE } else { "" };
        let requests = format!("cpu: {}", work.cpus);
        submit_with(&mut self.fixture, &name, work.pods, &requests, (in_job, in_pod));
        self.runs.push(Run {
            name: name.clone(),
            work,
            started: None,
            awaits: None,
        });
        name
    }

    /// Moves the clock, and lets the programs act.
    pub(super) fn tick(&mut self) {
        self.fixture.advance(TICK_SECONDS);
        // Each submission takes a second, so a stream of short pods would keep up with the clock.
        let now = self.now();
        self.note_starts();
        while let Some(number) = self.runs.iter().position(|run| self.is_done(run, now)) {
            let run = self.runs.remove(number);
            end(&mut self.fixture, &run.name, run.work.pods);
            self.progressed = self.now();
            self.note_starts();
        }
    }

    /// Whether waiting work could start if nothing was reserved.
    pub(super) fn fits(&self, run: &Run) -> bool {
        let places: usize = (0..self.nodes).map(|node| self.places(&run.work, node)).sum();
        let limited = self.runs.iter().filter(|other| other.work.team == LIMITED);
        let counted = limited.filter(|other| other.name == run.name || !self.pods(&other.name).is_empty());
        let cpus: usize = counted.map(|other| other.work.pods * other.work.cpus).sum();
        places >= run.work.pods && self.quota_cpus.is_none_or(|quota| cpus <= quota)
    }

    /// The pods of the Job NAMESPACE/NAME.
    pub(super) fn pods(&self, job: &str) -> Vec<Arc<Pod>> {
        let (namespace, name) = job.split_once('/').unwrap();
        let prefix = format!("{name}-");
        let snapshot = self.fixture.snapshot();
        let all = snapshot.all::<Pod>(Some(namespace));
        all.filter(|pod| pod.metadata().name.starts_with(&prefix))
            .cloned()
            .collect()
    }

    /// How many pods of the work the node has room for.
    fn places(&self, work: &Work, node: usize) -> usize {
        let name = format!("n{node}");
        let mut free = CPUS;
        for run in &self.runs {
            let pods = self.pods(&run.name);
            let here = pods.iter().filter(|pod| pod::spec(pod).node_name == name).count();
            if here > 0 && (work.is_exclusive || run.work.is_exclusive) {
                return 0;
            }
            free -= here * run.work.cpus;
        }
        if work.is_exclusive { 1 } else { free / work.cpus }
    }

    fn note_starts(&mut self) {
        while let Some(number) = self
            .runs
            .iter()
            .position(|run| run.started.is_none() && self.is_bound(run))
        {
            self.progressed = self.now();
            self.runs[number].started = Some(self.progressed);
            let work = self.runs[number].work.clone();
            match work.on_start.clone() {
                OnStart::Nothing => {}
                OnStart::Repeat => drop(self.submit(work)),
                OnStart::Await(child) => {
                    let name = self.submit(*child);
                    self.runs[number].awaits = Some(name);
                }
            }
        }
    }

    fn is_bound(&self, run: &Run) -> bool {
        let pods = self.pods(&run.name);
        let bound = pods.iter().filter(|pod| !pod::needs_node(pod)).count();
        assert!(bound == 0 || bound == run.work.pods, "{run:?} is bound in part");
        bound > 0
    }

    fn is_done(&self, run: &Run, now: i64) -> bool {
        run.started
            .is_some_and(|started| started + run.work.seconds <= now)
            && self
                .runs
                .iter()
                .all(|other| Some(&other.name) != run.awaits.as_ref())
    }
}
