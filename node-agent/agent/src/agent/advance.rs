//! Carries out the steps that the lifecycle of one pod asks for, and reports the pod's status.

use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::Resource as _;
use bosun_proto::node::PodReport;
use bosun_runtime::process::tether;
use bosun_runtime::{Cleanup, Runtime};
use tokio::time::Instant;

use super::{Agent, report_event};
use crate::pod::claimed_volumes::exports_for;
use crate::pod::lifecycle::{self, Advance, Step};
use crate::pod::pause::AfterPause;
use crate::pod::status::status;
use crate::pod::{NodeFacts, PodRecord};
use crate::pod_connections::host_for_probes;
use crate::sync::{ToCleanUp, is_removed};

impl<R: Runtime> Agent<R> {
    /// Advances one pod as far as possible, and reports its status.
    pub(super) fn advance(&mut self, uid: &Arc<str>, now: WallTime) {
        self.stop_for_shutdown(uid, now);
        let devices_retry_at = self.assign_devices(uid, now);
        let resume_until = self.resume_until();
        let is_held = self
            .pods
            .records
            .get(uid)
            .is_some_and(|record| self.holds(&record.pod));
        let without_links = self.log_links.follow(uid, &self.pods.records);
        let Some(record) = self.pods.records.get_mut(uid) else {
            return;
        };
        self.log_uploads.take(record, &self.node.name);
        self.sandboxes.recover(record, now);
        record.choose_image(&self.node, self.image_marks.contains(uid), now);
        record.held = self.network.holds(&mut self.node, record) || is_held;
        let volumes_retry_at = self
            .record_volume_uses(uid, now)
            .or(self.request_csi_volumes(uid, now));
        let Some(record) = self.pods.records.get_mut(uid) else {
            return;
        };
        record.after_pause = match resume_until {
            _ if self.after_restore.kills_paused => AfterPause::Kill,
            Some(_) => AfterPause::Resume,
            None => AfterPause::Wait,
        };
        let mut advance = lifecycle::advance(record, &self.node, now);
        advance.notes.extend(without_links);
        advance.notes.extend(record.advise_image(&self.node, now));
        if let Some(time) = devices_retry_at.or(volumes_retry_at).filter(|_| !record.stopped) {
            advance.requeue_no_later_than(time);
        }
        if record.waits_for_something() {
            let exports = exports_for(&record.pod, &self.node.settings);
            self.claimed_volumes
                .mount(exports, &*self.runtime, &mut self.request_tasks);
        }
        self.carry_out(uid, advance, resume_until, now);
    }

    /// Carries out the steps for a pod, and reports its Events and its status.
    fn carry_out(
        &mut self,
        uid: &Arc<str>,
        mut advance: Advance,
        resume_until: Option<Instant>,
        now: WallTime,
    ) {
        let Some(record) = self.pods.records.get_mut(uid) else {
            return;
        };
        let mut written = Ok(());
        for step in std::mem::take(&mut advance.steps) {
            let for_probes = || {
                host_for_probes(
                    self.container_tasks.host(),
                    record.probe_address(&self.node),
                    record.address(&self.node),
                )
            };
            match step {
                Step::SearchPrograms(id, programs) => self.container_tasks.search_programs(id, programs),
                Step::Prepare(preparation) => self.container_tasks.prepare(*preparation),
                Step::Files(volumes) => written = self.volumes.write(uid, &volumes),
                Step::CheckPaths(id, mounts) => match &written {
                    Ok(()) => self.container_tasks.check_paths(id, mounts),
                    Err(problem) => advance.postpone(record, &id, problem, now),
                },
                Step::Start(mut spec) => match written
                    .clone()
                    .and_then(|()| self.image_marks.note(record))
                    .and_then(|()| self.sandboxes.note(record))
                    .and_then(|()| self.network.mount_name_files(&self.node, record, &mut spec))
                    .and_then(|()| tether::install(&*self.host.disk, &self.data_directory, &mut spec))
                {
                    Ok(()) => {
                        let warning = self.node.ignored_limits.warn_once(&record.pod, spec.limits);
                        advance.notes.extend(warning);
                        self.runtime.start(*spec);
                    }
                    Err(problem) => advance.postpone(record, &spec.id, &problem, now),
                },
                Step::Signal(id, signal) => self.runtime.signal(&id, signal),
                Step::Resume(id) => {
                    if let Some(lease_end) = resume_until {
                        self.runtime.resume(&id, lease_end);
                    }
                }
                Step::Probe(probing) => self.container_tasks.probe(for_probes(), *probing),
                Step::Hook(call) => self.container_tasks.hook(for_probes(), *call),
            }
        }
        self.requeue.set(uid, advance.requeue_at);
        if record.stopped {
            self.network.forget(&mut self.node, uid);
            self.sandboxes.remove(uid);
            // An image may still be pulled for it.
            for container in &record.containers {
                self.container_tasks.abort(&record.container_id(container));
            }
        }
        if is_removed(record) {
            return self.drop_removed(uid);
        }
        for note in advance.notes {
            report_event(&self.outbox, record, note, now);
        }
        self.report_status(uid, now);
    }

    fn drop_removed(&mut self, uid: &Arc<str>) {
        self.outbox.forget(uid);
        match self.pods.drop_if_removed(uid) {
            ToCleanUp::Nothing => return,
            ToCleanUp::AllButOutput => self.runtime.clean_up(Cleanup::AllButOutput(Arc::clone(uid))),
            ToCleanUp::Everything => self.log_uploads.remove(uid),
        }
        self.image_marks.remove(uid);
    }

    fn report_status(&mut self, uid: &Arc<str>, now: WallTime) {
        let Some(record) = self.pods.records.get_mut(uid) else {
            return;
        };
        let report = pod_report(record, &self.node, now);
        let (outbox, uid) = (Arc::clone(&self.outbox), Arc::clone(uid));
        let is_deleted = record.pod.metadata().deletion_timestamp.is_some();
        // The servers remove a deleted pod as soon as they know that it has ended. From then on, clients get its output
        // only from the servers, so the report waits a moment until they have it.
        if report.stopped
            && is_deleted
            && let Some(sending) = self.log_uploads.sending(&uid)
        {
            bosun_host::spawn_in(&mut self.request_tasks, async move {
                sending.await;
                outbox.put(uid, report);
            });
        } else {
            outbox.put(uid, report);
        }
    }
}

fn pod_report(record: &mut PodRecord, node: &NodeFacts, now: WallTime) -> PodReport {
    let status = status(record, node, now);
    let metadata = record.pod.metadata();
    PodReport {
        namespace: metadata.namespace.clone(),
        name: metadata.name.clone(),
        uid: record.uid.to_string(),
        status: Some(status),
        stopped: record.stopped,
        asks_to_start_in: if record.asks_to_start && record.ending.is_none() {
            node.boot.clone()
        } else {
            String::new()
        },
    }
}
