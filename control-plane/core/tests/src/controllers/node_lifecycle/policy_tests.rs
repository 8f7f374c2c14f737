//! Which policy a pod gets, and when it is replaced by that.

use std::time::Duration;

use bosun_controllers::node_lifecycle;
use bosun_core::admission::node_join::{AllowedLabels, join};
use bosun_core::admission::node_loss_policy::choose;
use bosun_core::admission::{self, DeleteRequest, node_pressure};
use bosun_core::kinds::{node, pod, storage_class};
use bosun_core::node_health::{NodeFinding, NodeHealth};
use bosun_core::state::{Snapshot, Write, encode_snapshot};
use bosun_core::volumes::PodVolumes;
use bosun_proto::core_v1::{Node, NodeCondition, Pod, Taint};
use bosun_proto::node_loss::{
    CANNOT_PAUSE, DATA_DIRECTORY_ANNOTATION, OUT_OF_SERVICE, SHUTTING_DOWN, SIGNED_OFF, STOPPING_PODS,
};
use bosun_proto::{Key, Kind, Object, Resource};

use crate::Fixture;

#[path = "all_silent_tests.rs"]
mod all_silent;
#[path = "holder_tests.rs"]
mod holders;

/// One node, a local claim, and a claim of an NFS export.
fn cluster() -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.create(storage_class::built_in());
    let size = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}";
    fixture.apply(
        "{apiVersion: v1, kind: PersistentVolume, metadata: {name: export}, spec: {accessModes: [ReadWriteOnce], capacity: \
         {storage: 1Mi}, nfs: {server: s, path: /}}}",
    );
    for (name, class) in [("local", ""), ("nfs", ", storageClassName: ''")] {
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}}}, spec: {{{size}{class}}}}}"
        ));
    }
    fixture.settle();
    fixture
}

/// A pod with these annotations and the sources of these volumes.
fn template(annotations: &str, sources: &[&str], more_spec: &str) -> String {
    let list = |item: &dyn Fn(usize, &str) -> String| {
        let items = sources
            .iter()
            .enumerate()
            .map(|(number, source)| item(number, source));
        items.collect::<Vec<_>>().join(", ")
    };
    let mounts = list(&|number, _| format!("{{name: v{number}, mountPath: /v{number}}}"));
    let volumes = list(&|number, source| format!("{{name: v{number}, {source}}}"));
    format!(
        "metadata: {{name: p, labels: {{app: a}}, annotations: {{{annotations}}}}}, spec: {{{more_spec} containers: [{{name: a, \
         image: x, volumeMounts: [{mounts}]}}], volumes: [{volumes}]}}"
    )
}

fn bare(template: &str) -> String {
    format!("{{apiVersion: v1, kind: Pod, {template}}}")
}

fn replica_set(template: &str) -> String {
    format!(
        "{{apiVersion: apps/v1, kind: ReplicaSet, metadata: {{name: w}}, spec: {{selector: {{matchLabels: {{app: a}}}}, template: \
         {{{template}}}}}}}"
    )
}

fn job(template: &str) -> String {
    format!("{{apiVersion: batch/v1, kind: Job, metadata: {{name: w}}, spec: {{template: {{{template}}}}}}}")
}

/// A cluster in which the one pod of this manifest runs.
fn running(manifest: &str) -> (Fixture, String) {
    let mut fixture = cluster();
    fixture.apply(manifest);
    fixture.settle();
    let name = fixture.pod_names().remove(0);
    fixture.run(&name);
    (fixture, name)
}

fn policy(fixture: &Fixture, name: &str) -> String {
    let policy = pod::status(&fixture.get::<Pod>(name)).on_node_loss.clone();
    policy.map_or("none".into(), |policy| {
        format!(
            "{} {} {}",
            policy.action, policy.delay_seconds, policy.pause_limit_seconds
        )
    })
}

fn lost(seconds: u64) -> NodeFinding {
    NodeFinding {
        lost_for: Duration::from_secs(seconds),
        ..NodeHealth::Lost.into()
    }
}

fn lose(fixture: &mut Fixture, seconds: u64) {
    find(fixture, lost(seconds));
}

fn find(fixture: &mut Fixture, finding: NodeFinding) {
    for plan in node_lifecycle::plans(&fixture.snapshot(), "n1", finding, fixture.now()) {
        fixture.execute(plan.writes).unwrap();
    }
    assert!(!node_lifecycle::is_record_outdated(
        &fixture.snapshot(),
        "n1",
        finding
    ));
    fixture.settle();
}

fn change_node(fixture: &mut Fixture, change: impl FnOnce(&mut Node)) {
    let stored = fixture.get::<Node>("n1");
    let mut changed = stored.clone();
    change(&mut changed);
    fixture
        .execute(vec![Write::replace(&stored.into(), changed)])
        .unwrap();
}

fn has_ended(fixture: &Fixture, name: &str) -> bool {
    fixture
        .snapshot()
        .find::<Pod>("default", name)
        .is_none_or(|pod| pod::is_finished(pod))
}

const LOCAL: &str = "persistentVolumeClaim: {claimName: local}";
const NFS: &str = "persistentVolumeClaim: {claimName: nfs}";
const WAITS: &str = "bosun.dev/on-node-loss: wait";

#[test]
fn annotations_decide_and_without_them_the_owner_and_the_volumes() {
    let plain = |sources: &[&str]| template("", sources, "");
    for (manifest, expected) in [
        (bare(&plain(&[])), "pause 0 3600"),
        (bare(&template("", &[], "nodeName: n1,")), "pause 0 3600"),
        (replica_set(&plain(&[])), "keep 0 0"),
        (bare(&plain(&[LOCAL])), "wait 0 0"),
        (replica_set(&plain(&[LOCAL])), "wait 0 0"),
        (bare(&plain(&[NFS])), "wait 0 0"),
        (bare(&plain(&[LOCAL, NFS])), "wait 0 0"),
        (bare(&plain(&["nfs: {server: s, path: /}"])), "stop 0 0"),
        (
            bare(&plain(&["nfs: {server: s, path: /, readOnly: true}"])),
            "pause 0 3600",
        ),
        (
            bare(&plain(&[
                LOCAL,
                "persistentVolumeClaim: {claimName: nfs, readOnly: true}",
            ])),
            "pause 0 3600",
        ),
        (
            bare(&template("bosun.dev/on-node-loss: stop", &[LOCAL], "")),
            "stop 0 0",
        ),
        (
            bare(&template(
                "bosun.dev/node-loss-delay: 5m, bosun.dev/pause-limit: 10h",
                &[],
                "",
            )),
            "pause 300 36000",
        ),
    ] {
        let (fixture, name) = running(&manifest);
        assert_eq!(policy(&fixture, &name), expected, "{manifest}");
    }
}

fn job_with(spec: &str, template: &str) -> String {
    format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: j}}, spec: {{{spec} template: {{{template}}}}}}}"
    )
}

#[test]
fn a_pod_that_cannot_be_paused_waits_if_nothing_would_replace_it_and_is_warned_of_otherwise() {
    let on_host = |annotations| template(annotations, &[], "hostPID: true, restartPolicy: Never,");
    let on_disruption = |action| {
        format!(
            "podFailurePolicy: {{rules: [{{action: {action}, onPodConditions: [{{type: DisruptionTarget}}]}}]}},"
        )
    };
    for (manifest, expected, is_warned_of) in [
        (bare(&on_host("")), "wait", false),
        (job_with("backoffLimit: 0,", &on_host("")), "wait", false),
        (job_with(&on_disruption("FailJob"), &on_host("")), "wait", false),
        (job_with("", &on_host("")), "pause", true),
        (
            job_with(
                &format!("backoffLimit: 0, {}", on_disruption("Ignore")),
                &on_host(""),
            ),
            "pause",
            true,
        ),
        (bare(&on_host("bosun.dev/on-node-loss: pause")), "pause", true),
        (bare(&on_host("bosun.dev/on-node-loss: stop")), "stop", false),
        (
            job_with("backoffLimit: 0,", &template("", &[], "restartPolicy: Never,")),
            "pause",
            false,
        ),
        (replica_set(&template("", &[], "hostPID: true,")), "keep", false),
    ] {
        let (fixture, name) = running(&manifest);
        assert!(policy(&fixture, &name).starts_with(expected), "{manifest}");
        let snapshot = fixture.snapshot();
        let pod = snapshot.get(&Key::new(Kind::Pod, "default", &name)).unwrap();
        let mut owners = pod.metadata().owner_references.iter();
        let applied = owners
            .find_map(|owner| snapshot.owner("default", owner))
            .unwrap_or(pod);
        let warnings = admission::warnings(&snapshot, applied).concat();
        assert_eq!(warnings.contains("cannot be paused"), is_warned_of, "{manifest}");
    }
}

#[test]
fn on_a_node_that_cannot_pause_a_bare_pod_waits_and_a_job_is_warned_of() {
    let (mut fixture, _) = running(&bare(&template("", &[], "")));
    change_node(&mut fixture, |node| {
        node.status
            .get_or_insert_default()
            .declared_features
            .push(CANNOT_PAUSE.into());
    });
    fixture.apply(&job_with("", &template("", &[], "restartPolicy: Never,")));
    let snapshot = fixture.snapshot();
    let choice = choose(
        &snapshot,
        &fixture.get("p"),
        &PodVolumes::default(),
        &fixture.get("n1"),
    );
    assert_eq!(choice.action, "wait");
    let warnings = admission::warnings(&snapshot, &fixture.get::<bosun_proto::batch_v1::Job>("j").into());
    assert!(warnings.concat().contains("a pod on node n1"), "{warnings:?}");
}

#[test]
fn no_client_changes_the_record_or_asks_for_times_beyond_the_limits() {
    let (mut fixture, _) = running(&bare(&template("", &[], "")));
    let mut changed = fixture.get::<Pod>("p");
    changed.status.get_or_insert_default().on_node_loss = None;
    let admitted = admission::update_status(&fixture.snapshot(), changed.into(), fixture.now()).unwrap();
    assert_eq!(admitted.writes, []);
    for (annotations, problem) in [
        ("bosun.dev/node-loss-delay: 61m", "between 0s and 1h"),
        ("bosun.dev/pause-limit: long", "pause-limit"),
        ("bosun.dev/node-loss-delay: 1m", "may not be changed"),
    ] {
        let refusal = fixture
            .try_apply(&bare(&template(annotations, &[], "")))
            .unwrap_err();
        assert!(refusal.contains(problem), "{refusal}");
    }
}

#[test]
fn a_pod_with_a_delay_is_replaced_that_much_later() {
    for action in ["pause", "stop", "keep"] {
        let annotations = format!("bosun.dev/on-node-loss: {action}, bosun.dev/node-loss-delay: 1m");
        let (mut fixture, name) = running(&bare(&template(&annotations, &[], "")));
        fixture.set_node_health("n1", NodeHealth::Unreachable);
        lose(&mut fixture, 59);
        assert!(!has_ended(&fixture, &name), "{action}");
        lose(&mut fixture, 60);
        assert!(has_ended(&fixture, &name), "{action}");
    }
}

#[test]
fn no_deletion_frees_the_place_of_a_wait_pod_before_its_machine_is_declared_off() {
    let never = "restartPolicy: Never,";
    for manifest in [
        replica_set(&template(WAITS, &[], "")),
        job(&template(WAITS, &[], never)),
    ] {
        let (mut fixture, name) = running(&manifest);
        lose(&mut fixture, 1_000_000);
        let mut request = DeleteRequest {
            key: Key::new(Kind::Pod, "default", &name),
            options: Default::default(),
        };
        request.options.grace_period_seconds = Some(0);
        let admitted = admission::delete(&fixture.snapshot(), &request, fixture.now()).unwrap();
        assert!(admitted.warnings[0].contains("bosun declare-off n1"));
        fixture.execute(admitted.writes).unwrap();
        fixture.advance(1_000);
        lose(&mut fixture, 1_000_000);
        assert_eq!(fixture.pod_names(), [name.as_str()], "{manifest}");

        fixture.declare_off("n1");
        lose(&mut fixture, 0);
        fixture.advance(1_000);
        assert!(has_ended(&fixture, &name));
        assert!(
            fixture.pod_names().iter().any(|other| *other != name),
            "{manifest}"
        );
        // The declaration does not apply to the node's next silence.
        fixture.set_node_health("n1", NodeHealth::Reachable);
        assert_eq!(node::spec(&fixture.get::<Node>("n1")).taints, []);
    }
}

#[test]
fn a_wait_pod_keeps_its_claim_until_its_agent_confirms_the_end() {
    let (mut fixture, name) = running(&replica_set(&template("", &[LOCAL], "")));
    fixture.delete(&Key::new(Kind::ReplicaSet, "default", "w"), None);
    fixture.settle();
    fixture.apply(&bare(&template("", &[LOCAL], "")));
    fixture.settle();
    assert_eq!(pod::spec(&fixture.get::<Pod>("p")).node_name, "");
    fixture.stop(&name);
    fixture.settle();
    assert_eq!(pod::spec(&fixture.get::<Pod>("p")).node_name, "n1");
}

#[test]
fn a_restored_state_distrusts_each_node_until_it_reports_or_is_declared_off() {
    let mut bytes = Vec::new();
    encode_snapshot(&cluster().snapshot(), &mut bytes).unwrap();
    assert!(
        !Snapshot::decode(&mut bytes.as_slice())
            .unwrap()
            .has_nodes_with_unknown_pods()
    );
    let restored = Snapshot::decode_backup(&mut bytes.as_slice()).unwrap();
    assert!(restored.has_nodes_with_unknown_pods());
    let Some(Write::Replace {
        object: Object::Node(reported),
        ..
    }) = node_pressure::surplus_stopped(&restored, "n1").pop()
    else {
        panic!("the report changes the node");
    };
    assert!(!node::unknown_pods::is_set(&reported));

    let mut fixture = cluster();
    change_node(&mut fixture, node::unknown_pods::set);
    lose(&mut fixture, 1_000_000);
    assert!(fixture.snapshot().has_nodes_with_unknown_pods());
    fixture.declare_off("n1");
    assert!(node_lifecycle::is_record_outdated(
        &fixture.snapshot(),
        "n1",
        lost(0)
    ));
    lose(&mut fixture, 0);
    assert!(!fixture.snapshot().has_nodes_with_unknown_pods());

    // The machine may have come back after the backup.
    let backup = fixture.backup();
    fixture.restore(&backup);
    lose(&mut fixture, 1_000_000);
    assert!(fixture.snapshot().has_nodes_with_unknown_pods());
}

#[test]
fn an_agent_on_a_copy_of_the_data_directory_joins_only_when_no_fenced_pod_is_left() {
    let (mut fixture, _) = running(&bare(&template(WAITS, &[], "")));
    let join_with = |fixture: &mut Fixture, directory: &str| {
        let (snapshot, mut reported) = (fixture.snapshot(), fixture.get::<Node>("n1"));
        reported
            .metadata_mut()
            .annotations
            .insert(DATA_DIRECTORY_ANNOTATION.into(), directory.into());
        let joined = fixture.stamp(|stamp| join(&snapshot, &reported, AllowedLabels::OfAgents, stamp));
        joined
            .map(|(writes, _)| drop(fixture.execute(writes).unwrap()))
            .map_err(|refusal| refusal.to_string())
    };
    assert_eq!(join_with(&mut fixture, "first"), Ok(()));
    assert_eq!(join_with(&mut fixture, "first"), Ok(()));
    lose(&mut fixture, 1_000_000);
    assert!(
        join_with(&mut fixture, "copy")
            .unwrap_err()
            .contains("bosun declare-off n1")
    );
    fixture.declare_off("n1");
    lose(&mut fixture, 0);
    assert_eq!(join_with(&mut fixture, "copy"), Ok(()));
    assert!(
        join_with(&mut fixture, "first")
            .unwrap_err()
            .contains("until the node is lost")
    );
}

#[test]
fn a_node_that_shuts_down_gets_no_pods_and_its_sign_off_confirms_the_end_of_all() {
    let (mut fixture, name) = running(&bare(&template(WAITS, &[], "")));
    let report = |fixture: &mut Fixture, reason: &str| {
        let said = NodeCondition {
            r#type: SHUTTING_DOWN.into(),
            status: "True".into(),
            reason: reason.into(),
            ..NodeCondition::default()
        };
        let write = node_pressure::report(&fixture.snapshot(), "n1", &[said], fixture.now());
        fixture.execute(Vec::from_iter(write)).unwrap();
        node::is_ready(&fixture.get::<Node>("n1"))
    };
    assert!(report(&mut fixture, STOPPING_PODS));
    fixture.apply(&replica_set(&template("", &[], "")));
    fixture.settle();
    assert_eq!(fixture.snapshot().pods_on("n1").count(), 1);
    assert!(!report(&mut fixture, SIGNED_OFF));
    // The last heartbeats of the agent do not undo that.
    assert!(!node_lifecycle::is_record_outdated(
        &fixture.snapshot(),
        "n1",
        NodeHealth::Reachable.into()
    ));
    fixture.set_node_health("n1", NodeHealth::Reachable);
    lose(&mut fixture, 1_000);
    assert!(!has_ended(&fixture, &name), "the next agent restarts it");
    fixture.delete(&Key::new(Kind::Pod, "default", &name), None);
    lose(&mut fixture, 1_000);
    assert!(has_ended(&fixture, &name));

    let (snapshot, reported) = (fixture.snapshot(), fixture.get::<Node>("n1"));
    let joined = fixture.stamp(|stamp| join(&snapshot, &reported, AllowedLabels::All, stamp));
    fixture.execute(joined.unwrap().0).unwrap();
    assert_eq!(node::spec(&fixture.get::<Node>("n1")).taints, []);
}

#[test]
fn a_namespace_gives_the_default_delay_but_no_policy() {
    for (own, expected) in [
        ("", "pause 300 3600"),
        ("bosun.dev/node-loss-delay: 0s", "pause 0 3600"),
    ] {
        let mut fixture = cluster();
        let namespace = |delay| {
            format!(
                "{{apiVersion: v1, kind: Namespace, metadata: {{name: default, annotations: {{bosun.dev/node-loss-delay: {delay}, bosun.dev/on-node-loss: keep}}}}}}"
            )
        };
        assert!(fixture.try_apply(&namespace("2h")).is_err());
        fixture.apply(&namespace("5m"));
        fixture.apply(&bare(&template(own, &[], "")));
        fixture.settle();
        assert_eq!(policy(&fixture, "p"), expected);
    }
}

#[test]
fn a_pod_that_an_operator_has_made_for_one_node_is_not_frozen() {
    for (node, is_owned, expected) in [
        ("nodeName: n1,", true, "wait"),
        ("", true, "pause"),
        ("nodeName: n1,", false, "pause"),
    ] {
        let mut fixture = cluster();
        fixture.apply(
            "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: engines.example.com}, spec: {group: \
             example.com, scope: Namespaced, names: {kind: Engine, plural: engines}, versions: [{name: v1, served: true, storage: true, \
             schema: {openAPIV3Schema: {type: object}}}]}}",
        );
        let engine = fixture
            .try_apply("{apiVersion: example.com/v1, kind: Engine, metadata: {name: e}}")
            .unwrap()
            .remove(0);
        let uid = fixture.snapshot().get(&engine).unwrap().metadata().uid.clone();
        let owner = format!(
            "name: p, ownerReferences: [{{apiVersion: example.com/v1, kind: Engine, name: e, uid: {uid}, controller: {is_owned}}}],"
        );
        fixture.apply(&bare(&template("", &[], node).replace("name: p,", &owner)));
        fixture.settle();
        assert!(policy(&fixture, "p").starts_with(expected), "{node} {is_owned}");
    }
}
