//! The namespaces that the containers of a pod share. The supervisor holds them by descriptor, so they need no process and end
//! with it.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::sync::Arc;

use bosun_host::{ContainersOnLoopback, Host};
use parking_lot::Mutex;
use rustix::fs::{Mode, OFlags, open};
use rustix::process::getuid;
use rustix::thread::{UnshareFlags, move_into_link_name_space};

use crate::error::StreamError;
use crate::linux::namespaces::on_own_thread;
use crate::prepare::SandboxSpec;
use crate::process::pod_network::{PodNetwork, PodNetworks};

/// The sandbox of one pod. Locked while it is created, so that containers which start together get the same one.
type Slot = Arc<Mutex<Option<Arc<Sandbox>>>>;

/// The sandboxes of all pods.
pub(in crate::process) struct Sandboxes {
    host: Host,
    networks: PodNetworks,
    by_pod: Mutex<BTreeMap<Arc<str>, Slot>>,
}

pub(super) struct Sandbox {
    /// Absent if the pod uses the node's network.
    network: Option<PodNetwork>,
    /// Absent unless the pod [needs it](SandboxSpec::needs_ipc_namespace).
    ipc: Option<OwnedFd>,
    /// The sysctls that could not be set, each with the reason.
    pub(super) ignored_sysctls: Vec<String>,
    /// On the node's network, this tells a server that not every client on loopback is its owner.
    _announcement: Option<ContainersOnLoopback>,
}

impl Sandboxes {
    pub(super) fn new(host: &Host, directory: &Path) -> Self {
        Self {
            host: host.clone(),
            networks: PodNetworks::new(host, directory),
            by_pod: Mutex::default(),
        }
    }

    /// Returns the sandbox of the pod if it has one.
    pub(super) fn create(&self, pod_uid: &Arc<str>, spec: &SandboxSpec) -> Result<Arc<Sandbox>, String> {
        let slot = Arc::clone(self.by_pod.lock().entry(Arc::clone(pod_uid)).or_default());
        let mut slot = slot.lock();
        if let Some(sandbox) = &*slot {
            return Ok(Arc::clone(sandbox));
        }
        let network = self.networks.create(pod_uid, spec)?;
        let announcement = network
            .is_none()
            .then(|| ContainersOnLoopback::announce(getuid().as_raw()));
        let mut sandbox = Sandbox {
            ignored_sysctls: Vec::new(),
            network,
            ipc: spec
                .needs_ipc_namespace()
                .then(|| on_own_thread(&self.host, new_ipc_namespace))
                .transpose()?,
            _announcement: announcement
                .transpose()
                .map_err(|error| format!("cannot tell the servers of this machine about the pod: {error}"))?,
        };
        if !spec.sysctls.is_empty() {
            sandbox.ignored_sysctls = sandbox.set_sysctls(&self.host, spec.clone())?;
        }
        Ok(Arc::clone(slot.insert(Arc::new(sandbox))))
    }

    pub(super) fn get(&self, pod_uid: &str) -> Option<Arc<Sandbox>> {
        let slot = self.by_pod.lock().get(pod_uid).cloned()?;
        slot.lock().clone()
    }

    pub(in crate::process) fn network_namespace(&self, pod_uid: &str) -> Result<OwnedFd, StreamError> {
        let sandbox = self.get(pod_uid).ok_or(StreamError::NotRunning)?;
        let namespace = sandbox
            .network
            .as_ref()
            .ok_or(StreamError::Unsupported)?
            .namespace();
        namespace.try_clone_to_owned().map_err(StreamError::Network)
    }

    /// The sandbox ends with the last container in it.
    pub(in crate::process) fn remove(&self, pod_uid: &str) {
        self.by_pod.lock().remove(pod_uid);
    }

    pub(in crate::process) fn pods(&self) -> Vec<Arc<str>> {
        self.by_pod.lock().keys().cloned().collect()
    }
}

impl Sandbox {
    pub(super) fn address(&self) -> Option<String> {
        self.network.as_ref().map(|network| network.address().to_string())
    }

    /// Whether several containers share it.
    pub(super) fn is_shared(&self) -> bool {
        self.ipc.is_some()
    }

    /// What a container has to join.
    pub(super) fn namespaces(&self) -> io::Result<Vec<OwnedFd>> {
        let network = self.network.iter().map(PodNetwork::namespace);
        let all = network.chain(self.ipc.iter().map(AsFd::as_fd));
        all.map(|namespace| namespace.try_clone_to_owned()).collect()
    }

    /// Returns those that the pod has to do without. /proc/sys shows the namespaces of the thread that opens it.
    fn set_sysctls(&self, host: &Host, mut spec: SandboxSpec) -> Result<Vec<String>, String> {
        let mut ignored = Vec::new();
        if self.network.is_none() {
            ignored.extend(spec.drop_network_sysctls());
        }
        let cannot_enter = |error: io::Error| format!("cannot enter the namespaces of the pod: {error}");
        let namespaces = self.namespaces().map_err(cannot_enter)?;
        on_own_thread(host, move || {
            for namespace in namespaces {
                move_into_link_name_space(namespace.as_fd(), None)
                    .map_err(|error| cannot_enter(error.into()))?;
            }
            for (name, value) in spec.sysctls {
                let path = format!("/proc/sys/{}", name.replace('.', "/"));
                let written = open(path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())
                    .and_then(|file| rustix::io::write(file, value.as_bytes()));
                ignored.extend(written.err().map(|error| format!("{name}: {error}")));
            }
            Ok(ignored)
        })
    }
}

fn new_ipc_namespace() -> Result<OwnedFd, String> {
    bosun_linux::unshare(UnshareFlags::NEWIPC)
        .and_then(|()| {
            open(
                "/proc/thread-self/ns/ipc",
                OFlags::RDONLY | OFlags::CLOEXEC,
                Mode::empty(),
            )
        })
        .map_err(|error| format!("cannot create the IPC namespace of the pod: {error}"))
}
