//! The errors of the trait [`Runtime`](super::Runtime). Their messages are for users.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bosun_proto::minimum_version::RELEASE_MIN;

/// Why a runtime cannot be used at all. The message names the file or feature and the way out.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// A file below the data directory.
    #[error(
        "{path}: {source}; check that the agent's data directory is on a working disk and can be written"
    )]
    File {
        /// Which file.
        path: String,
        /// The error.
        source: io::Error,
    },
    /// The journal of an agent of another version.
    #[error(
        "{path} is of format {found}, this agent reads format {known}; use the agent that wrote it, or, when no pod \
         of this node matters any more, remove the file"
    )]
    Format {
        /// Which file.
        path: String,
        /// The format of the file.
        found: String,
        /// The format that this version reads.
        known: u32,
    },
    /// A supervisor of a version that this agent cannot work with.
    #[error(
        "a supervisor of bosun {version} (process {pid}) holds the containers of this node, and this agent cannot work with \
         it; run the agent of that version, or end the supervisor with `kill {pid}`, which gives its containers a few \
         seconds to end and keeps how they ended, and start this agent again"
    )]
    ForeignSupervisor {
        /// Its process.
        pid: i32,
        /// The version of its program.
        version: String,
    },
    /// A supervisor before the minimum release.
    #[error(
        "a supervisor of bosun {version} (process {pid}) holds the containers of this node, and this release needs one of \
         {RELEASE_MIN} or newer; drain the node, stop its agent, and end the supervisor with `kill {pid}`, which stops the remaining \
         containers; then start the new agent, and uncordon the node"
    )]
    UnsupportedSupervisor {
        /// Its process.
        pid: i32,
        /// The version of its program.
        version: String,
    },
    /// A supervisor that runs the containers with another runtime.
    #[error(
        "the containers of this node are run by the runtime {theirs}, and this agent is to use {ours}; give --runtime {theirs}, \
         or drain the node and stop its agent without --keep-pods first"
    )]
    OtherRuntime {
        /// The supervisor's.
        theirs: String,
        /// The agent's.
        ours: String,
    },
    /// A supervisor that accepts connections and does not answer.
    #[error(
        "the supervisor of this node's containers (process {pid}) does not answer within {seconds} s; if it is stopped, \
         resume it with `kill -CONT {pid}`; if it hangs, `kill -KILL {pid}` ends it, and its containers with it"
    )]
    SilentSupervisor {
        /// Its PID, as in its file.
        pid: String,
        /// How long the agent waited.
        seconds: u64,
    },
    /// The machine lacks something.
    #[error("{0}")]
    Unfit(String),
}

/// Why a runtime cannot open a stream to a container, or its output, or why an open stream breaks off.
#[derive(Debug, thiserror::Error)]
pub enum StreamError {
    /// The container has not started, or has ended.
    #[error("the container does not run")]
    NotRunning,
    /// The container is frozen.
    #[error("the container is paused, because its node has had no contact with the control plane")]
    Paused,
    /// The client wants to write to a container without standard input.
    #[error("the container has no standard input: set stdin: true in its spec")]
    NoStdin,
    /// Another client has had the standard input.
    #[error(
        "the container's standard input is closed: with stdinOnce, only the first client can write to it"
    )]
    StdinClosed,
    /// The container of this name is in its first run.
    #[error("container {0:?} was not restarted: there is no previous run")]
    NoPreviousRun(Arc<str>),
    /// The runtime shuts down.
    #[error("the node is stopping its containers")]
    Stopping,
    /// The runtime has no such streams.
    #[error("the runtime of this node has no such stream")]
    Unsupported,
    /// The container engine reports an error, or does not answer.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The kernel refuses the network namespace of a pod.
    #[error("cannot enter the pod's network: {0}; with Docker or containerd, the agent needs root")]
    Network(io::Error),
    /// A log file cannot be read.
    #[error("cannot read the output in {0}: {1}")]
    LogFile(PathBuf, io::Error),
    /// The connection to the supervisor broke.
    #[error("cannot read from the supervisor of the containers: {0}")]
    Supervisor(io::Error),
    /// The connection to the supervisor broke in the middle of a log.
    #[error("the output was cut off: {0}")]
    CutOff(io::Error),
    /// Any other failure. Every error that the supervisor sends arrives as this, because its protocol carries only text.
    #[error("{0}")]
    Failed(String),
}

/// Why a container cannot mount a path of the node.
#[derive(Debug, thiserror::Error)]
pub enum HostPathError {
    /// The path cannot be inspected.
    #[error("{0} is not on this node: {1}")]
    Missing(PathBuf, io::Error),
    /// The file is not of the type that the volume names.
    #[error("{0} is not of the type {1}")]
    WrongType(PathBuf, &'static str),
}

/// Why a call to an engine failed. The text is shown to users.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    /// The engine reports an error.
    #[error("{0}")]
    Refused(String),
    /// The engine does not answer, so it is unknown whether it did the work.
    #[error("{0}")]
    NoAnswer(String),
}

impl EngineError {
    /// The text for users.
    pub(crate) fn into_message(self) -> String {
        match self {
            Self::Refused(message) | Self::NoAnswer(message) => message,
        }
    }
}
