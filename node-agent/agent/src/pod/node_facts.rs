//! What the lifecycle of a pod knows about its node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use bosun_csi::MountState;
use bosun_proto::Key;
use bosun_proto::core_v1::Pod;
use bosun_proto::pod_runtime::{NodeRuntime, from_image};
use bosun_proto::scalars::Amount;
use bosun_runtime::BuiltinImages;

use super::ignored_limits::IgnoredLimits;
use super::network;
use super::settings::KnownSettings;
use crate::devices::Devices;

/// The properties of the node that pods can see or depend on.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeFacts {
    /// Its name.
    pub name: String,
    /// The kernel's boot id, and the supervisor in that boot. As long as both stay, the journal has every start.
    pub boot: String,
    /// Its address, as others see it. Pods without their own address have it, too.
    pub address: String,
    /// Where probes and hooks reach pods without their own address: 127.0.0.1, because some programs listen only there, or the
    /// address in the settings.
    pub probe_address: String,
    /// What pods may use, by resource name.
    pub allocatable: BTreeMap<String, Amount>,
    /// All its memory, including the reserve.
    pub memory_bytes: i64,
    /// The limits that it cannot enforce.
    pub ignored_limits: IgnoredLimits,
    /// The prefix of container IDs in statuses, such as `process`.
    pub runtime_name: String,
    /// An engine runs the containers, so all of them need an image. For one pod, ask [`Self::runs_image`].
    pub has_images: bool,
    /// Which pods get their images without an engine.
    pub builtin_images: Option<BuiltinImages>,
    /// The LoadedImages that the node knows. Servers send those that a pod names before the pod.
    pub loaded_images: BTreeSet<Key>,
    /// Containers can have volumes.
    pub mounts_volumes: bool,
    /// The directory with the volumes of pods, as an absolute path.
    pub volumes: PathBuf,
    /// The directory with the output of containers, as an absolute path. `None` with Docker, which has its own.
    pub logs: Option<PathBuf>,
    /// The port on which the agent forwards to the API for pods. `None` if it cannot.
    pub api_port: Option<u16>,
    /// The agent runs as root, and so do its processes unless their pod names a user.
    pub is_root: bool,
    /// How many processes and threads a container may have.
    pub processes_max: Option<u64>,
    /// The limit for containers from images if `processes_max` is not set.
    pub image_processes_max: Option<u64>,
    /// The ConfigMaps and Secrets that pods of the node refer to.
    pub settings: KnownSettings,
    /// How far the volumes are that depend on CSI, by the uid of their pod and their name in it.
    pub csi_mounts: BTreeMap<Arc<str>, BTreeMap<String, MountState>>,
    /// The servers have gone back to an earlier state, and some node may still run copies of fenced pods that they do not know.
    pub holds_fenced: bool,
    /// The priority of a pod without a PriorityClass against other namespaces; `None` if its `spec.priority` counts there too.
    pub priority_without_class: Option<i32>,
    /// See [`crate::Config::is_embedded`].
    pub is_embedded: bool,
    /// The Services, policies and other nodes.
    pub network: bosun_network::View,
    /// How pods reach Services.
    pub reach: network::Reach,
    /// The built-in runtime gives pods from images networks of their own.
    pub has_pod_networks: bool,
    /// Its devices, and which pod has which.
    pub devices: Devices,
}

impl NodeFacts {
    /// What runs the node's containers.
    pub fn runtime(&self) -> NodeRuntime {
        match self.builtin_images {
            None if self.has_images => NodeRuntime::Engine,
            None => NodeRuntime::Process,
            Some(BuiltinImages::IfNeeded) => NodeRuntime::Mixed,
            Some(BuiltinImages::ByDefault) => NodeRuntime::Builtin,
        }
    }

    /// How many processes and threads each container of a pod may have.
    pub fn processes_limit(&self, pod: &Pod) -> Option<u64> {
        self.processes_max
            .or(self.image_processes_max.filter(|_| self.runs_image(pod)))
    }

    /// Whether the pod of a record runs from its images. That can change until its first container starts.
    pub fn runs_image(&self, pod: &Pod) -> bool {
        self.has_images || from_image(pod) == Some(true)
    }
}
