//! Which plans are under review, which wait for their turn, and which owners were refused a moment ago.
//!
//! A review only returns a plan, and the driver proposes it. So no plan outlives its term: the preconditions of a Job's plan would not
//! notice that another leader has created the same number of pods.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bosun_controllers::CONTROLLERS;
use bosun_controllers::queue::{Item, WorkQueue};
use bosun_core::access::rbac::Subject;
use bosun_core::admission::review::{self, Operation, Request};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, CreationLimit, Snapshot};
use bosun_host::Host;
use bosun_proto::{Backoff, Time};
use futures::future::BoxFuture;
use serde_json::json;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use super::review_plan::{Decision, REVIEWED, to_review};
use crate::reviews::Transport;
use crate::shared_value::SharedValue;

/// The most plans that the same webhooks review at once.
const PLANS_PER_LANE_MAX: usize = 32;
/// How long a refusal stands for the next decisions about its owner. Without that, a message that changes with each call would cause an
/// endless series of writes.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(10));

/// The names of the webhooks that review a plan.
type LaneKey = BTreeSet<String>;

/// What becomes of a decision.
pub(super) enum Decided {
    /// The plan can be proposed. It is empty while its item waits for a turn.
    Ready(Plan),
    /// The result goes to [`PlanReviews::finish`].
    InReview(BoxFuture<'static, ReviewedPlan>),
}

pub(super) struct ReviewedPlan {
    item: Item,
    lane: LaneKey,
    plan: Plan,
    limits: Vec<CreationLimit>,
}

pub(super) struct PlanReviews {
    transport: Transport,
    host: Host,
    /// Each set of webhooks has its own concurrency limit, so that a webhook that hangs delays only what it reviews.
    lanes: BTreeMap<LaneKey, Lane>,
    refused: BTreeMap<Item, Refused>,
}

#[derive(Default)]
struct Lane {
    running: usize,
    waiting: VecDeque<Item>,
    /// The same items, for look-up.
    is_waiting: BTreeSet<Item>,
    /// The items that were woken last. They keep their place if others take the room first.
    woken: Vec<Item>,
}

struct Refused {
    limits: Vec<CreationLimit>,
    times: u32,
    until: Time,
}

impl PlanReviews {
    pub(super) fn new(transport: Transport, host: Host) -> Self {
        Self {
            transport,
            host,
            lanes: BTreeMap::new(),
            refused: BTreeMap::new(),
        }
    }

    /// How many plans are under review.
    pub(super) fn running(&self) -> usize {
        self.lanes.values().map(|lane| lane.running).sum()
    }

    /// Lets the item's controller decide.
    pub(super) fn decide(&mut self, snapshot: &Snapshot, item: &Item, now: Time) -> Decided {
        let controller = CONTROLLERS[item.controller];
        // The second test is for a wall clock that was set back.
        let refused = self
            .refused
            .get(item)
            .filter(|refused| now < refused.until && refused.until <= now.plus(BACKOFF.longest()));
        let limits = refused.map(|refused| refused.limits.clone()).unwrap_or_default();
        let plan = if let Some(refused) = refused {
            let mut plan = controller.decide(&snapshot.with_creation_limits(&limits), &item.key, now);
            plan.requeue_at(refused.until);
            plan
        } else {
            controller.decide(snapshot, &item.key, now)
        };
        let Some(lane_key) = lane_of(snapshot, &plan) else {
            if limits.is_empty() {
                self.refused.remove(item);
            }
            return Decided::Ready(plan);
        };
        let lane = self.lanes.entry(lane_key.clone()).or_default();
        if lane.running == PLANS_PER_LANE_MAX {
            if lane.is_waiting.insert(item.clone()) {
                let place = if lane.woken.contains(item) {
                    0
                } else {
                    lane.waiting.len()
                };
                lane.waiting.insert(place, item.clone());
            }
            return Decided::Ready(Plan {
                requeue_at: plan.requeue_at,
                ..Plan::default()
            });
        }
        lane.running += 1;
        lane.woken.retain(|woken| woken != item);
        let mut decision = Decision {
            controller,
            key: item.key.clone(),
            snapshot: SharedValue::new(snapshot.clone()),
            now,
            limits,
        };
        let (item, transport, host) = (item.clone(), self.transport.clone(), self.host.clone());
        // A task of its own, because the monitor of the nodes runs in the driver's task.
        let task = AbortOnDropHandle::new(bosun_host::spawn(async move {
            let plan = decision.review(plan, &transport, &host).await;
            ReviewedPlan {
                item,
                lane: lane_key,
                plan,
                limits: decision.limits,
            }
        }));
        Decided::InReview(Box::pin(async {
            match task.await.map_err(JoinError::try_into_panic) {
                Ok(reviewed) => reviewed,
                Err(Ok(panic)) => std::panic::resume_unwind(panic),
                // The runtime shuts down.
                Err(Err(_)) => std::future::pending().await,
            }
        }))
    }

    /// Ends a review, and returns the plan to propose. `snapshot` is the present state.
    pub(super) fn finish(&mut self, reviewed: ReviewedPlan, snapshot: &Snapshot, now: Time) -> (Item, Plan) {
        let ReviewedPlan {
            item,
            lane,
            mut plan,
            mut limits,
        } = reviewed;
        if let Some(lane) = self.lanes.get_mut(&lane) {
            lane.running -= 1;
        }
        if is_outdated(&item, &plan, snapshot, now) {
            plan = Plan::default();
            plan.requeue_at(now);
            return (item, plan);
        }
        let times = self
            .refused
            .remove(&item)
            .map_or(1, |refused| refused.times.saturating_add(1));
        // After a plan that has created a part, the next decision asks again.
        limits.retain(|limit| !plan.writes.iter().any(|write| write.creates(limit.kind)));
        if !limits.is_empty() {
            let until = now.plus(BACKOFF.after(times));
            plan.requeue_at(until);
            self.refused
                .insert(item.clone(), Refused { limits, times, until });
        }
        (item, plan)
    }

    /// Wakes the refused owners if a webhook or policy may now answer differently.
    pub(super) fn observe(&mut self, change: &Change, snapshot: &Snapshot, queue: &mut WorkQueue) {
        if !self.refused.is_empty() && review::may_change_answers(change, snapshot) {
            for item in std::mem::take(&mut self.refused).into_keys() {
                queue.enqueue(item.controller, item.key);
            }
        }
    }

    /// Wakes as many waiting items as their lanes have room for.
    pub(super) fn wake(&mut self, queue: &mut WorkQueue) {
        self.lanes.retain(|_, lane| {
            let room = (PLANS_PER_LANE_MAX - lane.running).min(lane.waiting.len());
            if room > 0 {
                lane.woken.clear();
            }
            for item in lane.waiting.drain(..room) {
                lane.woken.push(item.clone());
                lane.is_waiting.remove(&item);
                queue.enqueue(item.controller, item.key);
            }
            lane.running > 0 || !lane.waiting.is_empty()
        });
    }

    /// Whether [`Self::wake`] would wake an item.
    pub(super) fn can_wake(&self) -> bool {
        self.lanes
            .values()
            .any(|lane| lane.running < PLANS_PER_LANE_MAX && !lane.waiting.is_empty())
    }
}

/// Whether the controller now wants fewer new objects. No precondition notices a deadline that has passed during the review, or a Job
/// that was stopped or has used up its retries.
fn is_outdated(item: &Item, plan: &Plan, snapshot: &Snapshot, now: Time) -> bool {
    let wanted = CONTROLLERS[item.controller].decide(snapshot, &item.key, now);
    let count = |plan: &Plan, kind| plan.writes.iter().filter(|write| write.creates(kind)).count();
    REVIEWED
        .into_iter()
        .any(|kind| count(&wanted, kind) < count(plan, kind))
}

/// `None` if the plan needs no review. Its first and last new object stand for all.
fn lane_of(snapshot: &Snapshot, plan: &Plan) -> Option<LaneKey> {
    if !review::is_configured(snapshot) {
        return None;
    }
    let mut objects = plan.writes.iter().filter_map(|write| to_review(snapshot, write));
    let mut names = LaneKey::new();
    for object in [Some(objects.next()?), objects.next_back()].into_iter().flatten() {
        let mut request = Request::new(Operation::Create, object, Subject::default());
        request.object = json!({"metadata": {"labels": object.metadata().labels}});
        let matching = review::webhooks(snapshot)
            .into_iter()
            .filter(|webhook| request.version_for(snapshot, webhook).is_some());
        names.extend(matching.map(|webhook| webhook.name.to_owned()));
    }
    Some(names)
}
