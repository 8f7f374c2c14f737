//! Reports the status of pods to the control plane, one report at a time. The outbox keeps the latest status of
//! each pod, and changes during a report are sent with the next one.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bosun_proto::core_v1::NodeCondition;
use bosun_proto::node::{EventReport, PodReport, ReportRequest, VolumeReport};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::session::{Sessions, StreamSource, next_session};

/// How many pods fit in one report.
const PODS_MAX: usize = 256;
/// How many events fit in one report.
const EVENTS_MAX: usize = 100;
/// How many events may wait. Beyond that, the oldest are dropped.
const EVENTS_WAITING_MAX: usize = 1000;
/// How long a change waits for others before it is sent, unless it is the end of a pod. A pod that starts and ends
/// within this time is reported once.
const LINGER: Duration = Duration::from_millis(5);
/// A change also waits this many times as long as the servers took for the last report. So busy servers get fewer reports.
const LINGER_PER_ANSWER: u32 = 4;
/// The longest such time.
const LINGER_MAX: Duration = Duration::from_millis(500);
/// After this time, the last answer says nothing about how busy the servers are.
const ANSWER_AGE_MAX: Duration = Duration::from_mins(1);
/// How long a server may take to store a report.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// The pause after a failed report. It doubles each time.
const PAUSE_FIRST: Duration = Duration::from_millis(20);
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The result of a report.
#[derive(Debug)]
pub(crate) struct Acknowledged {
    /// Pods that the control plane now knows to have ended.
    pub(crate) stopped: Vec<Arc<str>>,
    /// Pods that it does not know.
    pub(crate) unknown: Vec<String>,
}

/// What has to be reported.
#[derive(Default)]
pub(crate) struct Outbox {
    waiting: Mutex<Waiting>,
    changed: Notify,
}

#[derive(Default)]
struct Waiting {
    pods: BTreeMap<Arc<str>, PodReport>,
    events: VecDeque<EventReport>,
    /// The conditions of the node; empty if they have not changed.
    conditions: Vec<NodeCondition>,
    /// What has become of the directories of volumes, by name.
    volumes: BTreeMap<String, VolumeReport>,
    /// Since when something waits.
    since: Option<Instant>,
    /// Something in it must be sent at once.
    urgent: bool,
}

impl Outbox {
    /// Adds the latest status of a pod. If the pod has ended, it is sent at once.
    pub(crate) fn put(&self, uid: Arc<str>, report: PodReport) {
        let mut waiting = self.waiting();
        waiting.urgent |= report.stopped;
        waiting.pods.insert(uid, report);
        self.notify(waiting);
    }

    /// Adds an event.
    pub(crate) fn put_event(&self, event: EventReport) {
        let mut waiting = self.waiting();
        waiting.events.push_back(event);
        if waiting.events.len() > EVENTS_WAITING_MAX {
            waiting.events.pop_front();
        }
        self.notify(waiting);
    }

    /// Adds the latest conditions of the node.
    pub(crate) fn put_conditions(&self, conditions: Vec<NodeCondition>) {
        let mut waiting = self.waiting();
        waiting.conditions = conditions;
        self.notify(waiting);
    }

    /// Adds what has become of the directory of a volume. It is sent at once, because containers may wait for the answer.
    pub(crate) fn put_volume(&self, report: VolumeReport) {
        let mut waiting = self.waiting();
        waiting.urgent = true;
        waiting.volumes.insert(report.name.clone(), report);
        self.notify(waiting);
    }

    /// Removes what waits about a pod.
    pub(crate) fn forget(&self, uid: &str) {
        self.waiting().pods.remove(uid);
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn notify(&self, mut waiting: MutexGuard<'_, Waiting>) {
        let first = waiting.since.is_none();
        if first {
            waiting.since = Some(Instant::now());
        }
        if first || waiting.urgent {
            self.changed.notify_one();
        }
    }

    /// Waits until a report is due.
    async fn wait_until_due(&self, last: Option<LastAnswer>) {
        loop {
            let (since, urgent) = {
                let waiting = self.waiting();
                (waiting.since, waiting.urgent)
            };
            match since {
                None => self.changed.notified().await,
                Some(_) if urgent => return,
                Some(since) => tokio::select! {
                    () = sleep_until(since + linger(last, since)) => return,
                    () = self.changed.notified() => {}
                },
            }
        }
    }

    fn take(&self) -> Batch {
        let mut waiting = self.waiting();
        let pods = match waiting.pods.keys().nth(PODS_MAX).cloned() {
            None => std::mem::take(&mut waiting.pods),
            Some(first_left) => {
                let left = waiting.pods.split_off(&first_left);
                std::mem::replace(&mut waiting.pods, left)
            }
        };
        let count = waiting.events.len().min(EVENTS_MAX);
        let events = waiting.events.drain(..count).collect();
        let conditions = std::mem::take(&mut waiting.conditions);
        let volumes = std::mem::take(&mut waiting.volumes);
        if waiting.pods.is_empty() && waiting.events.is_empty() {
            waiting.since = None;
            waiting.urgent = false;
        }
        Batch {
            pods,
            events,
            conditions,
            volumes,
        }
    }

    /// Returns what could not be sent, unless there is something newer.
    fn put_back(&self, batch: Batch) {
        let mut waiting = self.waiting();
        for (uid, report) in batch.pods {
            waiting.urgent |= report.stopped;
            waiting.pods.entry(uid).or_insert(report);
        }
        if waiting.conditions.is_empty() {
            waiting.conditions = batch.conditions;
        }
        for (name, report) in batch.volumes {
            waiting.volumes.entry(name).or_insert(report);
        }
        for event in batch.events.into_iter().rev() {
            if waiting.events.len() < EVENTS_WAITING_MAX {
                waiting.events.push_front(event);
            }
        }
        self.notify(waiting);
    }
}

/// How long the servers took for the last report, and when they answered.
#[derive(Clone, Copy)]
struct LastAnswer {
    took: Duration,
    at: Instant,
}

/// How long news of this time waits for other news.
fn linger(last: Option<LastAnswer>, since: Instant) -> Duration {
    let recent = last.filter(|last| since < last.at + ANSWER_AGE_MAX);
    recent.map_or(LINGER, |last| {
        (last.took * LINGER_PER_ANSWER).clamp(LINGER, LINGER_MAX)
    })
}

#[derive(Debug, Default)]
struct Batch {
    pods: BTreeMap<Arc<str>, PodReport>,
    events: Vec<EventReport>,
    conditions: Vec<NodeCondition>,
    volumes: BTreeMap<String, VolumeReport>,
}

impl Batch {
    fn is_empty(&self) -> bool {
        self.pods.is_empty()
            && self.events.is_empty()
            && self.conditions.is_empty()
            && self.volumes.is_empty()
    }
}

/// Sends reports as long as the agent runs.
pub(crate) async fn report(
    node_name: String,
    outbox: Arc<Outbox>,
    mut sessions: Sessions,
    acknowledged: mpsc::Sender<Acknowledged>,
) {
    let mut pause = PAUSE_FIRST;
    let mut last = None;
    loop {
        outbox.wait_until_due(last).await;
        let Some(session) = next_session(&mut sessions).await else {
            return;
        };
        let batch = outbox.take();
        if batch.is_empty() {
            continue;
        }
        let request = ReportRequest {
            node_name: node_name.clone(),
            session_id: session.session_id.to_string(),
            pods: batch.pods.values().cloned().collect(),
            events: batch.events.clone(),
            conditions: batch.conditions.clone(),
            volumes: batch.volumes.values().cloned().collect(),
            lasting_since_term: match session.source {
                StreamSource::Server => session.term,
                StreamSource::Leader | StreamSource::LeaderForNow => 0,
            },
            state_version: session.state_version.load(Ordering::Relaxed),
        };
        let mut client = session.client.clone();
        let sent_at = Instant::now();
        let failure = tokio::select! {
            answer = timeout(ANSWER_MAX, client.report(request)) => match answer {
                Ok(Ok(answer)) => {
                    pause = PAUSE_FIRST;
                    last = Some(LastAnswer { took: sent_at.elapsed(), at: Instant::now() });
                    let done = acknowledgement(&batch, answer.into_inner().unknown_uids);
                    if acknowledged.send(done).await.is_err() {
                        return;
                    }
                    continue;
                }
                Ok(Err(status)) => {
                    session.end_if_over(&status);
                    status.message().to_owned()
                }
                Err(_) => format!("no answer within {} s", ANSWER_MAX.as_secs()),
            },
            () = session.broken.cancelled() => "the session has ended".to_owned(),
        };
        tracing::debug!(failure, pods = batch.pods.len(), "cannot send a report; retrying");
        outbox.put_back(batch);
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

fn acknowledgement(batch: &Batch, unknown: Vec<String>) -> Acknowledged {
    Acknowledged {
        stopped: batch
            .pods
            .iter()
            .filter(|(uid, report)| report.stopped && !unknown.iter().any(|unknown| **unknown == ***uid))
            .map(|(uid, _)| Arc::clone(uid))
            .collect(),
        unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(phase: &str, stopped: bool) -> PodReport {
        PodReport {
            name: phase.to_owned(),
            stopped,
            ..PodReport::default()
        }
    }

    fn names(batch: &Batch) -> Vec<&str> {
        batch.pods.values().map(|report| report.name.as_str()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_latest_status_wins_and_an_end_is_sent_at_once() {
        let outbox = Outbox::default();
        let begun = Instant::now();
        outbox.put("a".into(), report("Running", false));
        outbox.put("b".into(), report("Running", false));
        outbox.wait_until_due(None).await;
        assert_eq!(begun.elapsed(), LINGER);
        outbox.put("a".into(), report("Succeeded", true));
        let begun = Instant::now();
        outbox.wait_until_due(None).await;
        assert_eq!(begun.elapsed(), Duration::ZERO);
        assert_eq!(names(&outbox.take()), ["Succeeded", "Running"]);
        assert!(
            timeout(Duration::from_secs(9), outbox.wait_until_due(None))
                .await
                .is_err(),
            "nothing is left"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn news_waits_longer_for_busy_servers_but_an_end_does_not() {
        for (took, seconds_ago, stopped, expected) in [
            (50, 0, false, 200),
            (9_000, 59, false, 500),
            (9_000, 60, false, 5),
            (200, 0, true, 0),
        ] {
            let (took, at) = (Duration::from_millis(took), Instant::now());
            tokio::time::advance(Duration::from_secs(seconds_ago)).await;
            let outbox = Outbox::default();
            outbox.put("a".into(), report("", stopped));
            let begun = Instant::now();
            outbox.wait_until_due(Some(LastAnswer { took, at })).await;
            assert_eq!(begun.elapsed().as_millis(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_report_is_repeated_unless_there_is_a_newer_one() {
        let outbox = Outbox::default();
        outbox.put("a".into(), report("Pending", false));
        outbox.put("b".into(), report("Pending", false));
        let batch = outbox.take();
        outbox.put("a".into(), report("Running", false));
        outbox.put_back(batch);
        outbox.wait_until_due(None).await;
        assert_eq!(names(&outbox.take()), ["Running", "Pending"]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_latest_conditions_are_sent_and_only_once() {
        let outbox = Outbox::default();
        let saying = |status: &str| {
            vec![NodeCondition {
                status: status.to_owned(),
                ..NodeCondition::default()
            }]
        };
        outbox.put_conditions(saying("True"));
        outbox.wait_until_due(None).await;
        let batch = outbox.take();
        assert_eq!(batch.conditions, saying("True"));
        outbox.put_conditions(saying("False"));
        outbox.put_back(batch);
        assert_eq!(outbox.take().conditions, saying("False"));
        assert!(outbox.take().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_report_has_a_limit_and_the_rest_follows_at_once() {
        let outbox = Outbox::default();
        for number in 0..PODS_MAX + 7 {
            outbox.put(format!("{number:05}").into(), report("Succeeded", true));
        }
        for _ in 0..EVENTS_WAITING_MAX + 5 {
            outbox.put_event(EventReport::default());
        }
        let first = outbox.take();
        assert_eq!((first.pods.len(), first.events.len()), (PODS_MAX, EVENTS_MAX));
        let begun = Instant::now();
        outbox.wait_until_due(None).await;
        assert_eq!(begun.elapsed(), Duration::ZERO);
        assert_eq!(outbox.take().pods.len(), 7);
        assert_eq!(outbox.waiting().events.len(), EVENTS_WAITING_MAX - 2 * EVENTS_MAX);
    }

    #[test]
    fn unknown_pods_are_not_acknowledged() {
        let batch = Batch {
            pods: BTreeMap::from([
                ("a".into(), report("Succeeded", true)),
                ("b".into(), report("Succeeded", true)),
                ("c".into(), report("Running", false)),
            ]),
            ..Batch::default()
        };
        let done = acknowledgement(&batch, vec!["b".to_owned()]);
        assert_eq!(
            (done.stopped, done.unknown),
            (vec!["a".into()], vec!["b".to_owned()])
        );
    }
}
