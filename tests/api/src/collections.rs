//! Deleting what a selection finds, and taking the last finalizer out of a namespace.

use std::collections::BTreeSet;

use bosun_client::{DeletedItem, Query};
use bosun_proto::Kind;
use bosun_proto::meta_v1::DeleteOptions;
use serde_json::{Value, json};

use crate::server::{TestServer, idle_pod, namespace, object, soon};

/// More than one request deletes.
const MANY: usize = 600;

/// Deletes all that a query finds.
async fn delete(server: &TestServer, query: &Query, options: DeleteOptions) -> (usize, Vec<DeletedItem>) {
    let (mut parts, mut items, mut token) = (0, Vec::new(), None);
    loop {
        let part = soon(server.client.delete_part(query, &options, token.as_deref())).await;
        let part = part.expect("a part");
        parts += 1;
        items.extend(part.items);
        token = part.next;
        if token.is_none() {
            return (parts, items);
        }
    }
}

fn pod(name: &str, tier: &str) -> Value {
    let mut pod = idle_pod(name);
    pod["metadata"]["labels"] = json!({"tier": tier});
    pod
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collection_goes_part_by_part_and_the_rest_stays() {
    let server = TestServer::start().await;
    let writes = (0..MANY).map(|number| {
        let (client, pod) = (server.client.clone(), object(pod(&format!("p{number}"), "back")));
        tokio::spawn(async move { client.create(&pod, false).await })
    });
    for write in writes.collect::<Vec<_>>() {
        soon(write).await.expect("no panic").expect("stored");
    }
    server.create(pod("stays", "front")).await;
    let query = Query::new(Kind::Pod, "default").labels("tier=back");
    let only_asked = DeleteOptions {
        dry_run: vec!["All".into()],
        ..DeleteOptions::default()
    };
    let (_, items) = delete(&server, &query, only_asked).await;
    assert_eq!(items.len(), MANY);
    let (parts, items) = delete(&server, &query, DeleteOptions::default()).await;
    assert_eq!(parts, 2);
    let gone: BTreeSet<_> = items
        .iter()
        .filter(|item| matches!(item.gone, Ok(true)))
        .map(|item| item.key.name.clone())
        .collect();
    assert_eq!(gone.len(), MANY, "a pod without a node goes at once");
    let left = soon(server.client.list(&Query::new(Kind::Pod, "")))
        .await
        .expect("a list");
    assert_eq!(left.items.len(), 1);
    assert_eq!(left.items[0].metadata().name, "stays");
    server.stop().await;
}

#[tokio::test]
async fn one_that_may_not_be_deleted_does_not_keep_the_others() {
    let server = TestServer::start().await;
    server.create(namespace("x", json!({}))).await;
    let (_, items) = delete(
        &server,
        &Query::new(Kind::Namespace, ""),
        DeleteOptions::default(),
    )
    .await;
    let refused: Vec<_> = items
        .iter()
        .filter_map(|item| {
            item.gone
                .as_ref()
                .err()
                .map(|error| (&*item.key.name, error.reason()))
        })
        .collect();
    let forbidden = Some("Forbidden");
    let expected = ["default", "kube-public", "kube-system"].map(|name| (name, forbidden));
    assert_eq!(refused, expected);
    assert_eq!(items.len(), 5);
    server.stop().await;
}

#[tokio::test]
async fn a_finalizer_of_a_namespace_is_put_in_and_taken_out_by_its_own_verb() {
    let server = TestServer::start().await;
    let mut stored = server.create(namespace("x", json!({}))).await.to_json();
    let finalizers = |object: &Value| object["spec"]["finalizers"].clone();
    for wanted in [json!(["kubernetes", "example.com/hold"]), json!(["kubernetes"])] {
        stored["spec"]["finalizers"] = wanted.clone();
        stored["metadata"]["resourceVersion"] = json!("");
        stored["metadata"]["labels"] = json!({"not": "taken over"});
        let answer = soon(server.client.finalize(&object(stored))).await;
        stored = answer.expect("it is finalized").object.to_json();
        assert_eq!(finalizers(&stored), wanted);
        assert_eq!(stored["metadata"]["labels"]["not"], json!(null));
    }
    let pod = object(idle_pod("p"));
    let error = soon(server.client.finalize(&pod))
        .await
        .expect_err("no namespace");
    assert_eq!(error.reason(), Some("NotFound"));
    let stored = server.create(idle_pod("p")).await;
    let error = soon(server.client.finalize(&stored))
        .await
        .expect_err("no namespace");
    assert!(error.to_string().contains("metadata.finalizers"), "{error}");
    server.stop().await;
}
