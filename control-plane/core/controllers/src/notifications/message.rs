//! When the next message of a Notification is due, and what it says.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_core::kinds::cron_job::REPLACED_REASON;
use bosun_core::kinds::notification::spec;
use bosun_proto::notifications_v1::{Notification, NotificationStatus, Problem};
use bosun_proto::scalars::Time;
use bosun_proto::{Backoff, Resource};

use super::last_lines::lacks_line;
use super::lost_runs::{self, LOST_POD};
use super::news::CANNOT_START;
use super::outage_kind::OutageKind;
use super::pipeline_news::PIPELINE_RUN;
use super::servers::DIFFERS;
use super::subject::SERVER;
use super::urgency::Urgency;
use super::{CENTRAL_NAMESPACE, has_come, problems};

/// How long a message waits for what happens next, so that a burst of failures gives one message.
const GATHER_SECONDS: i64 = 3;
/// How long it waits instead while the leader still reads a line of output.
const OUTPUT_SECONDS: i64 = 8;
/// The pauses between messages.
const PAUSES: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_mins(10));
const PAUSE_SECONDS_MAX: i64 = PAUSES.longest().as_secs().cast_signed();
/// After this time without a message, the pauses begin with the shortest again. In a storm, messages come more often.
const QUIET_SECONDS: i64 = 2 * PAUSE_SECONDS_MAX;
/// The longest text, in bytes. ntfy makes an attachment of a text with more than 4,096.
pub(super) const TEXT_BYTES_MAX: usize = 3_500;

/// What a Notification has to tell at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct NotificationMessage {
    /// The generation of the Notification. If its spec has changed meanwhile, the new address gets a first message, too.
    generation: i64,
    pub(super) namespace: String,
    pub(super) name: String,
    /// Everything that was not told yet. Empty for a first message, which only shows that messages arrive.
    problems: Vec<Problem>,
    /// How many of these problems get a line of their own. The others are only counted.
    described: usize,
    /// How many more problems there were.
    omitted: usize,
}

/// When the next message is due; `None` if there is nothing to tell.
pub(super) fn due_at(notification: &Notification, status: &NotificationStatus, now: Time) -> Option<Time> {
    if status.greeted_generation < notification.metadata().generation {
        return Some(now);
    }
    let problems = status.problems.iter();
    let first = problems.filter_map(|problem| problem.untold_since).min();
    // Problems that found no room while the last message was under way.
    let first = first.or(status.last_message_time.filter(|_| status.omitted_problems > 0))?;
    let awaits_line = spec(notification).include_output && status.problems.iter().any(lacks_line);
    let gathered = |first: Time| {
        first.plus_seconds(if awaits_line {
            OUTPUT_SECONDS
        } else {
            GATHER_SECONDS
        })
    };
    let last = status.last_message_time;
    let paused = last.map(|last| last.plus(PAUSES.after(status.recent_messages.max(1).cast_unsigned())));
    let due = paused.into_iter().fold(gathered(first), Time::max);
    let urgent = status.problems.iter().filter_map(|problem| {
        let urgency = Some(Urgency::of(problem)).filter(|urgency| *urgency != Urgency::Ordinary)?;
        let gathered = gathered(problem.untold_since?);
        Some(
            end_of_pause(status, urgency, now)
                .into_iter()
                .fold(gathered, Time::max),
        )
    });
    let due = urgent.fold(due, Time::min);
    Some(if has_come(due, now, PAUSE_SECONDS_MAX) {
        now
    } else {
        due
    })
}

/// When the pause ends that follows the recent messages about problems of this or a higher urgency. Only those that still last count,
/// because the others have left the list.
fn end_of_pause(status: &NotificationStatus, urgency: Urgency, now: Time) -> Option<Time> {
    let problems = status
        .problems
        .iter()
        .filter(|problem| Urgency::of(problem) <= urgency);
    let recent: BTreeSet<Time> = problems
        .filter_map(|problem| problem.told_time)
        .filter(|told| (0..QUIET_SECONDS * 1_000).contains(&now.millis_since(*told)))
        .collect();
    Some(
        recent
            .last()?
            .plus(PAUSES.after(u32::try_from(recent.len()).unwrap_or(u32::MAX))),
    )
}

/// Takes in that a message was sent.
pub(super) fn mark_sent(status: &mut NotificationStatus, message: &NotificationMessage, now: Time) {
    let last = status.last_message_time.map(|last| now.millis_since(last));
    let is_recent = last.is_some_and(|millis| (0..QUIET_SECONDS * 1_000).contains(&millis));
    let recent = if is_recent { status.recent_messages } else { 0 };
    status.recent_messages = recent.saturating_add(1);
    status.last_message_time = Some(now);
    status.last_error.clear();
    status.greeted_generation = message.generation;
    let omitted = i32::try_from(message.omitted).unwrap_or(i32::MAX);
    status.omitted_problems = status.omitted_problems.saturating_sub(omitted).max(0);
    problems::mark_told(status, &message.problems, now);
}

impl NotificationMessage {
    /// What the Notification has to tell when this is its status.
    pub(super) fn new(notification: &Notification, status: &NotificationStatus) -> Self {
        let metadata = notification.metadata();
        let untold = status
            .problems
            .iter()
            .filter(|problem| problem.untold_since.is_some());
        let mut problems: Vec<Problem> = untold.cloned().collect();
        // A dead node comes before the outages that it causes, because a long text is cut at its end.
        problems.sort_by_key(|problem| (Urgency::of(problem), OutageKind::of(problem)));
        Self {
            generation: metadata.generation,
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            described: problems.len(),
            problems,
            omitted: usize::try_from(status.omitted_problems).unwrap_or(0),
        }
    }

    /// The message with only its title and the number of problems. `None` if it has no more than that anyway.
    pub(super) fn shortened(&self) -> Option<Self> {
        (self.described > 0).then(|| Self {
            described: 0,
            ..self.clone()
        })
    }

    /// The problems that the message describes one by one.
    pub(super) fn described(&self) -> &[Problem] {
        &self.problems[..self.described]
    }

    /// How many problems the message only counts.
    pub(super) fn only_counted(&self) -> usize {
        self.problems.len() - self.described + self.omitted
    }

    /// Whether the message names no problem that still lasts.
    pub(super) fn is_all_over(&self) -> bool {
        self.omitted == 0 && self.problems.iter().all(|problem| problem.end_time.is_some())
    }

    /// One line that says how bad it is.
    pub(super) fn title(&self) -> String {
        let ended = self.problems.iter().filter(|problem| problem.end_time.is_some());
        let ended = ended.count();
        let new = self.problems.len() - ended + self.omitted;
        match self.problems.as_slice() {
            [] if new > 0 => format!("Further problems: {new}"),
            [] if self.namespace == CENTRAL_NAMESPACE => {
                "Bosun will tell you here about problems of the whole cluster".to_owned()
            }
            [] => format!(
                "Bosun will tell you here about problems in the namespace {}",
                self.namespace
            ),
            [problem] if self.omitted == 0 => headline(problem),
            _ if ended == 0 => format!("{new} problems"),
            all if new == 0 && all.iter().any(is_over_before_told) => {
                format!("{ended} problems have occurred, and are over")
            }
            _ if new == 0 => format!("{ended} problems are over"),
            _ => format!("Problems: {new} new, {ended} over"),
        }
    }

    /// The title, and a line about each problem, up to [`TEXT_BYTES_MAX`].
    pub fn text(&self) -> String {
        self.text_within(TEXT_BYTES_MAX, str::to_owned)
    }

    /// The title, and a line about each problem as far as there is room. The limit holds for the text as `encode` returns it.
    pub(super) fn text_within(&self, bytes_max: usize, encode: fn(&str) -> String) -> String {
        let count = self.problems.len() + self.omitted;
        let last_line = |rest: usize| encode(&format!("- {rest} more. {}", self.where_to_look()));
        let mut lines = vec![encode(&self.title())];
        let mut bytes = lines[0].len() + 1 + last_line(count).len();
        for problem in self.described() {
            let line = encode(&if count == 1 {
                detail(problem)
            } else {
                format!("- {}. {}", headline(problem), detail(problem))
            });
            bytes += line.len() + 1;
            if bytes > bytes_max {
                break;
            }
            lines.push(line);
        }
        match count + 1 - lines.len() {
            0 => {}
            rest if rest == count => lines.push(encode(&self.where_to_look())),
            rest => lines.push(last_line(rest)),
        }
        lines.join("\n")
    }

    /// The command that lists the problems.
    pub(super) fn where_to_look(&self) -> String {
        format!(
            "See: bosun describe notification {} -n {}",
            self.name, self.namespace
        )
    }
}

/// Whether a problem has ended before any message told of it. Then the message about its end has to tell of its beginning, too.
pub(super) fn is_over_before_told(problem: &Problem) -> bool {
    problem.end_time.is_some() && problem.told_time.is_none()
}

/// What is wrong with an object, or that nothing is any more.
pub(super) fn headline(problem: &Problem) -> String {
    let (kind, namespace, name) = (&problem.kind, &problem.namespace, &problem.name);
    let slash = if namespace.is_empty() { "" } else { "/" };
    if kind == LOST_POD {
        return lost_runs::headline(problem);
    }
    if let Some((during, after)) = OutageKind::of(problem).map(OutageKind::words) {
        let after = if problem.deleted { "was deleted" } else { after };
        let words = if problem.end_time.is_none() { during } else { after };
        return match kind.as_str() {
            // The namespace of the settings stands for the cluster.
            "Namespace" => format!("The cluster {words}"),
            _ => format!("{kind} {namespace}{slash}{name} {words}"),
        };
    }
    let is_pipeline = problem.reason == PIPELINE_RUN;
    let (present, past) = match kind.as_str() {
        "Deployment" => ("hangs", "hung"),
        "Node" => ("is not ready", "was not ready"),
        SERVER if problem.reason == DIFFERS => ("differs from the others", "differed from the others"),
        SERVER => ("does not answer", "did not answer"),
        _ if problem.reason == CANNOT_START => ("cannot start", "could not start"),
        _ if problem.reason == REPLACED_REASON || (is_pipeline && problem.job_name.is_empty()) => {
            ("has not finished a run", "did not finish a run")
        }
        _ if problem.job_name.is_empty() => ("has missed a run", "missed a run"),
        _ => ("has failed", "failed"),
    };
    let kind = if is_pipeline { "Pipeline" } else { kind };
    let subject = format!("{kind} {namespace}{slash}{name}");
    match problem.end_time {
        None => format!("{subject} {present}"),
        Some(_) if problem.deleted => format!("{subject} {past}, and was deleted"),
        Some(_) if is_over_before_told(problem) => format!("{subject} {past}, but works now"),
        Some(_) => format!("{subject} is well again"),
    }
}

/// What has happened, how often, and the command that shows more.
pub(super) fn detail(problem: &Problem) -> String {
    let (namespace, name) = (&problem.namespace, &problem.name);
    if problem.kind == LOST_POD {
        return lost_runs::detail(problem);
    }
    let message = problem.message.trim_end_matches('.');
    if problem.end_time.is_some() && !is_over_before_told(problem) {
        return format!("Before: {message}");
    }
    let message = match problem.last_line.as_deref().unwrap_or_default() {
        "" => message.to_owned(),
        line => format!("{message}. Last line: \"{line}\""),
    };
    let command = match (problem.kind.as_str(), problem.job_name.as_str()) {
        ("Deployment", _) => format!("describe deployment {name} -n {namespace}"),
        ("Node", _) => format!("describe node {name}"),
        (SERVER, _) => "servers".to_owned(),
        ("Namespace", _) => "status".to_owned(),
        ("Notification", _) => return format!("{message}. See the overview of the web page"),
        (kind, _) if OutageKind::of(problem).is_some() => {
            format!("describe {} {name} -n {namespace}", kind.to_lowercase())
        }
        _ if problem.reason == REPLACED_REASON => format!("history cronjob/{name} -n {namespace}"),
        (_, "") if problem.reason == PIPELINE_RUN => format!("history pipeline/{name} -n {namespace}"),
        (_, "") => format!("describe cronjob {name} -n {namespace}"),
        (_, job) if problem.reason == CANNOT_START => format!("describe job {job} -n {namespace}"),
        (_, job) => format!("logs job/{job} -n {namespace}"),
    };
    match problem.start_time.filter(|_| problem.count > 1) {
        Some(start) => format!(
            "{message} ({}{} times since {start}). See: bosun {command}",
            // One Event may stand for many missed runs.
            if problem.reason == "SkippedSchedule" {
                "at least "
            } else {
                ""
            },
            problem.count
        ),
        None => format!("{message}. See: bosun {command}"),
    }
}
