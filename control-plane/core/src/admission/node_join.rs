//! Creates or updates the Node object when its agent joins.

use std::sync::Arc;

use bosun_proto::core_v1::{Node, NodeCondition};
use bosun_proto::minimum_version::RELEASE_MIN;
use bosun_proto::network::{NETWORK_CONDITION, TUNNEL_KEY_ANNOTATION};
use bosun_proto::node_loss::{
    DATA_DIRECTORY_ANNOTATION, SHUTTING_DOWN, WATCHDOG_ANNOTATION, waits_for_its_node,
};
use bosun_proto::scalars::Time;
use bosun_proto::volumes::VOLUMES_RELEASED;
use bosun_proto::{Object, Resource, SharedTexts};

use super::node_labels;
use crate::event;
use crate::field_error::FieldError;
use crate::kinds::{self, metadata, node};
use crate::plan::{Note, PLAN_OBJECTS_MAX};
use crate::refusal::Refusal;
use crate::results;
use crate::stamp::Stamp;
use crate::state::{Snapshot, Write};
use crate::volumes::holders;

/// The labels that the agent sets again each time it joins. Source: Kubernetes' kubelet.
const OF_THE_MACHINE: [&str; 6] = [
    "kubernetes.io/hostname",
    "kubernetes.io/os",
    "kubernetes.io/arch",
    "topology.kubernetes.io/zone",
    "topology.kubernetes.io/region",
    "node.kubernetes.io/instance-type",
];

/// The source of the Events about a node's health.
const EVENT_SOURCE: &str = "node-controller";

/// Which labels an agent may give to its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AllowedLabels {
    /// All: nothing tells the agent from clients that may do everything.
    All,
    /// Not those by which users mark nodes that they trust.
    OfAgents,
}

/// The writes that bring the Node object up to date with what the agent reports, and the node's uid. There are none if
/// the object is up to date: after a change of leader, thousands of agents join again at the same time.
///
/// A new node gets all labels of the agent, as far as they are allowed. Later only those that describe the machine
/// are updated; the others belong to users, as do annotations and spec, which includes the taints. The status belongs to the
/// agent, except for the extended resources that users have added. The node becomes ready.
/// If it was known and not ready, the Event NodeReady says so.
pub fn join(
    snapshot: &Snapshot,
    reported: &Node,
    allowed: AllowedLabels,
    stamp: &mut Stamp<'_>,
) -> Result<(Vec<Write>, String), Refusal> {
    refuse_unsupported(reported)?;
    let stored = snapshot.find::<Node>("", &reported.metadata().name);
    let mut node = stored.map_or_else(|| new_node(reported, stamp), |stored| stored.as_ref().clone());
    if let Some(stored) = stored.filter(|stored| may_have_other_agent(stored, reported)) {
        refuse_while_in_use(snapshot, stored)?;
    }
    let releases = match stored {
        Some(stored) => releases_by_new_kernel(snapshot, stored, reported)?,
        None => Vec::new(),
    };
    if let Some(directory) = data_directory(reported) {
        let annotations = &mut node.metadata_mut().annotations;
        annotations.insert(DATA_DIRECTORY_ANNOTATION.to_owned(), directory.clone());
    }
    follow_annotations(&mut node, reported);
    let labels = changed_labels(stored, reported);
    let mut wrong = match allowed {
        AllowedLabels::All => Vec::new(),
        AllowedLabels::OfAgents => forbidden_labels(&reported.metadata().name, &labels),
    };
    node.metadata.get_or_insert_default().labels.extend(labels);
    let conditions = std::mem::take(&mut node.status.get_or_insert_default().conditions);
    let mut status = reported.status.clone().unwrap_or_default();
    let said = std::mem::replace(&mut status.conditions, conditions);
    node.status = Some(status);
    node::extended_resources::keep_those_of_users(&mut node, stored.map(Arc::as_ref));
    // Stored conditions are newer: the agent sends its first ones each time it joins, and reports every change at
    // once.
    let is_new = |said: &NodeCondition| node::condition(&node, &said.r#type).is_none();
    let said: Vec<NodeCondition> = said.into_iter().filter(is_new).collect();
    node::note_pressure(&mut node, &said, stamp.now);
    node::conditions::remove(&mut node, SHUTTING_DOWN);
    node::conditions::remove(&mut node, VOLUMES_RELEASED);
    results::await_answers(snapshot, &mut node, stamp.now);
    holders::make_ready(snapshot, &mut node, stamp.now);
    if stored.is_some_and(|stored| **stored == node) {
        return Ok((Vec::new(), node.metadata().uid.clone()));
    }
    let object = Object::from(node);
    wrong.extend(metadata::validate(&object));
    wrong.extend(kinds::validate(&object, snapshot.time_zones()));
    if !wrong.is_empty() {
        return Err(Refusal::Invalid(object.key(), wrong));
    }
    let uid = object.metadata().uid.clone();
    let write = match stored {
        Some(stored) => Write::replace(&Object::from(stored.clone()), object),
        None => Write::Create(object),
    };
    let mut writes = vec![write];
    writes.extend(releases);
    if let Some(stored) = stored.filter(|stored| !node::is_ready(stored)) {
        writes.push(ready_event(snapshot, stored, stamp.now));
    }
    Ok((writes, uid))
}

fn refuse_unsupported(reported: &Node) -> Result<(), Refusal> {
    node::unsupported_release(reported).map_or(Ok(()), |release| {
        let message = format!(
            "its agent is of {release}, and the servers need {RELEASE_MIN} or newer; upgrade that machine to {RELEASE_MIN} first"
        );
        Err(Refusal::Forbidden(reported.key(), message))
    })
}

/// Whether the node's last agent had another data directory, and has not signed off. If this agent has the node's key, its directory
/// is a copy, and the other agent may still run.
pub fn may_have_other_agent(stored: &Node, reported: &Node) -> bool {
    let directories = data_directory(stored).zip(data_directory(reported));
    directories.is_some_and(|(stored, reported)| stored != reported) && !node::is_signed_off(stored)
}

/// Sets or removes the annotations of tunnel, watchdog and supervisor. What an agent with another key has said about the network no longer holds.
fn follow_annotations(node: &mut Node, reported: &Node) {
    let reported = &reported.metadata().annotations;
    if node.metadata().annotations.get(TUNNEL_KEY_ANNOTATION) != reported.get(TUNNEL_KEY_ANNOTATION) {
        node::conditions::remove(node, NETWORK_CONDITION);
    }
    let annotations = &mut node.metadata_mut().annotations;
    for name in node::TUNNEL_ANNOTATIONS
        .into_iter()
        .chain([WATCHDOG_ANNOTATION, node::OUTDATED_SUPERVISOR_ANNOTATION])
    {
        match reported.get(name) {
            Some(value) => annotations.insert(name.to_owned(), value.clone()),
            None => annotations.remove(name),
        };
    }
}

fn data_directory(node: &Node) -> Option<&String> {
    node.metadata().annotations.get(DATA_DIRECTORY_ANNOTATION)
}

/// The holders that end because the machine has rebooted. An agent of another machine is refused while the node holds a volume, because
/// it would answer orders for a kernel that it does not know.
fn releases_by_new_kernel(
    snapshot: &Snapshot,
    stored: &Node,
    reported: &Node,
) -> Result<Vec<Write>, Refusal> {
    let name = &stored.metadata().name;
    let is_same = |of: fn(&Node) -> Option<&String>| Some(of(stored)? == of(reported)?);
    match (is_same(data_directory), is_same(node::boot_id)) {
        // The transaction has other writes too. The agent's answers end the remaining holders.
        (Some(true), Some(false)) => Ok(holders::after_reboot(snapshot, name).take(PLAN_OBJECTS_MAX / 2).collect()),
        (Some(false), Some(false) | None) if !holders::has_signed_off_released(stored) => {
            holders::awaiting_proof(snapshot, name).map_or(Ok(Vec::new()), |volume| {
                Err(Refusal::Unavailable(format!(
                    "the last agent of node \"{name}\" had another data directory or machine, and may still write to {}: if that \
                     machine is off, say so with `bosun declare-off {name}`",
                    volume.key()
                )))
            })
        }
        _ => Ok(Vec::new()),
    }
}

/// Keeps an agent with another data directory out while the earlier agent may run fenced pods: both would run them.
fn refuse_while_in_use(snapshot: &Snapshot, stored: &Node) -> Result<(), Refusal> {
    let name = &stored.metadata().name;
    let mut pods = snapshot.pods_on(name);
    let problem = match pods.find(|pod| super::deletion::may_still_run(pod)) {
        Some(pod) if waits_for_its_node(pod) => format!(
            "it may still run {}: if it is off, say so with `bosun declare-off {name}`",
            pod.key()
        ),
        Some(pod) => format!("it may still run {}: waiting until the node is lost", pod.key()),
        None if node::is_ready(stored) => "it may still run: waiting until the node is lost".to_owned(),
        None => return Ok(()),
    };
    Err(Refusal::Unavailable(format!(
        "the last agent of node \"{name}\" had another data directory or machine, and {problem}"
    )))
}

/// The Event that a node is ready again. It belongs to the transaction that makes the node ready: afterwards, the leader finds nothing
/// to write about the node's health.
fn ready_event(snapshot: &Snapshot, node: &Node, now: Time) -> Write {
    let note = Note {
        about: node.key(),
        uid: node.metadata().uid.clone(),
        reason: "NodeReady".to_owned(),
        message: "the node sends heartbeats".to_owned(),
        warning: false,
        failed_pod: None,
    };
    event::record(snapshot, &note, EVENT_SOURCE, now)
}

/// Like [`join`], for an agent with a new key. It always changes the Node. So of two such agents that join as the same node at
/// the same time, only one gets it: the precondition of the other one's write fails.
pub fn join_with_new_key(
    snapshot: &Snapshot,
    reported: &Node,
    stamp: &mut Stamp<'_>,
) -> Result<(Vec<Write>, String), Refusal> {
    let (mut writes, uid) = join(snapshot, reported, AllowedLabels::OfAgents, stamp)?;
    if writes.is_empty()
        && let Some(stored) = snapshot.find::<Node>("", &reported.metadata().name)
    {
        let mut node = stored.as_ref().clone();
        node.metadata_mut().generation += 1;
        writes.push(Write::replace(&Object::from(stored.clone()), node));
    }
    Ok((writes, uid))
}

/// The labels that the agent adds or changes.
fn changed_labels(stored: Option<&Arc<Node>>, reported: &Node) -> Vec<(String, String)> {
    let is_changed = |label: &String, value: &String| {
        stored.is_none_or(|stored| {
            OF_THE_MACHINE.contains(&label.as_str()) && stored.metadata().labels.get(label) != Some(value)
        })
    };
    let labels = reported.metadata().labels.iter();
    let changed = labels.filter(|(label, value)| is_changed(label, value));
    changed
        .map(|(label, value)| (label.clone(), value.clone()))
        .collect()
}

fn forbidden_labels(node: &str, labels: &[(String, String)]) -> Vec<FieldError> {
    let errors = labels.iter().filter_map(|(label, value)| {
        let problem = node_labels::problem(node, label, value)?;
        Some(FieldError::forbidden(
            format!("metadata.labels[{label}]"),
            problem,
        ))
    });
    errors.collect()
}

fn new_node(reported: &Node, stamp: &mut Stamp<'_>) -> Node {
    // An agent that chose its range could draw the traffic for any address to its node.
    let mut spec = node::spec(reported).clone();
    (spec.pod_cidr, spec.pod_cidrs) = Default::default();
    let mut object = Object::from(Node {
        metadata: reported.metadata.clone(),
        spec: Some(spec),
        status: None,
    });
    let metadata = object.metadata_mut();
    *metadata = bosun_proto::meta_v1::ObjectMeta {
        name: metadata.name.clone(),
        labels: SharedTexts::default(),
        annotations: std::mem::take(&mut metadata.annotations),
        ..Default::default()
    };
    stamp.complete(&mut object);
    kinds::fill_defaults(&mut object);
    match object {
        Object::Node(node) => node.as_ref().clone(),
        _ => unreachable!("it was made of a Node"),
    }
}
