//! Pauses and resumes host processes for the lease. Only a container with a PID namespace can be paused: without one, a process
//! could be missed.

use std::sync::Arc;

use bosun_host::Disk;

use super::exec::EXEC_STARTS_MAX;
use super::lifecycle::cgroup_name;
use super::{ProcessContainer, Shared};
use crate::container::StopSignal;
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

    fn pause(&self, container: &mut ProcessContainer) -> Result<bool, String> {
        let disk = &*self.host.disk;
        let (Some(namespace), Some(recovered)) = (container.pid_namespace.clone(), self.recovered.get())
        else {
            return Err("it has no PID namespace of its own".to_owned());
        };
        // Such a command is not among the container's commands yet.
        let is_command_starting = container.exec_starts.available_permits() < EXEC_STARTS_MAX;
        container.forget_ended_commands(disk);
        let mut entered = vec![container.pid.as_raw_nonzero().get()];
        entered.extend(container.commands.iter().map(|command| command.pid));
        let pause = container.pause.get_or_insert_with(|| {
            container.freezer = Freezer::create(disk, &cgroup_name(&container.spec.id, &recovered.owner));
            NamespacePause::new(container.freezer.clone())
        });
        let is_paused = pause.advance(disk, &namespace, &entered);
        let is_paused = is_paused.map_err(|error| format!("its processes cannot be stopped ({error})"))?;
        Ok(is_paused && !is_command_starting)
    }

    fn resume(&self, container: &mut ProcessContainer) -> std::io::Result<()> {
        if let Some(pause) = &container.pause {
            pause.resume(&*self.host.disk)?;
        }
        container.pause = None;
        Ok(())
    }
}

impl ProcessContainer {
    /// Notes a command that has started in the container, so that it is paused with it.
    pub(super) fn add_command(&mut self, disk: &dyn Disk, command: ProcessMark) {
        if !self.spec.pause_limit.is_zero() {
            self.forget_ended_commands(disk);
            self.commands.push(command);
        }
    }

    fn forget_ended_commands(&mut self, disk: &dyn Disk) {
        self.commands.retain(|command| {
            process_stat(disk, command.pid).is_some_and(|process| process.start_ticks == command.start_ticks)
        });
    }
}
