//! The bridge, the routes into the tunnel, and what the machine has of its own. Each function changes only what differs.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;
use std::{fs, io};

use anyhow::{Context, Result, bail, ensure};
use bosun_proto::network::{Ipv4Net, Ranges, gateway, overlap};
use netlink_packet_core::{NLM_F_CREATE, NLM_F_DUMP};
use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use netlink_packet_route::link::{
    InfoBridge, InfoBridgePort, InfoData, InfoKind, InfoPortData, InfoPortKind, LinkAttribute, LinkFlags,
    LinkInfo, LinkMessage,
};
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage as Message};
use rustix::io::Errno;
use rustix::net::netdevice::{index_to_name, name_to_index};

use super::upstream::upstream_servers;
use crate::table::forwarding::is_inner;
use crate::{BRIDGE, TUNNEL};

/// Shorter prefixes stand for the default route, as the two halves that a VPN adds.
const LAN_PREFIX_MIN: u8 = 8;
/// All nodes need the same MTU, and a path between two of them seldom carries more than Ethernet.
const UPLINK_MTU_MAX: u32 = 1500;

/// Exists while the module br_netfilter is loaded.
const BRIDGE_SYSCTLS: &str = "/proc/sys/net/bridge";

/// The interfaces that lead to other machines.
pub(super) struct Uplinks {
    pub(super) names: BTreeSet<String>,
    pub(super) mtu: u32,
}

/// Fails if a range of the cluster would hide a route of the machine, a name server, or one of `servers`, which are `HOST:PORT`.
pub fn check_overlap(ranges: Ranges, servers: &[String], allows_wider_routes: bool) -> Result<()> {
    let own = [find(BRIDGE)?, find(TUNNEL)?].map(|link| link.map(|link| link.header.index));
    let mut reached = Vec::new();
    for (destination, interface, _) in routes()? {
        if destination.prefix_len() >= LAN_PREFIX_MIN && (interface.is_none() || !own.contains(&interface)) {
            reached.push(("route to", destination));
        }
    }
    let name_servers: Vec<_> = upstream_servers().iter().map(SocketAddr::ip).collect();
    let servers = servers.iter().flat_map(ToSocketAddrs::to_socket_addrs);
    let servers = servers.flatten().map(|server| server.ip()).collect();
    for (what, addresses) in [("name server", name_servers), ("server", servers)] {
        for address in addresses {
            if let IpAddr::V4(address) = address {
                reached.push((what, address.into()));
            }
        }
    }
    for (option, range) in [("--pod-cidr", ranges.pods), ("--service-cidr", ranges.services)] {
        let is_wider = |found: &Ipv4Net| found.prefix_len() < range.prefix_len();
        let mut hidden = reached.iter().filter(|(_, found)| overlap(*found, range));
        if let Some((what, found)) = hidden.find(|(_, found)| !(allows_wider_routes && is_wider(found))) {
            let or_else = if is_wider(found) {
                ", or give the agent --allow-wider-routes if that network uses no address of the range"
            } else {
                ""
            };
            bail!(
                "the cluster's range {range} overlaps this machine's {what} {found}; give the servers another {option}{or_else}"
            );
        }
    }
    Ok(())
}

/// The MTU is that of the interface with the node's `address`.
pub(super) fn uplinks(address: IpAddr) -> Result<Uplinks> {
    let mut uplinks = Uplinks {
        names: BTreeSet::new(),
        mtu: UPLINK_MTU_MAX,
    };
    let any_socket = UnixDatagram::unbound()?;
    for (destination, interface, _) in routes()? {
        let Some(Ok(name)) = interface.map(|index| index_to_name(&any_socket, index)) else {
            continue;
        };
        let has_address = address == destination.addr();
        if name != "lo" && (!is_inner(&name) || has_address || destination.prefix_len() < LAN_PREFIX_MIN) {
            uplinks.names.insert(name.clone());
        }
        if has_address && let Some(mtu) = find(&name)?.as_ref().and_then(mtu_of) {
            uplinks.mtu = uplinks.mtu.min(mtu);
        }
    }
    Ok(uplinks)
}

/// The names of the interfaces that have an IPv4 address or route.
pub(super) fn routed() -> Result<BTreeSet<String>> {
    let any_socket = UnixDatagram::unbound()?;
    let indexes = routes()?.into_iter().filter_map(|(_, interface, _)| interface);
    Ok(indexes
        .flat_map(|index| index_to_name(&any_socket, index))
        .collect())
}

/// Creates the bridge with the node's address.
pub(crate) fn set_up_bridge(pod_cidr: Ipv4Net, mtu: u32) -> Result<()> {
    if find(BRIDGE)?.is_none() {
        let mut link = named(BRIDGE, [LinkInfo::Kind(InfoKind::Bridge)]);
        // Otherwise the bridge takes the MAC address of a pod, and changes it when that pod ends.
        link.attributes.push(mac_address(gateway(pod_cidr)));
        send(Message::NewLink(link), NLM_F_CREATE)
            .context("cannot create a bridge; load the kernel module bridge")?;
    }
    let index = bring_up(BRIDGE, mtu)?;
    let mut wanted = AddressMessage::default();
    wanted.header.family = AddressFamily::Inet;
    let (local, mut exists) = (AddressAttribute::Local(gateway(pod_cidr).into()), false);
    for found in send(Message::GetAddress(wanted.clone()), NLM_F_DUMP)? {
        if let Message::NewAddress(found) = found
            && found.header.index == index
        {
            if found.attributes.contains(&local) {
                exists = true;
            } else {
                send(Message::DelAddress(found), 0).context("cannot remove an old address of the bridge")?;
            }
        }
    }
    if !exists {
        (wanted.header.index, wanted.header.prefix_len) = (index, pod_cidr.prefix_len());
        wanted.attributes = vec![local, AddressAttribute::Broadcast(pod_cidr.broadcast())];
        send(Message::NewAddress(wanted), NLM_F_CREATE).context("cannot give the bridge its address")?;
    }
    Ok(())
}

/// Sends packets between pods of this node through nftables. Other bridges stay as they are.
pub(super) fn filter_bridge() -> Result<()> {
    if !has_bridge_filter() {
        load_bridge_filter()?;
    }
    let options = vec![
        InfoBridge::NfCallIpTables(true),
        InfoBridge::NfCallIp6Tables(true),
    ];
    let is_set = |link: LinkMessage| {
        info_of(&link).any(
            |info| matches!(info, LinkInfo::Data(InfoData::Bridge(found)) if found.contains(&options[0])),
        )
    };
    if !find(BRIDGE)?.is_some_and(is_set) {
        let link = named(
            BRIDGE,
            [
                LinkInfo::Kind(InfoKind::Bridge),
                LinkInfo::Data(InfoData::Bridge(options)),
            ],
        );
        send(Message::NewLink(link), 0).context("cannot turn on the filters of the bridge")?;
        set_up_ports()?;
    }
    Ok(())
}

pub(super) fn has_bridge_filter() -> bool {
    Path::new(BRIDGE_SYSCTLS).exists()
}

/// The module begins by filtering all bridges. A FORWARD chain that drops would then cut bridged virtual machines off.
fn load_bridge_filter() -> Result<()> {
    let loaded = Command::new("modprobe").arg("br_netfilter").status();
    ensure!(
        loaded.is_ok_and(|status| status.success()),
        "the kernel does not filter packets on bridges; load the module br_netfilter"
    );
    for tables in ["iptables", "ip6tables", "arptables"] {
        let path = format!("{BRIDGE_SYSCTLS}/bridge-nf-call-{tables}");
        fs::write(&path, "0").with_context(|| format!("cannot write 0 to {path}"))?;
    }
    Ok(())
}

/// Lets the bridge send a packet back to the pod from which it came, so that a pod reaches itself through its Service. Without
/// br_netfilter, isolates the ports, so that no packet gets around the policies. Returns the indexes of the bridge's ports.
pub(super) fn set_up_ports() -> Result<Vec<u32>> {
    let bridge = LinkAttribute::Controller(find(BRIDGE)?.context("the bridge is missing")?.header.index);
    let options = [
        InfoBridgePort::HairpinMode(true),
        InfoBridgePort::Isolated(!has_bridge_filter()),
    ];
    let has_options = |info: &LinkInfo| match info {
        LinkInfo::PortData(InfoPortData::BridgePort(found)) => {
            options.iter().all(|option| found.contains(option))
        }
        _ => false,
    };
    let mut ports = LinkMessage::default();
    ports.attributes.push(bridge.clone());
    let mut indexes = Vec::new();
    for found in send(Message::GetLink(ports), NLM_F_DUMP).context("cannot list the ports of the bridge")? {
        let Message::NewLink(port) = found else {
            continue;
        };
        if !port.attributes.contains(&bridge) {
            continue;
        }
        indexes.push(port.header.index);
        if !info_of(&port).any(has_options) {
            let mut change = LinkMessage::default();
            change.header.index = port.header.index;
            let option = LinkInfo::PortData(InfoPortData::BridgePort(options.to_vec()));
            change.attributes.push(LinkAttribute::LinkInfo(vec![
                LinkInfo::PortKind(InfoPortKind::Bridge),
                option,
            ]));
            // An error means that the pod has just ended.
            drop(send(Message::NewLink(change), 0));
        }
    }
    Ok(indexes)
}

/// Makes the interfaces with these indexes ports of the bridge.
pub(super) fn attach_to_bridge(ports: &[u32]) -> Result<()> {
    let bridge = find(BRIDGE)?.context("the bridge is missing")?.header.index;
    for index in ports {
        let mut change = LinkMessage::default();
        change.header.index = *index;
        change.attributes.push(LinkAttribute::Controller(bridge));
        // An error means that the pod has ended.
        drop(send(Message::SetLink(change), 0));
    }
    set_up_ports().map(drop)
}

/// Creates the tunnel with the kernel's WireGuard, unless a tunnel exists. Returns whether the tunnel is the kernel's.
pub(super) fn create_kernel_tunnel() -> Result<bool> {
    let kind = LinkInfo::Kind(InfoKind::Wireguard);
    if let Some(link) = find(TUNNEL)? {
        return Ok(info_of(&link).any(|info| *info == kind));
    }
    match send(Message::NewLink(named(TUNNEL, [kind])), NLM_F_CREATE) {
        Err(error) if Errno::from_io_error(&error) == Some(Errno::OPNOTSUPP) => Ok(false),
        created => created
            .map(|_| true)
            .context("cannot create the WireGuard interface"),
    }
}

/// Routes both ranges into the tunnel. The route for Services only gives host processes their source address.
pub(super) fn route_into_tunnel(ranges: Ranges, pod_cidr: Ipv4Net, mtu: u32) -> Result<()> {
    let index = bring_up(TUNNEL, mtu)?;
    let mut missing = BTreeSet::from([ranges.pods, ranges.services]);
    for (destination, interface, route) in routes()? {
        if interface == Some(index) && !missing.remove(&destination) {
            send(Message::DelRoute(route), 0)
                .with_context(|| format!("cannot remove the route to {destination}"))?;
        }
    }
    for range in missing {
        let mut route = route_to(range, index);
        route
            .attributes
            .push(RouteAttribute::PrefSource(RouteAddress::Inet(gateway(pod_cidr))));
        send(Message::NewRoute(route), NLM_F_CREATE)
            .with_context(|| format!("cannot add the route to {range}"))?;
    }
    Ok(())
}

/// A route through the interface with this index.
pub(crate) fn route_to(range: Ipv4Net, index: u32) -> RouteMessage {
    let mut route = RouteMessage::default();
    route.header = RouteHeader {
        address_family: AddressFamily::Inet,
        destination_prefix_length: range.prefix_len(),
        table: RouteHeader::RT_TABLE_MAIN,
        protocol: RouteProtocol::Static,
        scope: RouteScope::Link,
        kind: RouteType::Unicast,
        ..RouteHeader::default()
    };
    route.attributes = vec![
        RouteAttribute::Destination(RouteAddress::Inet(range.network())),
        RouteAttribute::Oif(index),
    ];
    route
}

/// Removes an interface with its addresses and routes, if it exists.
pub(super) fn remove(name: &str) -> Result<()> {
    if find(name)?.is_some() {
        send(Message::DelLink(named(name, [])), 0)
            .with_context(|| format!("cannot remove the interface {name}"))?;
    }
    Ok(())
}

pub(super) fn find(name: &str) -> Result<Option<LinkMessage>> {
    match send(Message::GetLink(named(name, [])), 0).map(|mut found| found.pop()) {
        Ok(Some(Message::NewLink(link))) => Ok(Some(link)),
        Err(error) if Errno::from_io_error(&error) != Some(Errno::NODEV) => {
            Err(error).context("cannot inspect an interface")
        }
        Ok(_) | Err(_) => Ok(None),
    }
}

pub(crate) fn index_of(name: &str) -> io::Result<u32> {
    Ok(name_to_index(UnixDatagram::unbound()?, name)?)
}

/// Brings a new interface up, and returns its index.
pub(crate) fn set_up(name: &str) -> io::Result<u32> {
    let mut link = named(name, []);
    (link.header.flags, link.header.change_mask) = (LinkFlags::Up, LinkFlags::Up);
    send(Message::SetLink(link), 0)?;
    index_of(name)
}

/// The MAC address of the interface with this address.
pub(crate) fn mac_address(address: Ipv4Addr) -> LinkAttribute {
    LinkAttribute::Address([&[0x02, 0xb0][..], &address.octets()].concat())
}

/// Returns the index of the interface.
pub(crate) fn bring_up(name: &str, mtu: u32) -> Result<u32> {
    let found = find(name)?.with_context(|| format!("another program has removed the interface {name}"))?;
    if !found.header.flags.contains(LinkFlags::Up) || mtu_of(&found) != Some(mtu) {
        let mut link = named(name, []);
        (link.header.flags, link.header.change_mask) = (LinkFlags::Up, LinkFlags::Up);
        link.attributes.push(LinkAttribute::Mtu(mtu));
        send(Message::SetLink(link), 0)
            .with_context(|| format!("cannot bring up {name} with the MTU {mtu}"))?;
    }
    Ok(found.header.index)
}

/// The IPv4 routes of all tables, each with its destination and the index of its interface.
fn routes() -> Result<Vec<(Ipv4Net, Option<u32>, RouteMessage)>> {
    let mut all = RouteMessage::default();
    all.header.address_family = AddressFamily::Inet;
    let mut routes = Vec::new();
    for found in send(Message::GetRoute(all), NLM_F_DUMP).context("cannot list the routes")? {
        let Message::NewRoute(route) = found else {
            continue;
        };
        let (mut address, mut interface) = (Ipv4Addr::UNSPECIFIED, None);
        for attribute in &route.attributes {
            match attribute {
                RouteAttribute::Destination(RouteAddress::Inet(found)) => address = *found,
                RouteAttribute::Oif(index) => interface = Some(*index),
                _ => {}
            }
        }
        routes.push((
            Ipv4Net::new(address, route.header.destination_prefix_length)?,
            interface,
            route,
        ));
    }
    Ok(routes)
}

pub(crate) fn named<const N: usize>(name: &str, info: [LinkInfo; N]) -> LinkMessage {
    let mut link = LinkMessage::default();
    link.attributes.push(LinkAttribute::IfName(name.to_owned()));
    link.attributes
        .extend((N > 0).then(|| LinkAttribute::LinkInfo(info.into())));
    link
}

fn info_of(link: &LinkMessage) -> impl Iterator<Item = &LinkInfo> {
    link.attributes.iter().flat_map(|attribute| match attribute {
        LinkAttribute::LinkInfo(info) => info.as_slice(),
        _ => &[],
    })
}

pub(super) fn mtu_of(link: &LinkMessage) -> Option<u32> {
    link.attributes.iter().find_map(|attribute| match attribute {
        LinkAttribute::Mtu(mtu) => Some(*mtu),
        _ => None,
    })
}

pub(crate) fn send(message: Message, flags: u16) -> io::Result<Vec<Message>> {
    super::netlink::request(None, message, flags)
}
