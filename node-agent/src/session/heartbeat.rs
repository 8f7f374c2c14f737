//! Sends heartbeats. Each response extends the lease, counted from the time at which the heartbeat was sent.

use std::mem::{replace, take};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::{HeartbeatRequest, HeartbeatResponse};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Response, Status, Streaming};

use crate::node::meter::Measured;
use crate::session::join_attempts::ServerHealth;
use crate::session::known_servers::KnownServers;
use crate::session::lease::SharedLease;
use crate::session::server_clients::health_of_server;
use crate::session::{ServerSession, SessionEnd, Sessions, milliseconds, next_session};

/// A server is late after this many intervals without a response. Then the agent tries others, too ([`crate::session::detour`]).
const UNANSWERED_INTERVALS_MAX: u32 = 3;
/// But not before this time, even if the intervals are shorter.
const UNANSWERED_MIN: Duration = Duration::from_secs(1);
/// A server that refuses heartbeats gets this much longer than one that does not answer. Its connection is fine, and
/// the leader may only be busy; TLS handshakes of all agents would make it busier. But the server may also be cut off
/// from a new leader, and that has to hear the agent before the node is not ready.
const REFUSING_MAX: Duration = Duration::from_secs(1);
/// Servers that take longer for an answer are busy. One that is idle holds a heartbeat for 20 ms at most.
const BUSY_AFTER: Duration = Duration::from_millis(100);

/// Sends the heartbeats of a node.
pub(crate) struct HeartbeatSender {
    node_name: String,
    lease: Arc<SharedLease>,
    servers: Arc<KnownServers>,
    measured: Measured,
}

impl HeartbeatSender {
    /// `measured` has the latest usage, which is sent with some of the heartbeats.
    pub(crate) fn new(
        node_name: String,
        lease: Arc<SharedLease>,
        servers: Arc<KnownServers>,
        measured: Measured,
    ) -> Self {
        Self {
            node_name,
            lease,
            servers,
            measured,
        }
    }

    /// Sends heartbeats as long as the agent runs.
    pub(crate) async fn run(self, mut sessions: Sessions) {
        while let Some(session) = next_session(&mut sessions).await {
            tokio::select! {
                () = self.run_in_session(&session) => {}
                changed = sessions.changed() => if changed.is_err() {
                    // The agent is stopping, and there will be no other session.
                    return;
                },
            }
        }
    }

    /// Runs until the caller drops it.
    async fn run_in_session(&self, session: &ServerSession) {
        let mut interval = session.heartbeat_interval;
        // A new clone reports the latest value again, so that each server gets it.
        let mut measured = self.measured.clone();
        let mut connection = HeartbeatConnection::new(session.client.clone());
        let mut term = session.term;
        let mut accepted = Instant::now();
        // The latest response, which may be a refusal.
        let mut answered = accepted;
        let mut next = accepted;
        loop {
            let first = (session.heartbeat_interval * UNANSWERED_INTERVALS_MAX).max(UNANSWERED_MIN);
            // A longer interval gives the server no more time to answer: the node is not ready after the same silence.
            let silence_max = first + interval.saturating_sub(session.heartbeat_interval);
            let patience = self
                .lease
                .patience()
                .unwrap_or_else(|| session.guessed_patience());
            let late_at = (answered + silence_max).min(accepted + first + REFUSING_MAX) + patience;
            // By then no other server has done better either.
            let deadline = late_at.max(accepted + session.lease);
            let is_late = *session.is_late.borrow();
            sleep_until(next.min(if is_late { deadline } else { late_at })).await;
            let news = measured.has_changed().unwrap_or(false);
            let usage = news.then(|| measured.borrow_and_update().clone()).flatten();
            let heartbeat = HeartbeatRequest {
                node_name: self.node_name.clone(),
                session_id: session.session_id.to_string(),
                servers_version: self.servers.version(),
                usage: usage.map(Arc::unwrap_or_clone),
                origin: None,
            };
            let sent_at = self.lease.now();
            let answer = noting_lateness(session, late_at, connection.send(heartbeat));
            match timeout_at(deadline, answer).await {
                Ok(Ok(answer)) => {
                    accepted = Instant::now();
                    answered = accepted;
                    session.is_late.send_if_modified(take);
                    if replace(&mut term, answer.term) != term {
                        // The new leader has no usage yet.
                        measured.mark_changed();
                    }
                    interval = milliseconds(answer.heartbeat_interval_ms).unwrap_or(interval);
                    self.pass_on(session, sent_at, answer);
                }
                Ok(Err(status)) => {
                    tracing::debug!(%status, "heartbeat refused");
                    if health_of_server(&status) == ServerHealth::Answers {
                        answered = Instant::now();
                    }
                    session.end_if_over(&status);
                }
                Err(_) => {
                    let is_silent = answered.elapsed() >= silence_max;
                    tracing::debug!(?silence_max, is_silent, "no heartbeat was accepted");
                    session.end(if is_silent {
                        SessionEnd::Silent
                    } else {
                        SessionEnd::Refused
                    });
                    return std::future::pending().await;
                }
            }
            next = (next + interval).max(Instant::now());
        }
    }

    /// Passes on what other tasks need of the answer to a heartbeat that was sent at `sent_at`.
    fn pass_on(&self, session: &ServerSession, sent_at: Instant, answer: HeartbeatResponse) {
        if !session.extend_lease(&self.lease, sent_at, answer.term) {
            session.end(SessionEnd::Over);
        }
        let is_busy = self.lease.now() > sent_at + BUSY_AFTER;
        session.is_busy.store(is_busy, Ordering::Relaxed);
        self.servers.learn(answer.servers_version, answer.servers);
        let patience = milliseconds(answer.patience_ms).unwrap_or_default();
        self.lease.set_patience(patience.min(session.patience_max()));
        if !answer.emptier_server.is_empty() {
            session.emptier_server.send_replace(answer.emptier_server);
        }
    }
}

/// Waits for an answer, and marks the server of the session as late if there is none at `late_at`.
async fn noting_lateness<T>(session: &ServerSession, late_at: Instant, answer: impl Future<Output = T>) -> T {
    let mut answer = pin!(answer);
    tokio::select! {
        biased;
        () = sleep_until(late_at) => session.is_late.send_replace(true),
        answer = &mut answer => return answer,
    };
    answer.await
}

/// Sends the heartbeats of one session, one at a time.
pub(crate) struct HeartbeatConnection {
    client: NodeAgentsClient<Channel>,
    /// `None` before the first heartbeat, while one has no answer yet, and after one was refused.
    stream: Option<HeartbeatStream>,
    /// This server or the leader is too old for the stream, and takes a call for each heartbeat.
    is_older: bool,
}

struct HeartbeatStream {
    heartbeats: mpsc::Sender<HeartbeatRequest>,
    answers: Streaming<HeartbeatResponse>,
}

impl HeartbeatConnection {
    pub(crate) fn new(client: NodeAgentsClient<Channel>) -> Self {
        Self {
            client,
            stream: None,
            is_older: false,
        }
    }

    /// Sends a heartbeat and returns its answer.
    pub(crate) async fn send(&mut self, heartbeat: HeartbeatRequest) -> Result<HeartbeatResponse, Status> {
        if !self.is_older {
            match self.send_on_stream(heartbeat.clone()).await {
                Err(status) if status.code() == Code::Unimplemented => self.is_older = true,
                answer => return answer,
            }
        }
        self.client.heartbeat(heartbeat).await.map(Response::into_inner)
    }

    /// The answer has to be that to this very heartbeat, because the lease counts from its sending. So a stream without an answer is not
    /// used again, even if the caller drops this future.
    async fn send_on_stream(&mut self, heartbeat: HeartbeatRequest) -> Result<HeartbeatResponse, Status> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.open_stream().await?,
        };
        // This fails if the stream has ended. Then the answer says why.
        drop(stream.heartbeats.send(heartbeat).await);
        let answer = stream.answers.message().await?;
        let answer = answer.ok_or_else(|| Status::unavailable("the server has ended the stream"))?;
        self.stream = Some(stream);
        Ok(answer)
    }

    async fn open_stream(&mut self) -> Result<HeartbeatStream, Status> {
        let (heartbeats, sent) = mpsc::channel(1);
        let answers = self.client.heartbeats(ReceiverStream::new(sent)).await?;
        Ok(HeartbeatStream {
            heartbeats,
            answers: answers.into_inner(),
        })
    }
}

#[cfg(test)]
mod tests {
    use bosun_host::WallTime;
    use tokio::sync::watch;
    use tokio::time::timeout;

    use super::*;
    use crate::session::testing::session;

    /// While an agent was stopping its pods, it opened the same session again and again, without a pause.
    #[tokio::test(start_paused = true)]
    async fn heartbeats_end_after_the_last_session() {
        let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let (sender, sessions) = watch::channel(Some(session(&host)));
        let lease = Arc::new(SharedLease::new(Arc::clone(&host.clock), drop));
        let servers = KnownServers::new(Vec::new(), true);
        let heartbeats = HeartbeatSender::new("node".to_owned(), lease, servers, watch::channel(None).1);
        drop(sender);
        timeout(Duration::from_mins(1), heartbeats.run(sessions))
            .await
            .unwrap();
    }
}
