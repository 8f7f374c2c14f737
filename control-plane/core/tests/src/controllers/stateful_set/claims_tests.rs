//! The PersistentVolumeClaims of a StatefulSet.

use bosun_controllers::stateful_set::claims::missing;
use bosun_core::kinds::{persistent_volume_claim, storage_class};
use bosun_core::state::Write;
use bosun_proto::Resource;
use bosun_proto::apps_v1::StatefulSet;
use bosun_proto::core_v1::PersistentVolumeClaim;

use crate::Fixture;

const SET: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: main, image: x, volumeMounts: [{name: data, mountPath: /data}]}]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";

#[test]
fn new_claims_have_the_default_class() {
    let mut fixture = Fixture::with_node();
    fixture.create(storage_class::built_in());
    fixture.apply(SET);
    let set = fixture.get::<StatefulSet>("db");
    let writes = missing(&fixture.snapshot(), &set, 0, fixture.now()).unwrap();
    let [Write::Create(claim)] = &writes[..] else {
        panic!("{writes:?}");
    };
    let claim = PersistentVolumeClaim::from_object(claim).unwrap();
    let class = &persistent_volume_claim::spec(claim).storage_class_name;
    assert_eq!(class.as_deref(), Some("local"));
}

/// Garbage collection is about to delete them, and with them what the pod has written meanwhile.
#[test]
fn pods_wait_while_the_claims_of_an_earlier_stateful_set_exist() {
    let mut fixture = Fixture::with_node();
    fixture.apply(SET);
    fixture.settle();
    let mut set = fixture.get::<StatefulSet>("db");
    let missing = |set: &StatefulSet| missing(&fixture.snapshot(), set, 0, fixture.now());
    assert_eq!(missing(&set), Some(Vec::new()));
    set.metadata_mut().uid = "another".into();
    assert_eq!(missing(&set), None);
}
