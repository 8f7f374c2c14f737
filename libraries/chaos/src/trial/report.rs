//! The report of a trial, as data. Its JSON is a promise to scripts (docs/use/chaos.md).

use std::collections::BTreeMap;

use bosun_core::kinds::job::{self, JobOutcome};
use bosun_proto::Object;
use serde::Serialize;

use super::history::{History, Seen};

/// Times are seconds since the beginning of the trial.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// No finding is [`Status::Broken`].
    pub held: bool,
    /// The same seed makes the same faults.
    pub seed: u64,
    /// How long the trial took.
    pub seconds: f64,
    /// The verdict.
    pub findings: Vec<Finding>,
    /// What happened, in order.
    pub timeline: Vec<Moment>,
    /// The same as stretches of time: the faults, and then each node and workload.
    pub(super) lanes: Vec<Lane>,
}

/// The verdict on one subject.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// An object, `fencing` or `check`.
    pub subject: String,
    /// Whether it held.
    pub status: Status,
    /// The evidence, for people.
    pub text: String,
}

/// Whether something held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// It did.
    Held,
    /// It did not.
    Broken,
    /// It met no fault.
    Untested,
}

/// One line of the timeline.
#[derive(Clone, Debug, Serialize)]
pub struct Moment {
    /// When.
    pub seconds: f64,
    /// The name of the fault that begins, if one does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<&'static str>,
    /// What happened.
    pub text: String,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Lane {
    pub(super) name: String,
    /// When all was well.
    pub(super) good: Vec<Span>,
    pub(super) bad: Vec<Span>,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct Span {
    pub(super) from: f64,
    /// `None` if it lasted to the end.
    pub(super) to: Option<f64>,
    pub(super) label: String,
}

impl Span {
    pub(super) fn open(from: f64, label: &str) -> Self {
        Self {
            from,
            to: None,
            label: label.to_owned(),
        }
    }
}

impl Status {
    /// As the verdict prints it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Broken => "broken",
            Self::Untested => "untested",
        }
    }
}

impl Finding {
    /// A finding of these parts.
    pub fn new(subject: String, status: Status, text: String) -> Self {
        Self {
            subject,
            status,
            text,
        }
    }
}

impl Report {
    pub(super) fn new(seed: u64, history: &History, findings: Vec<Finding>) -> Self {
        let faults = Lane {
            name: "faults".into(),
            good: Vec::new(),
            bad: history.faults.clone(),
        };
        let without_owner = history.objects.values().filter(|seen| seen.owner().is_none());
        let has_lane = |seen: &&Seen| {
            seen.needs_backends() || !matches!(seen.object, Object::Service(_) | Object::EndpointSlice(_))
        };
        let lanes = without_owner.filter(has_lane).map(|seen| {
            (
                (!matches!(seen.object, Object::Node(_)), seen.name()),
                lane(history, seen),
            )
        });
        let mut report = Self {
            held: true,
            seed,
            seconds: history.now,
            findings: Vec::new(),
            timeline: history.timeline.clone(),
            lanes: [faults]
                .into_iter()
                .chain(lanes.collect::<BTreeMap<_, _>>().into_values())
                .collect(),
        };
        for finding in findings {
            report.add(finding);
        }
        report
    }

    /// Adds a finding to the verdict.
    pub fn add(&mut self, finding: Finding) {
        self.held &= finding.status != Status::Broken;
        self.findings.push(finding);
    }
}

fn lane(history: &History, seen: &Seen) -> Lane {
    let mut lane = Lane {
        name: seen.name(),
        good: Vec::new(),
        bad: seen.lows.clone(),
    };
    let runs: Vec<&Seen> = match seen.object {
        Object::CronJob(_) => history.controlled_by(&seen.object.metadata().uid).collect(),
        _ => vec![seen],
    };
    for run in runs {
        let has_failed = match &run.object {
            Object::Job(job) => job::outcome_of(job) == Some(JobOutcome::Failed),
            _ => (run.replicas().is_some() || run.needs_backends()) && run.started.is_none(),
        };
        let spans = if has_failed { &mut lane.bad } else { &mut lane.good };
        spans.push(Span {
            to: run.until,
            ..Span::open(run.since, &run.name())
        });
    }
    lane
}
