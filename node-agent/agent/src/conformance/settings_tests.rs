//! ConfigMap and Secrets: as variables and as files, while they change.

use bosun_proto::core_v1::Secret;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{MissingSettings, Settings};

use crate::whole_agent::Rig;
use crate::whole_agent::pods::{config_map, main, named, open, shell, with};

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
