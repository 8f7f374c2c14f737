//! Who uses what, who waits, in which order and why: for `bosun queue` and the web page.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_core::kinds::{self, job, pod, problem};
use bosun_core::problems;
use bosun_core::resource_amounts::{NO_AMOUNTS, ResourceAmounts};
use bosun_core::state::{Backlog, BacklogPart, Snapshot};
use bosun_proto::core_v1::{Namespace, Pod};
use bosun_proto::scalars::Amount;
use bosun_proto::{Kind, Object, Resource};
use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::fair_queue::{FairQueue, Lookahead};
use super::filters::INSUFFICIENT;
use super::standing::Standings;
use super::{dominant_share, quota_line};

/// A report lists this many entries, and counts the others.
const ENTRIES_MAX: usize = 500;
/// A reason names this many reserved nodes, and counts the others.
const NAMED_NODES_MAX: usize = 5;
/// The kinds that create pods.
const OWNERS: [Kind; 5] = [
    Kind::Job,
    Kind::ReplicaSet,
    Kind::ReplicationController,
    Kind::StatefulSet,
    Kind::DaemonSet,
];

/// The queue of the cluster, or the part of one namespace.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueReport {
    /// The namespaces that run pods or wait, by name.
    pub namespaces: Vec<NamespaceShare>,
    /// In the order of their turns.
    pub waiting: Vec<QueueEntry>,
    /// How many entries are left out.
    pub omitted: usize,
}

/// What a namespace holds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NamespaceShare {
    /// Its name.
    pub name: String,
    /// Its weight.
    pub weight: u16,
    /// Its dominant share, in percent of the cluster.
    pub share_percent: f64,
    /// The resource of that share; empty if it runs no pod.
    pub dominant_resource: String,
    /// The requests of its unfinished pods that have a node.
    pub requests: BTreeMap<String, String>,
    /// How many pods these are.
    pub running_pods: usize,
    /// How many of its pods have no node.
    pub waiting_pods: usize,
}

/// The waiting pods of one controller, a single pod, or an owner that cannot create its pods.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueEntry {
    /// Its position among the entries of all namespaces, from 1; `None` if it waits for something other than room on a node or in a quota.
    pub position: Option<usize>,
    /// The namespace of the object.
    pub namespace: String,
    /// The kind of the object.
    pub kind: String,
    /// The name of the object.
    pub name: String,
    /// How many pods wait; 0 if they are not created yet.
    pub pods: usize,
    /// The requests of its first pod.
    pub requests: BTreeMap<String, String>,
    /// Since when it waits, as in RFC 3339.
    pub since: String,
    /// Why it waits.
    pub reason: String,
}

/// Pods with one owner.
struct Waiting<'a> {
    first: &'a Arc<Pod>,
    pods: usize,
    reserved: BTreeSet<&'a str>,
}

impl QueueReport {
    /// The report for one namespace, which names nothing of the others; or for all, if `namespace` is empty.
    pub fn of(snapshot: &Snapshot, namespace: &str) -> Self {
        let is_shown = |name: &str| namespace.is_empty() || name == namespace;
        let in_order = in_order(snapshot);
        let mut turns = in_order.iter().filter(|it| pod::needs_node(it.first)).count();
        let shown = in_order
            .iter()
            .zip(1..)
            .filter(|(it, _)| is_shown(&it.first.metadata().namespace));
        let mut batch = Batch::new(snapshot, snapshot.time());
        let mut waiting = Vec::new();
        for (pods, position) in shown {
            let mut entry = entry(pods, position);
            let may_be_hopeless =
                entry.position.is_some() && pods.reserved.is_empty() && entry.reason.contains(INSUFFICIENT);
            if may_be_hopeless && waiting.len() < ENTRIES_MAX && !batch.will_fit(pods.first) {
                entry
                    .reason
                    .push_str(" It would not fit even after all pods have ended that are expected to end.");
            }
            waiting.push(entry);
        }
        let capacity = dominant_share::capacity(snapshot);
        let mut namespaces = Vec::new();
        for name in snapshot
            .all::<Namespace>(None)
            .map(|found| found.metadata().name.as_str())
        {
            let mut listed = BTreeSet::new();
            let in_line = quota_line::in_order(snapshot, name).into_iter();
            let in_line = in_line.filter(|&owner| listed.insert(&owner.metadata().uid));
            let mut entries: Vec<_> = in_line
                .filter_map(|owner| without_pods(snapshot, owner))
                .collect();
            for entry in &mut entries {
                turns += 1;
                entry.position = Some(turns);
            }
            if !is_shown(name) {
                continue;
            }
            let others = OWNERS
                .into_iter()
                .flat_map(|kind| snapshot.list(kind, Some(name)));
            let others = others.filter(|owner| !listed.contains(&owner.metadata().uid));
            entries.extend(others.filter_map(|owner| without_pods(snapshot, owner)));
            let share = share_of(snapshot, name, &capacity);
            if share.running_pods + share.waiting_pods + entries.len() > 0 {
                namespaces.push(share);
            }
            waiting.extend(entries);
        }
        waiting.sort_by_key(|entry| entry.position.unwrap_or(usize::MAX));
        let omitted = waiting.len().saturating_sub(ENTRIES_MAX);
        waiting.truncate(ENTRIES_MAX);
        Self {
            namespaces,
            waiting,
            omitted,
        }
    }
}

/// The order in which the owners would get a node if there was room for all, and no pod ended.
fn in_order<'a>(snapshot: &'a Snapshot) -> Vec<Waiting<'a>> {
    let (mut order, mut positions) = (Vec::new(), BTreeMap::new());
    let mut add = |pod: &'a Arc<Pod>| {
        let key = (&pod.metadata().namespace, owner(pod), pod::needs_node(pod));
        let position = *positions.entry(key).or_insert(order.len());
        if position == order.len() {
            order.push(Waiting {
                first: pod,
                pods: 0,
                reserved: BTreeSet::new(),
            });
        }
        let waiting: &mut Waiting<'a> = &mut order[position];
        waiting.pods += 1;
        waiting.reserved.extend(pod::nominated_node(pod));
    };
    let mut queue = FairQueue::new(
        snapshot,
        &Standings::new(snapshot),
        Vec::new(),
        Lookahead {
            asked_by: 0,
            misses_max: usize::MAX,
        },
    );
    while let Some(candidate) = queue.next() {
        add(candidate.pod);
        queue.charge(candidate.pod);
    }
    let held = snapshot
        .backlogs()
        .values()
        .flat_map(|backlog| backlog.pods(BacklogPart::Held));
    held.filter(|pod| pod::is_active(pod)).for_each(add);
    order
}

/// The kind and name of the pod's controller, or its own.
fn owner(pod: &Pod) -> (&str, &str) {
    let controller = kinds::controller_of(pod.metadata());
    controller.map_or(("Pod", &pod.metadata().name), |owner| (&owner.kind, &owner.name))
}

fn entry(waiting: &Waiting<'_>, position: usize) -> QueueEntry {
    let (pod, (kind, name)) = (waiting.first, owner(waiting.first));
    QueueEntry {
        position: pod::needs_node(pod).then_some(position),
        namespace: pod.metadata().namespace.clone(),
        kind: kind.to_owned(),
        name: name.to_owned(),
        pods: waiting.pods,
        requests: quantities(&ResourceAmounts::of_pod(pod::spec(pod))),
        since: pod.metadata().creation_timestamp.unwrap_or_default().to_string(),
        reason: reason(waiting),
    }
}

fn reason(waiting: &Waiting<'_>) -> String {
    let problem = problem::of_pod(waiting.first);
    let message = problem
        .as_ref()
        .map_or("The scheduler has not tried it yet.", |it| &it.message);
    let named: Vec<_> = waiting.reserved.iter().copied().take(NAMED_NODES_MAX).collect();
    match waiting.reserved.len() - named.len() {
        0 if named.is_empty() => message.to_owned(),
        0 => format!("Has reserved room on {}. {message}", named.join(", ")),
        more => format!(
            "Has reserved room on {} and {more} more. {message}",
            named.join(", ")
        ),
    }
}

/// The entry of an owner that cannot create its pods, or of a Job that waits for other Jobs.
fn without_pods(snapshot: &Snapshot, owner: &Object) -> Option<QueueEntry> {
    let metadata = owner.metadata();
    let (reason, since) = match (problems::uncreated_pods(snapshot, owner), owner) {
        (Some(problem), _) => (problem.message, problem.since),
        (None, Object::Job(job)) if job::is_waiting(job) => {
            let said = job::condition(job::status(job), job::WAITING)?;
            (said.message.clone(), said.last_transition_time?)
        }
        _ => return None,
    };
    let template = match owner {
        Object::Job(job) => job::spec(job).template.as_ref()?,
        _ => snapshot.shortfall(&metadata.uid)?.template,
    };
    Some(QueueEntry {
        namespace: metadata.namespace.clone(),
        kind: owner.kind().info().kind.to_owned(),
        name: metadata.name.clone(),
        requests: quantities(&ResourceAmounts::of_pod(template.spec.as_ref()?)),
        since: since.to_string(),
        reason,
        ..QueueEntry::default()
    })
}

fn share_of(snapshot: &Snapshot, name: &str, capacity: &ResourceAmounts) -> NamespaceShare {
    let usage = snapshot.namespace_requests().get(name).unwrap_or(&NO_AMOUNTS);
    let (share, resource) = dominant_share::of(usage, capacity);
    let per_mille = i32::try_from(share / (dominant_share::WHOLE / 1_000)).unwrap_or(i32::MAX);
    NamespaceShare {
        name: name.to_owned(),
        weight: dominant_share::weight(snapshot, name),
        share_percent: f64::from(per_mille) / 10.0,
        dominant_resource: resource.to_owned(),
        requests: quantities(usage),
        running_pods: usize::try_from(usage.pods).unwrap_or(0),
        waiting_pods: snapshot.backlogs().get(name).map_or(0, Backlog::count),
    }
}

/// The amounts as manifests have them, without the number of pods.
fn quantities(amounts: &ResourceAmounts) -> BTreeMap<String, String> {
    let texts = amounts.amounts().filter_map(|(resource, amount)| {
        let amount = i64::try_from(amount).unwrap_or(i64::MAX);
        let amount = match resource {
            "pods" => return None,
            "cpu" => Amount::from_milli(amount),
            "memory" | "ephemeral-storage" => Amount::from_bytes(amount),
            _ => Amount::from_value(amount),
        };
        Some((resource.to_owned(), amount.to_string()))
    });
    texts.collect()
}
