//! Views: the groups and versions under which objects are shown. Every kind has the one in the kind table. Events have
//! a second one, events.k8s.io/v1, in which some fields have other names. HorizontalPodAutoscalers also have autoscaling/v1.

use bosun_core::admission::PatchType;
use bosun_core::field_error::{FieldError, FieldErrorKind};
use bosun_core::kinds::horizontal_pod_autoscaler::version_1;
use bosun_core::refusal::Refusal;
use bosun_proto::core_v1::{self, EventSource};
use bosun_proto::schema::{self, Described};
use bosun_proto::selector::FieldSelector;
use bosun_proto::times::Times;
use bosun_proto::{Kind, Object, autoscaling_v1, events_v1};
use bytes::Bytes;
use prost::Message;
use serde_json::Value;

use super::request_body::{self, check_size, invalid_body};
use super::responses::{RestError, typed_document};

/// A kind as one group and version shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum View {
    /// As it is stored.
    Stored(Kind),
    /// An Event as events.k8s.io/v1 shows it.
    NewerEvent,
    /// A HorizontalPodAutoscaler as autoscaling/v1 shows it.
    OlderAutoscaler,
}

/// Fields of an Event: the stored name, and the name in events.k8s.io/v1.
const OTHER_NAMES: [(&str, &str); 7] = [
    ("count", "deprecatedCount"),
    ("firstTimestamp", "deprecatedFirstTimestamp"),
    ("involvedObject", "regarding"),
    ("lastTimestamp", "deprecatedLastTimestamp"),
    ("message", "note"),
    ("reportingComponent", "reportingController"),
    ("source", "deprecatedSource"),
];

/// The name of a field in the other view. A name that only one view has becomes one that the other view does not know,
/// and is then reported as an unknown field.
fn other_name(name: &str) -> &str {
    let pair = OTHER_NAMES.iter().find(|(old, new)| *old == name || *new == name);
    pair.map_or(name, |(old, new)| if *old == name { new } else { old })
}

/// A path whose first field has the name of the other view.
fn other_path(path: &str, separator: char) -> String {
    match path.split_once(separator) {
        Some((first, rest)) => format!("{}{separator}{rest}", other_name(first)),
        None => other_name(path).to_owned(),
    }
}

/// Renames the fields of a document for the other view and sets its apiVersion. Anything but an object stays as it is.
fn other_fields(document: Value, api_version: &str) -> Value {
    let Value::Object(fields) = document else {
        return document;
    };
    let renamed = fields.into_iter().map(|(name, value)| match name.as_str() {
        "apiVersion" => (name, api_version.into()),
        _ => (other_name(&name).to_owned(), value),
    });
    Value::Object(renamed.collect())
}

impl View {
    /// All kinds in all their views.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let stored = Kind::ALL.iter().copied().map(Self::Stored);
        stored.chain([Self::NewerEvent, Self::OlderAutoscaler])
    }

    /// The kind of its objects.
    pub(crate) fn kind(self) -> Kind {
        match self {
            Self::Stored(kind) => kind,
            Self::NewerEvent => Kind::Event,
            Self::OlderAutoscaler => Kind::HorizontalPodAutoscaler,
        }
    }

    /// Its group and version.
    pub(crate) fn group_version(self) -> (&'static str, &'static str) {
        match self {
            Self::Stored(kind) => (kind.info().group, kind.info().version),
            Self::NewerEvent => ("events.k8s.io", "v1"),
            Self::OlderAutoscaler => ("autoscaling", "v1"),
        }
    }

    /// Group and version in one text, as objects have it.
    pub(crate) fn api_version(self) -> &'static str {
        match self {
            Self::Stored(kind) => kind.api_version(),
            Self::NewerEvent => "events.k8s.io/v1",
            Self::OlderAutoscaler => version_1::API_VERSION,
        }
    }

    /// The schema of its objects.
    pub(super) fn schema(self) -> &'static schema::Message {
        match self {
            Self::Stored(kind) => schema::of_kind(kind),
            Self::NewerEvent => events_v1::Event::schema(),
            Self::OlderAutoscaler => autoscaling_v1::HorizontalPodAutoscaler::schema(),
        }
    }

    /// An object in this view.
    pub(crate) fn shown(self, object: &Object) -> Value {
        match self {
            Self::Stored(_) => object.to_json(),
            Self::NewerEvent => other_fields(object.to_json(), self.api_version()),
            Self::OlderAutoscaler => version_1::shown(object.to_json()),
        }
    }

    /// Converts a document of this view to the stored form.
    pub(crate) fn stored(self, document: Value) -> Value {
        match self {
            Self::Stored(_) => document,
            Self::NewerEvent => other_fields(document, self.kind().api_version()),
            Self::OlderAutoscaler => version_1::stored(document),
        }
    }

    /// Decodes the binary form of this view.
    pub(super) fn decode(self, bytes: &[u8]) -> Result<Object, RestError> {
        match self {
            Self::Stored(kind) => {
                bosun_proto::with_message_type!(kind, Stored => check_size::<Stored>(bytes))?;
                Object::from_kubernetes_bytes(kind, bytes).map_err(invalid_body)
            }
            Self::NewerEvent => self.decode_as::<events_v1::Event>(bytes),
            Self::OlderAutoscaler => self.decode_as::<autoscaling_v1::HorizontalPodAutoscaler>(bytes),
        }
    }

    fn decode_as<M: Message + prost::Name + Default + Times + serde::Serialize>(
        self,
        bytes: &[u8],
    ) -> Result<Object, RestError> {
        check_size::<M>(bytes)?;
        let mut message = M::decode(bytes).map_err(invalid_body)?;
        message.drop_zero_times();
        let document = typed_document(self.api_version(), self.kind().info().kind, &message);
        let (object, _) = Object::from_json(self.stored(document)).map_err(invalid_body)?;
        Ok(object)
    }

    /// Checks new objects for requirements that only this view has.
    pub(super) fn check_new(self, object: &Object) -> Result<(), Refusal> {
        let (Self::NewerEvent, Object::Event(event)) = (self, object) else {
            return Ok(());
        };
        let problems = problems_of(event);
        if problems.is_empty() {
            Ok(())
        } else {
            Err(Refusal::Invalid(object.key(), problems))
        }
    }

    /// Converts the path of a stored field to this view.
    pub(super) fn shown_path(self, path: &str) -> String {
        match self {
            Self::Stored(_) | Self::OlderAutoscaler => path.to_owned(),
            Self::NewerEvent => other_path(path, '.'),
        }
    }

    /// Converts a field selector of this view to the stored form.
    pub(super) fn selector(self, text: &str) -> String {
        // An invalid selector is refused later, by the code that uses it.
        let (Self::NewerEvent, Ok(mut selector)) = (self, text.parse::<FieldSelector>()) else {
            return text.to_owned();
        };
        for term in &mut selector.terms {
            term.path = other_path(&term.path, '.');
        }
        selector.to_string()
    }

    /// Converts a patch of this view to the stored form. For an autoscaler, admission converts the object instead.
    pub(super) fn patch(self, patch_type: PatchType, content: &Bytes) -> Bytes {
        if self != Self::NewerEvent {
            return content.clone();
        }
        match (request_body::json(content), patch_type) {
            (Ok(patch), PatchType::Merge | PatchType::Strategic) => self.stored(patch).to_string().into(),
            (Ok(patch), PatchType::Json) => self.operations(patch).to_string().into(),
            (Err(_), _) => content.clone(),
        }
    }

    fn operations(self, mut patch: Value) -> Value {
        for operation in patch.as_array_mut().into_iter().flatten() {
            let is_whole = operation["path"] == "";
            for (name, value) in operation.as_object_mut().into_iter().flatten() {
                match (name.as_str(), value.as_str()) {
                    ("path" | "from", Some(path)) => {
                        if let Some(path) = path.strip_prefix('/') {
                            *value = format!("/{}", other_path(path, '/')).into();
                        }
                    }
                    ("value", _) if is_whole => *value = self.stored(value.take()),
                    _ => {}
                }
            }
        }
        patch
    }
}

/// Refuses a change of an Event other than of its metadata and `series`. `changed` has the stored form. Source: Kubernetes.
pub(super) fn check_event_change(stored: &Object, changed: &Value) -> Result<(), Refusal> {
    const FIXED: [&str; 6] = [
        "action",
        "eventTime",
        "reason",
        "related",
        "reportingInstance",
        "type",
    ];
    // Go writes `{}` for a field that is not set.
    let is_set =
        |value: &&Value| !value.is_null() && value.as_object().is_none_or(|fields| !fields.is_empty());
    let old = stored.to_json();
    let fixed = FIXED.into_iter().chain(OTHER_NAMES.map(|(name, _)| name));
    let wrong: Vec<_> = fixed
        .filter(|name| old.get(name).filter(is_set) != changed.get(name).filter(is_set))
        .map(|name| FieldError::invalid(other_name(name), "field is immutable: create another Event"))
        .collect();
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(Refusal::Invalid(stored.key(), wrong))
    }
}

/// The problems of a new Event. Source: Kubernetes, which is lenient only with Events of v1.
fn problems_of(event: &core_v1::Event) -> Vec<FieldError> {
    let problem = |kind, message: &'static str| {
        move |(field, _): (&str, bool)| FieldError {
            field: field.into(),
            kind,
            message: message.into(),
        }
    };
    let missing = [
        ("action", event.action.is_empty()),
        ("eventTime", event.event_time.is_none()),
        ("reason", event.reason.is_empty()),
        ("reportingController", event.reporting_component.is_empty()),
        ("reportingInstance", event.reporting_instance.is_empty()),
        ("type", event.r#type.is_empty()),
    ];
    let outdated = [
        ("deprecatedCount", event.count != 0),
        ("deprecatedFirstTimestamp", event.first_timestamp.is_some()),
        ("deprecatedLastTimestamp", event.last_timestamp.is_some()),
        (
            "deprecatedSource",
            event
                .source
                .as_ref()
                .is_some_and(|source| *source != EventSource::default()),
        ),
    ];
    let missing = missing.into_iter().filter(|(_, wrong)| *wrong);
    let outdated = outdated.into_iter().filter(|(_, wrong)| *wrong);
    missing
        .map(problem(FieldErrorKind::Required, "each new Event has one"))
        .chain(outdated.map(problem(FieldErrorKind::Forbidden, "only Events of v1 have it")))
        .collect()
}

#[cfg(test)]
#[path = "view_tests.rs"]
mod tests;
