//! The report of a trial, as data. Its JSON is a promise to scripts (docs/reference/chaos.md).

use std::collections::BTreeMap;

use bosun_core::kinds::job::{self, JobOutcome};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Object, Resource as _};
use serde::Serialize;

use super::aim;
use super::history::{History, Seen, was_not_needed};

/// Times are seconds since the beginning of the trial.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// No finding is [`Status::Broken`].
    pub held: bool,
    /// The worst status of any finding. Without findings, nothing was tested.
    pub status: Status,
    /// A command line that repeats the trial.
    pub command: String,
    /// Some fault has hit some subject.
    #[serde(skip)]
    pub has_hit: bool,
    /// The same seed makes the same faults.
    pub seed: u64,
    /// How long the trial took.
    pub seconds: f64,
    /// The verdict.
    pub findings: Vec<Finding>,
    /// What happened, in order.
    pub timeline: Vec<Moment>,
    /// The same as stretches of time: the faults, and then each node, workload and server.
    pub(super) lanes: Vec<Lane>,
}

/// The verdict on one subject.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// An object, `executions`, `fencing` or `check`.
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
    /// A fault put it at risk, and it survived.
    Held,
    /// It does not work.
    Broken,
    /// The trial has shown neither, or the subject came back only with its node.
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
    /// The headline of a report with this status.
    pub fn headline(self) -> &'static str {
        match self {
            Self::Held => "Everything held",
            Self::Broken => "Not everything held",
            Self::Untested => "Nothing broke, but not everything was tested",
        }
    }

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
    pub(super) fn new(seed: u64, history: &History, servers: &[String], findings: Vec<Finding>) -> Self {
        let faults = Lane {
            name: "faults".into(),
            good: Vec::new(),
            bad: history.faults.iter().map(|strike| strike.span.clone()).collect(),
        };
        let servers = servers.iter().map(|name| {
            let strikes = history
                .faults
                .iter()
                .filter(|strike| strike.servers.contains(name));
            Lane {
                name: format!("server/{name}"),
                good: vec![Span::open(0.0, name)],
                bad: strikes.map(|strike| strike.span.clone()).collect(),
            }
        });
        let has_lane = |seen: &&Seen| {
            seen.needs_backends() || !matches!(seen.object, Object::Service(_) | Object::EndpointSlice(_))
        };
        let lanes = history.subjects().filter(has_lane).map(|seen| {
            (
                (!matches!(seen.object, Object::Node(_)), seen.name()),
                lane(history, seen),
            )
        });
        let mut report = Self {
            held: true,
            status: Status::Untested,
            command: String::new(),
            has_hit: aim::subjects_hit(history) > 0,
            seed,
            seconds: history.now,
            findings: Vec::new(),
            timeline: history.timeline.clone(),
            lanes: [faults]
                .into_iter()
                .chain(lanes.collect::<BTreeMap<_, _>>().into_values())
                .chain(servers)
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
        if self.findings.is_empty() || self.status == Status::Held || finding.status == Status::Broken {
            self.status = finding.status;
        }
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
            Object::Job(job) if was_not_needed(job) => continue,
            Object::Job(job) => job::outcome_of(job) == Some(JobOutcome::Failed),
            _ => (run.replicas().is_some() || run.needs_backends()) && run.started.is_none(),
        };
        let spans = if has_failed { &mut lane.bad } else { &mut lane.good };
        spans.push(Span {
            to: run.until,
            ..Span::open(run.since, &run.name())
        });
    }
    // The processes of a pod end a moment before the API says that the pod has succeeded.
    lane.bad.retain(|low| low.to.is_some() || !seen.has_succeeded());
    if matches!(seen.object, Object::Job(_) | Object::CronJob(_)) {
        lane.bad
            .extend(history.parts_of(seen).filter_map(|pod| loss(history, pod)));
    }
    lane
}

/// For a pod that was lost with its node: from the fault until the cluster gave the pod up.
fn loss(history: &History, seen: &Seen) -> Option<Span> {
    job::node_losses::scheduled_time_if_lost(Pod::from_object(&seen.object)?)?;
    let strike = history
        .faults
        .iter()
        .rfind(|strike| Some(strike.span.from) < seen.until)?;
    Some(Span {
        to: seen.until,
        ..Span::open(strike.span.from, &format!("{} is lost", seen.name()))
    })
}
