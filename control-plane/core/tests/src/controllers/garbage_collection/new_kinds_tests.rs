//! Garbage collection and kinds that older servers do not know.

use bosun_controllers::garbage_collection::releases_after_upgrade;
use bosun_core::kinds::storage_class;
use bosun_core::state::{Command, Machine, NO_REQUEST, Write};
use bosun_proto::Resource;
use bosun_proto::core_v1::Namespace;
use bosun_proto::log::Entry;

use crate::Fixture;

const EXPORTED: &str = "
apiVersion: apps/v1
kind: ReplicaSet
metadata:
  name: web
  ownerReferences:
  - {apiVersion: apps/v1, kind: Deployment, name: shop, uid: 9d9c9b2e-0000-4000-8000-000000000001, controller: true}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: main, image: web, command: [serve]}]}
";

#[test]
fn an_upgrade_deletes_nothing_because_of_the_kinds_that_it_brings() {
    let mut fixture = Fixture::with_node();
    fixture.apply(EXPORTED);
    let writes = releases_after_upgrade(&fixture.snapshot());
    fixture.execute(writes).expect("nothing came in between");
    fixture.settle();
    let kept = fixture.replica_set("web");
    assert!(kept.metadata().owner_references.is_empty());

    // From now on, an owner that is missing was deleted.
    fixture.create(storage_class::built_in());
    fixture.apply(&EXPORTED.replace("name: web", "name: late"));
    assert!(releases_after_upgrade(&fixture.snapshot()).is_empty());
}

#[test]
fn the_dependents_of_the_last_object_of_a_new_kind_are_not_kept() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&EXPORTED.replace("apps/v1, kind: Deployment", "v1, kind: ReplicationController"));
    for (written_in, present_format, kept) in [(6, 7, 1), (7, 7, 0), (7, 8, 0), (8, 8, 0)] {
        let mut machine = Machine::default();
        let command = Command {
            request_id: NO_REQUEST,
            time: fixture.now(),
            writes: vec![
                Write::Create(fixture.get::<Namespace>("default").into()),
                Write::Create(fixture.replica_set("web").into()),
            ],
        };
        let creation = command.into_wire(written_in, &machine.snapshot());
        for (commands, format) in [(vec![creation], written_in), (Vec::new(), present_format)] {
            machine.apply(Entry { commands, format }).unwrap();
        }
        let writes = releases_after_upgrade(&machine.snapshot());
        assert_eq!(writes.len(), kept, "{written_in} {present_format}");
    }
}
