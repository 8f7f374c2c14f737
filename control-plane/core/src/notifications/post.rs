//! Messages that the leader posts to an address.

use bosun_proto::notifications_v1::Notification;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Resource};

use super::message::{self, NotificationMessage};
use super::webhook::{self, WebhookRequest};
use super::{address, replace};
use crate::kinds::notification::{spec, status};
use crate::state::{Snapshot, Write};

/// A message, and the request that delivers it.
#[derive(Clone, Debug)]
pub struct Post {
    /// What is told.
    pub message: NotificationMessage,
    /// The request, or why there is none.
    pub request: Result<WebhookRequest, String>,
}

/// When the next message of a Notification is due; `None` if there is nothing to post.
pub fn due_at(notification: &Notification, now: Time) -> Option<Time> {
    if spec(notification).secret_name.is_empty() || notification.metadata().deletion_timestamp.is_some() {
        return None;
    }
    message::due_at(notification.metadata().generation, status(notification), now)
}

/// What a Notification has to tell now. `None` if it is gone.
pub fn prepare(snapshot: &Snapshot, key: &Key, now: Time) -> Option<Post> {
    let notification = snapshot.find_key::<Notification>(key)?;
    let message = NotificationMessage::new(notification, status(notification));
    let spec = spec(notification);
    let address = address::of_secret(snapshot, &key.namespace, &spec.secret_name);
    let request = address.map(|address| webhook::request(address, &spec.format, &message, now));
    Some(Post { message, request })
}

/// The write that records that a message was sent. `None` if the Notification is gone.
pub fn record_sent(
    snapshot: &Snapshot,
    key: &Key,
    message: &NotificationMessage,
    now: Time,
) -> Option<Write> {
    let notification = snapshot.find_key::<Notification>(key)?;
    let mut wanted = status(notification).clone();
    message::mark_sent(&mut wanted, message, now);
    replace(notification, wanted)
}

/// The write that records why a message could not be sent. `None` if the same reason is known.
pub fn record_failure(snapshot: &Snapshot, key: &Key, why: &str) -> Option<Write> {
    let notification = snapshot.find_key::<Notification>(key)?;
    let mut wanted = status(notification).clone();
    why.clone_into(&mut wanted.last_error);
    replace(notification, wanted)
}
