//! Pods that are made for a node: taken or refused, and what the scheduler has placed is never refused.

use bosun_core::kinds::pod;
use bosun_core::node_health::NodeHealth;
use bosun_proto::core_v1::{Node, Pod, Taint};
use bosun_proto::{Key, Kind};

use crate::Fixture;

/// Adds a pod for node `a` with this request for CPU, and says what became of it.
fn add(fixture: &mut Fixture, name: &str, cpu: &str, more: &str) -> String {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{restartPolicy: Never, containers: [{{name: main, image: \
         busybox, command: [work], resources: {{requests: {{cpu: {cpu}}}}}}}]{more}}}}}"
    ));
    fixture.settle();
    let stored = fixture.get::<Pod>(name);
    let scheduled = pod::condition(&stored, "PodScheduled").map_or("-", |condition| &condition.status);
    let status = pod::status(&stored);
    format!("{} {scheduled} {}", status.phase, status.reason)
}

#[test]
fn a_node_takes_what_fits_and_refuses_the_rest() {
    let mut fixture = Fixture::default();
    fixture.add_node("a", &[("cpu", "2"), ("memory", "4Gi"), ("pods", "3")]);
    let for_a = ", nodeName: a";
    assert_eq!(add(&mut fixture, "p1", "1500m", ""), "Pending True ");
    assert_eq!(add(&mut fixture, "p2", "600m", for_a), "Failed - OutOfcpu");
    assert_eq!(
        pod::status(&fixture.get::<Pod>("p2")).message,
        "node a refuses the pod: it has not enough cpu: asked for are 600m, 1500m of 2000m are taken"
    );
    assert_eq!(add(&mut fixture, "p3", "500m", for_a), "Pending True ");
    let fast = ", nodeName: a, nodeSelector: {disk: fast}";
    assert_eq!(add(&mut fixture, "p4", "0", fast), "Failed - NodeAffinity");
    assert_eq!(add(&mut fixture, "p5", "0", for_a), "Pending True ");
    assert_eq!(add(&mut fixture, "p6", "0", for_a), "Failed - OutOfpods");
}

#[test]
fn a_pod_waits_for_a_node_that_comes_soon() {
    let mut fixture = Fixture::default();
    assert_eq!(add(&mut fixture, "p1", "1500m", ", nodeName: a"), "Pending - ");
    assert_eq!(add(&mut fixture, "p2", "1500m", ", nodeName: a"), "Pending - ");
    fixture.add_node("a", &[("cpu", "2"), ("memory", "4Gi"), ("pods", "3")]);
    fixture.settle();
    let phases: Vec<String> = fixture
        .pods()
        .iter()
        .map(|pod| pod::status(pod).phase.clone())
        .collect();
    assert_eq!(
        phases,
        ["Pending", "Failed"],
        "the older one, or else the first by name"
    );
}

#[test]
fn a_pod_that_waits_for_a_dead_node_says_so_and_does_not_keep_the_node_from_being_deleted() {
    let mut fixture = Fixture::with_node();
    fixture.set_node_health("n1", NodeHealth::Lost);
    assert_eq!(add(&mut fixture, "p", "1", ", nodeName: n1"), "Pending False ");
    let events = fixture.events(Kind::Pod, "p");
    assert_eq!(events[0].message, "node n1 of spec.nodeName is not ready");
    fixture.delete(&Key::new(Kind::Node, "", "n1"), None);
    fixture.advance(40);
    assert!(pod::is_finished(&fixture.get::<Pod>("p")));
}

#[test]
fn a_pod_passes_a_cordon_and_no_schedule_and_is_evicted_when_its_toleration_ends() {
    let mut fixture = Fixture::with_node();
    fixture.update::<Node>("n1", |node| {
        let spec = node.spec.get_or_insert_default();
        spec.unschedulable = true;
        spec.taints
            .extend(["NoSchedule", "NoExecute"].map(|effect| Taint {
                key: "k".into(),
                effect: effect.into(),
                ..Taint::default()
            }));
    });
    fixture.settle();
    let spec =
        ", nodeName: n1, tolerations: [{key: k, operator: Exists, effect: NoExecute, tolerationSeconds: 11}]";
    assert_eq!(add(&mut fixture, "p", "1", spec), "Pending True ");
    fixture.advance(11);
    assert!(pod::is_terminating(&fixture.get::<Pod>("p")));
}
