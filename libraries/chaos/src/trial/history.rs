//! What has happened in a trial: the objects as the API showed them, and the pods whose processes really ran. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bosun_client::{Change, ChangeKind};
use bosun_core::kinds::job::node_losses::lost_pods;
use bosun_core::kinds::{controller_of, endpoint_slice, job, node, pod, service};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::discovery_v1::EndpointSlice;
use bosun_proto::{Kind, Object, Resource as _, node_loss};

use super::report::{Moment, Span};

/// Times are seconds since the beginning of the trial.
pub(super) struct History {
    /// The beginning, in seconds since the machine was booted.
    pub(super) origin: f64,
    pub(super) now: f64,
    /// By uid, also the deleted ones.
    pub(super) objects: BTreeMap<String, Seen>,
    /// The nodes of the pods that run now, by their uids.
    running: BTreeMap<String, String>,
    /// By the uids of the earlier and the later copy.
    pub(super) overlaps: BTreeMap<(String, String), Vec<f64>>,
    /// The pairs of the latest sample. A sample takes time, so a pair counts when the next one has it too.
    suspects: BTreeSet<(String, String)>,
    pub(super) faults: Vec<Span>,
    pub(super) timeline: Vec<Moment>,
    show: Box<dyn Fn(&Moment) + Send>,
}

/// An object as it last was.
pub(super) struct Seen {
    pub(super) object: Object,
    pub(super) since: f64,
    /// When it finished or was deleted.
    pub(super) until: Option<f64>,
    /// When a workload first had all its replicas, a Service a backend, or a pod of a Job first ran.
    pub(super) started: Option<f64>,
    /// When a workload was below its replicas afterwards, a Service had no backend, or a node was not ready.
    pub(super) lows: Vec<Span>,
}

impl Seen {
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
            Object::StatefulSet(set) => set.spec.as_ref()?.replicas,
            Object::DaemonSet(set) => Some(set.status.as_ref()?.desired_number_scheduled.max(1)),
            _ => None,
        }
    }

    /// Whether it is a Service that selects pods.
    pub(super) fn needs_backends(&self) -> bool {
        matches!(&self.object, Object::Service(found) if service::selector(found).is_some())
            && self.until.is_none()
    }

    /// Begins or ends a low. True if that is a change.
    fn set_low(&mut self, is_low: bool, now: f64, label: &str) -> bool {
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
            objects: BTreeMap::new(),
            running: BTreeMap::new(),
            overlaps: BTreeMap::new(),
            suspects: BTreeSet::new(),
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

    pub(super) fn begin_fault(&mut self, name: &'static str, text: String) {
        self.faults.push(Span::open(self.now, name));
        self.add_moment(Some(name), text);
    }

    pub(super) fn end_fault(&mut self) {
        if let Some(fault) = self.faults.last_mut() {
            fault.to = Some(self.now);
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

    /// The nodes that run pods of Jobs or, if none does, any pods.
    pub(super) fn busy_nodes(&self) -> BTreeSet<String> {
        let is_of_job = |uid: &String| {
            let owner = self
                .objects
                .get(uid)
                .and_then(|pod| self.objects.get(pod.owner()?));
            owner.is_some_and(|owner| owner.object.kind() == Kind::Job)
        };
        let has_jobs = self.running.keys().any(is_of_job);
        let busy = self.running.iter().filter(|(uid, _)| !has_jobs || is_of_job(uid));
        busy.map(|(_, node)| node.clone()).collect()
    }

    /// The objects that this one controls, also through a ReplicaSet.
    pub(super) fn controlled_by<'a>(&'a self, uid: &'a str) -> impl Iterator<Item = &'a Seen> {
        self.objects
            .values()
            .filter(move |seen| self.workload_of(seen) == Some(uid))
    }

    fn workload_of<'a>(&'a self, seen: &'a Seen) -> Option<&'a str> {
        let set = self
            .objects
            .get(seen.owner()?)
            .filter(|owner| owner.object.kind() == Kind::ReplicaSet);
        set.and_then(Seen::owner).or(seen.owner())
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
            });
        let old = std::mem::replace(&mut seen.object, object.clone());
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

    /// Takes in which pods have processes that run, and on which nodes.
    pub(super) fn sample(&mut self, running: BTreeMap<String, String>) {
        self.running = running;
        let pods: Vec<&Seen> = self
            .running
            .keys()
            .filter_map(|uid| self.objects.get(uid))
            .collect();
        let pairs = pods
            .iter()
            .flat_map(|earlier| pods.iter().map(move |later| (*earlier, *later)));
        let uid = |seen: &Seen| seen.object.metadata().uid.clone();
        let pairs: BTreeSet<_> = pairs
            .filter(|(earlier, later)| replaces(earlier, later))
            .map(|(earlier, later)| (uid(earlier), uid(later)))
            .collect();
        // By the uid of each owner: how many of its pods run, and are ready.
        let mut ready = BTreeMap::<String, i32>::new();
        for seen in pods {
            if let Some(owner) = self.workload_of(seen) {
                let is_ready = seen.until.is_none()
                    && Pod::from_object(&seen.object).is_some_and(|pod| pod::is_ready(pod));
                *ready.entry(owner.to_owned()).or_default() += i32::from(is_ready);
            }
        }
        for pair in pairs.intersection(&self.suspects) {
            self.overlaps.entry(pair.clone()).or_default().push(self.now);
        }
        self.suspects = pairs;
        let mut news = Vec::new();
        for (uid, seen) in &mut self.objects {
            let (count, wanted) = (ready.get(uid).copied(), seen.replicas());
            let is_whole = wanted.map_or(count.is_some(), |wanted| count.unwrap_or(0) >= wanted);
            let is_first = is_whole && seen.started.is_none();
            if is_first {
                seen.started = Some(self.now);
            }
            if let (Some(wanted), Some(_)) = (wanted, seen.started)
                && (seen.set_low(!is_whole, self.now, "below its replicas") || is_first)
            {
                news.push(format!(
                    "{} has {} of {wanted} replicas",
                    seen.name(),
                    count.unwrap_or(0)
                ));
            }
        }
        for text in news {
            self.tell(text);
        }
        self.sample_services();
    }

    /// A backend counts if a slice calls it ready, and its processes really run.
    fn sample_services(&mut self) {
        let existing = self.objects.values().filter(|seen| seen.until.is_none());
        let slices = existing.filter_map(|seen| EndpointSlice::from_object(&seen.object));
        let serving = slices.filter(|slice| {
            let ready = slice
                .endpoints
                .iter()
                .filter(|endpoint| endpoint_slice::is_ready(endpoint));
            ready
                .filter_map(|endpoint| endpoint.target_ref.as_ref())
                .any(|pod| self.running.contains_key(&pod.uid))
        });
        let served: BTreeSet<_> = serving
            .filter_map(|slice| endpoint_slice::service_of(slice))
            .collect();
        let mut news = Vec::new();
        for seen in self.objects.values_mut().filter(|seen| seen.needs_backends()) {
            let is_served = served.contains(&seen.object.key());
            seen.started = seen.started.or(is_served.then_some(self.now));
            if seen.started.is_some() && seen.set_low(!is_served, self.now, "without a ready backend") {
                let state = if is_served {
                    "a ready backend again"
                } else {
                    "no ready backend"
                };
                news.push(format!("{} has {state}", seen.name()));
            }
        }
        for text in news {
            self.tell(text);
        }
    }
}

/// Whether `later` is another copy of the fenced pod `earlier`: it has its name or its index or, without those, came after its end.
fn replaces(earlier: &Seen, later: &Seen) -> bool {
    let (Some(old), Some(new)) = (Pod::from_object(&earlier.object), Pod::from_object(&later.object)) else {
        return false;
    };
    if later.since <= earlier.since || earlier.owner() != later.owner() || !node_loss::is_fenced(old) {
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

/// What the timeline says about a change of a Job. The runs of a CronJob that go well would fill it.
fn job_news(old: &Job, new: &Job) -> Option<String> {
    let (before, status) = (job::status(old), job::status(new));
    match job::outcome_of(new).filter(|_| job::outcome_of(old).is_none()) {
        Some(job::JobOutcome::Failed) => Some("has failed".into()),
        Some(job::JobOutcome::Complete) => controller_of(new.metadata())
            .is_none()
            .then(|| "is complete".into()),
        None if lost_pods(status) > lost_pods(before) => Some("loses pods with their node".into()),
        None => (status.failed > before.failed).then(|| format!("has failed pods: {} so far", status.failed)),
    }
}
