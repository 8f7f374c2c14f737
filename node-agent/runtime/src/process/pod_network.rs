//! Gives a pod that runs from images a network namespace: on the node's bridge, or in the node's
//! [private network](bosun_network::private). The agent and its daemon add Services, policies and `hostPort`s.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use bosun_host::Host;
use bosun_network::pod_namespace::{self, Namespace};
use bosun_network::private::{self, PrivateNetwork};
use bosun_proto::network::PRIVATE_RANGE;
use parking_lot::Mutex;

use crate::prepare::{PodBridge, SandboxSpec};

impl PodBridge {
    /// Stands for the node's private network, whose range the built-in runtime chooses.
    pub const PRIVATE: Self = Self {
        pod_cidr: PRIVATE_RANGE,
        mtu: private::MTU,
    };
}

/// What the networks of a node's pods share.
#[derive(Debug)]
pub(crate) struct PodNetworks {
    /// Follows from the data directory, so that a node gets the same private range again.
    seed: u32,
    /// Begins at random, so that a new supervisor seldom gives out the addresses that Services still have for ended pods.
    turn: AtomicU32,
    /// Created for the first pod that needs it.
    private: Mutex<Option<Arc<PrivateNetwork>>>,
}

/// The network of one pod. The kernel removes it when this value is dropped, and the pod's processes have ended.
#[derive(Debug)]
pub(crate) struct PodNetwork {
    namespace: Namespace,
    address: Ipv4Addr,
}

impl PodNetworks {
    pub(crate) fn new(host: &Host, directory: &Path) -> Self {
        let mut turn = [0];
        host.entropy.fill(&mut turn);
        Self {
            seed: (BuildHasherDefault::<DefaultHasher>::new().hash_one(directory) >> 32) as u32,
            turn: AtomicU32::new(turn[0].into()),
            private: Mutex::default(),
        }
    }

    /// Blocks. `None` if the pod uses the node's network.
    pub(crate) fn create(&self, pod_uid: &str, sandbox: &SandboxSpec) -> Result<Option<PodNetwork>, String> {
        let Some(bridge) = sandbox.bridge.filter(|_| !sandbox.host_network) else {
            return Ok(None);
        };
        let created = if bridge == PodBridge::PRIVATE {
            let network = self.private_network()?;
            pod_namespace::create(&network.namespace, network.pod_cidr, bridge.mtu, &self.turn)
        } else {
            let node = Namespace::current().map_err(describe)?;
            pod_namespace::create(&node, bridge.pod_cidr, bridge.mtu, &self.turn)
        };
        let (namespace, address) = created.map_err(describe)?;
        tracing::debug!(pod_uid, %address, "created the network of a pod");
        Ok(Some(PodNetwork { namespace, address }))
    }

    fn private_network(&self) -> Result<Arc<PrivateNetwork>, String> {
        let mut private = self.private.lock();
        let network = match private.take() {
            Some(network) => network,
            None => Arc::new(PrivateNetwork::create(self.seed).map_err(describe)?),
        };
        Ok(Arc::clone(private.insert(network)))
    }
}

impl PodNetwork {
    pub(crate) fn namespace(&self) -> BorrowedFd<'_> {
        self.namespace.as_fd()
    }

    pub(crate) fn address(&self) -> Ipv4Addr {
        self.address
    }
}

fn describe(error: impl std::fmt::Display) -> String {
    format!(
        "the pod's network cannot be set up: {error:#}. With hostNetwork, the pod uses the node's network"
    )
}
