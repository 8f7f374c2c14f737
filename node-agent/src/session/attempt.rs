//! How an attempt to open and keep a session has ended, and which of these ends the log shows.

use std::time::Duration;

use tonic::{Code, Status};

use crate::session::SessionEnd;
use crate::session::join_attempts::{PAUSE_MAX, ServerHealth};
use crate::session::server_clients::health_of_server;

/// The result of an attempt.
pub(crate) enum Attempt {
    /// The session was open and has ended.
    Lost {
        reason: String,
        health: ServerHealth,
        next: Option<NextServer>,
        rejoin_within: Duration,
    },
    /// The agent has left the session for a new one with this server, although nothing has failed.
    Moved(String),
    /// The session could not be opened.
    Failed { reason: String, health: ServerHealth },
    /// The server has answered that it does not let this node in: its key was deleted, or another agent serves the node.
    NotAdmitted { reason: String, health: ServerHealth },
    /// The server refuses this node for good.
    Refused(String),
    /// The agent is stopping.
    Over,
}

/// Where the next attempt goes if the agent leaves a server.
pub(crate) enum NextServer {
    /// The one after it in the list.
    Following,
    /// This one, to which the detour has led.
    Chosen(String),
}

impl Attempt {
    /// The result if the server or the connection has ended the session.
    pub(crate) fn lost(reason: &str, health: ServerHealth, rejoin_within: Duration) -> Self {
        Self::Lost {
            reason: reason.to_owned(),
            health,
            next: (health == ServerHealth::Silent).then_some(NextServer::Following),
            rejoin_within,
        }
    }

    /// The result if the agent has ended the session.
    pub(crate) fn ended(end: SessionEnd, rejoin_within: Duration) -> Self {
        let (reason, health) = match end {
            SessionEnd::Over => {
                return Self::lost("the session has ended", ServerHealth::Answers, rejoin_within);
            }
            SessionEnd::Refused => ("the server has accepted no heartbeat", ServerHealth::Answers),
            SessionEnd::Silent => ("no heartbeat was answered", ServerHealth::Silent),
        };
        Self::Lost {
            reason: reason.to_owned(),
            health,
            next: Some(NextServer::Following),
            // The node has been silent for long enough.
            rejoin_within: Duration::ZERO,
        }
    }

    /// The result if the agent goes on with the server of its detour.
    pub(crate) fn left_for(server: String) -> Self {
        Self::Lost {
            reason: format!("it is late with heartbeats; going on with {server}"),
            // So its connection stays, which is the new one if both servers are the same.
            health: ServerHealth::Answers,
            next: Some(NextServer::Chosen(server)),
            rejoin_within: Duration::ZERO,
        }
    }

    /// The result if opening the session ends with this error.
    pub(crate) fn failed(status: &Status) -> Self {
        let (reason, health) = (status.message().to_owned(), health_of_server(status));
        match status.code() {
            Code::InvalidArgument => Self::Refused(reason),
            Code::Unauthenticated | Code::PermissionDenied | Code::AlreadyExists => {
                Self::NotAdmitted { reason, health }
            }
            Code::ResourceExhausted if health == ServerHealth::Answers => Self::Failed {
                reason,
                health: ServerHealth::Busy,
            },
            _ => Self::Failed { reason, health },
        }
    }
}

/// Decides which failures are logged as warnings: the first one, and again if the outage lasts.
#[derive(Default)]
pub(crate) struct Warnings {
    /// A failure is a warning if the pause after it is at least this long.
    from: Duration,
    /// Why the node was not let in when this was last logged as a warning.
    refusal: Option<String>,
}

impl Warnings {
    /// Logs how an attempt has ended. The next one follows after `pause`.
    pub(crate) fn log(&mut self, server: &str, attempt: &Attempt, pause: Duration) {
        match attempt {
            Attempt::Lost { reason, .. } => {
                tracing::warn!(%server, reason, "lost the connection to the control plane; pods keep running");
                self.from = PAUSE_MAX;
                self.refusal = None;
            }
            Attempt::Moved(to) => {
                tracing::info!(%server, %to, "joining again to spread the load of the servers");
            }
            Attempt::NotAdmitted { reason, .. } if self.refusal.as_ref() != Some(reason) => {
                tracing::warn!(%server, reason, "the control plane does not let this node in; retrying");
                self.from = Duration::MAX;
                self.refusal = Some(reason.clone());
            }
            Attempt::Failed { reason, .. } if pause >= self.from => {
                tracing::warn!(%server, reason, "cannot join the control plane; retrying");
                self.from = if pause < PAUSE_MAX {
                    PAUSE_MAX
                } else {
                    Duration::MAX
                };
            }
            Attempt::Failed { reason, .. } | Attempt::NotAdmitted { reason, .. } => {
                tracing::debug!(%server, reason, "cannot join the control plane");
            }
            Attempt::Refused(_) | Attempt::Over => {}
        }
    }
}
