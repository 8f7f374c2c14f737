//! Configures the kernel's WireGuard.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use bosun_proto::network::NODE_PREFIX_LENGTH;
use netlink_packet_core::NLM_F_DUMP;
use netlink_packet_generic::GenlMessage;
use netlink_packet_generic::ctrl::nlas::GenlCtrlAttrs;
use netlink_packet_generic::ctrl::{GenlCtrl, GenlCtrlCmd};
use netlink_packet_wireguard::{
    WireguardAddressFamily, WireguardAllowedIp, WireguardAllowedIpAttr, WireguardAttribute as Attribute,
    WireguardCmd, WireguardMessage, WireguardPeer, WireguardPeerAttribute as PeerAttribute,
    WireguardPeerFlags,
};
use rustix::net::netlink::GENERIC;

use super::netlink::request;
use crate::TUNNEL;

pub(super) struct KernelTunnel {
    /// The number of WireGuard's netlink family.
    family: u16,
}

impl KernelTunnel {
    /// The interface has to exist.
    pub(super) fn open(private_key: [u8; 32], port: u16) -> io::Result<Self> {
        let nlas = vec![GenlCtrlAttrs::FamilyName("wireguard".to_owned())];
        let question = GenlMessage::from_payload(GenlCtrl {
            cmd: GenlCtrlCmd::GetFamily,
            nlas,
        });
        let answers = request(Some(GENERIC), question, 0)?;
        let family = answers
            .iter()
            .flat_map(|answer| &answer.payload.nlas)
            .find_map(|found| match found {
                GenlCtrlAttrs::FamilyId(family) => Some(*family),
                _ => None,
            });
        let tunnel = Self {
            family: family.ok_or(io::ErrorKind::Unsupported)?,
        };
        tunnel.send(
            WireguardCmd::SetDevice,
            vec![Attribute::PrivateKey(private_key), Attribute::ListenPort(port)],
            0,
        )?;
        Ok(tunnel)
    }

    /// The public keys of the peers.
    pub(super) fn peers(&self) -> io::Result<Vec<[u8; 32]>> {
        let mut keys = Vec::new();
        for attribute in self.send(WireguardCmd::GetDevice, Vec::new(), NLM_F_DUMP)? {
            if let Attribute::Peers(peers) = attribute {
                keys.extend(
                    peers
                        .into_iter()
                        .flat_map(|peer| peer.0)
                        .filter_map(|found| match found {
                            PeerAttribute::PublicKey(key) => Some(key),
                            _ => None,
                        }),
                );
            }
        }
        Ok(keys)
    }

    pub(super) fn set_peer(&self, key: [u8; 32], pods: Ipv4Addr, endpoint: SocketAddr) -> io::Result<()> {
        self.change_peer(vec![
            PeerAttribute::PublicKey(key),
            PeerAttribute::Flags(WireguardPeerFlags::ReplaceAllowedIps),
            PeerAttribute::Endpoint(endpoint),
            PeerAttribute::AllowedIps(vec![WireguardAllowedIp(vec![
                WireguardAllowedIpAttr::Family(WireguardAddressFamily::Ipv4),
                WireguardAllowedIpAttr::IpAddr(pods.into()),
                WireguardAllowedIpAttr::Cidr(NODE_PREFIX_LENGTH),
            ])]),
        ])
    }

    pub(super) fn remove_peer(&self, key: [u8; 32]) -> io::Result<()> {
        self.change_peer(vec![
            PeerAttribute::PublicKey(key),
            PeerAttribute::Flags(WireguardPeerFlags::RemoveMe),
        ])
    }

    fn change_peer(&self, attributes: Vec<PeerAttribute>) -> io::Result<()> {
        let peers = Attribute::Peers(vec![WireguardPeer(attributes)]);
        self.send(WireguardCmd::SetDevice, vec![peers], 0).map(drop)
    }

    fn send(
        &self,
        cmd: WireguardCmd,
        mut attributes: Vec<Attribute>,
        flags: u16,
    ) -> io::Result<Vec<Attribute>> {
        attributes.push(Attribute::IfName(TUNNEL.to_owned()));
        let mut message = GenlMessage::from_payload(WireguardMessage { cmd, attributes });
        message.set_resolved_family_id(self.family);
        let answers = request(Some(GENERIC), message, flags)?;
        Ok(answers
            .into_iter()
            .flat_map(|answer| answer.payload.attributes)
            .collect())
    }
}
