//! LostPods: the pods of Jobs whose end their Job has not seen. docs/design/fencing.md, "Results", has the rules.

use bosun_proto::Resource;
use bosun_proto::records_v1::LostPod;
use bosun_proto::scalars::Time;

use super::{Column, Rules, age, or_none};
use crate::field_error::FieldError;
use crate::validation::check::Check;

/// How a pod has ended, by what its node says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodEnd {
    /// All its programs have exited with 0 by themselves.
    Succeeded,
    /// A program has failed, or was killed before its end.
    Failed,
    /// No program has started.
    NotStarted,
    /// The node has lost the evidence, or the programs have exited with 0 after they were told to stop.
    Unknown,
}

impl PodEnd {
    /// The value of the field `end`.
    pub fn word(self) -> &'static str {
        match self {
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
            Self::NotStarted => "NotStarted",
            Self::Unknown => "Unknown",
        }
    }
}

impl Rules for LostPod {
    /// A client creates one only to resolve a run whose LostPods have expired, and must not make a node answer for it.
    fn prepare_create(&mut self, _now: Time) {
        self.node.clear();
        PodEnd::Unknown.word().clone_into(&mut self.end);
        self.at_most_once = true;
    }

    fn keep_stored(&mut self, stored: &Self) {
        *self = Self {
            metadata: self.metadata.take(),
            resolved: std::mem::take(&mut self.resolved),
            repeated: self.repeated || stored.repeated,
            ..stored.clone()
        };
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            if !["", "Complete", "Failed"].contains(&self.resolved.as_str()) {
                check.invalid("resolved", "must be Complete or Failed");
            }
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Pod"),
        Column::new("Node"),
        Column::new("End"),
        Column::new("Resolved"),
        Column::new("Repeated"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            or_none(&self.pod),
            or_none(&self.node),
            end(self).map_or("<awaited>", PodEnd::word).to_owned(),
            or_none(&self.resolved),
            self.repeated.to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// The name of a LostPod. It begins with the name of its Job, so that the LostPods of a Job are found without an index.
pub fn name(job: &str, uid: &str) -> String {
    format!("{job}.{uid}")
}

/// `None` until the node has answered.
pub fn end(lost: &LostPod) -> Option<PodEnd> {
    let ends = [
        PodEnd::Succeeded,
        PodEnd::Failed,
        PodEnd::NotStarted,
        PodEnd::Unknown,
    ];
    ends.into_iter().find(|end| end.word() == lost.end)
}

/// Whether the pod may have succeeded, although nobody has seen it.
pub fn is_unknown(lost: &LostPod) -> bool {
    end(lost).is_none_or(|end| end == PodEnd::Unknown)
}

/// Whether the Job controller has yet to decide if a success counts.
pub fn is_undecided(lost: &LostPod) -> bool {
    end(lost) == Some(PodEnd::Succeeded) && lost.counted.is_none()
}

/// Whether the pod had succeeded, although its work was started again.
pub fn ran_twice(lost: &LostPod) -> bool {
    end(lost) == Some(PodEnd::Succeeded) && lost.counted != Some(true) && lost.repeated
}

/// What has become of the pod, for people.
pub fn in_words(lost: &LostPod) -> String {
    let words = end_in_words(lost);
    if lost.resolved.is_empty()
        || is_unknown(lost)
        || (lost.resolved == "Complete") == (end(lost) == Some(PodEnd::Succeeded))
    {
        return words;
    }
    format!(
        "{words}, although a person had resolved the run as {}",
        lost.resolved
    )
}

fn end_in_words(lost: &LostPod) -> String {
    let LostPod { pod, node, .. } = lost;
    match (end(lost), lost.exit_code) {
        _ if node.is_empty() => "nobody has seen the end of the run".to_owned(),
        (None, _) => {
            format!("node {node} was lost while pod {pod} may have run, and has not told how it ended")
        }
        (Some(PodEnd::Unknown), Some(0)) => {
            format!("pod {pod} exited with 0 after it was told to stop, so its work may be incomplete")
        }
        (Some(PodEnd::Unknown), _) => format!("node {node} does not know any more how pod {pod} ended"),
        (Some(PodEnd::Succeeded), _) if ran_twice(lost) => {
            format!("pod {pod} had succeeded on node {node}, but its work was started again")
        }
        (Some(PodEnd::Succeeded), _) => format!("pod {pod} had succeeded on node {node}"),
        (Some(PodEnd::NotStarted), _) => format!("pod {pod} never started on node {node}"),
        (Some(PodEnd::Failed), Some(code)) => format!("pod {pod} ended on node {node} with exit code {code}"),
        (Some(PodEnd::Failed), None) => format!("pod {pod} was stopped on node {node} before its end"),
    }
}
