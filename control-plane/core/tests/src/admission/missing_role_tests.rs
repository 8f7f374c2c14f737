//! The warning about a binding whose role does not exist.

use bosun_core::admission::warnings;

use crate::{Fixture, objects_from_yaml};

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
    let warning = warnings(&fixture.snapshot(), &binding).concat();
    assert!(warning.contains("no Role default/reader"), "{warning}");
    fixture.apply(&object("Role", "reader", ""));
    assert_eq!(warnings(&fixture.snapshot(), &binding), [""; 0]);
}
