//! Sends traces to a collector of OpenTelemetry, if the server was started with one. Without it, nothing of this runs.
//!
//! Each server traces the requests that it answers ([`requests`]). The leader also traces the pods and Jobs that end ([`lifecycles`]); the
//! core says what is in their traces. The [`exporter`] sends all spans in batches.

mod collector;
mod exporter;
mod lifecycles;
mod otlp;
mod requests;
mod sampler;
#[cfg(test)]
mod tests;
mod trace_parent;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bosun_core::metrics::{MetricType, MetricsText};
use bosun_core::traces::Span;
use bosun_host::Host;
use bosun_proto::Time;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

pub use collector::{CollectorError, TraceCollector};
use exporter::Exporter;
pub(crate) use lifecycles::StateChanges;
pub(crate) use requests::{continue_trace, name_request, timed, traced};
pub use sampler::TraceSampler;

use crate::shared_value::SharedValue;

/// How many spans may wait for the collector: about 10 MB.
const SPANS_WAITING_MAX: usize = 16_384;
/// The attribute that tells the servers of a cluster apart.
const INSTANCE: &str = "service.instance.id";

/// Where a server sends its traces, and which.
#[derive(Clone, Debug)]
pub struct TraceSettings {
    /// The client of the collector.
    pub collector: Arc<dyn TraceCollector>,
    /// What the collector is told about the server, by the names of OpenTelemetry, such as `service.name`.
    pub resource: Vec<(String, String)>,
    /// Which traces are sent.
    pub sampler: TraceSampler,
}

/// The spans of this server on their way to the collector. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Traces(SharedValue<Parts>);

struct Parts {
    settings: TraceSettings,
    host: Host,
    waiting: Mutex<VecDeque<Span>>,
    /// Notified about the first span that waits.
    added: Notify,
    sent: AtomicU64,
    lost: AtomicU64,
    /// Cancelled when nothing more will be sent.
    finished: CancellationToken,
}

impl Traces {
    /// Begins to trace until `end`, if there are settings. `server` is the name of this server.
    pub(crate) fn start(
        settings: Option<&TraceSettings>,
        host: &Host,
        changes: StateChanges,
        server: &str,
        end: &CancellationToken,
    ) -> Option<Self> {
        let mut settings = settings?.clone();
        if settings.resource.iter().all(|(name, _)| name != INSTANCE) {
            settings.resource.push((INSTANCE.to_owned(), server.to_owned()));
        }
        let traces = Self::new(settings, host);
        bosun_host::spawn(traces.clone().run(changes, end.clone()));
        Some(traces)
    }

    fn new(settings: TraceSettings, host: &Host) -> Self {
        Self(SharedValue::new(Parts {
            settings,
            host: host.clone(),
            waiting: Mutex::default(),
            added: Notify::new(),
            sent: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            finished: CancellationToken::new(),
        }))
    }

    async fn run(self, changes: StateChanges, end: CancellationToken) {
        // Also after a panic, so that the server can stop.
        let _finished = self.0.finished.clone().drop_guard();
        let mut exporter = Exporter::new(self.clone());
        tokio::select! {
            () = lifecycles::follow(&self, changes, &end) => {}
            () = exporter.run() => {}
        }
        exporter.finish().await;
    }

    /// Waits until the last spans were sent, after the end of the server. Gives up soon if the collector does not answer.
    pub(crate) async fn finished(&self) {
        self.0.finished.cancelled().await;
    }

    /// Adds what the exporter has done to the metrics of the server.
    pub(crate) fn write_metrics(&self, text: &mut MetricsText) {
        let counts = [
            (
                "bosun_trace_spans_sent_total",
                "Spans of traces that the collector has taken.",
                &self.0.sent,
            ),
            (
                "bosun_trace_spans_lost_total",
                "Spans of traces that never reached the collector.",
                &self.0.lost,
            ),
        ];
        for (name, help, count) in counts {
            if let Some(mut samples) = text.metric(name, MetricType::Counter, help) {
                samples.add(&[], count.load(Ordering::Relaxed));
            }
        }
    }

    /// Has spans sent. When too many wait, they are lost, because a collector that is down must not take the memory of the server.
    fn add(&self, spans: Vec<Span>) {
        if spans.is_empty() {
            return;
        }
        let mut waiting = self.waiting();
        let is_first = waiting.is_empty();
        let taken = spans.len().min(SPANS_WAITING_MAX - waiting.len());
        let lost = spans.len() - taken;
        waiting.extend(spans.into_iter().take(taken));
        drop(waiting);
        if is_first {
            self.0.added.notify_one();
        }
        if lost > 0 {
            self.lose(
                lost as u64,
                "the collector does not take them as fast as they come",
            );
        }
    }

    /// The spans that have waited longest, which wait no more.
    fn take(&self, spans_max: usize) -> Vec<Span> {
        let mut waiting = self.waiting();
        let count = spans_max.min(waiting.len());
        waiting.drain(..count).collect()
    }

    /// Counts spans that the collector will not get. Logged once, because it may go on for days.
    fn lose(&self, spans: u64, why: &str) {
        if self.0.lost.fetch_add(spans, Ordering::Relaxed) == 0 {
            tracing::warn!(
                why,
                "spans of traces are lost; from now on, only bosun_trace_spans_lost_total in /metrics tells how many"
            );
        }
    }

    fn waiting(&self) -> MutexGuard<'_, VecDeque<Span>> {
        self.0.waiting.lock()
    }

    fn now(&self) -> Time {
        Time::from(self.0.host.clock.wall())
    }

    /// A random id for a span. Zero would mean none.
    fn new_id(&self) -> u64 {
        self.0.host.entropy.next_u64().max(1)
    }
}
