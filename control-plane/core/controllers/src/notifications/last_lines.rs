//! The last line of output of a run that has failed or hangs, for Notifications with `includeOutput`. The leader reads the line, and
//! puts it into the problem before the message is due.

use bosun_core::job_records::record_at;
use bosun_core::kinds::notification::{spec, status};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::batch_v1::Job;
use bosun_proto::notifications_v1::{Notification, Problem};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Resource};

use super::news::CANNOT_START;
use super::outage_kind::OutageKind;
use super::replace;

/// The most of a line that a message quotes, in characters.
const LINE_CHARS_MAX: usize = 200;

/// A problem that lacks its line, and where the line is.
#[derive(Clone, Debug)]
pub struct WantedLine {
    notification: Key,
    /// Its `job_name` is that of a failed Job.
    pub problem: Problem,
    /// Empty if the Job and its pods are deleted.
    pub pod: String,
    /// Empty for the pod's default container.
    pub container: String,
}

/// Whether a message would quote a line for this problem, and the leader has not looked for it yet.
pub(super) fn lacks_line(problem: &Problem) -> bool {
    let has_output = match OutageKind::of(problem) {
        Some(kind) => kind == OutageKind::RunsTooLong,
        None => !problem.job_name.is_empty() && problem.reason != CANNOT_START,
    };
    has_output && problem.untold_since.is_some() && problem.last_line.is_none()
}

/// The lines that the Notifications wait for.
pub fn wanted(snapshot: &Snapshot, now: Time) -> Vec<WantedLine> {
    let mut wanted = Vec::new();
    for notification in snapshot
        .all::<Notification>(None)
        .filter(|found| spec(found).include_output)
    {
        for problem in status(notification)
            .problems
            .iter()
            .filter(|problem| lacks_line(problem))
        {
            let (pod, container) = source(snapshot, problem, now).unwrap_or_default();
            wanted.push(WantedLine {
                notification: notification.key(),
                problem: problem.clone(),
                pod,
                container,
            });
        }
    }
    wanted
}

fn source(snapshot: &Snapshot, problem: &Problem, now: Time) -> Option<(String, String)> {
    let key = match problem.job_name.as_str() {
        "" => Key::new(Kind::CronJob, &problem.namespace, &problem.name),
        job => Key::new(Kind::Job, &problem.namespace, job),
    };
    let object = snapshot.get(&key)?;
    let output = bosun_core::problems::of(snapshot, object, now).and_then(|found| found.output);
    output.map(|output| (output.pod, output.container)).or_else(|| {
        let record = record_at(snapshot, Job::from_object(object)?, snapshot.version_of(&key));
        Some((record.pod, String::new()))
    })
}

/// The write that stores the last line of `output`. `None` if the problem is told or has another run by now.
pub fn record(snapshot: &Snapshot, wanted: &WantedLine, output: &str) -> Option<Write> {
    let notification = snapshot.find_key::<Notification>(&wanted.notification)?;
    let mut changed = status(notification).clone();
    let identity = |problem: &Problem| {
        [
            &problem.kind,
            &problem.namespace,
            &problem.name,
            &problem.reason,
            &problem.job_name,
        ]
        .map(String::clone)
    };
    let mut problems = changed.problems.iter_mut();
    let problem =
        problems.find(|problem| lacks_line(problem) && identity(problem) == identity(&wanted.problem))?;
    // A progress bar rewrites its line after each carriage return.
    let line = output
        .rsplit(['\n', '\r'])
        .map(str::trim)
        .find(|line| !line.is_empty());
    let printable = line
        .unwrap_or_default()
        .chars()
        .map(|char| if char.is_control() { ' ' } else { char });
    problem.last_line = Some(printable.take(LINE_CHARS_MAX).collect());
    replace(notification, changed)
}
