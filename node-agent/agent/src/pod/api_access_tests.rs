//! What programs in pods find.

use bosun_proto::core_v1::PodStatus;
use bosun_proto::node::{self as wire, PodTokens, Settings};

use super::super::testing::{container, life, node};
use super::*;

const ACCOUNT: &str = r#", "serviceAccountName": "robot""#;

fn granted() -> wire::ApiAccess {
    wire::ApiAccess {
        token: "t".to_owned(),
        authority_certificate: "c".to_owned(),
        ..wire::ApiAccess::default()
    }
}

/// Tells a node about the access of the pod `u`.
fn tell(node: &mut NodeFacts, api_access: wire::ApiAccess) {
    node.settings.update(Settings {
        pod_tokens: vec![PodTokens {
            pod_uid: "u".to_owned(),
            tokens: Vec::new(),
            api_access: Some(api_access),
        }],
        ..Settings::default()
    });
}

#[test]
fn programs_find_the_api_where_their_libraries_look_for_it() {
    let mut pod = life("Never", &[], &[container("a")], ACCOUNT).record.pod;
    let spec = pod.spec.clone().unwrap().containers.remove(0);
    let mut found = |has_images, mounts_volumes, address: &str| {
        let mut node = NodeFacts {
            has_images,
            mounts_volumes,
            ..node()
        };
        tell(&mut node, granted());
        pod.status = Some(PodStatus {
            pod_ip: address.to_owned(),
            ..PodStatus::default()
        });
        let variables = variables(&pod, &spec, &node).into_iter();
        let variables = variables.map(|(name, value)| format!("{name}={}", value.display()));
        let mount = mount(&pod, &spec, &node).map(|mount| mount.path);
        let files = files(&pod, &node).unwrap().files;
        assert_eq!(files["token"].data, "t");
        assert_eq!(files["ca.crt"].data, "c");
        assert_eq!(files["namespace"].data, "n");
        (variables.collect::<Vec<_>>().join(" "), mount)
    };
    let directory = Some("/var/run/secrets/kubernetes.io/serviceaccount".to_owned());
    for (has_images, mounts_volumes, address, variables, mount) in [
        (
            false,
            true,
            "",
            "KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=7690 KUBERNETES_SERVICE_PORT_HTTPS=7690 \
             KUBECONFIG=/var/run/secrets/kubernetes.io/serviceaccount/kubeconfig",
            directory.clone(),
        ),
        (
            false,
            false,
            "",
            "KUBECONFIG=/data/volumes/u/bosun.api/kubeconfig",
            None,
        ),
        (
            true,
            true,
            "172.17.0.2",
            "KUBERNETES_SERVICE_HOST=bosun.internal KUBERNETES_SERVICE_PORT=7690 KUBERNETES_SERVICE_PORT_HTTPS=7690",
            directory.clone(),
        ),
        (
            true,
            true,
            "",
            "KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=7690 KUBERNETES_SERVICE_PORT_HTTPS=7690",
            directory.clone(),
        ),
    ] {
        assert_eq!(
            found(has_images, mounts_volumes, address),
            (variables.to_owned(), mount)
        );
    }
}

#[test]
fn a_pod_waits_a_few_seconds_for_its_service_account() {
    let missing = wire::ApiAccess {
        awaits_account: true,
        ..wire::ApiAccess::default()
    };
    for (created, expected) in [(true, "files bosun.api, start a/0"), (false, "")] {
        let mut life = life("Never", &[], &[container("a")], ACCOUNT);
        tell(&mut life.node, missing.clone());
        assert_eq!(life.step(), "");
        if created {
            tell(&mut life.node, granted());
        }
        assert_eq!(life.at(4).step(), expected);
        if !created {
            assert_eq!(life.at(5).step(), "start a/0");
        }
    }
}

#[test]
fn an_event_says_why_there_is_no_token() {
    let refused = wire::ApiAccess {
        obstacle: "no keyring".to_owned(),
        ..wire::ApiAccess::default()
    };
    let mut life = life("Never", &[], &[container("a"), container("b")], ACCOUNT);
    tell(&mut life.node, refused);
    assert_eq!(life.step(), "start a/0");
    assert_eq!(life.started("a"), "start b/0");
    assert_eq!(life.notes, ["NoApiAccess: no keyring"]);
}

#[test]
fn a_running_container_gets_its_token_when_the_service_account_comes() {
    let awaited = wire::ApiAccess {
        awaits_account: true,
        ..wire::ApiAccess::default()
    };
    for (told, has_variables) in [(Some(awaited), true), (None, false)] {
        let mut life = life("Never", &[], &[container("a")], ACCOUNT);
        if let Some(told) = told {
            tell(&mut life.node, told);
        }
        let pod = life.record.pod.clone();
        let spec = &pod.spec.as_ref().unwrap().containers[0];
        assert_eq!(!variables(&pod, spec, &life.node).is_empty(), has_variables);
        let mounted = mount(&pod, spec, &life.node);
        assert!(mounted.is_some());
        assert_eq!(life.at(5).step(), "start a/0");
        tell(&mut life.node, granted());
        life.record.files_due = true;
        assert_eq!(life.step(), "files bosun.api");
        assert_eq!(mount(&pod, spec, &life.node), mounted);
    }
}
