//! How much of each ResourceQuota is used, and the precondition that no write exceeds one.
//!
//! The sums are an index, which every change updates. `status.used` only reports them, so a late or forged status lets nothing through.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::core_v1::{ResourceQuota, ResourceQuotaSpec};
use bosun_proto::{Key, Kind, Name, Object, Resource};

use super::history::Change;
use super::snapshot::Snapshot;
use super::write::Write;
use crate::kinds::pod;
use crate::kinds::problem::NEVER_FITS;
use crate::kinds::resource_names::{Quantities, nanos, quantity};
use crate::kinds::resource_quota::{self, Measure};

/// One ResourceQuota in the indexes. All amounts are in units of 10^-9.
#[derive(Clone, Debug)]
pub(super) struct QuotaUsage {
    name: Name,
    spec: Arc<ResourceQuotaSpec>,
    limits: Arc<[Limit]>,
    /// In the order of `limits`.
    used: Vec<i128>,
}

/// An entry of `spec.hard` that counts something.
#[derive(Debug)]
struct Limit {
    resource: String,
    measure: Measure,
    hard: i128,
}

impl QuotaUsage {
    fn unused(name: Name, spec: &ResourceQuotaSpec, entry_format: u32) -> Self {
        let limits = spec.hard.iter().filter_map(|(resource, hard)| {
            Some(Limit {
                resource: resource.clone(),
                measure: Measure::named(resource)?.in_format(entry_format),
                hard: nanos(hard),
            })
        });
        let limits: Arc<[Limit]> = limits.collect();
        Self {
            name,
            spec: Arc::new(spec.clone()),
            used: vec![0; limits.len()],
            limits,
        }
    }

    /// The position of each limit whose usage a change alters, and by how much.
    fn differences(&self, old: Option<&Object>, new: Option<&Object>) -> Vec<(usize, i128)> {
        let [old, new] =
            [old, new].map(|object| object.filter(|object| resource_quota::covers(&self.spec, object)));
        let of = |limit: &Limit, object: Option<&Object>| object.map_or(0, |object| limit.measure.of(object));
        let all = self.limits.iter().map(|limit| of(limit, new) - of(limit, old));
        all.enumerate()
            .filter(|(_, difference)| *difference != 0)
            .collect()
    }

    fn add(&mut self, differences: &[(usize, i128)]) {
        for (place, difference) in differences {
            self.used[*place] += difference;
        }
    }

    /// In the form of Kubernetes, by which programs recognise it. Conditions and Events leave out `used`, so that they stay the same.
    fn exceeded(&self, place: usize, requested: i128, used: Option<i128>) -> String {
        let Limit { resource, hard, .. } = &self.limits[place];
        let shown = |amount| format!("{resource}={}", quantity(resource, amount));
        let used = used
            .map(|used| format!(", used: {}", shown(used)))
            .unwrap_or_default();
        let never = if requested > *hard {
            format!("; this {NEVER_FITS}: ask for less, or have the quota raised")
        } else {
            String::new()
        };
        format!(
            "exceeded quota: {}, requested: {}{used}, limited: {}{never}",
            self.name,
            shown(requested),
            shown(*hard)
        )
    }
}

/// How many more copies of an object the tightest limit allows.
#[derive(Debug)]
pub struct QuotaRoom<'a> {
    /// The number of copies.
    pub count: usize,
    quota: &'a QuotaUsage,
    place: usize,
    each: i128,
}

impl QuotaRoom<'_> {
    /// The name of the quota.
    pub fn quota(&self) -> &str {
        &self.quota.name
    }

    /// The number of copies if nothing else used the quota.
    pub fn count_if_unused(&self) -> usize {
        usize::try_from(self.quota.limits[self.place].hard / self.each).unwrap_or(usize::MAX)
    }

    /// Says that so many copies do not fit. The text does not change with the usage.
    pub fn message(&self, copies: usize) -> String {
        let requested = self
            .each
            .saturating_mul(i128::try_from(copies).unwrap_or(i128::MAX));
        self.quota.exceeded(self.place, requested, None)
    }
}

impl Snapshot {
    fn quotas(&self, namespace: &str) -> impl Iterator<Item = &QuotaUsage> + use<'_> {
        self.index.quotas.values(Some(namespace))
    }

    /// The precondition of storing an object: says which quota has no room for what the object adds.
    pub(crate) fn quota_exceeded_by(&self, object: &Object) -> Option<String> {
        self.quotas(&object.metadata().namespace).find_map(|quota| {
            let mut differences = quota.differences(self.stored(object), Some(object)).into_iter();
            let (place, more) = differences
                .find(|(place, more)| *more > 0 && quota.used[*place] + more > quota.limits[*place].hard)?;
            Some(quota.exceeded(place, more, Some(quota.used[place])))
        })
    }

    /// Says which quota `apply` would reject a transaction for, if it writes each object once. The text does not change with the usage.
    pub fn exceeded_quota<'a>(&'a self, writes: impl IntoIterator<Item = &'a Write>) -> Option<String> {
        if self.index.quotas.is_empty() {
            return None;
        }
        let mut sums = BTreeMap::new();
        for write in writes {
            let (namespace, old, new) = match write {
                Write::Create(object) | Write::Replace { object, .. } => (
                    object.metadata().namespace.as_str(),
                    self.stored(object),
                    Some(object),
                ),
                Write::Delete { key, .. } => (&*key.namespace, self.get(key), None),
                Write::Bind { .. }
                | Write::Count(_)
                | Write::Progress(_)
                | Write::UseKey { .. }
                | Write::Expect { .. } => continue,
            };
            for quota in self.quotas(namespace) {
                for (place, more) in quota.differences(old, new) {
                    let sum = sums
                        .entry((namespace, &quota.name, place))
                        .or_insert(quota.used[place]);
                    *sum += more;
                    if more > 0 && *sum > quota.limits[place].hard {
                        return Some(quota.exceeded(place, more, None));
                    }
                }
            }
        }
        None
    }

    /// The room for new objects like this one; `None` if no quota limits them.
    pub fn quota_room(&self, object: &Object) -> Option<QuotaRoom<'_>> {
        let rooms = self.quotas(&object.metadata().namespace).flat_map(|quota| {
            quota
                .differences(None, Some(object))
                .into_iter()
                .map(move |(place, each)| {
                    let left = (quota.limits[place].hard - quota.used[place]).max(0);
                    QuotaRoom {
                        count: usize::try_from(left / each).unwrap_or(usize::MAX),
                        quota,
                        place,
                        each,
                    }
                })
        });
        rooms.min_by_key(|room| room.count)
    }

    /// What is left of each limit of each quota of a namespace.
    pub fn quota_left(&self, namespace: &str) -> Vec<i128> {
        let pairs = self
            .quotas(namespace)
            .flat_map(|quota| quota.limits.iter().zip(&quota.used));
        pairs.map(|(limit, used)| limit.hard - used).collect()
    }

    /// What an object takes of each limit, in the order of [`Self::quota_left`].
    pub fn quota_taken_by(&self, object: &Object) -> Vec<i128> {
        let amounts = self.quotas(&object.metadata().namespace).flat_map(|quota| {
            let is_covered = resource_quota::covers(&quota.spec, object);
            quota
                .limits
                .iter()
                .map(move |limit| if is_covered { limit.measure.of(object) } else { 0 })
        });
        amounts.collect()
    }

    /// What `status.used` of a quota has to say.
    pub fn quota_used(&self, key: &Key) -> Quantities {
        let quota = self.index.quotas.get(&key.namespace, &key.name);
        let pairs = quota
            .into_iter()
            .flat_map(|quota| quota.limits.iter().zip(&quota.used));
        pairs
            .map(|(limit, used)| (limit.resource.clone(), quantity(&limit.resource, *used)))
            .collect()
    }

    /// The quotas whose usage a change has altered.
    pub fn quotas_touched_by(&self, change: &Change) -> Vec<Key> {
        let namespace = &change.key.namespace;
        let touched = self.quotas(namespace).filter(|quota| {
            !quota
                .differences(change.old.as_ref(), change.new.as_ref())
                .is_empty()
        });
        touched
            .map(|quota| Key::new(Kind::ResourceQuota, namespace, &quota.name))
            .collect()
    }

    pub(super) fn update_quotas(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let all = self
            .quotas(&key.namespace)
            .map(|quota| (quota.name.clone(), quota.differences(old, new)));
        let touched: Vec<_> = all.filter(|(_, differences)| !differences.is_empty()).collect();
        for (name, differences) in touched {
            if let Some((_, _, quota)) = self.index.quotas.get_mut(&key.namespace, &name) {
                quota.add(&differences);
            }
        }
        if spec_of(old) == spec_of(new) {
            return;
        }
        let Some(spec) = spec_of(new) else {
            self.index.quotas.remove(&key.namespace, &key.name);
            return;
        };
        self.count_quota(key, spec, new);
    }

    /// Counts again by the rules of the present entry format.
    pub(super) fn recount_quotas(&mut self) {
        let quotas: Vec<Object> = self.list(Kind::ResourceQuota, None).cloned().collect();
        for quota in &quotas {
            if let Some(spec) = spec_of(Some(quota)) {
                self.count_quota(&quota.key(), spec, Some(quota));
            }
        }
    }

    fn count_quota(&mut self, key: &Key, spec: &ResourceQuotaSpec, new: Option<&Object>) {
        let mut quota = QuotaUsage::unused(key.name.clone(), spec, self.entry_format());
        let all = Kind::STORED
            .iter()
            .flat_map(|kind| self.list(*kind, Some(&key.namespace)));
        // A quota can count itself. It is stored already after a write, but not yet while a snapshot is read from disk.
        let others = all.filter(|object| object.kind() != key.kind || object.key() != *key);
        for object in others.chain(new) {
            quota.add(&quota.differences(None, Some(object)));
        }
        self.index.quotas.insert(&key.namespace, key.name.clone(), quota);
    }
}

impl Change {
    /// Whether a ResourceQuota was created or deleted, or has another spec.
    pub fn changes_quota(&self) -> bool {
        spec_of(self.old.as_ref()) != spec_of(self.new.as_ref())
    }

    /// Whether a pod has finished, is gone, or may have left a scope.
    pub fn may_free_pod_quota(&self) -> bool {
        match (&self.old, &self.new) {
            (Some(Object::Pod(_)), None) => true,
            (Some(Object::Pod(old)), Some(Object::Pod(new))) => {
                pod::is_finished(old) != pod::is_finished(new)
                    || pod::spec(old).active_deadline_seconds != pod::spec(new).active_deadline_seconds
            }
            _ => false,
        }
    }
}

fn spec_of(object: Option<&Object>) -> Option<&ResourceQuotaSpec> {
    Some(resource_quota::spec(ResourceQuota::from_object(object?)?))
}
