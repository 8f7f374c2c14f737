//! What can go wrong at the boundary of this module, told so that the caller can branch and a person can act.

use bosun_proto::minimum_version::RELEASE_MIN;

use std::fmt;
use std::io;

use super::election::leadership::Leader;

/// Why an entry was not (known to be) agreed on.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ProposeError {
    /// Another server leads; nothing was written. Ask that one.
    #[error("server {} at {} leads", .0.server_id, .0.server.address)]
    ForwardToLeader(Leader),
    /// Nobody is known to lead just now (an election is under way); nothing was written. Try again shortly.
    #[error("no server leads just now; try again shortly")]
    NoLeader,
    /// The cluster is being formed, and too few servers vote for a write to survive the loss of one; nothing was
    /// written. Try again shortly.
    #[error(
        "the cluster is being formed: it accepts writes once a majority of --servers votes; try again shortly"
    )]
    ClusterForming,
    /// The command has too many bytes for the log; nothing was written. Trying again does not help.
    #[error("the change has {bytes} bytes, one transaction may have {most}: make the objects smaller")]
    TooLarge {
        /// As encoded.
        bytes: usize,
        /// The limit.
        most: usize,
    },
    /// A server does not read the minimum format, or has not said so yet since its upgrade; nothing was written.
    #[error(
        "the cluster accepts no writes while server {server} runs a release before {RELEASE_MIN}: upgrade that server, or remove it with `bosun servers remove {server}`"
    )]
    ServerTooOld {
        /// The name of the server.
        server: String,
    },
    /// A server runs an older version that does not know a kind in the command, and would stop at the entry; nothing was
    /// written. Possible once that server is upgraded.
    #[error(
        "this kind of object cannot be stored yet: server {server} runs an older version of bosun that does not know it; upgrade that server first"
    )]
    KindTooNew {
        /// The name of the server.
        server: String,
    },
    /// The lead was lost while the entry was under way. It may or may not be applied: propose again only what is
    /// recognised as a repetition (the commands' request ids).
    #[error("the lead changed while the entry was under way; it may or may not have been applied")]
    Unknown,
    /// This server's raft node has stopped, by request or by a fault; whether the entry was written is unknown.
    #[error("this server has stopped: {reason}")]
    Stopped {
        /// Why it stopped.
        reason: String,
    },
}

/// Why a read cannot be promised to be current.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    /// Another server leads. Ask that one.
    #[error("server {} at {} leads", .0.server_id, .0.server.address)]
    ForwardToLeader(Leader),
    /// Nobody is known to lead just now. Try again shortly.
    #[error("no server leads just now; try again shortly")]
    NoLeader,
    /// There has been no leader for a while. Try again, or do what the reason says.
    #[error("{reason}")]
    Outage {
        /// Which servers answer, and how many are needed.
        reason: String,
    },
    /// The leader did not say how far a current read must have come. Try again shortly.
    #[error("the leader cannot be asked for the latest state: {reason}")]
    Unanswered {
        /// What happened.
        reason: String,
    },
    /// This server has not applied all that it must have. Another one may have.
    #[error("this server is behind: it has not applied entry {wanted} yet")]
    Behind {
        /// The index it has to reach.
        wanted: u64,
    },
    /// This server's raft node has stopped.
    #[error("this server has stopped: {reason}")]
    Stopped {
        /// Why it stopped.
        reason: String,
    },
}

/// Why a raft node did not start. Each message names the directory or setting, and the way out.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings contradict each other.
    #[error("raft settings: {reason}")]
    Settings {
        /// What contradicts.
        reason: String,
    },
    /// The log, the snapshots or the state in them cannot be used.
    #[error("{0}")]
    Storage(io::Error),
    /// The raft library refused to start.
    #[error("cannot start raft: {reason}")]
    Library {
        /// What it said.
        reason: String,
    },
}

/// What an error of the library says to the user. Before the message of the storage, the library puts what it was doing, and types.
pub(crate) fn reason_of(error: &impl fmt::Display) -> String {
    let text = error.to_string();
    let type_name = std::any::type_name::<io::Error>();
    let message = text.split_once(type_name);
    let message = message.and_then(|(_, message)| message.strip_prefix(": "));
    message.map_or_else(|| text.clone(), str::to_owned)
}

impl From<io::Error> for StartError {
    fn from(error: io::Error) -> Self {
        Self::Storage(error)
    }
}
