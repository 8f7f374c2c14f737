//! A volume on shared storage leaves its node only on a proof.

use bosun_core::volumes::holders;
use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::node::ReleasedVolume;
use bosun_proto::node_loss::WATCHDOG_ANNOTATION;
use bosun_proto::volumes::{CSI_VOLUMES, VOLUMES_RELEASED};

use super::*;

#[path = "leave_tests.rs"]
mod leave;

const STOPS: &str = "bosun.dev/on-node-loss: stop";

/// Two nodes whose agents call CSI drivers.
fn two_nodes() -> Fixture {
    let mut fixture = cluster();
    fixture.add_node("n2", &[("cpu", "8"), ("memory", "8Gi"), ("pods", "20")]);
    for name in ["n1", "n2"] {
        let mut node = on_machine(fixture.get(name), "directory", "boot");
        let features = &mut node.status.get_or_insert_default().declared_features;
        features.push(CSI_VOLUMES.to_owned());
        join_as(&mut fixture, &node).unwrap();
    }
    fixture
}

fn on_machine(mut node: Node, directory: &str, boot_id: &str) -> Node {
    node.metadata_mut()
        .annotations
        .insert(DATA_DIRECTORY_ANNOTATION.into(), directory.into());
    let info = node
        .status
        .get_or_insert_default()
        .node_info
        .get_or_insert_default();
    info.boot_id = boot_id.into();
    info.container_runtime_version = "docker://1".into();
    node
}

fn join_as(fixture: &mut Fixture, reported: &Node) -> Result<(), String> {
    let snapshot = fixture.snapshot();
    let joined = fixture.stamp(|stamp| join(&snapshot, reported, AllowedLabels::OfAgents, stamp));
    fixture.must(joined.map_err(|refusal| refusal.to_string())?.0);
    fixture.settle();
    Ok(())
}

fn set_watchdog(fixture: &mut Fixture, seconds: Option<&str>) {
    let mut node = fixture.get::<Node>("n1");
    let annotations = &mut node.metadata_mut().annotations;
    match seconds {
        Some(seconds) => annotations.insert(WATCHDOG_ANNOTATION.into(), seconds.into()),
        None => annotations.remove(WATCHDOG_ANNOTATION),
    };
    join_as(fixture, &node).unwrap();
}

fn writer(name: &str, node: &str, annotations: &str) -> String {
    let selector = format!("nodeSelector: {{kubernetes.io/hostname: {node}}},");
    bare(&template(annotations, &[NFS], &selector)).replace("name: p,", &format!("name: {name},"))
}

fn start(fixture: &mut Fixture, name: &str, node: &str, annotations: &str) {
    fixture.apply(&writer(name, node, annotations));
    fixture.settle();
}

/// Why the pod has no node; empty if it has one.
fn obstacle(fixture: &Fixture, name: &str) -> String {
    pod::condition(&fixture.get(name), "PodScheduled")
        .unwrap()
        .message
        .clone()
}

/// The nodes that hold the export, with their states.
fn record(fixture: &Fixture) -> Vec<String> {
    let holders = holders::of(&fixture.get("export")).into_iter();
    let described = holders.map(|holder| match (holder.fenced, holder.order) {
        (true, _) => format!("{} fenced", holder.node),
        (false, 0) => holder.node,
        (false, _) if holder.writers > 0 => format!("{} flushing", holder.node),
        (false, _) => format!("{} idle", holder.node),
    });
    described.collect()
}

fn order(fixture: &Fixture) -> u64 {
    holders::orders(&fixture.snapshot(), "n1")[0].number
}

fn answer(fixture: &mut Fixture, node: &str, number: u64) {
    let released = ReleasedVolume {
        name: "export".into(),
        number,
    };
    fixture.must(Vec::from_iter(holders::release(
        &fixture.snapshot(),
        node,
        &released,
    )));
    fixture.settle();
}

fn force_deletion(fixture: &mut Fixture, key: Key) -> Result<(), String> {
    let mut request = DeleteRequest {
        key,
        options: Default::default(),
    };
    request.options.grace_period_seconds = Some(0);
    let admitted = admission::delete(&fixture.snapshot(), &request, fixture.now());
    fixture.must(admitted.map_err(|refusal| refusal.to_string())?.writes);
    fixture.settle();
    Ok(())
}

/// Writes, like the leader, until nothing more follows from the silence of n1.
fn stay_lost(fixture: &mut Fixture, seconds: u64) {
    while node_lifecycle::is_record_outdated(&fixture.snapshot(), "n1", lost(seconds)) {
        lose(fixture, seconds);
    }
}

/// The writer on n1 was deleted by force, and the pod `next` wants the volume on n2.
fn idle_holder() -> Fixture {
    let mut fixture = two_nodes();
    start(&mut fixture, "first", "n1", STOPS);
    force_deletion(&mut fixture, Key::new(Kind::Pod, "default", "first")).unwrap();
    start(&mut fixture, "next", "n2", "");
    assert!(obstacle(&fixture, "next").contains("is being released by node n1"));
    fixture
}

#[test]
fn the_transaction_that_assigns_a_pod_records_the_holder() {
    let named = bare(&template("", &[NFS], "nodeName: n1,"));
    for manifest in [writer("p", "n1", ""), named] {
        let mut fixture = two_nodes();
        fixture.apply(&manifest);
        let snapshot = fixture.snapshot();
        let mut plans =
            bosun_scheduler::schedule(&snapshot, &bosun_scheduler::keys(&snapshot), fixture.now());
        fixture.must(plans.remove(0).1.writes);
        assert_eq!(record(&fixture), ["n1"], "{manifest}");
    }
}

#[test]
fn pods_that_share_an_export_spread_over_many_nodes_without_a_back_off() {
    for gang in ["", "scheduling: {schedulingPolicy: {gang: {}}},"] {
        let mut fixture = cluster();
        for number in 2..=24 {
            fixture.add_node(&format!("n{number}"), &[("cpu", "8"), ("pods", "1")]);
        }
        change_node(&mut fixture, |node| {
            node.spec.get_or_insert_default().unschedulable = true;
        });
        let spec = format!("parallelism: 23, completions: 23, {gang}");
        fixture.apply(&job_with(&spec, &template("", &[NFS], "restartPolicy: Never,")));
        fixture.settle();
        assert_eq!(record(&fixture).len(), 23, "{gang}");
    }
}

#[test]
fn the_plans_of_one_batch_do_not_conflict_over_a_volume() {
    let mut fixture = two_nodes();
    fixture.apply(&writer("first", "n1", ""));
    fixture.apply(&writer("second", "n2", ""));
    let snapshot = fixture.snapshot();
    for (_, plan) in bosun_scheduler::schedule(&snapshot, &bosun_scheduler::keys(&snapshot), fixture.now()) {
        fixture.must(plan.writes);
    }
    assert_eq!(record(&fixture).len(), 1);
}

#[test]
fn only_the_answer_to_the_standing_order_releases_the_volume() {
    let mut fixture = idle_holder();
    let number = order(&fixture);
    answer(&mut fixture, "n2", number);
    assert_eq!(record(&fixture), ["n1 idle"]);
    answer(&mut fixture, "n1", number);
    assert_eq!(record(&fixture), ["n2"]);

    start(&mut fixture, "again", "n1", "");
    answer(&mut fixture, "n1", number);
    assert_eq!(record(&fixture), ["n2", "n1"]);
    fixture.finish("again", 0);
    force_deletion(&mut fixture, Key::new(Kind::Pod, "default", "again")).unwrap();
    answer(&mut fixture, "n1", number);
    assert_eq!(record(&fixture), ["n2", "n1 idle"]);
}

#[test]
fn an_order_that_has_crossed_a_binding_releases_nothing() {
    let mut fixture = two_nodes();
    start(&mut fixture, "first", "n1", "");
    fixture.apply(&writer("second", "n1", ""));
    let early = fixture.snapshot();
    let mut bindings = bosun_scheduler::schedule(&early, &bosun_scheduler::keys(&early), fixture.now());
    fixture.finish("first", 0);
    let late = fixture.snapshot();
    let ordering = holders::follow_pods(&late, late.find("", "export").unwrap()).unwrap();
    // The worst case: the binding leaves the volume unchanged.
    let mut binding = bindings.remove(0).1.writes;
    binding.retain(|write| write.kind() != Kind::PersistentVolume);
    fixture.must(binding);
    fixture.must(vec![ordering]);
    let released = ReleasedVolume {
        name: "export".into(),
        number: order(&fixture),
    };
    fixture.must(Vec::from_iter(holders::release(
        &fixture.snapshot(),
        "n1",
        &released,
    )));
    assert_eq!(record(&fixture), ["n1"]);
}

/// The pods `first` and `browser` write on n1.
fn two_writers() -> Fixture {
    let mut fixture = two_nodes();
    start(&mut fixture, "first", "n1", "");
    start(&mut fixture, "browser", "n1", "");
    assert_eq!(obstacle(&fixture, "browser"), "");
    fixture
}

/// Runs the scheduler before any controller has seen the latest change.
fn schedule_at_once(fixture: &mut Fixture) {
    let snapshot = fixture.snapshot();
    for (_, plan) in bosun_scheduler::schedule(&snapshot, &bosun_scheduler::keys(&snapshot), fixture.now()) {
        fixture.must(plan.writes);
    }
}

#[test]
fn a_writer_that_ends_beside_another_is_flushed_before_the_next_one_starts() {
    for (node, expected) in [("n2", &["n1", "n2"][..]), ("n1", &["n1"])] {
        let mut fixture = two_writers();
        fixture.finish("first", 0);
        fixture.apply(&writer("next", node, ""));
        schedule_at_once(&mut fixture);
        fixture.settle();
        assert!(obstacle(&fixture, "next").contains("is being released by node n1"));
        assert_eq!(record(&fixture), ["n1 flushing"]);
        let number = order(&fixture);
        answer(&mut fixture, "n1", number);
        assert_eq!(obstacle(&fixture, "next"), "");
        assert_eq!(record(&fixture), expected);
    }
}

#[test]
fn a_flush_does_not_cover_a_writer_that_ends_after_its_order() {
    for has_third in [false, true] {
        for controller_is_first in [false, true] {
            let mut fixture = two_writers();
            if has_third {
                start(&mut fixture, "third", "n1", "");
            }
            fixture.finish("first", 0);
            start(&mut fixture, "next", "n2", "");
            let early = order(&fixture);
            fixture.finish("browser", 0);
            if controller_is_first {
                fixture.settle();
            }
            answer(&mut fixture, "n1", early);
            assert!(obstacle(&fixture, "next").contains("is being released by node n1"));
            let late = order(&fixture);
            answer(&mut fixture, "n1", late);
            assert_eq!(obstacle(&fixture, "next"), "");
        }
    }
}

#[test]
fn a_pod_that_takes_the_risk_does_not_cancel_the_flush_for_others() {
    for is_ordered in [false, true] {
        let mut fixture = two_nodes();
        start(&mut fixture, "first", "n1", "");
        fixture.finish("first", 0);
        if is_ordered {
            fixture.settle();
        }
        fixture.apply(&writer("daring", "n1", STOPS));
        schedule_at_once(&mut fixture);
        start(&mut fixture, "careful", "n2", "");
        assert_eq!(record(&fixture), ["n1 flushing"]);
        let number = order(&fixture);
        answer(&mut fixture, "n1", number);
        assert_eq!(record(&fixture), ["n1", "n2"]);
    }
}

#[test]
fn an_unreadable_record_stops_new_writers_until_an_operator_gives_it_up() {
    const RECORD: &str = "bosun.dev/holders";
    let annotate = |fixture: &mut Fixture, text: &str| {
        fixture.update::<PersistentVolume>("export", |volume| {
            volume
                .metadata_mut()
                .annotations
                .insert(RECORD.into(), text.into());
        });
        fixture.settle();
    };
    for (damaged, has_writer) in [(r#"[{"node": "n1""#, true), (r#"[{"name": "n1"}]"#, false)] {
        let mut fixture = two_nodes();
        if has_writer {
            start(&mut fixture, "first", "n1", "");
        }
        let stored = fixture.get::<PersistentVolume>("export");
        let mut changed = stored.clone();
        changed
            .metadata_mut()
            .annotations
            .insert(RECORD.into(), damaged.into());
        fixture.must(vec![Write::replace(&stored.into(), changed)]);
        start(&mut fixture, "next", "n2", STOPS);
        annotate(&mut fixture, "[]");
        fixture.update::<PersistentVolume>("export", |volume| {
            volume.metadata_mut().annotations = Default::default();
        });
        fixture.settle();
        let volume = fixture.get::<PersistentVolume>("export");
        assert_eq!(volume.metadata().annotations[RECORD], damaged);
        assert!(holders::is_held(&volume));
        let way_out = "`bosun annotate --overwrite pv export bosun.dev/holders=rebuild`";
        assert!(obstacle(&fixture, "next").contains(way_out));

        annotate(&mut fixture, "rebuild");
        assert_eq!(obstacle(&fixture, "next"), "");
        assert_eq!(record(&fixture).contains(&"n1".to_owned()), has_writer);
    }
    let mut fixture = idle_holder();
    annotate(&mut fixture, "rebuild");
    assert_eq!(record(&fixture), ["n1 idle"], "a readable record stays");
}

#[test]
fn a_silent_holder_stops_new_writers_unless_they_take_the_risk() {
    let mut fixture = two_nodes();
    start(&mut fixture, "first", "n1", "");
    stay_lost(&mut fixture, 1_000_000);
    start(&mut fixture, "careful", "n2", "");
    start(&mut fixture, "daring", "n2", STOPS);
    fixture.apply(&writer("reader", "n2", "").replace("claimName: nfs", "claimName: nfs, readOnly: true"));
    fixture.settle();
    assert!(obstacle(&fixture, "careful").contains("bosun declare-off n1"));
    assert_eq!(obstacle(&fixture, "daring"), "");
    assert_eq!(obstacle(&fixture, "reader"), "");
    fixture.set_node_health("n1", NodeHealth::Reachable);
    fixture.settle();
    assert_eq!(obstacle(&fixture, "careful"), "");
}

#[test]
fn a_pod_that_takes_the_risk_waits_for_a_release_only_under_a_watchdog() {
    for watchdog in [None, Some("26")] {
        let mut fixture = two_nodes();
        set_watchdog(&mut fixture, watchdog);
        start(&mut fixture, "first", "n1", STOPS);
        force_deletion(&mut fixture, Key::new(Kind::Pod, "default", "first")).unwrap();
        start(&mut fixture, "daring", "n2", STOPS);
        assert_eq!(obstacle(&fixture, "daring").is_empty(), watchdog.is_none());
    }
}

#[test]
fn no_client_removes_the_record_its_volume_or_its_node() {
    let mut fixture = idle_holder();
    stay_lost(&mut fixture, 1_000_000);
    fixture.update::<PersistentVolume>("export", |volume| {
        volume.metadata_mut().annotations = Default::default();
    });
    force_deletion(
        &mut fixture,
        Key::new(Kind::PersistentVolumeClaim, "default", "nfs"),
    )
    .unwrap();
    force_deletion(&mut fixture, Key::new(Kind::PersistentVolume, "", "export")).unwrap();
    let node = Key::new(Kind::Node, "", "n1");
    assert!(
        force_deletion(&mut fixture, node.clone())
            .unwrap_err()
            .contains("may still write to")
    );
    assert_eq!(record(&fixture), ["n1 idle"]);
    fixture.declare_off("n1");
    stay_lost(&mut fixture, 0);
    assert_eq!(force_deletion(&mut fixture, node), Ok(()));
    assert_eq!(fixture.snapshot().count(Kind::PersistentVolume), 0);
}

#[test]
fn a_node_that_was_declared_off_stays_out_of_service_until_it_has_released() {
    for falls_silent_again in [false, true] {
        let mut fixture = idle_holder();
        stay_lost(&mut fixture, 0);
        fixture.declare_off("n1");
        stay_lost(&mut fixture, 0);
        assert_eq!(record(&fixture), ["n1 fenced", "n2"]);
        let node = fixture.get("n1");
        join_as(&mut fixture, &node).unwrap();
        start(&mut fixture, "back", "n1", "");
        assert!(obstacle(&fixture, "back").contains(OUT_OF_SERVICE));
        if falls_silent_again {
            stay_lost(&mut fixture, 0);
            assert!(!node::is_declared_off(&fixture.get("n1")));
            join_as(&mut fixture, &node).unwrap();
            assert!(obstacle(&fixture, "back").contains("had not released"));
        }
        let number = order(&fixture);
        answer(&mut fixture, "n1", number);
        assert_eq!(obstacle(&fixture, "back"), "");
    }
}

#[test]
fn only_a_new_kernel_of_the_same_machine_is_a_proof() {
    for (directory, boot_id, joins, expected) in [
        ("directory", "boot", true, "n1 idle"),
        ("directory", "", true, "n1 idle"),
        ("directory", "new", true, "n2"),
        ("copy", "boot", true, "n1 idle"),
        ("copy", "new", false, "n1 idle"),
    ] {
        let mut fixture = idle_holder();
        stay_lost(&mut fixture, 0);
        let node = on_machine(fixture.get("n1"), directory, boot_id);
        assert_eq!(
            join_as(&mut fixture, &node).is_ok(),
            joins,
            "{directory} {boot_id}"
        );
        assert_eq!(record(&fixture), [expected], "{directory} {boot_id}");
    }
}

#[test]
fn a_sign_off_is_a_proof_only_with_the_release() {
    for (types, expected) in [
        (&[SHUTTING_DOWN][..], "n1 idle"),
        (&[SHUTTING_DOWN, VOLUMES_RELEASED], "n2"),
    ] {
        let mut fixture = idle_holder();
        let condition = |name: &&str| NodeCondition {
            r#type: (*name).into(),
            status: "True".into(),
            reason: SIGNED_OFF.into(),
            ..NodeCondition::default()
        };
        let said: Vec<_> = types.iter().map(condition).collect();
        fixture.must(Vec::from_iter(node_pressure::report(
            &fixture.snapshot(),
            "n1",
            &said,
            fixture.now(),
        )));
        fixture.settle();
        assert_eq!(record(&fixture), [expected]);
    }
}

#[test]
fn the_leader_waits_for_the_delay_and_the_longest_time_of_the_watchdog() {
    for (later, proof_after) in [(Some("5"), Some(86)), (Some("126"), Some(186)), (None, None)] {
        let mut fixture = two_nodes();
        set_watchdog(&mut fixture, Some("26"));
        start(&mut fixture, "first", "n1", "bosun.dev/node-loss-delay: 1m");
        assert_eq!(policy(&fixture, "first"), "stop 60 0");
        set_watchdog(&mut fixture, later);
        for seconds in [85, 86, 185, 186, 1_000_000] {
            stay_lost(&mut fixture, seconds);
            assert_eq!(has_ended(&fixture, "first"), seconds >= 86);
            let is_proven = proof_after.is_some_and(|after| seconds >= after);
            assert_eq!(
                record(&fixture) == ["n1 fenced"],
                is_proven,
                "{later:?} {seconds}"
            );
        }
    }
}

#[test]
fn one_earlier_pod_without_the_watchdog_voids_its_proof() {
    let mut fixture = two_nodes();
    set_watchdog(&mut fixture, Some("26"));
    start(&mut fixture, "first", "n1", "");
    start(&mut fixture, "kept", "n1", "bosun.dev/on-node-loss: keep");
    force_deletion(&mut fixture, Key::new(Kind::Pod, "default", "kept")).unwrap();
    stay_lost(&mut fixture, 1_000_000);
    assert_eq!(record(&fixture), ["n1 idle"]);
}

#[test]
fn no_writer_starts_while_a_restored_state_may_lack_holders() {
    let mut fixture = two_nodes();
    change_node(&mut fixture, node::unknown_pods::set);
    start(&mut fixture, "first", "n2", STOPS);
    assert!(obstacle(&fixture, "first").contains("since the cluster was restored"));
    fixture.must(node_pressure::surplus_stopped(&fixture.snapshot(), "n1"));
    fixture.settle();
    assert_eq!(record(&fixture), ["n2"]);
}

#[test]
fn a_stored_pod_without_a_holder_gets_one_that_only_an_answer_ends() {
    let (mut fixture, _) = running(&writer("first", "n1", STOPS));
    let stored = fixture.get::<PersistentVolume>("export");
    let mut without_record = stored.clone();
    without_record.metadata_mut().annotations = Default::default();
    fixture.must(vec![Write::replace(&stored.into(), without_record)]);
    fixture.change_leader();
    fixture.settle();
    stay_lost(&mut fixture, 1_000_000);
    assert_eq!(record(&fixture), ["n1 idle"]);
    fixture.set_node_health("n1", NodeHealth::Reachable);
    fixture.settle();
    let number = order(&fixture);
    answer(&mut fixture, "n1", number);
    assert!(record(&fixture).is_empty());
}

#[test]
fn a_csi_volume_has_one_holder_whatever_its_pods_choose() {
    let mut fixture = two_nodes();
    fixture.apply(
        "{apiVersion: v1, kind: PersistentVolume, metadata: {name: disk}, spec: {accessModes: [ReadWriteOnce], capacity: \
         {storage: 1Mi}, csi: {driver: d, volumeHandle: h}}}",
    );
    fixture.apply(
        "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: disk}, spec: {accessModes: [ReadWriteOnce], \
         volumeName: disk, resources: {requests: {storage: 1Mi}}}}",
    );
    fixture.settle();
    for (name, node) in [("a", "n1"), ("b", "n2")] {
        fixture.apply(&format!(
            "{{apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: {{name: {node}}}, spec: {{drivers: [{{name: d, nodeID: {node}}}]}}}}"
        ));
        fixture.apply(&writer(name, node, STOPS).replace("claimName: nfs", "claimName: disk"));
    }
    fixture.advance(10);
    assert_eq!(obstacle(&fixture, "a"), "");
    assert!(obstacle(&fixture, "b").contains("that another node uses"));
    stay_lost(&mut fixture, 1_000_000);
    assert!(obstacle(&fixture, "b").contains("is held by node n1"));
}

#[test]
fn apply_names_the_ways_to_fail_over_or_the_risk() {
    for (annotations, watchdog, expected) in [
        ("", None, Some("`bosun declare-off NODE`")),
        (STOPS, None, Some("can overwrite")),
        (WAITS, None, None),
        ("", Some("26"), None),
    ] {
        let (mut fixture, name) = running(&writer("first", "n1", annotations));
        set_watchdog(&mut fixture, watchdog);
        let warnings = admission::warnings(&fixture.snapshot(), &fixture.get::<Pod>(&name).into()).concat();
        assert_eq!(warnings.contains("--watchdog"), expected.is_some(), "{warnings}");
        assert!(warnings.contains(expected.unwrap_or_default()), "{warnings}");
    }
}
