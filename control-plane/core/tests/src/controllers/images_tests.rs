//! Which nodes pull ahead and keep loaded images, and where replacements go.

use bosun_core::kinds::{image_copies, pod};
use bosun_core::node_health::NodeHealth;
use bosun_core::state::Write;
use bosun_proto::core_v1::{Node, Pod, PodCondition};
use bosun_proto::images::copies;
use bosun_proto::images_v1::{ImageCopy, ImagePrefetch, LoadedImage};
use bosun_proto::node::ImageReport;
use bosun_proto::pod_runtime::{FROM_IMAGE, MIXED_RUNTIME};
use bosun_proto::{Key, Kind, Object, Resource};

use crate::Fixture;

/// Nodes n1, n2 ... with the runtime `mixed`.
fn cluster(nodes: usize) -> Fixture {
    let mut fixture = Fixture::new(1);
    (1..=nodes).for_each(|number| add_node(&mut fixture, &format!("n{number}")));
    fixture
}

fn add_node(fixture: &mut Fixture, name: &str) {
    fixture.add_node(name, &[("cpu", "4"), ("memory", "4Gi"), ("pods", "20")]);
    let mut node: Node = fixture.get(name);
    let stored = Object::from(node.clone());
    node.status
        .get_or_insert_default()
        .declared_features
        .push(MIXED_RUNTIME.into());
    fixture.must(vec![Write::replace(&stored, node)]);
}

fn replica_set(replicas: usize, more: &str) -> String {
    format!(
        "{{apiVersion: apps/v1, kind: ReplicaSet, metadata: {{name: web}}, spec: {{replicas: {replicas}, selector: {{matchLabels: {{a: b}}}}, \
         template: {{metadata: {{labels: {{a: b}}}}, spec: {{containers: [{{name: main, image: app}}], {more}}}}}}}}}"
    )
}

fn load(fixture: &mut Fixture, node: &str) {
    let sha256 = "ab".repeat(32);
    fixture.apply(&format!(
        "{{apiVersion: bosun.dev/v1, kind: LoadedImage, metadata: {{name: 'app:latest'}}, spec: {{sha256: {sha256}, sizeBytes: 1, uploadedTo: {node}}}}}"
    ));
    fixture.settle();
}

/// Starts the pods that wait, with this status of the condition FromImage. Returns their nodes.
fn start_pods(fixture: &mut Fixture, from_image: &str) -> Vec<String> {
    fixture.settle();
    let mut pods = fixture.pods();
    pods.retain(|pod| pod::status(pod).phase == "Pending");
    for pod in &pods {
        fixture.run(&pod.metadata().name);
        fixture.report(&pod.metadata().name, false, |_, status| {
            status.conditions.push(PodCondition {
                r#type: FROM_IMAGE.into(),
                status: from_image.into(),
                ..PodCondition::default()
            });
        });
    }
    fixture.settle();
    pods.iter()
        .map(|pod: &Pod| pod::spec(pod).node_name.clone())
        .collect()
}

/// The nodes of the only object of a kind.
fn chosen(fixture: &Fixture, kind: Kind) -> Vec<String> {
    let snapshot = fixture.snapshot();
    snapshot
        .list(kind, None)
        .flat_map(copies)
        .map(|copy| copy.node.clone())
        .collect()
}

/// A node's report about the first generation of that object. Returns whether it has changed anything.
fn report(fixture: &mut Fixture, kind: Kind, node: &str, problem: &str) -> bool {
    let stored = fixture.snapshot().list(kind, None).next().unwrap().clone();
    let report = ImageReport {
        uid: stored.metadata().uid.clone(),
        generation: 1,
        copy: Some(ImageCopy {
            node: node.into(),
            present: problem.is_empty(),
            problem: problem.into(),
        }),
    };
    let Some(changed) = image_copies::after_report(&stored, &report) else {
        return false;
    };
    fixture.must(vec![Write::replace(&stored, changed)]);
    fixture.settle();
    true
}

fn lose(fixture: &mut Fixture, node: &str) {
    fixture.set_node_health(node, NodeHealth::Lost);
    fixture.settle();
}

#[test]
fn each_replacement_goes_to_a_node_that_has_pulled_ahead() {
    // More nodes than the scheduler compares for a pod.
    let mut fixture = cluster(120);
    fixture.apply(&replica_set(1, "imagePullSecrets: [{name: login}]"));
    let mut node = start_pods(&mut fixture, "True").remove(0);
    let spec = fixture.get::<ImagePrefetch>("replicaset.web").spec.unwrap();
    assert_eq!([spec.images, spec.image_pull_secrets], [["app"], ["login"]]);
    for _ in 0..3 {
        let ahead = chosen(&fixture, Kind::ImagePrefetch);
        assert!(ahead.len() == 2 && !ahead.contains(&node), "{ahead:?}");
        report(&mut fixture, Kind::ImagePrefetch, &ahead[0], "");
        lose(&mut fixture, &node);
        node = start_pods(&mut fixture, "True").remove(0);
        assert_eq!(node, ahead[0]);
        assert!(chosen(&fixture, Kind::ImagePrefetch).contains(&ahead[1]));
    }
    fixture.apply(&replica_set(0, ""));
    fixture.settle();
    assert_eq!(fixture.snapshot().count(Kind::ImagePrefetch), 0);
}

#[test]
fn only_nodes_pull_ahead_that_could_take_the_pod_and_work() {
    let mut fixture = cluster(2);
    let not_n2 = "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: \
                  [{key: kubernetes.io/hostname, operator: NotIn, values: [n2]}]}]}}}";
    fixture.apply(&replica_set(1, not_n2));
    start_pods(&mut fixture, "True");
    fixture.add_node("without-images", &[("pods", "20")]);
    for (name, expected) in [("n3", "n3"), ("n4", "n3 n4"), ("n5", "n3 n4")] {
        add_node(&mut fixture, name);
        fixture.settle();
        assert_eq!(chosen(&fixture, Kind::ImagePrefetch).join(" "), expected);
    }
    report(&mut fixture, Kind::ImagePrefetch, "n3", "no room");
    fixture.advance(300);
    assert_eq!(chosen(&fixture, Kind::ImagePrefetch), ["n4", "n5"]);
    lose(&mut fixture, "n4");
    assert_eq!(chosen(&fixture, Kind::ImagePrefetch), ["n3", "n5"]);
}

#[test]
fn images_do_not_outweigh_spreading() {
    let mut fixture = cluster(6);
    fixture.apply(&replica_set(1, ""));
    let mut nodes = start_pods(&mut fixture, "True");
    fixture.apply(&replica_set(6, ""));
    nodes.extend(start_pods(&mut fixture, "True"));
    nodes.sort();
    assert_eq!(nodes, ["n1", "n2", "n3", "n4", "n5", "n6"]);
    assert_eq!(fixture.snapshot().count(Kind::ImagePrefetch), 0);
}

#[test]
fn host_processes_and_short_jobs_cause_no_pull() {
    let mut fixture = cluster(3);
    let count = |fixture: &Fixture| fixture.snapshot().count(Kind::ImagePrefetch);
    fixture.apply(&replica_set(1, ""));
    start_pods(&mut fixture, "False");
    fixture.apply("{apiVersion: batch/v1, kind: Job, metadata: {name: j}, spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: app}]}}}}");
    start_pods(&mut fixture, "True");
    fixture.advance(29);
    assert_eq!(count(&fixture), 0);
    fixture.advance(1);
    assert_eq!(count(&fixture), 1);
    fixture.finish(&fixture.pods_of(Kind::Job, "j")[0].metadata().name, 0);
    fixture.settle();
    assert_eq!(count(&fixture), 0);
}

#[test]
fn three_working_nodes_keep_a_loaded_image() {
    const KIND: Kind = Kind::LoadedImage;
    let mut fixture = cluster(5);
    load(&mut fixture, "n4");
    assert_eq!(chosen(&fixture, KIND), ["n4", "n5", "n1"]);
    assert!(!report(&mut fixture, KIND, "n2", ""), "n2 was not chosen");
    for node in ["n4", "n5", "n1"] {
        assert!(report(&mut fixture, KIND, node, ""));
    }
    lose(&mut fixture, "n4");
    report(&mut fixture, KIND, "n2", "no room");
    assert_eq!(chosen(&fixture, KIND), ["n4", "n5", "n1", "n2", "n3"]);
    report(&mut fixture, KIND, "n3", "");
    assert_eq!(chosen(&fixture, KIND), ["n5", "n1", "n3"]);

    load(&mut fixture, "n1");
    assert!(
        !report(&mut fixture, KIND, "n1", ""),
        "that is about the old archive"
    );
    let status = fixture.get::<LoadedImage>("app:latest").status.unwrap();
    assert!(status.nodes.iter().all(|copy| !copy.present));
}

#[test]
fn a_pod_with_a_loaded_image_gets_no_node_that_would_pull_that_name() {
    let mut fixture = Fixture::with_node();
    load(&mut fixture, "gone");
    fixture.apply(&replica_set(1, ""));
    fixture.settle();
    let waiting = fixture.pods().remove(0);
    assert!(
        pod::condition(&waiting, "PodScheduled")
            .unwrap()
            .message
            .contains("loaded image")
    );
    fixture.delete(&Key::new(Kind::LoadedImage, "default", "app:latest"), None);
    fixture.settle();
    assert!(!pod::needs_node(&fixture.pods()[0]));
}
