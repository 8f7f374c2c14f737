//! Which port of a Service `/proxy` chooses. The system tests of kubectl reach a real pod.

use serde_json::json;

use crate::server::TestServer;

#[tokio::test]
async fn the_port_of_a_service_may_be_left_out_only_if_it_has_no_other() {
    let server = TestServer::start().await;
    let ports = [json!({"name": "a", "port": 80}), json!({"name": "b", "port": 81})];
    for (name, ports) in [("one", &ports[..1]), ("two", &ports[..])] {
        server.create(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"ports": ports}})).await;
    }
    for (name, expected) in [
        ("one", "no endpoints available"),
        ("one:81", "has no port"),
        ("two", "has no port"),
        ("two:b", "no endpoints available"),
        ("https:two:81", "no endpoints available"),
        ("ftp:two:81", "is none of"),
        ("absent", "not found"),
    ] {
        let path = format!("/api/v1/namespaces/default/services/{name}/proxy/");
        let message = server.http().get(&path).await.json()["message"].to_string();
        assert!(message.contains(expected), "{name}: {message}");
    }
    server.stop().await;
}
