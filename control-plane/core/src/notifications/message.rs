//! When the next message of a Notification is due, and what it says.

use bosun_proto::Resource;
use bosun_proto::notifications_v1::{Notification, NotificationStatus, Problem};
use bosun_proto::scalars::Time;

use super::servers::DIFFERS;
use super::subject::SERVER;
use super::{CENTRAL_NAMESPACE, has_come, problems};

/// How long a message waits for what happens next, so that a burst of failures gives one message.
const GATHER_SECONDS: i64 = 3;
/// The pause after the first message. It doubles with each further one.
const PAUSE_SECONDS: i64 = 5;
/// The longest pause.
const PAUSE_SECONDS_MAX: i64 = 600;
/// After this time without a message, the pauses begin with the shortest again. In a storm, messages come more often.
const QUIET_SECONDS: i64 = 2 * PAUSE_SECONDS_MAX;
/// The longest text, in bytes. ntfy makes an attachment of a text with more than 4,096.
const TEXT_BYTES_MAX: usize = 3_500;

/// What a Notification has to tell at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct NotificationMessage {
    /// The generation of the Notification. If its spec has changed meanwhile, the new address gets a first message, too.
    generation: i64,
    pub(super) namespace: String,
    pub(super) name: String,
    /// Everything that was not told yet. Empty for a first message, which only shows that messages arrive.
    pub(super) problems: Vec<Problem>,
    /// How many more problems there were.
    pub(super) omitted: usize,
}

/// When the next message is due; `None` if there is nothing to tell.
pub(super) fn due_at(generation: i64, status: &NotificationStatus, now: Time) -> Option<Time> {
    if status.greeted_generation < generation {
        return Some(now);
    }
    let problems = status.problems.iter();
    let first = problems.filter_map(|problem| problem.untold_since).min()?;
    let gathered = first.plus_seconds(GATHER_SECONDS);
    let last = status.last_message_time;
    let paused = last.map(|last| last.plus_seconds(pause_seconds(status.recent_messages)));
    let due = paused.map_or(gathered, |paused| paused.max(gathered));
    Some(if has_come(due, now, PAUSE_SECONDS_MAX) {
        now
    } else {
        due
    })
}

fn pause_seconds(recent_messages: i32) -> i64 {
    let doublings = recent_messages.clamp(1, 10) - 1;
    (PAUSE_SECONDS << doublings).min(PAUSE_SECONDS_MAX)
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
        let problems = status.problems.iter();
        Self {
            generation: metadata.generation,
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            problems: problems
                .filter(|problem| problem.untold_since.is_some())
                .cloned()
                .collect(),
            omitted: usize::try_from(status.omitted_problems).unwrap_or(0),
        }
    }

    /// One line that says how bad it is.
    pub(super) fn title(&self) -> String {
        let ended = self.problems.iter().filter(|problem| problem.end_time.is_some());
        let ended = ended.count();
        let new = self.problems.len() - ended + self.omitted;
        match self.problems.as_slice() {
            [] if self.namespace == CENTRAL_NAMESPACE => {
                "Bosun will tell you here about problems of the whole cluster".to_owned()
            }
            [] => format!(
                "Bosun will tell you here about problems in the namespace {}",
                self.namespace
            ),
            [problem] if self.omitted == 0 => headline(problem),
            _ if ended == 0 => format!("{new} problems"),
            _ if new == 0 => format!("{ended} problems are over"),
            _ => format!("Problems: {new} new, {ended} over"),
        }
    }

    /// The title, and a line about each problem.
    pub(super) fn text(&self) -> String {
        let mut lines = vec![self.title()];
        let mut bytes = lines[0].len();
        let is_single = self.problems.len() + self.omitted == 1;
        for problem in &self.problems {
            let line = if is_single {
                detail(problem)
            } else {
                format!("- {}. {}", headline(problem), detail(problem))
            };
            bytes += line.len() + 1;
            if bytes > TEXT_BYTES_MAX {
                break;
            }
            lines.push(line);
        }
        let rest = self.problems.len() + 1 - lines.len() + self.omitted;
        if rest > 0 {
            lines.push(format!(
                "- {rest} more. See: bosun describe notification {} -n {}",
                self.name, self.namespace
            ));
        }
        lines.join("\n")
    }
}

/// What is wrong with an object, or that nothing is any more.
pub(super) fn headline(problem: &Problem) -> String {
    let (kind, namespace, name) = (&problem.kind, &problem.namespace, &problem.name);
    let what = match kind.as_str() {
        _ if problem.end_time.is_some() => "is well again",
        "Deployment" => "hangs",
        "Node" => "is not ready",
        SERVER if problem.message == DIFFERS => "differs from the others",
        SERVER => "does not answer",
        _ if problem.job_name.is_empty() => "has missed a run",
        _ => "has failed",
    };
    let slash = if namespace.is_empty() { "" } else { "/" };
    format!("{kind} {namespace}{slash}{name} {what}")
}

/// What has happened, how often, and the command that shows more.
pub(super) fn detail(problem: &Problem) -> String {
    let (namespace, name) = (&problem.namespace, &problem.name);
    let message = problem.message.trim_end_matches('.');
    if problem.end_time.is_some() {
        return format!("Before: {message}");
    }
    let command = match (problem.kind.as_str(), problem.job_name.as_str()) {
        ("Deployment", _) => format!("describe deployment {name} -n {namespace}"),
        ("Node", _) => format!("describe node {name}"),
        (SERVER, _) => "servers".to_owned(),
        (_, "") => format!("describe cronjob {name} -n {namespace}"),
        (_, job) => format!("logs job/{job} -n {namespace}"),
    };
    match problem.start_time.filter(|_| problem.count > 1) {
        Some(start) => format!(
            "{message} ({} times since {start}). See: bosun {command}",
            problem.count
        ),
        None => format!("{message}. See: bosun {command}"),
    }
}
