//! Watches as streams of messages.

use bosun_proto::api;
use futures::{Stream, StreamExt, stream};
use tonic::Status;

use crate::api::watch::{BOOKMARK_INTERVAL, Batch, Event, Watch};
use crate::refusals::status_of;

/// The events of a watch, and bookmarks if the client wants them.
pub(super) fn watch_stream(
    watch: Watch,
    bookmarks: bool,
) -> impl Stream<Item = Result<api::WatchEvent, Status>> {
    let batches = stream::unfold(Some(watch), move |watch| async move {
        let mut watch = watch?;
        let next = watch.next_within(bookmarks.then_some(BOOKMARK_INTERVAL)).await;
        match next {
            Ok(None) => None,
            Ok(Some(batch)) => {
                let mut messages = messages_of(&batch, watch.reached());
                if bookmarks && messages.is_empty() {
                    messages.push(Ok(bookmark(watch.reached())));
                }
                Some((messages, Some(watch)))
            }
            Err(refusal) => Some((vec![Err(status_of(refusal))], None)),
        }
    });
    batches.flat_map(stream::iter)
}

fn messages_of(batch: &Batch, reached: u64) -> Vec<Result<api::WatchEvent, Status>> {
    match batch {
        Batch::Changes(events) => events.iter().map(|event| Ok(message_of(event))).collect(),
        Batch::Present(events) => {
            let last = events.len().saturating_sub(1);
            let numbered = events.iter().enumerate();
            let messages = numbered.map(|(number, event)| {
                let resource_version = if number == last {
                    reached.to_string()
                } else {
                    String::new()
                };
                Ok(api::WatchEvent {
                    resource_version,
                    ..message_of(event)
                })
            });
            messages.collect()
        }
    }
}

fn message_of(event: &Event) -> api::WatchEvent {
    use api::watch_event::Type;
    let (kind, object) = match event {
        Event::Added(object) => (Type::Added, object),
        Event::Modified(object) => (Type::Modified, object),
        Event::Deleted(object) => (Type::Deleted, object),
    };
    api::WatchEvent {
        r#type: kind.into(),
        resource_version: object.metadata().resource_version.clone(),
        object: Some(object.to_wire()),
    }
}

fn bookmark(version: u64) -> api::WatchEvent {
    api::WatchEvent {
        r#type: api::watch_event::Type::Bookmark.into(),
        object: None,
        resource_version: version.to_string(),
    }
}
