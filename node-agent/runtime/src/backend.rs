//! What a supervisor needs from the runtime that it runs, in addition to what agents use.

use std::time::Duration;

use tokio::time::timeout;

use crate::container::{ContainerId, Inventory};
use crate::interface::Runtime;
use crate::journal::Journal;

/// How long an agent that connects waits for containers that are just starting. A slower start is reported later.
const STARTS_TIMEOUT: Duration = Duration::from_secs(2);

/// A runtime that a supervisor can run. Agents come and go, the runtime stays.
pub(crate) trait Backend: Runtime + Clone {
    /// The record of its containers, once [`Runtime::recover`] was called.
    fn journal(&self) -> Option<&Journal>;

    /// Waits until no container is between being requested and being recorded.
    fn wait_for_starts(&self) -> impl Future<Output = ()> + Send;

    /// Whether no container runs or is starting.
    fn is_idle(&self) -> bool;

    /// Whether a container of this pod runs or is starting.
    fn runs_pod(&self, pod_uid: &str) -> bool;

    /// The end of the lease as a time since boot, if there has been a lease.
    fn lease_end(&self) -> Option<Duration>;

    /// [`Runtime::extend_lease`] with a time since boot, which means the same in every process.
    fn extend_lease_since_boot(&self, until: Duration);

    /// [`Runtime::resume`] with a time since boot.
    fn resume_since_boot(&self, id: &ContainerId, lease_end: Duration);

    /// All recorded containers as they are now.
    fn containers(&self) -> Inventory;

    /// Whether containers can run from the node's own store of images.
    fn image_support(&self) -> impl Future<Output = ImageSupport> + Send {
        std::future::ready(ImageSupport::none(
            "its supervisor uses a container engine".to_owned(),
        ))
    }

    /// Removes everything that an engine keeps of ended containers. Nobody will read it.
    fn remove_everything(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// All recorded containers, for an agent that has just connected.
    fn inventory(&self) -> impl Future<Output = Inventory> + Send {
        async {
            drop(timeout(STARTS_TIMEOUT, self.wait_for_starts()).await);
            self.containers()
        }
    }
}

/// What a machine allows containers that run from an image without an engine.
#[derive(Clone, Debug)]
pub(crate) struct ImageSupport {
    /// Why they cannot run.
    pub(crate) obstacle: Option<String>,
    /// What is missing to keep them from harming the node.
    pub(crate) missing_isolation: Option<String>,
}

impl ImageSupport {
    pub(crate) fn none(obstacle: String) -> Self {
        Self {
            missing_isolation: Some(obstacle.clone()),
            obstacle: Some(obstacle),
        }
    }
}
