//! Watches: the changes after a version, in order, across broken connections.

use crate::client::{Client, object_from, unexpected};
use crate::error::ApiError;
use crate::list::Query;
use crate::retry::{Attempts, RetrySafety};
use bosun_proto::{Object, api};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Streaming;

/// A stream that breaks sooner than this counts as another failure in a row.
const STOOD_WELL: Duration = Duration::from_secs(1);

/// What happened to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// It was created, or is newly selected.
    Added,
    /// It has changed.
    Modified,
    /// It was deleted, or is no longer selected.
    Deleted,
}

/// One change.
#[derive(Clone, Debug)]
pub struct Change {
    /// What happened.
    pub kind: ChangeKind,
    /// The object after the change or, if it is gone, as it last was.
    pub object: Object,
}

/// A stream of changes. It reconnects by itself and resumes after the last change it returned.
#[derive(Debug)]
pub struct Watch {
    client: Client,
    query: Query,
    resource_version: String,
    stream: Option<Streaming<api::WatchEvent>>,
    opened: Option<Instant>,
    attempts: Attempts,
}

impl Watch {
    pub(crate) fn new(client: Client, query: Query, resource_version: &str) -> Self {
        let attempts = Attempts::new(client.retry_timeouts);
        Self {
            client,
            query,
            resource_version: resource_version.to_owned(),
            stream: None,
            opened: None,
            attempts,
        }
    }

    /// All changes up to this version have been returned.
    pub fn resource_version(&self) -> &str {
        &self.resource_version
    }

    /// Waits for the next change. Dropping the future loses nothing.
    ///
    /// # Errors
    /// [`ApiError::TooOld`] when the watch cannot resume; any other error after the client's retry timeout.
    pub async fn next(&mut self) -> Result<Change, ApiError> {
        loop {
            match self.step().await {
                Ok(Some(change)) => return Ok(change),
                Ok(None) => {}
                Err(ApiError::TooOld { .. }) => {
                    self.stream = None;
                    return Err(ApiError::TooOld {
                        resource_version: self.resource_version.clone(),
                    });
                }
                Err(error) => {
                    self.stream = None;
                    self.client.note_answer(Some(&error));
                    // A stream that lasted for a while was a success, even without changes.
                    let stood = self.opened.take().map(|opened| opened.elapsed());
                    if stood.is_some_and(|stood| stood > STOOD_WELL) {
                        self.attempts.succeeded();
                    }
                    let pause = self
                        .attempts
                        .pause_after(&error, RetrySafety::Safe, Instant::now());
                    let Some(pause) = pause else { return Err(error) };
                    tracing::debug!(%error, ?pause, "watch broke, resuming");
                    tokio::time::sleep(pause).await;
                }
            }
        }
    }

    /// Opens the stream, or reads one event; `None` if the event was not a change.
    async fn step(&mut self) -> Result<Option<Change>, ApiError> {
        let Some(stream) = &mut self.stream else {
            let request = self.query.watch_request(&self.resource_version);
            let mut objects = self.client.objects();
            let opened = objects
                .watch(request)
                .await
                .map_err(|status| self.client.error(&status))?;
            self.stream = Some(opened.into_inner());
            self.client.note_answer(None);
            self.opened = Some(Instant::now());
            return Ok(None);
        };
        let event = stream
            .message()
            .await
            .map_err(|status| self.client.error(&status))?;
        let Some(event) = event else {
            // Servers end a watch from time to time. That is not a failure, but must not cause a busy loop.
            return Err(ApiError::Timeout {
                detail: "the server ended the watch".to_owned(),
            });
        };
        self.attempts.succeeded();
        let change = change_from(event.r#type(), event.object)?;
        // Within the current objects, there is no version to resume from.
        if !event.resource_version.is_empty() {
            self.resource_version = event.resource_version;
        }
        Ok(change)
    }
}

fn change_from(
    event: api::watch_event::Type,
    object: Option<api::Object>,
) -> Result<Option<Change>, ApiError> {
    let kind = match event {
        api::watch_event::Type::Bookmark => return Ok(None),
        api::watch_event::Type::Added => ChangeKind::Added,
        api::watch_event::Type::Modified => ChangeKind::Modified,
        api::watch_event::Type::Deleted => ChangeKind::Deleted,
        api::watch_event::Type::Unspecified => return Err(unexpected("a watch event of no type")),
    };
    Ok(Some(Change {
        kind,
        object: object_from(object)?,
    }))
}
