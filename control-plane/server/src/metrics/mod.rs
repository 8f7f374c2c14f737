//! What `/metrics` tells monitoring programs. Each server tells about itself. Only the leader adds the objects of the cluster and what
//! agents have measured, so somebody who asks all servers gets them once.

mod about_server;
mod process;

use std::convert::Infallible;
use std::sync::Arc;

use bosun_core::refusal::Refusal;
use bytes::Bytes;
use tokio::sync::{Semaphore, mpsc};

pub(crate) use about_server::AboutServer;

use crate::shared_value::SharedValue;

/// Answers that are written at once. Each has a worker, and a list of all objects.
const ANSWERS_MAX: usize = 4;
/// Pieces of an answer that may wait for the client.
const PIECES_WAITING_MAX: usize = 4;

/// The text of an answer, in pieces.
type Pieces = mpsc::Receiver<Result<Bytes, Infallible>>;

/// The metrics of one server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Metrics {
    server: SharedValue<AboutServer>,
    turns: Arc<Semaphore>,
}

impl Metrics {
    pub(crate) fn new(server: AboutServer) -> Self {
        Self {
            server: SharedValue::new(server),
            turns: Arc::new(Semaphore::new(ANSWERS_MAX)),
        }
    }

    /// Where the metrics come from.
    pub(crate) fn server(&self) -> SharedValue<AboutServer> {
        self.server.clone()
    }

    /// Starts to write the metrics with these names, or all if there are none. A worker writes them as fast as the client reads, so that
    /// the metrics of 100,000 pods hold up nothing else.
    pub(crate) fn write(&self, names: Vec<String>) -> Result<Pieces, Refusal> {
        let turn = Arc::clone(&self.turns).try_acquire_owned().map_err(|_| {
            Refusal::Overloaded(format!(
                "this server is answering {ANSWERS_MAX} other requests for its metrics: try again shortly"
            ))
        })?;
        let (sender, pieces) = mpsc::channel(PIECES_WAITING_MAX);
        let server = self.server.clone();
        let writing = async move {
            for piece in server.metrics(names) {
                if sender.send(Ok(piece.into())).await.is_err() {
                    // The client has gone.
                    break;
                }
            }
            drop(turn);
        };
        let started = self.server.host.workers.spawn("metrics", Box::pin(writing));
        started.map_err(|error| Refusal::Unavailable(format!("cannot start a worker: {error}")))?;
        Ok(pieces)
    }
}
