//! The rules of a probe: when it runs, and how many results in a row change the verdict. [`super::probes_and_hooks`]
//! decides what follows for the container.

use std::time::Duration;

use bosun_host::WallTime;
use bosun_proto::Backoff;
use bosun_proto::core_v1::{Container, Probe};
use bosun_runtime::ContainerId;
use chrono::TimeDelta;

use super::action::{Action, of_probe};

/// The kind of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeKind {
    /// Whether the container has started. Runs until it succeeds. Only then do the other probes start.
    Startup,
    /// Whether the container still works. Otherwise it is restarted.
    Liveness,
    /// Whether the container can serve requests now.
    Readiness,
}

impl ProbeKind {
    /// The probe of this kind, if the container has one.
    pub fn of(self, container: &Container) -> Option<&Probe> {
        let probe = match self {
            Self::Startup => &container.startup_probe,
            Self::Liveness => &container.liveness_probe,
            Self::Readiness => &container.readiness_probe,
        };
        probe.as_deref()
    }

    /// Its name for messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Startup => "startup probe",
            Self::Liveness => "liveness probe",
            Self::Readiness => "readiness probe",
        }
    }
}

/// A probe of one run of a container, with its schedule and results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeState {
    /// The run.
    pub id: ContainerId,
    /// Its kind.
    pub kind: ProbeKind,
    /// Its action.
    pub action: Action,
    /// How long the action may take.
    pub timeout: Duration,
    /// When it runs next.
    pub due: WallTime,
    period: TimeDelta,
    successes_needed: i32,
    failures_needed: i32,
    successes: i32,
    failures: i32,
    /// How often in a row the agent could not run the probe.
    errors: u32,
    /// The current verdict.
    passes: Option<bool>,
    /// The verdict was good at least once.
    has_passed: bool,
}

/// A result of a probe that changes something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeResult {
    /// The run of the container.
    pub id: ContainerId,
    /// The kind of the probe.
    pub kind: ProbeKind,
    /// The verdict.
    pub verdict: ProbeVerdict,
    /// Why it failed; empty if it succeeded.
    pub reason: String,
}

/// What follows from the results in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeVerdict {
    /// It succeeds now, and did not before.
    Passes,
    /// The first failure after a success, or a probe that cannot be run. Nothing follows yet.
    FirstFailure,
    /// It fails now, and did not before.
    Fails,
}

impl ProbeState {
    /// The probe of a run that started at `started_at`. `passes` is the initial verdict, if there is one.
    pub fn new(
        id: ContainerId,
        kind: ProbeKind,
        container: &Container,
        address: &str,
        started_at: WallTime,
        passes: Option<bool>,
    ) -> Option<Self> {
        let probe = kind.of(container)?;
        let or = |stated: i32, default: i32| if stated > 0 { stated } else { default };
        let seconds = |number: i32| TimeDelta::seconds(i64::from(number));
        let timeout = u64::try_from(or(probe.timeout_seconds, 1)).unwrap_or(1);
        Some(Self {
            id,
            kind,
            action: probe.handler.as_ref().map_or_else(
                || Action::Impossible("the probe has no action".to_owned()),
                |handler| of_probe(handler, container, address),
            ),
            timeout: Duration::from_secs(timeout),
            due: started_at + seconds(probe.initial_delay_seconds.max(0)),
            period: seconds(or(probe.period_seconds, 10)),
            successes_needed: or(probe.success_threshold, 1),
            failures_needed: or(probe.failure_threshold, 3),
            successes: 0,
            failures: 0,
            errors: 0,
            passes,
            has_passed: passes == Some(true),
        })
    }

    /// The agent could not run the probe, which says nothing about the container. Source: the kubelet does the
    /// same. The second error in a row is reported, as for a command that the image lacks. One alone may come from a container
    /// that has just ended.
    pub fn could_not_run(&mut self, reason: String, now: WallTime) -> Option<ProbeResult> {
        self.reschedule(now);
        self.errors = self.errors.saturating_add(1);
        (self.errors == 2).then(|| ProbeResult {
            id: self.id.clone(),
            kind: self.kind,
            verdict: ProbeVerdict::FirstFailure,
            reason,
        })
    }

    fn reschedule(&mut self, now: WallTime) {
        let interval = self.interval();
        // Later than that from now only if the clock was set back.
        self.due = (self.due + interval).clamp(now, now + interval);
    }

    /// The time between two runs. Most programs need only a moment until they serve. So a readiness probe that has only
    /// failed yet is repeated after 1 s, 2 s, 4 s ..., and not after a whole period. Kubernetes allows that.
    fn interval(&self) -> TimeDelta {
        if self.kind != ProbeKind::Readiness || self.has_passed || self.failures == 0 {
            return self.period;
        }
        let backoff = Backoff::new(Duration::from_secs(1), self.period.to_std().unwrap_or_default());
        TimeDelta::from_std(backoff.after(self.failures.unsigned_abs())).unwrap_or(self.period)
    }

    /// Handles a result at `now`.
    pub fn handle(&mut self, result: Result<(), String>, now: WallTime) -> Option<ProbeResult> {
        self.errors = 0;
        let result = self.count(result);
        self.reschedule(now);
        result
    }

    fn count(&mut self, result: Result<(), String>) -> Option<ProbeResult> {
        let (verdict, reason) = match result {
            Ok(()) => {
                self.failures = 0;
                self.successes = self.successes.saturating_add(1);
                if self.successes < self.successes_needed || self.passes == Some(true) {
                    return None;
                }
                self.passes = Some(true);
                self.has_passed = true;
                (ProbeVerdict::Passes, String::new())
            }
            Err(reason) => {
                self.successes = 0;
                self.failures = self.failures.saturating_add(1);
                if self.failures >= self.failures_needed && self.passes != Some(false) {
                    self.passes = Some(false);
                    (ProbeVerdict::Fails, reason)
                } else if self.failures == 1 {
                    (ProbeVerdict::FirstFailure, reason)
                } else {
                    return None;
                }
            }
        };
        Some(ProbeResult {
            id: self.id.clone(),
            kind: self.kind,
            verdict,
            reason,
        })
    }

    /// Whether it has finished for good.
    pub fn is_finished(&self) -> bool {
        self.kind == ProbeKind::Startup && self.passes == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::testing::at;

    fn probing(kind: ProbeKind, probe: &str, passes: Option<bool>) -> ProbeState {
        let field = match kind {
            ProbeKind::Startup => "startupProbe",
            ProbeKind::Liveness => "livenessProbe",
            ProbeKind::Readiness => "readinessProbe",
        };
        let container = format!(r#"{{"name": "a", "{field}": {{"tcpSocket": {{"port": 1}} {probe}}}}}"#);
        let container = serde_json::from_str(&container).unwrap();
        let id = ContainerId {
            pod_uid: "u".into(),
            container: "a".into(),
            run: 0,
        };
        ProbeState::new(id, kind, &container, "h", at(100), passes).unwrap()
    }

    /// Takes results as `+` and `-`. Returns the verdicts as `P`, `w` and `F`, or `.` for none.
    fn verdicts(probing: &mut ProbeState, results: &str) -> String {
        let mut said = String::new();
        for result in results.chars() {
            let result = if result == '+' {
                Ok(())
            } else {
                Err("no".to_owned())
            };
            let due = probing.due;
            said.push(match probing.handle(result, due).map(|finding| finding.verdict) {
                Some(ProbeVerdict::Passes) => 'P',
                Some(ProbeVerdict::FirstFailure) => 'w',
                Some(ProbeVerdict::Fails) => 'F',
                None => '.',
            });
        }
        said
    }

    #[test]
    fn a_verdict_takes_as_many_results_in_a_row_as_the_thresholds_say() {
        let mut readiness = probing(ProbeKind::Readiness, r#", "successThreshold": 2"#, None);
        assert_eq!(verdicts(&mut readiness, "-+-++-+---+--++"), "w.w.Pw.w.F.w..P");
        let mut liveness = probing(ProbeKind::Liveness, r#", "failureThreshold": 1"#, Some(true));
        assert_eq!(verdicts(&mut liveness, "++-"), "..F");
    }

    /// A pod whose image lacked the probe's command stayed unready without an Event.
    #[test]
    fn a_probe_that_cannot_be_run_is_reported_once_and_stops_nothing() {
        let mut probe = probing(ProbeKind::Liveness, "", Some(true));
        let results = [(); 4].map(|()| {
            probe
                .could_not_run("no curl".to_owned(), at(100))
                .map(|result| result.verdict)
        });
        assert_eq!(results, [None, Some(ProbeVerdict::FirstFailure), None, None]);
    }

    #[test]
    fn a_readiness_probe_is_repeated_soon_until_it_has_passed() {
        let mut probe = probing(ProbeKind::Readiness, "", None);
        let mut due = Vec::new();
        for result in "-----+-".chars() {
            verdicts(&mut probe, &result.to_string());
            due.push(probe.due);
        }
        assert_eq!(due, [101, 103, 107, 115, 125, 135, 145].map(at));
    }

    #[test]
    fn it_is_due_after_the_delay_and_then_once_per_period_and_never_twice_at_once() {
        let mut probe = probing(
            ProbeKind::Startup,
            r#", "initialDelaySeconds": 5, "periodSeconds": 3"#,
            None,
        );
        assert_eq!(probe.due, at(105));
        probe.handle(Err(String::new()), at(106));
        assert_eq!(probe.due, at(108));
        probe.handle(Err(String::new()), at(120));
        assert_eq!(probe.due, at(120), "what was missed is not made up for");
        assert!(!probe.is_finished());
        probe.handle(Ok(()), at(121));
        assert!(probe.is_finished());
    }
}
