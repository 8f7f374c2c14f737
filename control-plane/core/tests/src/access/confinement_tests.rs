//! What a caller without full control may do in a namespace, and what stays out of their reach.

use bosun_core::access::confinement::{LimitedCaller, check_account};
use bosun_core::access::rbac::{self, Impersonation, Subject};
use bosun_core::admission;
use bosun_core::kinds::pod;
use bosun_proto::pod_runtime::{BUILTIN_RUNTIME, IMAGE_ISOLATION, MIXED_RUNTIME};
use bosun_proto::{Key, Kind, Resource};

use crate::{Fixture, objects_from_yaml};

const PLAIN: &str = "containers: [{name: c, image: app}]";
const ON_HOST: &str = "containers: [{name: c, command: [id]}]";
const LABEL: &str = "pod-security.kubernetes.io/enforce=privileged";
/// Each way for a pod to have power beyond its namespace.
const PRIVILEGED: [&str; 6] = [
    ON_HOST,
    "runtimeClassName: bosun-host, containers: [{name: c, image: app}]",
    "hostNetwork: true, containers: [{name: c, image: app}]",
    "containers: [{name: c, image: app, securityContext: {privileged: true}}]",
    "volumes: [{name: v, hostPath: {path: /}}], containers: [{name: c, image: app}]",
    "serviceAccountName: root, containers: [{name: c, image: app}]",
];
const KINDS: [&str; 9] = [
    "Pod",
    "Job",
    "CronJob",
    "Deployment",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
    "DaemonSet",
    "PodTemplate",
];

/// An object of a kind with pods.
pub(crate) fn workload(kind: &str, name: &str, spec: &str) -> String {
    let once = format!("template: {{spec: {{restartPolicy: Never, {spec}}}}}");
    let template = format!("template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{{spec}}}}}");
    let (version, content) = match kind {
        "Pod" => ("v1", format!("spec: {{{spec}}}")),
        "PodTemplate" => ("v1", template),
        "ReplicationController" => ("v1", format!("spec: {{{template}}}")),
        "Job" => ("batch/v1", format!("spec: {{{once}}}")),
        "CronJob" => (
            "batch/v1",
            format!("spec: {{schedule: '* * * * *', jobTemplate: {{spec: {{{once}}}}}}}"),
        ),
        _ => (
            "apps/v1",
            format!("spec: {{selector: {{matchLabels: {{app: {name}}}}}, {template}}}"),
        ),
    };
    format!(
        "{{apiVersion: {version}, kind: {kind}, metadata: {{name: {name}, namespace: default}}, {content}}}"
    )
}

/// Gives the namespace `default` only these labels.
pub(crate) fn label(fixture: &mut Fixture, labels: &str) {
    let labels = labels.replace('=', ": ");
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Namespace, metadata: {{name: default, labels: {{{labels}}}}}}}"
    ));
}

/// Gives the person alice the role `edit` in the namespace `default`.
pub(crate) fn share(fixture: &mut Fixture) {
    fixture.apply(
        "{apiVersion: bosun.dev/v1, kind: User, metadata: {name: alice}}\n---\n\
         {apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: alice}, \
         roleRef: {kind: ClusterRole, name: edit}, subjects: [{kind: User, name: alice}]}",
    );
}

/// The default roles, and the ServiceAccount `root` with full control.
pub(crate) fn with_roles() -> Fixture {
    let mut fixture = Fixture::default();
    for write in rbac::bootstrap(&fixture.snapshot()) {
        if let bosun_core::state::Write::Create(object) = write {
            fixture.create(object);
        }
    }
    fixture.apply(
        "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: root}, \
         roleRef: {kind: ClusterRole, name: cluster-admin}, subjects: [{kind: ServiceAccount, name: root, namespace: default}]}",
    );
    fixture
}

fn cluster() -> Fixture {
    let mut fixture = with_roles();
    fixture.add_node_with("n", "process", &[BUILTIN_RUNTIME, IMAGE_ISOLATION]);
    fixture
}

fn alice() -> Subject {
    Subject {
        name: "alice".into(),
        groups: Vec::new(),
    }
}

fn person(fixture: &Fixture) -> LimitedCaller {
    LimitedCaller::of(&fixture.snapshot(), &alice(), None).unwrap()
}

/// Creates or replaces an object in the steps of a server.
fn write_as(fixture: &mut Fixture, caller: &LimitedCaller, manifest: &str) -> Result<(), String> {
    let snapshot = fixture.snapshot();
    let mut object = objects_from_yaml(manifest)?.remove(0);
    let key = admission::request_key(&object);
    caller.mark(&snapshot, &key, &mut object);
    let admitted = match snapshot.get(&key) {
        Some(_) => admission::update(&snapshot, object, fixture.now()),
        None => fixture.stamp(|stamp| admission::create(&snapshot, object, stamp)),
    };
    let writes = admitted.map_err(|refusal| refusal.to_string())?.writes;
    caller
        .check_writes(&snapshot, &writes)
        .map_err(|refusal| refusal.to_string())?;
    fixture.must(writes);
    Ok(())
}

fn write(fixture: &mut Fixture, manifest: &str) -> Result<(), String> {
    let caller = person(fixture);
    write_as(fixture, &caller, manifest)
}

fn may_enter(fixture: &Fixture, name: &str) -> bool {
    let key = Key::new(Kind::Pod, "default", name);
    person(fixture)
        .check_connection(&fixture.snapshot(), &key)
        .is_ok()
}

fn nodes_of_pods(fixture: &mut Fixture) -> Vec<String> {
    fixture.settle();
    fixture
        .pods()
        .iter()
        .map(|found| pod::spec(found).node_name.clone())
        .collect()
}

#[test]
fn a_privileged_workload_needs_full_control_or_the_label() {
    for (kind, spec) in KINDS
        .into_iter()
        .flat_map(|kind| PRIVILEGED.map(|spec| (kind, spec)))
    {
        let mut fixture = cluster();
        let refusal = write(&mut fixture, &workload(kind, "a", spec)).expect_err(spec);
        assert!(refusal.contains(LABEL), "{refusal}");
        write(&mut fixture, &workload(kind, "plain", PLAIN)).unwrap();
        fixture.apply(&workload(kind, "of-administrator", spec));
        label(&mut fixture, LABEL);
        write(&mut fixture, &workload(kind, "a", spec)).unwrap();
    }
    let root = Subject::of_service_account("default", "root");
    assert!(LimitedCaller::of(&cluster().snapshot(), &root, None).is_none());
}

#[test]
fn the_pods_of_a_limited_caller_run_only_where_they_are_isolated() {
    for kind in ["Pod", "Job", "CronJob", "Deployment", "StatefulSet", "DaemonSet"] {
        let mut fixture = with_roles();
        fixture.add_node_with("open", "process", &[BUILTIN_RUNTIME]);
        write(&mut fixture, &workload(kind, "a", PLAIN)).unwrap();
        fixture.advance(60);
        assert_eq!(nodes_of_pods(&mut fixture).concat(), "", "{kind}");
        fixture.add_node_with("safe", "process", &[BUILTIN_RUNTIME, IMAGE_ISOLATION]);
        assert_eq!(nodes_of_pods(&mut fixture), ["safe"], "{kind}");
    }
}

#[test]
fn a_limited_caller_cannot_remove_the_mark_and_does_not_add_it_in_vain() {
    let mut fixture = cluster();
    let replicas = |count: &str| {
        workload("Deployment", "own", PLAIN).replace("selector:", &format!("replicas: {count}, selector:"))
    };
    write(&mut fixture, &replicas("1")).unwrap();
    fixture.apply(&workload("Deployment", "given", PLAIN));
    fixture.settle();
    write(&mut fixture, &replicas("2")).unwrap();
    write(&mut fixture, &replicas("2").replace("own", "given")).unwrap();
    fixture.settle();
    assert_eq!(
        fixture.snapshot().count(Kind::ReplicaSet),
        2,
        "no template has changed"
    );
}

#[test]
fn without_the_label_a_template_from_under_it_gets_no_more_pods() {
    let mut fixture = cluster();
    label(&mut fixture, LABEL);
    write(&mut fixture, &workload("ReplicaSet", "a", PRIVILEGED[3])).unwrap();
    label(&mut fixture, "");
    assert_eq!(nodes_of_pods(&mut fixture), [""; 0]);
    assert_eq!(fixture.reasons(Kind::ReplicaSet, "a")[0], "FailedCreate");
}

#[test]
fn a_limited_caller_enters_only_pods_that_are_isolated() {
    let cases = PRIVILEGED.map(|spec| (spec, BUILTIN_RUNTIME, IMAGE_ISOLATION, false));
    let others = [
        (PLAIN, BUILTIN_RUNTIME, IMAGE_ISOLATION, true),
        (PLAIN, BUILTIN_RUNTIME, "none", false),
        (
            "containers: [{name: c, image: app, command: [sh]}]",
            MIXED_RUNTIME,
            IMAGE_ISOLATION,
            false,
        ),
    ];
    for (spec, runtime, isolation, expected) in cases.into_iter().chain(others) {
        let mut fixture = with_roles();
        fixture.add_node_with("n", "process", &[runtime, isolation]);
        let manifest = workload("Pod", "p", spec);
        fixture.apply(&manifest);
        fixture.settle();
        assert_eq!(may_enter(&fixture, "p"), expected, "{spec} {runtime}");
        let changed = manifest
            .replace("name: p,", "name: p, labels: {a: b},")
            .replace("spec: {", "spec: {nodeName: n, ");
        assert_eq!(
            write(&mut fixture, &changed).is_ok(),
            expected,
            "{spec} {runtime}"
        );
        label(&mut fixture, LABEL);
        assert!(may_enter(&fixture, "p"));
    }
}

/// Objects named `in`, each with the fields by which a pod uses it.
const INPUTS: [(&str, &str); 3] = [
    (
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: in}, data: {a: VALUE}}",
        "volumes: [{name: v, configMap: {name: in}}], ",
    ),
    (
        "{apiVersion: v1, kind: Secret, metadata: {name: in}, stringData: {a: VALUE}}",
        "imagePullSecrets: [{name: in}], ",
    ),
    (
        "{apiVersion: v1, kind: Pod, metadata: {name: VALUE}, spec: {volumes: [{name: v, persistentVolumeClaim: {claimName: in}}], \
         containers: [{name: c, image: app, volumeMounts: [{name: v, mountPath: /v}]}]}}",
        "volumes: [{name: v, persistentVolumeClaim: {claimName: in}}], ",
    ),
];

#[test]
fn a_limited_caller_cannot_write_what_a_privileged_workload_runs() {
    for (input, used) in INPUTS {
        for (spec, expected) in [(PLAIN, true), (ON_HOST, false)] {
            let mut fixture = cluster();
            fixture.apply(&workload("CronJob", "nightly", &format!("{used}{spec}")));
            let written = write(&mut fixture, &input.replace("VALUE", "b"));
            assert_eq!(written.is_ok(), expected, "{input} {written:?}");
            write(
                &mut fixture,
                &input.replace("VALUE", "c").replace(": in", ": other"),
            )
            .unwrap();
        }
    }
}

#[test]
fn a_privileged_workload_does_not_run_what_a_limited_caller_has_left() {
    let image = bosun_proto::images::loaded_key("default", "app").name;
    let loaded = format!(
        "{{apiVersion: bosun.dev/v1, kind: LoadedImage, metadata: {{name: '{image}'}}, spec: {{\
         sha256: {}, sizeBytes: 1}}}}",
        "a".repeat(64)
    );
    for (input, used) in [INPUTS[0], INPUTS[1], (&loaded, "")] {
        let mut fixture = cluster();
        write(&mut fixture, input).unwrap();
        // The second write changes nothing but the mark.
        write(&mut fixture, input).unwrap();
        fixture.apply(&workload("Job", "plain", &format!("{used}{PLAIN}")));
        let privileged = workload("Job", "j", &format!("{used}{}", PRIVILEGED[2]));
        let refusal = fixture.try_apply(&privileged).expect_err(input);
        assert!(refusal.contains("remove its annotation"), "{refusal}");
        fixture.apply(input);
        fixture.apply(&privileged);
    }
}

#[test]
fn a_limited_caller_passes_nothing_to_a_privileged_cron_job() {
    let mut fixture = cluster();
    let first = workload("CronJob", "first", PLAIN);
    let second = workload("CronJob", "second", ON_HOST).replace(
        "jobTemplate: {",
        "jobTemplate: {metadata: {annotations: {bosun.dev/after: first}}, ",
    );
    fixture.apply(&first);
    fixture.apply(&second);
    for (name, manifest) in [("first", &first), ("second", &second)] {
        let annotated = manifest.replace("namespace: default", "annotations: {note: x}");
        let refusal = write(&mut fixture, &annotated).expect_err(name);
        assert!(refusal.contains("host process"), "{refusal}");
    }
    let notification =
        "{apiVersion: bosun.dev/v1, kind: Notification, metadata: {name: n}, spec: {cronJobName: second}}";
    assert!(
        write(&mut fixture, notification)
            .unwrap_err()
            .contains("host process")
    );
    fixture.advance(60);
    fixture.settle();
    let pods = fixture.pods();
    assert!(pods[0].metadata().name.starts_with("first"));
    assert!(
        !may_enter(&fixture, &pods[0].metadata().name),
        "it could write the step's result"
    );
}

#[test]
fn a_program_of_a_chart_writes_for_its_privileged_pods_until_the_namespace_is_shared() {
    let mut fixture = cluster();
    let (secret, used) = INPUTS[1];
    fixture.apply(&workload("Pod", "hook", PLAIN));
    write(&mut fixture, &workload("Pod", "theirs", PLAIN)).unwrap();
    let program = |pod| {
        let account = Subject::of_service_account("default", "hook");
        LimitedCaller::of(
            &fixture.snapshot(),
            &account,
            Some(Key::new(Kind::Pod, "default", pod)),
        )
        .unwrap()
    };
    let [hook, theirs] = ["hook", "theirs"].map(program);
    write_as(&mut fixture, &hook, secret).unwrap();
    fixture.apply(&workload(
        "DaemonSet",
        "proxy",
        &format!("{used}{}", PRIVILEGED[2]),
    ));
    write_as(&mut fixture, &hook, &secret.replace("VALUE", "renewed")).unwrap();
    write_as(&mut fixture, &hook, &workload("Pod", "p", ON_HOST)).unwrap_err();
    write_as(&mut fixture, &theirs, secret).unwrap_err();
    share(&mut fixture);
    write_as(&mut fixture, &hook, secret).unwrap_err();
}

#[test]
fn a_limited_caller_cannot_become_an_account_with_full_control() {
    let mut fixture = cluster();
    share(&mut fixture);
    for (account, expected) in [("root", false), ("other", true)] {
        let wanted = Impersonation {
            user: format!("system:serviceaccount:default:{account}"),
            ..Impersonation::default()
        };
        let secret = format!(
            "{{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: {{name: {account}, \
             annotations: {{kubernetes.io/service-account.name: {account}}}}}}}"
        );
        let allowed = [
            rbac::impersonate(&fixture.snapshot(), &alice(), &wanted).is_ok(),
            check_account(&fixture.snapshot(), "default", account).is_ok(),
            write(&mut fixture, &secret).is_ok(),
        ];
        assert_eq!(allowed, [expected; 3], "{account}");
    }
}

/// The role cluster-admin in one namespace allows these writes.
#[test]
fn a_limited_caller_cannot_lift_the_rules() {
    let mut fixture = cluster();
    let namespace = |level: &str| {
        format!(
            "{{apiVersion: v1, kind: Namespace, metadata: {{name: default, labels: {{pod-security.kubernetes.io/enforce: {level}}}}}}}"
        )
    };
    let revision = "{apiVersion: apps/v1, kind: ControllerRevision, metadata: {name: r}, revision: 1, \
                    data: {spec: {template: {spec: {containers: [{name: c, command: [id]}]}}}}}";
    for manifest in [&namespace("privileged"), revision] {
        assert!(write(&mut fixture, manifest).unwrap_err().contains(LABEL));
    }
    write(&mut fixture, &namespace("baseline")).unwrap();
    label(&mut fixture, LABEL);
    write(&mut fixture, &namespace("privileged, a: b")).unwrap();
    write(&mut fixture, revision).unwrap();
}

#[test]
fn a_privileged_template_cannot_get_the_mark() {
    let mut fixture = cluster();
    let manifest = workload("Deployment", "a", ON_HOST);
    fixture.apply(&manifest);
    let marked = manifest.replace(
        "{metadata: {",
        "{metadata: {annotations: {bosun.dev/confined: 'true'}, ",
    );
    assert!(fixture.try_apply(&marked).unwrap_err().contains(LABEL));
}
