//! Sends heartbeats. Each response extends the lease, counted from the time at which the heartbeat was sent.

use std::sync::Arc;
use std::time::Duration;

use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::{HeartbeatRequest, HeartbeatResponse};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Response, Status, Streaming};

use crate::join_attempts::ServerHealth;
use crate::known_servers::KnownServers;
use crate::lease::SharedLease;
use crate::meter::Measured;
use crate::server_clients::health_of_server;
use crate::session::{ServerSession, SessionEnd, Sessions, milliseconds, next_session};

/// The session is ended after this many intervals without a response: another server may work better.
const UNANSWERED_INTERVALS_MAX: u32 = 3;
/// But not before this time, even if the intervals are shorter.
const UNANSWERED_MIN: Duration = Duration::from_secs(1);
/// A server that refuses heartbeats gets this much longer than one that does not answer. Its connection is fine, and
/// the leader may only be busy; TLS handshakes of all agents would make it busier. But the server may also be cut off
/// from a new leader, and that has to hear the agent before the node is not ready.
const REFUSING_MAX: Duration = Duration::from_secs(1);
/// A session in which this many heartbeats were accepted shows that the servers are not overloaded.
const HEARTBEATS_OF_GOOD_SESSION: u32 = 20;

/// How long a server may be silent before the agent leaves it. If one server after the other is silent, they are
/// probably busy, and the connections of all agents would make them busier. So each gets longer than the one before.
#[derive(Debug, Default)]
struct Patience {
    /// How many sessions in a row have ended because the server was silent.
    silent_sessions: u32,
}

impl Patience {
    /// At most half of the lease, so that the next server can answer before that expires.
    fn with(&self, heartbeat_interval: Duration, lease: Duration) -> Duration {
        let first = (heartbeat_interval * UNANSWERED_INTERVALS_MAX).max(UNANSWERED_MIN);
        let longer = first * (1 << self.silent_sessions.min(4));
        longer.min(lease / 2).max(first)
    }
}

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
        let mut patience = Patience::default();
        while let Some(session) = next_session(&mut sessions).await {
            tokio::select! {
                () = self.run_in_session(&session, &mut patience) => {}
                changed = sessions.changed() => if changed.is_err() {
                    // The agent is stopping, and there will be no other session.
                    return;
                },
            }
        }
    }

    /// Runs until the caller drops it.
    async fn run_in_session(&self, session: &ServerSession, history: &mut Patience) {
        let mut interval = session.heartbeat_interval;
        let mut accepted_heartbeats = 0;
        // A new clone reports the latest value again, so that each server gets it.
        let mut measured = self.measured.clone();
        let mut connection = HeartbeatConnection {
            client: session.client.clone(),
            stream: None,
            is_older: false,
        };
        let mut accepted = Instant::now();
        // The latest response, which may be a refusal.
        let mut answered = accepted;
        let mut next = accepted;
        loop {
            // A longer interval gives the server no more time to answer: the node is not ready after the same silence.
            let patience = history.with(session.heartbeat_interval, session.lease);
            let refused_until = accepted + patience + REFUSING_MAX;
            let patience = patience + interval.saturating_sub(session.heartbeat_interval);
            let deadline = (answered + patience).min(refused_until);
            sleep_until(next.min(deadline)).await;
            let news = measured.has_changed().unwrap_or(false);
            let usage = news.then(|| measured.borrow_and_update().clone()).flatten();
            let heartbeat = HeartbeatRequest {
                node_name: self.node_name.clone(),
                session_id: session.session_id.to_string(),
                servers_version: self.servers.version(),
                usage: usage.map(Arc::unwrap_or_clone),
            };
            let sent_at = self.lease.now();
            match timeout_at(deadline, connection.send(heartbeat)).await {
                Ok(Ok(answer)) => {
                    accepted = Instant::now();
                    answered = accepted;
                    accepted_heartbeats += 1;
                    if accepted_heartbeats == HEARTBEATS_OF_GOOD_SESSION {
                        history.silent_sessions = 0;
                    }
                    self.lease.grant(sent_at, session.lease, session.number);
                    self.servers.learn(answer.servers_version, answer.servers);
                    interval = milliseconds(answer.heartbeat_interval_ms).unwrap_or(interval);
                }
                Ok(Err(status)) => {
                    tracing::debug!(%status, "heartbeat refused");
                    if health_of_server(&status) == ServerHealth::Answers {
                        answered = Instant::now();
                    }
                    session.end_if_over(&status);
                }
                Err(_) => {
                    let is_silent = answered.elapsed() >= patience;
                    tracing::debug!(?patience, is_silent, "no heartbeat was accepted");
                    if is_silent {
                        history.silent_sessions += 1;
                        session.end(SessionEnd::Silent);
                    } else {
                        session.end(SessionEnd::Refused);
                    }
                    return std::future::pending().await;
                }
            }
            next = (next + interval).max(Instant::now());
        }
    }
}

/// Sends the heartbeats of one session, one at a time.
struct HeartbeatConnection {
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
    /// Sends a heartbeat and returns its answer.
    async fn send(&mut self, heartbeat: HeartbeatRequest) -> Result<HeartbeatResponse, Status> {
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

    #[test]
    fn each_silent_server_in_a_row_gets_longer_but_never_more_than_half_of_the_lease() {
        let patience = |silent_sessions, interval: u64, lease| {
            let (interval, lease) = (Duration::from_millis(interval), Duration::from_secs(lease));
            Patience { silent_sessions }.with(interval, lease).as_millis()
        };
        assert_eq!(
            [0, 1, 2, 99].map(|silent| patience(silent, 500, 8)),
            [1_500, 3_000, 4_000, 4_000]
        );
        assert_eq!(patience(0, 50, 8), 1_000);
        assert_eq!(patience(5, 2_000, 8), 6_000, "never less than three heartbeats");
    }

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
