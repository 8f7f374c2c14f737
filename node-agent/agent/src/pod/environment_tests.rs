//! Environment variables: references, fields of the pod, resources, and errors.

use super::*;
use crate::pod::settings::{Entries, SettingsKey};
use crate::pod::testing::{node, pod};

fn check(env: &str) -> Result<Vec<(String, OsString)>, String> {
    let mut pod = pod(&format!(
        r#"{{"metadata": {{"name": "web", "namespace": "shop", "uid": "u-1", "labels": {{"app.io/x": "y"}},
            "annotations": {{"note": "n"}}}},
            "spec": {{"serviceAccountName": "robot", "containers": [{{"name": "main", "command": ["true"],
            "resources": {{"limits": {{"memory": "100Mi"}}, "requests": {{"cpu": "250m"}}}}, {env}}}]}}}}"#
    ));
    let container = pod.spec.as_mut().unwrap().containers.remove(0);
    pod.spec.as_mut().unwrap().containers.push(container.clone());
    environment(&pod, &container, &node()).map_err(|refusal| refusal.message)
}

fn value(source: &str) -> Result<String, String> {
    check(&format!(r#""env": [{{"name": "V", "valueFrom": {source}}}]"#)).map(|mut found| {
        assert_eq!(found.len(), 1);
        found.remove(0).1.into_string().unwrap()
    })
}

#[test]
fn references_are_replaced_and_dollars_escaped() {
    let values = BTreeMap::from([("A".to_owned(), "1".into()), ("B".to_owned(), "$(A)".into())]);
    let cases = [
        ("plain", "plain"),
        ("$(A)", "1"),
        ("x$(A)y$(A)", "x1y1"),
        ("$(B)", "$(A)"),
        ("$(NONE)", "$(NONE)"),
        ("$$(A)", "$(A)"),
        ("$$$(A)", "$1"),
        ("$$$$(A)", "$$(A)"),
        ("$(A", "$(A"),
        ("$A", "$A"),
        ("$", "$"),
        ("$$", "$"),
        ("a$", "a$"),
        ("$()", "$()"),
        ("ä$(A)ö", "ä1ö"),
    ];
    for (text, expected) in cases {
        let expanded = expand(text, &values, &mut ExpandedBytes::default());
        assert_eq!(expanded.unwrap(), expected, "{text}");
    }
}

#[test]
fn a_variable_sees_only_those_before_it() {
    let found = check(
        r#""env": [{"name": "LATER", "value": "$(X)"}, {"name": "X", "value": "1"}, {"name": "Y", "value": "$(X)2"}]"#,
    );
    let expected = [("LATER", "$(X)"), ("X", "1"), ("Y", "12")];
    assert_eq!(
        found.unwrap(),
        expected.map(|(name, value)| (name.to_owned(), OsString::from(value)))
    );
}

#[test]
fn downward_fields() {
    let cases = [
        ("metadata.name", Ok("web")),
        ("metadata.namespace", Ok("shop")),
        ("metadata.uid", Ok("u-1")),
        ("metadata.labels['app.io/x']", Ok("y")),
        ("metadata.labels['none']", Ok("")),
        ("metadata.annotations['note']", Ok("n")),
        ("spec.nodeName", Ok("node-1")),
        ("spec.serviceAccountName", Ok("robot")),
        ("status.hostIP", Ok("10.0.0.1")),
        ("status.hostIPs", Ok("10.0.0.1")),
        ("status.podIP", Ok("10.0.0.1")),
        ("status.podIPs", Ok("10.0.0.1")),
        ("spec.containers", Err("is not a field")),
        ("spec['x']", Err("is not a field")),
    ];
    for (path, expected) in cases {
        let found = value(&format!(r#"{{"fieldRef": {{"fieldPath": "{path}"}}}}"#));
        match expected {
            Ok(expected) => assert_eq!(found.as_deref(), Ok(expected), "{path}"),
            Err(expected) => assert!(found.clone().unwrap_err().contains(expected), "{path} {found:?}"),
        }
    }
}

#[test]
fn resource_fields_are_divided_and_rounded_up() {
    let cases = [
        (r#"{"resource": "limits.memory"}"#, Ok("104857600")),
        (r#"{"resource": "limits.memory", "divisor": "1Mi"}"#, Ok("100")),
        (r#"{"resource": "limits.memory", "divisor": "30Mi"}"#, Ok("4")),
        (r#"{"resource": "requests.cpu"}"#, Ok("1")),
        (r#"{"resource": "requests.cpu", "divisor": "1m"}"#, Ok("250")),
        (r#"{"resource": "requests.memory"}"#, Ok("104857600")),
        // Without a limit, the node's allocatable amount counts.
        (r#"{"resource": "limits.cpu"}"#, Ok("2")),
        (r#"{"resource": "requests.ephemeral-storage"}"#, Ok("0")),
        (
            r#"{"resource": "limits.memory", "containerName": "main"}"#,
            Ok("104857600"),
        ),
        (
            r#"{"resource": "limits.memory", "containerName": "no"}"#,
            Err("no container \"no\""),
        ),
        (r#"{"resource": "memory"}"#, Err("neither limits.NAME")),
    ];
    for (field, expected) in cases {
        let found = value(&format!(r#"{{"resourceFieldRef": {field}}}"#));
        match expected {
            Ok(expected) => assert_eq!(found.as_deref(), Ok(expected), "{field}"),
            Err(expected) => assert!(found.clone().unwrap_err().contains(expected), "{field} {found:?}"),
        }
    }
}

/// Like [`check`], on a node with the Secret `s` and the ConfigMap `m`.
fn check_with_settings(env: &str) -> Result<String, String> {
    let mut node = node();
    for (kind, name, data) in [
        (SettingsKind::Secret, "s", [("k", "secret"), ("OTHER", "o")]),
        (SettingsKind::ConfigMap, "m", [("A", "1"), ("a=b", "no variable")]),
    ] {
        let key = SettingsKey {
            kind,
            namespace: "shop".to_owned(),
            name: name.to_owned(),
        };
        let data = data.map(|(key, value)| (key.to_owned(), value.into()));
        let source = Entries {
            data: data.into_iter().collect(),
            ..Entries::default()
        };
        node.settings.set(key, Some(source));
    }
    let pod = pod(&format!(
        r#"{{"metadata": {{"name": "web", "namespace": "shop"}}, "spec": {{"containers": [{{"name": "main", {env}}}]}}}}"#
    ));
    let container = &pod.spec.as_ref().unwrap().containers[0];
    let found = environment(&pod, container, &node).map_err(|refusal| refusal.message)?;
    let said: Vec<String> = found
        .iter()
        .map(|(name, value)| format!("{name}={}", value.to_str().unwrap()))
        .collect();
    Ok(said.join(" "))
}

#[test]
fn secrets_and_config_maps_give_values_and_env_wins() {
    let cases = [
        (
            r#""env": [{"name": "V", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}, {"name": "W", "value": "$(V)!"}]"#,
            "V=secret W=secret!",
        ),
        (
            r#""envFrom": [{"prefix": "P_", "secretRef": {"name": "s"}}, {"configMapRef": {"name": "m"}}],
                "env": [{"name": "A", "value": "$(A)2"}]"#,
            "P_OTHER=o P_k=secret A=1 A=12",
        ),
        (
            r#""env": [{"name": "V", "valueFrom": {"configMapKeyRef": {"name": "m", "key": "none", "optional": true}}}]"#,
            "",
        ),
        (
            r#""envFrom": [{"configMapRef": {"name": "none", "optional": true}}]"#,
            "",
        ),
    ];
    for (env, expected) in cases {
        assert_eq!(check_with_settings(env).as_deref(), Ok(expected), "{env}");
    }
}

#[test]
fn settings_that_are_missing_and_not_optional_are_named() {
    let cases = [
        (
            r#""env": [{"name": "V", "valueFrom": {"secretKeyRef": {"name": "m", "key": "k"}}}]"#,
            "env \"V\": valueFrom.secretKeyRef: there is no Secret \"m\"",
        ),
        (
            r#""env": [{"name": "V", "valueFrom": {"configMapKeyRef": {"name": "m", "key": "none"}}}]"#,
            "env \"V\": valueFrom.configMapKeyRef: ConfigMap \"m\" has no key \"none\"",
        ),
        (
            r#""envFrom": [{"secretRef": {"name": "none"}}]"#,
            "envFrom[0].secretRef: there is no Secret \"none\"",
        ),
    ];
    for (env, expected) in cases {
        assert_eq!(check_with_settings(env).unwrap_err(), expected);
    }
}

/// The values of all variables, on a node with a Secret `s` that has these bytes at key `k`.
fn of_bytes(bytes: &'static [u8], env: &str, has_images: bool) -> Result<Vec<Vec<u8>>, String> {
    let mut node = NodeFacts { has_images, ..node() };
    let key = SettingsKey {
        kind: SettingsKind::Secret,
        namespace: "shop".to_owned(),
        name: "s".to_owned(),
    };
    let data = BTreeMap::from([("k".to_owned(), bytes.into())]);
    let source = Entries {
        data,
        ..Entries::default()
    };
    node.settings.set(key, Some(source));
    let pod = pod(&format!(
        r#"{{"metadata": {{"name": "web", "namespace": "shop"}}, "spec": {{"containers": [{{"name": "main", {env}}}]}}}}"#
    ));
    let found = environment(&pod, &pod.spec.as_ref().unwrap().containers[0], &node);
    let found = found.map_err(|refusal| refusal.message)?;
    Ok(found.into_iter().map(|(_, value)| value.into_vec()).collect())
}

const BY_KEY: &str = r#""env": [{"name": "V", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}, {"name": "W", "value": "$(V)!"}]"#;
const ALL_KEYS: &str = r#""envFrom": [{"secretRef": {"name": "s"}}]"#;

/// A program got a different password than the one in the Secret.
#[test]
fn bytes_that_are_not_utf8_arrive_unchanged() {
    let expected = Ok(vec![b"p\xe4".to_vec(), b"p\xe4!".to_vec()]);
    assert_eq!(of_bytes(b"p\xe4", BY_KEY, false), expected);
    assert_eq!(of_bytes(b"p\xe4", ALL_KEYS, false), Ok(vec![b"p\xe4".to_vec()]));
}

#[test]
fn a_value_that_would_arrive_changed_is_an_error_that_names_its_key() {
    let cases: [(&[u8], bool, &str); 3] = [
        (b"a\0b", false, "has a NUL byte"),
        (b"a\0b", true, "has a NUL byte"),
        (b"p\xe4", true, "is not valid UTF-8"),
    ];
    for (bytes, has_images, problem) in cases {
        for (env, place) in [
            (BY_KEY, "env \"V\": valueFrom.secretKeyRef"),
            (ALL_KEYS, "envFrom[0].secretRef"),
        ] {
            let refusal = of_bytes(bytes, env, has_images).unwrap_err();
            let expected = format!("{place}: key \"k\" of Secret \"s\" {problem}");
            assert!(refusal.starts_with(&expected), "{refusal}");
        }
    }
    let literal = r#""env": [{"name": "V", "value": "a\u0000"}]"#;
    assert!(
        of_bytes(b"", literal, false)
            .unwrap_err()
            .starts_with("env \"V\": value has a NUL byte")
    );
}

#[test]
fn references_do_not_multiply_without_end() {
    let doubled = r#", {"name": "A", "value": "$(A)$(A)"}"#.repeat(26);
    let refused = check(&format!(r#""env": [{{"name": "A", "value": "x"}}{doubled}]"#)).unwrap_err();
    assert!(refused.starts_with("env \"A\": with its references"), "{refused}");
    let values = BTreeMap::from([("A".to_owned(), "x".repeat(1 << 20).into())]);
    let words = vec!["$(A)".to_owned(); 7];
    assert!(expand_command(words[..5].iter(), &values).is_ok());
    assert!(expand_command(words.iter(), &values).is_err());
}

#[test]
fn one_config_map_is_not_copied_without_end() {
    let mut node = node();
    let key = SettingsKey {
        kind: SettingsKind::ConfigMap,
        namespace: "n".to_owned(),
        name: "m".to_owned(),
    };
    let entries = Entries {
        data: [("k".to_owned(), "x".repeat(1 << 20).into())].into(),
        binary: BTreeMap::new(),
        secret_uid: None,
    };
    assert!(node.settings.set(key, Some(entries)));
    for (field, item) in [
        ("envFrom", r#"{"configMapRef": {"name": "m"}}"#),
        (
            "env",
            r#"{"name": "V", "valueFrom": {"configMapKeyRef": {"name": "m", "key": "k"}}}"#,
        ),
    ] {
        let items = [item; 7].join(", ");
        let pod = pod(&format!(
            r#"{{"metadata": {{"namespace": "n"}}, "spec": {{"containers": [{{"name": "a", "{field}": [{items}]}}]}}}}"#
        ));
        let refused = environment(&pod, &pod.spec.as_ref().unwrap().containers[0], &node).unwrap_err();
        assert!(refused.message.contains("more than"), "{field}");
    }
}
