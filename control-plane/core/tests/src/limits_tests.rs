//! What the recording of Kubernetes cannot show about quotas: races, transactions, restored states, and the controllers.

use bosun_controllers::Controller;
use bosun_controllers::job::JobController;
use bosun_core::kinds::{job, resource_quota};
use bosun_core::state::{Reason, Snapshot, Write, encode_snapshot};
use bosun_core::{admission, root_ca};
use bosun_proto::core_v1::ResourceQuota;
use bosun_proto::{Key, Kind, Resource};

use crate::{Fixture, objects_from_yaml};

const CONTAINERS: &str = "containers: [{name: a, image: x}]";

fn set_quota(fixture: &mut Fixture, hard: &str) {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: ResourceQuota, metadata: {{name: q}}, spec: {{hard: {{{hard}}}}}}}"
    ));
}

fn limited(hard: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    set_quota(&mut fixture, hard);
    fixture
}

/// The writes for a pod that admission has accepted.
fn admitted(fixture: &mut Fixture, name: &str) -> Vec<Write> {
    let text = format!("{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{{CONTAINERS}}}}}");
    let (pod, snapshot) = (objects_from_yaml(&text).unwrap().remove(0), fixture.snapshot());
    fixture
        .stamp(|stamp| admission::create(&snapshot, pod, stamp))
        .unwrap()
        .writes
}

#[test]
fn apply_gives_the_last_room_out_once() {
    let mut fixture = limited("pods: 1");
    let [first, second] = ["a", "b"].map(|name| admitted(&mut fixture, name));
    let both = [first.clone(), second.clone()].concat();
    assert!(fixture.snapshot().exceeded_quota(&both).is_some());
    assert!(matches!(
        fixture.execute(both).unwrap_err().reason,
        Reason::OverQuota { .. }
    ));
    fixture.execute(first).unwrap();
    let why = "exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1".to_owned();
    assert_eq!(
        fixture.execute(second.clone()).unwrap_err().reason,
        Reason::OverQuota { why }
    );
    let exchange = [vec![Write::delete(&fixture.pods().remove(0).into())], second].concat();
    assert_eq!(fixture.snapshot().exceeded_quota(&exchange), None);
    fixture.execute(exchange).unwrap();
}

#[test]
fn a_restored_state_has_the_same_sums() {
    let mut fixture = limited("pods: 5, resourcequotas: 5, count/limitranges: 5");
    fixture.apply("{apiVersion: v1, kind: LimitRange, metadata: {name: l}}");
    let pod = admitted(&mut fixture, "a");
    fixture.execute(pod).unwrap();
    fixture.settle();
    let quota = fixture.get::<ResourceQuota>("q");
    assert_eq!(
        resource_quota::rows(&quota)
            .map(|[_, used, _]| used)
            .collect::<Vec<_>>(),
        ["1"; 3]
    );
    let mut bytes = Vec::new();
    encode_snapshot(&fixture.snapshot(), &mut bytes).unwrap();
    let restored = Snapshot::decode(&mut bytes.as_slice()).unwrap();
    assert_eq!(
        restored.quota_used(&quota.key()),
        resource_quota::status(&quota).used
    );
}

#[test]
fn the_end_of_a_pod_wakes_one_of_many_jobs_and_all_get_their_turn() {
    let mut fixture = limited("pods: 3");
    let names: Vec<String> = (10..22).rev().map(|number| format!("j{number}")).collect();
    for name in &names {
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}}}, spec: {{template: {{spec: {{restartPolicy: Never, {CONTAINERS}}}}}}}}}"
        ));
        fixture.settle();
        fixture.advance(1);
    }
    for round in names.chunks(3) {
        for (name, free_places) in round.iter().zip(1_usize..) {
            let pod = fixture.pods_of(Kind::Job, name).remove(0);
            let before = fixture.snapshot().version();
            fixture.finish(&pod.metadata().name, 0);
            let snapshot = fixture.snapshot();
            for change in snapshot.history().since(before).unwrap() {
                // The pod's own Job, and one for each free place.
                assert!(JobController.touched_by(change, &snapshot).len() <= 1 + free_places);
            }
        }
        fixture.settle();
    }
    assert!(
        names
            .iter()
            .all(|name| job::outcome_of(&fixture.job(name)).is_some())
    );
}

#[test]
fn each_controller_creates_what_fits_says_why_not_more_and_goes_on() {
    let claims = "replicas: 3, podManagementPolicy: Parallel, volumeClaimTemplates: [{metadata: {name: d}, spec: \
                  {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}],";
    for (kind, more, hard, fitting) in [
        (Kind::ReplicaSet, "replicas: 3,", "pods: 2", 2),
        (Kind::DaemonSet, "", "pods: 2", 2),
        (Kind::StatefulSet, claims, "pods: 2", 2),
        (Kind::StatefulSet, claims, "requests.storage: 1Gi", 1),
        (Kind::Deployment, "replicas: 3,", "count/replicasets.apps: 0", 0),
    ] {
        let mut fixture = limited(hard);
        for node in ["n2", "n3"] {
            fixture.add_node(node, &[("pods", "9")]);
        }
        fixture.apply(&format!(
            "{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: x}}, spec: {{{more} selector: {{matchLabels: {{a: b}}}}, \
             template: {{metadata: {{labels: {{a: b}}}}, spec: {{{CONTAINERS}}}}}}}}}"
        ));
        fixture.settle();
        assert_eq!(fixture.pods().len(), fitting, "{kind}");
        assert!(fixture.reasons(kind, "x").contains(&"FailedCreate"), "{kind}");
        fixture.delete(&Key::new(Kind::ResourceQuota, "default", "q"), None);
        fixture.advance(10);
        assert_eq!(fixture.pods().len(), 3, "{kind}");
    }
}

#[test]
fn a_cron_job_starts_its_run_once_the_quota_has_room() {
    let mut fixture = limited("count/jobs.batch: 0");
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: x}}, spec: {{schedule: '1 * * * *', jobTemplate: {{spec: \
         {{template: {{spec: {{restartPolicy: Never, {CONTAINERS}}}}}}}}}}}}}"
    ));
    fixture.advance(100);
    assert_eq!(fixture.reasons(Kind::CronJob, "x"), ["FailedCreate"]);
    set_quota(&mut fixture, "count/jobs.batch: 1");
    fixture.advance(10);
    assert_eq!(fixture.pods().len(), 1);
}

#[test]
fn a_full_namespace_does_not_keep_the_root_certificate_from_others() {
    let mut fixture = limited("configmaps: 0");
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: other}}");
    let writes = root_ca::writes(&fixture.snapshot(), "text");
    assert_eq!(
        writes
            .iter()
            .map(|write| write.key().namespace)
            .collect::<Vec<_>>(),
        ["other"]
    );
}
