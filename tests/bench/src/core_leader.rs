//! What a leading server does with the core, without its threads and waits, and how long each part takes.

use std::time::Duration;

use bosun_controllers::CONTROLLERS;
use bosun_controllers::queue::{Item, WorkQueue};
use bosun_core::event;
use bosun_core::plan::{Note, Plan};
use bosun_core::stamp::Stamp;
use bosun_core::state::{Command, Machine, NO_REQUEST, Outcome, Snapshot, Write};
use bosun_proto::{Key, Time};
use rustix::time::{ClockId, clock_gettime};

/// As the server has it: commands in one entry of the log, plans of controllers under way, keys in one batch of the scheduler.
pub(crate) const COMMANDS_PER_ENTRY: usize = 256;
const PLANS_AT_ONCE: usize = 256;
const PODS_PER_BATCH: usize = 1_000;

/// Where the time went.
#[derive(Default)]
pub(crate) struct Spent {
    pub(crate) admission: Duration,
    pub(crate) wake_ups: Duration,
    pub(crate) control: Duration,
    pub(crate) schedule: Duration,
    pub(crate) status: Duration,
    pub(crate) events: Duration,
    pub(crate) apply: Duration,
}

impl Spent {
    pub(crate) fn total(&self) -> Duration {
        self.admission + self.wake_ups + self.control + self.schedule + self.status + self.events + self.apply
    }
}

/// A state machine, and who decides on what it holds.
#[derive(Default)]
pub(crate) struct Leader {
    machine: Machine,
    /// The state after the last entry, as everybody reads it.
    pub(crate) snapshot: Snapshot,
    pub(crate) now: Time,
    pub(crate) spent: Spent,
    /// Pods that were given a node since somebody took them from here.
    pub(crate) bound: Vec<Key>,
    queue: WorkQueue,
    to_schedule: WorkQueue,
    observed: u64,
    entropy: u64,
}

impl Leader {
    /// Lets controllers and scheduler decide until nothing is left to do now.
    pub(crate) fn decide(&mut self) {
        loop {
            let controlled = self.control();
            if !self.schedule() && !controlled {
                return;
            }
        }
    }

    /// Applies commands, as many to an entry as a server puts there; how each ended.
    pub(crate) fn apply(&mut self, commands: Vec<Vec<Write>>) -> Vec<Outcome> {
        let mut outcomes = Vec::with_capacity(commands.len());
        let mut commands = commands.into_iter().peekable();
        while commands.peek().is_some() {
            let begin = busy();
            let entry = commands.by_ref().take(COMMANDS_PER_ENTRY);
            outcomes.extend(entry.map(|mut writes| {
                writes.iter_mut().for_each(Write::cut_times);
                self.machine.execute(Command {
                    request_id: NO_REQUEST,
                    time: self.now,
                    writes,
                })
            }));
            self.snapshot = self.machine.snapshot();
            self.spent.apply += busy_since(begin);
            self.observe();
        }
        outcomes
    }

    /// Calls `use_it` with what completes new objects.
    pub(crate) fn stamp<T>(&mut self, use_it: impl FnOnce(&mut Stamp<'_>) -> T) -> T {
        let state = &mut self.entropy;
        let mut entropy = || {
            *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let bits = (*state ^ (*state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            bits ^ (bits >> 27)
        };
        use_it(&mut Stamp {
            now: self.now,
            entropy: &mut entropy,
        })
    }

    fn observe(&mut self) {
        let begin = busy();
        let changes = self.snapshot.history().since(self.observed);
        for change in changes.expect("the leader looks more often than changes are forgotten") {
            for key in bosun_scheduler::touched_by(change, &self.snapshot) {
                self.to_schedule.enqueue(0, key);
            }
            for (place, controller) in CONTROLLERS.iter().enumerate() {
                for key in controller.touched_by(change, &self.snapshot) {
                    self.queue.enqueue(place, key);
                }
            }
        }
        self.observed = self.snapshot.version();
        self.spent.wake_ups += busy_since(begin);
    }

    /// True when there was something to decide.
    fn control(&mut self) -> bool {
        let begin = busy();
        let items = self.queue.take(self.now, self.snapshot.version(), PLANS_AT_ONCE);
        let plans: Vec<(Item, Plan)> = items
            .into_iter()
            .map(|item| {
                let plan = CONTROLLERS[item.controller].decide(&self.snapshot, &item.key, self.now);
                (item, plan)
            })
            .collect();
        self.spent.control += busy_since(begin);
        let decided = !plans.is_empty();
        let mut written = Vec::new();
        for (item, plan) in plans {
            if plan.is_empty() {
                self.queue.settled(&item, plan.requeue_at);
            } else {
                written.push((item, plan));
            }
        }
        let ends = self.carry_out(written, |item| CONTROLLERS[item.controller].name());
        for (item, requeue_at, outcome) in ends {
            finish(&mut self.queue, &item, requeue_at, &outcome, self.now);
        }
        decided
    }

    fn schedule(&mut self) -> bool {
        let begin = busy();
        let items = self
            .to_schedule
            .take(self.now, self.snapshot.version(), PODS_PER_BATCH);
        if items.is_empty() {
            return false;
        }
        let keys: Vec<Key> = items.iter().map(|item| item.key.clone()).collect();
        let plans = bosun_scheduler::schedule(&self.snapshot, &keys, self.now);
        self.spent.schedule += busy_since(begin);
        let (silent, written): (Vec<_>, Vec<_>) = plans.into_iter().partition(|(_, plan)| plan.is_empty());
        let item = |key| Item { controller: 0, key };
        for (key, plan) in silent {
            self.to_schedule.settled(&item(key), plan.requeue_at);
        }
        let binds = |plan: &Plan| -> Vec<Key> {
            plan.writes
                .iter()
                .filter(|write| matches!(write, Write::Bind { .. }))
                .map(Write::key)
                .collect()
        };
        let bound: Vec<_> = written.iter().map(|(_, plan)| binds(plan)).collect();
        let written = written.into_iter().map(|(key, plan)| (item(key), plan)).collect();
        let ends = self.carry_out(written, |_| bosun_scheduler::NAME);
        for ((item, requeue_at, outcome), pods) in ends.into_iter().zip(bound) {
            finish(&mut self.to_schedule, &item, requeue_at, &outcome, self.now);
            if matches!(outcome, Outcome::Applied(_)) {
                self.bound.extend(pods);
            }
        }
        true
    }

    fn carry_out(
        &mut self,
        plans: Vec<(Item, Plan)>,
        component: impl Fn(&Item) -> &'static str,
    ) -> Vec<(Item, Option<Time>, Outcome)> {
        let (mut commands, mut notes, mut waiting) = (Vec::new(), Vec::new(), Vec::new());
        let (begin, snapshot) = (busy(), self.snapshot.clone());
        for (item, mut plan) in plans {
            self.stamp(|stamp| stamp.complete_plan(&mut plan, &snapshot));
            commands.push(plan.writes);
            notes.extend(plan.notes.into_iter().map(|note| (component(&item), note)));
            waiting.push((item, plan.requeue_at));
        }
        drop(snapshot);
        self.spent.control += busy_since(begin);
        let outcomes = self.apply(commands);
        self.record(&notes);
        let ends = waiting.into_iter().zip(outcomes);
        ends.map(|((item, requeue_at), outcome)| (item, requeue_at, outcome))
            .collect()
    }

    /// Notes become Events.
    fn record(&mut self, notes: &[(&'static str, Note)]) {
        let (begin, before) = (busy(), (self.spent.apply, self.spent.wake_ups));
        for notes in notes.chunks(COMMANDS_PER_ENTRY) {
            let record = |(component, note): &(&'static str, Note)| {
                vec![event::record(&self.snapshot, note, component, self.now)]
            };
            let commands = notes.iter().map(record).collect();
            self.apply(commands);
        }
        (self.spent.apply, self.spent.wake_ups) = before;
        self.spent.events += busy_since(begin);
    }
}

/// The processor time of this thread, so that what else the machine does is not counted.
pub(crate) fn busy() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    let parts = (u64::try_from(time.tv_sec), u32::try_from(time.tv_nsec));
    Duration::new(parts.0.unwrap_or(0), parts.1.unwrap_or(0))
}

/// The processor time this thread has had since it had had `begin`.
pub(crate) fn busy_since(begin: Duration) -> Duration {
    busy().saturating_sub(begin)
}

fn finish(queue: &mut WorkQueue, item: &Item, requeue_at: Option<Time>, outcome: &Outcome, now: Time) {
    match outcome {
        Outcome::Applied(versions) => {
            queue.applied(item, versions.iter().copied().max().unwrap_or(0), requeue_at);
        }
        Outcome::Rejected(rejection) => queue.rejected(item, &rejection.reason, now),
    }
}
