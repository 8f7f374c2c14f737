//! Any field of any kind gets a value of its type, sensible or not: what the schema alone allows to be asked for.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bosun_proto::{FILE_DESCRIPTOR_SET, Kind};
use prost::Message;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet, MessageOptions};
use serde_json::{Map, Value, json};

/// Fields whose message stands inline in JSON; the descriptors say so in an option that is not read here.
const INLINE: [&str; 8] = [
    "ephemeralContainerCommon",
    "handler",
    "ingressRuleValue",
    "localObjectReference",
    "persistentVolumeSource",
    "rule",
    "ruleWithOperations",
    "volumeSource",
];
/// What texts may say where the field is not in [`KNOWN`].
const WORDS: [&str; 16] = [
    "a",
    "b",
    "",
    "n1",
    "default",
    "kubernetes.io/hostname",
    "example.com/a",
    "metadata.name",
    "1,3-5",
    "0-2147483646",
    "-",
    "A b",
    "ä\u{0}\n",
    "$(A) $$(B",
    "10m",
    "x23456789-123456789-123456789-123456789-123456789-123456789-1234",
];
/// What is understood in some fields.
const KNOWN: [(&str, &[&str]); 24] = [
    ("action", &["FailJob", "FailIndex", "Ignore", "Count", "Restart"]),
    ("completionMode", &["Indexed", "NonIndexed"]),
    ("completedIndexes", &["0", "0-2147483646", "1,3-5", "5-4"]),
    ("concurrencyPolicy", &["Allow", "Forbid", "Replace"]),
    ("effect", &["NoSchedule", "NoExecute", "PreferNoSchedule", ""]),
    ("failedIndexes", &["0", "0-2147483646", "2"]),
    (
        "finalizers",
        &["example.com/a", "orphan", "foregroundDeletion", "kubernetes"],
    ),
    ("medium", &["", "Memory"]),
    ("nodeName", &["n1", "", "n9"]),
    (
        "operator",
        &["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Equal"],
    ),
    (
        "phase",
        &[
            "Pending",
            "Running",
            "Succeeded",
            "Failed",
            "",
            "Active",
            "Terminating",
        ],
    ),
    ("podReplacementPolicy", &["Failed", "TerminatingOrFailed"]),
    ("preemptionPolicy", &["Never", "PreemptLowerPriority"]),
    ("priorityClassName", &["", "system-node-critical"]),
    ("restartPolicy", &["Never", "OnFailure", "Always"]),
    (
        "schedule",
        &[
            "* * * * *",
            "@every 1s",
            "0 0 29 2 *",
            "*/7 3 */2 * mon",
            "@every 2562047h",
        ],
    ),
    ("status", &["True", "False", "Unknown"]),
    ("succeededIndexes", &["0", "0-2", "0-2147483646"]),
    ("timeZone", &["Europe/Berlin", "UTC", "Pacific/Apia"]),
    ("topologyKey", &["kubernetes.io/hostname", "zone"]),
    (
        "type",
        &[
            "Ready",
            "Complete",
            "Failed",
            "FailureTarget",
            "SuccessCriteriaMet",
            "Suspended",
            "DisruptionTarget",
            "Opaque",
        ],
    ),
    ("unhealthyPodEvictionPolicy", &["AlwaysAllow", "IfHealthyBudget"]),
    ("values", &["a", "n1", "5"]),
    ("whenUnsatisfiable", &["DoNotSchedule", "ScheduleAnyway"]),
];
/// Keys of labels, annotations, resources and data.
const KEYS: [&str; 16] = [
    "app",
    "cpu",
    "memory",
    "pods",
    "example.com/gpu",
    "kubernetes.io/hostname",
    "batch.kubernetes.io/job-completion-index",
    "batch.kubernetes.io/job-index-failure-count",
    "controller.kubernetes.io/pod-deletion-cost",
    "bosun.dev/after",
    "bosun.dev/start-deadline",
    "bosun.dev/catch-up",
    "bosun.dev/jitter",
    "bosun.dev/on-overlap",
    "bosun.dev/on-node-loss",
    "A b",
];
const NUMBERS: [i32; 12] = [
    0,
    1,
    2,
    3,
    5,
    60,
    300,
    100_001,
    -1,
    i32::MAX,
    i32::MAX - 1,
    i32::MIN,
];
const QUANTITIES: [&str; 10] = [
    "1",
    "0",
    "100m",
    "1Gi",
    "3",
    "-1",
    "1n",
    "9223372036854775807",
    "1e30",
    "many",
];
/// Without the beginning of 1970: in the binary form it means that there is no time.
const TIMES: [&str; 5] = [
    "2026-01-01T00:00:00Z",
    "2026-01-01T00:01:00Z",
    "1970-01-01T00:00:01Z",
    "0001-01-01T00:00:00Z",
    "9999-12-31T23:59:59Z",
];

/// The messages by their full names, with a dot in front.
static MESSAGES: LazyLock<BTreeMap<String, DescriptorProto>> = LazyLock::new(|| {
    let files = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).expect("the generator wrote it");
    let mut messages = BTreeMap::new();
    for file in files.file {
        for message in &file.message_type {
            let name = format!(".{}.{}", file.package(), message.name());
            for nested in &message.nested_type {
                messages.insert(format!("{name}.{}", nested.name()), nested.clone());
            }
            messages.insert(name, message.clone());
        }
    }
    messages
});

/// Decisions, one after the other; when they run out, each is the first choice. So fewer and smaller ones make a simpler value.
pub(super) struct Choices<'a>(pub(super) std::slice::Iter<'a, u16>);

impl Choices<'_> {
    pub(super) fn pick(&mut self, of: usize) -> usize {
        self.0.next().map_or(0, |choice| usize::from(*choice) % of.max(1))
    }

    fn one_of<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.pick(values.len())]
    }
}

/// Changes one field somewhere in a message of this name, which is at `place` as JSON; or takes one away.
pub(super) fn change(place: &mut Value, message: &str, choices: &mut Choices<'_>) {
    let fields = fields_of(message);
    let object = object_at(place);
    // Some have none: that they are there says it all.
    let Some(field) = fields.get(choices.pick(fields.len())) else {
        return;
    };
    if choices.pick(8) == 7 {
        object.remove(field.name());
        return;
    }
    let value = object.entry(field.name()).or_insert(Value::Null);
    if field.label() != Label::Repeated {
        return change_value(value, field, choices);
    }
    if let Some(entry) = MESSAGES
        .get(field.type_name())
        .filter(|message| is_map_entry(message))
    {
        let key = choices.one_of(&KEYS);
        let value = object_at(value).entry(key).or_insert(Value::Null);
        return change_value(value, &entry.field[1], choices);
    }
    if !value.is_array() {
        *value = json!([]);
    }
    if let Some(items) = value.as_array_mut() {
        let place = choices.pick(items.len() + 1);
        if place == items.len() {
            // Most lists have elements that are alike.
            items.push(items.last().cloned().unwrap_or_default());
        }
        change_value(&mut items[place], field, choices);
    }
}

fn change_value(value: &mut Value, field: &FieldDescriptorProto, choices: &mut Choices<'_>) {
    *value = match field.r#type() {
        Type::String => {
            let known = KNOWN.iter().find(|(name, _)| *name == field.name());
            // One in four is a word that has no business there.
            let words = known.map_or(&WORDS[..], |(_, words)| words);
            json!(if choices.pick(4) == 3 {
                choices.one_of(&WORDS)
            } else {
                choices.one_of(words)
            })
        }
        Type::Bool => json!(choices.pick(2) == 0),
        Type::Bytes => json!(choices.one_of(&["", "aHVudGVyMg==", "e30="])),
        Type::Int64 if choices.pick(8) == 7 => json!(choices.one_of(&[i64::MAX, i64::MIN])),
        Type::Message => match field.type_name().rsplit('.').next().unwrap_or_default() {
            "Time" => json!(choices.one_of(&TIMES)),
            "MicroTime" => json!(choices.one_of(&TIMES).replace('Z', ".000001Z")),
            "Quantity" => json!(choices.one_of(&QUANTITIES)),
            "IntOrString" if choices.pick(2) == 0 => json!(choices.one_of(&NUMBERS)),
            "IntOrString" => json!(choices.one_of(&["50%", "101%", "web", "99999999999%"])),
            "JSONSchemaProps" => json!({"type": choices.one_of(&["object", "array", ""])}),
            "FieldsV1" => json!({"f:spec": {}}),
            "RawExtension" => json!(choices.one_of(&["a", "{}"])),
            _ => return change(value, field.type_name(), choices),
        },
        _ => json!(choices.one_of(&NUMBERS)),
    };
}

/// The fields as they stand in JSON.
fn fields_of(message: &str) -> Vec<&'static FieldDescriptorProto> {
    let known = MESSAGES
        .get(message)
        .unwrap_or_else(|| panic!("no message {message}"));
    let fields = known.field.iter();
    fields
        .flat_map(|field| {
            if INLINE.contains(&field.name()) && field.r#type() == Type::Message {
                fields_of(field.type_name())
            } else {
                vec![field]
            }
        })
        .collect()
}

fn is_map_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(MessageOptions::map_entry)
}

fn object_at(place: &mut Value) -> &mut Map<String, Value> {
    if !place.is_object() {
        *place = json!({});
    }
    place.as_object_mut().expect("it was made one")
}

/// The full name of the message of a kind.
pub(super) fn message_of(kind: Kind) -> String {
    let objects = &MESSAGES[".bosun.api.v1.Object"].field;
    let mut objects = objects.iter().filter(|field| field.number() == kind as i32);
    objects
        .next()
        .expect("each kind has a field")
        .type_name()
        .to_owned()
}
