//! What an agent hears of ConfigMaps and Secrets, and of the tokens for its pods.

use bosun_proto::node::PodTokens;
use http::StatusCode;

use super::*;
use crate::{invitations, tokens};

/// The names of the ConfigMaps, the Secrets and what is missing in the next event, which must be about settings.
async fn settings(agent: &mut Agent<'_>) -> [Vec<String>; 3] {
    let Event::Settings(settings) = agent.event().await else {
        panic!("no settings");
    };
    let config_maps = settings.config_maps.iter().map(|it| it.metadata().name.clone());
    let secrets = settings.secrets.iter().map(|it| it.metadata().name.clone());
    let missing = settings.missing.iter().map(|it| it.name.clone());
    [config_maps.collect(), secrets.collect(), missing.collect()]
}

#[tokio::test]
async fn an_agent_hears_of_the_settings_that_its_pods_name_and_of_no_others() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let config_map = |name: &str, value: &str| {
        let metadata = json!({"name": name, "namespace": "default"});
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": value}})
    };
    server.create(config_map("named", "1")).await;
    server.create(config_map("other", "1")).await;
    let mut manifest = crate::server::idle_pod("x");
    manifest["spec"]["schedulerName"] = json!("default-scheduler");
    manifest["spec"]["containers"][0]["envFrom"] = json!([{"configMapRef": {"name": "named"}}]);
    manifest["spec"]["volumes"] = json!([{"name": "v", "secret": {"secretName": "hidden"}}]);
    server.create(manifest).await;
    let none = Vec::<String>::new;
    assert_eq!(
        settings(&mut agent).await,
        [vec!["named".into()], none(), vec!["hidden".into()]]
    );
    agent.pod().await;

    for name in ["other", "named"] {
        let changed = object(config_map(name, "2"));
        soon(server.client.update(&changed, false))
            .await
            .expect("changed");
    }
    assert_eq!(settings(&mut agent).await, [vec!["named".into()], none(), none()]);
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "hidden", "namespace": "default"}});
    let secret = server.create(secret).await;
    assert_eq!(
        settings(&mut agent).await,
        [none(), vec!["hidden".into()], none()]
    );
    soon(server.client.delete(&secret.key(), DeleteOptions::default()))
        .await
        .expect("deleted");
    assert_eq!(
        settings(&mut agent).await,
        [none(), none(), vec!["hidden".into()]]
    );
    server.stop().await;
}

#[tokio::test]
async fn an_agent_gets_the_tokens_of_a_pod_as_soon_as_its_service_account_exists() {
    let server = invitations::server().await;
    let (mut agent, _) = Agent::start(&server).await;
    let mut manifest = crate::server::idle_pod("x");
    manifest["spec"]["schedulerName"] = json!("default-scheduler");
    manifest["spec"]["serviceAccountName"] = json!("robot");
    let source = json!({"serviceAccountToken": {"path": "token"}});
    manifest["spec"]["volumes"] = json!([{"name": "v", "projected": {"sources": [source]}}]);
    server.create(manifest).await;
    let before = pod_tokens(&mut agent).await;
    assert!(before.api_access.unwrap_or_default().awaits_account);
    let pod = agent.pod().await;
    let account = json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "robot", "namespace": "default"},
    });
    server.create(account).await;
    let of_pod = pod_tokens(&mut agent).await;
    assert_eq!(of_pod.pod_uid, pod.metadata().uid);
    let api_access = of_pod.api_access.unwrap_or_default();
    assert!(api_access.authority_certificate.contains("BEGIN CERTIFICATE"));
    // Programs that read the file only once must not be locked out after an hour.
    assert_eq!(tokens::seconds_valid(&api_access.token), Some(365 * 24 * 3_600));
    assert_eq!(tokens::seconds_valid(&of_pod.tokens[0].token), Some(3_600));
    for token in [&of_pod.tokens[0].token, &api_access.token] {
        assert_eq!(tokens::status(server.http(), token).await, StatusCode::OK);
    }
    server.stop().await;
}

#[test]
fn certificates_have_the_name_by_which_pods_find_the_agent() {
    assert_eq!(bosun_runtime::API_HOST, bosun_identity::COMMON_SERVER_NAME);
}

/// The tokens of the only pod, which have to come next.
async fn pod_tokens(agent: &mut Agent<'_>) -> PodTokens {
    let Event::Settings(mut settings) = agent.event().await else {
        panic!("no tokens");
    };
    settings.pod_tokens.remove(0)
}
