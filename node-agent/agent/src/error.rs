//! Why an agent cannot run, or why it stopped.

use std::path::PathBuf;

use bosun_host::DataDirectoryError;
use bosun_runtime::RuntimeError;

/// Why an agent cannot run, or why it stopped. Each message names the setting or file, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// A setting that cannot work.
    #[error("{field}: {problem}")]
    Setting {
        /// Which setting.
        field: &'static str,
        /// What is wrong, and a correct value.
        problem: String,
    },
    /// The data directory cannot be used, for example because another agent uses it.
    #[error(transparent)]
    DataDirectory(#[from] DataDirectoryError),
    /// The file that says which pod has which devices is damaged.
    #[error("cannot read {}, which says which devices are in use; stop the containers that have devices, then remove the file", path.display())]
    DeviceAssignments {
        /// The file.
        path: PathBuf,
        /// Why it cannot be read.
        source: std::io::Error,
    },
    /// The runtime cannot be used.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// The control plane refuses this node.
    #[error("server {server} refuses node {node:?}: {message}")]
    Refused {
        /// Which server.
        server: String,
        /// The node's name.
        node: String,
        /// The server's error message.
        message: String,
    },
}
