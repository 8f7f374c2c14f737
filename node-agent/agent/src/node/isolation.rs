//! Notices when the runtime begins to isolate pods. containerd does so only once it has a network for them, and a supervisor on a
//! busy machine may answer late.

use std::sync::Arc;
use std::time::Duration;

use bosun_proto::POD_ISOLATION;
use bosun_proto::node::JoinRequest;
use bosun_proto::pod_runtime::IMAGE_ISOLATION;
use bosun_runtime::{PodBridge, Runtime};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::session::{Sessions, next_session};

/// How often the runtime is asked, since somebody may install a CNI.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Waits until the runtime isolates pods, and tells the servers. They read the features of a node only from a join.
/// `private` is the network that the built-in runtime gives to pods while the node has no bridge.
pub(crate) async fn declare_later<R: Runtime>(
    runtime: Arc<R>,
    private: Option<PodBridge>,
    mut bridge: watch::Receiver<Option<PodBridge>>,
    join: watch::Sender<JoinRequest>,
    mut sessions: Sessions,
) {
    loop {
        if let Ok(Err(_agent_has_stopped)) = timeout(CHECK_INTERVAL, bridge.changed()).await {
            return;
        }
        let bridge = *bridge.borrow_and_update();
        let isolation = runtime.pod_isolation(bridge.or(private)).await;
        if isolation.is_isolated {
            break;
        }
        if !isolation.may_change {
            return;
        }
    }
    let feature = if private.is_some() {
        IMAGE_ISOLATION
    } else {
        POD_ISOLATION
    };
    join.send_modify(|join| {
        let status = join.node.get_or_insert_default().status.get_or_insert_default();
        status.declared_features.push(feature.to_owned());
    });
    if let Some(session) = next_session(&mut sessions).await {
        tracing::info!("pods get networks of their own now; joining again to tell the servers");
        session.ended.cancel();
    }
}

#[cfg(test)]
mod tests {
    use bosun_runtime::{
        Cleanup, ContainerId, ContainerSpec, LogRequest, LogStream, PodIsolation, Recovery, RuntimeError,
        RuntimeEvent, StopSignal, StreamError,
    };
    use parking_lot::Mutex;
    use tokio::sync::mpsc;

    use super::*;

    /// Gives these answers to `pod_isolation`, the last one first: `is_isolated` and `may_change`.
    struct Answers(Mutex<Vec<(bool, bool)>>);

    impl Runtime for Answers {
        async fn pod_isolation(&self, _: Option<PodBridge>) -> PodIsolation {
            let (is_isolated, may_change) = self.0.lock().pop().unwrap();
            PodIsolation {
                is_isolated,
                may_change,
                warning: None,
            }
        }

        async fn recover(&self, _: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
            Ok(Recovery::default())
        }

        async fn logs(&self, _: LogRequest) -> Result<LogStream, StreamError> {
            Err(StreamError::Unsupported)
        }

        fn start(&self, _: ContainerSpec) {}
        fn signal(&self, _: &ContainerId, _: StopSignal) {}
        fn clean_up(&self, _: Cleanup) {}
        async fn stop_all(&self) {}
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_answer_counts_and_a_final_one_ends_the_questions() {
        for (private, last, expected) in [
            (None, (true, true), POD_ISOLATION),
            (Some(PodBridge::PRIVATE), (true, false), IMAGE_ISOLATION),
            (Some(PodBridge::PRIVATE), (false, false), ""),
        ] {
            let runtime = Arc::new(Answers(Mutex::new(vec![last, (false, true)])));
            let (_network, bridge) = watch::channel(None);
            let (join, joined) = watch::channel(JoinRequest::default());
            let (_, sessions) = watch::channel(None);
            declare_later(runtime, private, bridge, join, sessions).await;
            let status = joined.borrow().node.clone().and_then(|node| node.status);
            assert_eq!(status.unwrap_or_default().declared_features.concat(), expected);
        }
    }
}
