//! Events: checks, columns. What becomes an Event is decided in [`crate::event`].

use bosun_proto::Resource;
use bosun_proto::core_v1::{Event, EventSource, ObjectReference};
use bosun_proto::scalars::Time;

use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The namespaces of Events about objects without a namespace.
const NAMESPACE_OF_CLUSTER_EVENTS: [&str; 2] = ["default", "kube-system"];
/// A warning counts as this much younger, so that a burst of routine Events does not push it out.
const WARNING_BONUS_SECONDS: i64 = 1_800;

impl Rules for Event {
    fn name_problem(name: &str) -> Option<String> {
        names::path_segment(name)
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            let about = about(self);
            let namespace = &self.metadata().namespace;
            let fits = if about.namespace.is_empty() {
                NAMESPACE_OF_CLUSTER_EVENTS.contains(&namespace.as_str())
            } else {
                about.namespace == *namespace
            };
            if !fits {
                let message = format!("must be the namespace of the event, which is {namespace:?}");
                check.invalid("involvedObject.namespace", message);
            }
            check.not_negative("count", self.count);
        })
    }

    const SELECTABLE_FIELDS: &'static [&'static str] = &[
        "involvedObject.kind",
        "involvedObject.namespace",
        "involvedObject.name",
        "involvedObject.uid",
        "involvedObject.apiVersion",
        "involvedObject.resourceVersion",
        "involvedObject.fieldPath",
        "reason",
        "reportingComponent",
        "source",
        "type",
    ];

    fn selectable_field(&self, path: &str) -> String {
        let about = about(self);
        let component = self
            .source
            .as_ref()
            .map(|source| source.component.clone())
            .unwrap_or_default();
        match path {
            "involvedObject.kind" => about.kind,
            "involvedObject.namespace" => about.namespace,
            "involvedObject.name" => about.name,
            "involvedObject.uid" => about.uid,
            "involvedObject.apiVersion" => about.api_version,
            "involvedObject.resourceVersion" => about.resource_version,
            "involvedObject.fieldPath" => about.field_path,
            "reason" => self.reason.clone(),
            "reportingComponent" => self.reporting_component.clone(),
            "source" if component.is_empty() => self.reporting_component.clone(),
            "source" => component,
            "type" => self.r#type.clone(),
            _ => String::new(),
        }
    }

    const NAME_FIRST: bool = false;

    const COLUMNS: &'static [Column] = &[
        Column::new("Last Seen"),
        Column::new("Type"),
        Column::new("Reason"),
        Column::new("Object"),
        Column::new("Message"),
        Column::wide("Subobject"),
        Column::wide("Source"),
        Column::wide("First Seen"),
        Column::wide("Count"),
        Column::wide("Name"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let about = about(self);
        let first = self.first_timestamp.or_else(|| self.event_time.map(Time::from));
        let series = self.series.as_ref();
        let last = series
            .and_then(|series| series.last_observed_time)
            .map(Time::from)
            .or(self.last_timestamp)
            .or(first);
        let count = series.map_or(self.count, |series| series.count).max(1);
        vec![
            age::since(last, now),
            self.r#type.clone(),
            self.reason.clone(),
            format!("{}/{}", about.kind.to_lowercase(), about.name),
            self.message.trim().to_owned(),
            about.field_path,
            source(self),
            age::since(first, now),
            count.to_string(),
            self.metadata().name.clone(),
        ]
    }
}

/// When the Event last happened.
pub fn last_seen(event: &Event) -> Option<Time> {
    let series = event
        .series
        .as_ref()
        .and_then(|series| series.last_observed_time)
        .map(Time::from);
    [
        event.last_timestamp,
        series,
        event.event_time.map(Time::from),
        event.metadata().creation_timestamp,
    ]
    .into_iter()
    .flatten()
    .max()
}

/// When there are too many Events, those with the earliest of these times are deleted.
pub(crate) fn eviction_time(event: &Event) -> Time {
    let bonus = if event.r#type == "Warning" {
        WARNING_BONUS_SECONDS
    } else {
        0
    };
    last_seen(event).unwrap_or_default().plus_seconds(bonus)
}

fn about(event: &Event) -> ObjectReference {
    event.involved_object.clone().unwrap_or_default()
}

fn source(event: &Event) -> String {
    let EventSource { component, host } = event.source.clone().unwrap_or_default();
    let component = if component.is_empty() {
        event.reporting_component.clone()
    } else {
        component
    };
    if host.is_empty() {
        component
    } else {
        format!("{component}, {host}")
    }
}
