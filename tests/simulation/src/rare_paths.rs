//! What a sweep is meant to reach. An invariant proves nothing about a path that no run takes.

use bosun_core::admission::disruption::reason::{PREEMPTION, TAINT};
use bosun_core::kinds::{job, pod};
use bosun_proto::Object;
use bosun_proto::node_loss::NODE_LOST;

use crate::faults::FaultKind;
use crate::shape::Feature;

/// Something that only some runs do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RarePath {
    Servers(usize),
    MinutesOfFaults,
    DeadMinority,
    /// A fault of this kind has taken effect.
    Fault(FaultKind),
    Feature(Feature),
    /// A node has paused a container.
    Pause,
    Resume,
    /// A node has pulled an image.
    Pull,
    /// A server has given up its damaged log, and has joined again.
    Repair,
    Snapshot,
    LostPod,
    /// A Job has counted a success that a returning node has told.
    LateSuccess,
    /// Such a success has come too late for its Job.
    UncountedSuccess,
    LostEvidence,
    TaintEviction,
    /// A pod has waited for the node that it names.
    AwaitedNode,
    Reservation,
    Preemption,
    OverQuota,
    SkippedStep,
    StoppedStep,
    RetriedRun,
    /// A server has answered that a key has started its Job before.
    KnownKey,
    Restored,
    /// The cluster has begun in the entry format of the last release, and has completed its migrations.
    Upgrade,
    HangingWebhook,
    DeadWebhook,
    MovedExport,
    WatchdogReset,
    /// An agent has copied a volume.
    VolumeClone,
    Rollback(RollbackPath),
}

/// Something that only some seeds of [`crate::rollback`] do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RollbackPath {
    /// The cluster was lost before the person had finished the commands.
    InterruptedCommand,
    /// The node with the old volume was off when a restore of the claim began.
    DeadAtSwap,
    DeadAtRestore,
    /// The person has gone on although a node or a label gave reason for doubt.
    Doubted,
    /// The backup is from a line of history that an earlier restore has left.
    OtherLine,
    /// The backup lacks a node.
    UnknownNode,
    /// The backup lacks the claim.
    UnknownClaim,
    /// The database has started before an unknown node brought later data.
    TurnedUp,
    /// The claim was deleted in use, and replaced by one with another uid.
    Rescued,
    /// The person has undone a command that a backup had brought back.
    Aborted,
    Repeated,
    Adopted,
    Kept,
    DeletedOldClaim,
}

impl RollbackPath {
    const ALL: [Self; 14] = [
        Self::InterruptedCommand,
        Self::DeadAtSwap,
        Self::DeadAtRestore,
        Self::Doubted,
        Self::OtherLine,
        Self::UnknownNode,
        Self::UnknownClaim,
        Self::TurnedUp,
        Self::Rescued,
        Self::Aborted,
        Self::Repeated,
        Self::Adopted,
        Self::Kept,
        Self::DeletedOldClaim,
    ];
}

impl RarePath {
    /// A sweep fails unless some run takes each of these.
    pub(crate) fn all() -> Vec<Self> {
        let mut all = vec![
            Self::MinutesOfFaults,
            Self::DeadMinority,
            Self::Pause,
            Self::Resume,
            Self::Pull,
            Self::VolumeClone,
            Self::Repair,
            Self::Snapshot,
            Self::LostPod,
            Self::LateSuccess,
            Self::UncountedSuccess,
            Self::LostEvidence,
            Self::TaintEviction,
            Self::AwaitedNode,
            Self::Feature(Feature::NodeNames),
            Self::Reservation,
            Self::Preemption,
            Self::OverQuota,
            Self::SkippedStep,
            Self::StoppedStep,
            Self::RetriedRun,
            Self::KnownKey,
            Self::Restored,
            Self::Upgrade,
            Self::HangingWebhook,
            Self::DeadWebhook,
            Self::MovedExport,
            Self::WatchdogReset,
        ];
        all.extend([1, 3, 5].map(Self::Servers));
        all.extend(FaultKind::ALL.map(Self::Fault));
        all.extend(Feature::BASIC.map(Self::Feature));
        all.extend(Feature::EXTENSIONS.map(Self::Feature));
        all.extend(RollbackPath::ALL.map(Self::Rollback));
        all
    }

    /// The path that a version of an object shows.
    pub(crate) fn shown_by(object: &Object) -> Option<Self> {
        match object {
            Object::Pod(found) => {
                let (status, disruption) = (pod::status(found), pod::condition(found, "DisruptionTarget"));
                if disruption.is_some_and(|disruption| disruption.reason == PREEMPTION) {
                    Some(Self::Preemption)
                } else if status.reason == NODE_LOST {
                    Some(Self::LostPod)
                } else if disruption.is_some_and(|disruption| disruption.reason == TAINT) {
                    Some(Self::TaintEviction)
                } else if pod::awaits_node_admission(found) && pod::condition(found, "PodScheduled").is_some()
                {
                    Some(Self::AwaitedNode)
                } else {
                    (!status.nominated_node_name.is_empty()).then_some(Self::Reservation)
                }
            }
            Object::LostPod(lost) => match lost.counted {
                Some(true) => Some(Self::LateSuccess),
                Some(false) => Some(Self::UncountedSuccess),
                None => (lost.end == job::lost_work::UNKNOWN).then_some(Self::LostEvidence),
            },
            Object::Job(found) if job::step::is_skipped(found) => Some(Self::SkippedStep),
            Object::Job(found) if job::step::is_stopped(found) => Some(Self::StoppedStep),
            Object::Job(found) => {
                job::has_condition(job::status(found), job::OVER_QUOTA).then_some(Self::OverQuota)
            }
            _ => None,
        }
    }

    pub(crate) fn name(self) -> String {
        format!("{self:?}")
    }
}
