//! The network namespace of a pod of the built-in runtime, and its veth pair to a bridge.
//!
//! The kernel has the only record of addresses: the bridge's end of a pair is named after the pod's address, and disappears with the
//! namespace. So a crash leaves nothing to clean up.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result, bail};
use bosun_proto::network::{Ipv4Net, gateway};
use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL};
use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use netlink_packet_route::link::{InfoData, InfoKind, InfoVeth, LinkAttribute, LinkFlags, LinkInfo};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteFlags, RouteScope};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage as Message};
use rustix::fs::{Mode, OFlags, fstat, open, openat};
use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsmount, fsopen};
use rustix::thread::{
    CapabilitySet, LinkNameSpaceType, UnshareFlags, capabilities, move_into_link_name_space,
};
use tokio::net::TcpSocket;

use crate::BRIDGE;
use crate::daemon::interfaces::{index_of, mac_address, named, route_to, send, set_up};

/// The pod's end of the pair.
const INTERFACE: &str = "eth0";
/// How many addresses of a /24 are for pods. They follow that of the node.
const ADDRESSES_MAX: u32 = 253;

/// A network namespace. The kernel removes it when it has neither descriptors, processes nor sockets.
#[derive(Debug)]
pub struct Namespace(pub(crate) OwnedFd);

/// Whether this process may create network namespaces, and attach them to its own.
pub fn is_possible() -> bool {
    capabilities(None).is_ok_and(|own| own.effective.contains(CapabilitySet::NET_ADMIN))
        && Namespace::current().is_ok()
}

/// Creates the namespace of a pod on the bridge in `node`. `turn` counts the addresses that were tried: they are used in turn, so
/// that clients of a pod that has just ended do not reach the next one.
pub fn create(
    node: &Namespace,
    pod_cidr: Ipv4Net,
    mtu: u32,
    turn: &AtomicU32,
) -> Result<(Namespace, Ipv4Addr)> {
    let pod = Namespace::create().context("cannot create a network namespace")?;
    let address = node.enter(|| add_pair(&pod, pod_cidr, mtu, turn))??;
    pod.enter(|| configure(address, gateway(pod_cidr)))?
        .context("cannot configure the pod's interface")?;
    Ok((pod, address))
}

/// A socket in the network namespace of a pod, of the family of `address`. Refuses the namespace of this thread, in which a server
/// would take a client on loopback for its owner.
pub fn socket_in(pod: &OwnedFd, address: IpAddr) -> io::Result<TcpSocket> {
    if fstat(pod)?.st_ino == fstat(Namespace::current()?)?.st_ino {
        return Err(io::Error::other("the pod uses the node's network"));
    }
    Namespace(pod.try_clone()?).enter(|| match address {
        IpAddr::V4(_) => TcpSocket::new_v4(),
        IpAddr::V6(_) => TcpSocket::new_v6(),
    })?
}

impl Namespace {
    /// The namespace of this thread. Fails unless the thread could come back to it.
    pub fn current() -> io::Result<Self> {
        let own = Self::open("/proc/thread-self/ns/net")?;
        own.join().map(|()| own)
    }

    pub(crate) fn open(path: &str) -> io::Result<Self> {
        Ok(Self(open(path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?))
    }

    pub(crate) fn create() -> io::Result<Self> {
        let _back = Return(Self::current()?);
        bosun_linux::unshare(UnshareFlags::NEWNET)?;
        // Each new interface would announce a link-local address to all pods. An error means that the kernel has no IPv6.
        drop(set_sysctl("ipv6/conf/default/disable_ipv6", "1"));
        set_up("lo")?;
        Self::current()
    }

    /// Runs `work` in the namespace. A socket stays in the namespace in which it was created.
    pub(crate) fn enter<T>(&self, work: impl FnOnce() -> T) -> io::Result<T> {
        let _back = Return(Self::current()?);
        self.join().map(|()| work())
    }

    fn join(&self) -> io::Result<()> {
        Ok(move_into_link_name_space(
            self.as_fd(),
            Some(LinkNameSpaceType::Network),
        )?)
    }
}

impl AsFd for Namespace {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Moves the thread back when it is dropped.
struct Return(Namespace);

impl Drop for Return {
    fn drop(&mut self) {
        self.0
            .join()
            .expect("the thread has joined this namespace a moment ago");
    }
}

/// Writes a file below /proc/sys/net, for the namespace of this thread.
pub(crate) fn set_sysctl(name: &str, value: &str) -> io::Result<()> {
    let flags = OFlags::WRONLY | OFlags::CLOEXEC;
    let file = match open(format!("/proc/sys/net/{name}"), flags, Mode::empty()) {
        // As in a container. The new mount is attached nowhere.
        Err(rustix::io::Errno::ROFS) => {
            let proc = fsopen("proc", FsOpenFlags::FSOPEN_CLOEXEC)?;
            fsconfig_create(&proc)?;
            let proc = fsmount(&proc, FsMountFlags::FSMOUNT_CLOEXEC, MountAttrFlags::empty())?;
            openat(proc, format!("sys/net/{name}"), flags, Mode::empty())
        }
        opened => opened,
    };
    Ok(rustix::io::write(file?, value.as_bytes()).map(drop)?)
}

fn add_pair(pod: &Namespace, pod_cidr: Ipv4Net, mtu: u32, turn: &AtomicU32) -> Result<Ipv4Addr> {
    let bridge = index_of(BRIDGE).with_context(|| format!("cannot find the bridge {BRIDGE}"))?;
    for _ in 0..ADDRESSES_MAX {
        let number = 2 + turn.fetch_add(1, Ordering::Relaxed) % ADDRESSES_MAX;
        let address = Ipv4Addr::from(pod_cidr.network().to_bits() + number);
        let mut inner = named(INTERFACE, []);
        // The node's ARP cache stays right when another pod gets the address.
        inner.attributes.extend([
            mac_address(address),
            LinkAttribute::Mtu(mtu),
            LinkAttribute::NetNsFd(pod.0.as_raw_fd()),
        ]);
        let peer = LinkInfo::Data(InfoData::Veth(InfoVeth::Peer(inner)));
        let mut outer = named(
            &format!("vethbosun{number}"),
            [LinkInfo::Kind(InfoKind::Veth), peer],
        );
        (outer.header.flags, outer.header.change_mask) = (LinkFlags::Up, LinkFlags::Up);
        outer
            .attributes
            .extend([LinkAttribute::Mtu(mtu), LinkAttribute::Controller(bridge)]);
        match send(Message::NewLink(outer), NLM_F_CREATE | NLM_F_EXCL) {
            Ok(_) => return Ok(address),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => bail!("cannot create a veth pair: {error}; load the kernel module veth"),
        }
    }
    bail!("all {ADDRESSES_MAX} addresses of {pod_cidr} are in use")
}

/// The pod has no neighbour but the node. So packets between pods pass the node's rules, also in a kernel without br_netfilter.
fn configure(address: Ipv4Addr, node: Ipv4Addr) -> io::Result<()> {
    // As with Docker, every user may ping and listen on any port. A pod can do without that.
    drop(set_sysctl("ipv4/ip_unprivileged_port_start", "0"));
    drop(set_sysctl("ipv4/ping_group_range", "0 2147483647"));
    let index = set_up(INTERFACE)?;
    let mut own = AddressMessage::default();
    (own.header.family, own.header.index, own.header.prefix_len) = (AddressFamily::Inet, index, 32);
    own.attributes.push(AddressAttribute::Local(address.into()));
    send(Message::NewAddress(own), NLM_F_CREATE)?;
    let mut route = route_to(Ipv4Net::default(), index);
    (route.header.scope, route.header.flags) = (RouteScope::Universe, RouteFlags::Onlink);
    route
        .attributes
        .push(RouteAttribute::Gateway(RouteAddress::Inet(node)));
    send(Message::NewRoute(route), NLM_F_CREATE).map(drop)
}
