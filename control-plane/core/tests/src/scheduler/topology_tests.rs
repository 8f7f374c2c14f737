//! Pod affinity, anti-affinity and topology spread: where pods go because of others, and what is said when they cannot.

use std::collections::BTreeMap;

use bosun_core::kinds::pod;
use bosun_proto::core_v1::{Namespace, Node, Pod};
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

const ZONE: &str = "topology.kubernetes.io/zone";

/// Nodes with their zones; an empty one for none.
fn cluster(nodes: &[(&str, &str)]) -> Fixture {
    let mut fixture = Fixture::default();
    for (name, zone) in nodes {
        fixture.add_node(name, &[("cpu", "4"), ("memory", "4Gi"), ("pods", "20")]);
        if !zone.is_empty() {
            let label =
                |node: &mut Node| drop(node.metadata_mut().labels.insert(ZONE.into(), (*zone).into()));
            fixture.update(name, label);
        }
    }
    fixture
}

/// Adds a pod with this label `app` and these further fields of the spec, and lets the scheduler look; its node, or why not.
fn add(fixture: &mut Fixture, name: &str, app: &str, spec: &str) -> String {
    let comma = if spec.is_empty() { "" } else { ", " };
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}, labels: {{app: {app}, rev: r-{app}}}}}, spec: {{restartPolicy: \
         Never, containers: [{{name: main, image: busybox, command: [work]}}]{comma}{spec}}}}}"
    ));
    fixture.settle();
    place(fixture, name)
}

fn place(fixture: &Fixture, name: &str) -> String {
    let stored = fixture.get::<Pod>(name);
    let node = &pod::spec(&stored).node_name;
    if !node.is_empty() {
        return node.clone();
    }
    let why = pod::condition(&stored, "PodScheduled").map(|condition| condition.message.clone());
    why.unwrap_or_default()
}

fn required(kind: &str, topology: &str, app: &str, more: &str) -> String {
    format!(
        "affinity: {{{kind}: {{requiredDuringSchedulingIgnoredDuringExecution: [{{topologyKey: {topology}, labelSelector: \
         {{matchLabels: {{app: {app}}}}}{more}}}]}}}}"
    )
}

fn spread(skew: i32, when: &str, more: &str) -> String {
    format!(
        "topologySpreadConstraints: [{{maxSkew: {skew}, topologyKey: {ZONE}, whenUnsatisfiable: {when}, labelSelector: \
         {{matchLabels: {{app: web}}}}{more}}}]"
    )
}

fn per_node(fixture: &Fixture, app: &str) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for pod in fixture.pods() {
        if pod.metadata().labels.get("app").is_some_and(|label| label == app) {
            *counts.entry(pod::spec(&pod).node_name.clone()).or_default() += 1;
        }
    }
    counts
}

#[test]
fn affinity_waits_for_company_and_the_first_of_a_company_may_begin() {
    let mut fixture = cluster(&[("a", "z1"), ("b", "z1"), ("c", "z2"), ("d", "")]);
    let near_db = required("podAffinity", ZONE, "db", "");
    assert_eq!(
        add(&mut fixture, "web", "web", &near_db),
        "0/4 nodes are available: 4 node(s) didn't match pod affinity rules."
    );
    // A bind elsewhere opens the way; nothing else happens.
    assert_eq!(
        add(
            &mut fixture,
            "db",
            "db",
            "nodeSelector: {kubernetes.io/hostname: c}"
        ),
        "c"
    );
    assert_eq!(place(&fixture, "web"), "c");
    let together = required("podAffinity", ZONE, "team", "");
    let first = add(&mut fixture, "t1", "team", &together);
    assert_ne!(first, "d", "without the label it is no domain");
    let zone = |node: &str| if node == "c" { 2 } else { 1 };
    for name in ["t2", "t3", "t4"] {
        let node = add(&mut fixture, name, "team", &together);
        assert_eq!(zone(&node), zone(&first));
    }
}

#[test]
fn anti_affinity_holds_for_those_who_ask_and_against_those_who_do_not() {
    let mut fixture = cluster(&[("a", "z1"), ("b", "z2")]);
    let alone = required("podAntiAffinity", "kubernetes.io/hostname", "web", "");
    let first = add(&mut fixture, "w1", "web", &alone);
    let second = add(&mut fixture, "w2", "web", &alone);
    assert_ne!(first, second);
    assert_eq!(
        add(&mut fixture, "w3", "web", &alone),
        "0/2 nodes are available: 2 node(s) didn't match pod anti-affinity rules."
    );
    assert_eq!(
        add(&mut fixture, "plain", "web", ""),
        "0/2 nodes are available: 2 node(s) didn't satisfy existing pods anti-affinity rules."
    );
    assert!(["a", "b"].contains(&add(&mut fixture, "other", "db", "").as_str()));
    fixture.run("w1");
    fixture.finish("w1", 0);
    fixture.settle();
    let (plain, third) = (place(&fixture, "plain"), place(&fixture, "w3"));
    assert!((plain == first) != (third == first), "{plain} {third}");
}

#[test]
fn one_batch_sees_what_it_has_placed_itself() {
    let mut fixture = cluster(&[("a", "z1"), ("b", "z1"), ("c", "z2")]);
    fixture.apply(&format!(
        "{{apiVersion: apps/v1, kind: ReplicaSet, metadata: {{name: web}}, spec: {{replicas: 5, selector: {{matchLabels: {{app: \
         web}}}}, template: {{metadata: {{labels: {{app: web}}}}, spec: {{containers: [{{name: main, image: busybox, command: \
         [serve]}}], {}}}}}}}}}",
        required("podAntiAffinity", "kubernetes.io/hostname", "web", "")
    ));
    fixture.settle();
    let counts = per_node(&fixture, "web");
    let expected = [("", 2), ("a", 1), ("b", 1), ("c", 1)];
    assert_eq!(
        counts,
        expected.map(|(node, count)| (node.to_owned(), count)).into()
    );
}

#[test]
fn match_label_keys_and_namespaces_narrow_and_widen_who_is_meant() {
    let mut fixture = cluster(&[("a", "z1")]);
    fixture.create(Namespace {
        metadata: Some(bosun_proto::meta_v1::ObjectMeta {
            name: "other".into(),
            labels: [("team".to_owned(), "x".to_owned())].into(),
            ..Default::default()
        }),
        ..Namespace::default()
    });
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: far, namespace: other, labels: {app: db}}, spec: {containers: [{name: main, \
         image: busybox, command: [serve]}]}}",
    );
    fixture.settle();
    let alone = |more: &str| required("podAntiAffinity", "kubernetes.io/hostname", "db", more);
    let is_kept_away = |fixture: &mut Fixture, name: &str, more: &str| {
        add(fixture, name, "db", &alone(more)).starts_with("0/1")
    };
    assert!(is_kept_away(&mut fixture, "p1", ", namespaces: [other]"));
    assert!(is_kept_away(
        &mut fixture,
        "p2",
        ", namespaceSelector: {matchLabels: {team: x}}"
    ));
    assert!(is_kept_away(&mut fixture, "p3", ", namespaceSelector: {}"));
    assert!(!is_kept_away(&mut fixture, "p4", ", matchLabelKeys: [rev]"));
    let of_another = required(
        "podAntiAffinity",
        "kubernetes.io/hostname",
        "db",
        ", matchLabelKeys: [rev]",
    );
    assert_eq!(add(&mut fixture, "p5", "web", &of_another), "a");
}

#[test]
fn preferences_choose_among_the_nodes_that_do() {
    let mut fixture = cluster(&[("a", "z1"), ("b", "z1"), ("c", "z2"), ("d", "z2")]);
    add(
        &mut fixture,
        "db",
        "db",
        "nodeSelector: {kubernetes.io/hostname: b}",
    );
    let preferred = |kind: &str| {
        format!(
            "affinity: {{{kind}: {{preferredDuringSchedulingIgnoredDuringExecution: [{{weight: 50, podAffinityTerm: \
             {{topologyKey: {ZONE}, labelSelector: {{matchLabels: {{app: db}}}}}}}}]}}}}"
        )
    };
    for number in 0..4 {
        let near = add(
            &mut fixture,
            &format!("n{number}"),
            "near",
            &preferred("podAffinity"),
        );
        let far = add(
            &mut fixture,
            &format!("f{number}"),
            "far",
            &preferred("podAntiAffinity"),
        );
        assert!("ab".contains(&near) && "cd".contains(&far), "{near} {far}");
    }
}

#[test]
fn required_spread_keeps_the_skew_and_says_why_not() {
    let mut fixture = cluster(&[("a", "z1"), ("b", "z2"), ("c", "")]);
    let even = spread(1, "DoNotSchedule", "");
    for number in 0..4 {
        add(&mut fixture, &format!("w{number}"), "web", &even);
    }
    assert_eq!(
        per_node(&fixture, "web"),
        [("a".into(), 2), ("b".into(), 2)].into()
    );
    // The emptiest domain counts although it takes no pods.
    fixture.update::<Node>("b", |node| node.spec.get_or_insert_default().unschedulable = true);
    add(&mut fixture, "w4", "web", &even);
    assert_eq!(
        add(&mut fixture, "w5", "web", &even),
        "0/3 nodes are available: 1 node(s) didn't match pod topology spread constraints, 1 node(s) didn't match pod topology \
         spread constraints (missing required label), 1 node(s) were unschedulable."
    );
    // Unless the constraint honours taints, or the pod does not want that node.
    assert_eq!(
        add(
            &mut fixture,
            "w6",
            "web",
            &spread(1, "DoNotSchedule", ", nodeTaintsPolicy: Honor")
        ),
        "a"
    );
    let wants_a = "nodeSelector: {kubernetes.io/hostname: a}, ";
    assert_eq!(add(&mut fixture, "w7", "web", &(wants_a.to_owned() + &even)), "a");
    let ignores = spread(1, "DoNotSchedule", ", nodeAffinityPolicy: Ignore");
    assert!(add(&mut fixture, "w8", "web", &(wants_a.to_owned() + &ignores)).starts_with("0/3"));
}

#[test]
fn too_few_domains_count_as_an_empty_one() {
    let mut fixture = cluster(&[("a", "z1"), ("b", "z2")]);
    let three = spread(1, "DoNotSchedule", ", minDomains: 3");
    for number in 0..3 {
        add(&mut fixture, &format!("w{number}"), "web", &three);
    }
    assert_eq!(
        per_node(&fixture, "web"),
        [("a".into(), 1), ("b".into(), 1), (String::new(), 1)].into()
    );
    fixture.add_node("c", &[("cpu", "4"), ("pods", "20")]);
    fixture.update::<Node>("c", |node| {
        drop(node.metadata_mut().labels.insert(ZONE.into(), "z3".into()));
    });
    fixture.settle();
    assert_eq!(place(&fixture, "w2"), "c");
}

#[test]
fn preferred_spread_is_even_where_it_can_be() {
    let mut fixture = cluster(&[("a", "z1"), ("b", "z1"), ("c", "z1"), ("d", "z2")]);
    for number in 0..8 {
        add(
            &mut fixture,
            &format!("w{number}"),
            "web",
            &spread(1, "ScheduleAnyway", ""),
        );
    }
    assert_eq!(per_node(&fixture, "web").get("d"), Some(&4));
}

#[test]
fn pods_of_a_job_are_found_by_the_labels_it_gives_them() {
    let mut fixture = cluster(&[("a", "z1"), ("b", "z2")]);
    fixture.apply(
        "{apiVersion: batch/v1, kind: Job, metadata: {name: work}, spec: {completions: 3, parallelism: 3, completionMode: Indexed, \
         template: {spec: {restartPolicy: Never, nodeSelector: {kubernetes.io/hostname: a}, containers: [{name: main, image: \
         busybox, command: [work]}]}}}}",
    );
    fixture.settle();
    let uid = fixture
        .snapshot()
        .get(&Key::new(Kind::Job, "default", "work"))
        .map(|job| job.metadata().uid.clone())
        .unwrap_or_default();
    let labels = [
        "batch.kubernetes.io/job-name: work".to_owned(),
        format!("controller-uid: {uid}"),
        "batch.kubernetes.io/job-completion-index: '1'".to_owned(),
    ];
    for (number, label) in labels.into_iter().enumerate() {
        let near = format!(
            "affinity: {{podAffinity: {{requiredDuringSchedulingIgnoredDuringExecution: [{{topologyKey: {ZONE}, labelSelector: \
             {{matchLabels: {{{label}}}}}}}]}}}}"
        );
        assert_eq!(
            add(&mut fixture, &format!("p{number}"), "near", &near),
            "a",
            "{label}"
        );
    }
}
