//! Warns before the disk of a server is full: in the server's log, and by an Event. A server that cannot write to its disk stops.

use std::sync::Arc;
use std::time::Duration;

use bosun_core::event;
use bosun_core::problems::{DISK_NEARLY_FULL, DISK_WARNING_SECONDS};
use bosun_host::Space;
use bosun_proto::Object;
use bosun_proto::api::CreateRequest;
use bosun_proto::api::objects_client::ObjectsClient;
use http::HeaderMap;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::HealthWarnings;
use crate::api::rest::ForwardedObjects;
use crate::audit::AuditedRequest;
use crate::caller::{Caller, CallsFor, Requester};

/// How often a server looks.
const CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// How often a warning is repeated. `bosun status` shows it for a little longer.
const REPEAT_INTERVAL: Duration = Duration::from_secs(DISK_WARNING_SECONDS as u64);

impl HealthWarnings {
    /// Starts to watch the disk with the data directory, until `end`. `objects` stores the Event.
    pub(crate) fn watch_disk(&self, objects: &ForwardedObjects, end: &CancellationToken) {
        bosun_host::spawn(self.clone().warn_until(end.clone(), objects.clone()));
    }

    async fn warn_until(self, end: CancellationToken, objects: ForwardedObjects) {
        let mut warned_at: Option<Instant> = None;
        loop {
            tokio::select! {
                () = end.cancelled() => return,
                () = sleep(CHECK_INTERVAL) => {}
            }
            let is_due = warned_at.is_none_or(|at| at.elapsed() >= REPEAT_INTERVAL);
            if is_due
                && let Some(space) = self.disk_space().await
                && let Some(shortage) = shortage(space)
            {
                warned_at = Some(Instant::now());
                self.warn(space, &shortage, objects.clone()).await;
            }
        }
    }

    /// `None` if that cannot be found out.
    async fn disk_space(&self) -> Option<Space> {
        let host = &self.server.host;
        let (disk, directory) = (Arc::clone(&host.disk), self.server.data_directory.clone());
        // The records of Jobs may have a file system of their own.
        let look = move || match disk.space(&directory.join(crate::job_records::DIRECTORY)) {
            Ok(of_records) if shortage(of_records).is_some() => Ok(of_records),
            Ok(_) | Err(_) => disk.space(&directory),
        };
        host.workers.run("disk-space", look).await.ok()?.ok()
    }

    async fn warn(&self, space: Space, shortage: &str, objects: ForwardedObjects) {
        let server = &*self.server;
        let directory = server.data_directory.display();
        let message = format!(
            "{shortage} on the disk with {directory}: free some space, because the server stops when it cannot write"
        );
        tracing::warn!(
            %directory,
            free_mebibytes = space.free >> 20,
            shortage,
            "the disk of this server is nearly full: free some space, because the server stops when it cannot write"
        );
        self.record_warning(DISK_NEARLY_FULL, message, objects).await;
    }

    /// Stores an Event about this server, if a leader takes it.
    pub(super) async fn record_warning(&self, reason: &str, message: String, objects: ForwardedObjects) {
        let server = &*self.server;
        let event = event::about_server(&server.name, reason, message, server.replica.now());
        let itself = Caller::Server(server.replica.raft().server_id());
        let requester = Requester::new(itself, &HeaderMap::new(), AuditedRequest::default());
        let request = CreateRequest {
            object: Some(Object::from(event).into_wire()),
            dry_run: false,
        };
        let mut objects = ObjectsClient::new(CallsFor::new(requester, objects));
        if let Err(status) = Box::pin(objects.create(request)).await {
            tracing::debug!(%status, reason, "the warning is only in the log");
        }
    }
}

/// Says what the disk is short of, if of anything.
fn shortage(space: Space) -> Option<String> {
    if space.is_nearly_full() {
        Some(format!(
            "only {} of {} MiB are free",
            space.free >> 20,
            space.total >> 20
        ))
    } else if space.free_names < space.names / 10 {
        Some(format!(
            "only {} of {} inodes are free",
            space.free_names, space.names
        ))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_short_of_bytes_or_of_inodes() {
        for (free, free_names, names, expected) in [
            (50, 10, 100, None),
            (50, 0, 0, None),
            (9, 50, 100, Some("only 9 of 100 MiB are free")),
            (50, 9, 100, Some("only 9 of 100 inodes are free")),
        ] {
            let space = Space {
                total: 100 << 20,
                free: free << 20,
                names,
                free_names,
            };
            assert_eq!(shortage(space).as_deref(), expected);
        }
    }
}
