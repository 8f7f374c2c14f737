//! Keeps pods that need their images away from a machine that cannot run images.

use std::sync::Arc;
use std::time::Duration;

use bosun_proto::node::JoinRequest;
use bosun_proto::pod_runtime::CANNOT_RUN_IMAGES;
use bosun_runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::config::Config;
use crate::session::{Sessions, next_session};

/// How often the runtime tries again, since an obstacle such as a full disk may pass.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// Declares [`CANNOT_RUN_IMAGES`] for as long as it holds. Must be called before the first join.
pub(crate) async fn declare<R: Runtime>(
    tasks: &mut JoinSet<()>,
    config: &Config,
    runtime: &Arc<R>,
    join: &watch::Sender<JoinRequest>,
    sessions: &Sessions,
) {
    // A pod would wait for another node for ever. On this node, its status names the obstacle and the cure.
    if config.is_embedded {
        return;
    }
    let Some(reason) = runtime.image_obstacle().await else {
        return;
    };
    tracing::warn!(
        reason,
        "this node cannot run images, so it takes no pods that need them"
    );
    join.send_modify(|join| features(join).push(CANNOT_RUN_IMAGES.to_owned()));
    bosun_host::spawn_in(
        tasks,
        withdraw_later(Arc::clone(runtime), join.clone(), sessions.clone()),
    );
}

/// The servers read the features of a node only from a join.
async fn withdraw_later<R: Runtime>(
    runtime: Arc<R>,
    join: watch::Sender<JoinRequest>,
    mut sessions: Sessions,
) {
    loop {
        sleep(CHECK_INTERVAL).await;
        if runtime.image_obstacle().await.is_none() {
            break;
        }
    }
    join.send_modify(|join| features(join).retain(|feature| feature != CANNOT_RUN_IMAGES));
    if let Some(session) = next_session(&mut sessions).await {
        tracing::info!("this node can run images now; joining again to tell the servers");
        session.ended.cancel();
    }
}

fn features(join: &mut JoinRequest) -> &mut Vec<String> {
    let node = join.node.get_or_insert_default();
    &mut node.status.get_or_insert_default().declared_features
}
