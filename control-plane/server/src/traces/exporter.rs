//! Sends spans in batches, and repeats a batch while the collector does not answer. Source of the rules: the specification of OTLP.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_core::traces::Span;
use bosun_proto::Backoff;
use bytes::Bytes;
use tokio::time::{sleep, timeout};

use super::collector::CollectorError;
use super::{Traces, otlp};

/// How many spans are in one request: about 500 kB.
const BATCH_SPANS_MAX: usize = 1_000;
/// How long the first span waits for others.
const GATHER_INTERVAL: Duration = Duration::from_secs(1);
/// How long the collector may take to answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The pauses between attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(1));
/// The longest pause that a collector can ask for.
const REQUESTED_PAUSE_MAX: Duration = Duration::from_hours(1);
/// Each pause is longer by up to this, so that the servers do not all come at once.
const JITTER_MILLIS: u64 = 1_000;
/// How long a server that ends waits for the collector.
const LAST_REQUESTS_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends the spans of a server, one request after the other.
pub(super) struct Exporter {
    traces: Traces,
    /// The spans that are being sent.
    batch: Vec<Span>,
    /// Whether the collector has not answered the last request.
    is_failing: bool,
    /// The pause that the collector has asked for in its last answer.
    requested_pause: Duration,
}

impl Exporter {
    pub(super) fn new(traces: Traces) -> Self {
        Self {
            traces,
            batch: Vec::new(),
            is_failing: false,
            requested_pause: Duration::ZERO,
        }
    }

    /// Sends all spans, until the caller drops the future.
    pub(super) async fn run(&mut self) {
        let mut backoff = BACKOFF;
        loop {
            if self.send_waiting().await {
                backoff.reset();
                self.traces.0.added.notified().await;
                sleep(GATHER_INTERVAL).await;
            } else {
                let jitter = self.traces.0.host.entropy.next_u64() % JITTER_MILLIS;
                sleep(backoff.next().max(self.requested_pause) + Duration::from_millis(jitter)).await;
            }
        }
    }

    /// Sends what still waits, unless the collector does not answer.
    pub(super) async fn finish(&mut self) {
        if !self.is_failing {
            drop(timeout(LAST_REQUESTS_TIMEOUT, self.send_waiting()).await);
        }
    }

    /// Sends all spans that wait. False if the collector does not answer.
    async fn send_waiting(&mut self) -> bool {
        loop {
            // Otherwise the last request has failed, or was interrupted.
            if self.batch.is_empty() {
                self.batch = self.traces.take(BATCH_SPANS_MAX);
            }
            if self.batch.is_empty() {
                return true;
            }
            if !self.send_batch().await {
                return false;
            }
        }
    }

    /// Posts the batch. False if the collector does not answer, so that the batch has to be repeated.
    async fn send_batch(&mut self) -> bool {
        let parts = &*self.traces.0;
        let body = Bytes::from(otlp::request(&parts.settings.resource, &self.batch));
        let count = self.batch.len() as u64;
        let posted = timeout(REQUEST_TIMEOUT, parts.settings.collector.post(body)).await;
        let posted = posted.unwrap_or_else(|_| {
            let seconds = REQUEST_TIMEOUT.as_secs();
            Err(CollectorError::Unavailable(format!(
                "no answer within {seconds} s"
            )))
        });
        self.requested_pause = match &posted {
            Err(CollectorError::Throttled(_, pause)) => REQUESTED_PAUSE_MAX.min(*pause),
            Ok(_) | Err(CollectorError::Unavailable(_) | CollectorError::Refused(_)) => Duration::ZERO,
        };
        match posted {
            Ok(answer) => {
                let (rejected, why) = otlp::rejected_spans(&answer);
                let rejected = rejected.min(count);
                parts.sent.fetch_add(count - rejected, Ordering::Relaxed);
                if rejected > 0 {
                    self.traces.lose(rejected, &why);
                }
            }
            Err(CollectorError::Refused(why)) => self.traces.lose(count, &why),
            Err(CollectorError::Unavailable(why) | CollectorError::Throttled(why, _)) => {
                // Logged once until it answers.
                if !self.is_failing {
                    tracing::warn!(why, "cannot send traces; trying again");
                }
                self.is_failing = true;
                return false;
            }
        }
        self.is_failing = false;
        self.batch.clear();
        true
    }
}
