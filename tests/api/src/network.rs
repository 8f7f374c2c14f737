//! The kinds of the network through a server. Tests with "should" in their names are those of Kubernetes (docs/reference/conformance.md).

use std::collections::BTreeSet;

use bosun_client::{Query, Step};
use bosun_proto::{Key, Kind};
use futures::future::join_all;
use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::conformance::{count, delete, delete_collection, patch};
use crate::http::Lines;
use crate::server::{TestServer, object, soon};

fn manifest(kind: Kind, name: &str, mut content: Value) -> Value {
    content["apiVersion"] = kind.api_version().into();
    content["kind"] = kind.info().kind.into();
    content["metadata"] = json!({"name": name, "labels": {"e2e": "x"}});
    content
}

/// Discovery, create, get, list, watch, patch, update, the status, delete, and the deletion of a collection.
async fn check_operations(kind: Kind, content: Value) {
    let (server, info) = (TestServer::start().await, kind.info());
    let http = server.http();
    let root = if info.group.is_empty() { "api" } else { "apis" };
    let group = format!("/{root}/{}", kind.api_version());
    assert!(
        http.get(&format!("/{root}"))
            .await
            .text
            .contains(kind.api_version())
    );
    assert!(http.get(&group).await.text.contains(info.plural));
    let scope = if info.namespaced {
        "/namespaces/default"
    } else {
        ""
    };
    let collection = format!("{group}{scope}/{}", info.plural);

    let created =
        join_all(["a", "b", "c"].map(|name| server.create(manifest(kind, name, content.clone())))).await;
    let query = Query::new(kind, "").labels("e2e=x");
    assert_eq!(count(&server, &query).await, 3);
    let watched = format!("{collection}?watch=1&fieldSelector=metadata.name%3Da");
    let mut watch = Lines::watch(http, &watched, "*/*").await;
    assert_eq!(watch.told().await.0, "ADDED");

    let path = format!("{collection}/a");
    patch(
        &server,
        &created[0],
        json!({"metadata": {"annotations": {"a": "1"}}}),
    )
    .await;
    let mut stored = http.get(&path).await.json();
    stored["metadata"]["annotations"]["b"] = "2".into();
    let mut stored = http.put_json(Method::PUT, &path, &stored).await.json();
    assert_eq!(stored["metadata"]["annotations"], json!({"a": "1", "b": "2"}));
    if info.has_status {
        let path = format!("{path}/status");
        stored["status"] = json!({"loadBalancer": {"ingress": [{"hostname": "a.example"}]}});
        assert_eq!(
            http.put_json(Method::PUT, &path, &stored).await.code,
            StatusCode::OK
        );
        assert_eq!(http.get(&path).await.json()["status"], stored["status"]);
    }
    delete(&server, &created[0]).await;
    for _ in 0..2 + usize::from(info.has_status) {
        assert_eq!(watch.told().await.0, "MODIFIED");
    }
    assert_eq!(watch.told().await.0, "DELETED");
    assert_eq!(delete_collection(&server, &query).await, 2);
    assert_eq!(count(&server, &query).await, 0);
    server.stop().await;
}

#[tokio::test]
async fn should_support_creating_endpoint_slice_api_operations() {
    check_operations(Kind::EndpointSlice, json!({"addressType": "IPv4"})).await;
}

#[tokio::test]
async fn should_test_the_lifecycle_of_an_endpoint() {
    check_operations(
        Kind::Endpoints,
        json!({"subsets": [{"addresses": [{"ip": "192.0.2.1"}]}]}),
    )
    .await;
}

#[tokio::test]
async fn should_support_creating_ingress_api_operations() {
    check_operations(Kind::Ingress, json!({"spec": {"rules": [{"host": "a.example"}]}})).await;
}

#[tokio::test]
async fn should_support_creating_ingress_class_api_operations() {
    check_operations(
        Kind::IngressClass,
        json!({"spec": {"controller": "example.com/c"}}),
    )
    .await;
}

#[tokio::test]
async fn should_delete_a_collection_of_services() {
    check_operations(
        Kind::Service,
        json!({"spec": {"type": "LoadBalancer", "loadBalancerClass": "a.b/c", "ports": [{"port": 80}]}}),
    )
    .await;
}

#[tokio::test]
async fn should_find_a_service_from_listing_all_namespaces() {
    let server = TestServer::start().await;
    let list = server.http().get("/api/v1/services").await.json();
    assert_eq!(list["items"][0]["metadata"]["name"], "kubernetes");
    server.stop().await;
}

#[tokio::test]
async fn should_provide_secure_master_service() {
    let server = TestServer::start().await;
    let service = soon(
        server
            .client
            .get(&Key::new(Kind::Service, "default", "kubernetes")),
    )
    .await
    .unwrap();
    assert_eq!(service.to_json()["spec"]["clusterIP"], "10.96.0.1");
    assert_eq!(service.to_json()["spec"]["ports"][0]["port"], 443);
    // It comes back.
    delete(&server, &service).await;
    let mut services = server.client.follow(Query::new(Kind::Service, "default"));
    while !matches!(soon(services.next()).await, Ok(Step::Change(_))) {}
    server.stop().await;
}

#[tokio::test]
async fn concurrent_creates_fill_the_range_without_a_failure_or_a_duplicate() {
    // Without both ends, the API and the name server.
    const FREE: usize = 256 - 4;
    let server = TestServer::start_with(|config| config.ranges.services = "10.7.0.0/24".parse().ok()).await;
    let content = json!({"spec": {"type": "NodePort", "ports": [{"port": 80}]}});
    let service = |number| manifest(Kind::Service, &format!("s{number}"), content.clone());
    let created = join_all((0..FREE).map(|number| server.create(service(number)))).await;
    for path in ["/spec/clusterIP", "/spec/ports/0/nodePort"] {
        let values = created
            .iter()
            .map(|service| service.to_json().pointer(path).unwrap().to_string());
        assert_eq!(values.collect::<BTreeSet<_>>().len(), FREE, "{path}");
    }
    let refusal = soon(server.client.create(&object(service(FREE)), false))
        .await
        .unwrap_err();
    assert!(
        refusal.to_string().contains("10.7.0.0/24, is used up"),
        "{refusal}"
    );
    server.stop().await;
}

#[tokio::test]
async fn the_default_ingress_class_is_the_newest_and_within_a_second_the_first_by_name() {
    let server = TestServer::start().await;
    let mut seconds = BTreeSet::new();
    for name in ["a", "b"] {
        let mut class = manifest(
            Kind::IngressClass,
            name,
            json!({"spec": {"controller": "example.com/c"}}),
        );
        class["metadata"]["annotations"] = json!({"ingressclass.kubernetes.io/is-default-class": "true"});
        seconds.insert(
            server
                .create(class)
                .await
                .metadata()
                .creation_timestamp
                .map(|time| time.seconds),
        );
    }
    let spec = json!({"spec": {"defaultBackend": {"service": {"name": "s", "port": {"number": 80}}}}});
    let path = "/apis/networking.k8s.io/v1/namespaces/default/ingresses";
    let ingress = server
        .http()
        .put_json(Method::POST, path, &manifest(Kind::Ingress, "i", spec))
        .await;
    assert_eq!(
        ingress.json()["spec"]["ingressClassName"],
        if seconds.len() == 1 { "a" } else { "b" }
    );
    server.stop().await;
}
