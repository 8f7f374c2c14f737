//! Picks the part of a good answer that a case is about, without what differs by chance.

use serde_json::{Map, Value, json};

use super::recording::{Case, text};

/// Fields of which only their presence counts.
const BY_CHANCE: [&str; 9] = [
    "continue",
    "creationTimestamp",
    "deletionTimestamp",
    "expirationTimestamp",
    "lastPhaseTransitionTime",
    "lastTransitionTime",
    "resourceVersion",
    "time",
    "token",
];
const TIME_COLUMNS: [&str; 4] = ["Age", "Created At", "First Seen", "Last Seen"];

pub(super) fn of(case: &Case, body: &Value) -> Value {
    let metadata = &body["metadata"];
    let columns = || elements(&body["columnDefinitions"]).map(|column| (text(&column["name"]), column));
    let mut object = body.clone();
    let view = match case.view.as_str() {
        "status" | "everything" => object,
        "object" => without_status(object),
        "managers" => {
            let name = |entry: &Value| {
                ["manager", "operation", "subresource"]
                    .map(|part| text(&entry[part]))
                    .join(" ")
            };
            let entries = elements(&metadata["managedFields"]);
            object["managers"] = entries
                .map(|entry| (name(entry), entry["fieldsV1"].clone()))
                .collect();
            without_status(object)
        }
        "kind" => json!([body["kind"], body["apiVersion"]]),
        "kind of row" => body["rows"][0]["object"]["kind"].clone(),
        "columns" => columns()
            .map(|(name, column)| (name, json!([column["type"], column["priority"]])))
            .collect(),
        "cells" => {
            let cells = columns()
                .map(|(name, _)| name)
                .zip(elements(&body["rows"][0]["cells"]).cloned());
            cells.filter(|(name, _)| !TIME_COLUMNS.contains(name)).collect()
        }
        "names" => {
            let names: Vec<_> = elements(&body["items"])
                .map(|item| &item["metadata"]["name"])
                .collect();
            json!({"names": names, "has more": !text(&metadata["continue"]).is_empty()})
        }
        "remaining" => metadata.get("remainingItemCount").is_some().into(),
        "deletion" => json!([
            body["kind"],
            metadata["finalizers"],
            metadata["deletionGracePeriodSeconds"]
        ]),
        "events" => events(body),
        "written status" => written_status(case, &body["status"]),
        other => resources(other.strip_prefix("resource ").expect("a known view"), body),
    };
    normal(view)
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Controllers write it, and only Bosun has any.
fn without_status(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, value| name != "status" || value.is_string());
    }
    object
}

fn events(body: &Value) -> Value {
    let events = body.as_array().map_or(std::slice::from_ref(body), Vec::as_slice);
    let events = events.iter().filter(|event| event["type"] != "BOOKMARK");
    let told = |event: &Value| {
        format!(
            "{} {} {}",
            event["type"], event["object"]["metadata"]["name"], event["object"]["code"]
        )
    };
    let mut events: Vec<_> = events.map(told).collect();
    events.sort();
    events.into()
}

/// The fields that the request has set. Its conditions have the reason R.
fn written_status(case: &Case, status: &Value) -> Value {
    let sent: Value = serde_json::from_str(text(&case.request["body"])).expect("JSON");
    let fields = sent["status"].as_object().expect("a status").keys();
    let mut written: Value = fields.map(|name| (name, status[name].clone())).collect();
    let conditions = elements(&status["conditions"]).filter(|condition| condition["reason"] == "R");
    written["conditions"] = conditions.cloned().collect();
    written
}

/// The entries of discovery for one resource and its subresources.
fn resources(plural: &str, body: &Value) -> Value {
    let own =
        elements(&body["resources"]).filter(|entry| text(&entry["name"]).split('/').next() == Some(plural));
    let entry = |entry: &Value| {
        let mut shown = entry.clone();
        shown["verbs"] = elements(&entry["verbs"]).map(|verb| (text(verb), true)).collect();
        shown["storageVersionHash"] = Value::Null;
        (text(&entry["name"]).to_owned(), shown)
    };
    own.map(entry).collect()
}

fn normal(value: Value) -> Value {
    match value {
        Value::String(text) if is_uid(&text) => "<uid>".into(),
        Value::String(text) if is_drawn_address(&text) => "<cluster IP>".into(),
        Value::Array(elements) => elements.into_iter().map(normal).collect(),
        Value::Object(fields) => {
            let is_of_controllers =
                |name: &str| name.starts_with("deployment.kubernetes.io/") || name.starts_with("bosun.dev/");
            let mut kept = Map::new();
            for (name, value) in fields {
                let is_by_chance = BY_CHANCE.contains(&name.as_str()) && !text(&value).is_empty();
                let value = if is_by_chance || is_drawn_port(&name, &value) {
                    "<set>".into()
                } else {
                    normal(value)
                };
                let is_empty = name == "annotations" && value == json!({});
                if name != "managedFields" && !is_of_controllers(&name) && !is_empty {
                    kept.insert(name, value);
                }
            }
            if let (Some(Value::String(prefix)), Some(Value::String(name))) =
                (kept.get("generateName"), kept.get("name"))
                && name.starts_with(prefix.get(..58).unwrap_or(prefix))
            {
                kept["name"] = format!("<{} letters>", name.len()).into();
            }
            kept.into()
        }
        other => other,
    }
}

/// Cases ask only for addresses at the start of the range. Kubernetes answers a dry run with the range's own address.
fn is_drawn_address(text: &str) -> bool {
    let octets = text.parse().map(|address: std::net::Ipv4Addr| address.octets());
    matches!(octets, Ok([10, 96, 1..=255, _] | [10, 96, 0, 0 | 16..=255]))
}

/// Cases ask only for ports at the start of the range.
fn is_drawn_port(field: &str, value: &Value) -> bool {
    ["nodePort", "healthCheckNodePort"].contains(&field) && value.as_u64() > Some(30_050)
}

fn is_uid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
}
