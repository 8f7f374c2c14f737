//! Starts requests that are due, a limited number at once, and repeats those that fail.

use std::collections::{BTreeMap, VecDeque};
use std::future;
use std::sync::Arc;
use std::time::Duration;

use bosun_controllers::notifications::pings::{self, Ping};
use bosun_controllers::notifications::post;
use bosun_core::state::Snapshot;
use bosun_host::Host;
use bosun_proto::notifications_v1::Notification;
use bosun_proto::{Backoff, Key, Resource, Time};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;

use super::delivery::Delivery;
use super::{WebhookClient, WebhookError};
use crate::replica::Replica;

/// How many requests may be under way at once.
const REQUESTS_MAX: usize = 16;
/// The pause after the first failure. It doubles with each further one.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The longest pause between two attempts, unless the receiver asks for a longer one.
const RETRY_PAUSE_MAX: Duration = Duration::from_mins(1);
/// The longest pause that a receiver can ask for. It is also the pause after the answer that an address is gone.
const REQUESTED_PAUSE_MAX: Duration = Duration::from_hours(1);
/// How often Alertmanager hears again of the problems that last.
const REPEAT_INTERVAL: Duration = Duration::from_mins(1);
/// The longest pause if nothing is due.
const PAUSE_MAX: Duration = Duration::from_mins(1);
/// How many pings of a CronJob wait while its watchdog does not answer. Beyond that, the oldest is given up.
const PINGS_WAITING_MAX: usize = 20;

/// What a request was about, and whether the receiver has taken it.
type Sent = (Key, Result<(), WebhookError>);

/// Sends the messages of Notifications, and the pings of CronJobs one after the other.
pub(super) struct Sender {
    replica: Replica,
    host: Host,
    client: Arc<dyn WebhookClient>,
    /// The version up to which the pings are known.
    observed: Option<u64>,
    pings: BTreeMap<Key, VecDeque<Ping>>,
    /// The Notifications and CronJobs with a request that is under way or has failed.
    attempts: BTreeMap<Key, Attempts>,
    receivers: BTreeMap<Key, Receiver>,
    in_flight: FuturesUnordered<BoxFuture<'static, Sent>>,
}

#[derive(Clone, Copy, Default)]
struct Attempts {
    failures: u32,
    /// When to try again; `None` while a request is under way.
    next: Option<Instant>,
}

/// What the sender remembers about the receiver of a Notification.
struct Receiver {
    /// See [`post::address_version`].
    address_version: u64,
    next_repetition: Instant,
}

impl Sender {
    pub(super) fn new(replica: &Replica, host: &Host, client: &Arc<dyn WebhookClient>) -> Self {
        Self {
            replica: replica.clone(),
            host: host.clone(),
            client: Arc::clone(client),
            observed: None,
            pings: BTreeMap::new(),
            attempts: BTreeMap::new(),
            receivers: BTreeMap::new(),
            in_flight: FuturesUnordered::new(),
        }
    }

    /// Starts the requests that are due. How long until the next one is, if nothing else happens.
    pub(super) fn start_due(&mut self, snapshot: &Snapshot) -> Duration {
        let now = self.replica.now();
        let version = self.observed.replace(snapshot.version());
        for ping in pings::since(snapshot, version, now) {
            self.add(ping);
        }
        // Those of objects that were deleted while a receiver did not answer.
        self.attempts
            .retain(|key, attempts| attempts.next.is_none() || snapshot.get(key).is_some());
        self.receivers.retain(|key, _| snapshot.get(key).is_some());
        let mut pause = PAUSE_MAX;
        for notification in snapshot.all::<Notification>(None) {
            pause = pause.min(self.start_post(notification, snapshot, now));
        }
        let watched: Vec<Key> = self.pings.keys().cloned().collect();
        for cron_job in watched {
            pause = pause.min(self.start_ping(&cron_job, snapshot));
        }
        pause
    }

    /// Appends a ping to those of its CronJob. That a run has started is no longer of interest once it is over.
    fn add(&mut self, ping: Ping) {
        let key = ping.cron_job.clone();
        let is_under_way = |attempts: &Attempts| attempts.next.is_none();
        let is_under_way = self.attempts.get(&key).is_some_and(is_under_way);
        let waiting = self.pings.entry(key).or_default();
        let first = if is_under_way { waiting.pop_front() } else { None };
        waiting.retain(|earlier| !ping.replaces(earlier));
        if waiting.len() >= PINGS_WAITING_MAX {
            tracing::warn!(cron_job = %ping.cron_job, "the watchdog does not answer; the oldest ping that waits is given up");
            waiting.pop_front();
        }
        waiting.push_back(ping);
        if let Some(first) = first {
            waiting.push_front(first);
        }
    }

    /// Starts the message or the repetition of a Notification if one is due. Returns how long until the next one may be.
    fn start_post(&mut self, notification: &Notification, snapshot: &Snapshot, now: Time) -> Duration {
        let (key, instant) = (notification.key(), self.host.clock.instant());
        let address_version = post::address_version(snapshot, notification);
        let receiver = self.receivers.entry(key.clone()).or_insert(Receiver {
            address_version,
            next_repetition: instant + REPEAT_INTERVAL,
        });
        let until_repetition = receiver.next_repetition.saturating_duration_since(instant);
        let is_under_way = self
            .attempts
            .get(&key)
            .is_some_and(|attempts| attempts.next.is_none());
        if receiver.address_version != address_version && !is_under_way {
            // The pause was for the old address.
            receiver.address_version = address_version;
            self.attempts.remove(&key);
        }
        if let Some(wait) = self.wait_for(&key) {
            return wait;
        }
        let until_message = post::due_at(notification, now).map_or(PAUSE_MAX, |due| {
            Duration::from_millis(u64::try_from(due.millis_since(now)).unwrap_or(0))
        });
        if until_message.is_zero() {
            let delivery = self.begin(&key);
            self.in_flight
                .push(Box::pin(async move { (key, delivery.message().await) }));
            return PAUSE_MAX;
        }
        if !until_repetition.is_zero() {
            return until_message.min(until_repetition);
        }
        if let Some(receiver) = self.receivers.get_mut(&key) {
            receiver.next_repetition = instant + REPEAT_INTERVAL;
        }
        if let Some(request) = post::repetition(snapshot, notification, now) {
            let delivery = self.begin(&key);
            self.in_flight
                .push(Box::pin(async move { (key, delivery.repetition(request).await) }));
        }
        until_message.min(REPEAT_INTERVAL)
    }

    /// Starts the oldest ping of a CronJob if it may start. Returns how long until the next one may.
    fn start_ping(&mut self, cron_job: &Key, snapshot: &Snapshot) -> Duration {
        if let Some(wait) = self.wait_for(cron_job) {
            return wait;
        }
        let ping = self.pings.get(cron_job).and_then(VecDeque::front);
        let request = ping.and_then(|ping| ping.request(snapshot));
        let delivery = self.begin(cron_job);
        self.in_flight.push(Box::pin(async move {
            let sent = match request {
                Some(request) => delivery.ping(request).await,
                // The CronJob has no watchdog any more.
                None => Ok(()),
            };
            (delivery.key, sent)
        }));
        PAUSE_MAX
    }

    /// How long a request about this object has to wait; a long time if the end of a request comes first. `None` if it may start.
    fn wait_for(&self, key: &Key) -> Option<Duration> {
        let retry = match self.attempts.get(key) {
            Some(Attempts { next: None, .. }) => PAUSE_MAX,
            Some(Attempts { next: Some(next), .. }) => {
                next.saturating_duration_since(self.host.clock.instant())
            }
            None => Duration::ZERO,
        };
        if retry.is_zero() {
            (self.in_flight.len() >= REQUESTS_MAX).then_some(PAUSE_MAX)
        } else {
            Some(retry)
        }
    }

    /// Notes that a request about this object is under way.
    fn begin(&mut self, key: &Key) -> Delivery {
        let attempts = self.attempts.entry(key.clone()).or_default();
        attempts.next = None;
        Delivery {
            replica: self.replica.clone(),
            client: Arc::clone(&self.client),
            key: key.clone(),
            failures: attempts.failures,
        }
    }

    /// Waits until a request is over.
    pub(super) async fn finish_next(&mut self) {
        match self.in_flight.next().await {
            Some((key, Ok(()))) => {
                self.attempts.remove(&key);
                self.drop_ping(&key);
            }
            Some((key, Err(error))) => self.fail(&key, &error),
            // Nothing is under way.
            None => future::pending().await,
        }
    }

    fn drop_ping(&mut self, cron_job: &Key) {
        if let Some(waiting) = self.pings.get_mut(cron_job) {
            waiting.pop_front();
            if waiting.is_empty() {
                self.pings.remove(cron_job);
            }
        }
    }

    fn fail(&mut self, key: &Key, error: &WebhookError) {
        let attempts = self.attempts.entry(key.clone()).or_default();
        attempts.failures = attempts.failures.saturating_add(1);
        attempts.next = Some(self.host.clock.instant() + retry_pause(attempts.failures, error));
        if attempts.failures == 1 {
            tracing::warn!(about = %key, why = %error, "cannot send a message; trying again");
        }
    }
}

/// The pause after this many failures, the last of them with this error.
fn retry_pause(failures: u32, error: &WebhookError) -> Duration {
    let pause = Backoff::new(RETRY_PAUSE, RETRY_PAUSE_MAX).after(failures);
    match error {
        WebhookError::Throttled(_, requested) => (*requested).clamp(pause, REQUESTED_PAUSE_MAX),
        WebhookError::Gone(_) => REQUESTED_PAUSE_MAX,
        WebhookError::Unavailable(_) | WebhookError::Failed(_) | WebhookError::Refused(_) => pause,
    }
}
