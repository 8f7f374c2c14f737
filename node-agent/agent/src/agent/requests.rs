//! Starts the tasks that serve the requests of servers: archives of images, output, and streams to pods.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::node::{OpenArchive, OpenDialogue, OpenLogs};
use bosun_runtime::Runtime;

use super::Agent;
use crate::logs::requests::{self, log_request};
use crate::streams::{self, target};

impl<R: Runtime> Agent<R> {
    pub(super) fn open_archive(&mut self, open: OpenArchive) -> BTreeSet<Arc<str>> {
        if let Some(images) = self.container_tasks.images.clone() {
            bosun_host::spawn_in(&mut self.request_tasks, images.serve(open));
        }
        BTreeSet::new()
    }

    pub(super) fn open_logs(&mut self, open: OpenLogs, now: WallTime) {
        let Some(session) = self.sessions.borrow().clone() else {
            return;
        };
        let record = self.pods.records.get(open.pod_uid.as_str());
        let request = if self.pods.has_expired_output(&open.pod_uid) {
            Err(bosun_proto::output_gap::REMOVED.to_owned())
        } else {
            log_request(&open, record, now)
        };
        bosun_host::spawn_in(
            &mut self.request_tasks,
            requests::serve(
                self.host.clone(),
                session,
                open.relay_id,
                request,
                Arc::clone(&self.runtime),
                Arc::clone(&self.log_readers),
            ),
        );
    }

    pub(super) fn open_stream(&mut self, open: OpenDialogue) {
        let Some(session) = self.sessions.borrow().clone() else {
            return;
        };
        let target = target(
            &open,
            self.pods.records.get(open.pod_uid.as_str()),
            &self.node,
            &self.data_directory,
        );
        let permits = match &open.start {
            Some(start) if start.container == bosun_proto::network::WEBHOOK_STREAM => &self.webhook_streams,
            Some(_) | None => &self.open_streams,
        };
        bosun_host::spawn_in(
            &mut self.request_tasks,
            streams::serve(
                self.host.clone(),
                self.container_tasks.host().clone(),
                session,
                open.relay_id,
                target,
                Arc::clone(&self.runtime),
                Arc::clone(permits),
            ),
        );
    }
}
