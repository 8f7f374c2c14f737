//! What the agent adds for pods to which the built-in runtime gives networks of their own: it asks the servers to start the network
//! of pods, or runs the gateway of the [private network](bosun_network::private).

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use bosun_host::{Host, POD_SOURCE};
use bosun_network::private::{Gateway, Routes};
use bosun_proto::network::POD_ADDRESSES;
use bosun_proto::node::JoinRequest;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::pod::NodeFacts;
use crate::session::{Sessions, next_session};

/// Exists in the data directory once a pod has needed the bridge. The next agent has to say so in its first join, or the servers
/// would end the network under running pods.
const MARKER_FILE: &str = "pod-addresses";

/// Declares [`POD_ADDRESSES`] only when the first pod needs an address. So a cluster of host processes changes nothing on its machines.
pub(super) struct AddressRequest {
    host: Host,
    marker: PathBuf,
    /// `None` once the feature is declared.
    join: Option<watch::Sender<JoinRequest>>,
    sessions: Sessions,
    joining: JoinSet<()>,
}

impl AddressRequest {
    pub(super) fn new(
        host: &Host,
        directory: &Path,
        join: watch::Sender<JoinRequest>,
        sessions: Sessions,
    ) -> Self {
        let marker = directory.join(MARKER_FILE);
        let mut join = Some(join);
        if let Some(join) = join.take_if(|_| host.disk.read(&marker).is_ok()) {
            join.send_modify(declare);
        }
        Self {
            host: host.clone(),
            marker,
            join,
            sessions,
            joining: JoinSet::new(),
        }
    }

    /// The first call ends the session, because servers read the features of a node only from a join.
    pub(super) fn send(&mut self) {
        let Some(join) = self.join.take() else {
            return;
        };
        if let Err(error) = self.host.disk.write_atomically(&self.marker, &[]) {
            tracing::warn!(path = %self.marker.display(), %error, "cannot note that pods need the network; a restart may interrupt it");
        }
        join.send_modify(declare);
        let mut sessions = self.sessions.clone();
        bosun_host::spawn_in(&mut self.joining, async move {
            if let Some(session) = next_session(&mut sessions).await {
                tracing::info!("a pod needs an address of its own; joining again to tell the servers");
                session.ended.cancel();
            }
        });
    }
}

fn declare(join: &mut JoinRequest) {
    let status = join.node.get_or_insert_default().status.get_or_insert_default();
    status.declared_features.push(POD_ADDRESSES.to_owned());
}

/// The gateway, from the first pod in the private network on.
#[derive(Default)]
pub(super) struct PrivateGateway(Option<Gateway>);

impl PrivateGateway {
    /// Starts the gateway for the pod with this address, unless it runs.
    pub(super) fn serve(&mut self, pod: Ipv4Addr, node: &NodeFacts) -> Result<(), String> {
        if !self.0.as_ref().is_some_and(|gateway| gateway.serves(pod)) {
            let gateway = Gateway::start(pod, POD_SOURCE);
            self.0 = Some(
                gateway
                    .map_err(|error| format!("the gateway of the pod's network cannot start: {error:#}"))?,
            );
            self.follow(node);
        }
        Ok(())
    }

    /// Takes over the changes of Services.
    pub(super) fn follow(&self, node: &NodeFacts) {
        if let Some(gateway) = &self.0
            && let Ok(address) = node.address.parse()
        {
            gateway.follow(Routes::new(&node.network, &node.name, address, node.api_port));
        }
    }
}
