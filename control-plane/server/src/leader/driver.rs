//! Runs the controllers and the scheduler on the leader: changes become keys, keys become plans, and plans become
//! commands.
//!
//! It starts with every key in the queue. So start-up, a missed change and an ordinary change use the same code. All
//! due times are computed from the state. [`WorkQueue`] in core does the bookkeeping; this file only waits and
//! proposes.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_controllers::queue::{Item, WorkQueue};
use bosun_controllers::{CONTROLLERS, Controller, cron_job, job, namespace, taint_eviction, ttl};
use bosun_core::access;
use bosun_core::admission::priority;
use bosun_core::plan::Plan;
use bosun_core::state::{Outcome, Reason, Snapshot};
use bosun_host::Host;
use bosun_proto::access_v1::Invitation;
use bosun_proto::{Key, Time};
use futures::StreamExt;
use futures::future::{BoxFuture, join_all};
use futures::stream::FuturesUnordered;

use super::execute_plan::{PlanError, PlanResult, complete, execute};
use super::measurements::RecentMeasurements;
use super::pace::Pace;
use super::plan_reviews::{Decided, PlanReviews, ReviewedPlan};
use super::routine_events::RoutineEvents;
use crate::nodes::heartbeats::Sessions;
use crate::replica::Replica;
use crate::reviews::Transport;

/// Plans of controllers that may be in progress at once, besides those under review.
const PLANS_IN_FLIGHT_MAX: usize = 256;
/// Keys that the scheduler gets at once.
const PODS_PER_BATCH_MAX: usize = 1_000;
/// The pause after raft has not accepted a proposal.
const NOT_PROPOSED_PAUSE: Duration = Duration::from_millis(50);
/// The longest pause. It limits the delay of due work after the wall clock was set.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// A wall clock that was set back by less delays due work by less.
const SET_BACK_SECONDS: i64 = 1;

/// The controllers that start, fail or delete objects by the time of day. They wait while this server does not know that time.
static BY_TIME_OF_DAY: [&dyn Controller; 4] = [
    &cron_job::CronJobController,
    &job::JobController,
    &taint_eviction::TaintEvictionController,
    &ttl::TtlController,
];

/// Runs until the caller drops it. Returns only when the server stops. A new cluster begins with these invitations.
pub(super) async fn run(
    replica: &Replica,
    sessions: &Sessions,
    host: &Host,
    routine_events: &RoutineEvents,
    webhooks: &Transport,
    invitations: &[Invitation],
) {
    bootstrap(replica, host, invitations).await;
    let mut snapshots = replica.subscribe();
    let mut driver = Driver::new(
        replica.clone(),
        host.clone(),
        routine_events.clone(),
        webhooks.clone(),
    );
    let mut measurements = RecentMeasurements::new(sessions.clone());
    let mut pace = Pace::default();
    loop {
        let begin = host.clock.instant();
        let snapshot = snapshots.borrow_and_update().clone();
        driver.check_wall_clock();
        let snapshot = measurements.attach(snapshot, begin, driver.checked);
        driver.observe(&snapshot);
        let keys_are_left = driver.control(&snapshot);
        driver.schedule(&snapshot);
        // As long as it exists, changes copy the parts of the state that they replace.
        drop(snapshot);
        let rest = pace.rest_after(begin, host.clock.instant());
        // If there is no room for their plans, the other keys have to wait anyway.
        let goes_on = (keys_are_left || driver.reviews.can_wake()) && driver.room() > 0;
        if !goes_on && driver.rest(rest).await {
            continue;
        }
        let pause = if goes_on { Duration::ZERO } else { driver.pause() };
        tokio::select! {
            changed = snapshots.changed() => {
                if changed.is_err() {
                    return;
                }
            }
            Some(finished) = driver.in_flight.next(), if !driver.in_flight.is_empty() => driver.finish(finished),
            () = tokio::time::sleep(pause) => {}
        }
        // Also take everything else that has finished by now.
        while let Some(Some(finished)) = futures::FutureExt::now_or_never(driver.in_flight.next()) {
            driver.finish(finished);
        }
    }
}

/// Creates the namespaces and priority classes that every cluster has, and the invitations of a new one.
async fn bootstrap(replica: &Replica, host: &Host, invitations: &[Invitation]) {
    loop {
        let snapshot = replica.snapshot();
        let mut plan = Plan::default();
        plan.writes.extend(namespace::bootstrap(
            &snapshot,
            replica.raft().entry_format(),
            replica.now(),
        ));
        plan.writes.extend(priority::bootstrap(&snapshot));
        plan.writes.extend(access::bootstrap(&snapshot, invitations));
        if plan.writes.is_empty() {
            return;
        }
        complete(&mut plan, replica, host);
        match replica.propose(plan.writes).await {
            Ok(Outcome::Applied(_)) => return,
            Ok(Outcome::Rejected(rejection)) => {
                tracing::debug!(?rejection, "deciding about the first objects again");
            }
            Err(error) => {
                tracing::warn!(%error, "cannot create the first objects yet");
                tokio::time::sleep(NOT_PROPOSED_PAUSE).await;
            }
        }
    }
}

/// The result for one key of a controller, or for one batch of the scheduler.
enum FinishedWork {
    Reviewed(ReviewedPlan),
    Controlled {
        item: Item,
        requeue_at: Option<Time>,
        end: PlanResult,
    },
    Scheduled {
        items: Vec<Item>,
        ends: Vec<(Key, Option<Time>, PlanResult)>,
    },
}

struct Driver {
    replica: Replica,
    host: Host,
    routine_events: RoutineEvents,
    queue: WorkQueue,
    /// Keys for the scheduler. It is not in the table of controllers, because it decides about many keys at once.
    to_schedule: WorkQueue,
    /// The version up to which changes are in the queues; `None` before all keys were added.
    observed: Option<u64>,
    /// The entry format at that version.
    entry_format: u32,
    /// When the wall clock was last checked.
    checked: Time,
    /// Keys were left out because the time of day was not known.
    waits_for_time: bool,
    in_flight: FuturesUnordered<BoxFuture<'static, FinishedWork>>,
    reviews: PlanReviews,
    scheduling: bool,
}

impl Driver {
    fn new(replica: Replica, host: Host, routine_events: RoutineEvents, webhooks: Transport) -> Self {
        Self {
            reviews: PlanReviews::new(webhooks, host.clone()),
            checked: replica.now(),
            waits_for_time: false,
            replica,
            host,
            routine_events,
            queue: WorkQueue::default(),
            to_schedule: WorkQueue::default(),
            observed: None,
            entry_format: 0,
            in_flight: FuturesUnordered::new(),
            scheduling: false,
        }
    }

    /// If the wall clock was set back, all keys are decided again. Their due times come from the wall clock as it was, and would come a
    /// year too late if that was a year ahead. The same holds when the time has become known.
    fn check_wall_clock(&mut self) {
        let (now, verdict) = self.replica.raft().clocks().now();
        if now.plus_seconds(SET_BACK_SECONDS) < self.checked || (self.waits_for_time && verdict.knows_time())
        {
            self.observed = None;
            self.waits_for_time = false;
        }
        self.checked = now;
    }

    /// Adds the keys concerned by the latest changes; at the start, or when the history no longer has all changes,
    /// every key.
    fn observe(&mut self, snapshot: &Snapshot) {
        // The upgrade of the last server changes no object, but decisions may have waited for it.
        if self.entry_format != snapshot.entry_format() {
            self.entry_format = snapshot.entry_format();
            self.observed = None;
        }
        let observed = self.observed.replace(snapshot.version());
        let Some(changes) = observed.and_then(|version| snapshot.history().since(version).ok()) else {
            for key in bosun_scheduler::keys(snapshot) {
                self.to_schedule.enqueue(0, key);
            }
            for (place, controller) in CONTROLLERS.iter().enumerate() {
                for key in controller.keys(snapshot) {
                    self.queue.enqueue(place, key);
                }
            }
            return;
        };
        for change in changes {
            self.reviews.observe(change, snapshot, &mut self.queue);
            for key in bosun_scheduler::touched_by(change, snapshot) {
                self.to_schedule.enqueue(0, key);
            }
            for (place, controller) in CONTROLLERS.iter().enumerate() {
                for key in controller.touched_by(change, snapshot) {
                    self.queue.enqueue(place, key);
                }
            }
        }
    }

    /// Returns true if it has taken as many keys as it may, so that others may be left.
    fn control(&mut self, snapshot: &Snapshot) -> bool {
        let (now, verdict) = self.replica.raft().clocks().now();
        let room = self.room();
        self.reviews.wake(&mut self.queue);
        let items = self.queue.take(now, snapshot.version(), room);
        let keys_are_left = items.len() == room;
        for item in items {
            let controller = CONTROLLERS[item.controller];
            if !verdict.knows_time()
                && BY_TIME_OF_DAY
                    .iter()
                    .any(|timed| timed.name() == controller.name())
            {
                self.waits_for_time = true;
                self.queue.settled(&item, None);
                continue;
            }
            match self.reviews.decide(snapshot, &item, now) {
                Decided::Ready(plan) => self.propose(item, plan),
                Decided::InReview(review) => self
                    .in_flight
                    .push(Box::pin(async { FinishedWork::Reviewed(review.await) })),
            }
        }
        keys_are_left
    }

    /// How many more plans may be in progress.
    fn room(&self) -> usize {
        (PLANS_IN_FLIGHT_MAX + self.reviews.running()).saturating_sub(self.in_flight.len())
    }

    fn propose(&mut self, item: Item, plan: Plan) {
        let requeue_at = plan.requeue_at;
        if plan.is_empty() {
            return self.queue.settled(&item, requeue_at);
        }
        let (replica, host) = (self.replica.clone(), self.host.clone());
        let (routine_events, name) = (self.routine_events.clone(), CONTROLLERS[item.controller].name());
        self.in_flight.push(Box::pin(async move {
            FinishedWork::Controlled {
                item,
                requeue_at,
                end: execute(&replica, &host, &routine_events, name, plan).await,
            }
        }));
    }

    /// Only one batch runs at a time, so that each sees where the previous one has placed its pods.
    fn schedule(&mut self, snapshot: &Snapshot) {
        if self.scheduling {
            return;
        }
        let now = self.replica.now();
        let items = self.to_schedule.take(now, snapshot.version(), PODS_PER_BATCH_MAX);
        if items.is_empty() {
            return;
        }
        let keys: Vec<Key> = items.iter().map(|item| item.key.clone()).collect();
        let plans = bosun_scheduler::schedule(snapshot, &keys, now);
        let (replica, host) = (self.replica.clone(), self.host.clone());
        let routine_events = self.routine_events.clone();
        self.scheduling = true;
        self.in_flight.push(Box::pin(async move {
            // A key without a plan is settled.
            let plans = plans.into_iter().filter(|(_, plan)| *plan != Plan::default());
            let ends = plans.map(async |(key, plan)| {
                let requeue_at = plan.requeue_at;
                (
                    key,
                    requeue_at,
                    execute(&replica, &host, &routine_events, bosun_scheduler::NAME, plan).await,
                )
            });
            FinishedWork::Scheduled {
                items,
                ends: join_all(ends).await,
            }
        }));
    }

    /// Lets changes add up for this long, while plans in progress go on. Returns true if one of them has finished: then there may
    /// be something to decide without another change.
    async fn rest(&mut self, duration: Duration) -> bool {
        if duration.is_zero() {
            return false;
        }
        let mut end = std::pin::pin!(tokio::time::sleep(duration));
        let mut has_finished = false;
        loop {
            tokio::select! {
                () = &mut end => return has_finished,
                Some(finished) = self.in_flight.next(), if !self.in_flight.is_empty() => {
                    self.finish(finished);
                    has_finished = true;
                }
            }
        }
    }

    fn finish(&mut self, finished: FinishedWork) {
        let now = self.replica.now();
        match finished {
            FinishedWork::Reviewed(reviewed) => {
                let (item, plan) = self.reviews.finish(reviewed, &self.replica.snapshot(), now);
                self.propose(item, plan);
            }
            FinishedWork::Controlled {
                item,
                requeue_at,
                end,
            } => {
                let stuck = settle(&mut self.queue, &item, requeue_at, end, now);
                self.report_stuck(CONTROLLERS[item.controller].name(), &item.key, stuck);
            }
            FinishedWork::Scheduled { items, ends } => {
                self.scheduling = false;
                let mut by_key: BTreeMap<Key, (Option<Time>, PlanResult)> = BTreeMap::new();
                for (key, requeue_at, end) in ends {
                    let (earliest, joined) = by_key.entry(key).or_insert((None, Ok(None)));
                    *earliest = earliest.iter().copied().chain(requeue_at).min();
                    *joined = join(std::mem::replace(joined, Ok(None)), end);
                }
                for item in &items {
                    let (requeue_at, end) = by_key.remove(&item.key).unwrap_or((None, Ok(None)));
                    let stuck = settle(&mut self.to_schedule, item, requeue_at, end, now);
                    self.report_stuck(bosun_scheduler::NAME, &item.key, stuck);
                }
            }
        }
    }

    fn report_stuck(&self, controller: &str, object: &Key, stuck: Option<Reason>) {
        if let Some(reason) = stuck {
            self.replica.stuck_plans.fetch_add(1, Ordering::Relaxed);
            tracing::warn!(
                controller, %object, ?reason,
                "the changes of a controller are rejected again and again, so the object makes no progress; please report this"
            );
        }
    }

    /// How long until the next due key.
    fn pause(&self) -> Duration {
        let due = [self.queue.next_due(), self.to_schedule.next_due()]
            .into_iter()
            .flatten()
            .min();
        let Some(due) = due else { return SLEEP_MAX };
        let millis = due.millis_since(self.replica.now()).max(0);
        // One millisecond more, because the time was rounded down.
        Duration::from_millis(u64::try_from(millis).unwrap_or(0) + 1).min(SLEEP_MAX)
    }
}

fn join(first: PlanResult, second: PlanResult) -> PlanResult {
    match (first, second) {
        (Ok(first), Ok(second)) => Ok(first.max(second)),
        (Err(refused), _) | (_, Err(refused)) => Err(refused),
    }
}

/// Returns the reason of the last rejection if the item is stuck.
fn settle(
    queue: &mut WorkQueue,
    item: &Item,
    requeue_at: Option<Time>,
    end: PlanResult,
    now: Time,
) -> Option<Reason> {
    match end {
        Ok(None) => queue.settled(item, requeue_at),
        Ok(Some(version)) => queue.applied(item, version, requeue_at),
        Err(PlanError::Rejected(reason)) => {
            queue.rejected(item, &reason, now);
            return queue.take_stuck(item, now).then_some(reason);
        }
        Err(PlanError::NotProposed(error)) => {
            tracing::debug!(key = %item.key, %error, "plan not proposed");
            queue.not_proposed(item, now);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use bosun_core::state::{Command, Machine, NO_REQUEST, Write};
    use bosun_host::WallTime;
    use bosun_proto::Object;
    use bosun_proto::core_v1::Namespace;
    use bosun_proto::log::Entry;
    use bosun_proto::meta_v1::ObjectMeta;

    use super::*;
    use crate::replica::test_replica::{leading, write};

    #[tokio::test(start_paused = true)]
    async fn all_keys_are_decided_again_in_a_new_entry_format() {
        let epoch = WallTime::from_timestamp(1_800_000_000, 0).unwrap();
        let (host, _) = bosun_host_testing::host(1, epoch);
        let replica = leading(&host).await;
        let (routine_events, _recording) = RoutineEvents::new(&replica);
        let webhooks = Transport::new(&replica, &host, Box::new(|_, _| unreachable!()), None);
        let mut machine = Machine::default();
        let time = replica.now();
        let mut plan = Plan::default();
        plan.writes.extend(namespace::bootstrap(
            &machine.snapshot(),
            replica.raft().entry_format(),
            time,
        ));
        complete(&mut plan, &replica, &host);
        let outcome = machine.execute(Command {
            request_id: NO_REQUEST,
            time,
            writes: plan.writes,
        });
        assert!(matches!(outcome, Outcome::Applied(_)));
        let mut driver = Driver::new(replica.clone(), host, routine_events, webhooks);
        for (format, is_idle) in [(9, false), (9, true), (10, false)] {
            let commands = Vec::new();
            machine.apply(Entry { commands, format }).unwrap();
            driver.observe(&machine.snapshot());
            let items = std::mem::take(&mut driver.queue).take(time, u64::MAX, 1);
            assert_eq!(items.is_empty(), is_idle, "{format}");
        }
    }

    /// Decisions that write nothing cause no change, which would wake the driver.
    #[tokio::test(start_paused = true)]
    async fn a_new_leader_goes_through_all_keys_without_a_pause() {
        let epoch = WallTime::from_timestamp(1_800_000_000, 0).unwrap();
        let (host, _) = bosun_host_testing::host(1, epoch);
        let replica = leading(&host).await;
        let metadata = |name: &str| {
            Some(ObjectMeta {
                name: name.to_owned(),
                uid: format!("uid-{name}"),
                ..ObjectMeta::default()
            })
        };
        let namespaces = (0..10 * PLANS_IN_FLIGHT_MAX).map(|number| {
            Object::from(Namespace {
                metadata: metadata(&format!("n{number}")),
                ..Namespace::default()
            })
        });
        // The last key. It has expired long ago, and is to be deleted.
        let invitation = Object::from(Invitation {
            metadata: metadata("old"),
            ..Invitation::default()
        });
        let writes = namespaces.chain([invitation]).map(Write::Create).collect();
        write(&replica, writes).await;

        let begin = tokio::time::Instant::now();
        let (routine_events, _recording) = RoutineEvents::new(&replica);
        let mut snapshots = replica.subscribe();
        let sessions = Sessions::default();
        let webhooks = Transport::new(&replica, &host, Box::new(|_, _| unreachable!()), None);
        let deletion = snapshots.wait_for(|snapshot| snapshot.find::<Invitation>("", "old").is_none());
        tokio::select! {
            () = run(&replica, &sessions, &host, &routine_events, &webhooks, &[]) => panic!("the driver has ended"),
            deleted = deletion => assert!(deleted.is_ok()),
        }
        assert!(begin.elapsed() < SLEEP_MAX, "{:?}", begin.elapsed());
    }
}
