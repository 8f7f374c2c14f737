//! One attempt to deliver a message, a repetition or a ping, and the record of its result. The [`super::sender`] decides when.

use std::sync::Arc;
use std::time::Duration;

use bosun_controllers::notifications::post::{self, Post};
use bosun_controllers::notifications::{NAME, WebhookRequest};
use bosun_core::event;
use bosun_core::plan::Note;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::{Key, Resource};
use tokio::time::timeout;

use super::{WebhookClient, WebhookError, write};
use crate::replica::Replica;

/// How long a receiver may take to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// After this many failed attempts, a further internal error of the receiver counts as a refusal of the request.
const FAILURES_MAX: u32 = 2;

/// One attempt to deliver something for a Notification or a CronJob.
pub(super) struct Delivery {
    pub(super) replica: Replica,
    pub(super) client: Arc<dyn WebhookClient>,
    /// The Notification or the CronJob.
    pub(super) key: Key,
    /// How many attempts have failed before this one.
    pub(super) failures: u32,
}

impl Delivery {
    /// Posts the next message of the Notification. If the receiver refuses the message, posts only its title: otherwise the same
    /// problems would be in every later message, and none would arrive.
    pub(super) async fn message(&self) -> Result<(), WebhookError> {
        let Self { replica, key, .. } = self;
        let Some(Post {
            message,
            request,
            short_request,
        }) = post::prepare(&replica.snapshot(), key, replica.now())
        else {
            return Ok(());
        };
        let mut sent = self.post(request).await;
        if let (Err(WebhookError::Refused(why)), Some(short_request)) = (&sent, short_request) {
            tracing::debug!(about = %key, why, "the receiver refuses a message; sending only its title");
            sent = self.post(Ok(short_request)).await;
        }
        let is_recorded = write(replica, |snapshot| {
            let write = match &sent {
                Ok(()) => post::record_sent(snapshot, key, &message, replica.now()),
                Err(error) => post::record_failure(snapshot, key, &error.to_string()),
            };
            write.into_iter().collect()
        });
        if is_recorded.await {
            sent
        } else {
            let why = "it may have been sent, but that could not be recorded";
            Err(WebhookError::Unavailable(why.to_owned()))
        }
    }

    /// Posts the alerts of the Notification once more, and records whether the receiver works.
    pub(super) async fn repetition(&self, request: WebhookRequest) -> Result<(), WebhookError> {
        let sent = self.post(Ok(request)).await;
        write(&self.replica, |snapshot| {
            let write = match &sent {
                Ok(()) => post::record_repeated(snapshot, &self.key),
                Err(error) => post::record_failure(snapshot, &self.key, &error.to_string()),
            };
            write.into_iter().collect()
        })
        .await;
        sent
    }

    /// Posts a ping. A ping that the watchdog refuses is given up and counts as done, so that later pings get their turn.
    pub(super) async fn ping(&self, request: Result<WebhookRequest, String>) -> Result<(), WebhookError> {
        let Err(error) = self.post(request).await else {
            return Ok(());
        };
        match &error {
            WebhookError::Refused(why) | WebhookError::Gone(why) => {
                self.note_failed_ping(format!("the watchdog has refused a ping: {why}"))
                    .await;
                Ok(())
            }
            WebhookError::Unavailable(why) | WebhookError::Throttled(why, _) | WebhookError::Failed(why) => {
                if self.failures == 0 {
                    self.note_failed_ping(format!("cannot reach the watchdog: {why}"))
                        .await;
                }
                Err(error)
            }
        }
    }

    async fn post(&self, request: Result<WebhookRequest, String>) -> Result<(), WebhookError> {
        let request = request.map_err(WebhookError::Unavailable)?;
        match timeout(REQUEST_TIMEOUT, self.client.post(&request)).await {
            Ok(Err(WebhookError::Failed(why))) if self.failures >= FAILURES_MAX => {
                Err(WebhookError::Refused(why))
            }
            Ok(sent) => sent,
            Err(_) => {
                let why = format!("no answer within {} s", REQUEST_TIMEOUT.as_secs());
                Err(WebhookError::Unavailable(why))
            }
        }
    }

    /// Records an Event about the CronJob. It is the only place where its owner would look.
    async fn note_failed_ping(&self, message: String) {
        write(&self.replica, |snapshot| {
            let Some(cron_job) = snapshot.find_key::<CronJob>(&self.key) else {
                return Vec::new();
            };
            let note = Note {
                about: self.key.clone(),
                uid: cron_job.metadata().uid.clone(),
                reason: "FailedPing".to_owned(),
                message: message.clone(),
                warning: true,
                failed_pod: None,
            };
            vec![event::record(snapshot, &note, NAME, self.replica.now())]
        })
        .await;
    }
}
