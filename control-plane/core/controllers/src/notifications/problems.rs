//! The list of problems in the status of a Notification: what is known, and what of it has still to be told.

use bosun_core::problems::RAN_TWICE;
use bosun_proto::notifications_v1::{NotificationStatus, Problem};
use bosun_proto::scalars::Time;

use super::news::{CANNOT_START, News, NewsKind};
use super::outage_kind::OutageKind;
use super::subject::{ProblemSubject, SERVER};
use super::urgency::Urgency;

/// The most problems in the list, besides outages and those of servers. Each change of the status writes the whole list.
pub const PROBLEMS_MAX: usize = 50;
/// The longest text about a problem, in bytes.
const MESSAGE_BYTES_MAX: usize = 300;
/// How long after a message about a problem another one may say that the same has happened again. Source: Alertmanager's
/// repeat_interval.
const REPEAT_MILLIS: i64 = 4 * 3_600_000;

/// Takes in what has happened to a Job, a CronJob or a Deployment.
pub(super) fn note(status: &mut NotificationStatus, news: &News, now: Time) {
    match &news.kind {
        NewsKind::Success => end(status, &news.subject, news.time, now),
        NewsKind::Finding { reason, message } => {
            status.problems.retain(|known| !news.subject.has(known));
            let finding = new_problem(&news.subject, reason, message, "", news.time, now);
            // Work that was done twice needs attention. Other findings end a problem.
            let end_time = (*reason != RAN_TWICE).then_some(now);
            insert(status, Problem { end_time, ..finding });
        }
        NewsKind::Problem { reason, message, job } => {
            let problem = new_problem(&news.subject, reason, message, job, news.time, now);
            match find(status, &news.subject) {
                Some(known) => happen_again(known, problem, now),
                None => insert(status, problem),
            }
        }
    }
}

/// Takes in that a node or a server is in a bad state since this time. Says it once, however long it lasts.
pub(super) fn begin(
    status: &mut NotificationStatus,
    subject: &ProblemSubject,
    reason: &str,
    message: &str,
    since: Time,
    now: Time,
) {
    if !is_open(status, subject) {
        let kind = NewsKind::Problem {
            reason: reason.to_owned(),
            message: message.to_owned(),
            job: String::new(),
        };
        let news = News {
            subject: subject.clone(),
            time: since,
            kind,
        };
        note(status, &news, now);
    }
}

/// Whether the subject has a problem that has not ended.
pub(super) fn is_open(status: &NotificationStatus, subject: &ProblemSubject) -> bool {
    status
        .problems
        .iter()
        .any(|known| subject.has(known) && known.end_time.is_none())
}

/// Ends the problem of this subject, if it has one that began before `time`.
pub(super) fn end(status: &mut NotificationStatus, subject: &ProblemSubject, time: Time, now: Time) {
    let open = find(status, subject).filter(|known| known.end_time.is_none());
    if let Some(problem) = open.filter(|open| open.latest_time <= Some(time)) {
        problem.end_time = Some(time);
        problem.untold_since.get_or_insert(now);
    }
}

/// Takes in that a message with these problems was sent. What has changed since it was written is still to be told.
pub(super) fn mark_told(status: &mut NotificationStatus, told: &[Problem], now: Time) {
    status.problems.retain_mut(|problem| {
        let is_same = |told: &&Problem| {
            (&told.kind, &told.namespace, &told.name) == (&problem.kind, &problem.namespace, &problem.name)
                && OutageKind::of(told) == OutageKind::of(problem)
        };
        let Some(told) = told.iter().find(is_same) else {
            return true;
        };
        problem.told_time = Some(now);
        if told.end_time.is_some() == problem.end_time.is_some() {
            problem.untold_since = None;
            return problem.end_time.is_none();
        }
        problem.untold_since.get_or_insert(now);
        true
    });
}

fn find<'a>(status: &'a mut NotificationStatus, subject: &ProblemSubject) -> Option<&'a mut Problem> {
    status.problems.iter_mut().find(|problem| subject.has(problem))
}

/// An entry that has still to be told.
pub(super) fn new_problem(
    subject: &ProblemSubject,
    reason: &str,
    message: &str,
    job: &str,
    time: Time,
    now: Time,
) -> Problem {
    Problem {
        kind: subject.kind.to_owned(),
        namespace: subject.namespace.clone(),
        name: subject.name.clone(),
        reason: reason.to_owned(),
        message: beginning(message, MESSAGE_BYTES_MAX).to_owned(),
        job_name: job.to_owned(),
        start_time: Some(time),
        latest_time: Some(time),
        count: 1,
        end_time: None,
        untold_since: Some(now),
        told_time: None,
        last_line: None,
        deleted: false,
    }
}

/// A CronJob that fails each minute causes a message only from time to time, also if it succeeds in between.
fn happen_again(known: &mut Problem, again: Problem, now: Time) {
    let was_over = known.end_time.take().is_some();
    // A Job that could not start and then fails has a new problem, and so has a CronJob the other way round.
    let is_other = (known.reason == CANNOT_START) != (again.reason == CANNOT_START);
    known.reason = again.reason;
    known.message = again.message;
    known.job_name = again.job_name;
    known.last_line = None;
    known.latest_time = again.latest_time;
    known.count = known.count.saturating_add(1);
    let is_due = known
        .told_time
        .is_none_or(|told| !(0..REPEAT_MILLIS).contains(&now.millis_since(told)));
    if is_due || is_other {
        known.untold_since.get_or_insert(now);
    } else if was_over {
        // Nobody was told that it was over.
        known.untold_since = None;
    }
}

/// Adds a problem to the list. If that is full, the problem takes the place of one that was told already, or is only counted. An urgent
/// problem may also take the place of an untold one that is not, which is counted instead. There is always room for servers, which are few.
fn insert(status: &mut NotificationStatus, problem: Problem) {
    let counts = |known: &Problem| OutageKind::of(known).is_none();
    if status.problems.iter().filter(|known| counts(known)).count() >= PROBLEMS_MAX && problem.kind != SERVER
    {
        let can_go = |known: &Problem| counts(known) && known.untold_since.is_none() && known.kind != SERVER;
        let told = status.problems.iter().position(can_go);
        status.omitted_problems = status.omitted_problems.saturating_add(told.is_none().into());
        let gives_way = |known: &Problem| counts(known) && Urgency::of(known) > Urgency::of(&problem);
        let Some(place) = told.or_else(|| status.problems.iter().rposition(gives_way)) else {
            return;
        };
        status.problems.remove(place);
    }
    status.problems.push(problem);
}

/// The beginning of a text, at most this many bytes.
fn beginning(text: &str, bytes_max: usize) -> &str {
    let mut end = text.len().min(bytes_max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}
