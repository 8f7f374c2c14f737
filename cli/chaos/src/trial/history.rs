//! What has happened in a trial: the objects as the API showed them, and the pods whose processes really ran. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bosun_client::{Change, ChangeKind};
use bosun_core::kinds::job::node_losses::lost_pods;
use bosun_core::kinds::{controller_of, job, node, pod, service};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Object, Resource as _, Time};

use super::aim;
use super::choices::Choice;
use super::connections::Connections;
use super::moves::Move;
use super::report::{Moment, Span};

/// How many owners above a pod are followed. References can form a cycle.
const OWNERS_MAX: usize = 4;

/// Times are seconds since the beginning of the trial.
pub(super) struct History {
    /// The beginning, in seconds since the machine was booted.
    pub(super) origin: f64,
    pub(super) now: f64,
    /// The wall clock, in whole seconds.
    pub(super) wall: Time,
    /// By uid, also the deleted ones.
    pub(super) objects: BTreeMap<String, Seen>,
    /// By the uid of each pod that has processes: those that run. A paused pod has none that run.
    pub(super) processes: BTreeMap<String, Vec<i32>>,
    /// By the uids of the earlier and the later copy.
    pub(super) overlaps: BTreeMap<(String, String), Vec<f64>>,
    /// The pairs of the latest sample. A sample takes time, so a pair counts when the next one has it too.
    suspects: BTreeSet<(String, String)>,
    /// The containers that have exited with 0 by the journals of their nodes, each with the uid of its pod.
    pub(super) successes: BTreeSet<(String, String)>,
    pub(super) faults: Vec<Strike>,
    pub(super) timeline: Vec<Moment>,
    show: Box<dyn Fn(&Moment) + Send>,
}

/// A fault that was made.
pub(super) struct Strike {
    pub(super) choice: Choice,
    pub(super) span: Span,
    /// Its beginning and its end by the wall clock.
    pub(super) wall: (Time, Time),
    /// The names of the servers that it hit.
    pub(super) servers: Vec<String>,
    /// The name of the node, if it is a fault of a node.
    pub(super) node: String,
    /// By the uid of each subject that has lost pods, if the node was killed.
    pub(super) moves: BTreeMap<String, Move>,
    /// The pods that it hit: see [`aim::exposed`].
    pub(super) exposed: Vec<(String, String)>,
}

/// An object as it last was.
pub(super) struct Seen {
    pub(super) object: Object,
    pub(super) since: f64,
    /// When it finished or was deleted.
    pub(super) until: Option<f64>,
    /// When a workload first had all its replicas, a Service first worked, or a pod of a Job or CronJob first ran.
    pub(super) started: Option<f64>,
    /// When a workload was below its replicas afterwards, a Service had an outage, or a node was not ready.
    pub(super) lows: Vec<Span>,
    /// When a pod first and last had processes, running or paused.
    pub(super) alive: Option<(f64, f64)>,
    /// Since when a pod has been running and ready, without a restart.
    pub(super) ready_since: Option<f64>,
    /// Only a Service has any.
    pub(super) connections: Connections,
    /// The last lines of a subject's crashed container.
    pub(super) output: String,
}

impl Seen {
    pub(super) fn uid(&self) -> &str {
        &self.object.metadata().uid
    }

    /// Whether it is a pod that has succeeded.
    pub(super) fn has_succeeded(&self) -> bool {
        matches!(&self.object, Object::Pod(found) if pod::status(found).phase == pod::phase::SUCCEEDED)
    }

    /// Whether it is a suspended Job.
    pub(super) fn is_suspended(&self) -> bool {
        matches!(&self.object, Object::Job(found) if job::spec(found).suspend == Some(true))
    }

    pub(super) fn is_low(&self) -> bool {
        self.lows.last().is_some_and(|low| low.to.is_none())
    }

    /// As commands name it: `job/import`, with the namespace in front unless that is the default.
    pub(super) fn name(&self) -> String {
        let (kind, metadata) = (self.object.kind().info().singular, self.object.metadata());
        match metadata.namespace.as_str() {
            "" | "default" => format!("{kind}/{}", metadata.name),
            namespace => format!("{namespace}/{kind}/{}", metadata.name),
        }
    }

    pub(super) fn owner(&self) -> Option<&str> {
        controller_of(self.object.metadata()).map(|owner| owner.uid.as_str())
    }

    /// How many pods it wants, if it is a workload of its own.
    pub(super) fn replicas(&self) -> Option<i32> {
        match &self.object {
            _ if self.owner().is_some() || self.until.is_some() => None,
            Object::Deployment(set) => set.spec.as_ref()?.replicas,
            Object::ReplicaSet(set) => set.spec.as_ref()?.replicas,
            Object::ReplicationController(set) => set.spec.as_ref()?.replicas,
            Object::StatefulSet(set) => set.spec.as_ref()?.replicas,
            Object::DaemonSet(set) => Some(
                set.status
                    .as_ref()
                    .map_or(1, |status| status.desired_number_scheduled.max(1)),
            ),
            Object::Pod(_) => Some(1),
            _ => None,
        }
    }

    /// Whether it is a Service that selects pods.
    pub(super) fn needs_backends(&self) -> bool {
        matches!(&self.object, Object::Service(found) if service::selector(found).is_some())
            && self.until.is_none()
    }

    /// Begins or ends a low. True if that is a change.
    pub(super) fn set_low(&mut self, is_low: bool, now: f64, label: &str) -> bool {
        let is_change = is_low != self.is_low();
        match self.lows.last_mut() {
            _ if !is_change => {}
            Some(low) if !is_low => low.to = Some(now),
            Some(_) | None => self.lows.push(Span::open(now, label)),
        }
        is_change
    }
}

impl History {
    pub(super) fn new(origin: f64, show: Box<dyn Fn(&Moment) + Send>) -> Self {
        Self {
            origin,
            now: 0.0,
            wall: Time::from_seconds(0),
            objects: BTreeMap::new(),
            processes: BTreeMap::new(),
            overlaps: BTreeMap::new(),
            suspects: BTreeSet::new(),
            successes: BTreeSet::new(),
            faults: Vec::new(),
            timeline: Vec::new(),
            show,
        }
    }

    pub(super) fn set_clock(&mut self, uptime: f64) {
        self.now = ((uptime - self.origin) * 100.0).round() / 100.0;
    }

    pub(super) fn tell(&mut self, text: String) {
        if self.timeline.last().is_none_or(|last| last.text != text) {
            self.add_moment(None, text);
        }
    }

    pub(super) fn begin_fault(&mut self, choice: Choice, node: &str, servers: Vec<String>, text: String) {
        let exposed = aim::exposed(self, choice, node);
        self.faults.push(Strike {
            choice,
            span: Span::open(self.now, choice.name),
            wall: (self.wall, self.wall),
            servers,
            node: node.to_owned(),
            moves: BTreeMap::new(),
            exposed,
        });
        self.add_moment(Some(choice.name), text);
    }

    pub(super) fn end_fault(&mut self) {
        if let Some(strike) = self.faults.last_mut() {
            (strike.span.to, strike.wall.1) = (Some(self.now), self.wall);
        }
    }

    fn add_moment(&mut self, fault: Option<&'static str>, text: String) {
        let moment = Moment {
            seconds: self.now,
            fault,
            text,
        };
        (self.show)(&moment);
        self.timeline.push(moment);
    }

    /// The objects without an owner.
    pub(super) fn subjects(&self) -> impl Iterator<Item = &Seen> {
        self.objects.values().filter(|seen| seen.owner().is_none())
    }

    pub(super) fn owner_of(&self, seen: &Seen) -> Option<&Seen> {
        self.objects.get(seen.owner()?)
    }

    /// The topmost known owner of an object, or the object itself.
    pub(super) fn subject_of<'a>(&'a self, seen: &'a Seen) -> &'a Seen {
        (0..OWNERS_MAX).fold(seen, |below, _| self.owner_of(below).unwrap_or(below))
    }

    /// A subject, and all objects below it.
    pub(super) fn parts_of<'a>(&'a self, subject: &'a Seen) -> impl Iterator<Item = &'a Seen> {
        self.objects
            .values()
            .filter(move |seen| self.subject_of(seen).uid() == subject.uid())
    }

    /// The objects that this one controls directly.
    pub(super) fn controlled_by<'a>(&'a self, uid: &'a str) -> impl Iterator<Item = &'a Seen> {
        self.objects
            .values()
            .filter(move |seen| seen.owner() == Some(uid))
    }

    pub(super) fn is_running(&self, pod: &Seen) -> bool {
        self.processes.get(pod.uid()).is_some_and(|pids| !pids.is_empty())
    }

    pub(super) fn running_pods(&self) -> impl Iterator<Item = (&Seen, &Pod)> {
        self.processes.keys().filter_map(move |uid| {
            let seen = self.objects.get(uid).filter(|seen| self.is_running(seen))?;
            Some((seen, &**Pod::from_object(&seen.object)?))
        })
    }

    /// Takes in a change of an object.
    pub(super) fn note(&mut self, change: Change) {
        let (now, object) = (self.now, change.object);
        let seen = self
            .objects
            .entry(object.metadata().uid.clone())
            .or_insert_with(|| Seen {
                object: object.clone(),
                since: now,
                until: None,
                started: None,
                lows: Vec::new(),
                alive: None,
                ready_since: None,
                connections: Connections::default(),
                output: String::new(),
            });
        let old = std::mem::replace(&mut seen.object, object.clone());
        if restarts(&old) != restarts(&object) {
            seen.ready_since = None;
        }
        let (has_ended, news) = match &object {
            Object::Pod(pod) => (pod::is_finished(pod), None),
            Object::Job(job) => {
                let old = Job::from_object(&old).unwrap_or(job);
                (job::outcome_of(job).is_some(), job_news(old, job))
            }
            Object::Node(node) => {
                let is_ready = node::is_ready(node);
                let news = if is_ready {
                    "is ready again"
                } else {
                    "is not ready"
                };
                (
                    false,
                    seen.set_low(!is_ready, now, "not ready").then(|| news.to_owned()),
                )
            }
            _ => (false, None),
        };
        if has_ended || change.kind == ChangeKind::Deleted {
            seen.until.get_or_insert(now);
        }
        if let Some(news) = news.map(|news| format!("{} {news}", seen.name())) {
            self.tell(news);
        }
    }

    /// Takes in the [processes](Self::processes) of pods.
    pub(super) fn sample(&mut self, processes: BTreeMap<String, Vec<i32>>) {
        for uid in processes.keys() {
            if let Some(seen) = self.objects.get_mut(uid) {
                seen.alive.get_or_insert((self.now, self.now)).1 = self.now;
            }
        }
        self.processes = processes;
        let pods: Vec<&Seen> = self.running_pods().map(|(seen, _)| seen).collect();
        let pairs = pods
            .iter()
            .flat_map(|earlier| pods.iter().map(move |later| (*earlier, *later)));
        let uid = |seen: &Seen| seen.object.metadata().uid.clone();
        let pairs: BTreeSet<_> = pairs
            .filter(|(earlier, later)| replaces(earlier, later))
            .map(|(earlier, later)| (uid(earlier), uid(later)))
            .collect();
        // By the uid of each subject: how many of its pods run, and are ready.
        let mut ready = BTreeMap::<String, i32>::new();
        for (seen, pod) in self.running_pods() {
            *ready.entry(uid(self.subject_of(seen))).or_default() +=
                i32::from(seen.until.is_none() && pod::is_ready(pod));
        }
        for pair in pairs.intersection(&self.suspects) {
            self.overlaps.entry(pair.clone()).or_default().push(self.now);
        }
        self.suspects = pairs;
        let mut news = Vec::new();
        for (uid, seen) in &mut self.objects {
            let is_ready = seen.until.is_none()
                && self.processes.get(uid).is_some_and(|pids| !pids.is_empty())
                && Pod::from_object(&seen.object).is_some_and(|pod| pod::is_ready(pod));
            seen.ready_since = is_ready.then_some(seen.ready_since.unwrap_or(self.now));
            let (count, wanted) = (ready.get(uid).copied(), seen.replicas());
            let is_whole = wanted.map_or(count.is_some(), |wanted| count.unwrap_or(0) >= wanted);
            let is_first = is_whole && seen.started.is_none();
            if is_first {
                seen.started = Some(self.now);
            }
            if let (Some(wanted), Some(_)) = (wanted, seen.started)
                && (seen.set_low(!is_whole, self.now, "below its replicas") || is_first)
            {
                news.push(match wanted {
                    1 if is_whole => format!("{} is ready", seen.name()),
                    1 => format!("{} is not ready", seen.name()),
                    _ => format!("{} has {} of {wanted} replicas", seen.name(), count.unwrap_or(0)),
                });
            }
        }
        for text in news {
            self.tell(text);
        }
    }
}

/// How often the containers of a pod were restarted.
fn restarts(object: &Object) -> Option<i32> {
    let containers = pod::container_statuses(Pod::from_object(object)?);
    Some(containers.map(|container| container.restart_count).sum())
}

/// Whether `later` is another copy of the pod `earlier`: it has its name or its index or, without those, came after its end.
pub(super) fn replaces(earlier: &Seen, later: &Seen) -> bool {
    let (Some(old), Some(new)) = (Pod::from_object(&earlier.object), Pod::from_object(&later.object)) else {
        return false;
    };
    if later.since <= earlier.since || earlier.owner() != later.owner() {
        return false;
    }
    match controller_of(old.metadata()).map(|owner| owner.kind.as_str()) {
        None | Some("StatefulSet") => earlier.object.key() == later.object.key(),
        Some(_) => match job::pods::completion_index(old) {
            Some(index) => job::pods::completion_index(new) == Some(index),
            None => earlier.until.is_some_and(|until| until <= later.since),
        },
    }
}

/// Whether a Job has not started because a Job before it ended the other way. If that was a failure, the earlier Job is broken.
pub(super) fn was_not_needed(job: &Job) -> bool {
    let failure = job::condition(job::status(job), "Failed");
    job::step::is_skipped(job) || failure.is_some_and(|failure| failure.reason == "AfterNotMet")
}

/// What the timeline says about a change of a Job. The runs of a CronJob that go well would fill it.
fn job_news(old: &Job, new: &Job) -> Option<String> {
    let (before, status) = (job::status(old), job::status(new));
    match job::outcome_of(new).filter(|_| job::outcome_of(old).is_none()) {
        Some(job::JobOutcome::Failed) => (!was_not_needed(new)).then(|| match job::lost_work::result(new) {
            Some(result) => format!("has ended with the result {result}"),
            None => "has failed".into(),
        }),
        Some(job::JobOutcome::Complete) => controller_of(new.metadata())
            .is_none()
            .then(|| "is complete".into()),
        None if lost_pods(status) > lost_pods(before) => Some("loses pods with their node".into()),
        None if job::has_condition(before, "FailureTarget") => {
            (status.failed > before.failed).then(|| "stops its other pods".into())
        }
        None => (status.failed > before.failed).then(|| format!("has failed pods: {} so far", status.failed)),
    }
}
