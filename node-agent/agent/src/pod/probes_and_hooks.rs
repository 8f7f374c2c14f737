//! Decides when the hooks and probes of a running container start: first the postStart hook, then the startup
//! probe, then the others. Also what follows from their results. The rules of a single probe are in
//! [`super::probes`].

use std::sync::Arc;

use bosun_host::WallTime;
use bosun_proto::core_v1::{Container, LifecycleHandler};
use bosun_runtime::ContainerId;
use chrono::TimeDelta;

use super::action::{Action, of_hook};
use super::lifecycle::{Advance, Note, Step};
use super::probes::{ProbeKind, ProbeResult, ProbeState, ProbeVerdict};
use super::termination::grace;
use super::{ContainerState, HookState, NodeFacts, PodRecord, RunProgress};

/// A container that runs at least this long gets an Event about its start. Most Jobs end earlier. An Event for each
/// would double what the control plane writes for them, and their exit shows that they started.
const START_TOLD_AFTER: TimeDelta = TimeDelta::seconds(1);

/// One of the two hooks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hook {
    /// Runs after the start.
    PostStart,
    /// Runs before the container is stopped.
    PreStop,
}

/// A hook to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookCall {
    /// The run of the container.
    pub id: ContainerId,
    /// Which one.
    pub hook: Hook,
    /// Its action.
    pub action: Action,
}

/// Starts the hooks and probes of a running container that are due.
pub(super) fn run_hooks_and_probes(
    record: &mut PodRecord,
    index: usize,
    node: &NodeFacts,
    now: WallTime,
    advance: &mut Advance,
) {
    let container = &record.containers[index];
    let ContainerState::Running { started_at } = container.state else {
        return;
    };
    let Some(spec) = record.spec_of(container) else {
        return;
    };
    let id = || record.container_id(container);
    let mut progress = container.progress;
    if !progress.start_reported {
        let due = started_at + START_TOLD_AFTER;
        if now < due {
            advance.requeue_no_later_than(due);
        } else {
            progress.start_reported = true;
            advance.notes.push(Note {
                warning: false,
                reason: "Started",
                message: format!("container {:?} runs", container.name),
            });
        }
    }
    if progress.post_start == HookState::Waiting
        && let Some(handler) = post_start(spec)
    {
        progress.post_start = HookState::Running;
        advance.steps.push(Step::Hook(Box::new(HookCall {
            id: id(),
            hook: Hook::PostStart,
            action: of_hook(handler, spec, record.probe_address(node)),
        })));
    }
    let mut probe = |kind, passes| {
        let address = record.probe_address(node);
        // If the clock was set back since the start, the probe must not wait until then.
        let probing = ProbeState::new(id(), kind, spec, address, started_at.min(now), passes);
        if let Some(probing) = probing {
            advance.steps.push(Step::Probe(Box::new(probing)));
        }
    };
    if progress.started {
        if !progress.probed {
            progress.probed = true;
            probe(ProbeKind::Liveness, Some(true));
            probe(ProbeKind::Readiness, progress.ready.then_some(true));
        }
    } else if progress.post_start != HookState::Running && !progress.startup_probed {
        progress.startup_probed = true;
        probe(ProbeKind::Startup, None);
    }
    record.containers[index].progress = progress;
}

fn post_start(spec: &Container) -> Option<&LifecycleHandler> {
    spec.lifecycle.as_ref()?.post_start.as_ref()
}

impl PodRecord {
    /// Marks a container as started and ready if it has no hook or probe that decides that.
    pub(super) fn update_health(&mut self, index: usize) {
        let container = &self.containers[index];
        let Some(spec) = self.spec_of(container) else {
            return;
        };
        let ran = match &container.state {
            ContainerState::Running { .. } => true,
            ContainerState::Ended(ended) => ended.started_at.is_some(),
            ContainerState::Waiting
            | ContainerState::Preparing
            | ContainerState::Blocked { .. }
            | ContainerState::Starting => false,
        };
        let progress = container.progress;
        let hook_over = progress.post_start == HookState::Over || post_start(spec).is_none();
        let nothing_to_prove = hook_over && progress.stop_by.is_none() && spec.startup_probe.is_none();
        let started = ran && (progress.started || nothing_to_prove);
        let ready = started && (progress.ready || spec.readiness_probe.is_none());
        let container = &mut self.containers[index];
        container.progress = RunProgress {
            started,
            ready,
            ..progress
        };
        container.has_started |= started;
    }

    /// Handles the result of a probe. Returns what should be reported by an Event. While a container is being
    /// stopped, only its readiness matters.
    pub fn probed(&mut self, finding: &ProbeResult, now: WallTime) -> Option<Note> {
        let ProbeResult {
            id,
            kind,
            verdict,
            reason,
        } = finding;
        let index = self.running(id)?;
        let ends = self.ending.is_some() || self.containers[index].progress.stop_by.is_some();
        if ends && *kind != ProbeKind::Readiness {
            return None;
        }
        let kill_at = now + TimeDelta::seconds(self.grace_of_probe(index, *kind));
        let container = &mut self.containers[index];
        let name = &container.name;
        let what = kind.name();
        let message = match (kind, verdict) {
            (ProbeKind::Startup, ProbeVerdict::Passes) => {
                container.progress.started = true;
                self.update_health(index);
                return None;
            }
            (ProbeKind::Readiness, ProbeVerdict::Passes) => {
                container.progress.ready = true;
                return None;
            }
            (ProbeKind::Liveness, ProbeVerdict::Passes) => return None,
            (_, ProbeVerdict::FirstFailure) => format!("the {what} of container {name:?} failed: {reason}"),
            (ProbeKind::Readiness, ProbeVerdict::Fails) => {
                container.progress.ready = false;
                format!("container {name:?} is not ready, because its {what} failed: {reason}")
            }
            (ProbeKind::Startup | ProbeKind::Liveness, ProbeVerdict::Fails) => {
                container.progress.stop_by = Some(kill_at);
                format!("stopping container {name:?}, because its {what} failed: {reason}")
            }
        };
        Some(Note {
            warning: true,
            reason: "Unhealthy",
            message,
        })
    }

    /// Handles the end of a hook. Returns what should be reported by an Event. If a postStart hook fails, its
    /// container is stopped.
    pub fn hook_over(
        &mut self,
        id: &ContainerId,
        hook: Hook,
        result: Result<(), String>,
        now: WallTime,
    ) -> Option<Note> {
        let index = self.running(id)?;
        let kill_at = now + TimeDelta::seconds(grace(self));
        let container = &mut self.containers[index];
        let reason = match hook {
            Hook::PostStart => {
                container.progress.post_start = HookState::Over;
                if result.is_err() {
                    container.progress.stop_by = Some(kill_at);
                }
                "FailedPostStartHook"
            }
            Hook::PreStop => {
                container.progress.pre_stop = HookState::Over;
                "FailedPreStopHook"
            }
        };
        let name = Arc::clone(&container.name);
        self.update_health(index);
        let problem = result.err()?;
        let message = match hook {
            Hook::PostStart => {
                format!("stopping container {name:?}, because its postStart hook failed: {problem}")
            }
            Hook::PreStop => format!("the preStop hook of container {name:?} failed: {problem}"),
        };
        Some(Note {
            warning: true,
            reason,
            message,
        })
    }

    /// The index of the container with this current run, if it runs and is not paused.
    fn running(&self, id: &ContainerId) -> Option<usize> {
        let index = self
            .current(id)
            .filter(|index| !self.containers[*index].is_paused())?;
        matches!(self.containers[index].state, ContainerState::Running { .. }).then_some(index)
    }

    /// The grace period of a container that is stopped because this probe has failed, in seconds.
    fn grace_of_probe(&self, index: usize, kind: ProbeKind) -> i64 {
        let spec = self.spec_of(&self.containers[index]);
        let own = spec
            .and_then(|spec| kind.of(spec))
            .and_then(|probe| probe.termination_grace_period_seconds);
        own.filter(|seconds| *seconds > 0)
            .map_or_else(|| grace(self), |seconds| seconds.min(i64::from(u32::MAX)))
    }
}
