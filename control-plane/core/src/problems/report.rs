//! All problems of a namespace or of the cluster, and which of them need a person's attention now.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object};
use serde::Serialize;

use super::{WAIT_SECONDS, from_first_moment, isolation, may_be_starting, replicas};
use crate::daily_backups::DailyBackups;
use crate::kinds::job::lost_work::UNKNOWN;
use crate::kinds::job::retry::RETRY_OF_ANNOTATION;
use crate::kinds::problem::{Problem, Severity};
use crate::kinds::{self, cron_job, node};
use crate::maintenance_window::MaintenanceWindow;
use crate::rehearsal;
use crate::state::Snapshot;
use crate::volumes::VolumeBackups;

/// A report lists this many problems, and counts the others.
const ENTRIES_MAX: usize = 500;
/// A Job or pod that has failed needs attention for this long. No later run ends its problem.
const FAILURE_SECONDS: i64 = 24 * 3_600;
/// The kinds that can have problems.
const KINDS: [Kind; 14] = [
    Kind::Namespace,
    Kind::Node,
    Kind::CronJob,
    Kind::Job,
    Kind::LostPod,
    Kind::Deployment,
    Kind::ReplicaSet,
    Kind::ReplicationController,
    Kind::StatefulSet,
    Kind::DaemonSet,
    Kind::Pod,
    Kind::PersistentVolumeClaim,
    Kind::PersistentVolume,
    Kind::NetworkPolicy,
];

/// The problems that one person may see.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProblemReport {
    /// Those that need attention come first, then the worst, then the latest.
    pub items: Vec<ProblemEntry>,
    /// How many problems need attention, including those that the list has no room for.
    pub needing_attention: usize,
    /// `None` if they are off, or the person may not list namespaces.
    pub daily_backups: Option<DailyBackups>,
    /// `None` if the person may not list claims.
    pub volume_backups: Option<VolumeBackups>,
    /// The open windows that hold CronJobs here.
    pub maintenance_windows: Vec<MaintenanceWindow>,
    /// Whether the cluster is a rehearsal. Its suspended CronJobs and Jobs are not listed as problems.
    pub is_rehearsal: bool,
}

/// An object with its problem.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ProblemEntry {
    /// The kind of the object.
    pub kind: &'static str,
    /// The namespace of the object.
    pub namespace: String,
    /// The name of the object.
    pub name: String,
    /// The uid of the object.
    pub uid: String,
    /// False for a short wait, an old or retried failure, and a problem that the object's controller has as well.
    pub needs_attention: bool,
    /// Whether the object needs attention and has no ready replica.
    pub is_down: bool,
    /// What is wrong.
    #[serde(flatten)]
    pub problem: Problem,
}

impl ProblemReport {
    /// The report for one namespace or for all, for a person who may list pods there. It has only the kinds that `may_list` allows.
    pub fn of(
        snapshot: &Snapshot,
        namespace: Option<&str>,
        may_list: impl Fn(Kind) -> bool,
        now: Time,
    ) -> Self {
        // The problem of a CronJob quotes its Job.
        let is_shown = |kind: &Kind| may_list(*kind) && (*kind != Kind::CronJob || may_list(Kind::Job));
        let shown: Vec<Kind> = KINDS.into_iter().filter(is_shown).collect();
        let retried: BTreeSet<&String> = snapshot
            .list(Kind::Job, namespace)
            .filter_map(|job| job.metadata().annotations.get(RETRY_OF_ANNOTATION))
            .collect();
        let entry = |(object, problem): (&Object, Problem)| {
            let metadata = object.metadata();
            let needs_attention = is_own(object, &problem, &shown)
                && !retried.contains(&metadata.uid)
                && is_current(object, &problem, now);
            ProblemEntry {
                kind: object.kind().info().kind,
                namespace: metadata.namespace.clone(),
                name: metadata.name.clone(),
                uid: metadata.uid.clone(),
                needs_attention,
                is_down: needs_attention && replicas::is_down(snapshot, object),
                problem,
            }
        };
        // These are no outages, so only the report has them.
        let unisolated = listed(snapshot, namespace, &shown)
            .filter_map(|object| Some((object, isolation::of(snapshot, object)?)));
        let mut items: Vec<ProblemEntry> = of_kinds(snapshot, namespace, &shown, now)
            .filter(|(_, problem)| !may_be_starting(problem, now))
            .chain(unisolated)
            .map(entry)
            .collect();
        items.sort_by_key(|item| {
            (
                !item.needs_attention,
                if item.is_down {
                    Severity::Failed
                } else {
                    item.problem.severity
                },
                Reverse(item.problem.since),
            )
        });
        let needing_attention = items.iter().filter(|item| item.needs_attention).count();
        items.truncate(ENTRIES_MAX);
        Self {
            items,
            needing_attention,
            daily_backups: DailyBackups::of(snapshot).filter(|_| shown.contains(&Kind::Namespace)),
            volume_backups: shown
                .contains(&Kind::PersistentVolumeClaim)
                .then(|| VolumeBackups::of(snapshot, namespace)),
            maintenance_windows: MaintenanceWindow::list(snapshot, namespace, now),
            is_rehearsal: rehearsal::is_on(snapshot),
        }
    }
}

/// The problems from which the report of the whole cluster is made, however young they are. Each is listed once, with the outermost object.
pub fn all(snapshot: &Snapshot, now: Time) -> impl Iterator<Item = (&Object, Problem)> {
    of_kinds(snapshot, None, &KINDS, now).filter(|(object, problem)| is_own(object, problem, &KINDS))
}

fn of_kinds<'a>(
    snapshot: &'a Snapshot,
    namespace: Option<&'a str>,
    shown: &'a [Kind],
    now: Time,
) -> impl Iterator<Item = (&'a Object, Problem)> {
    listed(snapshot, namespace, shown)
        .filter_map(move |object| Some((object, from_first_moment(snapshot, object, now)?)))
}

fn listed<'a>(
    snapshot: &'a Snapshot,
    namespace: Option<&'a str>,
    shown: &'a [Kind],
) -> impl Iterator<Item = &'a Object> {
    shown
        .iter()
        .flat_map(move |kind| snapshot.list(*kind, namespace.filter(|_| kind.info().namespaced)))
        .filter(move |object| object.kind() != Kind::Pod || !has_controller(object, shown))
}

fn has_controller(object: &Object, shown: &[Kind]) -> bool {
    kinds::controller_of(object.metadata())
        .is_some_and(|owner| shown.iter().any(|kind| kind.info().kind == owner.kind))
}

/// False if the object's controller has the problem as well. A CronJob has the failure of its last run, but not the problem of a run that
/// cannot start.
fn is_own(object: &Object, problem: &Problem, shown: &[Kind]) -> bool {
    !has_controller(object, shown)
        || (cron_job::owner_name(object.metadata()).is_some() && problem.severity != Severity::Failed)
}

fn is_current(object: &Object, problem: &Problem, now: Time) -> bool {
    // An operator has drained and stopped it.
    if matches!(object, Object::Node(found) if node::spec(found).unschedulable && node::is_signed_off(found))
    {
        return false;
    }
    let kind = object.kind();
    match problem.severity {
        // The LostPods have that problem, for as long as it lasts.
        Severity::Failed if problem.reason == UNKNOWN => kind == Kind::LostPod,
        Severity::Failed => {
            !matches!(kind, Kind::Job | Kind::Pod | Kind::LostPod)
                || now < problem.since.plus_seconds(FAILURE_SECONDS)
        }
        // A claim that waits only repeats the problem of its pod.
        Severity::Waiting if kind == Kind::PersistentVolumeClaim => false,
        Severity::Stuck if kind == Kind::PersistentVolumeClaim => problem.pod.is_empty(),
        Severity::Stuck => true,
        Severity::Waiting => problem.since.plus_seconds(WAIT_SECONDS) <= now,
    }
}
