//! The warnings that depend on how the nodes would run a pod: from its images, or as host processes.

use bosun_proto::Object;
use bosun_proto::core_v1::Node;
use bosun_proto::pod_runtime::{HOST_CLASS, ImageNeed, NodeRuntime};

use super::{NODES_MAX, pod_security};
use crate::kinds::{self, node};
use crate::state::Snapshot;

/// The warnings about a pod, or an object with a pod template. Without nodes, they are those for the default runtime, `builtin`.
pub(super) fn warnings(snapshot: &Snapshot, object: &Object) -> Vec<String> {
    let Some((spec, path)) = kinds::pod_spec_and_path(object) else {
        return Vec::new();
    };
    let need = ImageNeed::of(
        spec,
        pod_security::needs_isolation(
            snapshot,
            &object.metadata().namespace,
            kinds::pod_metadata(object),
        ),
    );
    let assumed = snapshot
        .all::<Node>(None)
        .next()
        .is_none()
        .then_some(NodeRuntime::Builtin);
    let runtimes = || {
        snapshot
            .all::<Node>(None)
            .map(|node| node::runtime(node))
            .chain(assumed)
    };
    let may_get_host = || {
        runtimes()
            .take(NODES_MAX)
            .any(|runtime| need.gets_image(runtime) != Some(true))
    };
    match need {
        ImageNeed::Isolation if spec.runtime_class_name.as_deref() == Some(HOST_CLASS) => vec![format!(
            "{path}.runtimeClassName is ignored: the namespace's label pod-security.kubernetes.io/enforce allows no host processes"
        )],
        ImageNeed::ImageClass | ImageNeed::HostClass if !runtimes().any(|runtime| need.allows(runtime)) => {
            vec![format!(
                "{path}.runtimeClassName fits no node: the pod waits for one with --runtime mixed or builtin"
            )]
        }
        ImageNeed::Isolation | ImageNeed::ImageClass => Vec::new(),
        ImageNeed::HostClass | ImageNeed::NoImage => kinds::process_warnings(object),
        ImageNeed::Entrypoint | ImageNeed::Optional => {
            if runtimes()
                .take(NODES_MAX)
                .any(|runtime| runtime == NodeRuntime::Process)
            {
                kinds::process_warnings(object)
            } else if may_get_host() {
                kinds::mixed_warnings(object)
            } else {
                Vec::new()
            }
        }
    }
}
