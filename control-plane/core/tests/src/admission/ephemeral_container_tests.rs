//! Which ephemeral containers a pod can get.

use bosun_core::admission::{update, update_ephemeral_containers};
use bosun_core::kinds::pod;
use bosun_proto::Object;
use bosun_proto::core_v1::Pod;

use super::pod_security_tests::label;
use crate::{Fixture, objects_from_yaml};

const POD: &str = "{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: default}, spec: {containers: [{name: a, image: x}]}}";
const FIRST: &str = "{name: d, image: x, targetContainerName: a}";

/// The pod with these ephemeral containers, and with another image.
fn with(containers: &str) -> Object {
    let yaml = POD.replace("x}]", &format!("other}}], ephemeralContainers: [{containers}]"));
    objects_from_yaml(&yaml).expect("valid").remove(0)
}

fn add(fixture: &mut Fixture, containers: &str) -> Result<(), String> {
    let admitted = update_ephemeral_containers(&fixture.snapshot(), with(containers), fixture.now());
    let writes = admitted.map_err(|refusal| refusal.to_string())?.writes;
    fixture.execute(writes).expect("nothing came in between");
    Ok(())
}

#[test]
fn ephemeral_containers_are_only_added_and_pass_pod_security() {
    let mut fixture = Fixture::default();
    fixture.apply(POD);
    label(&mut fixture, "enforce");
    assert!(update(&fixture.snapshot(), with(FIRST), fixture.now()).is_err());
    assert_eq!(add(&mut fixture, FIRST), Ok(()));
    for (containers, expected) in [
        ("", "may not be changed or removed"),
        ("{name: d, image: other}", "may not be changed or removed"),
        ("FIRST, {name: a, image: x}", "[1].name: Duplicate"),
        ("FIRST, {name: e}", "[1].image: Required"),
        (
            "FIRST, {name: e, image: x, targetContainerName: d}",
            "[1].targetContainerName",
        ),
        (
            "FIRST, {name: e, image: x, resources: {limits: {cpu: 1}}}",
            "[1].resources: Forbidden",
        ),
        (
            "FIRST, {name: e, image: x, volumeMounts: [{name: v, mountPath: /v}]}",
            "[1].volumeMounts[0]",
        ),
        (
            "FIRST, {name: e, image: x, securityContext: {privileged: true}}",
            "violates PodSecurity",
        ),
    ] {
        let refusal = add(&mut fixture, &containers.replace("FIRST", FIRST)).expect_err(containers);
        assert!(refusal.contains(expected), "{containers}: {refusal}");
    }
    let mut stored = fixture.get::<Pod>("p");
    assert_eq!(pod::spec(&stored).containers[0].image, "x");
    stored
        .metadata
        .get_or_insert_default()
        .labels
        .insert("a".into(), "b".into());
    update(&fixture.snapshot(), stored.into(), fixture.now()).expect("other fields can still change");
}
