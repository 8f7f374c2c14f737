//! A pod that its controller still needs, with the answers to what the controller asks of each of its pods.

use std::sync::Arc;

use bosun_proto::core_v1::Pod;
use bosun_proto::{Resource, SharedTexts};

use crate::kinds::job::retained_pods;
use crate::kinds::pod;

/// An entry of the index of open pods.
///
/// A Job may have thousands of pods at once, and goes through all of them when one has ended. To ask the pods themselves would mean
/// several reads from memory for each. These answers are in the tree that the decision walks through anyway.
#[derive(Clone, Debug)]
pub struct OpenPod {
    /// The stored pod.
    pub pod: Arc<Pod>,
    /// Pods that were created together share them in memory.
    pub labels: SharedTexts,
    /// See [`pod::is_active`].
    pub is_active: bool,
    /// See [`pod::is_ready`].
    pub is_ready: bool,
    /// See [`retained_pods::is_retained`].
    pub is_retained: bool,
}

impl OpenPod {
    pub(super) fn new(pod: &Arc<Pod>) -> Self {
        Self {
            pod: Arc::clone(pod),
            labels: pod.metadata().labels.clone(),
            is_active: pod::is_active(pod),
            is_ready: pod::is_ready(pod),
            is_retained: retained_pods::is_retained(pod),
        }
    }
}
