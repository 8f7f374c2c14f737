//! A workload gets the isolation that it asks for, or does not run.

use bosun_core::isolation_gaps::why_not_started;
use bosun_core::kinds::pod;
use bosun_core::problems::ProblemReport;
use bosun_proto::pod_runtime::{BUILTIN_RUNTIME, IMAGE_ADDRESSES, MIXED_RUNTIME, TRIAL_NODE};
use bosun_proto::{Key, Kind};

use crate::Fixture;
use crate::access::confinement_tests::{label, workload};

const ACCEPT: &str = "bosun.dev/unenforced=accept";
const PLAIN: &str = "containers: [{name: c, image: app, command: [sh]}]";
pub(crate) const DENY_ALL: &str = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, spec: {podSelector: {}}}";

/// The problems that need attention, as kind and reason.
pub(crate) fn attention(fixture: &Fixture) -> Vec<String> {
    let report = ProblemReport::of(&fixture.snapshot(), None, |_| true, fixture.now());
    let items = report.items.into_iter().filter(|item| item.needs_attention);
    items
        .map(|item| format!("{} {}", item.kind, item.problem.reason))
        .collect()
}

pub(crate) fn placed(fixture: &mut Fixture) -> usize {
    fixture.settle();
    let pods = fixture.pods();
    pods.iter()
        .filter(|found| {
            pod::is_active(found) && !pod::needs_node(found) && !pod::awaits_node_admission(found)
        })
        .count()
}

const VOLUME: &str = "volumes: [{name: v, emptyDir: {}}], ";
/// Fields of a pod and of its container, and whether they are refused.
const FIELDS: &[(&str, &str, bool)] = &[
    ("hostUsers: false, ", "image: a", true),
    ("hostUsers: true, ", "image: a", false),
    (
        "securityContext: {appArmorProfile: {type: Localhost, localhostProfile: p}}, ",
        "image: a",
        true,
    ),
    (
        "",
        "image: a, securityContext: {appArmorProfile: {type: Localhost, localhostProfile: p}}",
        true,
    ),
    (
        "",
        "image: a, securityContext: {appArmorProfile: {type: Unconfined}}",
        false,
    ),
    (
        "securityContext: {seLinuxOptions: {level: 's0:c1'}}, ",
        "image: a",
        true,
    ),
    (
        "",
        "image: a, securityContext: {seLinuxOptions: {level: 's0:c1'}}",
        true,
    ),
    (
        "",
        "image: a, securityContext: {seLinuxOptions: {level: s0, type: spc_t}}",
        false,
    ),
    ("securityContext: {seLinuxOptions: {}}, ", "image: a", false),
    (
        "securityContext: {supplementalGroupsPolicy: Strict}, ",
        "image: a",
        true,
    ),
    (
        "securityContext: {sysctls: [{name: kernel.msgmax, value: '1'}]}, ",
        "image: a",
        true,
    ),
    (
        "securityContext: {sysctls: [{name: kernel.shm_rmid_forced, value: '1'}]}, ",
        "image: a",
        false,
    ),
    (
        VOLUME,
        "image: a, volumeMounts: [{name: v, mountPath: /v, readOnly: true, recursiveReadOnly: Enabled}]",
        true,
    ),
    (
        VOLUME,
        "image: a, volumeMounts: [{name: v, mountPath: /v, readOnly: true, recursiveReadOnly: IfPossible}]",
        false,
    ),
    (
        "",
        "image: a, securityContext: {readOnlyRootFilesystem: true}",
        false,
    ),
    (
        "",
        "command: [a], securityContext: {readOnlyRootFilesystem: true}",
        true,
    ),
    (
        "",
        "command: [a], securityContext: {allowPrivilegeEscalation: false}",
        true,
    ),
    (
        "runtimeClassName: bosun-host, ",
        "image: a, securityContext: {capabilities: {drop: [ALL]}}",
        true,
    ),
    (
        "securityContext: {seccompProfile: {type: RuntimeDefault}}, ",
        "command: [a]",
        true,
    ),
    ("initContainers: [{name: i, command: [a]}], ", "image: a", true),
    (
        "runtimeClassName: bosun-host, initContainers: [{name: i, command: [a]}], ",
        "image: a",
        false,
    ),
];

#[test]
fn a_field_that_asks_for_isolation_in_vain_is_refused_unless_the_namespace_accepts_that() {
    for &(of_pod, of_container, is_refused) in FIELDS {
        for kind in ["Pod", "CronJob"] {
            let mut fixture = Fixture::default();
            let manifest = workload(
                kind,
                "a",
                &format!("{of_pod}containers: [{{name: c, {of_container}}}]"),
            );
            let refusal = fixture.try_apply(&manifest).err();
            assert_eq!(
                refusal.map(|text| text.contains(ACCEPT)),
                is_refused.then_some(true),
                "{manifest}"
            );
            label(&mut fixture, ACCEPT);
            fixture.apply(&manifest);
            label(&mut fixture, "");
            fixture.apply(&manifest.replace("namespace: default", "labels: {a: b}"));
        }
    }
    let annotated = "annotations: {container.apparmor.security.beta.kubernetes.io/c: localhost/p}";
    let manifest = workload("Pod", "a", PLAIN).replace("namespace: default", annotated);
    assert!(
        Fixture::default()
            .try_apply(&manifest)
            .unwrap_err()
            .contains("AppArmor")
    );
}

/// Source: the conformance test "should reject invalid sysctls".
#[test]
fn only_the_invalid_sysctls_are_named() {
    let names = ["foo-", "kernel.shmmax", "safe-and-unsafe", "bar.."];
    let sysctls = names
        .map(|name| format!("{{name: {name}, value: '1'}}"))
        .join(", ");
    let manifest = workload(
        "Pod",
        "a",
        &format!("securityContext: {{sysctls: [{sysctls}]}}, {PLAIN}"),
    );
    let refusal = Fixture::default().try_apply(&manifest).unwrap_err();
    assert_eq!(
        names.map(|name| refusal.contains(name)),
        [true, false, false, true],
        "{refusal}"
    );
    assert!(refusal.contains("Invalid value: \"foo-\""), "{refusal}");
}

#[test]
fn a_pod_needs_its_runtime_class_and_starts_only_with_its_handler() {
    for (kind, handler, starts) in [("Job", "runc", true), ("ReplicaSet", "runsc", false)] {
        let mut fixture = Fixture::with_node();
        let spec = format!("runtimeClassName: class, {PLAIN}");
        let refusal = fixture.try_apply(&workload("Pod", "p", &spec)).unwrap_err();
        assert!(
            refusal.contains("forbidden: pod rejected: RuntimeClass \"class\" not found"),
            "{refusal}"
        );
        fixture.apply(&workload(kind, "a", &spec));
        assert_eq!(placed(&mut fixture), 0);
        fixture.apply(&format!("{{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {{name: class}}, handler: {handler}}}"));
        fixture.advance(10);
        assert_eq!(placed(&mut fixture), 1);
        let is_started =
            |fixture: &Fixture| why_not_started(&fixture.snapshot(), &fixture.pods()[0]).is_none();
        assert_eq!(is_started(&fixture), starts);
        fixture.delete(&Key::new(Kind::RuntimeClass, "", "class"), None);
        assert!(!is_started(&fixture));
        label(&mut fixture, ACCEPT);
        assert!(is_started(&fixture));
    }
}

#[test]
fn a_pod_under_a_policy_stays_off_nodes_that_cannot_enforce_it() {
    let named = format!("nodeName: n, {PLAIN}");
    let on_host_network = format!("hostNetwork: true, {PLAIN}");
    for (features, spec, expected) in [
        (&[BUILTIN_RUNTIME, IMAGE_ADDRESSES][..], PLAIN, 1),
        (&[BUILTIN_RUNTIME], PLAIN, 0),
        (&[BUILTIN_RUNTIME], &named, 0),
        (&[MIXED_RUNTIME, IMAGE_ADDRESSES], PLAIN, 0),
        (&[BUILTIN_RUNTIME, TRIAL_NODE], PLAIN, 1),
        (&[BUILTIN_RUNTIME], &on_host_network, 1),
        (&[BUILTIN_RUNTIME], "containers: [{name: c, command: [sh]}]", 1),
    ] {
        let ways_out: [fn(&mut Fixture); 3] = [
            |fixture| label(fixture, ACCEPT),
            |fixture| fixture.apply(&DENY_ALL.replace("{}", "{matchLabels: {app: other}}")),
            |fixture| fixture.delete(&Key::new(Kind::NetworkPolicy, "default", "deny"), None),
        ];
        for way_out in ways_out {
            let mut fixture = Fixture::default();
            fixture.add_node_with("n", "process", features);
            fixture.apply(DENY_ALL);
            fixture.apply(&workload("ReplicaSet", "a", spec));
            assert_eq!(placed(&mut fixture), expected, "{features:?} {spec}");
            way_out(&mut fixture);
            assert_eq!(placed(&mut fixture), 1, "{features:?} {spec}");
        }
    }
}

#[test]
fn a_policy_that_comes_after_its_pod_needs_attention() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&workload("Pod", "p", PLAIN));
    assert_eq!(placed(&mut fixture), 1);
    fixture.apply(DENY_ALL);
    assert_eq!(attention(&fixture), ["NetworkPolicy NotEnforced"]);
    label(&mut fixture, ACCEPT);
    assert_eq!(attention(&fixture), [""; 0]);
}
