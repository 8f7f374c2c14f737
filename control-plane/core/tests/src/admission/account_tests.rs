//! What a pod gets from its ServiceAccount.

use bosun_core::admission::{self, default_account};
use bosun_core::kinds::pod::{self, token_volume};
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{ContainerStatus, Pod, PodSpec};
use bosun_proto::json::ReadJson;
use bosun_proto::{Object, Resource};
use serde_json::json;

use crate::{Fixture, objects_from_yaml};

const ROBOT: &str =
    "{apiVersion: v1, kind: ServiceAccount, metadata: {name: robot}, imagePullSecrets: [{name: login}]}";

/// Fields of a spec, and the [`summary`] of its pod.
const CASES: [(&str, &str); 11] = [
    ("", "default refuses"),
    ("automountServiceAccountToken: false", "default refuses"),
    ("automountServiceAccountToken: true", "default volume c"),
    ("serviceAccountName: default", "default volume c"),
    (
        "serviceAccount: robot, initContainers: [{name: i, image: i}]",
        "robot volume i c login",
    ),
    (
        "serviceAccountName: robot, imagePullSecrets: [{name: own}]",
        "robot volume c own",
    ),
    (
        "serviceAccountName: robot, automountServiceAccountToken: false",
        "robot refuses login",
    ),
    ("serviceAccountName: shy", "shy"),
    (
        "serviceAccountName: shy, automountServiceAccountToken: true",
        "shy volume c",
    ),
    ("serviceAccountName: missing", "missing"),
    (
        "serviceAccountName: default, volumes: [{name: v}], initContainers: [{name: i, image: i, \
         volumeMounts: [{name: v, mountPath: /var/run/secrets/kubernetes.io/serviceaccount/}]}]",
        "default volume c",
    ),
];

fn with_accounts() -> Fixture {
    let mut fixture = Fixture::default();
    fixture.apply(ROBOT);
    fixture.apply(
        "{apiVersion: v1, kind: ServiceAccount, metadata: {name: shy}, automountServiceAccountToken: false}",
    );
    fixture
}

fn manifest(fields: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {{containers: [{{name: c, image: i}}], {fields}}}}}"
    )
}

fn asked(fields: &str) -> PodSpec {
    spec_of(&objects_from_yaml(&manifest(fields)).unwrap()[0])
}

fn spec_of(object: &Object) -> PodSpec {
    pod::spec(Pod::from_object(object).unwrap()).clone()
}

fn admitted(snapshot: &Snapshot, spec: PodSpec) -> PodSpec {
    let mut new = Pod {
        spec: Some(spec.into()),
        ..Pod::default()
    };
    new.metadata_mut().name = "new".into();
    let created = Fixture::default().stamp(|stamp| admission::create(snapshot, new.into(), stamp));
    spec_of(&created.unwrap().object)
}

/// The account, whether the pod refuses the token or has its volume, the containers that mount it, and the pull secrets.
fn summary(spec: &PodSpec) -> String {
    let mut words = vec![spec.service_account_name.as_str()];
    words.extend((spec.automount_service_account_token == Some(false)).then_some("refuses"));
    words.extend(token_volume::is_in(spec).then_some("volume"));
    for container in spec.init_containers.iter().chain(&spec.containers) {
        let mounts = container
            .volume_mounts
            .iter()
            .filter(|mount| mount.name.starts_with("kube-api-access-"));
        words.extend(mounts.map(|_| container.name.as_str()));
    }
    words.extend(spec.image_pull_secrets.iter().map(|secret| secret.name.as_str()));
    words.join(" ")
}

#[test]
fn a_pod_shows_its_account_and_can_be_replaced_and_copied() {
    for (fields, expected) in CASES {
        let mut fixture = with_accounts();
        fixture.apply(&manifest(fields));
        let stored = fixture.get::<Pod>("p");
        let spec = pod::spec(&stored);
        assert_eq!(summary(spec), expected, "{fields}");
        assert_eq!(admitted(&fixture.snapshot(), spec.clone()), *spec, "{fields}");
        fixture.apply(&ROBOT.replace("login", "other"));
        fixture.apply(&manifest(fields));
        assert_eq!(fixture.get::<Pod>("p"), stored, "{fields}");
    }
}

#[test]
fn an_upgrade_changes_neither_the_token_nor_the_volumes_on_the_node() {
    let snapshot = with_accounts().snapshot();
    for (fields, _) in CASES {
        let mut new = admitted(&snapshot, asked(fields));
        // A stored pod may have nothing from its account, but the name of one whose token it has asked for.
        let mut stored = objects_from_yaml(&manifest(fields)).unwrap().remove(0);
        bosun_core::kinds::fill_defaults(&mut stored);
        let mut old = spec_of(&stored);
        if old.automount_service_account_token == Some(true) {
            old.service_account_name.clone_from(&new.service_account_name);
            old.service_account.clone_from(&new.service_account);
        }
        assert!(default_account::earlier_specs(&new).contains(&old), "{fields}");
        assert_eq!(
            pod::wants_api_access(&new, None),
            pod::wants_api_access(&old, None),
            "{fields}"
        );
        assert_eq!(pod::projected_tokens(&new).count(), 0, "{fields}");
        token_volume::remove(&mut new);
        assert_eq!(
            (new.volumes, new.containers),
            (old.volumes, old.containers),
            "{fields}"
        );
    }
}

#[test]
fn the_agent_gets_a_token_volume_that_is_mounted_elsewhere() {
    let fields = "serviceAccountName: default, initContainers: [{name: i, image: i, \
                  volumeMounts: [{name: kube-api-access-bosun, mountPath: /token}]}]";
    let mut spec = admitted(&with_accounts().snapshot(), asked(fields));
    assert_eq!(pod::projected_tokens(&spec).count(), 1);
    token_volume::remove(&mut spec);
    assert_eq!(summary(&spec), "default volume i");
}

/// In Kubernetes, a webhook's refusal of the token comes too late (kyverno/kyverno#3236).
#[test]
fn a_webhook_decides_on_the_token_like_the_author() {
    let snapshot = with_accounts().snapshot();
    let check = |fields: &str, webhook: fn(&mut PodSpec)| {
        let sent = objects_from_yaml(&manifest(fields)).unwrap().remove(0);
        let mut object = admission::review::candidate(&snapshot, None, sent.clone()).unwrap();
        let is_withheld = default_account::before_webhooks(&snapshot, &sent, &mut object);
        webhook(
            Pod::from_object_mut(&mut object)
                .unwrap()
                .spec
                .as_deref_mut()
                .unwrap(),
        );
        if is_withheld {
            default_account::after_webhooks(&mut object);
        }
        summary(&admitted(&snapshot, spec_of(&object)))
    };
    let names = |spec: &mut PodSpec| spec.service_account_name = "robot".into();
    let refuses = |spec: &mut PodSpec| spec.automount_service_account_token = Some(false);
    let injects = |spec: &mut PodSpec| {
        spec.init_containers = asked("initContainers: [{name: i, image: i}]").init_containers;
    };
    assert_eq!(check("", injects), "default refuses");
    assert_eq!(check("", names), "robot volume c login");
    assert_eq!(
        check("automountServiceAccountToken: false", names),
        "robot refuses login"
    );
    assert_eq!(
        check("serviceAccountName: default", injects),
        "default volume i c"
    );
    assert_eq!(check("serviceAccountName: default", refuses), "default refuses");
}

#[test]
fn the_pods_of_a_template_share_their_spec() {
    let mut fixture = with_accounts();
    fixture.apply(
        "{apiVersion: batch/v1, kind: Job, metadata: {name: j}, spec: {parallelism: 2, template: {spec: \
         {serviceAccountName: robot, restartPolicy: Never, containers: [{name: c, image: i}]}}}}",
    );
    fixture.settle();
    let specs: Vec<_> = fixture.pods().into_iter().filter_map(|pod| pod.spec).collect();
    assert_eq!(summary(&specs[0]), "robot volume c login");
    assert!(specs[0].is_same(&specs[1]));
}

/// In Kubernetes, such a pod waits until somebody deletes it (openshift/origin#20225).
#[test]
fn a_pod_that_cannot_pull_gets_the_secrets_of_a_later_account() {
    let account: fn(&mut Fixture) = |fixture| fixture.apply(ROBOT);
    let failure: fn(&mut Fixture) = |fixture| {
        let waiting = json!({"name": "c", "state": {"waiting": {"reason": "ImagePullBackOff"}}});
        let waiting = ContainerStatus::read(waiting, &mut Vec::new()).unwrap();
        fixture.report("p", false, |_, status| status.container_statuses = vec![waiting]);
    };
    for steps in [[account, failure], [failure, account]] {
        let mut fixture = Fixture::with_node();
        fixture.apply(&manifest("serviceAccountName: robot"));
        fixture.settle();
        for (step, expected) in steps.into_iter().zip(["robot", "robot login"]) {
            step(&mut fixture);
            fixture.settle();
            assert_eq!(summary(pod::spec(&fixture.get::<Pod>("p"))), expected);
        }
    }
}
