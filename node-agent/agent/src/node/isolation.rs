//! Notices when the runtime begins to isolate pods. containerd does so only once it has a network for them.

use std::sync::Arc;
use std::time::Duration;

use bosun_proto::POD_ISOLATION;
use bosun_proto::node::JoinRequest;
use bosun_runtime::{PodBridge, Runtime};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::session::{Sessions, next_session};

/// How often the runtime is asked, since somebody may install a CNI.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Waits until the runtime isolates pods, and tells the servers. They read the features of a node only from a join.
pub(crate) async fn declare_later<R: Runtime>(
    runtime: Arc<R>,
    mut bridge: watch::Receiver<Option<PodBridge>>,
    join: watch::Sender<JoinRequest>,
    mut sessions: Sessions,
) {
    loop {
        if let Ok(Err(_agent_has_stopped)) = timeout(CHECK_INTERVAL, bridge.changed()).await {
            return;
        }
        let bridge = *bridge.borrow_and_update();
        if runtime.pod_isolation(bridge).await.is_isolated {
            break;
        }
    }
    join.send_modify(|join| {
        let status = join.node.get_or_insert_default().status.get_or_insert_default();
        status.declared_features.push(POD_ISOLATION.to_owned());
    });
    if let Some(session) = next_session(&mut sessions).await {
        tracing::info!("pods get networks of their own now; joining again to tell the servers");
        session.ended.cancel();
    }
}
