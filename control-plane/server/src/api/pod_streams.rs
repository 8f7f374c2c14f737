//! Streams between clients and pods: finds the pod's node, and asks its agent to connect.

use bosun_core::kinds;
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::{
    DialogueInput as StreamInput, DialogueOutput as StreamOutput, DialogueStart as StreamStart,
};
use bosun_proto::node::OpenDialogue;
use bosun_proto::node::session_event::Event;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use serde_json::{Value, json};
use tonic::Status;

use super::requested_pod::RequestedPod;
use crate::nodes::{AgentRequests, Rendezvous};
use crate::replica::{Freshness, Replica};

/// What a client wants to be connected with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamKind {
    /// A new command in a container's environment.
    Exec,
    /// The main process of a container.
    Attach,
    /// A port.
    PortForward,
}

impl StreamKind {
    /// The name by which paths and roles know it.
    pub(crate) fn subresource(self) -> &'static str {
        match self {
            Self::Exec => "exec",
            Self::Attach => "attach",
            Self::PortForward => "portforward",
        }
    }

    /// The request as admission webhooks get it. Like Kubernetes, this leaves out what is false or empty.
    pub(super) fn options(self, start: &StreamStart) -> Value {
        let words = start.words();
        let command: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word)).collect();
        let mut options = match self {
            Self::PortForward => {
                json!({"apiVersion": "v1", "kind": "PodPortForwardOptions", "ports": Vec::from_iter((start.port > 0).then_some(start.port))})
            }
            Self::Exec | Self::Attach => json!({
                "apiVersion": "v1",
                "kind": if self == Self::Exec { "PodExecOptions" } else { "PodAttachOptions" },
                "container": start.container,
                "command": command,
                "stdin": start.stdin,
                "stdout": true,
                "stderr": !start.tty,
                "tty": start.tty,
            }),
        };
        if let Some(fields) = options.as_object_mut() {
            fields.retain(|_, value| ![json!(false), json!(""), json!([])].contains(value));
        }
        options
    }
}

/// What the end of a client's input does in the Kubernetes API. Clients of gRPC stay attached, because they get the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InputEnd {
    /// The program reads the end of its input.
    IsForwarded,
    /// The container's input stays open for the next client, and this one is done.
    Detaches,
}

/// Opens streams. Cheap to clone.
#[derive(Clone)]
pub(crate) struct PodStreams {
    replica: Replica,
    agents: AgentRequests,
    rendezvous: Rendezvous,
}

impl PodStreams {
    pub(crate) fn new(replica: Replica, agents: AgentRequests, rendezvous: Rendezvous) -> Self {
        Self {
            replica,
            agents,
            rendezvous,
        }
    }

    /// Refuses requests that would fail, without opening anything. Any server can do this.
    pub(crate) async fn check(&self, kind: StreamKind, start: &StreamStart) -> Result<InputEnd, Refusal> {
        let snapshot = Freshness::MostRecent.snapshot(&self.replica).await?;
        let (requested, container, _) = find(&snapshot, kind, start)?;
        let detaches = kind == StreamKind::Attach && start.stdin && !requested.has_stdin_once(&container);
        Ok(if detaches {
            InputEnd::Detaches
        } else {
            InputEnd::IsForwarded
        })
    }

    /// Opens a stream, and returns the pod's output.
    pub(crate) async fn open(
        &self,
        kind: StreamKind,
        mut start: StreamStart,
        input: BoxStream<'static, Result<StreamInput, Status>>,
    ) -> Result<impl Stream<Item = Result<StreamOutput, Status>> + use<>, Refusal> {
        let snapshot = self.replica.snapshot();
        let (requested, container, node) = find(&snapshot, kind, &start)?;
        if kind != StreamKind::PortForward {
            start.container = container;
        }
        let (relay_id, waiting) = self.rendezvous.wait_for_agent(&node, input);
        let open = OpenDialogue {
            relay_id,
            pod_uid: requested.uid(),
            start: Some(start),
        };
        if !self.agents.send_to(&node, Event::OpenDialogue(open)).await {
            return Err(requested.node_disconnected(&node, "the pod is"));
        }
        drop(snapshot);
        waiting.opened().await
    }
}

/// The first message of a client, which says where the stream leads.
pub(crate) async fn first_message(
    input: &mut BoxStream<'static, Result<StreamInput, Status>>,
) -> Result<StreamStart, Refusal> {
    let Some(Ok(StreamInput {
        input: Some(Input::Start(start)),
    })) = input.next().await
    else {
        return Err(Refusal::BadField(
            "start",
            "required, as the first message".into(),
        ));
    };
    Ok(start)
}

/// Finds the pod, the container (empty for a port) and the node.
fn find<'a>(
    snapshot: &'a Snapshot,
    kind: StreamKind,
    start: &StreamStart,
) -> Result<(RequestedPod<'a>, String, String), Refusal> {
    validate(kind, start)?;
    let requested = RequestedPod::find(snapshot, &start.namespace, &start.pod)?;
    let container = match kind {
        StreamKind::Exec | StreamKind::Attach => requested.container(&start.container)?,
        StreamKind::PortForward => String::new(),
    };
    if kinds::pod::is_finished(requested.pod) {
        let message = format!("pod \"{}\" has finished: nothing of it runs", start.pod);
        return Err(Refusal::BadRequest(message));
    }
    let node = requested.node("nothing of it runs")?;
    Ok((requested, container, node))
}

/// Refuses fields that do not belong to this kind of stream, so that none is silently ignored.
fn validate(kind: StreamKind, start: &StreamStart) -> Result<(), Refusal> {
    let words = start.words();
    let has_command = words.first().is_some_and(|program| !program.is_empty());
    let has_port = (1..=u32::from(u16::MAX)).contains(&start.port);
    let (field, problem) = match kind {
        StreamKind::Exec if !has_command => ("command", "required, with the program first"),
        StreamKind::Attach if !words.is_empty() => ("command", "only Exec runs one"),
        StreamKind::Exec | StreamKind::Attach if start.port != 0 => ("port", "only PortForward has one"),
        StreamKind::PortForward if !has_port => ("port", "required, from 1 to 65535"),
        StreamKind::PortForward if !words.is_empty() => ("command", "only Exec runs one"),
        StreamKind::Exec | StreamKind::Attach | StreamKind::PortForward => return Ok(()),
    };
    Err(Refusal::BadField(field, problem.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_makes_no_sense_is_refused_by_field() {
        let start = |command: &str, port| StreamStart {
            command: command.split_whitespace().map(str::to_owned).collect(),
            port,
            ..StreamStart::default()
        };
        for (kind, start, field) in [
            (StreamKind::Exec, start("", 0), "command"),
            (StreamKind::Exec, start("ls", 1), "port"),
            (StreamKind::Attach, start("ls", 0), "command"),
            (StreamKind::PortForward, start("", 0), "port"),
            (StreamKind::PortForward, start("", 65_536), "port"),
            (StreamKind::PortForward, start("ls", 1), "command"),
        ] {
            let refusal = validate(kind, &start).unwrap_err().to_string();
            assert!(refusal.starts_with(field), "{kind:?}: {refusal}");
        }
        for (kind, start) in [
            (StreamKind::Exec, start("ls -l", 0)),
            (StreamKind::Attach, start("", 0)),
            (StreamKind::PortForward, start("", 80)),
        ] {
            assert_eq!(validate(kind, &start), Ok(()));
        }
    }
}
