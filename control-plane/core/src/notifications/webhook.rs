//! The bodies that receivers of messages take: Slack, Microsoft Teams, ntfy, Alertmanager, and programs that take what Alertmanager sends.

use std::fmt;

use bosun_proto::notifications_v1::Problem;
use bosun_proto::scalars::Time;
use serde_json::{Value, json};

use super::address::Address;
use super::message::{NotificationMessage, detail, headline};

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
/// What Alertmanager writes for a time that has not come.
const NO_TIME: &str = "0001-01-01T00:00:00Z";
/// Alertmanager ends an alert at this time, unless it hears earlier that all is well again. Without such a time, it would do so after
/// five minutes.
const ALERT_SECONDS: i64 = 7 * 24 * 3_600;

/// A request to an address that a user has chosen. Its Debug form has neither the address nor the credential.
#[derive(Clone, PartialEq, Eq)]
pub struct WebhookRequest {
    /// The address. Often a secret.
    pub url: String,
    /// The header Authorization.
    pub authorization: Option<String>,
    /// The header Content-Type.
    pub content_type: &'static str,
    /// The body.
    pub body: String,
}

impl WebhookRequest {
    /// A request with a text.
    pub(super) fn with_text(address: Address, text: String) -> Self {
        Self {
            url: address.url,
            authorization: address.authorization,
            content_type: TEXT,
            body: text,
        }
    }
}

impl fmt::Debug for WebhookRequest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("WebhookRequest")
            .field("content_type", &self.content_type)
            .field("body", &self.body)
            .finish_non_exhaustive()
    }
}

/// The request that delivers a message. `format` is that of the spec; if it is empty, the address decides.
pub(super) fn request(
    address: Address,
    format: &str,
    message: &NotificationMessage,
    now: Time,
) -> WebhookRequest {
    let format = if format.is_empty() {
        format_of(&address.url)
    } else {
        format
    };
    let body = match format {
        "Text" => return WebhookRequest::with_text(address, message.text()),
        "Slack" => json!({"text": escaped(&message.text())}),
        "Teams" => teams_card(message),
        "Alertmanager" => alerts(message, now),
        _ => webhook(message),
    };
    WebhookRequest {
        content_type: JSON,
        ..WebhookRequest::with_text(address, body.to_string())
    }
}

/// The format that the receiver at a well-known address takes.
fn format_of(url: &str) -> &'static str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let rest = rest.split(['?', '#']).next().unwrap_or_default();
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    let host = host.rsplit('@').next().unwrap_or_default();
    let host = host.split(':').next().unwrap_or_default();
    let teams = [".webhook.office.com", ".logic.azure.com", ".powerplatform.com"];
    if host == "hooks.slack.com" || path.ends_with("/slack") {
        "Slack"
    } else if teams.iter().any(|domain| host.ends_with(domain)) {
        "Teams"
    } else if host.starts_with("ntfy.") {
        "Text"
    } else if path.ends_with("api/v2/alerts") {
        "Alertmanager"
    } else {
        "Webhook"
    }
}

/// Slack takes these letters for markup, such as `<!channel>`, which calls everybody.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

/// An Adaptive Card, as the Workflows of Teams take it.
fn teams_card(message: &NotificationMessage) -> Value {
    let text = message.text();
    let blocks = text.lines().enumerate().map(|(number, line)| {
        let weight = if number == 0 { "Bolder" } else { "Default" };
        json!({"type": "TextBlock", "text": line, "weight": weight, "wrap": true})
    });
    json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.4",
                "body": blocks.collect::<Vec<_>>(),
            },
        }],
    })
}

/// The labels by which a receiver recognises a problem when it is over. Alerts that examples/monitoring/alerts.yml has, too, have the same
/// names there.
fn labels(problem: &Problem) -> Value {
    let name = match problem.kind.as_str() {
        "Job" => "JobFailed",
        "CronJob" => "CronJobFailed",
        "Deployment" => "DeploymentHangs",
        "Node" => "NodeNotReady",
        _ => "BosunServerDown",
    };
    let mut labels = json!({"alertname": name, "kind": problem.kind, "name": problem.name});
    if !problem.namespace.is_empty() {
        labels["namespace"] = json!(problem.namespace);
    }
    labels
}

fn annotations(problem: &Problem) -> Value {
    json!({"summary": headline(problem), "description": detail(problem)})
}

fn start(problem: &Problem) -> String {
    problem.start_time.unwrap_or_default().to_string()
}

/// What clients of Alertmanager post to `/api/v2/alerts`.
fn alerts(message: &NotificationMessage, now: Time) -> Value {
    let problems = message.problems.iter().map(|problem| {
        let end = problem.end_time.unwrap_or(now.plus_seconds(ALERT_SECONDS));
        json!({
            "labels": labels(problem),
            "annotations": annotations(problem),
            "startsAt": start(problem),
            "endsAt": end.to_string(),
        })
    });
    problems.collect()
}

/// What Alertmanager posts to its webhooks, version 4, with the message as a text besides. Mattermost and others show the text.
fn webhook(message: &NotificationMessage) -> Value {
    let status = |is_over: bool| if is_over { "resolved" } else { "firing" };
    let alerts = message.problems.iter().map(|problem| {
        let end = problem.end_time.map(|end| end.to_string());
        json!({
            "status": status(problem.end_time.is_some()),
            "labels": labels(problem),
            "annotations": annotations(problem),
            "startsAt": start(problem),
            "endsAt": end.as_deref().unwrap_or(NO_TIME),
            "generatorURL": "",
            "fingerprint": format!("{}/{}/{}", problem.kind, problem.namespace, problem.name),
        })
    });
    let all_are_over = message.problems.iter().all(|problem| problem.end_time.is_some());
    json!({
        "version": "4",
        "groupKey": format!("{}/{}", message.namespace, message.name),
        "truncatedAlerts": message.omitted,
        "status": status(all_are_over),
        "receiver": message.name,
        "groupLabels": {},
        "commonLabels": {},
        "commonAnnotations": {},
        "externalURL": "",
        "alerts": alerts.collect::<Vec<_>>(),
        "text": message.text(),
    })
}
