//! The agent's session with the supervisor: sends requests, receives events, notices when the supervisor does not
//! answer, and goes on with another supervisor when this one exits.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::Backoff;
use bosun_proto::supervisor::from_agent::Request;
use bosun_proto::supervisor::from_supervisor::Event;
use bosun_proto::supervisor::{FromAgent, FromSupervisor, SignalContainer, StartContainer, StopAll};
use prost::Message as _;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::connect::{self, SupervisorConnection};
use super::message_stream::{MESSAGE_BYTES_MAX, MessageStream, WAITING_BYTES_MAX};
use super::shared::{Lifetime, RequestedContainer, Shared};
use super::{messages, watchdog};
use crate::container::{ContainerId, RunState, RuntimeEvent, StopSignal};
use crate::error::RuntimeError;
use crate::exit::{Ended, StartError};
use crate::selection::RuntimeKind;

/// Log an error if the supervisor does not answer for this long.
const ANSWER_MAX: Duration = Duration::from_secs(3);
/// The least time between two checks whether it answers. Without it, each short container would cost two more messages.
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// The longest start request, in bytes. A few times what the kernel accepts as command and environment, which
/// reports that itself.
const START_BYTES_MAX: usize = MESSAGE_BYTES_MAX / 2;
/// The pauses between attempts to connect to a supervisor.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));

/// Why a session ended.
enum SessionEnd {
    /// All containers have stopped, as asked for.
    Stopped,
    /// The runtime was dropped.
    Dropped,
    Lost(io::Error),
}

/// Keeps a session open until everything has stopped.
pub(super) async fn run(
    shared: Arc<Shared>,
    mut connection: SupervisorConnection,
    mut requests: mpsc::UnboundedReceiver<Request>,
    events: mpsc::Sender<RuntimeEvent>,
) {
    loop {
        match exchange(&shared, &mut connection, &mut requests, &events).await {
            SessionEnd::Stopped => {
                shared.stopped.send_replace(true);
                return;
            }
            SessionEnd::Dropped => return,
            SessionEnd::Lost(error) => {
                tracing::error!(
                    supervisor = connection.pid,
                    %error,
                    "lost the supervisor of this node's containers; starting another one"
                );
            }
        }
        connection = connect_again(&shared).await;
        tracing::info!(
            supervisor = connection.pid,
            "connected to the supervisor of this node's containers"
        );
        catch_up(&shared, &mut connection, &events).await;
    }
}

async fn connect_again(shared: &Shared) -> SupervisorConnection {
    let mut backoff = BACKOFF;
    loop {
        match take_over(shared).await {
            Ok(connection) => return connection,
            Err(error) => {
                tracing::error!(%error, "cannot connect to a supervisor, so this node cannot run containers; retrying");
            }
        }
        sleep(backoff.next()).await;
    }
}

async fn take_over(shared: &Shared) -> Result<SupervisorConnection, RuntimeError> {
    let end_with_agent = shared.lifetime == Lifetime::WithAgent;
    let connection =
        connect::take_over(&shared.host, &shared.directory, &shared.start, end_with_agent).await?;
    watchdog::configure(shared).await?;
    Ok(connection)
}

/// Compares the requested containers with those that the supervisor has.
async fn catch_up(
    shared: &Shared,
    connection: &mut SupervisorConnection,
    events: &mpsc::Sender<RuntimeEvent>,
) {
    put_lease(shared, &mut connection.stream);
    let states: BTreeMap<ContainerId, RunState> = std::mem::take(&mut connection.inventory.containers)
        .into_iter()
        .collect();
    let requested = shared.requested().clone();
    for (id, RequestedContainer { spec, signal }) in requested {
        let state = match (states.get(&id), &spec) {
            (Some(state), _) => state.clone(),
            // It was never started. Or its supervisor died before recording it, and then the container was killed.
            (None, Some(spec)) => {
                let start = Request::Start(messages::encode_start(spec));
                send(shared, &mut connection.stream, events, start).await;
                continue;
            }
            (None, None) => RunState::Ended(lost(&shared.host)),
        };
        if let Some(signal) = signal.filter(|_| state.is_alive()) {
            let kill = signal == StopSignal::Kill;
            let id = Some(messages::encode_id(&id));
            put(
                &mut connection.stream,
                Request::Signal(SignalContainer { id, kill }),
            );
        }
        report(shared, events, id, state).await;
    }
    if shared.stopping.load(Ordering::SeqCst) {
        put(&mut connection.stream, Request::StopAll(StopAll {}));
    }
}

/// Checks that the supervisor answers.
#[derive(Default)]
struct Pings {
    sent: u64,
    last_sent_at: Option<Instant>,
    /// When the answer is due.
    due: Option<Instant>,
    warned: bool,
}

impl Pings {
    /// Sends one ping at a time, and only together with other requests. There is one with each heartbeat: the extension
    /// of the lease.
    fn send(&mut self, stream: &mut MessageStream) {
        let now = Instant::now();
        let is_early = self.last_sent_at.is_some_and(|last| now < last + PING_INTERVAL);
        if self.due.is_none() && !is_early {
            self.sent += 1;
            self.last_sent_at = Some(now);
            self.due = Some(now + ANSWER_MAX);
            put(stream, Request::Ping(self.sent));
        }
    }

    fn answered(&mut self, pid: i32) {
        self.due = None;
        if std::mem::take(&mut self.warned) {
            tracing::info!(
                supervisor = pid,
                "the supervisor of this node's containers answers again"
            );
        }
    }
}

async fn exchange(
    shared: &Shared,
    connection: &mut SupervisorConnection,
    requests: &mut mpsc::UnboundedReceiver<Request>,
    events: &mpsc::Sender<RuntimeEvent>,
) -> SessionEnd {
    let mut lease = shared.lease.subscribe();
    // A receiver does not report the value that was set before it subscribed.
    lease.mark_changed();
    let mut pings = Pings::default();
    let stream = &mut connection.stream;
    loop {
        // While a supervisor stops its containers, it does not answer.
        let is_silent = pings.warned || shared.stopping.load(Ordering::SeqCst);
        let warn_at = pings.due.filter(|_| !is_silent);
        tokio::select! {
            request = requests.recv(), if stream.waiting() < WAITING_BYTES_MAX => {
                let Some(request) = request else {
                    return SessionEnd::Dropped;
                };
                // A start that depends on the lease must not arrive before it.
                if matches!(lease.has_changed(), Ok(true)) {
                    lease.mark_unchanged();
                    put_lease(shared, stream);
                }
                send(shared, stream, events, request).await;
                while stream.waiting() < WAITING_BYTES_MAX
                    && let Ok(request) = requests.try_recv()
                {
                    if matches!(lease.has_changed(), Ok(true)) {
                        lease.mark_unchanged();
                        put_lease(shared, stream);
                    }
                    send(shared, stream, events, request).await;
                }
                pings.send(stream);
            }
            Ok(()) = lease.changed() => {
                put_lease(shared, stream);
                pings.send(stream);
            }
            event = stream.get::<FromSupervisor>() => match event {
                Ok(Some(FromSupervisor { event })) => match event {
                    Some(Event::State(state)) => {
                        if let Some((id, state)) = messages::decode_state(state) {
                            report(shared, events, id, state).await;
                        }
                    }
                    Some(Event::Pong(number)) if number == pings.sent => pings.answered(connection.pid),
                    Some(Event::AllStopped(_)) if shared.stopping.load(Ordering::SeqCst) => return SessionEnd::Stopped,
                    Some(Event::AllStopped(_)) => {
                        return SessionEnd::Lost(io::Error::other("another program asked it to stop, with all its containers"));
                    }
                    Some(Event::Pong(_) | Event::Inventory(_)) | None => {}
                },
                Ok(None) => return SessionEnd::Lost(io::ErrorKind::UnexpectedEof.into()),
                Err(error) => return SessionEnd::Lost(error),
            },
            () = sleep_until(warn_at.unwrap_or_else(Instant::now)), if warn_at.is_some() => {
                pings.warned = true;
                tracing::error!(
                    supervisor = connection.pid,
                    seconds = ANSWER_MAX.as_secs(),
                    "the supervisor of this node's containers does not answer, so no container can be started or stopped; if the \
                     process is suspended, resume it with kill -CONT; if it hangs, end it with kill -KILL, which also ends \
                     the containers"
                );
            }
        }
    }
}

/// Sends a request. If it cannot be carried out, reports that to the agent instead.
async fn send(
    shared: &Shared,
    stream: &mut MessageStream,
    events: &mpsc::Sender<RuntimeEvent>,
    request: Request,
) {
    if let Request::Start(start) = &request
        && let Some(obstacle) = obstacle(start, &shared.kind)
    {
        let ended = StartError::new(obstacle.to_owned()).into_ended(shared.host.clock.wall());
        let id = messages::decode_id(start.id.clone());
        report(shared, events, id, RunState::Ended(ended)).await;
        return;
    }
    put(stream, request);
}

/// Why this start request cannot be sent.
fn obstacle(start: &StartContainer, kind: &RuntimeKind) -> Option<&'static str> {
    if start.encoded_len() > START_BYTES_MAX {
        Some("command, args and env are together longer than the kernel accepts")
    } else if kind.builtin_images().is_some() && !start.image.is_empty() && start.root.is_none() {
        // It would become a host process.
        Some("its image was not prepared")
    } else {
        None
    }
}

/// Reports the state of a container to the agent.
async fn report(shared: &Shared, events: &mpsc::Sender<RuntimeEvent>, id: ContainerId, state: RunState) {
    if state.is_alive()
        && let Some(container) = shared.requested().get_mut(&id)
    {
        container.spec = None;
    }
    let event = match state {
        RunState::Running { started_at: at } => RuntimeEvent::Started { id, at },
        RunState::Paused { started_at, at } => RuntimeEvent::Paused { id, started_at, at },
        RunState::Ended(ended) => {
            shared.requested().remove(&id);
            RuntimeEvent::Ended { id, ended }
        }
    };
    if events.send(event).await.is_err() {
        tracing::debug!("the agent is stopping and receives no more events");
    }
}

fn put(stream: &mut MessageStream, request: Request) {
    stream.put(&FromAgent {
        request: Some(request),
    });
}

fn put_lease(shared: &Shared, stream: &mut MessageStream) {
    if let Some(until) = *shared.lease.borrow() {
        let nanoseconds = u64::try_from(until.as_nanos()).unwrap_or(u64::MAX);
        put(stream, Request::LeaseUntil(nanoseconds));
    }
}

/// The exit of a container that no supervisor knows any more.
fn lost(host: &Host) -> Ended {
    let why = "the record of the container was lost together with its supervisor";
    Ended::unknown(why, None, host.clock.wall())
}
