//! Custom objects over gRPC: how calls name them, and which roles count.

use bosun_client::{Client, Query, in_version};
use bosun_proto::custom_v1::CustomObject;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Object, Resource};
use serde_json::{Value, json};

use crate::invitations;
use crate::server::{TestServer, object, soon};

fn manifest(kind: &str, name: &str) -> Value {
    json!({"apiVersion": "example.com/v1", "kind": kind, "metadata": {"name": name, "namespace": "default"}})
}

/// Defines a kind with two versions, and creates its object `a`.
async fn define(server: &TestServer, kind: &str, scope: &str) -> Object {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"openAPIV3Schema": {"type": "object"}});
    let versions = ["v1", "v2"]
        .map(|name| json!({"name": name, "served": true, "storage": name == "v1", "schema": schema}));
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.example.com")},
        "spec": {"group": "example.com", "scope": scope, "names": {"kind": kind, "plural": plural}, "versions": versions},
    });
    server.create(definition).await;
    server.create(manifest(kind, "a")).await
}

#[tokio::test]
async fn calls_name_a_kind_and_may_name_its_version() {
    let server = TestServer::start().await;
    let client = &server.client;
    define(&server, "Other", "Cluster").await;
    let key = define(&server, "Widget", "Cluster").await.key();
    assert_eq!(key, Key::custom("example.com", "Widget", "", "a"));
    for (asked, expected) in [
        (key.clone(), "example.com/v2"),
        (in_version(&key, "v1"), "example.com/v1"),
    ] {
        let found = soon(client.get(&asked)).await.expect("it exists");
        assert_eq!(found.api_version(), expected);
        assert_eq!(
            soon(client.list(&Query::of(&asked))).await.expect("a list").items,
            [found]
        );
    }
    let unserved = soon(client.get(&in_version(&key, "v3"))).await;
    assert!(unserved.expect_err("no such version").is_unknown_kind());
    let unnamed = soon(client.list(&Query::new(Kind::CustomObject, ""))).await;
    assert_eq!(unnamed.expect_err("no kind").reason(), Some("BadRequest"));
    for content in ["{", r#"{"unknown": 1}"#] {
        let mut malformed = object(manifest("Widget", "b"));
        CustomObject::from_object_mut(&mut malformed)
            .expect("a custom object")
            .content = content.into();
        let refused = soon(client.create(&malformed, false)).await;
        assert_eq!(refused.expect_err(content).reason(), Some("BadRequest"));
    }

    let all = Query::custom("example.com/v2", "Widget", "");
    let deleted = soon(client.delete_part(&all, &DeleteOptions::default(), None)).await;
    let deleted = deleted.expect("a page").items.into_iter();
    assert_eq!(deleted.map(|item| item.key).collect::<Vec<_>>(), [key]);
    server.stop().await;
}

#[tokio::test]
async fn roles_go_by_the_plural_and_the_scope_of_the_definition() {
    let server = invitations::server().await;
    let alice = invitations::person(&server, "alice").await;
    let alice = Client::new(&alice, server.client.addresses()).expect("an address");
    let rule =
        json!({"apiGroups": ["*"], "resources": ["widgets", "globals", "customobjects"], "verbs": ["*"]});
    for mut granted in [
        json!({"kind": "Role", "rules": [rule]}),
        json!({"kind": "RoleBinding", "roleRef": {"kind": "Role", "name": "a"}, "subjects": [{"kind": "User", "name": "alice"}]}),
    ] {
        granted["apiVersion"] = "rbac.authorization.k8s.io/v1".into();
        granted["metadata"] = json!({"name": "a"});
        server.create(granted).await;
    }
    for (kind, scope, expected) in [
        ("Widget", "Namespaced", None),
        ("Other", "Namespaced", Some("Forbidden")),
        ("Global", "Cluster", Some("Forbidden")),
    ] {
        define(&server, kind, scope).await;
        let key = Key::custom("example.com", kind, "default", "a");
        for error in [
            soon(alice.get(&key)).await.err(),
            soon(alice.list(&Query::of(&key))).await.err(),
            soon(alice.create(&object(manifest(kind, "b")), false))
                .await
                .err(),
        ] {
            assert_eq!(
                error.as_ref().map(|error| error.reason().unwrap_or_default()),
                expected,
                "{kind}: {error:?}"
            );
        }
    }
    assert_eq!(
        soon(alice.custom_kinds("")).await.expect("everybody may").len(),
        3
    );
    server.stop().await;
}
