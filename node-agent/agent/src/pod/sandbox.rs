//! When a pod's init containers run again: in a new sandbox, after a reboot or a stop of the whole pod. What they had prepared, such
//! as files in memory or settings of the kernel, is gone then. Source: the kubelet.

use std::collections::BTreeMap;

use bosun_host::WallTime;
use bosun_runtime::{Ended, STATUS_UNKNOWN, is_of_node};

use super::lifecycle::{next_run, restart};
use super::restart::Restart;
use super::termination::begin_stop;
use super::{Cause, ContainerRecord, ContainerState, CrashLoop, PodRecord, Role};

/// The first run of each container in the pod's present sandbox, by name. A missing name stands for 0.
pub(crate) type FirstRuns = BTreeMap<String, u32>;

impl PodRecord {
    /// Whether the order of its containers depends on a sandbox. Other pods only restart their containers.
    pub(crate) fn has_init_containers(&self) -> bool {
        let first = self.containers.first();
        first.is_some_and(|first| matches!(first.role, Role::Init | Role::Sidecar))
    }

    /// Goes on in the sandbox that an agent has recorded in this boot. Without such a record, only a live container shows that the
    /// sandbox is still there.
    pub(crate) fn recover_sandbox(&mut self, recorded: Option<FirstRuns>, now: WallTime) {
        let is_gone = recorded.is_none() && !self.has_live_containers();
        self.first_runs = Some(recorded.unwrap_or_default());
        if is_gone {
            self.renew_sandbox(now);
        } else {
            self.repeat_earlier_init_containers();
        }
    }

    /// Begins a new sandbox if the node has ended all containers, as the death of the supervisor does.
    pub(super) fn renew_stopped_sandbox(&mut self, now: WallTime) {
        let was_stopped = |container: &ContainerRecord| {
            self.is_in_sandbox(container)
                && end_of(container)
                    .is_some_and(|end| is_of_node(&end.reason) || end.reason == STATUS_UNKNOWN)
        };
        if self.has_init_containers()
            && !self.has_live_containers()
            && self.regular_containers().any(was_stopped)
        {
            self.renew_sandbox(now);
        }
    }

    /// Does nothing for a pod that ends anyway.
    fn renew_sandbox(&mut self, now: WallTime) {
        let is_restarted = |container: &ContainerRecord| {
            end_of(container).map(|end| restart(self, container, end) != Restart::No)
        };
        let has_failed_for_good = |container: &ContainerRecord| {
            is_restarted(container) == Some(false) && end_of(container).is_some_and(|end| end.exit_code != 0)
        };
        let with_role = |role| {
            self.containers
                .iter()
                .filter(move |container| container.role == role)
        };
        if !self.has_begun()
            || with_role(Role::Init).any(has_failed_for_good)
            || with_role(Role::App).all(|app| is_restarted(app) == Some(false))
        {
            return;
        }
        let never_restarts = self
            .pod
            .spec
            .as_ref()
            .is_some_and(|spec| spec.restart_policy == "Never");
        if never_restarts && !with_role(Role::App).any(|app| is_restarted(app) == Some(true)) {
            // Its init containers may not run twice, and its programs not without them. A Job replaces such a pod.
            return begin_stop(self, Cause::Shutdown, now);
        }
        let ended = self
            .regular_containers()
            .filter(|container| end_of(container).is_some());
        let first_runs = ended.map(|container| (container.name.to_string(), container.run + 1));
        let first_runs: Vec<_> = first_runs.collect();
        self.first_runs.get_or_insert_default().extend(first_runs);
        for container in &mut self.containers {
            container.has_started = false;
        }
        self.repeat_earlier_init_containers();
    }

    /// Resets the init containers and sidecars whose latest run was in an earlier sandbox.
    fn repeat_earlier_init_containers(&mut self) {
        for index in 0..self.containers.len() {
            let container = &self.containers[index];
            if matches!(container.role, Role::Init | Role::Sidecar)
                && !self.is_in_sandbox(container)
                && let Some(ended) = end_of(container).cloned()
            {
                let container = &mut self.containers[index];
                next_run(container, ended);
                container.crash_loop = CrashLoop::default();
                container.has_started = false;
            }
        }
    }

    fn is_in_sandbox(&self, container: &ContainerRecord) -> bool {
        let first = self
            .first_runs
            .as_ref()
            .and_then(|runs| runs.get(&*container.name));
        first.is_none_or(|first| container.run >= *first)
    }

    fn has_live_containers(&self) -> bool {
        self.containers.iter().any(ContainerRecord::is_alive)
    }
}

fn end_of(container: &ContainerRecord) -> Option<&Ended> {
    match &container.state {
        ContainerState::Ended(ended) => Some(ended),
        ContainerState::Waiting
        | ContainerState::Preparing
        | ContainerState::Blocked { .. }
        | ContainerState::Starting
        | ContainerState::Running { .. } => None,
    }
}

#[cfg(test)]
#[path = "sandbox_tests.rs"]
mod tests;
