//! The annotations about the start of a Job: after which other Jobs, and how long it may be unable to start.

use std::collections::BTreeSet;

use bosun_proto::meta_v1::ObjectMeta;

use super::JobOutcome;
use super::step::STOP_ANNOTATION;
use crate::cron::duration;
use crate::kinds::depends_on;
use crate::validation::check::Check;
use crate::validation::names;

/// Names the Jobs after which this one starts: `load, check=failed`.
pub const AFTER_ANNOTATION: &str = "bosun.dev/after";
/// How long the Job may be unable to start any pod before it fails: `10m`.
const START_DEADLINE_ANNOTATION: &str = "bosun.dev/start-deadline";
/// At most this many Jobs may be named: the status has a condition for each.
const PREDECESSORS_MAX: usize = 20;

/// How a predecessor has to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredOutcome {
    /// Complete. The default.
    Succeeded,
    /// Failed.
    Failed,
    /// Either.
    Finished,
}

impl RequiredOutcome {
    /// Whether this outcome of the Job is the required one.
    pub fn is_met_by(self, outcome: JobOutcome) -> bool {
        match self {
            Self::Succeeded => outcome == JobOutcome::Complete,
            Self::Failed => outcome == JobOutcome::Failed,
            Self::Finished => true,
        }
    }

    /// For sentences: "until job x ...".
    pub fn words(self) -> &'static str {
        match self {
            Self::Succeeded => "has succeeded",
            Self::Failed => "has failed",
            Self::Finished => "has finished",
        }
    }
}

/// A Job that has to end before another one starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Predecessor {
    /// Its name, in the same namespace.
    pub job: String,
    /// How it has to end.
    pub wanted: RequiredOutcome,
}

/// The Jobs that [`AFTER_ANNOTATION`] names; none without it. The error says what is wrong with the annotation.
pub fn predecessors(metadata: &ObjectMeta) -> Result<Vec<Predecessor>, String> {
    let Some(text) = metadata.annotations.get(AFTER_ANNOTATION) else {
        return Ok(Vec::new());
    };
    let found = text.split(',').map(predecessor).collect::<Result<Vec<_>, _>>()?;
    let names: BTreeSet<&str> = found.iter().map(|it| it.job.as_str()).collect();
    if names.contains(metadata.name.as_str()) {
        return Err("a Job cannot start after itself: name other Jobs".into());
    }
    if names.len() < found.len() {
        return Err("a Job is named twice: name each once".into());
    }
    if found.len() > PREDECESSORS_MAX {
        return Err(format!("names {} Jobs: {PREDECESSORS_MAX} at most", found.len()));
    }
    Ok(found)
}

/// Writes [`AFTER_ANNOTATION`], or removes it if there are no predecessors.
pub fn set_predecessors(metadata: &mut ObjectMeta, predecessors: &[Predecessor]) {
    let entries = predecessors
        .iter()
        .map(|Predecessor { job, wanted }| match wanted {
            RequiredOutcome::Succeeded => job.clone(),
            RequiredOutcome::Failed => format!("{job}=failed"),
            RequiredOutcome::Finished => format!("{job}=finished"),
        });
    let text = entries.collect::<Vec<_>>().join(", ");
    if text.is_empty() {
        metadata.annotations.remove(AFTER_ANNOTATION);
    } else {
        metadata.annotations.insert(AFTER_ANNOTATION.to_owned(), text);
    }
}

fn predecessor(part: &str) -> Result<Predecessor, String> {
    let (job, end) = part.split_once('=').unwrap_or((part, "succeeded"));
    let (job, end) = (job.trim(), end.trim());
    let wanted = match end {
        "succeeded" => RequiredOutcome::Succeeded,
        "failed" => RequiredOutcome::Failed,
        "finished" => RequiredOutcome::Finished,
        _ => {
            let end = names::quoted(end);
            return Err(format!(
                "{end} is no way to end: use succeeded, failed or finished"
            ));
        }
    };
    match names::dns_subdomain(job) {
        Some(problem) => Err(format!("{problem}; write for example load, check=failed")),
        None => Ok(Predecessor {
            job: job.to_owned(),
            wanted,
        }),
    }
}

/// The seconds in [`START_DEADLINE_ANNOTATION`]; `None` without it. The error says what is wrong with the annotation.
pub fn start_deadline_seconds(metadata: &ObjectMeta) -> Result<Option<i64>, String> {
    let Some(text) = metadata.annotations.get(START_DEADLINE_ANNOTATION) else {
        return Ok(None);
    };
    let nanoseconds = duration::parse(text).map_err(|problem| format!("{problem}: write for example 10m"))?;
    match i64::try_from(nanoseconds / 1_000_000_000) {
        Ok(seconds) if seconds > 0 => Ok(Some(seconds)),
        _ => Err(format!("{} is too short: 1s at least", names::quoted(text))),
    }
}

/// Checks the annotations about the start and the stop, at the place of the metadata.
pub(in crate::kinds) fn check_annotations(check: &mut Check, metadata: &ObjectMeta) {
    if metadata
        .annotations
        .get(STOP_ANNOTATION)
        .is_some_and(|value| value != "true")
    {
        check.invalid(
            &format!("annotations[{STOP_ANNOTATION}]"),
            "must be \"true\"; `bosun stop` writes this annotation",
        );
    }
    if let Err(problem) = predecessors(metadata) {
        check.invalid(&format!("annotations[{AFTER_ANNOTATION}]"), problem);
    }
    depends_on::check(check, metadata);
    if let Err(problem) = start_deadline_seconds(metadata) {
        check.invalid(&format!("annotations[{START_DEADLINE_ANNOTATION}]"), problem);
    }
}
