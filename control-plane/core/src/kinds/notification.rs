//! Notifications: checks, columns. What they tell, and when, is decided in `bosun_controllers::notifications`.

use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::notifications_v1::{Notification, NotificationSpec, NotificationStatus, Problem};
use bosun_proto::scalars::Time;

use super::{Column, Rules, age, or_none};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// What `spec.format` may say.
pub const FORMATS: [&str; 5] = ["Alertmanager", "Slack", "Teams", "Text", "Webhook"];

static NO_SPEC: LazyLock<NotificationSpec> = LazyLock::new(NotificationSpec::default);
static NO_STATUS: LazyLock<NotificationStatus> = LazyLock::new(NotificationStatus::default);

impl Rules for Notification {
    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(NotificationStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| check.at("spec", |check| check_spec(check, spec(self))))
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("To"),
        Column::new("Problems"),
        Column::new("Last Message"),
        Column::new("Works"),
        Column::new("Age"),
        Column::wide("Error"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let (spec, status) = (spec(self), status(self));
        let to = if spec.cron_job_name.is_empty() {
            format!("secret/{}", spec.secret_name)
        } else {
            format!("cronjob/{}", spec.cron_job_name)
        };
        let open = status
            .problems
            .iter()
            .filter(|problem| problem.end_time.is_none() && !is_pending(problem));
        let last = status.last_message_time.map(|last| age::since(Some(last), now));
        let works = match (&last, status.last_error.as_str()) {
            (Some(_), "") => "yes",
            (None, "") => "",
            (_, _) => "no",
        };
        vec![
            to,
            open.count().to_string(),
            or_none(last.as_deref().unwrap_or_default()),
            or_none(works),
            age::since(self.metadata().creation_timestamp, now),
            or_none(&status.last_error),
        ]
    }
}

fn check_spec(check: &mut Check, spec: &NotificationSpec) {
    match (spec.secret_name.as_str(), spec.cron_job_name.as_str()) {
        ("", "") => check.required(
            "secretName",
            "name a Secret whose key url has the address for the messages, or set cronJobName",
        ),
        // The message does not repeat the address, because it is a secret.
        (address, "") if address.contains("://") => check.invalid(
            "secretName",
            "is an address: put it into a Secret under the key url, and name the Secret here",
        ),
        (secret, "") => check.text("secretName", names::dns_subdomain(secret)),
        ("", cron_job) => check.text("cronJobName", names::dns_subdomain(cron_job)),
        (_, _) => check.invalid("", "secretName and cronJobName exclude each other: choose one"),
    }
    check.one_of_or_absent("format", &spec.format, &FORMATS);
    if !spec.cron_job_name.is_empty() && !spec.format.is_empty() {
        check.invalid("format", "has no effect with cronJobName: leave it out");
    }
}

/// Whether a problem is only listed to measure how long it lasts. No message is due for it yet.
pub fn is_pending(problem: &Problem) -> bool {
    problem.untold_since.is_none() && problem.told_time.is_none()
}

/// The spec; an empty one when there is none.
pub fn spec(notification: &Notification) -> &NotificationSpec {
    notification.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(notification: &Notification) -> &NotificationStatus {
    notification.status.as_ref().unwrap_or(&NO_STATUS)
}
