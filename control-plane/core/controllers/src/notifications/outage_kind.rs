//! The kinds of outage, with their names and words.

use bosun_proto::notifications_v1::Problem;

/// A kind of problem that is a state, and is told once it has lasted a minute. The most urgent comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OutageKind {
    Down,
    NodeUnhealthy,
    ClaimLost,
    CannotStart,
    WaitsForNode,
    Degraded,
    EvictionLoop,
    RunsTooLong,
    BackupOverdue,
    /// Stands for the outages that the list has no room for.
    Further,
}

impl OutageKind {
    const ALL: [Self; 10] = [
        Self::Down,
        Self::NodeUnhealthy,
        Self::ClaimLost,
        Self::CannotStart,
        Self::WaitsForNode,
        Self::Degraded,
        Self::EvictionLoop,
        Self::RunsTooLong,
        Self::BackupOverdue,
        Self::Further,
    ];

    /// `None` for other problems, such as a failed Job.
    pub(super) fn of(problem: &Problem) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == problem.reason)
    }

    /// The name of the alert. It is stored as the problem's reason, so it is never reworded.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Down => "WorkloadDown",
            Self::NodeUnhealthy => "NodeUnhealthy",
            Self::ClaimLost => "ClaimLost",
            Self::CannotStart => "WorkCannotStart",
            Self::WaitsForNode => "WorkWaitsForNode",
            Self::Degraded => "WorkloadDegraded",
            Self::EvictionLoop => "WorkloadEvicted",
            Self::RunsTooLong => "CronJobRunsTooLong",
            Self::BackupOverdue => "ClusterBackupOverdue",
            Self::Further => "BosunFurtherOutages",
        }
    }

    /// What a headline says during the outage, and after it. The object may be deleted by then, or have another problem.
    pub(super) fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Down => ("is down", "is no longer down"),
            Self::NodeUnhealthy => ("is unhealthy", "is no longer unhealthy"),
            Self::ClaimLost => ("is lost", "is no longer lost"),
            Self::CannotStart => ("cannot start", "is no longer blocked"),
            Self::WaitsForNode => ("waits for its node", "no longer waits for its node"),
            Self::Degraded => ("lacks replicas", "no longer lacks replicas"),
            Self::EvictionLoop => ("keeps being evicted", "is no longer evicted"),
            Self::RunsTooLong => ("runs too long", "no longer runs too long"),
            Self::BackupOverdue => ("has no recent backup", "has a recent backup again"),
            Self::Further => ("has more outages than it can list", "lists all outages again"),
        }
    }
}
