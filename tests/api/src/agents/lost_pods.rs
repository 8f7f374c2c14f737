//! Pods that finish without their agent: what the agent is told, and what their logs give.

use bosun_client::LogOptions;
use bosun_proto::api::tails_client::TailsClient;
use bosun_proto::api::{KeepTailsRequest, Tail};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Object, Resource, output_gap};
use serde_json::{Value, json};

use super::{Agent, report};
use crate::server::{TestServer, idle_pod, job, object, soon};

/// Sets the status of a pod as a client.
async fn set_status(server: &TestServer, pod: &Object, status: Value) {
    let mut changed = pod.to_json();
    changed["metadata"]["resourceVersion"] = json!("");
    changed["status"] = status;
    soon(server.client.update_status(&object(changed), false))
        .await
        .expect("a valid status");
}

async fn log(server: &TestServer, pod: &str) -> String {
    let opened = soon(server.client.logs(LogOptions::of("default", pod, ""))).await;
    let chunk = soon(opened.expect("a log").next()).await.expect("no error");
    String::from_utf8_lossy(&chunk.expect("a line")).into_owned()
}

#[tokio::test]
async fn an_agent_is_told_to_stop_a_pod_whose_end_is_only_assumed() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    server.create(job("x")).await;
    let pod = agent.pod().await;
    agent.report(vec![report(&pod, None)]).await.expect("taken in");
    let status =
        json!({"phase": "Failed", "containerStatuses": [{"name": "main", "state": {"running": {}}}]});
    set_status(&server, &pod.clone().into(), status).await;
    let state = |pod: Object| pod.to_json()["status"]["containerStatuses"][0]["state"].clone();
    let stored = soon(server.client.get(&pod.key())).await.expect("it stays");
    assert_eq!(state(stored)["terminated"]["exitCode"], 137);
    let told: Pod = agent.pod().await;
    assert!(state(told.clone().into())["running"].is_object());
    let (_, whole) = Agent::start(&server).await;
    assert!(whole.pods.contains(&told));
    server.stop().await;
}

#[tokio::test]
async fn the_log_of_a_finished_pod_is_a_gap_until_its_node_delivers_the_output() {
    let server = TestServer::start().await;
    let container = |state: Value| json!([{"name": "main", "state": state}]);
    for (name, reason, containers) in [
        ("ran", "NodeLost", container(json!({"running": {}}))),
        ("unreported", "NodeLost", json!([])),
        ("ended", "", container(json!({"terminated": {"exitCode": 1}}))),
    ] {
        let mut manifest = idle_pod(name);
        manifest["spec"]["nodeName"] = json!("gone");
        let pod = server.create(manifest).await;
        let status = json!({"phase": "Failed", "reason": reason, "containerStatuses": containers});
        set_status(&server, &pod, status).await;
        assert!(log(&server, name).await.starts_with(output_gap::PREFIX), "{name}");
        let tail = Tail {
            namespace: "default".into(),
            pod: name.into(),
            pod_uid: pod.metadata().uid.clone(),
            container: "main".into(),
            finished_at: pod.metadata().creation_timestamp,
            lines: b"2026-01-01T00:00:00.000000000Z last\n".to_vec().into(),
            ..Tail::default()
        };
        let request = KeepTailsRequest {
            tails: vec![tail],
            local: false,
        };
        soon(TailsClient::new(server.channel.clone()).keep(request))
            .await
            .expect("it is kept");
        assert_eq!(log(&server, name).await, "last\n", "{name}");
    }
    server.stop().await;
}
