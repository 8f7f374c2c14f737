//! Jobs and a CronJob in a namespace whose admission webhooks are slow, deny, hang or die. The other namespaces must not notice.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bosun_client::Client;
use bosun_control_plane::{WebhookCall, WebhookClient, WebhookError};
use bosun_controllers::notifications::WebhookRequest;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Object};
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::manifests::{self, object};
use super::operator::Operator;
use crate::dice::Dice;
use crate::evidence::{Evidence, Submitted};
use crate::rare_paths::RarePath;
use crate::settings::CRON_PERIOD;
use crate::world::{Trace, elapsed};

pub(crate) const NAMESPACE: &str = "reviewed";
/// The namespace that the operator deletes.
const EMPTIED: &str = "emptied";
/// The mutating webhook adds this variable to each pod.
pub(crate) const INJECTED: &str = "INJECTED";
/// A CronJob that fired for minutes would make a long run costly.
const FIRING_MAX: Duration = Duration::from_secs(12);

pub(super) async fn run_reviewed_jobs(operator: &Operator) {
    futures::future::join(Box::pin(run_jobs(operator)), Box::pin(delete_namespace(operator))).await;
}

/// The webhook never allows the deletion of an object with a label, so the namespace ends only after the operator has removed that.
async fn delete_namespace(operator: &Operator) {
    operator.create_namespace(EMPTIED).await;
    operator
        .create(&configuration(
            "Validating",
            EMPTIED,
            "DELETE",
            &["serviceaccounts"],
        ))
        .await;
    let account = |name: &str, labels: Value| {
        object(
            json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name, "namespace": EMPTIED, "labels": labels}}),
        )
    };
    let kept = operator.create(&account("kept", json!({"kept": "yes"}))).await;
    let plain = operator.create(&account("plain", json!({}))).await;
    let namespace = Key::new(Kind::Namespace, "", EMPTIED);
    operator.delete(&namespace, &DeleteOptions::default()).await;
    until_gone(operator, &plain.key()).await;
    let key = &kept.key();
    let release = &json!({"metadata": {"labels": null}});
    let merge = |client: Client| async move {
        match client
            .patch(key, bosun_client::PatchKind::Merge, release, false)
            .await
        {
            // The answer to an earlier attempt was lost.
            Err(error) if error.is_not_found() => Ok(()),
            patched => patched.map(drop),
        }
    };
    operator.until_done(merge).await;
    until_gone(operator, &namespace).await;
    operator
        .evidence
        .notes()
        .emptied
        .extend([kept, plain].map(|gone| gone.metadata().uid.clone()));
}

async fn until_gone(operator: &Operator, key: &Key) {
    let exists = |client: Client| async move {
        match client.get(key).await {
            Err(error) if error.is_not_found() => Ok(false),
            found => found.map(|_| true),
        }
    };
    while operator.until_done(exists).await {
        sleep(Duration::from_millis(500)).await;
    }
}

async fn run_jobs(operator: &Operator) {
    operator.create_namespace(NAMESPACE).await;
    // Only the mutating webhook gives pods the request that this quota demands.
    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "memory", "namespace": NAMESPACE},
        "spec": {"hard": {"requests.memory": "1Gi"}}});
    operator.create(&object(quota)).await;
    operator
        .create(&configuration("Mutating", NAMESPACE, "CREATE", &["pods"]))
        .await;
    operator
        .create(&configuration(
            "Validating",
            NAMESPACE,
            "CREATE",
            &["pods", "jobs"],
        ))
        .await;
    let submitted = Submitted {
        completions: 4,
        parallelism: 3,
        indexed: operator.dice("reviewed").one_in(2),
    };
    let job = manifests::job("reviewed", &submitted, 405, false);
    operator
        .evidence
        .notes()
        .jobs
        .insert("reviewed".to_owned(), submitted);
    let mut objects = [manifests::cron_job("reviewed-cron", CRON_PERIOD.as_secs()), job];
    for object in &mut objects {
        NAMESPACE.clone_into(&mut object.metadata_mut().namespace);
        operator.create(object).await;
    }
    sleep(
        operator
            .shape()
            .faults_end
            .min(FIRING_MAX)
            .saturating_sub(elapsed()),
    )
    .await;
    operator
        .merge(&objects[0].key(), &json!({"spec": {"suspend": true}}))
        .await;
}

fn configuration(role: &str, namespace: &str, operation: &str, resources: &[&str]) -> Object {
    object(json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": format!("{role}WebhookConfiguration"),
        "metadata": {"name": namespace},
        "webhooks": [{
            "name": "played.example.com",
            "clientConfig": {"url": format!("https://played.example.com/{role}")},
            "rules": [{"operations": [operation], "apiGroups": ["*"], "apiVersions": ["*"], "resources": resources}],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "timeoutSeconds": 1,
        }],
    }))
}

/// Both webhooks, as all servers reach them. They work well once the faults have ended.
pub(crate) struct PlayedWebhooks {
    evidence: Arc<Evidence>,
    trace: Trace,
    dice: Dice,
}

impl PlayedWebhooks {
    pub(crate) fn new(evidence: &Arc<Evidence>, trace: &Trace) -> Self {
        Self {
            evidence: Arc::clone(evidence),
            trace: trace.clone(),
            dice: Dice::new(evidence.seed, "webhooks"),
        }
    }

    /// Whether a request is allowed. An outage lasts for whole seconds.
    async fn verdict(&self) -> Result<bool, String> {
        if elapsed() >= self.evidence.shape.faults_end {
            return Ok(true);
        }
        sleep(self.dice.milliseconds(0..=300)).await;
        match Dice::new(
            self.evidence.seed,
            &format!("webhooks at {}", elapsed().as_secs()),
        )
        .below(8)
        {
            0 => {
                self.trace.reach(RarePath::HangingWebhook);
                std::future::pending().await
            }
            1 => {
                self.trace.reach(RarePath::DeadWebhook);
                Err("connection reset".to_owned())
            }
            _ => Ok(!self.dice.one_in(10)),
        }
    }
}

impl WebhookClient for PlayedWebhooks {
    fn post<'a>(&'a self, _: &'a WebhookRequest) -> BoxFuture<'a, Result<(), WebhookError>> {
        unreachable!("no run creates a Notification")
    }

    fn call<'a>(&'a self, call: &'a WebhookCall) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        Box::pin(async move {
            let allowed = self.verdict().await?;
            let mut review: Value = serde_json::from_slice(&call.body).expect("a review is JSON");
            let request = review["request"].take();
            let allowed = allowed && request["oldObject"]["metadata"]["labels"]["kept"].is_null();
            review["response"] = json!({"uid": request["uid"], "allowed": allowed});
            if allowed && call.url.contains("Mutating") {
                let variables = &request["object"]["spec"]["containers"][0]["env"];
                let mut variables = variables.as_array().cloned().unwrap_or_default();
                variables.push(json!({"name": INJECTED, "value": "yes"}));
                let mut resources = request["object"]["spec"]["containers"][0]["resources"].clone();
                resources["requests"]["memory"] = "0".into();
                let patch = json!([
                    {"op": "add", "path": "/spec/containers/0/env", "value": variables},
                    {"op": "add", "path": "/spec/containers/0/resources", "value": resources},
                ]);
                review["response"]["patchType"] = "JSONPatch".into();
                review["response"]["patch"] = BASE64_STANDARD.encode(patch.to_string()).into();
            } else if allowed {
                let part = if request["operation"] == "DELETE" {
                    "oldObject"
                } else {
                    "object"
                };
                let uid = request[part]["metadata"]["uid"].as_str().unwrap_or_default();
                self.evidence.notes().approved.insert(uid.to_owned());
            }
            Ok(review.to_string().into_bytes())
        })
    }
}

impl fmt::Debug for PlayedWebhooks {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PlayedWebhooks")
    }
}
