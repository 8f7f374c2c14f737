//! Turns a request into the writes that carry it out, or refuses it with a reason.
//!
//! Pure: a snapshot and a stamp in, writes out. The snapshot may be older than the state to which the writes are
//! applied. So each write carries the version it was decided on, and the caller repeats the decision after a
//! conflict.

mod binding;
mod built_in;
mod claims;
mod create;
pub mod csi_report;
pub mod custom;
pub mod default_account;
pub mod deferred_eviction;
pub mod deletion;
pub mod disruption;
pub mod drain;
mod ephemeral_containers;
mod eviction;
mod job_retry;
mod limit_ranges;
pub mod limits;
pub mod lost_pods;
pub mod missing_account;
mod missing_image;
mod missing_role;
mod network;
pub mod node_join;
mod node_labels;
pub mod node_leave;
pub mod node_loss_policy;
pub mod node_pressure;
mod patch;
mod pipeline;
mod pipeline_retry;
mod pod_runtime;
pub mod pod_security;
pub mod pod_status;
pub mod pod_template;
pub mod policies;
pub mod priority;
mod readiness_gates;
pub mod reported_times;
pub mod review;
pub mod runtime_class;
mod server_side_apply;
mod template_ports;
mod tracked;
mod update;
mod volume_failover;
pub mod volume_report;

use bosun_proto::Object;
use bosun_proto::core_v1::Node;

pub use binding::bind;
pub use create::{create, without_stray_namespace};
pub use deletion::{DeleteRequest, Propagation, delete};
pub use ephemeral_containers::{EPHEMERAL_CONTAINERS, update_ephemeral_containers};
pub use eviction::evict;
pub use missing_account::account_may_follow;
pub use patch::{Patch, PatchType, apply_operations, invalid_patch, patched, patched_in};
pub use server_side_apply::{ServerSideApply, admit_applied, applied_object, server_side_apply};
pub use tracked::{tracked, with_undo_tracked};
pub use update::{finalize, request_key, update, update_status};

use crate::access::rbac::default_role_warning;
use crate::kinds;
use crate::refusal::Refusal;
use crate::state::{Snapshot, Write};

/// The largest object that a client may store, in encoded bytes: enough for the largest ConfigMap with the most
/// annotations. Kubernetes' limit is about the same. Here it also keeps a transaction with the most objects small
/// enough to be read back, see [`crate::plan::PLAN_OBJECTS_MAX`].
pub const OBJECT_BYTES_MAX: usize = 5 << 18;

/// A request that was admitted.
#[derive(Clone, Debug)]
pub struct Admitted {
    /// One transaction. Empty when there is nothing to change.
    pub writes: Vec<Write>,
    /// The object after the request, except for its resourceVersion; its last state if the writes remove it.
    pub object: Object,
    /// Fields that were accepted but will not have the effect that the author may expect.
    pub warnings: Vec<String>,
}

/// How many nodes are checked for their runtime: the nodes of a cluster are mostly alike.
const NODES_MAX: usize = 100;

/// Warnings about fields that will not have the effect that the author may expect.
pub fn warnings(snapshot: &Snapshot, object: &Object) -> Vec<String> {
    let mut warnings = pod_runtime::warnings(snapshot, object);
    warnings.extend(kinds::warnings(object));
    warnings.extend(default_role_warning(object));
    warnings.extend(missing_account::warning(snapshot, object));
    warnings.extend(pipeline::warning(snapshot, object));
    warnings.extend(priority::warning(snapshot, object));
    warnings.extend(missing_role::warning(snapshot, object));
    warnings.extend(node_loss_policy::warning(snapshot, object));
    warnings.extend(volume_failover::warning(snapshot, object));
    warnings.extend(network::policy_warning(snapshot, object));
    warnings.extend(runtime_class::warning(snapshot, object));
    warnings.extend(crate::volumes::bin::creation_warning(snapshot, object));
    warnings
}

/// Whether pods may come to nodes that run them as processes, or nothing is known of the nodes yet.
fn may_run_processes(snapshot: &Snapshot) -> bool {
    let mut nodes = snapshot.all::<Node>(None).take(NODES_MAX).peekable();
    nodes.peek().is_none() || nodes.any(|node| kinds::node::runs_processes(node))
}

fn check_size(object: &Object) -> Result<(), Refusal> {
    let bytes = object.encoded_len();
    if bytes <= OBJECT_BYTES_MAX {
        return Ok(());
    }
    let kind = object.kind_name();
    Err(Refusal::BadRequest(format!(
        "{kind} \"{}\" has {bytes} bytes, an object may have {OBJECT_BYTES_MAX}: keep large content in files or elsewhere and \
         name it in the object",
        object.metadata().name
    )))
}
