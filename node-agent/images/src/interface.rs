//! What callers give to the store, and what they get.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::platform::Machine;
use crate::registry::Registries;

/// Where a store keeps images, and where it gets them.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Created by the first pull. Several processes may use it at once.
    pub directory: PathBuf,
    /// How to reach registries.
    pub registries: Registries,
    /// The socket of a Docker that is asked for each name before any registry.
    pub local_docker: Option<PathBuf>,
    /// A program that calls [`unpack_main`](crate::unpack_main) if its first argument is [`UNPACK_COMMAND`](crate::UNPACK_COMMAND).
    pub program: PathBuf,
}

/// A container's request for its image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// The name, as the pod has it.
    pub name: String,
    /// The pod's namespace.
    pub namespace: String,
    /// When to pull the image.
    pub policy: PullPolicy,
    /// The pod's logins for this image, in the order in which they are tried.
    pub credentials: Vec<Credential>,
}

/// When to pull an image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PullPolicy {
    /// Never. The image must be on the node.
    Never,
    /// If the image is not on the node.
    #[default]
    IfMissing,
    /// Each time, since the name may refer to another image by now.
    Always,
}

/// A login for a registry. The `Debug` form omits the password.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credential {
    /// The registry, as HOST or HOST:PORT.
    pub server: String,
    /// The user name.
    pub username: String,
    /// The password.
    pub password: String,
    /// The uid of the Secret that holds the login, if one does. The Secret keeps its access to stored images when the login is renewed.
    pub secret_uid: Option<String>,
}

impl fmt::Debug for Credential {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}@{}", self.username, self.server)
    }
}

/// An unpacked image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    /// For `imageID`: `REGISTRY/PATH@DIGEST`, or the digest of the configuration if the image is from no registry.
    pub id: String,
    /// How to run it.
    pub config: ImageConfig,
    /// The absolute path of the directory with all layers.
    pub layers_directory: PathBuf,
    /// The names of its layers in that directory, top first. At least one, and few enough for the options of one mount.
    pub layers: Vec<String>,
    /// The image is not collected while any process holds a shared flock(2) on this file, nor for two minutes after it was asked for.
    pub lock: PathBuf,
    /// How long it took to ask a registry or to read an archive, if that was needed.
    pub pulled_in: Option<Duration>,
}

/// What an image says about its containers. A value that it does not set is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageConfig {
    /// The default for `command`.
    pub entrypoint: Vec<String>,
    /// The default for `args`.
    pub cmd: Vec<String>,
    /// Variables, as `NAME=VALUE`.
    pub env: Vec<String>,
    /// `USER` or `USER:GROUP`, each a name or a number.
    pub user: String,
    /// The working directory.
    pub working_dir: String,
    /// The signal that stops the program, as a name or a number.
    pub stop_signal: String,
    /// The paths that `VOLUME` names, sorted.
    pub volumes: Vec<String>,
    /// Such as `arm64`. Empty if the stored record lacks it.
    #[serde(default)]
    pub architecture: String,
}

impl ImageConfig {
    /// A sentence with both platforms, if the image is labelled for a CPU that this machine could only emulate.
    pub fn platform_mismatch(&self) -> Option<String> {
        Machine::this().mismatch(&self.architecture)
    }
}

/// Why a container does not get its image.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImageError {
    /// The image must not be pulled, and the node lacks it or has it only for other logins.
    #[error("the image is not on the node, and must not be pulled")]
    NotPresent,
    /// The image cannot be pulled.
    #[error("{problem}")]
    Pull {
        /// For users. Does not repeat the name of the image.
        problem: String,
        /// [`PullPolicy::IfMissing`] would have succeeded.
        is_on_node: bool,
        /// No registry has the image for this node: the node is offline, may ask no registry, or each registry denies having
        /// it. False for a failure that may pass, such as a timeout, a refused connection, 429 or 5xx.
        is_absent: bool,
    },
}
