//! Watches: changes as lines of JSON, as fast as the client reads them.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use std::vec::IntoIter;

use axum::body::Body;
use axum::response::Response;
use bosun_core::refusal::Refusal;
use bosun_proto::{Object, Time};
use bytes::Bytes;
use futures::stream;
use http::StatusCode;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::query::Query;
use super::read::selection;
use super::representation::Representation;
use super::responses::{RestError, response_of_type, status_document};
use super::{ObjectRequest, Rest};
use crate::api::custom_versions::CustomVersion;
use crate::api::watch::{BOOKMARK_INTERVAL, Batch, Event, Watch};
use crate::replica::Freshness;

/// How long a watch lasts if the client does not say: between this and twice as long, at random, so that clients do not
/// all reconnect at the same time. Source: Kubernetes' default.
const WATCH_DURATION_MIN: Duration = Duration::from_mins(30);
/// The longest that a watch lasts, whatever the client says: a year. A clock cannot count all seconds that fit into a request.
const WATCH_DURATION_MAX: Duration = Duration::from_hours(365 * 24);
/// The approximate size of the chunks in which events are sent.
const CHUNK_BYTES: usize = 64 << 10;
/// A watch ends if its client reads nothing for this long while events are pending. The client can resume it later.
const STALLED_CLIENT_TIMEOUT: Duration = Duration::from_mins(1);
/// The annotation of the bookmark that ends the initial events.
pub(super) const INITIAL_EVENTS_END: &str = "k8s.io/initial-events-end";

/// Writes a watch to a client.
struct WatchWriter {
    watch: Watch,
    representation: Representation,
    custom: Option<CustomVersion>,
    now: Box<dyn Fn() -> Time + Send>,
    pending: PendingEvents,
    /// The first event of a table defines its columns.
    has_columns: bool,
    bookmarks: bool,
    /// The client wants a bookmark after the initial events.
    marks_initial: bool,
    until: Instant,
    ended: bool,
}

/// Events that were read from the state and not yet sent. They expire on their own: nothing polls the watch of a
/// stalled client, and it would keep objects in memory that may be gone from the state.
struct PendingEvents {
    events: Arc<Mutex<Option<IntoIter<Event>>>>,
    expiry: Option<AbortOnDropHandle<()>>,
}

impl Default for PendingEvents {
    fn default() -> Self {
        Self {
            events: Arc::new(Mutex::new(Some(Vec::new().into_iter()))),
            expiry: None,
        }
    }
}

impl PendingEvents {
    /// `None` when they have expired.
    fn take(&mut self) -> Option<IntoIter<Event>> {
        self.expiry = None;
        self.events.lock().take()
    }

    fn keep(&mut self, events: IntoIter<Event>) {
        let is_some = !events.as_slice().is_empty();
        *self.events.lock() = Some(events);
        self.expiry = is_some.then(|| {
            let events = Arc::clone(&self.events);
            AbortOnDropHandle::new(bosun_host::spawn(async move {
                tokio::time::sleep(STALLED_CLIENT_TIMEOUT).await;
                events.lock().take();
            }))
        });
    }
}

impl Rest {
    /// Responds with the changes of the selected objects.
    pub(super) async fn watch(&self, request: &ObjectRequest) -> Result<Response, RestError> {
        let query = &request.query;
        let representation = request.representation()?;
        let initial = initial_events(query)?;
        let selection = selection(&request.target, request.custom.as_ref(), query)?;
        let version = Freshness::parse(query.text("resourceVersion"))?;
        let replica = self.operations.replica();
        let from = match (initial, version) {
            (None, _) | (Some(false), Freshness::NotOlderThan(_) | Freshness::Exactly(_)) => version,
            (Some(true), _) => {
                version.snapshot(replica).await?;
                Freshness::Any
            }
            (Some(false), Freshness::MostRecent | Freshness::Any) => {
                Freshness::NotOlderThan(version.snapshot(replica).await?.version())
            }
        };
        let watch = self.operations.watch(selection, from).await?;
        let until = self.end_of_watch(query)?;
        let rest = self.clone();
        let writer = WatchWriter {
            watch,
            representation,
            custom: request.custom.clone(),
            now: Box::new(move || rest.now()),
            pending: PendingEvents::default(),
            has_columns: false,
            bookmarks: query.flag("allowWatchBookmarks"),
            marks_initial: initial == Some(true) && query.flag("allowWatchBookmarks"),
            until,
            ended: false,
        };
        let chunks = stream::unfold(writer, |mut writer| async {
            let chunk = writer.chunk().await?;
            Some((Ok::<_, Infallible>(Bytes::from(chunk)), writer))
        });
        Ok(response_of_type(
            StatusCode::OK,
            "application/json",
            Body::from_stream(chunks),
        ))
    }

    /// When a watch that begins now ends. The client then begins another one.
    pub(super) fn end_of_watch(&self, query: &Query) -> Result<Instant, Refusal> {
        let asked = query.number("timeoutSeconds")?;
        Ok(Instant::now() + watch_duration(asked, || self.host.entropy.next_u64()))
    }
}

/// How long a watch lasts. `asked` is the number of seconds that its client asks for.
fn watch_duration(asked: Option<u64>, random: impl FnOnce() -> u64) -> Duration {
    match asked {
        Some(seconds) if seconds > 0 => Duration::from_secs(seconds).min(WATCH_DURATION_MAX),
        Some(_) | None => WATCH_DURATION_MIN + Duration::from_secs(random() % WATCH_DURATION_MIN.as_secs()),
    }
}

/// Whether the client wants the current objects first; `None` if it does not say. Such a client waits for the bookmark
/// after them, so this parameter must never be ignored.
pub(super) fn initial_events(query: &Query) -> Result<Option<bool>, RestError> {
    let wanted = query.optional_flag("sendInitialEvents");
    match (wanted, query.text("resourceVersionMatch")) {
        (None, "") | (Some(_), "NotOlderThan") => Ok(wanted),
        (None, _) => Err(RestError::invalid_parameter(
            "resourceVersionMatch",
            "is forbidden for a watch unless sendInitialEvents is given, too",
        )),
        (Some(_), _) => Err(RestError::invalid_parameter(
            "sendInitialEvents",
            "needs resourceVersionMatch=NotOlderThan",
        )),
    }
}

impl WatchWriter {
    /// The next events as text; `None` at the end.
    async fn chunk(&mut self) -> Option<Vec<u8>> {
        if self.ended {
            return None;
        }
        let mut pending = self.pending.take()?;
        let mut text = Vec::new();
        while text.is_empty() {
            if pending.as_slice().is_empty() {
                let idle_timeout = self.bookmarks.then_some(BOOKMARK_INTERVAL);
                let next = tokio::time::timeout_at(self.until, self.watch.next_within(idle_timeout)).await;
                match next {
                    Err(_) | Ok(Ok(None)) => return None,
                    Ok(Err(refusal)) => {
                        self.ended = true;
                        write_event(&mut text, "ERROR", &status_document(refusal.to_status()));
                        break;
                    }
                    Ok(Ok(Some(Batch::Changes(events)))) if events.is_empty() => {
                        write_event(&mut text, "BOOKMARK", &self.bookmark(false));
                        break;
                    }
                    Ok(Ok(Some(Batch::Present(events) | Batch::Changes(events)))) => {
                        pending = events.into_iter();
                    }
                }
            }
            self.write_pending(&mut pending, &mut text);
            if self.marks_initial && pending.as_slice().is_empty() {
                self.marks_initial = false;
                write_event(&mut text, "BOOKMARK", &self.bookmark(true));
            }
        }
        self.pending.keep(pending);
        Some(text)
    }

    fn write_pending(&mut self, pending: &mut IntoIter<Event>, text: &mut Vec<u8>) {
        let now = (self.now)();
        while text.len() < CHUNK_BYTES
            && let Some(event) = pending.next()
        {
            let (name, object) = match &event {
                Event::Added(object) => ("ADDED", object),
                Event::Modified(object) => ("MODIFIED", object),
                Event::Deleted(object) => ("DELETED", object),
            };
            self.write_object(text, name, object, now);
        }
    }

    fn write_object(&mut self, text: &mut Vec<u8>, name: &str, object: &Object, now: Time) {
        if matches!(self.representation, Representation::Full(_)) {
            text.extend_from_slice(format!("{{\"type\":\"{name}\",\"object\":").as_bytes());
            self.representation
                .write_item(object, self.custom.as_ref(), now, text);
            text.extend_from_slice(b"}\n");
        } else {
            write_event(
                text,
                name,
                &self
                    .representation
                    .document(object, self.custom.as_ref(), now, !self.has_columns),
            );
            self.has_columns = true;
        }
    }

    /// An event with only the version from which a watch can resume.
    fn bookmark(&self, initial: bool) -> Value {
        let mut metadata = json!({"resourceVersion": self.watch.reached().to_string()});
        if initial {
            metadata["annotations"] = json!({INITIAL_EVENTS_END: "true"});
        }
        match self.representation {
            Representation::Full(view) => {
                let (kind, api_version) = match &self.custom {
                    Some(custom) => (custom.kind(), custom.api_version()),
                    None => (view.kind().info().kind, view.api_version()),
                };
                json!({"kind": kind, "apiVersion": api_version, "metadata": metadata})
            }
            Representation::Metadata => json!({
                "kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": metadata,
            }),
            // A table can only have annotations in the object of a row.
            Representation::Table { api_version, .. } => json!({
                "kind": "Table", "apiVersion": api_version, "metadata": {"resourceVersion": metadata["resourceVersion"]},
                "columnDefinitions": null,
                "rows": [{"cells": [], "object": {
                    "kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": metadata,
                }}],
            }),
        }
    }
}

pub(super) fn write_event(text: &mut Vec<u8>, name: &str, object: &Value) {
    text.extend_from_slice(json!({"type": name, "object": object}).to_string().as_bytes());
    text.push(b'\n');
}

#[cfg(test)]
mod tests {
    use bosun_core::state::Machine;
    use bosun_proto::Kind;

    use super::*;
    use crate::api::authorization::Revocation;
    use crate::api::list::Selection;
    use crate::api::rest::view::View;
    use crate::shared_value::SharedValue;

    #[test]
    fn no_client_asks_for_more_seconds_than_a_clock_can_count() {
        let lasts = |asked| watch_duration(asked, || 60);
        assert_eq!(lasts(Some(1)), Duration::from_secs(1));
        for unlimited in [None, Some(0)] {
            assert_eq!(lasts(unlimited), WATCH_DURATION_MIN + Duration::from_mins(1));
        }
        assert!(Instant::now().checked_add(lasts(Some(u64::MAX))).is_some());
    }

    /// The memory for unread events was held for as long as the connection lived.
    #[tokio::test(start_paused = true)]
    async fn a_client_that_takes_nothing_is_left() {
        let event = || Event::Added(bosun_proto::core_v1::Namespace::default().into());
        let mut pending = PendingEvents::default();
        pending.keep(vec![event(), event()].into_iter());
        tokio::time::sleep(STALLED_CLIENT_TIMEOUT / 2).await;
        let left = pending.take().unwrap();
        assert_eq!(left.len(), 2);
        pending.keep(left);
        tokio::time::sleep(STALLED_CLIENT_TIMEOUT * 2).await;
        assert!(pending.take().is_none());
        // Without pending events, nothing expires.
        let mut pending = PendingEvents::default();
        pending.keep(Vec::new().into_iter());
        tokio::time::sleep(STALLED_CLIENT_TIMEOUT * 2).await;
        assert!(pending.take().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_quiet_watch_says_how_far_it_is_and_ends_in_time() {
        let (_state, snapshots) =
            tokio::sync::watch::channel(SharedValue::new(Machine::default().snapshot()));
        let selection = Selection::parse(Kind::Job, "", "", "").unwrap();
        let mut writer = WatchWriter {
            watch: Watch::new(selection, Some(0), snapshots, Revocation::default()),
            representation: Representation::Full(View::Stored(Kind::Job)),
            custom: None,
            now: Box::new(Time::default),
            pending: PendingEvents::default(),
            has_columns: false,
            bookmarks: true,
            marks_initial: false,
            until: Instant::now() + BOOKMARK_INTERVAL * 5 / 2,
            ended: false,
        };
        let bookmark = json!({"type": "BOOKMARK", "object": {
            "kind": "Job", "apiVersion": "batch/v1", "metadata": {"resourceVersion": "0"},
        }});
        for _ in 0..2 {
            let start = Instant::now();
            let line: Value = serde_json::from_slice(&writer.chunk().await.unwrap()).unwrap();
            assert_eq!((line, start.elapsed()), (bookmark.clone(), BOOKMARK_INTERVAL));
        }
        assert_eq!(writer.chunk().await, None);
    }
}
