//! The CronJob controller: creates a Job at each due time.
//!
//! The Job, the CronJob's lastScheduleTime and its list of active Jobs are written in one transaction. So a due time
//! gets at most one Job, whichever server leads and whenever it stops. The Job controller then runs the Job.
//!
//! [`active_jobs`] updates the status from earlier Jobs, [`old_jobs`] deletes old ones, [`due_times`] finds what is
//! due, [`queue`] holds starts back while a Job runs, if the CronJob asks for that, and [`create_job`] creates the
//! Job. [`clock_set_back`] says which stored times count.

mod active_jobs;
mod clock_set_back;
mod create_job;
mod due_times;
mod old_jobs;
mod queue;

use std::sync::Arc;

use bosun_proto::batch_v1::{CronJob, CronJobStatus, Job};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

use super::Controller;
use crate::event;
use crate::kinds::{self, cron_job};
use crate::plan::{Note, Plan};
use crate::state::{Change, Snapshot, Write};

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

    fn touched_by(&self, change: &Change, _snapshot: &Snapshot) -> Vec<Key> {
        match change.object() {
            Object::CronJob(_) => vec![change.key.clone()],
            Object::Job(_) => {
                let mut owners: Vec<Key> = [&change.old, &change.new]
                    .into_iter()
                    .flatten()
                    .filter_map(owner)
                    .collect();
                owners.dedup();
                owners
            }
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
        let mut context = CronJobContext::new(snapshot, cron_job, now);
        active_jobs::update(&mut context);
        old_jobs::delete(&mut context);
        due_times::start_due_jobs(&mut context);
        // Cut to whole seconds, as stored times are: an older server may have stored a creation time with a fraction,
        // and the difference would be written again and again.
        let next = cron_job::next_start(&context.wanted, now, snapshot.time_zones());
        context.status().next_schedule_time = next.map(Time::whole_seconds);
        context.close()
    }
}

fn owner(job: &Object) -> Option<Key> {
    let metadata = job.metadata();
    let owner = kinds::controller_of(metadata).filter(|owner| owner.kind == Kind::CronJob.info().kind)?;
    Some(Key::new(Kind::CronJob, &metadata.namespace, &owner.name))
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
    plan: Plan,
}

impl<'a> CronJobContext<'a> {
    fn new(snapshot: &'a Snapshot, cron_job: &'a Arc<CronJob>, now: Time) -> Self {
        let jobs = snapshot.controlled_by::<Job>(&cron_job.metadata().uid).collect();
        Self {
            snapshot,
            cron_job,
            now,
            jobs,
            wanted: cron_job.as_ref().clone(),
            plan: Plan::default(),
        }
    }

    fn status(&mut self) -> &mut CronJobStatus {
        self.wanted.status.get_or_insert_default()
    }

    fn spec(&self) -> &'a bosun_proto::batch_v1::CronJobSpec {
        cron_job::spec(self.cron_job)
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
        if !event::is_recorded(self.snapshot, &note, NAME) {
            self.plan.notes.push(note);
        }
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
        }
    }

    fn close(mut self) -> Plan {
        if self.wanted != *self.cron_job.as_ref() {
            self.plan.writes.insert(
                0,
                Write::replace(&Object::from(self.cron_job.clone()), self.wanted),
            );
        }
        self.plan
    }
}

#[cfg(test)]
mod cron_job_tests;
#[cfg(test)]
mod handover_tests;
