//! Messages that the leader posts to an address.

use bosun_core::kinds::notification::{spec, status};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::notifications_v1::Notification;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Resource};

use super::message::{self, NotificationMessage};
use super::webhook::{self, WebhookRequest};
use super::{address, replace};

/// A message, and the request that delivers it.
#[derive(Clone, Debug)]
pub struct Post {
    /// What is told.
    pub message: NotificationMessage,
    /// The request, or why there is none.
    pub request: Result<WebhookRequest, String>,
    /// The request with only the title, for a receiver that refuses the whole message.
    pub short_request: Option<WebhookRequest>,
}

/// When the next message of a Notification is due; `None` if there is nothing to post.
pub fn due_at(notification: &Notification, now: Time) -> Option<Time> {
    if spec(notification).secret_name.is_empty() || notification.metadata().deletion_timestamp.is_some() {
        return None;
    }
    message::due_at(notification, status(notification), now)
}

/// What a Notification has to tell now. `None` if it is gone.
pub fn prepare(snapshot: &Snapshot, key: &Key, now: Time) -> Option<Post> {
    let notification = snapshot.find_key::<Notification>(key)?;
    let message = NotificationMessage::new(notification, status(notification));
    let spec = spec(notification);
    let address = address::of_secret(snapshot, &key.namespace, &spec.secret_name);
    let short = address.clone().ok().zip(message.shortened());
    let short_request = short.map(|(address, short)| webhook::request(address, &spec.format, &short, now));
    let request = address.map(|address| webhook::request(address, &spec.format, &message, now));
    Some(Post {
        message,
        request,
        short_request,
    })
}

/// The request that repeats the problems which were told and still last. `None` if there are none, or the receiver needs no
/// repetition.
pub fn repetition(snapshot: &Snapshot, notification: &Notification, now: Time) -> Option<WebhookRequest> {
    let (metadata, spec) = (notification.metadata(), spec(notification));
    let problems = status(notification).problems.iter();
    let mut lasting = problems
        .filter(|problem| problem.told_time.is_some() && problem.end_time.is_none())
        .peekable();
    if lasting.peek().is_none() || metadata.deletion_timestamp.is_some() {
        return None;
    }
    let address = address::of_secret(snapshot, &metadata.namespace, &spec.secret_name).ok()?;
    webhook::repetition(address, &spec.format, lasting, now)
}

/// A number that changes when the Notification may have got another address.
pub fn address_version(snapshot: &Snapshot, notification: &Notification) -> u64 {
    let namespace = &notification.metadata().namespace;
    snapshot.version_of(&Key::new(
        Kind::Secret,
        namespace,
        &spec(notification).secret_name,
    ))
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

/// The write that records that a repetition has arrived. `None` if no failure is recorded.
pub fn record_repeated(snapshot: &Snapshot, key: &Key) -> Option<Write> {
    record_failure(snapshot, key, "")
}

/// The write that records why a message could not be sent. `None` if the same reason is known.
pub fn record_failure(snapshot: &Snapshot, key: &Key, why: &str) -> Option<Write> {
    let notification = snapshot.find_key::<Notification>(key)?;
    let mut wanted = status(notification).clone();
    why.clone_into(&mut wanted.last_error);
    replace(notification, wanted)
}
