//! Clients that are attached to a container. They get its output as it is written. A client that does not read
//! blocks the container for a moment, as a terminal would, and is then disconnected.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::{ProcessContainer, ProcessRuntime};
use crate::container::{ContainerId, ContainerSpec};
use crate::error::StreamError;
use crate::logs::early_output::EarlyOutput;
use crate::logs::filter::Stream;
use crate::streams::{Exec, ExecInput, ExecOutput, INPUT_CHUNKS_MAX};

/// Chunks of output that may wait for a slow client.
const CHUNKS_MAX: usize = 64;
/// How long a container waits for clients that do not read.
const CLIENT_READ_TIMEOUT: Duration = Duration::from_secs(5);

type OutputPiece = Result<ExecOutput, StreamError>;

/// All clients that are attached to one container. Cheap to clone.
#[derive(Clone)]
pub(super) struct AttachedClients(Arc<Mutex<Clients>>);

struct Clients {
    attached: Vec<AttachedClient>,
    /// What the container has written so far, as long as the client for whom it was created is not attached.
    early: Option<EarlyOutput>,
}

struct AttachedClient {
    sender: mpsc::Sender<OutputPiece>,
    /// Reserved, so that the last message always fits.
    last: mpsc::OwnedPermit<OutputPiece>,
}

impl Clients {
    fn add(&mut self) -> mpsc::Receiver<OutputPiece> {
        let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
        if let Ok(last) = sender.clone().try_reserve_owned() {
            self.attached.push(AttachedClient { sender, last });
        }
        receiver
    }
}

impl AttachedClients {
    /// For a container that is being started.
    pub(super) fn new(spec: &ContainerSpec) -> Self {
        Self(Arc::new(Mutex::new(Clients {
            attached: Vec::new(),
            early: (spec.stdin && spec.stdin_once).then(EarlyOutput::default),
        })))
    }

    /// Whether output has to be passed to [`AttachedClients::tell`].
    pub(super) fn want_output(&self) -> bool {
        let clients = self.0.lock();
        !clients.attached.is_empty() || clients.early.is_some()
    }

    /// Sends output to all clients.
    pub(super) async fn tell(&self, piece: ExecOutput) {
        // Under one lock, so that a client that is being attached gets the piece exactly once.
        let clients = {
            let mut clients = self.0.lock();
            match (&mut clients.early, &piece) {
                (Some(early), ExecOutput::Stdout(data)) => early.push(Stream::Stdout, data),
                (Some(early), ExecOutput::Stderr(data)) => early.push(Stream::Stderr, data),
                (None, _) | (_, ExecOutput::Ended(_)) => {}
            }
            std::mem::take(&mut clients.attached)
        };
        let deadline = Instant::now() + CLIENT_READ_TIMEOUT;
        let mut staying = Vec::with_capacity(clients.len());
        for client in clients {
            match timeout_at(deadline, client.sender.send(Ok(piece.clone()))).await {
                Ok(Ok(())) => staying.push(client),
                // The client has disconnected.
                Ok(Err(_)) => {}
                Err(_) => {
                    let message =
                        "disconnected, because the output of the container was not read for too long";
                    client.last.send(Err(StreamError::Failed(message.to_owned())));
                }
            }
        }
        self.0.lock().attached.append(&mut staying);
    }

    /// Reports the exit of the container to all clients.
    pub(super) fn end(&self, exit_code: i32) {
        for client in self.0.lock().attached.drain(..) {
            client.last.send(Ok(ExecOutput::Ended(exit_code)));
        }
    }
}

/// Attaches a client to a running container.
pub(super) fn attach(runtime: &ProcessRuntime, id: &ContainerId, stdin: bool) -> Result<Exec, StreamError> {
    let attached = runtime
        .shared
        .runs
        .with_running(id, |running| connect(&mut running.container, stdin));
    attached.unwrap_or(Err(StreamError::NotRunning))
}

fn connect(container: &mut ProcessContainer, stdin: bool) -> Result<Exec, StreamError> {
    if stdin && !container.spec.stdin {
        return Err(StreamError::NoStdin);
    }
    let input = match (stdin, container.spec.stdin_once) {
        (false, _) => None,
        (true, true) => container.input.take(),
        (true, false) => container.input.clone(),
    };
    if stdin && input.is_none() {
        return Err(StreamError::StdinClosed);
    }
    let mut clients = container.clients.0.lock();
    let attached = Exec {
        input: input.map_or_else(|| mpsc::channel(1).0, queue_of_one_client),
        output: clients.add(),
    };
    // Other clients only get output from now on.
    let early = clients.early.take_if(|_| stdin).unwrap_or_default();
    Ok(early.before(attached))
}

/// The input of one client, with its own queue. Places in a queue are reserved in advance, and an idle client would
/// reserve all places of a shared one.
fn queue_of_one_client(input: mpsc::Sender<ExecInput>) -> mpsc::Sender<ExecInput> {
    let (sender, mut waiting) = mpsc::channel(INPUT_CHUNKS_MAX);
    bosun_host::spawn(async move {
        while let Some(piece) = waiting.recv().await
            && input.send(piece).await.is_ok()
        {}
    });
    sender
}
