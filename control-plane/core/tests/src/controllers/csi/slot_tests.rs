//! The limits of drivers, also for pods that get their nodes in one batch.

use bosun_core::volumes::{PodVolumes, TakenStorage};
use bosun_proto::core_v1::Node;

use super::*;

const OWN_VOLUME: &str = "ephemeral: {volumeClaimTemplate: {spec: \
                          {storageClassName: now, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}";

/// Creates a gang, and then the volumes of all claims. Returns the nodes of its pods, sorted.
fn add_gang(fixture: &mut Fixture, size: usize, volume: &str) -> Vec<String> {
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: gang}}, spec: {{parallelism: {size}, completions: {size}, \
         completionMode: Indexed, scheduling: {{schedulingPolicy: {{gang: {{}}}}}}, template: {{spec: {{restartPolicy: Never, \
         containers: [{{name: a, image: x, volumeMounts: [{{name: v, mountPath: /data}}]}}], volumes: [{{name: v, {volume}}}]}}}}}}}}"
    ));
    fixture.settle();
    for claim in fixture.snapshot().all::<PersistentVolumeClaim>(None) {
        provision(fixture, &claim.metadata().name, &NODES);
    }
    let snapshot = fixture.snapshot();
    let pods = snapshot.all::<Pod>(None);
    let mut nodes: Vec<_> = pods.map(|pod| pod::spec(pod).node_name.clone()).collect();
    nodes.sort();
    nodes
}

#[test]
fn a_node_gets_no_more_volumes_than_its_driver_allows() {
    let mut fixture = cluster();
    let names = ["a", "b", "c"];
    for name in names {
        add_claim(&mut fixture, name, "now", "ReadWriteOnce");
        provision(&mut fixture, name, &["n1"]);
    }
    for name in names {
        create_pod(&mut fixture, name, name, "");
    }
    fixture.settle();
    assert_waits(&fixture, "c", "exceed max volume count");
    add_pod(&mut fixture, "beside-b", "b", "");
    assert_eq!(node_of(&fixture, "beside-b"), "n1");
    fixture.fail("a");
    fixture.settle();
    assert_eq!(node_of(&fixture, "c"), "");
    release(&mut fixture, "n1");
    assert_eq!(node_of(&fixture, "c"), "n1");
}

#[test]
fn taking_a_slot_matters_to_later_pods_once_and_only_with_a_limit_or_a_single_writer() {
    for (mode, volumes_max, expected) in [
        ("ReadWriteOnce", 0, true),
        ("ReadWriteMany", 2, true),
        ("ReadWriteMany", 0, false),
    ] {
        let mut fixture = cluster();
        let limited = RegisteredCsiDriver {
            volumes_max,
            ..driver("zone", "n1")
        };
        register(&mut fixture, "n1", &[limited]);
        add_claim(&mut fixture, "data", "now", mode);
        provision(&mut fixture, "data", &NODES);
        create_pod(&mut fixture, "a", "data", "");
        let mut taken = TakenStorage::default();
        let volumes = PodVolumes::of(&fixture.snapshot(), &fixture.get::<Pod>("a"), &taken);
        let node = fixture.get::<Node>("n1");
        assert_eq!(
            volumes.take_slots(&node, &mut taken),
            expected,
            "{mode} {volumes_max}"
        );
        assert!(!volumes.take_slots(&node, &mut taken));
    }
}

#[test]
fn pods_that_name_their_node_keep_to_the_limit() {
    let mut fixture = cluster();
    let names = ["a", "b", "c"];
    for name in names {
        add_claim(&mut fixture, name, "now", "ReadWriteOnce");
        provision(&mut fixture, name, &NODES);
    }
    for name in names {
        create_pod(&mut fixture, name, name, "nodeName: n1");
    }
    fixture.settle();
    assert_waits(&fixture, "c", "exceed max volume count");
}

#[test]
fn a_gang_starts_only_within_the_limits_and_takes_no_slot_while_it_waits() {
    assert_eq!(add_gang(&mut cluster(), 4, OWN_VOLUME), ["n1", "n1", "n2", "n2"]);
    let mut fixture = cluster();
    assert_eq!(add_gang(&mut fixture, 5, OWN_VOLUME), [""; 5]);
    add_claim(&mut fixture, "data", "now", "ReadWriteOnce");
    provision(&mut fixture, "data", &["n1"]);
    add_pod(&mut fixture, "later", "data", "");
    assert_eq!(node_of(&fixture, "later"), "n1");
}

#[test]
fn a_gang_spreads_only_if_its_volume_can() {
    for (mode, expected) in [("ReadWriteOnce", 1), ("ReadWriteMany", 2)] {
        let mut fixture = cluster();
        add_claim(&mut fixture, "data", "now", mode);
        let mut nodes = add_gang(&mut fixture, 6, "persistentVolumeClaim: {claimName: data}");
        nodes.dedup();
        assert!(
            nodes.len() == expected && !nodes[0].is_empty(),
            "{mode}: {nodes:?}"
        );
    }
}

#[test]
fn a_driver_registers_only_within_the_limits_of_its_name_id_and_topology() {
    for (name_bytes, id_bytes, keys, is_accepted) in [
        (63, 256, 32, true),
        (64, 1, 1, false),
        (1, 257, 1, false),
        (1, 1, 33, false),
    ] {
        let reported = RegisteredCsiDriver {
            name: "d".repeat(name_bytes),
            node_id: "i".repeat(id_bytes),
            volumes_max: 0,
            topology: (0..keys).map(|key| (format!("key-{key}"), "a".into())).collect(),
        };
        let refusals = register(&mut cluster(), "n1", &[reported]);
        assert_eq!(refusals.is_empty(), is_accepted, "{name_bytes} {id_bytes} {keys}");
    }
}
