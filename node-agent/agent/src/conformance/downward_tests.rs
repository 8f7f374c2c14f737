//! Downward API, Downward API volume and Variable Expansion.

use bosun_proto::core_v1::{Pod, PodStatus};

use super::super::tests::{Rig, open};
use super::{can_mount, main, shell, until_lines, with};

/// The output of a container with these fields.
async fn output(script: &str, more: &str, volumes: &str) -> String {
    let container = shell("main", script, more);
    let mut pod = with(
        "Never",
        &format!(r#""volumes": [{volumes}], "containers": [{container}]"#),
    );
    let meta = pod.metadata.as_mut().unwrap();
    meta.labels.insert("a".to_owned(), "1".to_owned());
    let mut rig = Rig::running(pod).await;
    rig.until_it(|status| status.phase == "Succeeded").await;
    rig.logs(open("p")).await
}

fn field(name: &str, path: &str) -> String {
    format!(r#"{{"name": "{name}", "valueFrom": {{"fieldRef": {{"fieldPath": "{path}"}}}}}}"#)
}

#[tokio::test]
async fn should_provide_pod_name_namespace_uid_and_addresses_as_env_vars() {
    let fields = [
        field("A", "metadata.name"),
        field("B", "metadata.namespace"),
        field("C", "metadata.uid"),
        field("D", "status.podIP"),
        field("E", "status.hostIP"),
    ];
    let env = format!(r#", "env": [{}]"#, fields.join(","));
    let output = output("echo $A $B $C $D $E", &env, "").await;
    assert_eq!(output, "p default p 127.0.0.1 127.0.0.1\n");
}

#[tokio::test]
async fn should_provide_containers_limits_and_requests_as_env_vars() {
    let resource = |name: &str, resource: &str| {
        format!(r#"{{"name": "{name}", "valueFrom": {{"resourceFieldRef": {{"resource": "{resource}"}}}}}}"#)
    };
    let more = format!(
        r#", "resources": {{"requests": {{"cpu": "250m", "memory": "32Mi"}}, "limits": {{"memory": "64Mi"}}}}, "env": [{}, {}, {}]"#,
        resource("A", "requests.cpu"),
        resource("B", "requests.memory"),
        resource("C", "limits.memory")
    );
    assert_eq!(output("echo $A $B $C", &more, "").await, "1 33554432 67108864\n");
}

#[tokio::test]
async fn should_provide_default_limits_from_node_allocatable_and_host_ips() {
    let more = r#", "env": [{"name": "A", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}},
        {"name": "B", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}},
        {"name": "C", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIPs"}}}]"#;
    let output = output("echo $A $B $C $(nproc)", more, "").await;
    let words: Vec<&str> = output.split_whitespace().collect();
    assert_eq!((words[0], words[2]), (words[3], "127.0.0.1"));
    assert!(words[1].parse::<u64>().unwrap() > 1 << 20, "{output}");
}

#[tokio::test]
async fn should_allow_composing_env_vars_and_substituting_values_in_a_containers_command_and_args() {
    let more = r#", "env": [{"name": "FOO", "value": "foo"}, {"name": "FOOBAR", "value": "$(FOO);;$(NONE)"}],
        "args": ["$(FOO)-arg"]"#;
    assert_eq!(
        output("echo '$(FOOBAR)' $0", more, "").await,
        "foo;;$(NONE) foo-arg\n"
    );
}

#[tokio::test]
async fn should_allow_substituting_values_in_a_volume_subpath() {
    if !can_mount() {
        return;
    }
    let more = r#", "env": [{"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
        "volumeMounts": [{"name": "v", "mountPath": "/mnt", "subPathExpr": "$(POD_NAME)"}, {"name": "v", "mountPath": "/usr/share"}]"#;
    let script = "touch /mnt/test.log; cd /usr/share; find * -type f";
    assert_eq!(
        output(script, more, r#"{"name": "v", "emptyDir": {}}"#).await,
        "p/test.log\n"
    );
}

/// A pod whose container mounts a volume with the variable `POD_NAME` in its subPathExpr.
fn through(variable: &str, script: &str) -> Pod {
    let more = format!(
        r#", "env": [{{"name": "POD_NAME", {variable}}}],
        "volumeMounts": [{{"name": "v", "mountPath": "/mnt", "subPathExpr": "$(POD_NAME)"}}, {{"name": "v", "mountPath": "/srv"}}]"#
    );
    let container = shell("main", script, &more);
    with(
        "Never",
        &format!(r#""volumes": [{{"name": "v", "emptyDir": {{}}}}], "containers": [{container}]"#),
    )
}

async fn until_refused(rig: &mut Rig) -> String {
    let waiting = |status: &PodStatus| main(status).state.clone().unwrap_or_default().waiting;
    let is_refused = |status: &PodStatus| {
        waiting(status).is_some_and(|waiting| waiting.reason == "CreateContainerConfigError")
    };
    let status = rig.until_it(is_refused).await;
    waiting(&status).unwrap().message
}

#[tokio::test]
async fn should_fail_substituting_values_in_a_volume_subpath_with_backticks_and_with_absolute_path() {
    for path in ["..", "/tmp"] {
        let mut rig = Rig::running(through(&format!(r#""value": "{path}""#), "true")).await;
        let message = until_refused(&mut rig).await;
        assert!(message.contains("leads out of the volume"), "{message}");
    }
}

#[tokio::test]
async fn should_verify_that_a_failing_subpath_expansion_can_be_modified_during_the_lifecycle_of_a_container()
{
    if !can_mount() {
        return;
    }
    let variable = r#""valueFrom": {"fieldRef": {"fieldPath": "metadata.annotations['notmysubpath']"}}"#;
    let mut pod = through(variable, "touch /mnt/a; ls /srv");
    let mut rig = Rig::running(pod.clone()).await;
    until_refused(&mut rig).await;
    let annotations = &mut pod.metadata.as_mut().unwrap().annotations;
    annotations.insert("notmysubpath".to_owned(), "mypath".to_owned());
    rig.assign(pod).await;
    rig.until_it(|status| status.phase == "Succeeded").await;
    assert_eq!(rig.logs(open("p")).await, "mypath\n");
}

#[tokio::test]
async fn should_succeed_in_writing_subpaths_in_container() {
    if !can_mount() {
        return;
    }
    let script = "touch /srv/mypath/foo/test.log && test -f /mnt/test.log && echo seen";
    let mut rig = Rig::running(through(r#""value": "mypath/foo""#, script)).await;
    rig.until_it(|status| status.phase == "Succeeded").await;
    assert_eq!(rig.logs(open("p")).await, "seen\n");
}

const PODINFO: &str = r#"{"name": "info", "downwardAPI": {"defaultMode": 256, "items": [
    {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}},
    {"path": "name", "mode": 292, "fieldRef": {"fieldPath": "metadata.name"}}]}}"#;
const PODINFO_MOUNT: &str = r#", "volumeMounts": [{"name": "info", "mountPath": "/mnt"}]"#;

#[tokio::test]
async fn should_provide_podname_only_and_set_default_mode_and_mode_on_item_file() {
    if can_mount() {
        let script = "cat /mnt/name; echo; stat -L -c %a /mnt/name /mnt/labels";
        assert_eq!(output(script, PODINFO_MOUNT, PODINFO).await, "p\n444\n400\n");
    }
}

#[tokio::test]
async fn should_update_labels_on_modification() {
    if !can_mount() {
        return;
    }
    let mut rig = Rig::new().await;
    let trace = rig.directory.path().join("trace");
    let wait = |value: &str| {
        format!(
            "until grep -q {value} /mnt/labels; do sleep 0.01; done; echo >>{}",
            trace.display()
        )
    };
    let script = format!("{}; {}", wait("one"), wait("two"));
    let container = shell("main", &script, PODINFO_MOUNT);
    let mut pod = with(
        "Never",
        &format!(r#""volumes": [{PODINFO}], "containers": [{container}]"#),
    );
    for (lines, value) in [(1, "one"), (2, "two")] {
        let meta = pod.metadata.as_mut().unwrap();
        meta.labels.insert("a".to_owned(), value.to_owned());
        rig.assign_or_begin(pod.clone(), lines == 1).await;
        until_lines(&trace, lines).await;
    }
}

impl Rig {
    async fn assign_or_begin(&mut self, pod: Pod, begins: bool) {
        if begins {
            self.full_set(vec![pod], &[]).await;
        } else {
            self.assign(pod).await;
        }
    }
}
