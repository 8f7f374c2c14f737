//! All types of volumes: their files, and where containers mount them.

use bosun_proto::node::{PodTokens, ProjectedToken, Settings};
use bosun_runtime::HostPathKind;

use super::*;
use crate::pod::settings::{Entries, SettingsKey};
use crate::pod::testing::{node, pod};

/// A node with the ConfigMap `m`, the Secret `s`, and a token for the pod with the uid `u`.
fn knowing() -> NodeFacts {
    let mut node = node();
    let source = |data: &[(&str, &str)], binary: &[(&str, &[u8])]| Entries {
        secret_uid: None,
        data: data
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned().into()))
            .collect(),
        binary: binary
            .iter()
            .map(|(key, value)| ((*key).to_owned(), value.to_vec().into()))
            .collect(),
    };
    for (kind, name, source) in [
        (
            SettingsKind::ConfigMap,
            "m",
            source(&[("a", "1"), ("b", "2")], &[("c", &[0, 255])]),
        ),
        (SettingsKind::Secret, "s", source(&[("password", "x")], &[])),
    ] {
        let key = SettingsKey {
            kind,
            namespace: "n".to_owned(),
            name: name.to_owned(),
        };
        assert!(node.settings.set(key, Some(source)));
    }
    let token = ProjectedToken {
        audience: "vault".to_owned(),
        expiration_seconds: 600,
        token: "t".to_owned(),
    };
    node.settings.update(Settings {
        pod_tokens: vec![PodTokens {
            pod_uid: "u".to_owned(),
            tokens: vec![token],
            api_access: None,
        }],
        ..Settings::default()
    });
    node
}

/// The files of a volume as `path:mode=content`.
fn check(source: &str) -> Result<String, String> {
    let pod = pod(&format!(
        r#"{{"metadata": {{"name": "p", "namespace": "n", "uid": "u", "labels": {{"x": "1", "y": "a \"b\""}}}},
            "spec": {{"containers": [{{"name": "a", "resources": {{"limits": {{"memory": "64Mi"}}}}}}],
            "volumes": [{{"name": "v", {source}}}]}}}}"#
    ));
    let found = files(&pod, &knowing()).map_err(|refusal| refusal.message)?;
    let files = found.iter().flat_map(|volume| &volume.files);
    let said: Vec<String> = files
        .map(|(path, file)| format!("{path}:{:o}={}", file.mode, String::from_utf8_lossy(&file.data)))
        .collect();
    Ok(said.join(", "))
}

#[test]
fn the_group_of_the_volumes_may_read_their_files() {
    let pod = pod(
        r#"{"metadata": {"namespace": "n"}, "spec": {"securityContext": {"fsGroup": 7},
        "volumes": [{"name": "v", "secret": {"secretName": "s", "defaultMode": 256}}]}}"#,
    );
    // Without root, the agent cannot add host processes to the group.
    for (has_images, is_root, expected) in [
        (true, false, (Some(7), 0o440)),
        (false, true, (Some(7), 0o440)),
        (false, false, (None, 0o400)),
    ] {
        let node = NodeFacts {
            has_images,
            is_root,
            ..knowing()
        };
        let volumes = files(&pod, &node).unwrap();
        assert_eq!((volumes[0].group, volumes[0].files["password"].mode), expected);
    }
}

#[test]
fn config_maps_and_secrets_become_files() {
    let cases = [
        (
            r#""configMap": {"name": "m"}"#,
            "a:644=1, b:644=2, c:644=\u{0}\u{fffd}",
        ),
        (
            r#""configMap": {"name": "m", "defaultMode": 256, "items": [{"key": "a", "path": "x/y"}, {"key": "b", "path": "z", "mode": 420}]}"#,
            "x/y:400=1, z:644=2",
        ),
        (r#""secret": {"secretName": "s"}"#, "password:644=x"),
        (r#""secret": {"secretName": "none", "optional": true}"#, ""),
        (
            r#""configMap": {"name": "m", "optional": true, "items": [{"key": "none", "path": "x"}]}"#,
            "",
        ),
        (r#""emptyDir": {}"#, ""),
    ];
    for (source, expected) in cases {
        assert_eq!(check(source).as_deref(), Ok(expected), "{source}");
    }
}

#[test]
fn what_is_missing_and_not_optional_is_named() {
    let cases = [
        (
            r#""configMap": {"name": "none"}"#,
            "there is no ConfigMap \"none\"",
        ),
        (r#""secret": {"secretName": "m"}"#, "there is no Secret \"m\""),
        (
            r#""configMap": {"name": "m", "items": [{"key": "none", "path": "x"}]}"#,
            "ConfigMap \"m\" has no key \"none\"",
        ),
        (
            r#""downwardAPI": {"items": [{"path": "x", "fieldRef": {"fieldPath": "spec.none"}}]}"#,
            "\"spec.none\" is not a field",
        ),
    ];
    for (source, expected) in cases {
        let problem = check(source).unwrap_err();
        assert!(
            problem.starts_with("volume \"v\"") && problem.contains(expected),
            "{problem}"
        );
    }
}

#[test]
fn fields_of_the_pod_become_files_and_everything_can_be_projected_into_one_volume() {
    let items = r#""items": [{"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}},
        {"path": "name", "mode": 256, "fieldRef": {"fieldPath": "metadata.name"}},
        {"path": "memory", "resourceFieldRef": {"containerName": "a", "resource": "limits.memory", "divisor": "1Mi"}}]"#;
    let fields = "labels:644=x=\"1\"\ny=\"a \\\"b\\\"\", memory:644=64, name:400=p";
    assert_eq!(
        check(&format!(r#""downwardAPI": {{{items}}}"#)).as_deref(),
        Ok(fields)
    );
    let projected = format!(
        r#""projected": {{"sources": [{{"downwardAPI": {{{items}}}}}, {{"secret": {{"name": "s"}}}},
            {{"configMap": {{"name": "m", "items": [{{"key": "a", "path": "a"}}]}}}}]}}"#
    );
    assert_eq!(
        check(&projected),
        Ok(format!("a:644=1, {fields}, password:644=x"))
    );
}

/// Older versions knew no tokens, and pods with such volumes started.
#[test]
fn a_token_that_does_not_exist_keeps_no_pod_from_starting() {
    let token = |audience: &str| {
        format!(
            r#""projected": {{"sources": [{{"serviceAccountToken": {{"audience": "{audience}", "expirationSeconds": 600, "path": "a"}}}}]}}"#
        )
    };
    assert_eq!(check(&token("vault")).as_deref(), Ok("a:644=t"));
    assert_eq!(check(&token("other")).as_deref(), Ok(""));
}

#[test]
fn a_token_belongs_to_the_only_user_of_its_pod() {
    let check = |of_pod: &str, of_second: &str, node: &NodeFacts| {
        let pod = pod(&format!(
            r#"{{"metadata": {{"uid": "u"}}, "spec": {{"securityContext": {{{of_pod}}},
            "containers": [{{"name": "a"}}, {{"name": "b", "securityContext": {{{of_second}}}}}],
            "volumes": [{{"name": "v", "projected": {{"sources": [
                {{"serviceAccountToken": {{"audience": "vault", "expirationSeconds": 600, "path": "t"}}}}]}}}}]}}}}"#
        ));
        let owner = files(&pod, node).unwrap()[0].files["t"].owner;
        owner.map(|owner| (owner.user, owner.mode))
    };
    let [root, user, other] = [0, 7, 8].map(|id| format!(r#""runAsUser": {id}"#));
    let mut node = knowing();
    assert_eq!(check(&user, "", &node), Some((7, 0o600)));
    assert_eq!(check(&user, &other, &node), None);
    assert_eq!(check("", &user, &node), None);
    assert_eq!(check(&root, "", &node), None);
    node.has_images = true;
    assert_eq!(check(&user, "", &node), Some((7, 0o644)));
    node.is_root = false;
    assert_eq!(check(&user, "", &node), None);
}

fn mounted(mount: &str) -> Result<Vec<Mount>, String> {
    let pod = pod(&format!(
        r#"{{"metadata": {{"name": "p", "namespace": "n"}}, "spec": {{"containers": [{{"name": "a", "volumeMounts": [{mount}]}}],
            "volumes": [{{"name": "empty", "emptyDir": {{"medium": "Memory", "sizeLimit": "1Mi"}}}},
            {{"name": "host", "hostPath": {{"path": "/h", "type": "File"}}}}, {{"name": "map", "configMap": {{"name": "m"}}}},
            {{"name": "gluster", "glusterfs": {{"endpoints": "e", "path": "/"}}}}]}}}}"#
    ));
    let container = &pod.spec.as_ref().unwrap().containers[0];
    let values = BTreeMap::from([
        ("X".to_owned(), "x".into()),
        ("UP".to_owned(), "../y".into()),
        ("EMPTY".to_owned(), OsString::new()),
    ]);
    mounts(&pod, container, &values, &node()).map_err(|refusal| refusal.message)
}

#[test]
fn a_container_sees_its_volumes_the_outer_ones_first() {
    let found = mounted(
        r#"{"name": "host", "mountPath": "/a/b", "readOnly": true}, {"name": "map", "mountPath": "/c", "subPathExpr": "$(X)/1"},
            {"name": "empty", "mountPath": "/a", "subPath": "s"}"#,
    );
    let expected = [
        Mount {
            path: "/a".to_owned(),
            source: MountSource::Volume {
                name: "empty".to_owned(),
                memory: true,
                size_limit: Some(1 << 20),
                group: None,
            },
            sub_path: "s".to_owned(),
            read_only: false,
            propagation: Propagation::Private,
        },
        Mount {
            path: "/a/b".to_owned(),
            source: MountSource::Host {
                path: "/h".to_owned(),
                kind: HostPathKind::File,
            },
            sub_path: String::new(),
            read_only: true,
            propagation: Propagation::Private,
        },
        Mount {
            path: "/c".to_owned(),
            source: MountSource::Volume {
                name: "map".to_owned(),
                memory: false,
                size_limit: None,
                group: None,
            },
            sub_path: "x/1".to_owned(),
            read_only: true,
            propagation: Propagation::Private,
        },
    ];
    assert_eq!(found.as_deref(), Ok(expected.as_slice()));
}

#[test]
fn what_cannot_be_mounted_is_named() {
    for (mount, expected) in [
        (
            r#"{"name": "none", "mountPath": "/a"}"#,
            "the pod has no volume \"none\"",
        ),
        (
            r#"{"name": "gluster", "mountPath": "/a"}"#,
            "a type that this node does not have",
        ),
        (
            r#"{"name": "map", "mountPath": "/a", "subPathExpr": "$(NONE)"}"#,
            "a variable that is not set",
        ),
        (
            r#"{"name": "map", "mountPath": "/a", "subPathExpr": "$(EMPTY)"}"#,
            "a variable that is not set",
        ),
        (
            r#"{"name": "map", "mountPath": "/a", "subPathExpr": "$(UP)"}"#,
            "leads out of the volume",
        ),
    ] {
        let problem = mounted(mount).unwrap_err();
        assert!(problem.contains("/a") && problem.contains(expected), "{problem}");
    }
}

#[test]
fn one_value_does_not_become_files_without_end() {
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
    let problem = |count| {
        let volumes = vec![r#"{"name": "v", "configMap": {"name": "m"}}"#; count].join(", ");
        let pod = pod(&format!(
            r#"{{"metadata": {{"namespace": "n"}}, "spec": {{"volumes": [{volumes}]}}}}"#
        ));
        files(&pod, &node).err().map(|refusal| refusal.message)
    };
    assert_eq!(problem(250), None);
    assert!(problem(260).unwrap().contains("take more than"));
}
