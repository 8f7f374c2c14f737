//! Containers without an image.

use bosun_core::state::Write;

use crate::{Fixture, objects_from_yaml};

#[test]
fn an_image_may_be_missing_where_pods_are_processes() {
    let spec = "{restartPolicy: Never, containers: [{name: a, command: [sh]}]}";
    let manifests = [
        (
            format!("{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {spec}}}"),
            "spec.containers[0].image",
        ),
        (
            format!(
                "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{template: {{spec: {spec}}}}}}}"
            ),
            "spec.template.spec.containers[0].image",
        ),
    ];
    for (runtime, is_refused) in [("process://0.1", false), ("docker://20.10", true)] {
        let mut fixture = Fixture::default();
        let node = format!(
            "{{apiVersion: v1, kind: Node, metadata: {{name: n}}, status: {{nodeInfo: {{containerRuntimeVersion: '{runtime}'}}}}}}"
        );
        let node = objects_from_yaml(&node).unwrap().remove(0);
        fixture
            .execute(vec![Write::Create(node)])
            .expect("the name is free");
        for (manifest, field) in &manifests {
            let object = objects_from_yaml(manifest).unwrap().remove(0);
            let refused = fixture
                .try_create(object)
                .err()
                .map(|refusal| refusal.to_string());
            assert_eq!(refused.is_some(), is_refused, "{runtime}: {refused:?}");
            assert!(refused.is_none_or(|why| why.contains(field)));
        }
    }
}
