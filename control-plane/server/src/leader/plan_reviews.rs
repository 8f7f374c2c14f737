//! Which plans are under review, which wait for their turn, and which owners were refused a moment ago.
//!
//! A review only returns a plan, and the driver proposes it. So no plan outlives its term: the preconditions of a Job's plan would not
//! notice that another leader has created the same number of pods.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bosun_controllers::queue::{Item, WorkQueue};
use bosun_controllers::{CONTROLLERS, webhook_backends};
use bosun_core::access::rbac::Subject;
use bosun_core::admission::review::{self, Operation, Request};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, CreationLimit, DeletionLimit, Snapshot};
use bosun_host::Host;
use bosun_proto::{Backoff, Object, Time};
use futures::future::BoxFuture;
use serde_json::json;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use super::review_deletions;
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
/// Gives the pods of webhooks their own lanes, so that they do not queue behind the plans that wait for them. No webhook has this name.
const BACKENDS_LANE: &str = "";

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
    result: ReviewResult,
}

enum ReviewResult {
    Creations(Plan, Vec<CreationLimit>),
    Deletions(DeletionLimit),
}

pub(super) struct PlanReviews {
    transport: Transport,
    host: Host,
    /// Each set of webhooks has its own concurrency limit, so that a webhook that hangs delays only what it reviews.
    lanes: BTreeMap<LaneKey, Lane>,
    refused: BTreeMap<Item, Refused>,
    deletions: BTreeMap<Item, ReviewedDeletions>,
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

#[derive(Default)]
struct ReviewedDeletions {
    limit: Arc<DeletionLimit>,
    /// How many reviews in a row have led to no deletion.
    times: u32,
    /// When to review again; `None` until a decision has used the result.
    until: Option<Time>,
}

impl Lane {
    /// Counts the item's review as running. False if the item has to wait for its turn instead.
    fn enter(&mut self, item: &Item) -> bool {
        if self.running < PLANS_PER_LANE_MAX {
            self.running += 1;
            self.woken.retain(|woken| woken != item);
            return true;
        }
        if self.is_waiting.insert(item.clone()) {
            let place = if self.woken.contains(item) {
                0
            } else {
                self.waiting.len()
            };
            self.waiting.insert(place, item.clone());
        }
        false
    }
}

impl PlanReviews {
    pub(super) fn new(transport: Transport, host: Host) -> Self {
        Self {
            transport,
            host,
            lanes: BTreeMap::new(),
            refused: BTreeMap::new(),
            deletions: BTreeMap::new(),
        }
    }

    /// How many plans are under review.
    pub(super) fn running(&self) -> usize {
        self.lanes.values().map(|lane| lane.running).sum()
    }

    /// Lets the item's controller decide. Its deletions are reviewed first, because its new objects may depend on them.
    pub(super) fn decide(&mut self, snapshot: &Snapshot, item: &Item, now: Time) -> Decided {
        let controller = CONTROLLERS[item.controller];
        if !review::is_configured(snapshot) {
            self.refused.remove(item);
            self.deletions.remove(item);
            return Decided::Ready(controller.decide(snapshot, &item.key, now));
        }
        let reviewed = self.deletions.get(item);
        let limit = reviewed.map(|reviewed| Arc::clone(&reviewed.limit));
        if !reviewed.is_some_and(|reviewed| reviewed.until.is_none_or(|until| stands(until, now))) {
            let (plan, limits) = self.plan(snapshot, item, now);
            let wanted = review_deletions::wanted(snapshot, controller, &plan);
            let Some(lane) = lane_of(snapshot, wanted.iter().cloned()) else {
                self.deletions.remove(item);
                return self.review_creations(snapshot, item, plan, limits, now);
            };
            if self.lanes.entry(lane.clone()).or_default().enter(item) {
                let transport = self.transport.clone();
                let snapshot = SharedValue::new(snapshot.clone());
                let review = async move {
                    ReviewResult::Deletions(review_deletions::review(&transport, &snapshot, &wanted).await)
                };
                return start(item, lane, Box::pin(review));
            }
            // The controller does its other work while the deletions wait for their turn.
        }
        let limited = snapshot.with_deletion_limit(limit.unwrap_or_default());
        let (plan, limits) = self.plan(&limited, item, now);
        self.review_creations(&limited, item, plan, limits, now)
    }

    /// The item's plan, and the refusals of new objects that still stand for it.
    fn plan(&self, snapshot: &Snapshot, item: &Item, now: Time) -> (Plan, Vec<CreationLimit>) {
        let controller = CONTROLLERS[item.controller];
        let Some(refused) = self
            .refused
            .get(item)
            .filter(|refused| stands(refused.until, now))
        else {
            return (controller.decide(snapshot, &item.key, now), Vec::new());
        };
        let mut plan = controller.decide(&snapshot.with_creation_limits(&refused.limits), &item.key, now);
        plan.requeue_at(refused.until);
        (plan, refused.limits.clone())
    }

    fn review_creations(
        &mut self,
        snapshot: &Snapshot,
        item: &Item,
        mut plan: Plan,
        limits: Vec<CreationLimit>,
        now: Time,
    ) -> Decided {
        let mut objects = plan.writes.iter().filter_map(|write| to_review(snapshot, write));
        // The first and the last new object stand for all.
        let ends = [objects.next().cloned(), objects.next_back().cloned()];
        let wanted = ends
            .into_iter()
            .flatten()
            .map(|new| (Request::new(Operation::Create, &new, Subject::default()), new));
        let Some(lane) = lane_of(snapshot, wanted) else {
            if limits.is_empty() {
                self.refused.remove(item);
            }
            self.follow_up_deletions(snapshot, item, &mut plan, now);
            return Decided::Ready(plan);
        };
        if !self.lanes.entry(lane.clone()).or_default().enter(item) {
            return Decided::Ready(Plan {
                requeue_at: plan.requeue_at,
                ..Plan::default()
            });
        }
        let mut decision = Decision {
            controller: CONTROLLERS[item.controller],
            key: item.key.clone(),
            snapshot: SharedValue::new(snapshot.clone()),
            now,
            limits,
        };
        let transport = self.transport.clone();
        let host = self.host.clone();
        let review = async move {
            let plan = decision.review(plan, &transport, &host).await;
            ReviewResult::Creations(plan, decision.limits)
        };
        start(item, lane, Box::pin(review))
    }

    /// Adds the reason of a refused deletion to a final plan, and the time of the next review: at once if the plan deletes something,
    /// else after a back-off.
    fn follow_up_deletions(&mut self, snapshot: &Snapshot, item: &Item, plan: &mut Plan, now: Time) {
        let controller = CONTROLLERS[item.controller];
        let Some(reviewed) = self.deletions.get_mut(item) else {
            return;
        };
        if let (None, Some(reason), Some(owner)) =
            (reviewed.until, &reviewed.limit.reason, snapshot.get(&item.key))
        {
            plan.warn(&item.key, &owner.metadata().uid, "FailedDelete", reason.as_str());
            plan.drop_last_note_if_recorded(snapshot, controller.name());
        }
        if review_deletions::wanted(snapshot, controller, plan).is_empty() {
            let until = *reviewed
                .until
                .get_or_insert(now.plus(BACKOFF.after(reviewed.times)));
            // The time may have passed while the item waited.
            plan.requeue_at(if stands(until, now) {
                until
            } else {
                now.plus(BACKOFF.longest())
            });
        } else {
            self.deletions.remove(item);
            plan.requeue_at(now);
        }
    }

    /// Ends a review, and returns the plan to propose. `snapshot` is the present state.
    pub(super) fn finish(&mut self, reviewed: ReviewedPlan, snapshot: &Snapshot, now: Time) -> (Item, Plan) {
        let ReviewedPlan { item, lane, result } = reviewed;
        if let Some(lane) = self.lanes.get_mut(&lane) {
            lane.running -= 1;
        }
        let decide_again = Plan {
            requeue_at: Some(now),
            ..Plan::default()
        };
        let (mut plan, mut limits) = match result {
            ReviewResult::Creations(plan, limits) => (plan, limits),
            ReviewResult::Deletions(limit) => {
                let reviewed = self.deletions.entry(item.clone()).or_default();
                reviewed.limit = Arc::new(limit);
                reviewed.times = reviewed.times.saturating_add(1);
                reviewed.until = None;
                return (item, decide_again);
            }
        };
        let limited = self
            .deletions
            .get(&item)
            .map(|reviewed| snapshot.with_deletion_limit(Arc::clone(&reviewed.limit)));
        if is_outdated(&item, &plan, limited.as_ref().unwrap_or(snapshot), now) {
            return (item, decide_again);
        }
        self.follow_up_deletions(snapshot, &item, &mut plan, now);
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
        let has_results = !self.refused.is_empty() || !self.deletions.is_empty();
        if has_results && review::may_change_answers(change, snapshot) {
            let deletions = std::mem::take(&mut self.deletions).into_keys();
            for item in std::mem::take(&mut self.refused).into_keys().chain(deletions) {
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

/// Whether a refusal still stands. The second test is for a wall clock that was set back.
fn stands(until: Time, now: Time) -> bool {
    now < until && until <= now.plus(BACKOFF.longest())
}

/// Runs a review in a task of its own, because the monitor of the nodes runs in the driver's task.
fn start(item: &Item, lane: LaneKey, review: BoxFuture<'static, ReviewResult>) -> Decided {
    let item = item.clone();
    let task = AbortOnDropHandle::new(bosun_host::spawn(review));
    Decided::InReview(Box::pin(async move {
        match task.await.map_err(JoinError::try_into_panic) {
            Ok(result) => ReviewedPlan { item, lane, result },
            Err(Ok(panic)) => std::panic::resume_unwind(panic),
            // The runtime shuts down.
            Err(Err(_)) => std::future::pending().await,
        }
    }))
}

/// `None` if there is nothing to review.
fn lane_of(snapshot: &Snapshot, wanted: impl Iterator<Item = (Request, Object)>) -> Option<LaneKey> {
    let mut lane = None;
    for (mut request, object) in wanted {
        let names: &mut LaneKey = lane.get_or_insert_default();
        request.object = json!({"metadata": {"labels": object.metadata().labels}});
        let matching = review::webhooks(snapshot)
            .into_iter()
            .filter(|webhook| request.version_for(snapshot, webhook).is_some());
        names.extend(matching.map(|webhook| webhook.name.to_owned()));
        if matches!(&object, Object::Pod(pod) if webhook_backends::serves_webhook(snapshot, pod)) {
            names.insert(BACKENDS_LANE.to_owned());
        }
    }
    lane
}
