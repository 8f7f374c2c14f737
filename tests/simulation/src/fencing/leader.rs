//! A server's side of heartbeats while it leads. Its [`Leases`], [`Sessions`] and [`NodeMonitor`] are the real ones; this file plays
//! their raft, their clock and their runtime.

use std::future::poll_fn;
use std::mem::take;
use std::sync::Arc;
use std::task::Poll;

use bosun_control_plane::SharedValue;
use bosun_control_plane::heartbeats::{
    CHECK_INTERVAL, Leases, NodeMonitor, RaftView, Sessions, TimeoutSettings, leader_answer,
};
use bosun_core::plan::Plan;
use bosun_core::state::Snapshot;
use bosun_host::{Clock, WallTime};
use bosun_node_agent::session::heartbeat_protocol::Failure;
use bosun_proto::Time;
use bosun_proto::node::{HeartbeatBundle, HeartbeatRequest, HeartbeatResponse, RelayedHeartbeat};
use bosun_raft::QuorumContact;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::LocalBoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A plan of the monitor, and where to say whether it was applied.
pub(crate) type Proposal = (Plan, oneshot::Sender<bool>);

/// The code that runs in one term of a leader.
pub(crate) struct Leader {
    pub(crate) view: Arc<View>,
    pub(crate) leases: Leases,
    monitor: LocalBoxFuture<'static, ()>,
    proposals: Arc<Mutex<Vec<Proposal>>>,
}

impl Leader {
    pub(crate) fn new(
        state: Snapshot,
        sessions: Sessions,
        settings: TimeoutSettings,
        instant: Instant,
    ) -> Self {
        let view = Arc::new(View(Mutex::new(Readings {
            instant,
            state: SharedValue::new(state),
            certain_term: None,
            contact: None,
        })));
        let proposals = Arc::default();
        Self {
            leases: Leases::new(view.clone(), sessions.clone(), view.clone(), settings),
            monitor: monitor(view.clone(), sessions, settings, Arc::clone(&proposals)).boxed_local(),
            view,
            proposals,
        }
    }

    /// Lets the monitor run until it has to wait.
    pub(crate) fn run_monitor(&mut self) -> Vec<Proposal> {
        self.monitor.as_mut().now_or_never();
        take(&mut self.proposals.lock())
    }

    pub(crate) fn answer(&self, heartbeat: HeartbeatRequest) -> Result<HeartbeatResponse, Failure> {
        let bundle = HeartbeatBundle {
            heartbeats: vec![RelayedHeartbeat {
                caller: "anybody".to_owned(),
                heartbeat: Some(heartbeat),
                origin: None,
            }],
            server_id: 0,
        };
        let recorded = self.leases.record_bundle(bundle).map_err(|_| Failure::Refused)?;
        let answer = leader_answer(&recorded, 0, 0).ok_or(Failure::SessionOver)?;
        Ok(answer.response)
    }
}

async fn monitor(
    view: Arc<View>,
    sessions: Sessions,
    settings: TimeoutSettings,
    proposals: Arc<Mutex<Vec<Proposal>>>,
) {
    let execute = |plan: Plan| {
        let (sender, is_applied) = oneshot::channel();
        proposals.lock().push((plan, sender));
        is_applied.map(Result::unwrap_or_default).boxed()
    };
    let mut monitor = NodeMonitor::new(&*view, &sessions, &*view, &execute);
    loop {
        monitor.check(&settings).await;
        let due = view.instant() + CHECK_INTERVAL;
        poll_fn(|_| {
            if view.instant() < due {
                Poll::Pending
            } else {
                Poll::Ready(())
            }
        })
        .await;
    }
}

/// The leader's raft and clock. The server sets the readings before it runs the leader's code.
pub(crate) struct View(pub(crate) Mutex<Readings>);

pub(crate) struct Readings {
    pub(crate) instant: Instant,
    /// It lacks what later leaders have written.
    pub(crate) state: SharedValue<Snapshot>,
    pub(crate) certain_term: Option<u64>,
    pub(crate) contact: Option<QuorumContact>,
}

impl RaftView for View {
    fn snapshot(&self) -> SharedValue<Snapshot> {
        self.0.lock().state.clone()
    }

    fn certain_term(&self) -> Option<u64> {
        self.0.lock().certain_term
    }

    fn certain_contact(&self) -> Option<QuorumContact> {
        self.0.lock().contact
    }

    fn voter_addresses(&self) -> (u64, Vec<String>) {
        (0, Vec::new())
    }

    fn now(&self) -> Time {
        Time::default()
    }
}

impl Clock for View {
    fn wall(&self) -> WallTime {
        WallTime::UNIX_EPOCH
    }

    fn instant(&self) -> Instant {
        self.0.lock().instant
    }
}
