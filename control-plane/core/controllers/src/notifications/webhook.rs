//! The bodies that receivers of messages take: Slack, Microsoft Teams, ntfy, Alertmanager, and programs that take what Alertmanager sends.

use std::fmt;

use bosun_core::problems::RAN_TWICE;
use bosun_proto::notifications_v1::Problem;
use bosun_proto::scalars::Time;
use serde_json::{Value, json};

use super::address::Address;
use super::lost_runs::LOST_POD;
use super::message::{NotificationMessage, TEXT_BYTES_MAX, detail, headline, is_over_before_told};
use super::outage_kind::OutageKind;

const ALERTMANAGER: &str = "Alertmanager";
const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
/// What Alertmanager writes for a time that has not come.
const NO_TIME: &str = "0001-01-01T00:00:00Z";
/// Alertmanager ends an alert this long after it last heard of it. The leader repeats alerts far more often. But while the cluster is
/// down, Alertmanager must not announce that its problems are over.
const ALERT_SECONDS: i64 = 7 * 24 * 3_600;
/// How long an alert fires that is not repeated. Alertmanager tells nobody of an alert that ends within its `group_wait`.
const SINGLE_ALERT_SECONDS: i64 = 300;
/// Discord refuses a text of more than 2,000 characters.
const DISCORD_BYTES_MAX: usize = 2_000;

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

    fn with_json(address: Address, body: &Value) -> Self {
        Self {
            content_type: JSON,
            ..Self::with_text(address, body.to_string())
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
    let body = match format_of(format, &address.url) {
        "Text" => return WebhookRequest::with_text(address, message.text()),
        "Slack" => json!({"text": message.text_within(text_bytes_max(&address.url), escaped)}),
        "Teams" => teams_card(message),
        ALERTMANAGER => alerts(message, now),
        _ => webhook(message),
    };
    WebhookRequest::with_json(address, &body)
}

/// The request that repeats the alerts for these problems. `None` unless the receiver is an Alertmanager, which forgets alerts when it
/// restarts, and expects its clients to repeat them.
pub(super) fn repetition<'a>(
    address: Address,
    format: &str,
    problems: impl Iterator<Item = &'a Problem>,
    now: Time,
) -> Option<WebhookRequest> {
    keeps_alerts(format, &address.url).then(|| {
        let alerts = problems.map(|problem| alert(problem, now));
        WebhookRequest::with_json(address, &alerts.collect())
    })
}

/// Whether the receiver keeps an alert until it is told its end.
pub(super) fn keeps_alerts(format: &str, url: &str) -> bool {
    format_of(format, url) == ALERTMANAGER
}

/// The format of the spec or, without one, the format that the receiver at a well-known address takes.
fn format_of<'a>(of_spec: &'a str, url: &str) -> &'a str {
    let (host, path) = host_and_path(url);
    let teams = [".webhook.office.com", ".logic.azure.com", ".powerplatform.com"];
    if !of_spec.is_empty() {
        of_spec
    } else if host == "hooks.slack.com" || is_discord(url) {
        "Slack"
    } else if teams.iter().any(|domain| host.ends_with(domain)) {
        "Teams"
    } else if host.starts_with("ntfy.") {
        "Text"
    } else if path.ends_with("api/v2/alerts") {
        ALERTMANAGER
    } else {
        "Webhook"
    }
}

fn text_bytes_max(url: &str) -> usize {
    if is_discord(url) {
        DISCORD_BYTES_MAX
    } else {
        TEXT_BYTES_MAX
    }
}

/// Whether this is the address at which Discord takes the format of Slack.
fn is_discord(url: &str) -> bool {
    host_and_path(url).1.ends_with("/slack")
}

fn host_and_path(url: &str) -> (&str, &str) {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let rest = rest.split(['?', '#']).next().unwrap_or_default();
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    let host = host.rsplit('@').next().unwrap_or_default();
    (host.split(':').next().unwrap_or_default(), path)
}

/// Slack takes these letters for markup, such as `<!channel>`, which calls everybody.
fn escaped(text: &str) -> String {
    inert(text)
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

/// A zero-width space breaks the mentions and links that a Job's output may have: `@everyone`, `[text](url)`, `<at>` and bare addresses.
fn inert(text: &str) -> String {
    text.replace('@', "@\u{200b}")
        .replace("](", "]\u{200b}(")
        .replace("://", ":\u{200b}//")
        .replace("www.", "www\u{200b}.")
        .replace("<at", "<\u{200b}at")
}

/// An Adaptive Card, as the Workflows of Teams take it.
fn teams_card(message: &NotificationMessage) -> Value {
    let text = message.text_within(TEXT_BYTES_MAX, inert);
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
        LOST_POD if problem.reason == RAN_TWICE => "JobRanTwice",
        LOST_POD => "JobResultUnknown",
        _ => "BosunServerDown",
    };
    let name = OutageKind::of(problem).map_or(name, OutageKind::name);
    let mut labels = json!({"alertname": name, "kind": problem.kind, "name": problem.name});
    if !problem.namespace.is_empty() {
        labels["namespace"] = json!(problem.namespace);
    }
    labels
}

/// Tells the problems of all objects apart, and the outages of one object.
fn fingerprint(problem: &Problem) -> String {
    let subject = format!("{}/{}/{}", problem.kind, problem.namespace, problem.name);
    match OutageKind::of(problem) {
        Some(kind) => format!("{subject}/{}", kind.name()),
        None => subject,
    }
}

fn annotations(problem: &Problem) -> Value {
    json!({"summary": headline(problem), "description": detail(problem)})
}

fn start(problem: &Problem) -> String {
    problem.start_time.unwrap_or_default().to_string()
}

/// What clients of Alertmanager post to `/api/v2/alerts`.
fn alerts(message: &NotificationMessage, now: Time) -> Value {
    let described = message.described().iter().map(|problem| alert(problem, now));
    let count = message.only_counted();
    let others = (count > 0).then(|| {
        json!({
            "labels": {"alertname": "BosunFurtherProblems", "kind": "Notification", "namespace": message.namespace, "name": message.name},
            "annotations": {"summary": format!("Further problems: {count}"), "description": message.where_to_look()},
            "startsAt": now.to_string(),
            "endsAt": now.plus_seconds(SINGLE_ALERT_SECONDS).to_string(),
        })
    });
    described.chain(others).collect()
}

fn alert(problem: &Problem, now: Time) -> Value {
    let end = match problem.end_time {
        None => now.plus_seconds(ALERT_SECONDS),
        Some(_) if is_over_before_told(problem) => now.plus_seconds(SINGLE_ALERT_SECONDS),
        Some(end) => end,
    };
    json!({
        "labels": labels(problem),
        "annotations": annotations(problem),
        "startsAt": start(problem),
        "endsAt": end.to_string(),
    })
}

/// What Alertmanager posts to its webhooks, version 4, with the message as a text besides. Mattermost and others show the text.
fn webhook(message: &NotificationMessage) -> Value {
    let status = |is_over: bool| if is_over { "resolved" } else { "firing" };
    let alerts = message.described().iter().map(|problem| {
        let end = problem.end_time.map(|end| end.to_string());
        json!({
            "status": status(problem.end_time.is_some()),
            "labels": labels(problem),
            "annotations": annotations(problem),
            "startsAt": start(problem),
            "endsAt": end.as_deref().unwrap_or(NO_TIME),
            "generatorURL": "",
            "fingerprint": fingerprint(problem),
        })
    });
    json!({
        "version": "4",
        "groupKey": format!("{}/{}", message.namespace, message.name),
        "truncatedAlerts": message.only_counted(),
        "status": status(message.is_all_over()),
        "receiver": message.name,
        "groupLabels": {},
        "commonLabels": {},
        "commonAnnotations": {},
        "externalURL": "",
        "alerts": alerts.collect::<Vec<_>>(),
        "text": message.text_within(TEXT_BYTES_MAX, inert),
    })
}
