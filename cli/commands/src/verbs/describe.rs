//! Owns `bosun describe`: one object in full, with what it owns and what happened to it.

use super::ownership::controlled_by;
use super::service_backends;
use super::volume::facts;
use crate::command_context::CommandContext;
use crate::options::Selection;
use crate::output::age;
use crate::output::format::readable;
use crate::output::rows::{self, Columns};
use crate::output::table::{Table, one_line};
use crate::output::terminal::print_lines;
use crate::output::yaml;
use crate::target::{self, Target};
use anyhow::Result;
use bosun_client::{ApiError, Client, Query};
use bosun_core::kinds::{self, pod};
use bosun_proto::core_v1::{Event, ResourceQuota};
use bosun_proto::pod_runtime::from_image;
use bosun_proto::{Kind, Object, Time};
use clap::Args as ClapArgs;
use serde_json::{Value, json};
use std::sync::Arc;

/// The most owned objects that are listed.
const OWNED_SHOWN_MAX: usize = 50;
/// The most events that are listed; the latest.
const EVENTS_SHOWN_MAX: usize = 50;
/// The fields of objects that the heading and [`entries`] show. The others are shown as they are, whatever the kind.
const SHOWN_ELSEWHERE: [&str; 4] = ["metadata", "data", "binaryData", "stringData"];

/// The arguments of `describe`.
#[derive(Debug, ClapArgs)]
#[command(after_help = "Examples:\n  bosun describe job hello\n  bosun describe pods -l app=web")]
pub struct Args {
    /// KIND NAME..., KIND/NAME... or KIND
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    #[command(flatten)]
    selection: Selection,
    /// Show the events
    #[arg(long = "show-events", default_value_t = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    show_events: bool,
}

/// Describes what was asked for.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    let mut objects = Vec::new();
    for target in target::resolve(&client, &args.words).await? {
        match target {
            Target::Named(kind, name) => {
                objects.push(client.get(&kind.key(context.namespace(), &name)).await?);
            }
            Target::All(kind) => match client.list(&context.query(&kind, &args.selection)).await {
                Err(error) if error.is_unknown_kind() => {}
                Err(error) if target::is_left_out(&args.words, kind.row(), &error) => {
                    context.terminal.warning(&error.to_string());
                }
                found => objects.extend(found?.items),
            },
        }
    }
    if objects.is_empty() {
        context.terminal.note("No objects to describe.");
    }
    let has_schedules = objects.iter().any(|object| object.kind() == Kind::CronJob);
    let time_zones = if has_schedules {
        client.servers().await?.time_zones
    } else {
        String::new()
    };
    for (index, object) in objects.iter().enumerate() {
        if index > 0 {
            print_lines([String::new(), String::new()])?;
        }
        let owned = owned(&client, object).await?;
        let events = if args.show_events {
            Some(events(&client, object).await?)
        } else {
            None
        };
        let now = context.now();
        print_lines(describe(object, &owned, now, &time_zones))?;
        print_lines(super::run_usage::lines(&client, object).await)?;
        if let Object::Service(service) = object {
            print_lines(service_backends::lines(&client, service).await?)?;
        }
        // A user may have the right to only one claim.
        if object.kind() == Kind::PersistentVolumeClaim
            && let Ok(Some(found)) =
                facts::of(&client, &object.metadata().namespace, &object.metadata().name).await
        {
            print_lines(facts::lines(&found, now))?;
        }
        if let Some(events) = events {
            print_lines(events_table(&events, now))?;
        }
    }
    Ok(())
}

/// What belongs to an object: the pods of a Job, a ReplicaSet and its like, a node or a PersistentVolumeClaim, the ReplicaSets of a
/// Deployment, the Jobs of a CronJob.
/// Only the first ones are shown, so a node's running pods and a Job's failed pods come first.
async fn owned(client: &Client, object: &Object) -> Result<Vec<Object>, ApiError> {
    let mut owned = list_owned(client, object).await?;
    let order = match object.kind() {
        Kind::Node => [pod::phase::RUNNING, pod::phase::PENDING, pod::phase::FAILED],
        Kind::Job => [pod::phase::FAILED, pod::phase::RUNNING, pod::phase::PENDING],
        _ => return Ok(owned),
    };
    owned.sort_by_key(|found| {
        let is_in = |phase: &&str| matches!(found, Object::Pod(found) if pod::status(found).phase == *phase);
        order.iter().position(is_in).unwrap_or(order.len())
    });
    Ok(owned)
}

async fn list_owned(client: &Client, object: &Object) -> Result<Vec<Object>, ApiError> {
    match object.kind() {
        Kind::Job | Kind::ReplicaSet | Kind::ReplicationController | Kind::StatefulSet | Kind::DaemonSet => {
            controlled_by(client, object, Kind::Pod).await
        }
        Kind::CronJob => controlled_by(client, object, Kind::Job).await,
        Kind::Deployment => controlled_by(client, object, Kind::ReplicaSet).await,
        Kind::Node => {
            let selector = format!("spec.nodeName={}", object.metadata().name);
            let query = Query::new(Kind::Pod, "").fields(&selector);
            Ok(client.list(&query).await?.items)
        }
        Kind::PersistentVolumeClaim => {
            let (key, query) = (object.key(), Query::new(Kind::Pod, &object.metadata().namespace));
            let mut pods = client.list(&query).await?.items;
            pods.retain(|pod| matches!(pod, Object::Pod(pod) if pod::claims_named_by(pod).contains(&key)));
            Ok(pods)
        }
        _ => Ok(Vec::new()),
    }
}

/// What happened to an object, the latest last.
async fn events(client: &Client, object: &Object) -> Result<Vec<Arc<Event>>, ApiError> {
    let metadata = object.metadata();
    let selector = format!("involvedObject.uid={}", metadata.uid);
    let mut events = client
        .list_as::<Event>(Query::new(Kind::Event, &metadata.namespace).fields(&selector))
        .await?;
    events.sort_by_key(|event| rows::last_seen(event));
    let surplus = events.len().saturating_sub(EVENTS_SHOWN_MAX);
    Ok(events.split_off(surplus))
}

/// `time_zones` is the time zone database that schedules go by.
fn describe(object: &Object, owned: &[Object], now: Time, time_zones: &str) -> Vec<String> {
    let mut lines = heading(object, now, time_zones);
    let mut value = readable(object);
    if let Object::ResourceQuota(quota) = object {
        lines.extend(usage_table(quota));
        value["status"].take();
    }
    let conditions = value.pointer_mut("/status/conditions").map(Value::take);
    lines.extend(conditions_table(conditions.as_ref(), now));
    for (field, content) in value.as_object().into_iter().flatten() {
        let is_custom = object.kind() == Kind::CustomObject;
        let elsewhere = if is_custom {
            &["apiVersion", "kind", "metadata"][..]
        } else {
            &SHOWN_ELSEWHERE[..]
        };
        let is_shown = !elsewhere.contains(&field.as_str());
        let is_filled = match content {
            Value::Object(fields) => !fields.is_empty(),
            Value::Array(items) => !items.is_empty(),
            // Plain values are mostly among the columns.
            _ => is_custom,
        };
        if is_shown && is_filled {
            let text = yaml::write(&without_null(content));
            lines.push(format!("{}:", capitalised(field)));
            lines.extend(text.lines().map(|line| format!("  {line}")));
        }
    }
    lines.extend(entries(object));
    lines.extend(owned_table(owned, now));
    lines
}

/// What a ConfigMap or a Secret holds. Of secret and of binary values only the size is told.
fn entries(object: &Object) -> Vec<String> {
    let size = |key: &String, bytes: usize| format!("  {key}: {bytes} bytes");
    let mut lines = vec!["Data:".to_owned()];
    match object {
        Object::Secret(secret) => lines.extend(secret.data.iter().map(|(key, value)| size(key, value.len()))),
        Object::ConfigMap(config_map) => {
            let texts = yaml::write(&json!(config_map.data));
            let texts = Some(texts)
                .filter(|_| !config_map.data.is_empty())
                .unwrap_or_default();
            lines.extend(texts.lines().map(|line| format!("  {line}")));
            lines.extend(
                config_map
                    .binary_data
                    .iter()
                    .map(|(key, value)| size(key, value.len())),
            );
        }
        _ => return Vec::new(),
    }
    lines
}

fn without_null(value: &Value) -> Value {
    let Value::Object(fields) = value else {
        return value.clone();
    };
    let filled = fields.iter().filter(|(_, value)| !value.is_null());
    Value::Object(
        filled
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect(),
    )
}

/// Name, labels and the like, and the printed columns as a summary.
fn heading(object: &Object, now: Time, time_zones: &str) -> Vec<String> {
    let metadata = object.metadata();
    let mut pairs: Vec<(String, String)> = vec![
        ("Kind".into(), object.kind_name().to_owned()),
        ("Name".into(), metadata.name.clone()),
    ];
    if object.key().is_namespaced() {
        pairs.push(("Namespace".into(), metadata.namespace.clone()));
    }
    pairs.extend(map_lines("Labels", metadata.labels.iter()));
    // The manifest of the last apply only repeats the object.
    let annotations = metadata
        .annotations
        .iter()
        .filter(|(name, _)| !name.ends_with("/last-applied-configuration"));
    pairs.extend(map_lines("Annotations", annotations));
    pairs.extend(identity(object, now));
    let columns = kinds::columns(object.kind())
        .iter()
        .zip(kinds::cells(object, now));
    pairs.extend(
        columns
            .filter(|(column, _)| {
                column.name != "Age" && !matches!(object.kind(), Kind::ResourceQuota | Kind::LimitRange)
            })
            .map(|(column, cell)| (column.name.to_owned(), cell)),
    );
    if object.kind() == Kind::CronJob && !time_zones.is_empty() {
        pairs.push(("Time zone data".into(), time_zones.to_owned()));
    }
    if let Object::Pod(found) = object {
        let how = from_image(found).map(|has_image| {
            if has_image {
                "from its image"
            } else {
                "as a host process, without its image"
            }
        });
        pairs.extend(how.map(|how| ("Runs".into(), how.into())));
        pairs.extend(pod::pull_progress(found).map(|pull| ("Progress".into(), pull.into())));
    }
    let width = pairs
        .iter()
        .map(|(name, _)| name.chars().count())
        .max()
        .unwrap_or_default()
        + 3;
    let line = |(name, value): (String, String)| {
        let name = if name.is_empty() { name } else { format!("{name}:") };
        format!("{name:<width$}{}", one_line(&value))
            .trim_end()
            .to_owned()
    };
    pairs.into_iter().map(line).collect()
}

fn map_lines<'a>(
    name: &str,
    entries: impl Iterator<Item = (&'a String, &'a String)>,
) -> Vec<(String, String)> {
    let mut lines: Vec<(String, String)> = entries
        .map(|(key, value)| (String::new(), format!("{key}={value}")))
        .collect();
    match lines.first_mut() {
        Some(first) => name.clone_into(&mut first.0),
        None => lines.push((name.to_owned(), "<none>".to_owned())),
    }
    lines
}

fn identity(object: &Object, now: Time) -> Vec<(String, String)> {
    let metadata = object.metadata();
    let at = |time: Time| format!("{} ({} ago)", shown(time), age::short(seconds_between(time, now)));
    let mut pairs = vec![("UID".to_owned(), metadata.uid.clone())];
    pairs.extend(
        metadata
            .creation_timestamp
            .map(|time| ("Created".to_owned(), at(time))),
    );
    if let Some(time) = metadata.deletion_timestamp {
        // For a pod, this is when its grace period ends.
        pairs.push(match object.kind() {
            Kind::Pod => ("Ends by".to_owned(), shown(time)),
            _ => ("Deleted".to_owned(), at(time)),
        });
        let finalizers = metadata.finalizers.iter().cloned();
        pairs.extend(finalizers.map(|finalizer| ("Waits for".to_owned(), finalizer)));
    }
    let owners = metadata
        .owner_references
        .iter()
        .map(|owner| format!("{}/{}", owner.kind, owner.name));
    pairs.extend(owners.map(|owner| ("Owned by".to_owned(), owner)));
    pairs
}

fn conditions_table(conditions: Option<&Value>, now: Time) -> Vec<String> {
    let Some(conditions) = conditions
        .and_then(Value::as_array)
        .filter(|list| !list.is_empty())
    else {
        return Vec::new();
    };
    let mut table = Table::new(["  Type", "Status", "Since", "Reason", "Message"]);
    for condition in conditions {
        let field = |name: &str| {
            condition
                .get(name)
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned()
        };
        let since = field("lastTransitionTime").parse::<Time>().ok();
        let since = since.map_or_else(String::new, |time| age::short(seconds_between(time, now)));
        table.push(vec![
            format!("  {}", field("type")),
            field("status"),
            since,
            field("reason"),
            field("message"),
        ]);
    }
    headed("Conditions", &table)
}

fn usage_table(quota: &ResourceQuota) -> Vec<String> {
    let mut table = Table::new(["  Resource", "Used", "Hard"]);
    for [resource, used, hard] in kinds::resource_quota::rows(quota) {
        table.push(vec![format!("  {resource}"), used.to_owned(), hard.to_owned()]);
    }
    headed("Usage", &table)
}

fn owned_table(owned: &[Object], now: Time) -> Vec<String> {
    let Some(kind) = owned.first().map(Object::kind) else {
        return Vec::new();
    };
    let columns = Columns::default();
    let mut table = columns.table(kind);
    for object in owned.iter().take(OWNED_SHOWN_MAX) {
        table.push(columns.row(object, now));
    }
    let mut lines = vec![format!("{}:", capitalised(kind.info().plural))];
    lines.extend(table.lines(true).into_iter().map(|line| format!("  {line}")));
    let more = owned.len().saturating_sub(OWNED_SHOWN_MAX);
    lines.extend((more > 0).then(|| format!("  ... and {more} more")));
    lines
}

fn events_table(events: &[Arc<Event>], now: Time) -> Vec<String> {
    if events.is_empty() {
        return vec!["Events:  <none>".to_owned()];
    }
    let mut table = Table::new(["  Type", "Reason", "Age", "From", "Message"]);
    for event in events {
        let seen =
            rows::last_seen(event).map_or_else(String::new, |time| age::short(seconds_between(time, now)));
        let count = event.series.as_ref().map_or(event.count, |series| series.count);
        let seen = if count > 1 {
            format!("{seen} (x{count})")
        } else {
            seen
        };
        let source = event
            .source
            .as_ref()
            .map(|source| source.component.clone())
            .unwrap_or_default();
        let source = if source.is_empty() {
            event.reporting_component.clone()
        } else {
            source
        };
        table.push(vec![
            format!("  {}", event.r#type),
            event.reason.clone(),
            seen,
            source,
            event.message.clone(),
        ]);
    }
    headed("Events", &table)
}

fn headed(title: &str, table: &Table) -> Vec<String> {
    std::iter::once(format!("{title}:"))
        .chain(table.lines(true))
        .collect()
}

fn capitalised(word: &str) -> String {
    let mut chars = word.chars();
    chars
        .next()
        .map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

fn shown(time: Time) -> String {
    serde_json::to_value(time)
        .ok()
        .and_then(|value| value.as_str().map(str::to_owned))
        .unwrap_or_default()
}

fn seconds_between(earlier: Time, later: Time) -> i64 {
    later.millis_since(earlier).div_euclid(1_000)
}

#[cfg(test)]
mod tests {
    use super::describe;
    use bosun_proto::{Object, Time};
    use serde_json::json;

    #[test]
    fn a_pod_in_full() {
        let (pod, _) = Object::from_json(json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "a", "namespace": "default", "uid": "u", "creationTimestamp": "1970-01-01T00:00:10Z", "labels": {"x": "y", "z": "1"}},
            "spec": {"containers": [{"name": "main", "command": ["true"]}]},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "1970-01-01T00:01:00Z"}]},
        }))
        .unwrap();
        let text = describe(&pod, &[], Time::from_seconds(100), "2026f").join("\n");
        for expected in [
            "Kind:",
            "x=y",
            "(90s ago)",
            "Conditions:",
            "  Ready   True     40s",
            "Spec:",
            "    name: main",
        ] {
            assert!(text.contains(expected), "{expected} in\n{text}");
        }
        assert!(!text.contains("conditions:"), "{text}");
    }

    #[test]
    fn a_claim_that_is_being_deleted_says_what_it_waits_for() {
        let (claim, _) = Object::from_json(json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"name": "data", "deletionTimestamp": "1970-01-01T00:00:10Z", "finalizers": ["kubernetes.io/pvc-protection"]},
        }))
        .unwrap();
        let text = describe(&claim, &[], Time::from_seconds(100), "").join("\n");
        for expected in ["(90s ago)", "kubernetes.io/pvc-protection"] {
            assert!(text.contains(expected), "{expected} in\n{text}");
        }
    }

    #[test]
    fn fields_beside_spec_and_status_are_described() {
        let (event, _) = Object::from_json(json!({
            "apiVersion": "v1", "kind": "Event", "metadata": {"name": "e"}, "involvedObject": {"kind": "Job", "name": "j"},
        }))
        .unwrap();
        let text = describe(&event, &[], Time::from_seconds(0), "").join("\n");
        assert!(text.contains("\nInvolvedObject:\n  kind: Job"), "{text}");
    }

    #[test]
    fn a_schedule_is_described_with_the_time_zone_database_it_goes_by() {
        let (cron_job, _) = Object::from_json(json!({
            "apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "c"},
            "spec": {"schedule": "0 9 * * *", "timeZone": "Europe/Berlin"},
        }))
        .unwrap();
        let text = describe(&cron_job, &[], Time::from_seconds(0), "2026f (built in)").join("\n");
        assert!(text.contains("\nTime zone data:  2026f (built in)\n"), "{text}");
    }

    #[test]
    fn a_secret_is_described_by_its_size() {
        let (secret, _) = Object::from_json(json!({
            "apiVersion": "v1", "kind": "Secret", "type": "Opaque",
            "metadata": {"name": "s", "annotations": {"kubectl.kubernetes.io/last-applied-configuration": "hunter2"}},
            "data": {"password": "aHVudGVyMg=="},
        }))
        .unwrap();
        let text = describe(&secret, &[], Time::from_seconds(0), "").join("\n");
        assert!(text.contains("Data:\n  password: 7 bytes"), "{text}");
        assert!(
            !text.contains("hunter2") && !text.contains("aHVudGVyMg"),
            "{text}"
        );
    }
}
