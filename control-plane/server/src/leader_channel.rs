//! The connections to the leader, and which server that is.

use std::sync::Arc;
use std::time::Duration;

use bosun_client::AddressError;
use bosun_client::endpoint::{Keepalive, Timeouts, channel_with};
use bosun_host::Network;
use bosun_raft::{Leader, Leadership, ServerId};
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::transport::Channel;

/// Raft mostly notices much sooner that a leader has gone. On a slow link, a ping waits for seconds behind a large request.
const TIMEOUTS: Timeouts = Timeouts {
    connect: Some(Duration::from_secs(1)),
    keepalive: Some(Keepalive {
        interval: Duration::from_secs(2),
        timeout: Duration::from_secs(10),
        while_idle: false,
    }),
};

/// The connections to the current leader. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LeaderChannel {
    network: Arc<dyn Network>,
    present: Arc<Mutex<SharedChannel>>,
}

/// The shared channel to one server. Streams over an earlier channel continue.
#[derive(Default)]
struct SharedChannel {
    address: String,
    channel: Option<Channel>,
}

impl LeaderChannel {
    pub(crate) fn new(network: Arc<dyn Network>) -> Self {
        Self {
            network,
            present: Arc::default(),
        }
    }

    /// The channel that all calls share, except for streams that may stall. It is replaced when the address changes.
    pub(crate) fn shared(&self, address: &str) -> Result<Channel, AddressError> {
        let mut present = self.present.lock();
        if present.address != address {
            *present = SharedChannel {
                address: address.to_owned(),
                channel: None,
            };
        }
        if let Some(channel) = &present.channel {
            return Ok(channel.clone());
        }
        Ok(present.channel.insert(self.separate(address)?).clone())
    }

    /// A channel for a single request. Its connection ends with the request.
    pub(crate) fn separate(&self, address: &str) -> Result<Channel, AddressError> {
        channel_with(Arc::clone(&self.network), &[address.to_owned()], TIMEOUTS)
    }
}

/// Which server answers a request.
pub(crate) enum Destination {
    ThisServer,
    Leader(Leader),
    /// There is no leader at the moment.
    NoLeader,
}

impl Destination {
    /// Where the server with the number `own` sends a request that needs the leader.
    pub(crate) fn of(seen: &Leadership, own: ServerId) -> Self {
        match &seen.current {
            _ if seen.leader => Self::ThisServer,
            Some(leader) if leader.server_id != own => Self::Leader(leader.clone()),
            // This server is elected, but has not yet applied all earlier entries, or has lost its majority.
            Some(_) | None => Self::NoLeader,
        }
    }
}

/// Returns when that server no longer leads this term, as far as is known here.
pub(crate) async fn leader_changed(leadership: &watch::Receiver<Leadership>, server_id: ServerId, term: u64) {
    let mut leadership = leadership.clone();
    let changed = leadership.wait_for(|seen| {
        let still = seen
            .current
            .as_ref()
            .is_some_and(|leader| leader.server_id == server_id);
        !still || seen.term != term
    });
    // It fails when raft has stopped on this server. Then nothing is known about leaders.
    drop(changed.await);
}
