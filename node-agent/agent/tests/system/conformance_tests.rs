//! The conformance tests of Kubernetes that need mounts or other users, by their names.

use bosun_proto::core_v1::Pod;
use bosun_proto::node::session_event::Event;
use bosun_runtime_testing::machine::require_namespaces;

use crate::whole_agent::Rig;
use crate::whole_agent::pods::{
    FALLBACK, config_map, message, open, output, shell, through, until_lines, until_refused, with,
};

#[tokio::test]
async fn should_allow_substituting_values_in_a_volume_subpath() {
    require_namespaces();
    let more = r#", "env": [{"name": "POD_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
        "volumeMounts": [{"name": "v", "mountPath": "/mnt", "subPathExpr": "$(POD_NAME)"}, {"name": "v", "mountPath": "/usr/share"}]"#;
    let script = "touch /mnt/test.log; cd /usr/share; find * -type f";
    assert_eq!(
        output(script, more, r#"{"name": "v", "emptyDir": {}}"#).await,
        "p/test.log\n"
    );
}

#[tokio::test]
async fn should_verify_that_a_failing_subpath_expansion_can_be_modified_during_the_lifecycle_of_a_container()
{
    require_namespaces();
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
    require_namespaces();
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
    require_namespaces();
    let script = "cat /mnt/name; echo; stat -L -c %a /mnt/name /mnt/labels";
    assert_eq!(output(script, PODINFO_MOUNT, PODINFO).await, "p\n444\n400\n");
}

#[tokio::test]
async fn should_update_labels_on_modification() {
    require_namespaces();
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

#[tokio::test]
async fn updates_should_be_reflected_in_volume() {
    require_namespaces();
    let mut rig = Rig::new().await;
    let trace = rig.directory.path().join("trace");
    let wait = |value: &str| {
        let trace = trace.display();
        format!("until grep -q {value} /mnt/key; do sleep 0.01; done; echo >>{trace}")
    };
    let mount = r#", "volumeMounts": [{"name": "v", "mountPath": "/mnt"}]"#;
    let container = shell("main", &format!("{}; {}", wait("one"), wait("two")), mount);
    let volume = r#"{"name": "v", "configMap": {"name": "m"}}"#;
    let pod = with(
        "Never",
        &format!(r#""volumes": [{volume}], "containers": [{container}]"#),
    );
    rig.send(Event::Settings(config_map("one"))).await;
    rig.full_set(vec![pod], &[]).await;
    until_lines(&trace, 1).await;
    rig.send(Event::Settings(config_map("two"))).await;
    rig.until_it(|status| status.phase == "Succeeded").await;
}

#[tokio::test]
async fn if_termination_message_path_is_set_as_non_root_user_and_at_a_non_default_path() {
    require_namespaces();
    let path = "/dev/termination-custom-log";
    let more = format!(r#", "terminationMessagePath": "{path}", "securityContext": {{"runAsUser": 1000}}"#);
    assert_eq!(message(&format!("echo -n DONE >{path}"), &more).await, "DONE");
}

#[tokio::test]
async fn from_file_when_pod_succeeds_and_termination_message_policy_fallback_to_logs_on_error_is_set() {
    require_namespaces();
    let script = "printf OK >/dev/termination-log; echo DONE";
    assert_eq!(message(script, FALLBACK).await, "OK");
}

#[tokio::test]
async fn should_support_run_as_user_and_run_as_group_of_pod_and_container() {
    require_namespaces();
    let of_pod = r#""securityContext": {"runAsUser": 1001, "runAsGroup": 2001}"#;
    let of_container = r#", "securityContext": {"runAsUser": 65534, "runAsGroup": 2002}"#;
    for (more, expected) in [("", "1001 2001\n"), (of_container, "65534 2002\n")] {
        let container = shell("main", "echo $(id -u) $(id -g)", more);
        let mut rig = Rig::running(with(
            "Never",
            &format!(r#"{of_pod}, "containers": [{container}]"#),
        ))
        .await;
        rig.until_it(|status| status.phase == "Succeeded").await;
        assert_eq!(rig.logs(open("p")).await, expected);
    }
}
