//! Pods whose containers the runtime has paused because the lease expired: when they go on, and what users learn of the pause.
//! docs/design/fencing.md explains why a paused pod may be replaced.

use bosun_host::WallTime;
use bosun_proto::core_v1::PodCondition;
use chrono::TimeDelta;

use super::lifecycle::{Advance, Note, Step};
use super::termination::fence;
use super::{ContainerRecord, ContainerState, HookState, PodRecord};

/// When to ask the runtime again. It ignores a request to resume that reaches it late.
const RESUME_AGAIN_AFTER: TimeDelta = TimeDelta::seconds(1);

/// What the agent knows about whether a paused pod was replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterPause {
    /// Nothing yet.
    Wait,
    /// It was not: the lease is valid, and the full set of the session that granted the lease lists the pod as unfinished.
    Resume,
    /// Nobody can know, because the servers have gone back to an earlier state.
    Kill,
}

/// A pause that is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    began: WallTime,
    ended: WallTime,
}

impl Pause {
    fn message(self) -> String {
        let seconds = (self.ended - self.began).num_seconds().max(0);
        format!(
            "the pod was paused for {} min {} s, because its node had no contact with the control plane",
            seconds / 60,
            seconds % 60
        )
    }

    /// The condition that tells users of the pause, also when its Event is gone.
    pub(super) fn condition(self) -> PodCondition {
        PodCondition {
            r#type: "bosun.dev/Paused".to_owned(),
            status: "False".to_owned(),
            reason: "Resumed".to_owned(),
            message: self.message(),
            last_probe_time: Some(self.began.into()),
            last_transition_time: Some(self.ended.into()),
            ..PodCondition::default()
        }
    }
}

/// Takes the next step for a paused pod. Nothing of it starts or gets SIGTERM meanwhile, but its deadlines go on.
pub(super) fn advance(record: &mut PodRecord, now: WallTime, advance: &mut Advance) {
    if record.ending.is_some_and(|ending| ending.at_once) {
        return;
    }
    let kill_at = record.ending.map(|ending| ending.kill_at);
    if record.after_pause == AfterPause::Kill || kill_at.is_some_and(|time| time <= now) {
        fence(record, now);
        return;
    }
    if let Some(time) = kill_at {
        advance.requeue_no_later_than(time);
    }
    if record.after_pause == AfterPause::Resume {
        let paused = record.containers.iter().filter(|container| container.is_paused());
        advance
            .steps
            .extend(paused.map(|container| Step::Resume(record.container_id(container))));
        advance.requeue_no_later_than(now + RESUME_AGAIN_AFTER);
    }
}

impl ContainerRecord {
    /// Whether it has processes, and they are frozen.
    pub fn is_paused(&self) -> bool {
        self.progress.paused_at.is_some() && matches!(self.state, ContainerState::Running { .. })
    }

    /// Notes the beginning of a pause. The agent ends the container's probes and hooks, which would fail. Probes begin again afterwards.
    /// A hook does not run twice.
    pub(super) fn paused(&mut self, at: WallTime) {
        let progress = &mut self.progress;
        progress.paused_at.get_or_insert(at);
        (progress.probed, progress.startup_probed) = (false, false);
        for hook in [&mut progress.post_start, &mut progress.pre_stop] {
            if *hook == HookState::Running {
                *hook = HookState::Over;
            }
        }
    }
}

impl PodRecord {
    /// Whether any of its containers is paused.
    pub fn is_paused(&self) -> bool {
        self.containers.iter().any(ContainerRecord::is_paused)
    }

    /// Notes that a paused container goes on. Returns the Event for the pod after the last of them.
    pub(super) fn resumed(&mut self, index: usize, now: WallTime) -> Option<Note> {
        let began = self.containers[index].progress.paused_at.take()?;
        self.update_health(index);
        let pause = Pause { began, ended: now };
        self.last_pause = Some(pause);
        (!self.is_paused()).then(|| Note {
            warning: true,
            reason: "Resumed",
            message: pause.message(),
        })
    }
}

#[cfg(test)]
#[path = "pause_tests.rs"]
mod tests;
