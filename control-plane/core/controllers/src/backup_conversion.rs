//! Replaces the script that 0.5.0 has stored in the CronJobs of volume backups with a name, so that their pods get the current one.
//!
//! A key is a CronJob.

use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_core::volumes::BACKUP_OF;
use bosun_core::volumes::backups::{self, KEEP_VARIABLE, SUPPLIED_COMMAND};
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::Container;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Object, Resource};

use crate::controller::Controller;

/// Its name in logs and Events.
const NAME: &str = "backup-conversion-controller";
/// No object changes when the last server is upgraded, so a waiting CronJob is decided again this often.
const UPGRADE_CHECK_SECONDS: i64 = 10;

/// Converts the CronJobs of `bosun volume backup`.
#[derive(Debug)]
pub(crate) struct BackupConversionController;

impl Controller for BackupConversionController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let cron_jobs = snapshot.all::<CronJob>(None);
        cron_jobs
            .filter(|found| with_script(found).is_some())
            .map(|found| found.key())
            .collect()
    }

    fn touched_by(&self, change: &Change, _snapshot: &Snapshot) -> Vec<Key> {
        match &change.new {
            Some(Object::CronJob(changed)) if with_script(changed).is_some() => vec![change.key.clone()],
            Some(_) | None => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let Some(stored) = snapshot.find_key::<CronJob>(key) else {
            return plan;
        };
        let Some(container) = with_script(stored) else {
            return plan;
        };
        let metadata = stored.metadata();
        if snapshot.entry_format() < backups::FORMAT {
            plan.requeue_at(now.plus_seconds(UPGRADE_CHECK_SECONDS));
        } else if backups::is_of_1460f9f1(container) {
            plan.writes
                .extend(converted(stored).map(|new| Write::replace(&stored.clone().into(), new)));
            plan.note(
                key,
                &metadata.uid,
                "BackupConverted",
                "its pods get the servers' script from now on",
            );
        } else {
            let message = format!(
                "its script was edited, so its backups get no fixes, and expire the snapshots of other clusters; to replace the script, \
                 run `bosun volume backup {} -n {}`",
                metadata.annotations[BACKUP_OF], metadata.namespace
            );
            plan.warn(key, &metadata.uid, "BackupNotConverted", message);
            plan.drop_last_note_if_recorded(snapshot, NAME);
        }
        plan
    }
}

/// restic's container, if the CronJob is from `bosun volume backup` and has its own script.
fn with_script(cron_job: &CronJob) -> Option<&Container> {
    cron_job.metadata().annotations.get(BACKUP_OF)?;
    let container = backups::pod_spec_of(cron_job)?.containers.first()?;
    backups::variable(container, KEEP_VARIABLE)?;
    (container.command != [SUPPLIED_COMMAND]).then_some(container)
}

fn converted(stored: &CronJob) -> Option<CronJob> {
    let mut converted = stored.clone();
    converted.metadata_mut().generation += 1;
    let job = converted.spec.as_mut()?.job_template.as_mut()?.spec.as_mut()?;
    job.template
        .as_mut()?
        .spec
        .as_mut()?
        .containers
        .first_mut()?
        .command = vec![SUPPLIED_COMMAND.into()];
    Some(converted)
}
