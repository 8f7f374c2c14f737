//! The sizes and times of a run. Node times are the production ones, shortened by the same factor, so that a run of some
//! seconds has room for a node to be lost and to come back.

use std::time::Duration;

use bosun_control_plane::TimeoutSettings;

/// How far each machine runs before the next one does. Messages arrive in between. Each step costs something, also if nothing
/// happens.
pub(crate) const TICK: Duration = Duration::from_millis(2);
/// Until then nothing goes wrong: the cluster forms.
pub(crate) const SETTLED: Duration = Duration::from_millis(1_500);
/// The longest time from the end of the faults until the cluster has converged. Four pods of a Job that die together are replaced after 80 s.
pub(crate) const CONVERGENCE_MAX: Duration = Duration::from_secs(141);

/// How often the CronJob is due.
pub(crate) const CRON_PERIOD: Duration = Duration::from_secs(2);
/// The CronJob with that period.
pub(crate) const CRON_JOB: &str = "cron";
/// The name of a CronJob whose period is [`LONGER_THAN_A_RUN`].
pub(crate) const RARE_CRON_JOB: &str = "rare";
/// Also the deadline of each Job, and its time to live. Only a wrong clock lets so much time pass.
pub(crate) const LONGER_THAN_A_RUN: Duration = Duration::from_mins(30);

/// The namespace of the pipeline, its steps in order, how often it is due, and the due time of its triggered run.
pub(crate) const PIPELINE_NAMESPACE: &str = "pipeline";
pub(crate) const PIPELINE_STEPS: [&str; 3] = ["extract", "load", "report"];
pub(crate) const PIPELINE_PERIOD: Duration = Duration::from_secs(3);
pub(crate) const TRIGGERED_TIME: &str = "2000-01-01T00:00:00Z";

pub(crate) const CLIENTS: usize = 2;

/// The machine that sees everything and is never harmed. The operator uses it, too.
pub(crate) const OBSERVER: &str = "observer";

/// The data directory of agents.
pub(crate) const AGENT_DIRECTORY: &str = "/agent";

/// Where servers listen.
pub(crate) const PORT: u16 = 7400;

/// How long an agent may run fenced pods without an answer.
pub(crate) const LEASE: Duration = Duration::from_secs(2);

/// How long after the end of its lease a watchdog resets a node that has not released its volumes.
pub(crate) const WATCHDOG_TIME: Duration = Duration::from_secs(3);

/// A third of the production times.
pub(crate) fn node_times() -> TimeoutSettings {
    TimeoutSettings {
        heartbeat_interval: Some(Duration::from_millis(200)),
        not_ready_after: Some(Duration::from_secs(1)),
        lease: Some(LEASE),
        lost_after: Some(Duration::from_millis(3_600)),
    }
}

/// `server-1`, `server-2` and so on.
pub(crate) fn names(kind: &str, count: usize) -> Vec<String> {
    (1..=count).map(|number| format!("{kind}-{number}")).collect()
}

/// Where others reach the server of this name.
pub(crate) fn address(server: &str) -> String {
    format!("{server}:{PORT}")
}
