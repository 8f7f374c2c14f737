//! Streams data between a client and a pod: a command in a container (exec), the container's own program (attach),
//! or a port (port-forward). A server requests it within the session. The agent then connects to the server, and
//! starts nothing before the client is connected.
//!
//! Each stream has a connection of its own, so that a slow reader delays nothing else, least of all heartbeats.

mod command;
mod port;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::Host;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DialogueInput, DialogueOutput};
use bosun_proto::node::{DialogueRelay, OpenDialogue};
use bosun_proto::pod_runtime::TETHER;
use bosun_runtime::process::tether;
use bosun_runtime::{ContainerId, ExecRequest, Runtime, StreamRequest};
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::pod::{ContainerRecord, ContainerState, NodeFacts, PodRecord};
use crate::session::ServerSession;

/// How many streams may be open at the same time.
pub(crate) const STREAMS_MAX: usize = 256;
/// How many messages may wait for the client.
const RELAYS_WAITING_MAX: usize = 4;

/// What a client wants to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StreamTarget {
    /// A new command in a container.
    Command(ExecRequest),
    /// The container's own program.
    Container {
        /// Its current run.
        id: ContainerId,
        /// The client also writes to its standard input.
        stdin: bool,
    },
    /// A container whose command waits for `bosun run -i`.
    Tethered {
        /// Its current run.
        id: ContainerId,
        /// The agent's data directory.
        data_directory: PathBuf,
    },
    /// A container that has ended, and whose client may still see its output.
    EndedContainer {
        /// Its last run.
        id: ContainerId,
        /// How it ended.
        exit_code: i32,
    },
    /// A port of the pod.
    Port {
        /// The ways to the pod.
        routes: Vec<port::Route>,
        /// The port's number.
        port: u16,
    },
}

/// What a server wants to connect its client to, given the agent's record of the pod.
pub(crate) fn target(
    open: &OpenDialogue,
    record: Option<&PodRecord>,
    node: &NodeFacts,
    data_directory: &Path,
) -> Result<StreamTarget, String> {
    let start = open.start.as_ref().ok_or("the request of the server is empty")?;
    let record = record.filter(|record| !record.stopped);
    let record = record.ok_or("the pod does not run on its node (any more)")?;
    if start.port != 0 {
        let port = u16::try_from(start.port).map_err(|_| format!("there is no port {}", start.port))?;
        let routes = port::routes(record, node, &start.container);
        return Ok(StreamTarget::Port { routes, port });
    }
    let container = record
        .containers
        .iter()
        .find(|container| *container.name == *start.container)
        .ok_or_else(|| format!("the pod has no container {:?}", start.container))?;
    let words = start.words();
    if words.is_empty()
        && container.progress.awaits_client
        && let ContainerState::Ended(ended) = &container.state
    {
        let (id, exit_code) = (record.container_id(container), ended.exit_code);
        return Ok(StreamTarget::EndedContainer { id, exit_code });
    }
    let id = running(container, record)?;
    let program = record.spec_of(container).and_then(|spec| spec.command.first());
    if words.is_empty() && start.stdin && program.is_some_and(|program| program == TETHER) {
        let data_directory = data_directory.to_owned();
        return Ok(StreamTarget::Tethered { id, data_directory });
    }
    Ok(if words.is_empty() {
        let stdin = start.stdin;
        StreamTarget::Container { id, stdin }
    } else {
        StreamTarget::Command(ExecRequest {
            id,
            command: words
                .into_iter()
                .map(|word| OsString::from_vec(word.into()))
                .collect(),
            stdin: start.stdin,
            tty: start.tty,
        })
    })
}

/// The current run of a container.
fn running(container: &ContainerRecord, record: &PodRecord) -> Result<ContainerId, String> {
    let state = match &container.state {
        ContainerState::Running { .. } => return Ok(record.container_id(container)),
        ContainerState::Waiting | ContainerState::Preparing | ContainerState::Starting => {
            "has not started yet".to_owned()
        }
        ContainerState::Blocked { message, .. } => format!("cannot be started: {message}"),
        ContainerState::Ended(ended) => format!("has ended with exit code {}", ended.exit_code),
    };
    Err(format!("container {:?} does not run: it {state}", container.name))
}

/// The stream to the client.
struct Client {
    sender: mpsc::Sender<DialogueRelay>,
}

/// The client has disconnected.
struct ClientGone;

impl Client {
    async fn send(&self, output: Option<Output>) -> Result<(), ClientGone> {
        let relay = DialogueRelay {
            output: Some(DialogueOutput { output }),
            ..DialogueRelay::default()
        };
        self.sender.send(relay).await.map_err(|_| ClientGone)
    }

    /// Ends the stream with an error.
    async fn fail(&self, error: String) -> Result<(), ClientGone> {
        let relay = DialogueRelay {
            error,
            ..DialogueRelay::default()
        };
        self.sender.send(relay).await.map_err(|_| ClientGone)
    }
}

/// Serves one stream until it ends. Connections to ports of pods use `host_for_pods`.
pub(crate) async fn serve<R: Runtime>(
    host: Host,
    host_for_pods: Host,
    session: ServerSession,
    relay_id: String,
    target: Result<StreamTarget, String>,
    runtime: Arc<R>,
    open_streams: Arc<Semaphore>,
) {
    let permit = open_streams.try_acquire();
    let target = match &permit {
        Ok(_) => target,
        Err(_) => Err(format!(
            "this node's agent has {STREAMS_MAX} streams open already; close one, or try again later"
        )),
    };
    let (sender, receiver) = mpsc::channel(RELAYS_WAITING_MAX);
    let first = DialogueRelay {
        relay_id,
        ..DialogueRelay::default()
    };
    if sender.try_send(first).is_err() {
        unreachable!("the channel is new");
    }
    let opened = match session.connect_again(&host) {
        Ok(mut server) => server.dialogue(ReceiverStream::new(receiver)).await,
        Err(status) => Err(status),
    };
    let mut input = match opened {
        Ok(answer) => answer.into_inner(),
        Err(status) => {
            tracing::debug!(%status, "cannot open a stream to the server");
            return;
        }
    };
    let client = Client { sender };
    let result = tokio::select! {
        result = forward(&host_for_pods, &client, target, &*runtime, &mut input) => result,
        // Needed if the command reads no input: then the end of `input` is never reached.
        () = client.sender.closed() => Err(ClientGone),
    };
    drop(client);
    if result.is_ok() {
        // The server closes its side when the client has received everything. Closing this side earlier could cut
        // off the rest.
        while let Ok(Some(_)) = input.message().await {}
    }
}

async fn forward<R: Runtime>(
    host: &Host,
    client: &Client,
    target: Result<StreamTarget, String>,
    runtime: &R,
    input: &mut Streaming<DialogueInput>,
) -> Result<(), ClientGone> {
    match target {
        Ok(StreamTarget::Command(request)) => {
            let stdin = request.stdin;
            match runtime.connect(StreamRequest::Exec(request)).await {
                Ok(exec) => command::forward(client, exec, stdin, input).await,
                Err(error) => client.fail(error.to_string()).await,
            }
        }
        Ok(StreamTarget::Container { id, stdin }) => {
            match runtime.connect(StreamRequest::Attach { id, stdin }).await {
                Ok(exec) => command::forward(client, exec, stdin, input).await,
                Err(error) => client.fail(error.to_string()).await,
            }
        }
        Ok(StreamTarget::Tethered { id, data_directory }) => {
            match tether::connect(&data_directory, &id).await {
                Ok(exec) => command::forward(client, exec, true, input).await,
                Err(error) => {
                    client
                        .fail(format!("the container does not wait for a client: {error}"))
                        .await
                }
            }
        }
        Ok(StreamTarget::EndedContainer { id, exit_code }) => {
            command::replay(client, runtime, id, exit_code).await
        }
        Ok(StreamTarget::Port { routes, port }) => match port::connect(host, runtime, routes, port).await {
            Ok(connection) => port::forward(client, connection, input).await,
            Err(error) => client.fail(error).await,
        },
        Err(error) => client.fail(error).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::new_record;
    use crate::pod::testing::{at, ended, node, pod};
    use bosun_proto::api::DialogueStart;

    #[test]
    fn only_running_containers_can_be_connected_to() {
        let pod = pod(r#"{"metadata": {"name": "p", "uid": "u"}, "spec": {"containers": [{"name": "a"}]}}"#);
        let mut record = new_record(pod, &[], at(0));
        let open = |container: &str, port| OpenDialogue {
            start: Some(DialogueStart {
                container: container.to_owned(),
                command: vec!["true".to_owned()],
                port,
                ..DialogueStart::default()
            }),
            ..OpenDialogue::default()
        };
        let check = |record: Option<&PodRecord>, open| target(&open, record, &node(), Path::new("/data"));
        let refused = |record: &PodRecord, open| check(Some(record), open).unwrap_err();
        assert!(refused(&record, open("a", 0)).contains("has not started yet"));
        assert!(refused(&record, open("b", 0)).contains("no container \"b\""));
        assert!(refused(&record, open("", 70_000)).contains("no port 70000"));
        let port = check(Some(&record), open("", 80));
        assert!(matches!(port, Ok(StreamTarget::Port { port: 80, .. })));
        assert!(check(None, open("", 80)).is_err());
        record.containers[0].state = ContainerState::Running { started_at: at(1) };
        record.containers[0].run = 3;
        let Ok(StreamTarget::Command(request)) = check(Some(&record), open("a", 0)) else {
            panic!("it runs")
        };
        assert_eq!((request.id.run, &*request.id.pod_uid), (3, "u"));
        let mut attach = open("a", 0);
        attach.start.as_mut().unwrap().command.clear();
        assert!(matches!(
            check(Some(&record), attach),
            Ok(StreamTarget::Container { stdin: false, .. })
        ));
        record.containers[0].state = ContainerState::Ended(ended(7, "Error"));
        let mut attach = open("a", 0);
        attach.start.as_mut().unwrap().command.clear();
        assert!(refused(&record, attach.clone()).contains("has ended with exit code 7"));
        record.containers[0].progress.awaits_client = true;
        let id = record.container_id(&record.containers[0]);
        let target = StreamTarget::EndedContainer { id, exit_code: 7 };
        assert_eq!(check(Some(&record), attach), Ok(target));
        assert!(refused(&record, open("a", 0)).contains("has ended"));
        record.stopped = true;
        assert!(refused(&record, open("a", 0)).contains("does not run"));
    }
}
