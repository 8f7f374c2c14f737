//! Two custom kinds. A Counter counts up under a rule that forbids counting down. The definition of Drafts is deleted while Drafts
//! are being created, and is then created again.

use bosun_client::{Client, PatchKind, Query};
use bosun_proto::Object;
use bosun_proto::meta_v1::{DeleteOptions, Preconditions};
use futures::future::join_all;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::manifests::{WORD, object};
use super::operator::{ANSWER_MAX, LOOK, Operator};
use crate::world::elapsed;

const API_VERSION: &str = "example.com/v1";
const NAMESPACE: &str = "custom";
/// The name of a ConfigMap that a Draft owns, and that has to go with it.
pub(super) const DEPENDENT: &str = "of-a-draft";

pub(super) fn counters() -> Query {
    Query::custom(API_VERSION, "Counter", "")
}

pub(super) async fn use_custom_resources(operator: &Operator) {
    operator.create_namespace(NAMESPACE).await;
    tokio::join!(count(operator), redefine(operator));
}

async fn count(operator: &Operator) {
    operator.create(&definition("Counter")).await;
    let key = &operator.create(&custom("Counter", "counter")).await.key();
    let (end, mut count) = (operator.shape().faults_end, 0_u64);
    while elapsed() < end {
        count += 2;
        // The lower count races with the higher one, and may only be stored before it.
        let [lower, higher] = [count - 1, count].map(|count| json!({"count": count}));
        let client = operator.client(1);
        let racing = timeout(ANSWER_MAX, client.patch(key, PatchKind::Merge, &lower, false));
        drop(tokio::join!(Box::pin(racing), operator.merge(key, &higher)));
        sleep((end / 8).min(end.saturating_sub(elapsed()))).await;
    }
    operator.evidence.notes().counted = Some(count);
}

async fn redefine(operator: &Operator) {
    let (definition, dice) = (definition("Draft"), &operator.dice("drafts"));
    let (key, first) = (&definition.key(), operator.create(&definition).await);
    let owner = operator.create(&custom("Draft", "owner")).await;
    let owners =
        json!([{"apiVersion": API_VERSION, "kind": "Draft", "name": "owner", "uid": owner.metadata().uid}]);
    let metadata = json!({"name": DEPENDENT, "namespace": NAMESPACE, "ownerReferences": owners});
    operator
        .create(&object(
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}),
        ))
        .await;
    sleep(dice.up_to(operator.shape().faults_end.saturating_sub(elapsed()))).await;

    let racing = (0..3).map(|turn| async move {
        let (client, draft) = (operator.client(turn), custom("Draft", &format!("late-{turn}")));
        sleep(dice.milliseconds(0..=60)).await;
        drop(timeout(ANSWER_MAX, Box::pin(client.create(&draft, false))).await);
    });
    // A delayed request must not delete the second definition.
    let options = &DeleteOptions {
        preconditions: Some(Preconditions {
            uid: Some(first.metadata().uid.clone()),
            resource_version: None,
        }),
        ..DeleteOptions::default()
    };
    let is_gone = |client: Client| async move {
        match client.delete(key, options.clone()).await {
            Err(error) if matches!(error.reason(), Some("NotFound" | "Conflict")) => Ok(true),
            answer => answer.map(|_| false),
        }
    };
    tokio::join!(join_all(racing), async {
        while !operator.until_done(is_gone).await {
            sleep(LOOK).await;
        }
    });

    let second = operator.create(&definition).await;
    let query = &Query::custom(API_VERSION, "Draft", "");
    let drafts = operator
        .until_done(|client| async move { client.list(query).await })
        .await;
    let version = |object: &Object| object.metadata().resource_version.parse::<u64>().ok();
    let older = drafts
        .items
        .iter()
        .find(|draft| version(draft) < version(&second));
    operator.evidence.notes().outlived_definition = older.map(Object::key);
}

fn definition(kind: &str) -> Object {
    let plural = format!("{}s", kind.to_lowercase());
    let count =
        json!({"type": "integer", "default": 0, "x-kubernetes-validations": [{"rule": "self >= oldSelf"}]});
    let schema = json!({"type": "object", "properties": {"count": count, "word": {"type": "string"}}});
    object(json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.example.com")},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
        },
    }))
}

fn custom(kind: &str, name: &str) -> Object {
    let metadata = json!({"name": name, "namespace": NAMESPACE});
    object(json!({"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "word": WORD}))
}
