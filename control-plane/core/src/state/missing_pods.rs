//! An index of the pods that owners want and do not have: since when each is missing, and how many were lost.
//!
//! A loss counts from the change that ends the pod, so no other work gets the room before the owner's controller has acted. Servers may
//! differ in this index after a restart or an upgrade, so `apply` must not read it.

use std::sync::Arc;

use bosun_proto::apps_v1::StatefulSet;
use bosun_proto::core_v1::{Pod, PodTemplateSpec};
use bosun_proto::{Key, Kind, Name, Object, Resource, Time, log};
use imbl::{OrdMap, OrdSet};

use super::index::Uid;
use super::snapshot::Snapshot;
use super::wanted_pods::{QuotaClass, WantedPods};
use super::write::version_of;
use crate::kinds::{self, pod, stateful_set};

/// The missing pods of an owner have at most this many different arrivals. Further pods share the last one.
const ARRIVALS_MAX: usize = 16;

/// When pods began to be missing: a time in whole seconds, and a version of the state.
pub type Arrival = (Option<Time>, u64);

/// The pods that one owner lacks.
#[derive(Clone, Copy, Debug)]
pub struct Shortfall<'a> {
    /// A Job, ReplicaSet, StatefulSet or DaemonSet.
    pub owner: &'a Object,
    /// The template of its pods.
    pub template: &'a PodTemplateSpec,
    /// How many active pods it has.
    pub active: usize,
    /// How many more it has to create.
    pub missing: usize,
    /// How many pods it has lost whose replacements have no node yet.
    pub lost: usize,
    /// How many of these replacements are not created yet.
    pub unreplaced: usize,
    /// How many of the unreplaced pods have ended, and wait for no other pod of the owner.
    pub vacant: usize,
    /// Whether it waits for a quota.
    pub is_over_quota: bool,
}

/// Part of the indexes of the state.
#[derive(Clone, Debug, Default)]
pub(super) struct MissingPods {
    /// The owners that want pods, or have unfinished ones.
    owners: OrdMap<Uid, Arc<Owner>>,
    /// (namespace, owner that has lost pods)
    with_losses: OrdSet<(Name, Uid)>,
    /// By namespace. Has nothing empty.
    over_quota: OrdMap<Name, QuotaLines>,
}

type QuotaLines = OrdMap<Arc<QuotaClass>, OrdSet<(Arrival, Uid)>>;

#[derive(Clone, Debug, Default)]
struct Owner {
    /// Empty until the owner has wanted pods.
    namespace: Name,
    created: Option<Time>,
    wanted: WantedPods,
    /// Its unfinished pods, by [`Stage`].
    pods: [usize; 3],
    lost: usize,
    /// How many pods are missing since when, the oldest first.
    arrivals: Vec<(Arrival, usize)>,
    /// A gang has one arrival, because it needs all its pods at once.
    is_gang: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Also any active pod of a Job that is no gang: its loss does not count, so its bind need not cost a change.
    Waiting,
    Bound,
    Leaving,
}

impl Snapshot {
    /// What the owner with this uid lacks; `None` if it wants no pods and has none.
    pub fn shortfall(&self, uid: &str) -> Option<Shortfall<'_>> {
        self.shortfall_of(Uid::new(uid))
    }

    /// Whether the owner with this uid has lost pods.
    pub fn has_lost_pods(&self, uid: &str) -> bool {
        !self.index.missing.with_losses.is_empty() && self.shortfall(uid).is_some_and(|it| it.lost > 0)
    }

    /// The owners that have lost pods, in one namespace or in all.
    pub fn losses(&self, namespace: Option<&str>) -> Vec<Shortfall<'_>> {
        let all = self.index.missing.with_losses.iter();
        let selected = all.filter(|(of, _)| namespace.is_none_or(|namespace| of == namespace));
        selected.filter_map(|(_, uid)| self.shortfall_of(*uid)).collect()
    }

    /// Whether an owner of this kind waits for a quota of the namespace.
    pub fn has_over_quota(&self, kind: Kind, namespace: &str) -> bool {
        let lines = self.index.missing.over_quota.get(namespace);
        lines.is_some_and(|lines| lines.keys().any(|class| class.kind == kind))
    }

    /// The missing pods that wait for the quotas of a namespace, with their arrival and number. Each line is in the order of arrival. Its pods
    /// have one priority, and count against the same limits.
    pub fn quota_lines(
        &self,
        namespace: &str,
    ) -> Vec<impl Iterator<Item = (Shortfall<'_>, Arrival, usize)> + use<'_>> {
        let missing = &self.index.missing;
        let entry = move |&(arrival, uid): &(Arrival, Uid)| {
            let (_, count) = missing
                .owners
                .get(&uid)?
                .arrivals
                .iter()
                .find(|(at, _)| *at == arrival)?;
            Some((self.shortfall_of(uid)?, arrival, *count))
        };
        let lines = missing
            .over_quota
            .get(namespace)
            .into_iter()
            .flat_map(OrdMap::values);
        lines.map(|line| line.iter().filter_map(entry)).collect()
    }

    pub(super) fn lost_pods_to_wire(&self) -> Vec<log::LostPods> {
        let to_wire = |shortfall: Shortfall<'_>| log::LostPods {
            owner_uid: shortfall.owner.metadata().uid.clone(),
            count: shortfall.lost as u64,
        };
        self.losses(None).into_iter().map(to_wire).collect()
    }

    /// Whether a pod is missing whose predecessors are all ready.
    fn lacks_next_pod(&self, set: &StatefulSet) -> bool {
        let metadata = set.metadata();
        let names = stateful_set::ordinals(stateful_set::spec(set))
            .map(|ordinal| stateful_set::identity::pod_name(&metadata.name, ordinal));
        let mut pods = names.map(|name| {
            self.find::<Pod>(&metadata.namespace, &name)
                .filter(|pod| !pod::is_finished(pod))
        });
        matches!(
            pods.find(|pod| !pod.is_some_and(|pod| pod::is_ready(pod))),
            Some(None)
        )
    }

    fn shortfall_of(&self, uid: Uid) -> Option<Shortfall<'_>> {
        let entry = self.index.missing.owners.get(&uid)?;
        let owner = self.get(self.index.by_uid.get(&uid)?)?;
        let [waiting, _, leaving] = entry.pods;
        Some(Shortfall {
            owner,
            template: kinds::template(owner)?,
            active: entry.active(),
            missing: entry.missing(),
            lost: entry.lost,
            unreplaced: entry.lost.saturating_sub(waiting),
            vacant: match (entry.lost.saturating_sub(waiting + leaving), owner) {
                (1.., Object::StatefulSet(set)) if stateful_set::is_ordered(stateful_set::spec(set)) => {
                    usize::from(self.lacks_next_pod(set))
                }
                (vacant, _) => vacant,
            },
            is_over_quota: entry.wanted.quota_class.is_some(),
        })
    }
}

impl MissingPods {
    /// `version` is that of the state. The objects of a state that is read from disk may come in any order.
    pub(super) fn update(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>, version: u64) {
        if key.kind == Kind::Pod {
            let [old, new] = [old, new].map(|object| object.and_then(Pod::from_object).map(AsRef::as_ref));
            return self.update_pod(key, old, new, version);
        }
        let wanted = WantedPods::of(new);
        let Some(object) = new.or(old).filter(|_| wanted != WantedPods::of(old)) else {
            return;
        };
        let metadata = object.metadata();
        let arrival = (
            old.and_then(|_| self.last_arrival(&key.namespace)),
            version_of(object),
        );
        self.change(&metadata.uid, arrival, |owner| {
            owner.namespace.clone_from(&key.namespace);
            owner.created = metadata.creation_timestamp;
            owner.is_gang = key.kind == Kind::Job && wanted.replaces_first;
            owner.wanted = wanted;
        });
    }

    pub(super) fn restore_losses(&mut self, losses: &[log::LostPods]) {
        for lost in losses {
            let count = usize::try_from(lost.count).unwrap_or(0);
            self.change(&lost.owner_uid, Arrival::default(), |owner| owner.lost = count);
        }
    }

    fn update_pod(&mut self, key: &Key, old: Option<&Pod>, new: Option<&Pod>, version: u64) {
        let (was, is) = (old.and_then(stage), new.and_then(stage));
        if was == is {
            return;
        }
        let has_succeeded = new
            .is_some_and(|new| pod::ends_by_itself(new) && pod::status(new).phase == pod::phase::SUCCEEDED);
        let arrival = (self.last_arrival(&key.namespace), version);
        let (left, joined) = (was.map(|(uid, _)| uid), is.map(|(uid, _)| uid));
        for uid in left.into_iter().chain(joined.filter(|_| joined != left)) {
            self.change(uid, arrival, |owner| {
                if let Some((_, stage)) = was.filter(|(of, _)| *of == uid) {
                    owner.pods[stage as usize] -= 1;
                    owner.lost +=
                        usize::from(stage == Stage::Bound && !has_succeeded && owner.wanted.replaces_first);
                }
                if let Some((_, stage)) = is.filter(|(of, _)| *of == uid) {
                    owner.pods[stage as usize] += 1;
                    owner.lost = owner.lost.saturating_sub(usize::from(stage == Stage::Bound));
                }
            });
        }
    }

    /// The time that puts a missing pod behind all that wait for the quotas of the namespace.
    fn last_arrival(&self, namespace: &str) -> Option<Time> {
        let last = self
            .over_quota
            .get(namespace)?
            .values()
            .filter_map(OrdSet::get_max);
        last.filter_map(|((time, _), _)| *time).max()
    }

    /// Changes an owner, and all that follows from it. Pods that are missing because of the change get this arrival.
    fn change(&mut self, uid: &str, arrival: Arrival, change: impl FnOnce(&mut Owner)) {
        let uid = Uid::new(uid);
        let owner = Arc::make_mut(self.owners.entry(uid).or_default());
        if let Some(class) = &owner.wanted.quota_class
            && let Some(lines) = self.over_quota.get_mut(&owner.namespace)
            && let Some(line) = lines.get_mut(class)
        {
            for (arrival, _) in &owner.arrivals {
                line.remove(&(*arrival, uid));
            }
            if line.is_empty() {
                lines.remove(class);
            }
            if lines.is_empty() {
                self.over_quota.remove(&owner.namespace);
            }
        }
        let (active, lost) = (owner.active(), owner.lost);
        change(owner);
        owner.lost = owner.lost.min(
            owner
                .wanted
                .count
                .saturating_sub(owner.pods[Stage::Bound as usize]),
        );
        owner.update_arrivals(active, arrival);
        if let Some(class) = &owner.wanted.quota_class {
            let lines = self.over_quota.entry(owner.namespace.clone()).or_default();
            let line = lines.entry(Arc::clone(class)).or_default();
            line.extend(owner.arrivals.iter().map(|(arrival, _)| (*arrival, uid)));
        }
        match (lost, owner.lost) {
            (0, 1..) => drop(self.with_losses.insert((owner.namespace.clone(), uid))),
            (1.., 0) => drop(self.with_losses.remove(&(owner.namespace.clone(), uid))),
            _ => {}
        }
        if owner.wanted.count == 0 && owner.pods == [0; 3] {
            self.owners.remove(&uid);
        }
    }
}

impl Owner {
    fn active(&self) -> usize {
        self.pods[Stage::Waiting as usize] + self.pods[Stage::Bound as usize]
    }

    /// An owner that waits for a quota lacks a pod, even if that is a second one for a node of a DaemonSet.
    fn missing(&self) -> usize {
        let least = usize::from(self.wanted.quota_class.is_some());
        self.wanted.count.saturating_sub(self.active()).max(least)
    }

    /// A new pod takes the first arrival. Pods that are no longer wanted give up the last ones.
    fn update_arrivals(&mut self, active_before: usize, (time, version): Arrival) {
        if self.active() > active_before
            && let Some((_, count)) = self.arrivals.first_mut()
        {
            *count -= 1;
        }
        let mut left = self.missing();
        self.arrivals.retain_mut(|(_, count)| {
            *count = left.min(*count);
            left -= *count;
            *count > 0
        });
        let is_full = self.is_gang || self.arrivals.len() == ARRIVALS_MAX;
        if let Some((_, count)) = self.arrivals.last_mut().filter(|_| is_full) {
            *count += left;
        } else if left > 0 {
            self.arrivals.push(((time.max(self.created), version), left));
        }
    }
}

/// The uid of an unfinished pod's controller, and how far the pod is.
fn stage(pod: &Pod) -> Option<(&str, Stage)> {
    let owner = kinds::controller_of(pod.metadata()).filter(|_| !pod::is_finished(pod))?;
    let stage = if pod::is_terminating(pod) || pod::evicted_at(pod).is_some() {
        Stage::Leaving
    } else if pod::spec(pod).node_name.is_empty()
        || (owner.kind == "Job" && pod::spec(pod).scheduling_group.is_none())
    {
        Stage::Waiting
    } else {
        Stage::Bound
    };
    Some((&owner.uid, stage))
}
