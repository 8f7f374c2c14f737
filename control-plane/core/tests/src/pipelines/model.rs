//! The rules of one run, without Jobs or pods. The links are Airflow's trigger rules `all_success`, `all_failed` and `all_done`. A stop
//! spares the cleanup, as `argo stop` spares exit handlers. A retry from a step is `argo retry --restart-successful`.

use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Waiting,
    Running,
    Complete,
    Failed,
    Stopped,
    Deleted,
    UpstreamFailed,
    NotNeeded,
}

impl State {
    pub(super) fn is_open(self) -> bool {
        matches!(self, Self::Waiting | Self::Running)
    }

    fn is_failure(self) -> bool {
        matches!(
            self,
            Self::Failed | Self::Stopped | Self::Deleted | Self::UpstreamFailed
        )
    }
}

#[derive(Debug)]
pub(super) struct Model {
    /// For each step, earlier steps with `succeeded`, `failed` or `finished`.
    pub(super) links: Vec<Vec<(usize, &'static str)>>,
    pub(super) states: Vec<State>,
}

impl Model {
    /// The steps before a step, direct or not.
    pub(super) fn before(&self, step: usize) -> BTreeSet<usize> {
        let links = self.links[step].iter();
        links
            .flat_map(|(earlier, _)| self.before(*earlier).into_iter().chain([*earlier]))
            .collect()
    }

    pub(super) fn settle(&mut self) {
        for step in 0..self.states.len() {
            if self.states[step] == State::Waiting {
                self.states[step] = self.decide(step);
            }
        }
    }

    fn decide(&self, step: usize) -> State {
        let any = |link: &str, holds: fn(State) -> bool| {
            self.links[step]
                .iter()
                .any(|(earlier, how)| *how == link && holds(self.states[*earlier]))
        };
        let is_open = |earlier: usize| self.states[earlier].is_open();
        match () {
            () if self.links[step].iter().any(|(earlier, _)| is_open(*earlier)) => State::Waiting,
            () if any("succeeded", |state| state == State::Deleted) => State::Failed,
            () if any("succeeded", State::is_failure) => State::UpstreamFailed,
            () if any("succeeded", |state| state == State::NotNeeded) => State::NotNeeded,
            () if any("failed", |state| !state.is_failure()) => State::NotNeeded,
            () if self.before(step).into_iter().any(is_open) => State::Waiting,
            () => State::Running,
        }
    }

    pub(super) fn stop(&mut self) {
        for step in 0..self.states.len() {
            if self.states[step].is_open() && !self.is_cleanup(step) {
                self.states[step] = State::Stopped;
            }
        }
    }

    pub(super) fn is_cleanup(&self, step: usize) -> bool {
        let mut links = self.links[step].iter();
        links.any(|(earlier, how)| *how != "succeeded" || self.is_cleanup(*earlier))
    }

    /// False if the retry is refused.
    pub(super) fn retry(&mut self, from: usize) -> bool {
        let is_cause = |step: usize| step == from || self.states[step].is_failure();
        let repeated: Vec<usize> = (0..self.states.len())
            .filter(|step| is_cause(*step) || self.before(*step).into_iter().any(is_cause))
            .collect();
        if repeated.iter().any(|step| self.states[*step].is_open()) {
            return false;
        }
        for step in repeated {
            self.states[step] = State::Waiting;
        }
        true
    }

    pub(super) fn result(&self) -> &'static str {
        let has = |state| self.states.contains(&state);
        match () {
            () if has(State::Waiting) || has(State::Running) => "Running",
            () if has(State::Stopped) || has(State::Deleted) => "Stopped",
            () if has(State::Failed) => "Failed",
            () => "Complete",
        }
    }
}
