//! Who gets the room in the quotas of a namespace. Pods that are not created yet have the order that they would have at full nodes: by
//! priority, then replacements, then by the time since which they are missing. The first pod or gang that does not fit reserves its room,
//! by the rules of [`crate::reservation`].
//!
//! An owner is in the line while it has lost pods or the condition `bosun.dev/OverQuota`. So every decision about an owner has to drop that
//! condition, unless [`grant`] still holds the owner back. Only the head of the line is read and woken, however many owners wait.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::iter::Peekable;

use bosun_core::admission::{pod_template, review};
use bosun_core::kinds::job::{self, gang};
use bosun_core::kinds::{pod, stateful_set};
use bosun_core::problems;
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::{Arrival, Change, Shortfall, Snapshot};
use bosun_proto::core_v1::{Pod, PodTemplateSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Key, Kind, Object, Resource, Time};

use super::pod_end::PodEnd;
use super::priority::Priority;
use super::quota_ledger::{self, QuotaLedger};
use super::reservation::STALL_SECONDS_MIN;

/// A waiting owner has to ask again at least this often. No change says that a loan begins, or wakes an owner behind the head of the line.
pub const RECHECK_SECONDS: i64 = STALL_SECONDS_MIN;
/// The line is read past reservations that lend their room, until there are this many.
const RESERVATIONS_MAX: usize = 16;
/// So many owners get room for new work at once, and each wakes the next ones. This limits the cost of a decision after a quota was raised.
const GRANTS_MAX: usize = 16;
/// The arrival of an owner that is not in the line yet.
const LAST: Arrival = (Some(Time::from_seconds(i64::MAX)), u64::MAX);

/// How many pods an owner may create now.
#[derive(Clone, Debug)]
pub struct Grant {
    /// The number of pods.
    pub count: usize,
    /// Why these are fewer than the owner wants. The text does not change with the usage.
    pub obstacle: Option<String>,
}

/// How many of the `wanted` pods of an admitted template the quotas allow. A gang gets all that it needs at once, or none.
pub fn grant(
    snapshot: &Snapshot,
    owner: &ObjectMeta,
    template: &PodTemplateSpec,
    wanted: usize,
    now: Time,
) -> Grant {
    let limited = limit(snapshot, owner, template, wanted, now).filter(|grant| grant.count < wanted);
    limited.unwrap_or(Grant {
        count: wanted,
        obstacle: None,
    })
}

/// The waiting owners of a kind that may go on after this change, in the order of the line.
pub fn woken_by(change: &Change, snapshot: &Snapshot, kind: Kind) -> Vec<Key> {
    let namespace = &change.key.namespace;
    if !snapshot.has_over_quota(kind, namespace) {
        return Vec::new();
    }
    // A pod that gives up its reservation will not start, so it will not leave its part of the quota either.
    let gives_up = matches!((&change.old, &change.new), (Some(Object::Pod(old)), Some(Object::Pod(new)))
        if pod::needs_node(new) && pod::nominated_node(old).is_some() && pod::nominated_node(new).is_none());
    let owners: Vec<&Object> = if change.key.kind == Kind::LimitRange || change.changes_quota() {
        // The conditions of all owners name the limits.
        snapshot
            .quota_lines(namespace)
            .into_iter()
            .flatten()
            .map(|(shortfall, ..)| shortfall.owner)
            .collect()
    } else if change.may_free_pod_quota()
        || change.was_over_quota()
        || change.may_cancel_replacements()
        || gives_up
    {
        let grants = share_out(snapshot, namespace, lines(snapshot, namespace), snapshot.time());
        grants.into_iter().map(|(owner, _)| owner).collect()
    } else {
        Vec::new()
    };
    owners
        .into_iter()
        .filter(|owner| owner.kind() == kind)
        .map(Object::key)
        .collect()
}

/// The owners in the line of a namespace, in its order. An owner may come several times.
pub(crate) fn in_order<'a>(snapshot: &'a Snapshot, namespace: &str) -> Vec<&'a Object> {
    let mut all: Vec<_> = lines(snapshot, namespace).into_iter().flatten().collect();
    all.sort_by_key(Demand::rank);
    all.into_iter().map(|demand| demand.owner).collect()
}

/// Missing pods of one owner that have one place in the line.
struct Demand<'a> {
    owner: &'a Object,
    priority: Priority,
    is_new_work: bool,
    arrival: Arrival,
    count: usize,
    /// The most pods that the owner would create now, for all its places together.
    most: usize,
    /// The fewest pods that are of use to the owner.
    together: usize,
    /// What one pod takes of each limit.
    each: ResourceAmounts,
    /// Deadlines say nothing here, because the pods may still have to wait for a node.
    end: PodEnd,
}

/// Demands in the order of their ranks, which count against the same limits.
type Line<'a> = Peekable<Box<dyn Iterator<Item = Demand<'a>> + 'a>>;

impl<'a> Demand<'a> {
    /// `most` pods like `sample`, at the end of the line.
    fn new(snapshot: &Snapshot, owner: &'a Object, sample: &Object, most: usize) -> Option<Self> {
        let pod = Pod::from_object(sample)?;
        let together = match owner {
            Object::Job(job) => gang::size(job)
                .saturating_sub(snapshot.shortfall(&job.metadata().uid).map_or(0, |it| it.active)),
            _ => 1,
        };
        Some(Self {
            owner,
            priority: Priority::of(snapshot, pod::spec(pod)),
            is_new_work: true,
            arrival: LAST,
            count: most,
            most,
            together: together.min(most).max(1),
            each: quota_ledger::taken_by(snapshot, sample),
            end: if pod::ends_by_itself(pod) {
                PodEnd::Eventually
            } else {
                PodEnd::Never
            },
        })
    }

    /// `None` if admission refuses the pods.
    fn of(snapshot: &Snapshot, shortfall: &Shortfall<'a>, most: usize) -> Option<Self> {
        let namespace = &shortfall.owner.metadata().namespace;
        let template = pod_template::admit(snapshot, namespace, shortfall.template).ok()?;
        Self::new(
            snapshot,
            shortfall.owner,
            &pod_template::sample(namespace, &template),
            most,
        )
    }

    fn rank(&self) -> (Reverse<Priority>, bool, Arrival) {
        (Reverse(self.priority), self.is_new_work, self.arrival)
    }

    /// The fewest further pods that are of use to the owner, after it was granted so many.
    fn needed_after(&self, granted: usize) -> usize {
        self.together.saturating_sub(granted).max(1)
    }

    /// Since when the owner waits for its next pod; `None` if it does not have the condition yet.
    fn waiting_since(&self, snapshot: &Snapshot) -> Option<Time> {
        match self.owner {
            Object::Job(job) => job::condition(job::status(job), job::OVER_QUOTA)?.last_probe_time,
            owner => Some(problems::uncreated_pods(snapshot, owner)?.since),
        }
    }
}

/// `None` if no quota limits the pods, or only their review can tell.
fn limit(
    snapshot: &Snapshot,
    owner: &ObjectMeta,
    template: &PodTemplateSpec,
    wanted: usize,
    now: Time,
) -> Option<Grant> {
    let namespace = owner.namespace.as_str();
    snapshot.list(Kind::ResourceQuota, Some(namespace)).next()?;
    let sample = pod_template::sample(namespace, template);
    let room = snapshot.quota_room(&sample)?;
    let own = Demand::new(snapshot, snapshot.by_uid(&owner.uid)?, &sample, wanted)?;
    let together = own.together;
    if room.count < together {
        // A webhook may lower the requests, so the owner must not wait for ever for room that its pods do not need.
        if review::may_mutate(snapshot, Kind::Pod, namespace)
            && (room.count_if_unused() < together || has_smaller_pod(snapshot, owner, &sample))
        {
            return None;
        }
        return Some(Grant {
            count: 0,
            obstacle: Some(room.message(together)),
        });
    }
    let mut lines = lines(snapshot, namespace);
    lines.push(line([own]));
    let grants = share_out(snapshot, namespace, lines, now).into_iter();
    let count: usize = grants
        .filter(|(to, _)| to.metadata().uid == owner.uid)
        .map(|(_, count)| count)
        .sum();
    let count = if count < together {
        0
    } else {
        count.min(room.count)
    };
    let obstacle = if count < room.count {
        format!(
            "exceeded quota: {}, whose room goes to work that is ahead in the queue",
            room.quota()
        )
    } else {
        room.message(together)
    };
    Some(Grant {
        count,
        obstacle: Some(obstacle),
    })
}

/// Whether the owner's first active pod takes less of some limit than `sample`.
fn has_smaller_pod(snapshot: &Snapshot, owner: &ObjectMeta, sample: &Object) -> bool {
    let first = snapshot
        .controlled_by::<Pod>(&owner.uid)
        .find(|found| pod::is_active(found));
    first.is_some_and(|first| {
        let taken = snapshot.quota_taken_by(&first.clone().into());
        taken
            .into_iter()
            .zip(snapshot.quota_taken_by(sample))
            .any(|(real, asked)| real < asked)
    })
}

fn lines<'a>(snapshot: &'a Snapshot, namespace: &str) -> Vec<Line<'a>> {
    let replacements = snapshot.losses(Some(namespace)).into_iter().filter_map(|loss| {
        // Some owners replace a pod only after its end. Until they ask, the pod itself holds their room.
        let count = if loss.is_over_quota {
            loss.unreplaced
        } else {
            loss.vacant
        };
        let demand = Demand::of(snapshot, &loss, Some(count).filter(|count| *count > 0)?)?;
        let arrival = (loss.owner.metadata().creation_timestamp, 0);
        Some(line([Demand {
            is_new_work: false,
            arrival,
            ..demand
        }]))
    });
    let new_work = snapshot.quota_lines(namespace).into_iter().map(|entries| {
        line(entries.filter_map(move |(shortfall, arrival, count)| {
            let most = match shortfall.owner {
                Object::StatefulSet(set) if stateful_set::is_ordered(stateful_set::spec(set)) => 1,
                _ => shortfall.missing,
            };
            Some(Demand {
                arrival,
                count,
                ..Demand::of(snapshot, &shortfall, most)?
            })
        }))
    });
    replacements.chain(new_work).collect()
}

fn line<'a>(demands: impl IntoIterator<Item = Demand<'a>, IntoIter: 'a>) -> Line<'a> {
    let boxed: Box<dyn Iterator<Item = Demand<'a>> + 'a> = Box::new(demands.into_iter());
    boxed.peekable()
}

/// Takes the demand whose turn it is, and says from which line.
fn next<'a>(lines: &mut [Line<'a>]) -> Option<(usize, Demand<'a>)> {
    let heads = lines.iter_mut().enumerate();
    let (_, number) = heads
        .filter_map(|(number, line)| Some((line.peek()?.rank(), number)))
        .min()?;
    Some((number, lines[number].next()?))
}

/// Gives the free room to the demands in their order: which owner gets how many pods.
fn share_out<'a>(
    snapshot: &Snapshot,
    namespace: &str,
    mut lines: Vec<Line<'a>>,
    now: Time,
) -> Vec<(&'a Object, usize)> {
    let mut ledger = QuotaLedger::new(snapshot, namespace, now);
    let mut grants = Vec::new();
    let mut totals = BTreeMap::new();
    let mut owners = 0;
    while owners < GRANTS_MAX
        && let Some((number, demand)) = next(&mut lines)
    {
        let total: &mut usize = totals.entry(&demand.owner.metadata().uid).or_default();
        let needed = demand.needed_after(*total);
        let wanted = demand.count.max(needed).min(demand.most.saturating_sub(*total));
        let count = ledger.fitting(&demand.each, demand.end).min(wanted);
        if count >= needed {
            owners += usize::from(demand.is_new_work && *total == 0);
            *total += count;
            grants.push((demand.owner, count));
            ledger.take(&demand.each, demand.end, count);
        }
        if count == wanted {
            continue;
        }
        // Only the first demand at a limit reserves, and only if there is room that others could take.
        let unreserved = ledger.unreserved(&demand.each, demand.end);
        if unreserved.iter().all(|left| *left >= 0) && unreserved.iter().any(|left| *left > 0) {
            let since = demand.waiting_since(snapshot).unwrap_or(now);
            ledger.reserve(&demand.each, demand.end, demand.needed_after(*total), since);
        }
        let is_used_up = ledger
            .unreserved(&demand.each, demand.end)
            .iter()
            .any(|left| *left <= 0);
        if is_used_up || ledger.count_reservations() >= RESERVATIONS_MAX {
            drop(lines.remove(number));
        }
    }
    grants
}
