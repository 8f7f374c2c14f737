//! Fields without effect: that each is named by its path, and that defaults are not.

use crate::kinds;
use crate::kinds::fixtures::{changed, created, object};

const GOOD: &str = "
apiVersion: v1
kind: Pod
metadata: {name: p, namespace: default}
spec:
  containers: [{name: a, image: busybox, command: [sh], ports: [{containerPort: 80}]}]
";

/// A change of [`GOOD`] and the beginning of its warning; empty for none.
const CASES: &[(&str, &str)] = &[
    ("spec.nodeSelector = {\"a\":\"b\"}", ""),
    ("spec.volumes = [{\"name\":\"v\"}]", ""),
    (
        "spec.tolerations = [{\"key\":\"node.kubernetes.io/unreachable\",\"operator\":\"Exists\",\"tolerationSeconds\":9}]",
        "spec.tolerations have no effect on the loss of a node",
    ),
    (
        "spec.volumes = [{\"name\":\"v\",\"glusterfs\":{\"endpoints\":\"e\",\"path\":\"/\"}}]",
        "spec.volumes has a type that no node knows",
    ),
    (
        "spec.volumes = [{\"name\":\"v\",\"emptyDir\":{\"sizeLimit\":\"1Gi\"}}]",
        "",
    ),
    ("spec.securityContext.runAsUser = 1", ""),
    ("spec.securityContext.fsGroup = 1", ""),
    (
        "spec.securityContext.seccompProfile.type = \"RuntimeDefault\"",
        "spec.securityContext holds in a host process only for runAsUser",
    ),
    (
        "spec.securityContext.sysctls = [{\"name\":\"a\",\"value\":\"b\"}]",
        "spec.securityContext.sysctls has names that are ignored",
    ),
    (
        r#"spec.securityContext.sysctls = [{"name":"kernel/shm_rmid_forced","value":"1"}]"#,
        "spec.securityContext.sysctls is ignored in a host process",
    ),
    (
        r#"spec.securityContext.seLinuxOptions.level = "s0""#,
        "spec.securityContext is ignored for seLinuxOptions",
    ),
    (
        r#"spec.securityContext = {"seLinuxOptions":{},"fsGroupChangePolicy":"Always","supplementalGroupsPolicy":"Merge"}"#,
        "",
    ),
    (
        r#"spec.securityContext = {"fsGroupChangePolicy":"OnRootMismatch","supplementalGroups":[1],"sysctls":[]}"#,
        "",
    ),
    (
        r#"spec.containers[0].securityContext = {"seLinuxOptions":{},"capabilities":{},"windowsOptions":{}}"#,
        "",
    ),
    (
        r#"spec.containers[0].securityContext.seccompProfile.type = "Unconfined""#,
        "",
    ),
    (r#"spec.hostAliases = [{"ip":"10.0.0.1","hostnames":["a"]}]"#, ""),
    (
        r#"spec.containers[0].volumeMounts = [{"name":"v","mountPath":"/v","mountPropagation":"HostToContainer"}]"#,
        "",
    ),
    (r#"spec.dnsPolicy = "ClusterFirstWithHostNet""#, ""),
    ("spec.dnsConfig = {}", ""),
    (r#"spec.dnsConfig.searches = ["a"]"#, ""),
    (
        r#"spec.containers[0].resizePolicy = [{"resourceName":"cpu","restartPolicy":"NotRequired"}]"#,
        "",
    ),
    (
        r#"spec.containers[0].resources.limits = {"ephemeral-storage":"1Gi"}"#,
        "",
    ),
    (
        "spec.containers[0].securityContext.runAsNonRoot = true",
        "spec.securityContext.runAsNonRoot needs runAsUser",
    ),
    (
        "spec.containers[0].securityContext = {\"runAsNonRoot\":true,\"runAsUser\":1}",
        "",
    ),
    (
        "spec.containers[0].securityContext.capabilities.drop = [\"ALL\"]",
        "spec.containers[0].securityContext holds in a host process only for runAsUser",
    ),
    (
        "spec.containers[0].securityContext.procMount = \"Unmasked\"",
        "spec.containers[0].securityContext is ignored for seLinuxOptions",
    ),
    (
        "spec.schedulerName = \"mine\"",
        "spec.schedulerName names no scheduler",
    ),
    (
        "spec.schedulingGroup = {\"podGroupName\":\"g\"}",
        "spec.schedulingGroup is ignored",
    ),
    (
        "spec.evictionResponders = [{\"name\":\"a.io/b\",\"priority\":10000}]",
        "spec.evictionResponders is ignored",
    ),
    ("spec.hostPID = true", ""),
    (
        "spec.shareProcessNamespace = true",
        "spec.shareProcessNamespace is ignored",
    ),
    ("spec.hostIPC = true", "spec.hostIPC is ignored"),
    ("spec.imagePullSecrets = [{\"name\":\"s\"}]", ""),
    ("spec.affinity.podAntiAffinity = {}", ""),
    (
        "spec.containers[0].volumeMounts = [{\"name\":\"v\",\"mountPath\":\"/v\",\"bindMountOptions\":[\"noexec\"]}]",
        "spec.containers[0].volumeMounts.bindMountOptions is ignored",
    ),
    (
        "spec.containers[0].resizePolicy = [{\"resourceName\":\"cpu\",\"restartPolicy\":\"RestartContainer\"}]",
        "spec.containers[0].resizePolicy has no effect",
    ),
    (
        "spec.containers[0].volumeMounts = [{\"name\":\"v\",\"mountPath\":\"/v\",\"readOnly\":true,\"recursiveReadOnly\":\"IfPossible\"}]",
        "spec.containers[0].volumeMounts.recursiveReadOnly is ignored",
    ),
    ("spec.containers[0].ports[0].hostPort = 80", ""),
    (
        "spec.containers[0].ports[0].hostPort = 8080",
        "spec.containers[0].ports.hostPort is kept free",
    ),
    ("spec.containers[0].livenessProbe.exec.command = [\"x\"]", ""),
    (
        "spec.containers[0].readinessProbe.httpGet = {\"port\":1,\"scheme\":\"HTTPS\"}",
        "",
    ),
    (
        "spec.containers[0].terminationMessagePolicy = \"FallbackToLogsOnError\"",
        "",
    ),
    (
        "spec.containers[0].resources.limits = {\"cpu\":\"1\"}",
        "spec.containers[0].resources.limits holds in a host process only where",
    ),
    ("spec.containers[0].resources.limits = {\"a.io/b\":\"1\"}", ""),
    (
        "spec.containers[0].resources = {\"limits\":{\"hugepages-2Mi\":\"2Mi\"},\"requests\":{\"cpu\":\"1\"}}",
        "spec.containers[0].resources.limits holds only for cpu, memory,",
    ),
    (
        "spec.containers[0].env = [{\"name\":\"A\",\"valueFrom\":{\"secretKeyRef\":{\"name\":\"s\",\"key\":\"k\"}}}]",
        "",
    ),
    (
        r#"spec.containers[0].env = [{"name":"A","value":"1"},{"name":"A","value":"2"}]"#,
        "spec.containers[0].env[1]: hides the value that \"A\" was given before",
    ),
    (
        r#"spec.containers[0].env = [{"name":"A","value":"1"},{"name":"A","value":"$(A)2"}]"#,
        "",
    ),
    (
        "spec.containers[0].resources.requests = {\"memory\":\"100m\"}",
        "spec.containers[0].resources.requests[memory]: 100m is not a whole number of bytes",
    ),
    (
        "spec.containers[0].resources.requests = {\"memory\":\"1.5Ki\",\"cpu\":\"100m\"}",
        "",
    ),
    (
        "spec.containers[0].command = -",
        "spec.containers[0].command: missing, and so is args: the container will fail to start",
    ),
    (
        "spec.containers[0].command = -\nspec.containers[0].args = [\"echo\",\"hi\"]",
        "",
    ),
];

fn all_warnings(object: &bosun_proto::Object) -> Vec<String> {
    [kinds::warnings(object), kinds::process_warnings(object)].concat()
}

#[test]
fn each_field_without_effect_is_named_and_defaults_are_not() {
    let image = "spec.containers.image is ignored: the process runtime runs commands of the host";
    for (changes, expected) in CASES {
        let warnings = all_warnings(&created(changed(&object(GOOD), changes)));
        let (images, rest): (Vec<_>, Vec<_>) = warnings.iter().partition(|warning| warning.as_str() == image);
        assert_eq!(images.len(), 1, "{changes}");
        match rest.as_slice() {
            [] if expected.is_empty() => {}
            [warning] if !expected.is_empty() && warning.starts_with(*expected) => {}
            _ => panic!("{changes}: expected {expected:?}, found {rest:#?}"),
        }
    }
}

#[test]
fn the_path_leads_through_the_templates() {
    let job = object(
        "
apiVersion: batch/v1
kind: CronJob
metadata: {name: c, namespace: default}
spec:
  schedule: '@daily'
  jobTemplate: {spec: {scheduling: {disruptionMode: {all: {}}}, template: {spec: {restartPolicy: Never, containers: [{name: a, image: x, command: [sh]}]}}}}
",
    );
    let warnings = all_warnings(&created(job));
    let expected = [
        "spec.jobTemplate.spec.scheduling.disruptionMode.all is ignored",
        "spec.jobTemplate.spec.template.spec.containers.image is ignored",
    ];
    assert_eq!(warnings.len(), expected.len());
    for (warning, expected) in warnings.iter().zip(expected) {
        assert!(warning.starts_with(expected), "{warning}");
    }
}

#[test]
fn warnings_are_bounded() {
    let containers = vec!["{\"name\":\"a\",\"image\":\"x\"}"; 1_000].join(",");
    let pod = changed(&object(GOOD), &format!("spec.containers = [{containers}]"));
    assert_eq!(all_warnings(&pod).len(), 41);
}
