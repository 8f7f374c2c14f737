//! Downward API, Downward API volume and Variable Expansion.

use crate::whole_agent::Rig;
use crate::whole_agent::pods::{output, through, until_refused};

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
async fn should_fail_substituting_values_in_a_volume_subpath_with_backticks_and_with_absolute_path() {
    for path in ["..", "/tmp"] {
        let mut rig = Rig::running(through(&format!(r#""value": "{path}""#), "true")).await;
        let message = until_refused(&mut rig).await;
        assert!(message.contains("leads out of the volume"), "{message}");
    }
}
