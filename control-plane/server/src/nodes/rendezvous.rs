//! Connects the two halves of a stream: a client waits, and the agent of the pod's node connects to it. From then on,
//! data passes through without a buffer, so a slow reader slows down the writer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::access;
use bosun_core::refusal::Refusal;
use bosun_host::Host;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::{DataEnd, DialogueInput as StreamInput, DialogueOutput as StreamOutput};
use bosun_proto::node::DialogueRelay as StreamRelay;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, stream};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::Status;

use crate::refusals::status_of;

/// How long to wait for the agent to connect. After that, it will not.
const AGENT_TIMEOUT: Duration = Duration::from_secs(10);

type MessageStream<T> = BoxStream<'static, Result<T, Status>>;

/// The waiting clients by relay id. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Rendezvous {
    host: Host,
    open: Arc<Mutex<BTreeMap<String, WaitingClient>>>,
}

/// The client's half, until the agent connects.
struct WaitingClient {
    input: MessageStream<StreamInput>,
    agent: oneshot::Sender<AgentHalf>,
}

/// The agent's half.
struct AgentHalf {
    output: MessageStream<StreamRelay>,
    /// Dropped when the client has received everything, or has disconnected.
    client: oneshot::Sender<()>,
}

/// Waits for the agent on behalf of a client.
pub(crate) struct WaitingForAgent {
    rendezvous: Rendezvous,
    relay_id: String,
    agent: oneshot::Receiver<AgentHalf>,
}

impl Rendezvous {
    pub(crate) fn new(host: Host) -> Self {
        Self {
            host,
            open: Arc::default(),
        }
    }

    /// Begins to wait for the agent of a node. Returns the id that the agent needs to connect.
    pub(crate) fn wait_for_agent(
        &self,
        node: &str,
        input: MessageStream<StreamInput>,
    ) -> (String, WaitingForAgent) {
        let relay_id = access::relay_id(node, &self.host.entropy.uuid().to_string());
        let (sender, agent) = oneshot::channel();
        let waiting = WaitingClient { input, agent: sender };
        self.open.lock().insert(relay_id.clone(), waiting);
        let waiting = WaitingForAgent {
            rendezvous: self.clone(),
            relay_id: relay_id.clone(),
            agent,
        };
        (relay_id, waiting)
    }

    /// Connects an agent: it brings the pod's output and gets the client's input. `None` if no client waits (any more).
    pub(crate) fn connect(
        &self,
        relay_id: &str,
        output: MessageStream<StreamRelay>,
    ) -> Option<impl Stream<Item = Result<StreamInput, Status>> + use<>> {
        let WaitingClient { input, agent } = self.open.lock().remove(relay_id)?;
        let (client, over) = oneshot::channel();
        agent.send(AgentHalf { output, client }).ok()?;
        Some(to_agent(input, over))
    }
}

impl Drop for WaitingForAgent {
    fn drop(&mut self) {
        self.rendezvous.open.lock().remove(&self.relay_id);
    }
}

impl WaitingForAgent {
    /// Waits until the agent says that the stream is open, and returns the pod's output.
    pub(crate) async fn opened(
        mut self,
    ) -> Result<impl Stream<Item = Result<StreamOutput, Status>> + use<>, Refusal> {
        let agent = timeout(AGENT_TIMEOUT, &mut self.agent).await;
        let Ok(Ok(AgentHalf { mut output, client })) = agent else {
            let message =
                "the node did not answer; its agent may be overloaded, cut off, or older than this server";
            return Err(Refusal::Unavailable(message.to_owned()));
        };
        match output.next().await {
            Some(Ok(relay)) if relay.error.is_empty() => Ok(to_client(output, client)),
            Some(Ok(relay)) => Err(Refusal::BadRequest(relay.error)),
            Some(Err(_)) | None => Err(connection_lost()),
        }
    }
}

fn connection_lost() -> Refusal {
    Refusal::Undecided("the connection to the node broke".to_owned())
}

/// The client's input, until the client disconnects.
fn to_agent(
    input: MessageStream<StreamInput>,
    over: oneshot::Receiver<()>,
) -> impl Stream<Item = Result<StreamInput, Status>> {
    // `input` is `None` after the client has sent everything.
    stream::unfold(Some((Some(input), over)), |state| async move {
        let (mut input, mut over) = state?;
        let said = async {
            match &mut input {
                Some(input) => input.next().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            _ = &mut over => None,
            said = said => match said {
                Some(Ok(said)) => Some((Ok(said), Some((input, over)))),
                Some(Err(_)) => Some((Err(Status::cancelled("the client has gone")), None)),
                None => {
                    let end = StreamInput { input: Some(Input::End(DataEnd {})) };
                    Some((Ok(end), Some((None, over))))
                }
            },
        }
    })
}

/// The pod's output, up to the first error.
fn to_client(
    output: MessageStream<StreamRelay>,
    client: oneshot::Sender<()>,
) -> impl Stream<Item = Result<StreamOutput, Status>> {
    stream::unfold(Some((output, client)), |state| async move {
        let (mut output, client) = state?;
        match output.next().await? {
            Ok(relay) if relay.error.is_empty() => {
                Some((Ok(relay.output.unwrap_or_default()), Some((output, client))))
            }
            Ok(relay) => Some((Err(status_of(Refusal::BadRequest(relay.error))), None)),
            Err(_) => Some((Err(status_of(connection_lost())), None)),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_host::WallTime;
    use bosun_proto::api::dialogue_output::Output;

    fn rendezvous() -> Rendezvous {
        Rendezvous::new(bosun_host_testing::host(1, WallTime::UNIX_EPOCH).0)
    }

    fn relay(error: &str) -> StreamRelay {
        StreamRelay {
            error: error.to_owned(),
            ..StreamRelay::default()
        }
    }

    fn exit(code: i32) -> StreamRelay {
        StreamRelay {
            output: Some(StreamOutput {
                output: Some(Output::ExitCode(code)),
            }),
            ..StreamRelay::default()
        }
    }

    #[tokio::test]
    async fn both_hear_each_other_and_the_agent_hears_when_the_client_has_heard_everything() {
        let rendezvous = rendezvous();
        let (relay_id, waiting) = rendezvous.wait_for_agent("n", stream::empty().boxed());
        let said = stream::iter([Ok(relay("")), Ok(exit(3))]).boxed();
        let mut input = Box::pin(rendezvous.connect(&relay_id, said).expect("somebody waits"));
        assert!(rendezvous.connect(&relay_id, stream::empty().boxed()).is_none());
        let mut output = Box::pin(waiting.opened().await.unwrap());
        // The client may end its input and still wait for output.
        let end = input.next().await.unwrap().unwrap();
        assert!(matches!(end.input, Some(Input::End(_))));
        assert_eq!(
            output.next().await.unwrap().unwrap().output,
            Some(Output::ExitCode(3))
        );
        assert!(futures::poll!(input.next()).is_pending());
        assert!(output.next().await.is_none());
        assert!(input.next().await.is_none());
    }

    #[tokio::test]
    async fn a_client_that_has_gone_ends_the_stream_even_while_its_input_waits() {
        let rendezvous = rendezvous();
        let endless = stream::repeat_with(|| Ok(StreamInput::default())).boxed();
        let (relay_id, waiting) = rendezvous.wait_for_agent("n", endless);
        let silent = stream::iter([Ok(relay(""))]).chain(stream::pending()).boxed();
        let mut input = Box::pin(rendezvous.connect(&relay_id, silent).expect("somebody waits"));
        let output = waiting.opened().await.unwrap();
        assert!(input.next().await.is_some());
        drop(output);
        assert!(input.next().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn what_cannot_be_had_is_refused_and_an_agent_that_comes_too_late_begins_nothing() {
        let rendezvous = rendezvous();
        let (relay_id, waiting) = rendezvous.wait_for_agent("n", stream::pending().boxed());
        let said = stream::iter([Ok(relay("no such thing"))]).boxed();
        let _input = rendezvous.connect(&relay_id, said);
        let refusal = waiting.opened().await.err();
        assert_eq!(refusal, Some(Refusal::BadRequest("no such thing".to_owned())));
        let (relay_id, waiting) = rendezvous.wait_for_agent("n", stream::pending().boxed());
        assert!(matches!(
            waiting.opened().await.err(),
            Some(Refusal::Unavailable(_))
        ));
        assert!(rendezvous.connect(&relay_id, stream::pending().boxed()).is_none());
    }
}
