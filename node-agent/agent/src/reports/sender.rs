//! Sends what the [`Outbox`] has to the control plane, one report at a time. Changes during a report are sent with the next one.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_proto::Backoff;
use bosun_proto::node::ReportRequest;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use crate::reports::outbox::{Batch, LastAnswer, Outbox};
use crate::session::{Sessions, next_session};

/// How long a server may take to store a report.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// The pauses after failed reports.
const RETRY_PAUSES: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(2));

/// The result of a report.
#[derive(Debug)]
pub(crate) struct Acknowledged {
    /// Pods that the control plane now knows to have ended.
    pub(crate) stopped: Vec<Arc<str>>,
    /// Pods that it does not know.
    pub(crate) unknown: Vec<String>,
}

/// Sends reports as long as the agent runs.
pub(crate) async fn report(
    node_name: String,
    outbox: Arc<Outbox>,
    mut sessions: Sessions,
    acknowledged: mpsc::Sender<Acknowledged>,
) {
    let mut pauses = RETRY_PAUSES;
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
            directories: batch.directories.clone(),
            needs_disk_space: batch.needs_disk_space,
            released_volumes: batch.released_volumes.clone(),
            csi_drivers: batch.csi_drivers.clone(),
            expanded_volumes: batch.expansions.values().cloned().collect(),
            lasting_since_term: session.term,
            surplus_stopped: batch.surplus_stopped,
            network_warnings: batch.network_warnings.clone(),
            state_version: session.state_version.load(Ordering::Relaxed),
        };
        let mut client = session.client.clone();
        let sent_at = Instant::now();
        let failure = tokio::select! {
            answer = timeout(ANSWER_MAX, client.report(request)) => match answer {
                Ok(Ok(answer)) => {
                    outbox.sent();
                    pauses.reset();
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
            () = session.ended.cancelled() => "the session has ended".to_owned(),
        };
        tracing::debug!(failure, pods = batch.pods.len(), "cannot send a report; retrying");
        outbox.put_back(batch);
        sleep(pauses.next()).await;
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
    use bosun_proto::node::PodReport;

    use super::*;

    #[test]
    fn unknown_pods_are_not_acknowledged() {
        let report = |stopped| PodReport {
            stopped,
            ..PodReport::default()
        };
        let pods = [("a", true), ("b", true), ("c", false)];
        let batch = Batch {
            pods: pods.map(|(uid, stopped)| (uid.into(), report(stopped))).into(),
            ..Batch::default()
        };
        let done = acknowledgement(&batch, vec!["b".to_owned()]);
        assert_eq!(
            (done.stopped, done.unknown),
            (vec!["a".into()], vec!["b".to_owned()])
        );
    }
}
