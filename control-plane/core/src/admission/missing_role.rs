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

#[cfg(test)]
mod tests {
    use crate::testing::{Fixture, objects_from_yaml};

    #[test]
    fn a_missing_role_is_named() {
        let object = |kind: &str, name: &str, role: &str| {
            format!(
                "{{apiVersion: rbac.authorization.k8s.io/v1, kind: {kind}, metadata: {{name: {name}, namespace: default}}{role}}}"
            )
        };
        let binding = object("RoleBinding", "b", ", roleRef: {kind: Role, name: reader}");
        let binding = objects_from_yaml(&binding).unwrap().remove(0);
        let mut fixture = Fixture::default();
        let warning = super::warning(&fixture.snapshot(), &binding).unwrap_or_default();
        assert!(warning.contains("no Role default/reader"), "{warning}");
        fixture.apply(&object("Role", "reader", ""));
        assert_eq!(super::warning(&fixture.snapshot(), &binding), None);
    }
}
