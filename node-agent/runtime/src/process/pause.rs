//! Pauses and resumes containers for the lease. A container needs a PID namespace for that, or must have started in its freezer:
//! otherwise a process could be missed.

use std::sync::Arc;

use bosun_host::Disk;

use super::exec::EXEC_STARTS_MAX;
use super::lifecycle::cgroup_name;
use super::{ProcessContainer, Shared};
use crate::container::{ContainerSpec, StopSignal};
use crate::lease_enforcement::{Fenced, LeaseDeadline};
use crate::linux::freezer::Freezer;
use crate::linux::leftovers::ProcessMark;
use crate::linux::namespace_pause::NamespacePause;
use crate::linux::proc::process_stat;
use crate::run_table::RunTable;

impl Fenced for Shared {
    type Container = ProcessContainer;

    fn lease(&self) -> &LeaseDeadline {
        &self.lease
    }

    fn runs(&self) -> &RunTable<ProcessContainer> {
        &self.runs
    }

    fn signal(self: &Arc<Self>, container: &ProcessContainer, signal: StopSignal) {
        container.signal(&*self.host.disk, signal);
    }

    fn prepare_pause(&self, container: &mut ProcessContainer) {
        let disk = &*self.host.disk;
        let (None, Some(namespace), Some(recovered)) =
            (&container.pause, &container.pid_namespace, self.recovered.get())
        else {
            return;
        };
        let (namespace, name) = (
            Arc::clone(namespace),
            cgroup_name(&container.spec.id, &recovered.owner),
        );
        container.freezer = Freezer::create(disk, &name);
        let entered = container.entered_processes(disk);
        container.pause = Some(NamespacePause::prepare(
            disk,
            container.freezer.clone(),
            &namespace,
            &entered,
        ));
    }

    fn pause(&self, container: &mut ProcessContainer) -> Result<bool, String> {
        let disk = &*self.host.disk;
        self.prepare_pause(container);
        // Such a command is not among the container's commands yet.
        let is_command_starting = container.exec_starts.available_permits() < EXEC_STARTS_MAX;
        let not_stopped = |error: std::io::Error| format!("its processes cannot be stopped ({error})");
        if let (None, Some(freezer)) = (&container.pid_namespace, &container.freezer) {
            // With cgroup v1, the frozen launcher of a command could not be killed.
            if is_command_starting {
                return Ok(false);
            }
            return freezer.freeze(disk).map(|()| true).map_err(not_stopped);
        }
        let entered = container.entered_processes(disk);
        let (Some(namespace), Some(pause)) = (&container.pid_namespace, &mut container.pause) else {
            return Err("it has no PID namespace of its own".to_owned());
        };
        let is_paused = pause.advance(disk, namespace, &entered).map_err(not_stopped)?;
        Ok(is_paused && !is_command_starting)
    }

    fn is_at_rest(&self, container: &ProcessContainer) -> bool {
        let disk = &*self.host.disk;
        match &container.pause {
            Some(pause) => pause.is_at_rest(disk),
            None => container
                .freezer
                .as_ref()
                .is_some_and(|freezer| freezer.is_at_rest(disk)),
        }
    }

    fn resume(&self, container: &mut ProcessContainer) -> std::io::Result<()> {
        if let Some(pause) = &container.pause {
            pause.resume(&*self.host.disk)?;
        } else if let Some(freezer) = &container.freezer {
            freezer.thaw(&*self.host.disk)?;
        }
        container.pause = None;
        Ok(())
    }
}

impl Shared {
    /// Notes a process that has started in the PID namespace of its container's target. The target counts as paused only when all
    /// processes in that namespace are.
    pub(super) fn add_to_target(&self, spec: &ContainerSpec, process: ProcessMark) {
        if let Some(target) = &spec.target {
            self.runs.with_running(target, |running| {
                running.container.add_command(&*self.host.disk, process);
            });
        }
    }
}

impl ProcessContainer {
    /// Notes a command that has started in the container, so that it is paused with it.
    pub(super) fn add_command(&mut self, disk: &dyn Disk, command: ProcessMark) {
        self.forget_ended_commands(disk);
        self.commands.push(command);
    }

    /// Its processes whose parent is the supervisor.
    fn entered_processes(&mut self, disk: &dyn Disk) -> Vec<i32> {
        self.forget_ended_commands(disk);
        let commands = self.commands.iter().map(|command| command.pid);
        commands.chain([self.pid.as_raw_nonzero().get()]).collect()
    }

    fn forget_ended_commands(&mut self, disk: &dyn Disk) {
        self.commands.retain(|command| {
            process_stat(disk, command.pid).is_some_and(|process| process.start_ticks == command.start_ticks)
        });
    }
}
