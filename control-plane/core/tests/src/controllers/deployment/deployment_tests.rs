//! Deployments with scripted agents. `tests/scripts/deployment*.txt` has the usual cases; here is what a script cannot say.

use std::collections::BTreeSet;

use bosun_core::kinds::deployment::revision::{HASH_LABEL, number};
use bosun_core::kinds::{deployment, pod, replica_set};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Resource};

use crate::{Fixture, objects_from_yaml};

const WEB: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 10
  strategy: {rollingUpdate: {maxSurge: 3, maxUnavailable: 2}}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: main, image: 'web:1', command: [serve]}]}
";

fn running() -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(WEB);
    run_all(&mut fixture);
    fixture
}

/// Starts pods until the rollout needs no more.
fn run_all(fixture: &mut Fixture) {
    loop {
        fixture.settle();
        let pods = fixture.pods_of(Kind::Deployment, "web");
        let waiting = pods
            .iter()
            .filter(|pod| pod::is_active(pod) && !pod::is_ready(pod));
        let names: Vec<_> = waiting.map(|pod| pod.metadata().name.clone()).collect();
        if names.is_empty() {
            return;
        }
        for name in &names {
            fixture.run(name);
        }
        fixture.stop_ending();
    }
}

fn use_image(fixture: &mut Fixture, image: &str) {
    fixture.update::<Deployment>("web", |deployment| {
        let template = &mut deployment.spec.get_or_insert_default().template;
        let spec = template.get_or_insert_default().spec.get_or_insert_default();
        spec.containers[0].image = image.into();
    });
}

fn sets(snapshot: &Snapshot) -> Vec<ReplicaSet> {
    let mut sets: Vec<ReplicaSet> = snapshot
        .all::<ReplicaSet>(None)
        .map(|set| set.as_ref().clone())
        .collect();
    sets.sort_by_key(|set| number(set.metadata()));
    sets
}

#[test]
fn a_revision_is_told_apart_by_its_hash() {
    let mut fixture = running();
    use_image(&mut fixture, "web:2");
    run_all(&mut fixture);
    let sets = sets(&fixture.snapshot());
    let mut hashes = BTreeSet::new();
    for set in &sets {
        let hash = set.metadata().labels[HASH_LABEL].clone();
        let spec = replica_set::spec(set);
        let of_template = spec
            .template
            .as_ref()
            .and_then(|template| template.metadata.as_ref());
        assert_eq!(
            of_template.map(|metadata| &metadata.labels[HASH_LABEL]),
            Some(&hash)
        );
        assert_eq!(
            spec.selector
                .as_ref()
                .map(|selector| &selector.match_labels[HASH_LABEL]),
            Some(&hash)
        );
        assert_eq!(set.metadata().name, format!("web-{hash}"));
        hashes.insert(hash);
    }
    assert_eq!((sets.len(), hashes.len()), (2, 2));
}

#[test]
fn a_taken_name_gives_another_one() {
    let mut fixture = running();
    let name = sets(&fixture.snapshot())[0].metadata().name.clone();
    // It no longer belongs to the Deployment, which needs another ReplicaSet for the same template.
    fixture.update::<ReplicaSet>(&name, |set| {
        set.metadata_mut().labels.insert("app".into(), "other".into());
    });
    run_all(&mut fixture);
    let web = fixture.get::<Deployment>("web");
    let status = deployment::status(&web);
    assert_eq!((status.collision_count, status.available_replicas), (Some(1), 10));
    let sets = sets(&fixture.snapshot());
    let free = sets.iter().find(|set| set.metadata().name == name);
    assert!(free.is_some_and(|set| set.metadata().owner_references.is_empty()));
    assert_eq!(sets.len(), 2);
}

/// Two replicas with a port, and the default strategy.
fn with_port(runtime: &str, nodes: &[&str]) -> Fixture {
    let mut fixture = Fixture::default();
    for name in nodes {
        let node = format!(
            "{{apiVersion: v1, kind: Node, metadata: {{name: {name}}}, status: {{allocatable: {{cpu: 4, memory: 4Gi, pods: 9}}, \
             conditions: [{{type: Ready, status: 'True'}}], nodeInfo: {{containerRuntimeVersion: '{runtime}'}}}}}}"
        );
        let node = objects_from_yaml(&node).expect("it is YAML").remove(0);
        fixture
            .execute(vec![Write::Create(node)])
            .expect("the name is free");
    }
    fixture.apply(
        &WEB.replace("replicas: 10", "replicas: 2")
            .replace("{rollingUpdate: {maxSurge: 3, maxUnavailable: 2}}", "{}")
            .replace(
                "command: [serve]",
                "command: [serve], ports: [{containerPort: 80}]",
            ),
    );
    fixture.settle();
    fixture
}

#[test]
fn container_ports_are_ports_of_nodes_that_run_pods_as_processes() {
    for (runtime, placed) in [("process://1.0", 1), ("docker://27.0", 2)] {
        let pods = with_port(runtime, &["n"]).pods_of(Kind::Deployment, "web");
        let on_node = pods.iter().filter(|pod| pod::spec(pod).node_name == "n").count();
        assert_eq!(on_node, placed, "{runtime}");
    }
}

/// Rolls out a new image, while the seed chooses in which order decisions are carried out and pods get ready. Returns how many pods there
/// were at most, and how many were ready at least.
fn roll_in_any_order(fixture: &mut Fixture, seed: u64) -> (usize, usize) {
    let mut random = seed;
    let mut pick = |of: usize| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::try_from(random >> 33).expect("31 bits") % of
    };
    let (mut most, mut least_ready) = (0, usize::MAX);
    use_image(fixture, "web:2");
    for _ in 0..400 {
        match pick(4) {
            0 => drop(fixture.decide_some()),
            1 | 2 => drop(fixture.land_one(pick(16))),
            _ => {
                let mut pods = fixture.pods_of(Kind::Deployment, "web");
                pods.retain(|pod| !pod::spec(pod).node_name.is_empty());
                let chosen = &pods[pick(pods.len())];
                if pod::is_terminating(chosen) {
                    fixture.stop(&chosen.metadata().name);
                } else {
                    fixture.run(&chosen.metadata().name);
                }
            }
        }
        let snapshot = fixture.snapshot();
        let pods = || snapshot.all::<Pod>(None).filter(|pod| pod::is_active(pod));
        most = most.max(pods().count());
        least_ready = least_ready.min(pods().filter(|pod| pod::is_ready(pod)).count());
    }
    // Decisions that nobody has carried out would be waited for.
    fixture.change_leader();
    (most, least_ready)
}

fn updated_replicas(fixture: &Fixture) -> i32 {
    deployment::status(&fixture.get::<Deployment>("web")).updated_replicas
}

#[test]
fn an_update_stays_within_its_budget() {
    for seed in 1..=10 {
        let mut fixture = running();
        let (most, ready) = roll_in_any_order(&mut fixture, seed);
        assert!(most <= 13 && ready >= 8, "seed {seed}: {ready} of {most}");
        run_all(&mut fixture);
        assert_eq!(updated_replicas(&fixture), 10, "seed {seed}");
    }
}

/// The second new pod waited for the port of a pod that was ending anyway, and the last old pod was deleted for it.
#[test]
fn a_rollout_waits_for_the_port_of_a_pod_that_is_ending() {
    let mut fixture = with_port("process://1.0", &["a", "b", "c"]);
    run_all(&mut fixture);
    use_image(&mut fixture, "web:2");
    fixture.settle();
    let pods = fixture.pods_of(Kind::Deployment, "web");
    let new = pods
        .iter()
        .find(|pod| !pod::is_ready(pod))
        .expect("a surplus pod");
    fixture.run(&new.metadata().name);
    fixture.settle();
    let pods = fixture.pods_of(Kind::Deployment, "web");
    assert_eq!(pods.iter().filter(|pod| pod::is_terminating(pod)).count(), 1);
}

#[test]
fn a_pod_may_be_missing_only_if_no_node_has_a_free_port() {
    for (nodes, least_ready) in [(&["a", "b", "c"][..], 2), (&["a", "b"], 1)] {
        for seed in 1..=10 {
            let mut fixture = with_port("process://1.0", nodes);
            run_all(&mut fixture);
            let (_, ready) = roll_in_any_order(&mut fixture, seed);
            assert_eq!(
                (ready, updated_replicas(&fixture)),
                (least_ready, 2),
                "{nodes:?}, seed {seed}"
            );
        }
    }
}
