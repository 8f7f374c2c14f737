//! What a decision about a Job is based on, and how its plan is put together.

use std::sync::Arc;

use bosun_core::kinds::job::{self, Indexes, retained_pods};
use bosun_core::kinds::metadata::{FOREGROUND_FINALIZER, ORPHAN_FINALIZER};
use bosun_core::kinds::pod;
use bosun_core::plan::Plan;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::batch_v1::{Job, JobSpec, JobStatus, UncountedTerminatedPods};
use bosun_proto::core_v1::Pod;
use bosun_proto::log::Progress;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

/// A Job and its open pods at one time.
pub struct JobContext<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) job: &'a Arc<Job>,
    pub(super) spec: &'a JobSpec,
    /// With the changes that every decision makes (see [`prepared`]).
    pub(super) status: JobStatus,
    pub(super) now: Time,
    /// Pods that have not finished and are not being deleted.
    pub active: Vec<&'a Arc<Pod>>,
    /// How many of them are ready.
    pub ready: usize,
    /// Pods that have not finished and are being deleted.
    pub terminating: Vec<&'a Arc<Pod>>,
    /// Failed pods, counted or not. Includes pods that are being deleted while the Job [still reads](retained_pods)
    /// them.
    pub failed: Vec<&'a Arc<Pod>>,
    /// Open pods that are not active, and all [retained](retained_pods) ones. Few, while a large Job runs.
    pub(super) closing: Vec<&'a Arc<Pod>>,
    /// All open pods (see [`Snapshot::open_pods_of`]), including those above.
    pub(super) open: Vec<&'a Arc<Pod>>,
}

impl<'a> JobContext<'a> {
    /// Reads the open pods of a Job from the index, and sorts them by their state.
    pub fn new(snapshot: &'a Snapshot, job: &'a Arc<Job>, now: Time) -> Self {
        let (mut open, mut active, mut closing) = (Vec::new(), Vec::new(), Vec::new());
        let mut ready = 0;
        for entry in snapshot.open_pod_entries(&job.metadata().uid) {
            open.push(&entry.pod);
            if entry.is_active {
                active.push(&entry.pod);
                ready += usize::from(entry.is_ready);
            }
            if !entry.is_active || entry.is_retained {
                closing.push(&entry.pod);
            }
        }
        let only = |wanted: fn(&Pod) -> bool| closing.iter().copied().filter(|pod| wanted(pod)).collect();
        Self {
            snapshot,
            job,
            spec: job::spec(job),
            status: prepared(job, now),
            now,
            active,
            ready,
            terminating: only(|pod| !pod::is_finished(pod) && pod::is_terminating(pod)),
            failed: only(|pod| {
                let failed = pod::status(pod).phase == pod::phase::FAILED;
                retained_pods::is_retained(pod) || (failed && !pod::is_terminating(pod))
            }),
            closing,
            open,
        }
    }

    /// True while the Job itself is being deleted.
    pub(super) fn is_being_deleted(&self) -> bool {
        self.job.metadata().deletion_timestamp.is_some()
    }

    /// True while the Job is being deleted with a propagation policy that garbage collection carries out: the pods
    /// are deleted first (foreground), or stay (orphan).
    pub(super) fn has_deletion_policy(&self) -> bool {
        let finalizers = &self.job.metadata().finalizers;
        let says = |name: &String| [FOREGROUND_FINALIZER, ORPHAN_FINALIZER].contains(&name.as_str());
        self.is_being_deleted() && finalizers.iter().any(says)
    }

    /// True while `spec.suspend` is set.
    pub(super) fn is_suspended(&self) -> bool {
        self.spec.suspend == Some(true)
    }

    /// The key of the Job.
    pub(super) fn key(&self) -> Key {
        Key::new(
            Kind::Job,
            &self.job.metadata().namespace,
            &self.job.metadata().name,
        )
    }

    /// The pods that are being deleted, and whose replacements have to wait until they have ended.
    pub(super) fn not_yet_replaced(&self) -> impl Iterator<Item = &'a Pod> {
        let waits_for_all = !job::replaces_ending_pods(self.job)
            || (!self.terminating.is_empty() && super::predecessors::runs_alone(self.snapshot, self.job));
        let terminating = self.terminating.iter().map(|pod| &***pod);
        terminating
            .filter(move |pod| waits_for_all || pod::is_ending_unconfirmed(pod) || pod::is_single_copy(pod))
    }

    /// A plan to add to, and to close with [`JobContext::close`].
    pub(super) fn draft(&self) -> Draft {
        Draft {
            plan: Plan::default(),
            status: self.status.clone(),
            active: self.active.len(),
            ready: self.ready,
            terminating: self.terminating.len(),
        }
    }

    /// Adds the write to the Job itself, as the first of the plan.
    ///
    /// If only the numbers of pods changed, they are written by [`Write::Progress`], which does not conflict with
    /// pods that finish at the same time. Anything else needs the Job at the version it was decided on.
    pub(super) fn close(&self, draft: Draft) -> Plan {
        let Draft {
            mut plan,
            mut status,
            active,
            ready,
            terminating,
        } = draft;
        if let Some(deadline) = super::pipeline_step::deadline(self).filter(|deadline| *deadline > self.now) {
            plan.requeue_at(deadline);
        }
        let observed = [active, ready, terminating].map(|count| i32::try_from(count).unwrap_or(i32::MAX));
        // The write to the Job is also the precondition for new pods, which have no version themselves: the plan
        // fails if the Job was deleted or changed.
        let makes_pods = plan.writes.iter().any(|write| matches!(write, Write::Create(_)));
        let write = if status != *job::status(self.job) {
            status.active = observed[0];
            status.ready = Some(observed[1]);
            status.terminating = Some(observed[2]);
            let mut job = self.job.as_ref().clone();
            job.status = Some(status);
            Write::replace(&Object::from(self.job.clone()), job)
        } else if makes_pods
            || (status.active, status.ready, status.terminating)
                != (observed[0], Some(observed[1]), Some(observed[2]))
        {
            let metadata = self.job.metadata();
            Write::Progress(Progress {
                namespace: metadata.namespace.clone(),
                job: metadata.name.clone(),
                job_uid: metadata.uid.clone(),
                generation: metadata.generation,
                active: observed[0],
                ready: observed[1],
                terminating: observed[2],
            })
        } else {
            return plan;
        };
        plan.writes.insert(0, write);
        plan
    }
}

/// The status with the fields that every Job has after its first decision, and without the indexes that an elastic
/// Job no longer has: they count neither as completed nor as failed. Source: Kubernetes' Job controller.
fn prepared(job: &Job, now: Time) -> JobStatus {
    let spec = job::spec(job);
    let mut status = job::status(job).clone();
    status
        .uncounted_terminated_pods
        .get_or_insert_with(UncountedTerminatedPods::default);
    if spec.backoff_limit_per_index.is_some() {
        status.failed_indexes.get_or_insert_default();
    }
    if job::is_indexed(spec) {
        let completions = spec.completions.unwrap_or(0);
        if let Some(left) = without_lost(&status.completed_indexes, completions) {
            status.succeeded = i32::try_from(left.len()).unwrap_or(i32::MAX);
            status.completed_indexes = left.to_string();
        }
        if let Some(failed) = &mut status.failed_indexes
            && let Some(left) = without_lost(failed, completions)
        {
            *failed = left.to_string();
        }
    }
    let may_start = spec.suspend != Some(true) && !job::is_waiting(job);
    if may_start && job.metadata().deletion_timestamp.is_none() {
        status.start_time.get_or_insert(now);
    }
    status
}

/// The indexes below `completions`; `None` when all are.
fn without_lost(text: &str, completions: i32) -> Option<Indexes> {
    let indexes = Indexes::parse_lenient(text);
    indexes.last().filter(|last| *last >= completions)?;
    Some(indexes.others_below(completions).others_below(completions))
}

/// A plan for a Job before its status is written.
pub(super) struct Draft {
    pub(super) plan: Plan,
    /// The new status. [`JobContext::close`] adds the three numbers below.
    pub(super) status: JobStatus,
    pub(super) active: usize,
    pub(super) ready: usize,
    pub(super) terminating: usize,
}
