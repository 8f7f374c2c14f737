//! What is compared of the objects: the fields that controllers write, without times, messages, uids, hashes and random names.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{list, text};

/// The values of each field, by the name of the object. Objects with generated names share an entry, with one value for each.
pub(super) type View = BTreeMap<String, BTreeMap<String, Vec<String>>>;

const COUNT: &str = "count";
const HASH_LABELS: [&str; 3] = [
    "pod-template-hash",
    "controller-revision-hash",
    "controller.kubernetes.io/hash",
];

/// Follows one control plane through a scenario.
#[derive(Default)]
pub(super) struct Observer {
    /// What stands for each uid and hash that was seen so far.
    aliases: BTreeMap<String, String>,
}

impl Observer {
    pub(super) fn view(&mut self, objects: &[Value]) -> View {
        let is_new = |object: &Value| !self.aliases.contains_key(text(&object["metadata"]["uid"]));
        let new: Vec<bool> = objects.iter().map(is_new).collect();
        self.aliases.extend(objects.iter().flat_map(aliases));
        let mut view = View::new();
        for (object, is_new) in objects.iter().zip(new) {
            if object["kind"] == "Event" {
                view.extend(event(object).map(|name| (name, [(COUNT.into(), vec![String::new()])].into())));
                continue;
            }
            let entry = view.entry(self.anonymous(name(object))).or_default();
            let mut fields = fields(object);
            fields.push(("new".into(), is_new.into()));
            fields.push((COUNT.into(), true.into()));
            for (field, value) in fields.into_iter().filter(|(_, value)| !is_zero(value)) {
                let values = entry.entry(field).or_default();
                values.push(self.anonymous(value.to_string()));
                values.sort();
            }
        }
        view
    }

    fn anonymous(&self, text: String) -> String {
        let aliases = self.aliases.iter();
        aliases.fold(text, |text, (random, alias)| text.replace(random, alias))
    }
}

/// Lines of the form `object | field: Kubernetes / Bosun`. If the numbers of objects differ, their fields are not compared.
pub(super) fn differences(theirs: &View, ours: &View) -> Vec<String> {
    let (mut lines, absent) = (Vec::new(), BTreeMap::new());
    for name in theirs.keys().chain(ours.keys()).collect::<BTreeSet<_>>() {
        let sides = [theirs, ours].map(|view| view.get(name).unwrap_or(&absent));
        let [left, right] = sides.map(|fields| fields.get(COUNT).map_or(0, Vec::len));
        if left != right {
            lines.push(format!("{name} | {COUNT}: {left} / {right}"));
            continue;
        }
        for field in sides
            .into_iter()
            .flat_map(BTreeMap::keys)
            .collect::<BTreeSet<_>>()
        {
            let [left, right] =
                sides.map(|fields| fields.get(field).map_or("-".into(), |values| values.join(", ")));
            if left != right {
                lines.push(format!("{name} | {field}: {left} / {right}"));
            }
        }
    }
    lines
}

/// The hash of a template is replaced by its label `version`.
fn aliases(object: &Value) -> Vec<(String, String)> {
    let metadata = &object["metadata"];
    let version = text(&metadata["labels"]["version"]);
    let labels = HASH_LABELS
        .iter()
        .filter_map(|label| metadata["labels"][label].as_str());
    let hashes = labels.filter_map(|value| value.rsplit('-').next());
    let aliases = hashes.map(|hash| (hash.to_owned(), format!("<{version}>")));
    aliases
        .chain([(text(&metadata["uid"]).to_owned(), "<uid>".into())])
        .collect()
}

fn name(object: &Value) -> String {
    let (kind, metadata) = (text(&object["kind"]), &object["metadata"]);
    let (name, prefix) = (text(&metadata["name"]), text(&metadata["generateName"]));
    // The pods of a StatefulSet have a prefix too, but end in their ordinal.
    if prefix.is_empty() || name.len() < prefix.len() + 5 {
        format!("{kind} {name}")
    } else {
        format!("{kind} {prefix}? of {}", text(&metadata["labels"]["version"]))
    }
}

/// Only the occurrence of a reason counts, because the number of Events depends on timing. Nobody records those of a kubelet.
fn event(event: &Value) -> Option<String> {
    let about = &event["involvedObject"];
    let [kind, level, reason] = [&about["kind"], &event["type"], &event["reason"]].map(text);
    (kind != "Pod" && about["namespace"].is_string()).then(|| format!("Event {kind} {level} {reason}"))
}

fn fields(object: &Value) -> Vec<(String, Value)> {
    let (metadata, spec, status) = (&object["metadata"], &object["spec"], &object["status"]);
    let each = |items: &Value, fields: &[&str]| -> Value {
        let line = |item: &Value| {
            json!(fields.iter().map(|field| &item[field]).collect::<Vec<_>>())
                .to_string()
                .replace('"', "")
        };
        json!(list(items).iter().map(line).collect::<BTreeSet<_>>())
    };
    let summary = json!({
        "owners": each(&metadata["ownerReferences"], &["kind", "name", "controller", "blockOwnerDeletion"]),
        "deleted": metadata["deletionTimestamp"].is_string(),
        "revision": object["revision"],
        "placed": spec["nodeName"].is_string(),
        "claim": spec["claimRef"]["name"],
        "tolerations": each(&spec["tolerations"], &["key", "effect"]),
    });
    let mut fields = entries("", &summary);
    fields.extend(entries("label ", &metadata["labels"]));
    fields.extend(entries("annotation ", &metadata["annotations"]));
    let finalizers = list(&metadata["finalizers"]).iter();
    fields.extend(finalizers.map(|name| (format!("finalizer {}", text(name)), true.into())));
    let copied = [
        "replicas",
        "minReadySeconds",
        "volumeName",
        "hostname",
        "subdomain",
    ];
    fields.extend(copied.map(|field| (format!("spec.{field}"), spec[field].clone())));
    let is_pod = object["kind"] == "Pod";
    for condition in list(&status["conditions"]) {
        let [name, holds, reason] = ["type", "status", "reason"].map(|field| text(&condition[field]));
        let value = match (is_pod, name) {
            (true, "Ready") => (holds == "True").into(),
            (true, "DisruptionTarget") | (false, _) => format!("{holds} {reason}").into(),
            (true, _) => continue,
        };
        fields.push((format!("condition {name}"), value));
    }
    for (field, value) in entries("status.", status) {
        let value = match field.as_str() {
            "status.phase" => value,
            "status.conditions" => continue,
            _ if is_pod => continue,
            "status.observedGeneration" => (value == metadata["generation"]).into(),
            _ if field.ends_with("Time") => value.is_string().into(),
            _ => value,
        };
        fields.push((field, value));
    }
    fields
}

fn entries(prefix: &str, map: &Value) -> Vec<(String, Value)> {
    let entries = map.as_object().into_iter().flatten();
    entries
        .map(|(key, value)| (format!("{prefix}{key}"), value.clone()))
        .collect()
}

/// A zero counts as absent. The test of the API compares which of them are written out.
fn is_zero(value: &Value) -> bool {
    [
        json!(null),
        json!(false),
        json!(0),
        json!(""),
        json!([]),
        json!({}),
    ]
    .contains(value)
}
