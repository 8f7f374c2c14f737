//! Looks at a runtime from outside, without its supervisor. Tests use it to see what a runtime has left, and to remove that.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use bosun_host::Host;

use crate::containerd::Containerd;
use crate::docker::Docker;
use crate::engine::{Engine, EngineInventory, Images, Sandboxes};
use crate::error::EngineError;
use crate::journal::{Journal, RunRecord};
use crate::linux::cgroups::Cgroups;
use crate::selection::RuntimeKind;

/// The part of a container engine that belongs to one data directory. For the process runtime, it is empty.
pub struct EngineView {
    client: Client,
    owner: String,
}

enum Client {
    Absent,
    Containerd(Box<Containerd>),
    Docker(Box<Docker>),
}

impl EngineView {
    /// `owner` is the content of the file `owner` in `directory`.
    pub fn new(host: Host, kind: RuntimeKind, directory: &Path, owner: String) -> Self {
        let client = match kind {
            RuntimeKind::Process | RuntimeKind::Mixed | RuntimeKind::Builtin => Client::Absent,
            RuntimeKind::Containerd(socket) => {
                Client::Containerd(Box::new(Containerd::new(host, socket, directory)))
            }
            RuntimeKind::Docker(socket) => Client::Docker(Box::new(Docker::new(host, socket))),
        };
        Self { client, owner }
    }

    /// How many containers and sandboxes the engine has.
    pub async fn count(&self) -> Result<usize, EngineError> {
        let inventory = self.inventory().await?;
        Ok(inventory.containers.len() + inventory.sandboxes.len())
    }

    /// The uids of the pods whose sandbox is ready.
    pub async fn ready_sandboxes(&self) -> Result<BTreeSet<Arc<str>>, EngineError> {
        Ok(self.inventory().await?.ready_sandboxes)
    }

    /// The IDs of the images that no container uses, whichever program has pulled them.
    pub async fn unused_images(&self) -> Result<Vec<String>, EngineError> {
        match &self.client {
            Client::Absent => Ok(Vec::new()),
            Client::Containerd(engine) => engine.unused_images().await,
            Client::Docker(engine) => engine.unused_images().await,
        }
    }

    /// Stops the sandbox of a pod, as a user of the engine could.
    pub async fn stop_sandbox(&self, pod_uid: &str) -> Result<(), EngineError> {
        match &self.client {
            Client::Absent => Ok(()),
            Client::Containerd(engine) => engine.stop_sandbox(&self.owner, pod_uid).await,
            Client::Docker(engine) => engine.stop_sandbox(&self.owner, pod_uid).await,
        }
    }

    /// Removes all containers and sandboxes.
    pub async fn remove_all(&self) -> Result<(), EngineError> {
        match &self.client {
            Client::Absent => Ok(()),
            Client::Containerd(engine) => remove_all(&**engine, &self.owner).await,
            Client::Docker(engine) => remove_all(&**engine, &self.owner).await,
        }
    }

    async fn inventory(&self) -> Result<EngineInventory, EngineError> {
        match &self.client {
            Client::Absent => Ok(EngineInventory::default()),
            Client::Containerd(engine) => engine.list(&self.owner).await,
            Client::Docker(engine) => engine.list(&self.owner).await,
        }
    }
}

async fn remove_all(engine: &impl Engine, owner: &str) -> Result<(), EngineError> {
    let inventory = engine.list(owner).await?;
    for (id, _, handle) in inventory.containers {
        engine.remove(&handle, &id).await?;
    }
    for pod_uid in inventory.sandboxes {
        engine.remove_sandbox(owner, &pod_uid).await?;
    }
    Ok(())
}

/// The PIDs of the containers that the process runtime of `directory` has recorded as started, and not as ended. Empty if its
/// journal cannot be read.
pub fn started_processes(host: &Host, directory: &Path) -> Vec<i32> {
    let Ok((journal, _)) = Journal::read(host, &directory.join("containers.journal"), "") else {
        return Vec::new();
    };
    let content = journal.content();
    let records = content
        .pods
        .values()
        .flat_map(BTreeMap::values)
        .flat_map(BTreeMap::values);
    let mut pids = Vec::new();
    for record in records {
        if let RunRecord::Started(mark) = record {
            pids.push(mark.pid);
        }
    }
    pids
}

/// Whether this process can limit the CPU time, the memory and the processes of containers. Finds out with a control group that has
/// `owner` in its name.
pub fn can_enforce_limits(host: &Host, owner: &str) -> bool {
    Cgroups::find(&*host.disk, owner).missing_controllers().is_empty()
}
