//! Jobs and a CronJob in a namespace whose admission webhooks are slow, deny, hang or die. The other namespaces must not notice.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bosun_control_plane::{WebhookCall, WebhookClient, WebhookError};
use bosun_controllers::notifications::WebhookRequest;
use bosun_proto::Object;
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
/// The mutating webhook adds this variable to each pod.
pub(crate) const INJECTED: &str = "INJECTED";
/// A CronJob that fired for minutes would make a long run costly.
const FIRING_MAX: Duration = Duration::from_secs(12);

pub(super) async fn run_reviewed_jobs(operator: &Operator) {
    operator.create_namespace(NAMESPACE).await;
    operator.create(&configuration("Mutating", &["pods"])).await;
    operator
        .create(&configuration("Validating", &["pods", "jobs"]))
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

fn configuration(role: &str, resources: &[&str]) -> Object {
    object(json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": format!("{role}WebhookConfiguration"),
        "metadata": {"name": "played"},
        "webhooks": [{
            "name": "played.example.com",
            "clientConfig": {"url": format!("https://played.example.com/{role}")},
            "rules": [{"operations": ["CREATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": resources}],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": NAMESPACE}},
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
            review["response"] = json!({"uid": request["uid"], "allowed": allowed});
            if allowed && call.url.contains("Mutating") {
                let variables = &request["object"]["spec"]["containers"][0]["env"];
                let mut variables = variables.as_array().cloned().unwrap_or_default();
                variables.push(json!({"name": INJECTED, "value": "yes"}));
                let patch = json!([{"op": "add", "path": "/spec/containers/0/env", "value": variables}]);
                review["response"]["patchType"] = "JSONPatch".into();
                review["response"]["patch"] = BASE64_STANDARD.encode(patch.to_string()).into();
            } else if allowed {
                let uid = request["object"]["metadata"]["uid"].as_str().unwrap_or_default();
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
