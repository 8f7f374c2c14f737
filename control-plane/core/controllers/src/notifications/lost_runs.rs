//! The news about lost pods: a result is unknown, it has become known, or work was done twice. Each Job has an entry of its own for them,
//! because no later run of its CronJob settles them.

use bosun_core::kinds::job::lost_work::{self, UNKNOWN};
use bosun_core::kinds::lost_pod::{self, PodEnd};
use bosun_core::problems::RAN_TWICE;
use bosun_core::results;
use bosun_core::state::Snapshot;
use bosun_proto::Time;
use bosun_proto::batch_v1::Job;
use bosun_proto::notifications_v1::Problem;
use bosun_proto::records_v1::LostPod;

use super::news::NewsKind;

/// The kind of these entries. Their name is that of the Job.
pub(super) const LOST_POD: &str = "LostPod";
/// The reason of a result that has become known.
const CORRECTED: &str = "Corrected";

/// The reason of an unknown result that a person has accepted.
const REPEATED: &str = "Repeated";

/// That the result of a Job is unknown.
pub(super) fn of_job(job: &Job, name: &str) -> Option<NewsKind> {
    Some(NewsKind::Problem {
        reason: UNKNOWN.to_owned(),
        message: lost_work::stored(job)?.message.clone(),
        job: name.to_owned(),
    })
}

/// The news in the change of a LostPod.
pub(super) fn of_change(
    snapshot: &Snapshot,
    old: Option<&LostPod>,
    new: &LostPod,
) -> Option<(Time, NewsKind)> {
    let finding = |lost: &LostPod| match lost_pod::end(lost) {
        Some(PodEnd::Succeeded) if lost.counted.is_some() => Some(lost_pod::in_words(lost)),
        Some(PodEnd::Failed | PodEnd::NotStarted) if lost.at_most_once => Some(lost_pod::in_words(lost)),
        _ if !lost.resolved.is_empty() => Some(format!("a person has resolved the run as {}", lost.resolved)),
        _ if lost.repeated && lost_pod::is_unknown(lost) => {
            Some("a person has asked to repeat the run".to_owned())
        }
        None | Some(_) => None,
    };
    let message = finding(new).filter(|message| old.and_then(finding).as_ref() != Some(message))?;
    let is_open = |lost: &LostPod| {
        lost.at_most_once && lost_pod::is_unknown(lost) && lost.resolved.is_empty() && !lost.repeated
    };
    let siblings = results::siblings(snapshot, new);
    let twice = siblings.iter().find(|lost| lost_pod::ran_twice(lost));
    // The news of the last open pod stands for all.
    if twice.is_none() && siblings.iter().any(|lost| is_open(lost)) {
        return None;
    }
    let kind = NewsKind::Finding {
        reason: match twice {
            Some(_) => RAN_TWICE,
            None if lost_pod::is_unknown(new) && new.resolved.is_empty() => REPEATED,
            None => CORRECTED,
        },
        message: twice.map_or(message, |lost| lost_pod::in_words(lost)),
    };
    Some((new.answer_time.unwrap_or_else(|| snapshot.time()), kind))
}

pub(super) fn headline(problem: &Problem) -> String {
    let words = match problem.reason.as_str() {
        UNKNOWN => "has an unknown result",
        RAN_TWICE => "has done work twice",
        REPEATED => "is repeated, although its result is unknown",
        _ => "has a corrected result",
    };
    format!("Job {}/{} {words}", problem.namespace, problem.name)
}

pub(super) fn detail(problem: &Problem) -> String {
    let Problem {
        namespace,
        name,
        message,
        ..
    } = problem;
    if problem.reason == UNKNOWN {
        format!(
            "{message}. Do not repeat it on a guess: {}",
            lost_work::advice(namespace, name)
        )
    } else {
        format!("{message}. See: bosun history job/{name} -n {namespace}")
    }
}
