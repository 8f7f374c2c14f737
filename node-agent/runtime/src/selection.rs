//! Which runtimes exist, and which one a node uses when none is configured.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use bosun_host::Host;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::timeout;

use crate::container::{BuiltinImages, ContainerId};
use crate::containerd::{self, Containerd};
use crate::directory_identity::directory_identity;
use crate::docker::{self, Docker};
use crate::engine::Engine;
use crate::error::EngineError;
use crate::error::RuntimeError;
use crate::logs::{create_run_file, logs_root};

/// The file in the data directory that stores which runtime it uses.
const RECORD: &str = "runtime";
/// When choosing automatically, skip an engine that does not report its version within this time.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// What runs containers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuntimeKind {
    /// The node itself: containers are processes with its files.
    Process,
    /// The node itself, with images for the pods that need theirs.
    Mixed,
    /// The node itself, with images for all pods that name one.
    Builtin,
    /// containerd, by its socket.
    Containerd(PathBuf),
    /// Docker, by its socket.
    Docker(PathBuf),
}

impl RuntimeKind {
    /// The prefix of versions and container IDs.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Process | Self::Mixed | Self::Builtin => "process",
            Self::Containerd(_) => "containerd",
            Self::Docker(_) => "docker",
        }
    }

    /// Whether another program runs the containers.
    pub fn is_engine(&self) -> bool {
        matches!(self, Self::Containerd(_) | Self::Docker(_))
    }

    /// Which pods get their image from the node's own store.
    pub fn builtin_images(&self) -> Option<BuiltinImages> {
        match self {
            Self::Mixed => Some(BuiltinImages::IfNeeded),
            Self::Builtin => Some(BuiltinImages::ByDefault),
            Self::Process | Self::Containerd(_) | Self::Docker(_) => None,
        }
    }

    /// The engines at their usual sockets.
    pub fn usual_engines() -> [Self; 2] {
        [
            Self::Containerd(containerd::SOCKET.into()),
            Self::Docker(docker::SOCKET.into()),
        ]
    }

    /// Removes what tells the engine about the node's bridge. Does nothing if the engine does not answer.
    pub async fn leave_pod_network(&self, host: &Host) -> Result<(), RuntimeError> {
        // Only containers need the data directory.
        let directory = Path::new("");
        let removed = match self {
            _ if !self.answers(host, directory).await => Ok(()),
            Self::Process | Self::Mixed | Self::Builtin => Ok(()),
            Self::Containerd(socket) => {
                containerd::cni::remove(&Containerd::new(host.clone(), socket.clone(), directory)).await
            }
            Self::Docker(socket) => docker::network::remove(&Docker::new(host.clone(), socket.clone())).await,
        };
        removed.map_err(|error| RuntimeError::Unfit(error.into_message()))
    }

    /// [`Runtime::log_file`](crate::Runtime::log_file) for the containers of this data directory.
    pub(crate) async fn log_file(
        &self,
        host: &Host,
        directory: &Path,
        id: &ContainerId,
    ) -> Result<Option<PathBuf>, RuntimeError> {
        match self {
            Self::Process | Self::Mixed | Self::Builtin | Self::Containerd(_) => {
                let root = logs_root(directory);
                let path = create_run_file(&*host.disk, &root, id).map_err(|source| RuntimeError::File {
                    path: root.display().to_string(),
                    source,
                })?;
                Ok(Some(std::path::absolute(&path).unwrap_or(path)))
            }
            Self::Docker(socket) => {
                let owner = directory_identity(host, directory)?;
                let found = Docker::new(host.clone(), socket.clone())
                    .log_file(&owner, id)
                    .await;
                found.map_err(|error| RuntimeError::Unfit(error.into_message()))
            }
        }
    }

    /// Whether an engine of this kind answers.
    pub(crate) async fn answers(&self, host: &Host, directory: &Path) -> bool {
        self.version(host, directory).await.is_ok()
    }

    /// The version of the engine. The error says why it cannot be used.
    async fn version(&self, host: &Host, directory: &Path) -> Result<String, String> {
        let version = async {
            match self {
                Self::Process | Self::Mixed | Self::Builtin => {
                    Err(EngineError::Refused("it is no engine".to_owned()))
                }
                Self::Containerd(socket) => {
                    let engine = Containerd::new(host.clone(), socket.clone(), directory);
                    engine.version().await
                }
                Self::Docker(socket) => Docker::new(host.clone(), socket.clone()).version().await,
            }
        };
        match timeout(ANSWER_MAX, version).await {
            Ok(answer) => answer.map_err(EngineError::into_message),
            Err(_) => Err(format!(
                "{self} does not answer within {} s",
                ANSWER_MAX.as_secs()
            )),
        }
    }
}

/// `NAME` or `NAME=SOCKET`.
impl fmt::Display for RuntimeKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Process => formatter.write_str(self.name()),
            Self::Mixed => formatter.write_str("mixed"),
            Self::Builtin => formatter.write_str("builtin"),
            Self::Containerd(socket) | Self::Docker(socket) => {
                write!(formatter, "{}={}", self.name(), socket.display())
            }
        }
    }
}

impl FromStr for RuntimeKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, socket) = match text.split_once('=') {
            Some((name, socket)) => (name, Some(socket)),
            None => (text, None),
        };
        let at = |usual: &str| PathBuf::from(socket.unwrap_or(usual));
        match name {
            "process" if socket.is_none() => Ok(Self::Process),
            "mixed" if socket.is_none() => Ok(Self::Mixed),
            "builtin" if socket.is_none() => Ok(Self::Builtin),
            "containerd" => Ok(Self::Containerd(at(containerd::SOCKET))),
            "docker" => Ok(Self::Docker(at(docker::SOCKET))),
            _ => Err(
                "use mixed, builtin, process, containerd or docker; an engine may be followed by =SOCKET"
                    .to_owned(),
            ),
        }
    }
}

/// The selected runtime and the reason for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuntimeChoice {
    /// The runtime.
    pub kind: RuntimeKind,
    /// Shown in the agent's log.
    pub reason: String,
}

/// Selects the runtime of a data directory: the one it used before, else the first engine that answers, else
/// `builtin`.
pub fn choose_runtime<'a>(host: &'a Host, directory: &'a Path) -> BoxFuture<'a, RuntimeChoice> {
    recorded_or_answering(host, directory).boxed()
}

async fn recorded_or_answering(host: &Host, directory: &Path) -> RuntimeChoice {
    if let Some(kind) = recorded_runtime(host, directory) {
        let reason = format!(
            "as before; remove {} to choose again",
            directory.join(RECORD).display()
        );
        return RuntimeChoice { kind, reason };
    }
    let mut problems = Vec::new();
    for kind in RuntimeKind::usual_engines() {
        match kind.version(host, directory).await {
            Ok(version) => {
                let reason = format!("{version} answers");
                return RuntimeChoice { kind, reason };
            }
            Err(problem) => problems.push(problem),
        }
    }
    RuntimeChoice {
        kind: RuntimeKind::Builtin,
        reason: format!("no container engine can be used: {}", problems.join("; ")),
    }
}

/// The runtime that a data directory has used last.
pub fn recorded_runtime(host: &Host, directory: &Path) -> Option<RuntimeKind> {
    let recorded = host.disk.read(&directory.join(RECORD)).ok()?;
    String::from_utf8_lossy(&recorded).trim().parse().ok()
}

/// Stores the runtime of a data directory for the next [`choose_runtime`].
pub fn remember_runtime(host: &Host, directory: &Path, kind: &RuntimeKind) -> std::io::Result<()> {
    host.disk.create_directory(directory)?;
    let path = directory.join(RECORD);
    let text = kind.to_string();
    if host.disk.read(&path).is_ok_and(|known| known == text.as_bytes()) {
        return Ok(());
    }
    host.disk.write_atomically(&path, text.as_bytes())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bosun_host_testing::Pipes;

    use super::*;

    /// The reason was that no engine answers, while containerd answered without its CRI plugin.
    #[tokio::test]
    async fn an_engine_that_cannot_be_used_is_named() {
        let network = Arc::new(Pipes::default());
        let (_reporter, other_service) = tonic_health::server::health_reporter();
        let serving = tonic::transport::Server::builder().add_service(other_service);
        tokio::spawn(serving.serve_with_incoming(network.serve(containerd::SOCKET)));
        let host = Host {
            network,
            ..Host::system()
        };
        let choice = choose_runtime(&host, Path::new("/nonexistent")).await;
        assert_eq!(choice.kind, RuntimeKind::Builtin);
        assert!(choice.reason.contains("disabled_plugins"), "{}", choice.reason);
    }

    #[test]
    fn a_runtime_is_read_as_it_is_written() {
        for text in [
            "process",
            "mixed",
            "builtin",
            "containerd=/b.sock",
            "docker=/a.sock",
        ] {
            assert_eq!(text.parse::<RuntimeKind>().unwrap().to_string(), text);
        }
        assert_eq!("docker".parse(), Ok(RuntimeKind::Docker(docker::SOCKET.into())));
        for wrong in ["", "process=/a", "podman"] {
            assert!(wrong.parse::<RuntimeKind>().is_err(), "{wrong}");
        }
    }
}
