//! What a problem is about.

use std::fmt;

use bosun_core::kinds;
use bosun_core::kinds::job::retry::{RETRY_OF_ANNOTATION, first_name};
use bosun_core::results;
use bosun_core::state::Snapshot;
use bosun_proto::apps_v1::Deployment;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::{Event, Node};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::notifications_v1::Problem;
use bosun_proto::{Kind, Object};

use super::outage_kind::OutageKind;

/// The kind of servers in problems. They are no objects.
pub(super) const SERVER: &str = "Server";
/// How many retries are followed back to the first Job. Anybody can write annotations that lead in a circle.
const RETRIES_MAX: usize = 1_000;

/// The object or server that has a problem. A Job that a CronJob controls is a run of it, so its problem is that of the CronJob: a later
/// run can end it. In the same way, the problem of a retry is that of the first Job.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ProblemSubject {
    pub(super) kind: &'static str,
    pub(super) namespace: String,
    pub(super) name: String,
}

impl ProblemSubject {
    /// Whose problem a change of this object may be; `None` for kinds that have none.
    pub(super) fn of(snapshot: &Snapshot, object: &Object) -> Option<Self> {
        let metadata = object.metadata();
        let (kind, name) = match object {
            Object::Job(job) if kinds::job::result_word(job) == Some(kinds::job::lost_work::UNKNOWN) => {
                (Kind::LostPod, metadata.name.as_str())
            }
            Object::LostPod(lost) => (Kind::LostPod, lost.job.as_str()),
            Object::Job(job) => {
                match super::pipeline_news::pipeline_of(job).or_else(|| kinds::cron_job::owner_name(metadata))
                {
                    Some(cron_job) => (Kind::CronJob, cron_job),
                    None => (Kind::Job, first_name(first_job(snapshot, metadata))),
                }
            }
            Object::Pod(pod) => {
                super::news::start_obstacle(pod)?;
                let owner = snapshot.owner(&metadata.namespace, kinds::controller_of(metadata)?);
                return Self::of(snapshot, owner.filter(|owner| owner.kind() == Kind::Job)?);
            }
            Object::CronJob(_) => (Kind::CronJob, metadata.name.as_str()),
            Object::Deployment(_) => (Kind::Deployment, metadata.name.as_str()),
            Object::Node(_) => (Kind::Node, metadata.name.as_str()),
            Object::Event(event) => (Kind::CronJob, cron_job_of(event)?),
            _ => return None,
        };
        Some(Self {
            kind: kind.info().kind,
            namespace: metadata.namespace.clone(),
            name: name.to_owned(),
        })
    }

    /// The subject of this object's outage: the CronJob of a run, or else the object itself.
    pub(super) fn of_outage(object: &Object) -> Self {
        let metadata = object.metadata();
        let (kind, name) = match kinds::cron_job::owner_name(metadata) {
            Some(cron_job) => (Kind::CronJob, cron_job),
            None => (object.kind(), metadata.name.as_str()),
        };
        Self {
            kind: kind.info().kind,
            namespace: metadata.namespace.clone(),
            name: name.to_owned(),
        }
    }

    /// The node of this name.
    pub(super) fn node(name: &str) -> Self {
        Self {
            kind: Kind::Node.info().kind,
            namespace: String::new(),
            name: name.to_owned(),
        }
    }

    /// The server of this name.
    pub(super) fn server(name: &str) -> Self {
        Self {
            kind: SERVER,
            namespace: String::new(),
            name: name.to_owned(),
        }
    }

    /// Whether it has this problem, and the problem is no outage. Outages have entries of their own, which begin and end independently.
    pub(super) fn has(&self, problem: &Problem) -> bool {
        self.is_named_by(problem) && OutageKind::of(problem).is_none()
    }

    /// Whether the problem is the subject's outage of this kind.
    pub(super) fn has_outage(&self, kind: OutageKind, problem: &Problem) -> bool {
        self.is_named_by(problem) && problem.reason == kind.name()
    }

    /// Whether the problem, of any kind, is about this subject.
    pub(super) fn is_named_by(&self, problem: &Problem) -> bool {
        problem.kind == self.kind && problem.name == self.name && problem.namespace == self.namespace
    }
}

impl fmt::Display for ProblemSubject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        write!(formatter, "{} {}{slash}{}", self.kind, self.namespace, self.name)
    }
}

/// The earliest Job of a series of retries that still exists. The name of a retry does not tell, because it may be shortened.
fn first_job<'a>(snapshot: &'a Snapshot, job: &'a ObjectMeta) -> &'a ObjectMeta {
    let retried = |retry: &&'a ObjectMeta| {
        let uid = retry.annotations.get(RETRY_OF_ANNOTATION)?;
        let failed = snapshot.by_uid(uid).filter(|found| found.kind() == Kind::Job)?;
        Some(failed.metadata()).filter(|failed| failed.namespace == job.namespace)
    };
    let series = std::iter::successors(Some(job), retried);
    series.take(RETRIES_MAX).last().unwrap_or(job)
}

fn cron_job_of(event: &Event) -> Option<&str> {
    let object = event.involved_object.as_ref()?;
    (object.kind == Kind::CronJob.info().kind).then_some(object.name.as_str())
}

/// Whether the subject of a problem still exists. Of servers, only the leader knows.
pub(super) fn exists(snapshot: &Snapshot, problem: &Problem) -> bool {
    let (namespace, name) = (problem.namespace.as_str(), problem.name.as_str());
    match problem.kind.as_str() {
        "Job" => snapshot.find::<Job>(namespace, name).is_some(),
        "CronJob" => snapshot.find::<CronJob>(namespace, name).is_some(),
        "Deployment" => snapshot.find::<Deployment>(namespace, name).is_some(),
        super::lost_runs::LOST_POD => results::with_job_name(snapshot, namespace, name).next().is_some(),
        "Node" => snapshot.find::<Node>("", name).is_some(),
        _ => true,
    }
}
