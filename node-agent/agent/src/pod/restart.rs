//! Decides whether and when an ended container is restarted: the rules of restartPolicy and CrashLoopBackOff.

use std::time::Duration;

use bosun_host::WallTime;
use bosun_proto::Backoff;
use bosun_proto::core_v1::Container;
use bosun_runtime::{Ended, is_of_node};
use chrono::TimeDelta;

use super::Role;

/// The delays from the second restart on. The first restart is immediate. Source: Kubernetes.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_mins(5));
/// After a run of this length, the delay starts from the beginning.
const RESET_AFTER: TimeDelta = TimeDelta::minutes(10);

/// The restarts of a container since its last long run. They decide how long the next restart is delayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CrashLoop {
    restarts: u32,
}

impl CrashLoop {
    /// The restarts of a container in its run number `run`, if none of its runs was long. Used if its history is
    /// unknown.
    pub fn after_runs(run: u32) -> Self {
        Self { restarts: run }
    }

    /// Until when a container that ended this way has to wait; `None` if it may be restarted now.
    pub fn wait_until(self, ended: &Ended, now: WallTime) -> Option<WallTime> {
        let due = self.due(ended);
        // If the clock was set back since, the container has ended in the future, and must not wait until then. But one that has just
        // ended may be a moment ahead of `now`.
        (now < due && due <= now + 2 * BACKOFF.longest()).then_some(due)
    }

    /// When a container that ended this way may be restarted.
    fn due(self, ended: &Ended) -> WallTime {
        ended.finished_at + self.delay(ended)
    }

    /// The current delay after a container ended this way.
    pub fn delay(self, ended: &Ended) -> Duration {
        BACKOFF.after(if is_forgiven(ended) { 0 } else { self.restarts })
    }

    /// Records that a container that ended this way was restarted.
    pub fn restarted(&mut self, ended: &Ended) {
        if is_forgiven(ended) {
            *self = Self::default();
        }
        self.restarts = self.restarts.saturating_add(1);
    }
}

fn is_forgiven(ended: &Ended) -> bool {
    // The node has stopped the container; it did not fail.
    if is_of_node(&ended.reason) {
        return true;
    }
    ended
        .started_at
        .is_some_and(|started_at| ended.finished_at - started_at >= RESET_AFTER)
}

/// What happens after a container has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Restart {
    /// Nothing.
    No,
    /// It is restarted.
    Alone,
    /// All containers of the pod are restarted.
    All,
}

/// Decides by the exit code. The container's rules come first, then its own restartPolicy, then the pod's. Sidecars
/// are always restarted. For init containers, Always means OnFailure.
pub(super) fn decide(role: Role, container: &Container, pod_policy: &str, exit_code: i32) -> Restart {
    for rule in &container.restart_policy_rules {
        let Some(codes) = &rule.exit_codes else {
            continue;
        };
        let listed = codes.values.contains(&exit_code);
        if (codes.operator == "In" && listed) || (codes.operator == "NotIn" && !listed) {
            match rule.action.as_str() {
                "Restart" => return Restart::Alone,
                "RestartAllContainers" => return Restart::All,
                _ => {}
            }
        }
    }
    let failed = exit_code != 0;
    let policy = container.restart_policy.as_deref().unwrap_or(pod_policy);
    let again = match (role, policy) {
        (Role::Sidecar, _) => true,
        (Role::Ephemeral, _) | (_, "Never") => false,
        (Role::Init, _) | (_, "OnFailure") => failed,
        // Always, which is also the default.
        (Role::App, _) => true,
    };
    if again { Restart::Alone } else { Restart::No }
}

#[cfg(test)]
mod tests {
    use bosun_proto::core_v1::{ContainerRestartRule, ContainerRestartRuleOnExitCodes};
    use bosun_runtime::NODE_SHUTDOWN;

    use super::*;

    fn ended(ran_seconds: i64) -> Ended {
        Ended {
            exit_code: 1,
            signal: 0,
            reason: "Error".to_owned(),
            message: String::new(),
            started_at: Some(WallTime::UNIX_EPOCH),
            finished_at: WallTime::UNIX_EPOCH + TimeDelta::seconds(ran_seconds),
            silent: false,
            usage: None,
        }
    }

    #[test]
    fn the_first_restart_is_at_once_then_delays_double_up_to_five_minutes() {
        let mut crash_loop = CrashLoop::default();
        let mut delays = Vec::new();
        for run in 0..9 {
            assert_eq!(crash_loop, CrashLoop::after_runs(run));
            let last = ended(1);
            delays.push((crash_loop.due(&last) - last.finished_at).num_seconds());
            assert_eq!(
                crash_loop.delay(&last).as_secs().cast_signed(),
                delays[delays.len() - 1]
            );
            crash_loop.restarted(&last);
        }
        assert_eq!(delays, [0, 10, 20, 40, 80, 160, 300, 300, 300]);
    }

    #[test]
    fn a_clock_that_was_set_back_puts_off_no_restart() {
        let (crash_loop, ended) = (CrashLoop::after_runs(1), ended(1));
        let is_waiting = |seconds| {
            let now = ended.finished_at + TimeDelta::seconds(seconds);
            crash_loop.wait_until(&ended, now).is_some()
        };
        assert_eq!([9, 10, -100, -1_000].map(is_waiting), [true, false, true, false]);
        let just_before = ended.finished_at - TimeDelta::milliseconds(1);
        assert!(CrashLoop::after_runs(8).wait_until(&ended, just_before).is_some());
    }

    #[test]
    fn ten_minutes_of_running_reset_the_delay() {
        let mut crash_loop = CrashLoop::after_runs(5);
        let short = ended(599);
        assert_eq!((crash_loop.due(&short) - short.finished_at).num_seconds(), 160);
        let long = ended(600);
        assert_eq!(crash_loop.due(&long), long.finished_at);
        crash_loop.restarted(&long);
        assert_eq!(crash_loop, CrashLoop::after_runs(1));
        // A restart of the node was taken for a crash.
        let stopped = Ended {
            reason: NODE_SHUTDOWN.to_owned(),
            ..ended(1)
        };
        assert_eq!(CrashLoop::after_runs(5).due(&stopped), stopped.finished_at);
    }

    #[test]
    fn policies_decide_by_role_and_exit_code() {
        let plain = Container::default();
        let cases = [
            (Role::App, "Always", 0, true),
            (Role::App, "Always", 1, true),
            (Role::App, "", 0, true),
            (Role::App, "OnFailure", 0, false),
            (Role::App, "OnFailure", 1, true),
            (Role::App, "Never", 1, false),
            (Role::Init, "Always", 0, false),
            (Role::Init, "Always", 1, true),
            (Role::Init, "OnFailure", 1, true),
            (Role::Init, "Never", 1, false),
            (Role::Sidecar, "Never", 0, true),
            (Role::Sidecar, "Never", 1, true),
        ];
        for (role, policy, exit_code, expected) in cases {
            assert_eq!(
                decide(role, &plain, policy, exit_code) == Restart::Alone,
                expected,
                "{role:?} {policy} {exit_code}"
            );
        }
    }

    #[test]
    fn a_container_may_have_its_own_policy_and_rules() {
        let rule = |action: &str, values: &[i32]| ContainerRestartRule {
            action: action.to_owned(),
            exit_codes: Some(ContainerRestartRuleOnExitCodes {
                operator: "In".to_owned(),
                values: values.to_vec(),
            }),
        };
        let own = Container {
            restart_policy: Some("Never".to_owned()),
            restart_policy_rules: vec![rule("Restart", &[42]), rule("RestartAllContainers", &[42, 43])],
            ..Container::default()
        };
        assert_eq!(
            decide(Role::App, &own, "Always", 42),
            Restart::Alone,
            "the first rule that fits"
        );
        assert_eq!(decide(Role::App, &own, "Always", 43), Restart::All);
        assert_eq!(decide(Role::Sidecar, &own, "Always", 43), Restart::All);
        assert_eq!(decide(Role::App, &own, "Always", 1), Restart::No);
    }
}
