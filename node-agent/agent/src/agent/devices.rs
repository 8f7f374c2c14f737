//! Gives pods their devices, and saves that for the next agent.

use bosun_host::WallTime;
use bosun_runtime::Runtime;
use chrono::TimeDelta;

use super::{Agent, report_event};
use crate::pod::{ContainerRecord, Note};

/// The pause between two attempts. A pod rarely waits: the servers free a device too early only if they give up on its pod, as
/// after a forced deletion.
const RETRY_AFTER: TimeDelta = TimeDelta::milliseconds(500);

impl<R: Runtime> Agent<R> {
    /// Gives a pod the devices that it lacks. Returns when to try again if that is not possible now.
    pub(super) fn assign_devices(&mut self, uid: &str, now: WallTime) -> Option<WallTime> {
        let (record, devices) = (self.pods.records.get(uid)?, &mut self.node.devices);
        if record.ending.is_some() || !devices.is_lacking(&record.pod) {
            return None;
        }
        let runs = record.containers.iter().any(ContainerRecord::is_alive);
        if runs && devices.assignments.resources(uid).next().is_some() {
            // The node's devices have changed, but a container may still use the earlier ones.
            return None;
        }
        let may_run = |uid: &str| {
            self.pods.may_run(uid) || self.after_restore.dying.iter().any(|id| &*id.pod_uid == uid)
        };
        let Some(assignments) = devices.assign(&record.pod, may_run) else {
            return Some(now + RETRY_AFTER);
        };
        devices.save_error = assignments.save(&*self.host.disk, &self.data_directory).err();
        if devices.save_error.is_some() {
            return Some(now + RETRY_AFTER);
        }
        devices.assignments = assignments;
        if runs {
            // The pod started before the node offered the resource, so its containers get the devices only at their next start.
            return None;
        }
        let note = Note {
            warning: false,
            reason: "DevicesAssigned",
            message: format!("the pod has the devices {}", devices.assignments.describe(uid)?),
        };
        report_event(&self.outbox, record, note, now);
        None
    }
}
