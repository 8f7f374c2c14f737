//! ConfigMap and Secrets: as variables and as files, while they change.

use bosun_proto::core_v1::{ConfigMap, Secret};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{MissingSettings, Settings};

use super::super::tests::{Rig, open};
use super::{can_mount, main, shell, until_lines, with};

fn named(name: &str) -> ObjectMeta {
    ObjectMeta {
        namespace: "default".to_owned(),
        name: name.to_owned(),
        ..ObjectMeta::default()
    }
}

fn config_map(value: &str) -> Settings {
    Settings {
        config_maps: vec![ConfigMap {
            metadata: Some(named("m")),
            data: [("key".to_owned(), value.to_owned())].into(),
            ..ConfigMap::default()
        }],
        ..Settings::default()
    }
}

#[tokio::test]
async fn should_be_consumable_via_environment_variable_once_it_is_there() {
    let env = r#", "env": [{"name": "A", "valueFrom": {"configMapKeyRef": {"name": "m", "key": "key"}}}],
        "envFrom": [{"prefix": "S_", "secretRef": {"name": "s"}}]"#;
    let pod = with(
        "Never",
        &format!(r#""containers": [{}]"#, shell("main", "echo $A $S_key", env)),
    );
    let mut rig = Rig::new().await;
    let missing = MissingSettings {
        is_secret: true,
        namespace: "default".to_owned(),
        name: "s".to_owned(),
    };
    let before = Settings {
        missing: vec![missing],
        ..config_map("one")
    };
    rig.send(Event::Settings(before)).await;
    rig.full_set(vec![pod], &[]).await;
    let status = rig.until_it(|status| !status.container_statuses.is_empty()).await;
    let waiting = main(&status).state.clone().unwrap().waiting.unwrap();
    assert_eq!(waiting.reason, "CreateContainerConfigError");
    assert!(
        waiting.message.contains("there is no Secret \"s\""),
        "{}",
        waiting.message
    );
    let secret = Secret {
        metadata: Some(named("s")),
        data: [("key".to_owned(), "secret".into())].into(),
        ..Secret::default()
    };
    rig.send(Event::Settings(Settings {
        secrets: vec![secret],
        ..Settings::default()
    }))
    .await;
    rig.until_it(|status| status.phase == "Succeeded").await;
    assert_eq!(rig.logs(open("p")).await, "one secret\n");
}

#[tokio::test]
async fn updates_should_be_reflected_in_volume() {
    if !can_mount() {
        return;
    }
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
