//! Messages for programs: each one starts a Job from the template of a CronJob, for example to send a mail.
//!
//! The Job and the record that the message was sent are one transaction, so each message starts one Job.

use bosun_core::kinds::job::retry::INSTANTIATE;
use bosun_core::kinds::notification::spec;
use bosun_core::kinds::{self, controller_reference, cron_job, job};
use bosun_core::plan::Plan;
use bosun_core::stamp::{DerivedNames, derived_uid};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::batch_v1::{CronJob, JobTemplateSpec};
use bosun_proto::core_v1::EnvVar;
use bosun_proto::notifications_v1::{Notification, NotificationStatus};
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object, Resource};

use super::message::{self, NotificationMessage};
use super::news::NOTIFICATION_ANNOTATION;

/// The variables of the containers.
const TITLE_VARIABLE: &str = "BOSUN_TITLE";
const MESSAGE_VARIABLE: &str = "BOSUN_MESSAGE";
/// After this time, the controller checks whether the CronJob can be used now.
const RETRY_SECONDS: i64 = 30;

/// Starts the Job for the next message if that is due.
pub(super) fn send(
    snapshot: &Snapshot,
    notification: &Notification,
    status: &mut NotificationStatus,
    now: Time,
    plan: &mut Plan,
) {
    let metadata = notification.metadata();
    let Some(due) = message::due_at(notification, status, now) else {
        return;
    };
    if due > now {
        plan.requeue_at(due);
        return;
    }
    let message = NotificationMessage::new(notification, status);
    match new_job(snapshot, notification, &message) {
        Ok(job) => {
            let text = format!("Created job {}", job.metadata().name);
            plan.note(&notification.key(), &metadata.uid, "SuccessfulCreate", text);
            plan.writes.push(Write::Create(job));
            message::mark_sent(status, &message, now);
        }
        Err(why) => {
            status.last_error = why;
            plan.requeue_at(now.plus_seconds(RETRY_SECONDS));
        }
    }
}

fn new_job(
    snapshot: &Snapshot,
    notification: &Notification,
    message: &NotificationMessage,
) -> Result<Object, String> {
    let (metadata, name) = (notification.metadata(), &spec(notification).cron_job_name);
    let Some(cron_job) = snapshot.find::<CronJob>(&metadata.namespace, name) else {
        return Err(format!(
            "there is no CronJob {name} in the namespace {}",
            metadata.namespace
        ));
    };
    let template = cron_job::spec(cron_job).job_template.clone().unwrap_or_default();
    let owner = cron_job.metadata();
    let name = DerivedNames::new(&metadata.uid, snapshot.version()).draw(&format!("{name}-"));
    let uid = derived_uid(&metadata.uid, &name, snapshot.version());
    let mut job = job::from_template(
        &with_variables(template, message),
        controller_reference(Kind::CronJob, owner),
        &name,
        &owner.namespace,
        &uid,
    );
    let annotations = &mut job.metadata_mut().annotations;
    annotations.insert(INSTANTIATE.0.to_owned(), INSTANTIATE.1.to_owned());
    annotations.insert(NOTIFICATION_ANNOTATION.to_owned(), metadata.name.clone());
    let job = Object::from(job);
    match kinds::validate(&job, snapshot.time_zones()).first() {
        None => Ok(job),
        Some(wrong) => Err(format!("cannot create a Job from the CronJob: {wrong}")),
    }
}

/// The template with the text of the message in the variables of its containers.
fn with_variables(mut template: JobTemplateSpec, message: &NotificationMessage) -> JobTemplateSpec {
    // In the value of a variable, $$ stands for one $, and $(NAME) for another variable.
    let variable = |name: &str, text: String| EnvVar {
        name: name.to_owned(),
        value: text.replace('$', "$$"),
        ..EnvVar::default()
    };
    let variables = [
        variable(TITLE_VARIABLE, message.title()),
        variable(MESSAGE_VARIABLE, message.text()),
    ];
    let pod = template
        .spec
        .as_mut()
        .and_then(|job| job.template.as_mut())
        .and_then(|pod| pod.spec.as_mut());
    if let Some(pod) = pod {
        for container in &mut pod.containers {
            container.env.extend(variables.iter().cloned());
        }
    }
    template
}
