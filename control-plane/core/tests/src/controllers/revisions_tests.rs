//! The ControllerRevisions of StatefulSets and DaemonSets.

use bosun_proto::Resource;
use bosun_proto::apps_v1::ControllerRevision;
use bosun_proto::meta_v1::ObjectMeta;

use crate::Fixture;

#[test]
fn a_copy_of_a_revision_causes_neither_endless_writes_nor_a_rollout() {
    for (kind, name) in [
        ("StatefulSet", "a"),
        ("StatefulSet", "z"),
        ("DaemonSet", "a"),
        ("DaemonSet", "z"),
    ] {
        let mut fixture = Fixture::with_node();
        fixture.apply(&format!(
            "{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: db}}, spec: {{selector: {{matchLabels: {{app: db}}}}, \
             template: {{metadata: {{labels: {{app: db}}}}, spec: {{containers: [{{name: main, image: x}}]}}}}}}}}"
        ));
        fixture.settle();
        let (pods, snapshot) = (fixture.pods(), fixture.snapshot());
        assert_eq!(pods.len(), 1);
        let mut copy = ControllerRevision::clone(snapshot.all::<ControllerRevision>(None).next().unwrap());
        *copy.metadata_mut() = ObjectMeta {
            name: name.to_owned(),
            uid: String::new(),
            resource_version: String::new(),
            ..copy.metadata().clone()
        };
        fixture.create(copy);
        fixture.settle();
        assert_eq!(fixture.pods(), pods, "{kind} {name}");
    }
}
