//! Gives the command of `bosun run --from` the pod of a service.

use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::verbs::import::compose::{PROJECT_LABEL, SERVICE_LABEL};
use crate::verbs::ownership::{parse_pod_or_owner, pod_controllers};
use anyhow::{Context as _, Result};
use bosun_client::Client;
use bosun_core::kinds::deployment::revision;
use bosun_proto::Kind;
use serde_json::{Value, json};

/// The pod template of a Deployment or CronJob. A rollout that still waits for its migration does not count yet.
pub(super) async fn template(context: &CommandContext, client: &Client, word: &str) -> Result<Value> {
    let key = parse_pod_or_owner(context, word)?;
    match key.kind {
        Kind::CronJob => {
            Ok(client.get(&key).await?.to_json()["spec"]["jobTemplate"]["spec"]["template"].take())
        }
        Kind::Deployment => {
            let sets = pod_controllers(client, client.get(&key).await?).await?;
            let newest = sets.iter().max_by_key(|set| revision::number(set.metadata()));
            let newest = newest
                .with_context(|| format!("{word} has not started yet; see `bosun rollout status {word}`"))?;
            Ok(newest.to_json()["spec"]["template"].take())
        }
        _ => Err(UsageError::new("--from needs deploy/NAME or cronjob/NAME").into()),
    }
}

/// The service's template, with what the user has chosen in the pod `own`. Its pod serves nobody, and ends with the command.
pub(super) fn merge(mut service: Value, own: &Value) -> Value {
    let mut spec = service["spec"].take();
    let mut container = spec["containers"][0].take();
    for field in [
        "args",
        "ports",
        "startupProbe",
        "readinessProbe",
        "livenessProbe",
        "lifecycle",
        "restartPolicy",
        "stdin",
        "tty",
    ] {
        container[field].take();
    }
    for (field, value) in own["containers"][0].as_object().into_iter().flatten() {
        match (&mut container[field], value) {
            (Value::Array(all), Value::Array(more)) if field == "env" => {
                all.retain(|variable| more.iter().all(|other| other["name"] != variable["name"]));
                all.extend(more.iter().cloned());
            }
            // Variables may refer to the container by its name.
            _ if field == "name" => {}
            (place, _) => *place = value.clone(),
        }
    }
    for (field, value) in own.as_object().into_iter().flatten() {
        spec[field] = value.clone();
    }
    spec["containers"] = json!([container]);
    // With these, the service's name would lead to the command's own pod.
    spec["hostname"].take();
    if let Some(hosts) = spec["hostAliases"]
        .as_array_mut()
        .filter(|_| service["metadata"]["labels"][SERVICE_LABEL].is_string())
    {
        hosts.retain(|host| host["ip"] != "127.0.0.1");
    }
    // NetworkPolicies of a project select by these labels, and Services by others.
    let mut labels = service["metadata"]["labels"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    labels.retain(|name, _| name == PROJECT_LABEL || name == SERVICE_LABEL);
    json!({"metadata": {"labels": labels}, "spec": spec})
}
