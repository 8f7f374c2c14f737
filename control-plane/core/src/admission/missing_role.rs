//! Warns about bindings to a role that does not exist. They are stored, because a manifest may create the role after its binding.

use bosun_proto::Object;

use crate::access::rbac::role_key;
use crate::kinds::bindings::role_ref;
use crate::state::Snapshot;

/// The warning for a RoleBinding or a ClusterRoleBinding.
pub(super) fn warning(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let role = role_key(role_ref(object)?, &object.metadata().namespace);
    let is_missing = snapshot.get(&role).is_none();
    is_missing.then(|| {
        format!("roleRef: there is no {role} yet; until somebody creates it, this binding gives no rights")
    })
}
