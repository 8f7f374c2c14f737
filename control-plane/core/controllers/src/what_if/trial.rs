//! Lets nodes die on a copy of the state. It plays the parts that are not pure: the leader's loop, the clock, the agents of the other
//! nodes, and the attachers of CSI drivers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bosun_core::admission::{deletion, pod_status};
use bosun_core::kinds::{node, pod};
use bosun_core::node_health::{NodeFinding, NodeHealth};
use bosun_core::plan::Plan;
use bosun_core::stamp::Stamp;
use bosun_core::state::{Change, Command, Machine, NO_REQUEST, Outcome, Reason, Snapshot, Write};
use bosun_core::volumes::holders;
use bosun_proto::core_v1::{Node, Pod, PodCondition};
use bosun_proto::node::ReleasedVolume;
use bosun_proto::node_loss::{delay, watchdog};
use bosun_proto::{Key, Kind, Object, Resource, Time};

use super::WhatIf;
use super::dependents::ServiceState;
use super::workloads::{Workload, workload_of};
use crate::controller::Controller;
use crate::queue::{Item, WorkQueue};
use crate::table::CONTROLLERS;
use crate::{autoscaler, cron_job, node_lifecycle, notifications, ttl};

/// These would start new work, or delete what the answer is read from.
static LEFT_OUT: [&dyn Controller; 4] = [
    &autoscaler::AutoscalerController,
    &cron_job::CronJobController,
    &notifications::NotificationController,
    &ttl::TtlController,
];
/// How long the trial goes on after the last pod was given up or stopped. The longest back-off of a controller is ten minutes.
const HORIZON_SECONDS: i64 = 900;
/// The trial is given up after so many rounds of decisions, however much time is left.
const ROUNDS_MAX: usize = 20_000;

/// In an order other than [`Order::Together`], the scheduler runs this many times while the controllers create replacements.
const TURNS: usize = 4;

/// In which order the scheduler learns of replacements. On a leader that is a race, and the winner may take the only place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// All at once, as is usual.
    Together,
    /// By the names of their controllers.
    Forwards,
    Backwards,
}

/// A cluster in which nodes have died.
pub(super) struct Trial<'a> {
    question: &'a WhatIf<'a>,
    pub(super) dead: &'a BTreeSet<&'a str>,
    order: Order,
    machine: Machine,
    pub(super) now: Time,
    controllers: WorkQueue,
    scheduler: WorkQueue,
    /// When each pod that is being deleted has stopped at the latest.
    stops: BTreeSet<(Time, Key)>,
    /// The writes of agents and attachers that are still to come.
    reactions: Vec<Reaction>,
    draws: u64,
    /// The workloads that have lost a pod.
    pub(super) workloads: BTreeMap<Key, Workload>,
    /// The Services that have lost a ready backend.
    pub(super) services: BTreeMap<Key, ServiceState>,
    /// The workloads whose pods were preempted for each workload.
    pub(super) victims: BTreeMap<Key, BTreeSet<Key>>,
    /// A CSI driver was asked to detach a volume.
    pub(super) has_detached: bool,
}

enum Reaction {
    Start(Key),
    Stop(Key),
    ReleaseVolumes(String),
    Detach(Key),
}

impl<'a> Trial<'a> {
    /// Goes on until all pods are replaced, or nothing more happens. `None` if the time for the answer is up before.
    pub(super) fn run(question: &'a WhatIf<'a>, dead: &'a BTreeSet<&'a str>, order: Order) -> Option<Self> {
        let mut trial = Self::begin(question, dead, order);
        let mut checks = trial.times_of_checks();
        let mut horizon = *checks.last()?;
        let mut rounds = 0;
        loop {
            if checks.remove(&trial.now) {
                trial.check_nodes();
            }
            while trial.round() {
                rounds += 1;
                if rounds > ROUNDS_MAX || !(question.has_time)() {
                    return None;
                }
            }
            let is_whole = trial.take_stock();
            let next_stop = trial.stops.first().map(|(time, _)| *time);
            horizon = horizon.max(next_stop.unwrap_or(horizon));
            let due = [
                checks.first().copied(),
                next_stop,
                trial.controllers.next_due(),
                trial.scheduler.next_due(),
            ];
            match due.into_iter().flatten().min() {
                Some(next)
                    if !(is_whole && checks.is_empty()) && next <= horizon.plus_seconds(HORIZON_SECONDS) =>
                {
                    trial.now = trial.now.max(next);
                }
                Some(_) | None => return (question.has_time)().then_some(trial),
            }
        }
    }

    fn begin(question: &'a WhatIf<'a>, dead: &'a BTreeSet<&'a str>, order: Order) -> Self {
        let snapshot = question.snapshot;
        let mut trial = Self {
            question,
            dead,
            order,
            machine: Machine::new(snapshot.clone()),
            now: question.now,
            controllers: WorkQueue::default(),
            scheduler: WorkQueue::default(),
            stops: BTreeSet::new(),
            reactions: Vec::new(),
            draws: 0,
            workloads: BTreeMap::new(),
            services: BTreeMap::new(),
            victims: BTreeMap::new(),
            has_detached: false,
        };
        for lost in dead.iter().flat_map(|name| snapshot.pods_on(name)) {
            trial.note_loss(lost);
        }
        // Pods that stop already hold capacity, and may hold back their replacements.
        for stopping in snapshot
            .all::<Pod>(None)
            .filter(|found| pod::is_terminating(found))
        {
            trial.await_stop(stopping);
        }
        trial
    }

    /// The state now.
    pub(super) fn snapshot(&self) -> Snapshot {
        self.machine.snapshot()
    }

    /// Whether the pod is active on a node that lives.
    pub(super) fn is_placed(&self, found: &Pod) -> bool {
        let name = pod::spec(found).node_name.as_str();
        pod::is_active(found) && !pod::awaits_node_admission(found) && self.is_alive(name)
    }

    fn is_alive(&self, name: &str) -> bool {
        let stored = self.question.snapshot.find::<Node>("", name);
        !self.dead.contains(name) && stored.is_some_and(|stored| node::is_ready(stored))
    }

    /// Whether no node is left. The leader then gives up no pod.
    pub(super) fn are_all_silent(&self) -> bool {
        !self
            .question
            .snapshot
            .all::<Node>(None)
            .any(|found| self.is_alive(&found.metadata().name))
    }

    /// The times at which the leader's monitor has news: the nodes are unreachable, they are lost, and the delay of a pod is over.
    fn times_of_checks(&self) -> BTreeSet<Time> {
        let WhatIf { snapshot, now, .. } = *self.question;
        let lost_at = now.plus(self.question.lost_after);
        let mut times = BTreeSet::from([now.plus(self.question.not_ready_after), lost_at]);
        for name in self.dead {
            let of_node = snapshot
                .find::<Node>("", name)
                .and_then(|found| node::watchdog_seconds(found));
            for lost in snapshot.pods_on(name).filter(|lost| !pod::is_finished(lost)) {
                let delayed = lost_at.plus(delay(lost));
                times.extend([
                    delayed.plus(watchdog(lost)),
                    delayed.plus_seconds(of_node.unwrap_or(0).into()),
                ]);
            }
        }
        times
    }

    fn check_nodes(&mut self) {
        let silence = Duration::from_millis(self.now.millis_since(self.question.now).unsigned_abs());
        let lost_for = silence.checked_sub(self.question.lost_after);
        let finding = NodeFinding {
            health: lost_for.map_or(NodeHealth::Unreachable, |_| NodeHealth::Lost),
            lost_for: lost_for.unwrap_or_default(),
            are_all_silent: self.are_all_silent(),
        };
        for name in self.dead {
            // The fence of a volume follows the end of its pod.
            for _ in 0..2 {
                for plan in node_lifecycle::plans(&self.snapshot(), name, finding, self.now) {
                    drop(self.execute(plan));
                }
                self.run_controllers();
            }
        }
    }

    /// Lets everybody act once. Returns false if nobody had anything to do.
    fn round(&mut self) -> bool {
        while let Some((_, key)) = self.stops.first().filter(|(time, _)| *time <= self.now).cloned() {
            self.stops.pop_first();
            self.reactions.push(Reaction::Stop(key));
        }
        let reactions = std::mem::take(&mut self.reactions);
        for reaction in &reactions {
            let writes = self.writes_of(reaction).unwrap_or_default();
            drop(self.execute(Plan {
                writes,
                ..Plan::default()
            }));
        }
        self.run_controllers() || self.run_scheduler() || !reactions.is_empty()
    }

    fn run_controllers(&mut self) -> bool {
        let mut items = self.controllers.take(self.now, u64::MAX, usize::MAX);
        items.sort_by(|one, other| one.key.name.cmp(&other.key.name));
        if self.order == Order::Backwards {
            items.reverse();
        }
        let creators_per_turn = self.workloads.len().div_ceil(TURNS).max(1);
        let mut creators = 0;
        for item in &items {
            let plan = CONTROLLERS[item.controller].decide(&self.snapshot(), &item.key, self.now);
            let requeue_at = plan.requeue_at;
            creators += usize::from(plan.writes.iter().any(|write| write.creates(Kind::Pod)));
            let result = self.execute(plan);
            finish(&mut self.controllers, item, requeue_at, &result, self.now);
            if self.order != Order::Together && creators == creators_per_turn {
                creators = 0;
                self.run_scheduler();
            }
        }
        !items.is_empty()
    }

    fn run_scheduler(&mut self) -> bool {
        let items = self.scheduler.take(self.now, u64::MAX, usize::MAX);
        let keys: Vec<Key> = items.iter().map(|item| item.key.clone()).collect();
        let mut ends = BTreeMap::new();
        for (key, plan) in bosun_scheduler::schedule(&self.snapshot(), &keys, self.now) {
            let (earliest, joined) = ends.entry(key).or_insert((None, Ok(None)));
            *earliest = earliest.iter().copied().chain(plan.requeue_at).min();
            self.note_preemptions(&plan);
            let result = self.execute(plan);
            if joined.is_ok() && result != Ok(None) {
                *joined = result;
            }
        }
        for item in &items {
            let (requeue_at, result) = ends.remove(&item.key).unwrap_or((None, Ok(None)));
            finish(&mut self.scheduler, item, requeue_at, &result, self.now);
        }
        !items.is_empty()
    }

    fn note_preemptions(&mut self, plan: &Plan) {
        let snapshot = self.snapshot();
        let workload = |key: &Key| {
            snapshot
                .find_key::<Pod>(key)
                .map(|found| workload_of(&snapshot, found))
        };
        let victims = plan
            .notes
            .iter()
            .filter(|note| note.reason == bosun_scheduler::PREEMPTED);
        for victim in victims.filter_map(|note| workload(&note.about)) {
            if let Some(preemptor) = plan.writes.first().and_then(|write| workload(&write.key())) {
                self.victims.entry(preemptor).or_default().insert(victim);
            }
        }
    }

    /// Applies a plan without its Events. Returns the version after it, if it has written anything.
    fn execute(&mut self, mut plan: Plan) -> Result<Option<u64>, Reason> {
        if plan.writes.is_empty() {
            return Ok(None);
        }
        let before = self.snapshot();
        // The names and uids only have to differ from each other.
        let mut entropy = || {
            self.draws += 1;
            self.draws.wrapping_mul(0x9e37_79b9_7f4a_7c15)
        };
        Stamp {
            now: self.now,
            entropy: &mut entropy,
        }
        .complete_plan(&mut plan, &before);
        plan.writes.iter_mut().for_each(Write::cut_times);
        let version = before.version();
        drop(before);
        let command = Command {
            request_id: NO_REQUEST,
            time: self.now,
            writes: plan.writes,
        };
        if let Outcome::Rejected(rejection) = self.machine.execute(command) {
            return Err(rejection.reason);
        }
        let after = self.snapshot();
        for change in after.history().since(version).into_iter().flatten() {
            self.observe(change, &after);
        }
        Ok(Some(after.version()))
    }

    fn observe(&mut self, change: &Change, snapshot: &Snapshot) {
        for key in bosun_scheduler::touched_by(change, snapshot) {
            self.scheduler.enqueue(0, key);
        }
        for (place, controller) in CONTROLLERS.iter().enumerate() {
            if LEFT_OUT
                .iter()
                .all(|left_out| left_out.name() != controller.name())
            {
                for key in controller.touched_by(change, snapshot) {
                    self.controllers.enqueue(place, key);
                }
            }
        }
        match (&change.new, change.key.kind) {
            (_, Kind::Pod) => self.observe_pod(change),
            (Some(Object::PersistentVolume(volume)), _) => {
                let ordered = holders::of(volume)
                    .into_iter()
                    .filter(|holder| holder.order != 0 && self.is_alive(&holder.node));
                let releases: Vec<_> = ordered
                    .map(|holder| Reaction::ReleaseVolumes(holder.node))
                    .collect();
                self.reactions.extend(releases);
            }
            (new, Kind::VolumeAttachment)
                if new
                    .as_ref()
                    .is_none_or(|new| new.metadata().deletion_timestamp.is_some()) =>
            {
                self.has_detached = true;
                self.reactions.push(Reaction::Detach(change.key.clone()));
            }
            _ => {}
        }
    }

    fn observe_pod(&mut self, change: &Change) {
        let [old, new] =
            [&change.old, &change.new].map(|version| version.as_ref().and_then(Pod::from_object));
        let [was_placed, is_placed] =
            [old, new].map(|version| version.is_some_and(|found| self.is_placed(found)));
        match (was_placed, is_placed) {
            (false, true) => self.reactions.push(Reaction::Start(change.key.clone())),
            (true, false) => old.into_iter().for_each(|old| self.note_loss(old)),
            (true, true) | (false, false) => {}
        }
        if let Some(new) = new {
            self.await_stop(new);
        }
    }

    /// A pod that is being deleted takes its whole grace period.
    fn await_stop(&mut self, found: &Pod) {
        if let Some(deadline) = found.metadata().deletion_timestamp
            && !pod::is_finished(found)
            && self.is_alive(&pod::spec(found).node_name)
        {
            self.stops.insert((deadline, found.key()));
        }
    }

    fn note_loss(&mut self, lost: &Arc<Pod>) {
        let before = self.question.snapshot;
        // The pods that a node runs for itself have no other place.
        let is_daemon = bosun_core::kinds::controller_of(lost.metadata())
            .is_some_and(|owner| owner.kind == Kind::DaemonSet.info().kind);
        if !pod::is_active(lost) || pod::awaits_node_admission(lost) {
            return;
        }
        if !is_daemon {
            let key = workload_of(&self.snapshot(), lost);
            let workload = self
                .workloads
                .entry(key)
                .or_insert_with_key(|key| Workload::before(before, key));
            workload.lost.push(Arc::clone(lost));
        }
        for key in before.services_selecting(lost).filter(|_| pod::is_ready(lost)) {
            self.services.entry(key).or_default();
        }
    }

    fn writes_of(&self, reaction: &Reaction) -> Option<Vec<Write>> {
        let snapshot = self.snapshot();
        Some(match reaction {
            Reaction::Start(key) => {
                let stored = snapshot.find_key::<Pod>(key)?;
                let mut status = pod::status(stored).clone();
                pod::phase::RUNNING.clone_into(&mut status.phase);
                status.start_time = Some(self.now);
                status.conditions = vec![PodCondition {
                    r#type: "Ready".to_owned(),
                    status: "True".to_owned(),
                    last_transition_time: Some(self.now),
                    ..PodCondition::default()
                }];
                pod_status::report(&snapshot, stored, status, false, self.now)
            }
            Reaction::Stop(key) => {
                let stored = snapshot
                    .find_key::<Pod>(key)
                    .filter(|stored| pod::is_terminating(stored))?;
                pod_status::report(&snapshot, stored, pod::status(stored).clone(), true, self.now)
            }
            Reaction::ReleaseVolumes(name) => {
                let release = |order: bosun_proto::node::ReleaseOrder| {
                    let released = ReleasedVolume {
                        name: order.volume?.metadata?.name,
                        number: order.number,
                    };
                    holders::release(&snapshot, name, &released)
                };
                holders::orders(&snapshot, name)
                    .into_iter()
                    .filter_map(release)
                    .collect()
            }
            Reaction::Detach(key) => {
                let stored = snapshot.get(key)?;
                let finalizers: Vec<&str> = stored.metadata().finalizers.iter().map(String::as_str).collect();
                vec![deletion::without_finalizers(stored, &finalizers)]
            }
        })
    }

    /// Notes which workloads and Services are whole at this time. Returns whether all workloads are.
    fn take_stock(&mut self) -> bool {
        let snapshot = self.snapshot();
        let seconds =
            i32::try_from((self.now.millis_since(self.question.now) + 999) / 1_000).unwrap_or(i32::MAX);
        let mut workloads = std::mem::take(&mut self.workloads);
        for (key, workload) in &mut workloads {
            workload.take_stock(self, &snapshot, key, seconds);
        }
        self.workloads = workloads;
        let mut services = std::mem::take(&mut self.services);
        for (key, service) in &mut services {
            service.take_stock(self, &snapshot, key, seconds);
        }
        self.services = services;
        self.workloads
            .values()
            .all(|workload| workload.whole_after.is_some())
    }
}

fn finish(
    queue: &mut WorkQueue,
    item: &Item,
    requeue_at: Option<Time>,
    result: &Result<Option<u64>, Reason>,
    now: Time,
) {
    match result {
        Ok(None) => queue.settled(item, requeue_at),
        Ok(Some(version)) => queue.applied(item, *version, requeue_at),
        Err(reason) => queue.rejected(item, reason, now),
    }
}
