//! The WireGuard tunnel between nodes: the kernel's where there is one, and else one in this process.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context, Result};
use boringtun::x25519::{PublicKey, StaticSecret};

use super::kernel_tunnel::KernelTunnel;
use super::user_tunnel::UserTunnel;
use super::{Setup, interfaces};
use crate::View;

/// What WireGuard over IPv6 adds to a packet.
pub(super) const OVERHEAD_BYTES: u32 = 80;

/// The public half of a private key.
pub fn public_key(private_key: [u8; 32]) -> [u8; 32] {
    PublicKey::from(&StaticSecret::from(private_key)).to_bytes()
}

pub(super) struct Tunnel {
    device: Device,
    /// What the device has, by public key: the first address of the peer's pods, and its endpoint. `None` if that is unknown.
    peers: BTreeMap<[u8; 32], Option<(Ipv4Addr, SocketAddr)>>,
}

enum Device {
    Kernel(KernelTunnel),
    User(UserTunnel),
}

impl Tunnel {
    pub(super) fn open(setup: &Setup) -> Result<Self> {
        let (key, port) = (setup.private_key[..].try_into()?, u16::try_from(setup.port)?);
        if !interfaces::create_kernel_tunnel()? {
            let device = Device::User(UserTunnel::open(key, port)?);
            return Ok(Self {
                device,
                peers: BTreeMap::new(),
            });
        }
        let device = KernelTunnel::open(key, port).context("cannot configure WireGuard")?;
        // The peers of the previous daemon keep their sessions.
        let peers = device.peers()?.into_iter().map(|key| (key, None)).collect();
        Ok(Self {
            device: Device::Kernel(device),
            peers,
        })
    }

    pub(super) fn description(&self) -> &'static str {
        match self.device {
            Device::Kernel(_) => "WireGuard in the kernel",
            Device::User(_) => "WireGuard in user space",
        }
    }

    /// Lets exactly the other nodes of the view in.
    pub(super) fn set_peers(&mut self, view: &View, own_node: &str) -> Result<()> {
        let others = view.peers().filter(|peer| peer.node != own_node);
        let wanted: BTreeMap<[u8; 32], _> = others
            .filter_map(|peer| {
                Some((
                    peer.public_key[..].try_into().ok()?,
                    (peer.pod_cidr.into(), peer.endpoint.parse().ok()?),
                ))
            })
            .collect();
        let removed: Vec<_> = self
            .peers
            .keys()
            .filter(|key| !wanted.contains_key(*key))
            .copied()
            .collect();
        for key in removed {
            match &self.device {
                Device::Kernel(device) => device
                    .remove_peer(key)
                    .context("cannot remove a peer of WireGuard")?,
                Device::User(device) => device.remove_peer(key),
            }
            self.peers.remove(&key);
        }
        for (key, (pods, endpoint)) in wanted {
            if self.peers.get(&key) != Some(&Some((pods, endpoint))) {
                match &self.device {
                    Device::Kernel(device) => device
                        .set_peer(key, pods, endpoint)
                        .context("cannot add a peer to WireGuard")?,
                    Device::User(device) => device.set_peer(key, pods, endpoint),
                }
                self.peers.insert(key, Some((pods, endpoint)));
            }
        }
        Ok(())
    }
}
