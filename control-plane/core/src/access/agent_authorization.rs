//! What agents may say: a node speaks for itself only.
//!
//! Agents cannot use the API, but they report how pods are, deliver output, and connect clients with pods. Each of their
//! messages is an [`AgentMessage`], which says what the message is about. [`check_message`] refuses a message about another
//! node.
//!
//! The state forgets deleted pods. Output of such a pod is taken from any node, because it may arrive late: after a network
//! failure, or after the agent was restarted.

use bosun_proto::Resource;
use bosun_proto::api::{KeepTailsRequest, Tail, WholeOutput};
use bosun_proto::core_v1::Pod;
use bosun_proto::node::{
    DialogueRelay, EventReport, FetchArchiveRequest, HeartbeatRequest, ImageReport, JoinRequest,
    LastingSessionRequest, LeaderContactRequest, LogRelay, ReportRequest,
};

use crate::kinds::pod;
use crate::state::Snapshot;

/// The namespace of Events that name none.
const DEFAULT_NAMESPACE: &str = "default";

/// What a message of an agent is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageTopic<'a> {
    /// The node with this name.
    Node(&'a str),
    /// A client that waits for the agent of this node.
    Client(&'a str),
    /// A pod.
    Pod {
        /// Its namespace.
        namespace: &'a str,
        /// Its name.
        name: &'a str,
    },
    /// A pod of which a container has ended. The pod may be deleted, and another one may have its name.
    EndedPod {
        /// Its namespace.
        namespace: &'a str,
        /// Its name.
        name: &'a str,
        /// Its uid.
        uid: &'a str,
    },
}

/// A message that agents send.
///
/// Each implementation names all fields of the message. So a new field does not compile until somebody has decided whether
/// it names a node or a pod.
pub trait AgentMessage {
    /// What the message is about; empty if it concerns no node.
    fn topics(&self) -> Vec<MessageTopic<'_>>;
}

/// Refuses a message of the agent of the node `own` that is about another node. Returns the reason, for people.
pub fn check_message(snapshot: &Snapshot, own: &str, message: &dyn AgentMessage) -> Result<(), String> {
    for topic in message.topics() {
        if let Some(node) = node_of(snapshot, topic)
            && node != own
        {
            return Err(reason(topic, node, own));
        }
    }
    Ok(())
}

/// The id by which the agent of a node finds a client that waits for it. `random` keeps others from guessing it.
pub fn relay_id(node: &str, random: &str) -> String {
    format!("{node}/{random}")
}

/// The node that this concerns; empty for a pod without a node. `None` if the state does not know it.
fn node_of<'a>(snapshot: &'a Snapshot, topic: MessageTopic<'a>) -> Option<&'a str> {
    match topic {
        MessageTopic::Node(node) | MessageTopic::Client(node) => Some(node),
        MessageTopic::Pod { namespace, name } => {
            let stored = snapshot.find::<Pod>(namespace, name)?;
            Some(pod::spec(stored).node_name.as_str())
        }
        MessageTopic::EndedPod { namespace, name, uid } => {
            let stored = snapshot.find::<Pod>(namespace, name)?;
            let node = pod::spec(stored).node_name.as_str();
            // Any server takes output, and this one may not have heard yet which node the pod has.
            (stored.metadata().uid == uid && !node.is_empty()).then_some(node)
        }
    }
}

fn reason(topic: MessageTopic<'_>, node: &str, own: &str) -> String {
    match topic {
        MessageTopic::Node(_) => format!(
            "the key of this agent is that of node \"{own}\", and not of \"{node}\": start it with --node-name {own}, or with \
             another data directory and a new invitation"
        ),
        MessageTopic::Client(_) => {
            format!(
                "the client waits for the agent of node \"{node}\", and this is the agent of node \"{own}\""
            )
        }
        MessageTopic::Pod { namespace, name } | MessageTopic::EndedPod { namespace, name, .. } => {
            let place = if node.is_empty() {
                "has no node yet".to_owned()
            } else {
                format!("is on node \"{node}\"")
            };
            format!("pod {namespace}/{name} {place}, and this is the agent of node \"{own}\"")
        }
    }
}

impl AgentMessage for JoinRequest {
    /// The labels of the node are checked when it is written.
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            node,
            boot_id: _,
            proof: _,
        } = self;
        let name = node.as_ref().map_or("", |node| node.metadata().name.as_str());
        vec![MessageTopic::Node(name)]
    }
}

impl AgentMessage for LastingSessionRequest {
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            node_name,
            session_id: _,
            origin: _,
            knows_network: _,
        } = self;
        vec![MessageTopic::Node(node_name)]
    }
}

impl AgentMessage for HeartbeatRequest {
    /// Of the usage, servers read only that of pods on this node.
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            node_name,
            session_id: _,
            servers_version: _,
            usage: _,
            origin: _,
            follows_lease: _,
        } = self;
        vec![MessageTopic::Node(node_name)]
    }
}

impl AgentMessage for ReportRequest {
    /// A report may name pods and volumes that the node does not have any more. So each of them is looked up when its status is written,
    /// and each event is a message of its own.
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            node_name,
            session_id: _,
            pods: _,
            events: _,
            conditions: _,
            volumes: _,
            lasting_since_term: _,
            state_version: _,
            surplus_stopped: _,
            csi_drivers: _,
            expanded_volumes: _,
            released_volumes: _,
            directories: _,
            needs_disk_space: _,
            // Every node serves every Service and NetworkPolicy.
            network_warnings: _,
        } = self;
        vec![MessageTopic::Node(node_name)]
    }
}

impl AgentMessage for EventReport {
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            namespace,
            pod,
            // Lists of Events show pods by name alone.
            pod_uid: _,
            warning: _,
            reason: _,
            message: _,
            time: _,
        } = self;
        let namespace = match namespace.as_str() {
            "" => DEFAULT_NAMESPACE,
            namespace => namespace,
        };
        vec![MessageTopic::Pod { namespace, name: pod }]
    }
}

impl AgentMessage for LeaderContactRequest {
    /// Paused pods are looked for on that node only.
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            round_ms: _,
            paused_pods: _,
            node_name,
        } = self;
        Vec::from_iter((!node_name.is_empty()).then_some(MessageTopic::Node(node_name)))
    }
}

impl AgentMessage for FetchArchiveRequest {
    /// The server also checks that this node needs the image.
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            node_name,
            namespace: _,
            name: _,
            sha256: _,
            offset: _,
        } = self;
        vec![MessageTopic::Node(node_name)]
    }
}

impl AgentMessage for ImageReport {
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            uid: _,
            generation: _,
            copy,
        } = self;
        copy.iter().map(|copy| MessageTopic::Node(&copy.node)).collect()
    }
}

impl AgentMessage for LogRelay {
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            relay_id,
            data: _,
            error: _,
            says_last: _,
            last: _,
        } = self;
        client_of(relay_id)
    }
}

impl AgentMessage for DialogueRelay {
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            relay_id,
            output: _,
            error: _,
        } = self;
        client_of(relay_id)
    }
}

/// The client with this [`relay_id`]. Nobody waits under an id of another form.
fn client_of(relay_id: &str) -> Vec<MessageTopic<'_>> {
    let parts = relay_id.split_once('/');
    parts
        .map(|(node, _)| MessageTopic::Client(node))
        .into_iter()
        .collect()
}

impl AgentMessage for Tail {
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            namespace,
            pod,
            pod_uid,
            container: _,
            run: _,
            default_container: _,
            // The server writes it.
            node: _,
            owner_kind: _,
            owner_name: _,
            owner_uid: _,
            exit_code: _,
            reason: _,
            message: _,
            finished_at: _,
            lines: _,
            cut: _,
        } = self;
        vec![MessageTopic::EndedPod {
            namespace,
            name: pod,
            uid: pod_uid,
        }]
    }
}

impl AgentMessage for KeepTailsRequest {
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self { tails, local: _ } = self;
        tails.iter().flat_map(AgentMessage::topics).collect()
    }
}

impl AgentMessage for WholeOutput {
    fn topics(&self) -> Vec<MessageTopic<'_>> {
        let Self {
            tail,
            data: _,
            last: _,
        } = self;
        tail.iter().flat_map(AgentMessage::topics).collect()
    }
}
