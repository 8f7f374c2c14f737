//! Requests of servers for logs and streams.

use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::node::{OpenDialogue, OpenLogs};

use super::Agent;
use crate::logs::requests::{self, log_request};
use crate::runtime::Runtime;
use crate::streams::{self, target};

impl<R: Runtime> Agent<R> {
    pub(super) fn open_logs(&mut self, open: OpenLogs, now: WallTime) {
        let Some(session) = self.sessions.borrow().clone() else {
            return;
        };
        let record = self.pods.records.get(open.pod_uid.as_str());
        let request = log_request(&open, record, now);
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
        let target = target(&open, self.pods.records.get(open.pod_uid.as_str()));
        bosun_host::spawn_in(
            &mut self.request_tasks,
            streams::serve(
                self.host.clone(),
                self.container_tasks.host().clone(),
                session,
                open.relay_id,
                target,
                Arc::clone(&self.runtime),
                Arc::clone(&self.open_streams),
            ),
        );
    }
}
