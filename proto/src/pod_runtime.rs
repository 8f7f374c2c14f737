//! Whether a pod runs from its images or as host processes. The scheduler, admission and the agent share this rule, and
//! docs/reference/images.md has it as a table. Only the agent can find out whether its node has a pod's programs, and whether an
//! image has an entrypoint.

use crate::core_v1::{Container, Pod, PodCondition, PodSpec};

/// Part of `status.declaredFeatures` of a node with the runtime `mixed`.
pub const MIXED_RUNTIME: &str = "bosun.dev/mixed-runtime";
/// Part of `status.declaredFeatures` of a node with the runtime `builtin`.
pub const BUILTIN_RUNTIME: &str = "bosun.dev/builtin-runtime";
/// Part of `status.declaredFeatures` of a node that has host processes, too, and isolates the pods that run from images. It is
/// not [`crate::POD_ISOLATION`], because such a node isolates only the pods with [`NEEDS_ISOLATION`].
pub const IMAGE_ISOLATION: &str = "bosun.dev/image-isolation";
/// Part of `status.declaredFeatures` of a node that has host processes, too, and gives each pod from images its own address.
pub const IMAGE_ADDRESSES: &str = "bosun.dev/image-addresses";
/// Part of `status.declaredFeatures` of a `mixed` or `builtin` node whose machine can start no container from an image.
pub const CANNOT_RUN_IMAGES: &str = "bosun.dev/cannot-run-images";

/// Part of `status.declaredFeatures` of a node that has the runtime `mixed` only because its data directory had it before.
pub const KEPT_MIXED_RUNTIME: &str = "bosun.dev/kept-mixed-runtime";
/// Part of `status.declaredFeatures` of a node of `bosun up`, `run` or `chaos`. It takes pods whose NetworkPolicies it cannot enforce.
pub const TRIAL_NODE: &str = "bosun.dev/trial-node";

/// The `runtimeClassName` of a pod that asks for its images.
pub const IMAGE_CLASS: &str = "bosun-image";
/// The `runtimeClassName` of a pod that asks for host processes.
pub const HOST_CLASS: &str = "bosun-host";

/// The condition by which the agent of a `mixed` or `builtin` node says whether a pod has got its images.
pub const FROM_IMAGE: &str = "bosun.dev/FromImage";
/// A reason of [`FROM_IMAGE`]: the node has the pod's programs.
pub const HOST_COMMAND: &str = "HostCommand";
/// A reason of [`FROM_IMAGE`]: one container of the pod has no image.
pub const NO_IMAGE: &str = "NoImage";
/// A reason of [`FROM_IMAGE`]: the node has tried to get an image, and could not. The message says why.
pub const IMAGE_UNAVAILABLE: &str = "ImageUnavailable";
/// The reason of Events about a pod that names an image and runs as host processes.
pub const IMAGE_NOT_USED: &str = "ImageNotUsed";
/// The condition by which a server tells an agent that a pod must not be a host process. It is never stored.
pub const NEEDS_ISOLATION: &str = "bosun.dev/NeedsIsolation";
/// The condition by which a server tells an agent why it cannot run a pod as its RuntimeClass asks. It is never stored.
pub const NO_RUNTIME_HANDLER: &str = "bosun.dev/NoRuntimeHandler";

/// How the message of a waiting container begins while its image is being pulled.
pub const PULLING: &str = "pulling image";

/// The word that `bosun run -i` puts before its command. The agent provides this program.
pub const TETHER: &str = "bosun-tether";

/// A variable of a host process with `hostPID`: for how many seconds its background processes may outlive it. A runtime that waits
/// for them removes the variable.
pub const BACKGROUND_SECONDS: &str = "BOSUN_BACKGROUND_SECONDS";
/// The reason of a container, and of its Event, if background processes still ran after [`BACKGROUND_SECONDS`].
pub const BACKGROUND_KILLED: &str = "BackgroundKilled";

/// What runs the containers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRuntime {
    /// Only host processes.
    Process,
    /// Host processes, and images for pods that could not run otherwise.
    Mixed,
    /// Images, and host processes for pods that have none or ask for that.
    Builtin,
    /// Only images: Docker or containerd.
    Engine,
}

/// What a pod's spec and namespace say about its images. The first variant that fits counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImageNeed {
    /// Its namespace has a Pod Security level, or its author lacks full control.
    Isolation,
    /// It has [`IMAGE_CLASS`].
    ImageClass,
    /// It has [`HOST_CLASS`].
    HostClass,
    /// A container has no image.
    NoImage,
    /// A container names no program.
    Entrypoint,
    /// It could run either way.
    Optional,
}

impl ImageNeed {
    /// The need of a pod with this spec.
    pub fn of(spec: &PodSpec, needs_isolation: bool) -> Self {
        if needs_isolation {
            Self::Isolation
        } else {
            Self::of_spec(spec)
        }
    }

    /// The need of a pod with this spec, in a namespace without a Pod Security level.
    pub fn of_spec(spec: &PodSpec) -> Self {
        let containers = || spec.init_containers.iter().chain(&spec.containers);
        match spec.runtime_class_name.as_deref() {
            Some(IMAGE_CLASS) => Self::ImageClass,
            Some(HOST_CLASS) => Self::HostClass,
            _ if containers().any(|container| container.image.is_empty()) => Self::NoImage,
            _ if containers().any(|container| program(container).is_none()) => Self::Entrypoint,
            _ => Self::Optional,
        }
    }

    /// The need of a pod or, once its agent has decided, the need that stands for what the pod has got.
    pub fn of_pod(pod: &Pod) -> Self {
        match from_image(pod) {
            Some(true) => Self::ImageClass,
            Some(false) => Self::HostClass,
            None => pod.spec.as_deref().map_or(Self::NoImage, Self::of_spec),
        }
    }

    /// Whether the pod asks for host processes, or can only run so.
    pub fn is_for_host(self) -> bool {
        matches!(self, Self::HostClass | Self::NoImage)
    }

    /// Whether the pod must never run as host processes.
    pub fn forbids_host(self) -> bool {
        matches!(self, Self::Isolation | Self::ImageClass)
    }

    /// Whether the pod may get a node with this runtime.
    pub fn allows(self, runtime: NodeRuntime) -> bool {
        match runtime {
            NodeRuntime::Process => !self.forbids_host(),
            NodeRuntime::Mixed | NodeRuntime::Builtin => true,
            NodeRuntime::Engine => !self.is_for_host(),
        }
    }

    /// Whether the pod runs from its images on a node with this runtime. `None` if the node's agent decides that.
    pub fn gets_image(self, runtime: NodeRuntime) -> Option<bool> {
        match (runtime, self) {
            (NodeRuntime::Engine, _)
            | (NodeRuntime::Builtin, Self::Optional)
            | (
                NodeRuntime::Mixed | NodeRuntime::Builtin,
                Self::Isolation | Self::ImageClass | Self::Entrypoint,
            ) => Some(true),
            (NodeRuntime::Process, _) | (_, Self::HostClass | Self::NoImage) => Some(false),
            (NodeRuntime::Mixed, Self::Optional) => None,
        }
    }
}

/// The program that a container would run as a host process. Without `command`, that is the first of `args`, unless it is an option.
pub fn program(container: &Container) -> Option<&String> {
    let of_args = container.args.first().filter(|first| !first.starts_with('-'));
    container.command.iter().find(|word| *word != TETHER).or(of_args)
}

/// The condition [`FROM_IMAGE`] of a pod.
pub fn condition(pod: &Pod) -> Option<&PodCondition> {
    let mut conditions = pod.status.as_ref()?.conditions.iter();
    conditions.find(|condition| condition.r#type == FROM_IMAGE)
}

/// Whether a pod has got its images. `None` until its agent has decided, and if there was no choice.
pub fn from_image(pod: &Pod) -> Option<bool> {
    condition(pod).map(|condition| condition.status == "True")
}
