//! Owns the rows of objects: which columns a call shows, around the cells that each kind in bosun-core gives.

use super::table::Table;
use crate::any_kind::AnyKind;
use crate::output::names::reference_to;
use bosun_core::json_path;
use bosun_core::kinds;
use bosun_proto::core_v1::Event;
use bosun_proto::{Kind, Object, Resource as _, Time};

/// Which columns to show.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Columns {
    /// Also those of `-o wide`.
    pub(crate) wide: bool,
    /// The namespace in front.
    pub(crate) namespaces: bool,
    /// The labels at the end.
    pub(crate) labels: bool,
    /// The kind before each name, where several kinds are shown.
    pub(crate) kinds: bool,
}

impl Columns {
    /// A table with the headings of a kind.
    pub(crate) fn table(self, kind: Kind) -> Table {
        self.table_of(&AnyKind::BuiltIn(kind))
    }

    /// The same for a kind that may be a custom one.
    pub(crate) fn table_of(self, kind: &AnyKind) -> Table {
        let own = headings(kind).into_iter().filter(|(_, wide)| self.wide || !wide);
        let namespace = self.shows_namespace(kind).then_some("Namespace");
        let labels = self.labels.then_some("Labels");
        let name = Some("Name").filter(|_| kinds::name_first(kind.row()));
        Table::new(
            namespace
                .into_iter()
                .chain(name)
                .chain(own.map(|(name, _)| name))
                .chain(labels),
        )
    }

    /// The row of an object.
    pub(crate) fn row(self, object: &Object, now: Time) -> Vec<String> {
        self.row_of(&AnyKind::BuiltIn(object.kind()), object, now)
    }

    /// The same for an object that may be a custom one.
    pub(crate) fn row_of(self, kind: &AnyKind, object: &Object, now: Time) -> Vec<String> {
        let metadata = object.metadata();
        let mut row = Vec::new();
        if self.shows_namespace(kind) {
            row.push(metadata.namespace.clone());
        }
        if kinds::name_first(kind.row()) {
            row.push(if self.kinds {
                reference_to(object)
            } else {
                metadata.name.clone()
            });
        }
        let own = headings(kind).into_iter().zip(cells(kind, object, now));
        row.extend(
            own.filter(|((_, wide), _)| self.wide || !wide)
                .map(|(_, cell)| cell),
        );
        if self.labels {
            let labels: Vec<String> = metadata
                .labels
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect();
            row.push(if labels.is_empty() {
                "<none>".to_owned()
            } else {
                labels.join(",")
            });
        }
        row
    }

    fn shows_namespace(self, kind: &AnyKind) -> bool {
        self.namespaces && kind.is_namespaced()
    }
}

/// The columns after the name, each with whether only `-o wide` shows it.
fn headings(kind: &AnyKind) -> Vec<(&str, bool)> {
    match kind.version() {
        Some(version) => version
            .columns()
            .iter()
            .map(|column| (column.name.as_str(), column.priority > 0))
            .collect(),
        None => kinds::columns(kind.row())
            .iter()
            .map(|column| (column.name, column.wide))
            .collect(),
    }
}

fn cells(kind: &AnyKind, object: &Object, now: Time) -> Vec<String> {
    let Some(version) = kind.version() else {
        return kinds::cells(object, now);
    };
    let cells = version.cells(&object.to_json(), now);
    cells
        .iter()
        .map(|cell| {
            if cell.is_null() {
                "<none>".to_owned()
            } else {
                json_path::text(cell)
            }
        })
        .collect()
}

/// Sorts Events by when they happened last. Objects of other kinds come first, and keep their order.
pub(crate) fn sort_events(objects: &mut [Object]) {
    objects.sort_by_key(|object| Event::from_object(object).and_then(|event| last_seen(event)));
}

/// When an event happened last.
pub(crate) fn last_seen(event: &Event) -> Option<Time> {
    let of_series = event
        .series
        .as_ref()
        .and_then(|series| series.last_observed_time)
        .map(Time::from);
    of_series
        .or(event.last_timestamp)
        .or_else(|| event.event_time.map(Time::from))
        .or(event.metadata().creation_timestamp)
}
