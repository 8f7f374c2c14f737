//! Warns of containers that come close to their limit of processes. The limit protects the node, so no eviction would name them.

use std::collections::BTreeSet;

use bosun_host::WallTime;
use bosun_runtime::{ContainerId, Runtime};

use super::{Agent, report_event};
use crate::node::meter::ContainerUsages;
use crate::pod::Note;
use crate::pod::eviction::full_name;

/// A container gets the warning at this share of its limit. At the limit itself, many programs exit before they are measured.
const WARNING_PERCENT: u64 = 75;

/// Each run of a container gets one warning.
pub(super) struct ProcessWarnings {
    usages: ContainerUsages,
    warned: BTreeSet<ContainerId>,
}

impl ProcessWarnings {
    pub(super) fn new(usages: ContainerUsages) -> Self {
        Self {
            usages,
            warned: BTreeSet::new(),
        }
    }
}

impl<R: Runtime> Agent<R> {
    pub(super) fn warn_of_process_limits(&mut self, now: WallTime) {
        let ProcessWarnings { usages, warned } = &mut self.process_warnings;
        let usages = usages.borrow_and_update();
        if !usages.has_changed() {
            return;
        }
        warned.retain(|id| usages.contains_key(id));
        for (id, usage) in usages.iter() {
            if let Some(record) = self.pods.records.get(&id.pod_uid)
                && let Some(limit) = self.node.processes_limit(&record.pod)
                && usage.threads * 100 / WARNING_PERCENT >= limit
                && warned.insert(id.clone())
            {
                let message = format!(
                    "Container {:?} of pod {} has {} processes and threads, and can have {limit}. Look for a leak, or raise the \
                     agent's --pids-limit.",
                    id.container,
                    full_name(record),
                    usage.threads
                );
                let note = Note {
                    warning: true,
                    reason: "ManyProcesses",
                    message,
                };
                report_event(&self.outbox, record, note, now);
            }
        }
    }
}
