//! The CronJob controller: creates a Job at each due time.
//!
//! The Job, the CronJob's lastScheduleTime and its list of active Jobs are written in one transaction. So a due time
//! gets at most one Job, whichever server leads and whenever it stops. The Job controller then runs the Job.
//!
//! [`active_jobs`] updates the status from earlier Jobs, [`old_jobs`] deletes old ones, [`due_times`] finds what is
//! due, [`queue`] holds starts back while a Job runs, if the CronJob asks for that, and [`create_job`] creates the
//! Job. [`clock_set_back`] says which stored times count. [`triggered`] starts the runs that people ask for. [`accounting`] notes
//! why the other due times get no Job.
//!
//! The decision about the first step of a [pipeline](bosun_core::pipelines) starts the Jobs of all steps, and [`ended_runs`] ends their runs.

mod accounting;
mod active_jobs;
mod clock_set_back;
mod create_job;
mod due_times;
mod ended_runs;
mod old_jobs;
mod overdue;
mod queue;
mod triggered;

use std::sync::Arc;

use bosun_core::event;
use bosun_core::kinds::cron_job::Options;
use bosun_core::kinds::cron_job::unstarted::Unstarted;
use bosun_core::kinds::{cron_job, job};
use bosun_core::maintenance_window::{self, CLUSTER_WINDOW_ANNOTATION, MaintenanceWindow};
use bosun_core::pipelines::{Membership, connected};
use bosun_core::plan::{Note, Plan};
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::batch_v1::{CronJob, CronJobStatus, Job};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};
use chrono::{DateTime, Utc};

use crate::controller::Controller;

pub use overdue::overdue;

const NAME: &str = "cronjob-controller";

/// The CronJob controller.
#[derive(Debug)]
pub struct CronJobController;

impl Controller for CronJobController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot.list(Kind::CronJob, None).map(Object::key).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match change.object() {
            Object::CronJob(_) => {
                let versions = [&change.old, &change.new].into_iter().flatten();
                with_linked(snapshot, versions.filter_map(CronJob::from_object))
            }
            Object::Job(_) => {
                let mut owners: Vec<Key> = [&change.old, &change.new]
                    .into_iter()
                    .flatten()
                    .filter_map(owner)
                    .collect();
                let [old, new] = [&change.old, &change.new].map(|version| {
                    let found = Job::from_object(version.as_ref()?)?;
                    Some((
                        job::result_word(found),
                        job::step::run_end(found),
                        found.metadata().deletion_timestamp,
                    ))
                });
                if old != new {
                    // A template may name a Job instead of a CronJob.
                    let named = Key::new(Kind::CronJob, &change.key.namespace, &change.key.name);
                    let stored = owners.iter().filter_map(|key| snapshot.find_key::<CronJob>(key));
                    let linked = with_linked(snapshot, stored.chain(snapshot.successors_of(&named)));
                    owners.extend(linked);
                }
                owners.dedup();
                owners
            }
            Object::Namespace(_) => maintenance_window::changed(change.old.as_ref(), change.new.as_ref())
                .flat_map(|annotation| {
                    let namespace = (annotation != CLUSTER_WINDOW_ANNOTATION).then_some(&*change.key.name);
                    snapshot.list(Kind::CronJob, namespace).map(Object::key)
                })
                .collect(),
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let Some(cron_job) = snapshot.find_key::<CronJob>(key) else {
            return Plan::default();
        };
        if cron_job.metadata().deletion_timestamp.is_some() {
            return Plan::default();
        }
        let membership = Membership::of(snapshot, cron_job);
        let own_pipeline = membership
            .pipeline()
            .filter(|pipeline| pipeline.name() == cron_job.metadata().name);
        let settings = own_pipeline.map(|pipeline| pipeline.with_settings(cron_job.as_ref().clone()));
        let steps = own_pipeline.map_or(std::slice::from_ref(&cron_job), |pipeline| &pipeline.steps);
        let mut context = CronJobContext::new(
            snapshot,
            &membership,
            steps,
            settings.as_ref().unwrap_or(cron_job),
            now,
        );
        active_jobs::update(&mut context);
        if membership.pipeline().is_some() && own_pipeline.is_none() {
            old_jobs::delete(&mut context);
        } else {
            decide_runs(&mut context);
        }
        context.close()
    }
}

/// Ends, deletes and starts the runs of a CronJob, or of the pipeline that it is the first step of.
fn decide_runs(context: &mut CronJobContext<'_>) {
    ended_runs::update(context);
    if context.plan.writes.is_empty() {
        old_jobs::delete(context);
    }
    // A start writes a Job and the CronJob of each step. The writes so far cause another decision.
    if context.plan.room() < 2 * context.steps.len() {
        return;
    }
    if let Membership::Blocked(why) = context.membership {
        context.note_state("BlockedStep", format!("the CronJob starts no Jobs: {why}"), true);
    }
    if triggered::take_turn(context) {
        context.findings.hold = Unstarted::of(context.cron_job).hold;
    } else {
        due_times::start_due_jobs(context);
    }
    if context.plan.writes.is_empty() {
        triggered::start_next(context);
    }
    accounting::update(context);
    let settings = context
        .membership
        .pipeline()
        .map(|pipeline| pipeline.with_settings(context.wanted.clone()));
    let next = cron_job::next_start(
        settings.as_ref().unwrap_or(&context.wanted),
        context.now,
        context.snapshot.time_zones(),
    );
    let next =
        next.filter(|_| !matches!(context.membership, Membership::Blocked(_)) && context.window.is_none());
    for step in context.wanted_steps() {
        // Cut to whole seconds, as stored times are: an older server may have stored a creation time with a fraction,
        // and the difference would be written again and again.
        step.status.get_or_insert_default().next_schedule_time = next.map(Time::whole_seconds);
    }
    // Each later step may become a first step by an edit.
    if let Some((time, _)) = cron_job::since::recorded(&context.wanted) {
        for step in &mut context.later_steps {
            cron_job::since::record(step, time);
        }
    }
}

/// The keys of these CronJobs, and of all that may be in a pipeline with one of them.
fn with_linked<'a>(snapshot: &'a Snapshot, cron_jobs: impl Iterator<Item = &'a Arc<CronJob>>) -> Vec<Key> {
    let linked = cron_jobs.flat_map(|found| connected(snapshot, found, |_| true).into_values());
    let mut keys: Vec<Key> = linked.map(|found| found.key()).collect();
    keys.sort();
    keys.dedup();
    keys
}

fn owner(job: &Object) -> Option<Key> {
    let metadata = job.metadata();
    Some(Key::new(
        Kind::CronJob,
        &metadata.namespace,
        cron_job::owner_name(metadata)?,
    ))
}

/// A CronJob and its Jobs at one time, and the plan so far.
struct CronJobContext<'a> {
    snapshot: &'a Snapshot,
    cron_job: &'a Arc<CronJob>,
    now: Time,
    /// The Jobs that the CronJob controls.
    jobs: Vec<&'a Arc<Job>>,
    /// The CronJob with all changes.
    wanted: CronJob,
    membership: &'a Membership<'a>,
    /// The CronJobs that get a Job in each run: this one and, if it is the first step of a pipeline, the later steps.
    steps: &'a [&'a Arc<CronJob>],
    /// The later steps with all changes.
    later_steps: Vec<CronJob>,
    /// The CronJob with the settings that hold for all `steps`.
    settings: &'a CronJob,
    /// The maintenance window that holds the CronJob.
    window: Option<MaintenanceWindow>,
    findings: accounting::Findings,
    plan: Plan,
}

impl<'a> CronJobContext<'a> {
    fn new(
        snapshot: &'a Snapshot,
        membership: &'a Membership<'a>,
        steps: &'a [&'a Arc<CronJob>],
        settings: &'a CronJob,
        now: Time,
    ) -> Self {
        let cron_job = steps[0];
        let jobs = snapshot.controlled_by::<Job>(&cron_job.metadata().uid).collect();
        Self {
            snapshot,
            cron_job,
            now,
            jobs,
            wanted: cron_job.as_ref().clone(),
            membership,
            steps,
            later_steps: steps[1..].iter().map(|step| step.as_ref().clone()).collect(),
            settings,
            // The jitter also delays the end of a window, so that the CronJobs do not all start then.
            window: MaintenanceWindow::holding(
                snapshot,
                &cron_job.metadata().namespace,
                (DateTime::<Utc>::from(now) - Options::of(settings).delay).into(),
            ),
            findings: accounting::Findings::default(),
            plan: Plan::default(),
        }
    }

    fn status(&mut self) -> &mut CronJobStatus {
        self.wanted.status.get_or_insert_default()
    }

    fn spec(&self) -> &'a bosun_proto::batch_v1::CronJobSpec {
        cron_job::spec(self.settings)
    }

    /// All `steps` with their changes.
    fn wanted_steps(&mut self) -> impl Iterator<Item = &mut CronJob> {
        std::iter::once(&mut self.wanted).chain(&mut self.later_steps)
    }

    /// The unfinished Jobs in `status.active` of all steps. The lists of later steps may still have finished ones.
    fn active_jobs(&self) -> impl Iterator<Item = &'a Arc<Job>> + use<'a> {
        let snapshot = self.snapshot;
        let listed = self.steps.iter().flat_map(|step| &cron_job::status(step).active);
        let jobs = listed.filter_map(move |listed| Job::from_object(snapshot.by_uid(&listed.uid)?));
        jobs.filter(|found| job::outcome_of(found).is_none())
    }

    fn has_active_jobs(&self) -> bool {
        self.active_jobs().next().is_some()
    }

    fn note(&mut self, reason: &str, message: impl Into<String>) {
        self.plan.note(
            &self.cron_job.key(),
            &self.cron_job.metadata().uid,
            reason,
            message,
        );
    }

    /// Adds a note about a state that lasts, not about an action: once, and again only after its Event has expired.
    fn note_state(&mut self, reason: &str, message: String, warning: bool) {
        let note = self.new_note(reason, message, warning);
        if !event::is_recorded(self.snapshot, &note, NAME) && !self.plan.notes.contains(&note) {
            self.plan.notes.push(note);
        }
    }

    /// Adds a warning about why the CronJob creates no Job.
    fn note_obstacle(&mut self, reason: &str, message: String) {
        self.findings.obstacle = Some(message.clone());
        self.note_state(reason, message, true);
    }

    /// Whether there is an Event with this note.
    fn is_recorded(&self, reason: &str, message: String) -> bool {
        event::is_recorded(self.snapshot, &self.new_note(reason, message, false), NAME)
    }

    fn new_note(&self, reason: &str, message: String, warning: bool) -> Note {
        Note {
            about: self.cron_job.key(),
            uid: self.cron_job.metadata().uid.clone(),
            reason: reason.to_owned(),
            message,
            warning,
            failed_pod: None,
        }
    }

    fn close(mut self) -> Plan {
        if self.wanted != *self.cron_job.as_ref() {
            self.plan.writes.insert(
                0,
                Write::replace(&Object::from(self.cron_job.clone()), self.wanted),
            );
        } else if self.membership.pipeline().is_some() && !self.plan.writes.is_empty() {
            // A retry writes the first step. A run that it has reopened must not be ended or deleted.
            let key = self.cron_job.key();
            let version = self.snapshot.version_of(&key);
            self.plan.writes.push(Write::Expect { key, version });
        }
        for (&stored, wanted) in self.steps[1..].iter().zip(self.later_steps) {
            if wanted != **stored {
                self.plan
                    .writes
                    .push(Write::replace(&Object::from(stored.clone()), wanted));
            }
        }
        self.plan
    }
}
