//! The network daemon: a process that makes the kernel agree with the view, and serves names and the tunnel.
//!
//! The agent starts the daemon and sends it [`Request`]s on standard input. When the agent ends, the daemon goes on with what it
//! knows. The next agent starts a new daemon, which ends the old one. So both sides are always the same program.

#![expect(
    clippy::disallowed_methods,
    reason = "the daemon is an edge: its whole job is the real kernel, and no simulation runs it"
)]

mod closed_ports;
mod conntrack;
mod firewall;
mod forwarding;
pub(crate) mod interfaces;
mod kernel_tunnel;
pub(crate) mod locks;
mod messages;
pub(crate) mod name_server;
mod netlink;
mod probes;
mod response_cache;
mod rules;
mod saved_records;
mod tunnel;
mod upstream;
mod user_tunnel;

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use bosun_proto::network::{Ipv4Net, Ranges, gateway};
use parking_lot::RwLock;
use prost::Message;

pub use self::firewall::check_nftables;
use self::forwarding::Forwarding;
pub use self::interfaces::check_overlap;
pub use self::locks::{Lock, claim_network};
pub use self::messages::{Check, Request, SIGN_OF_LIFE, Setup, Status, frame};
use self::name_server::NameServer;
use self::probes::{Probes, TunnelWatch};
use self::rules::Rules;
use self::saved_records::SavedRecords;
pub use self::saved_records::records_of_dead_daemon;
use self::tunnel::Tunnel;
pub use self::tunnel::public_key;
use crate::table::Layout;
use crate::view::LOCAL;
use crate::{BRIDGE, DNS_PORT, TUNNEL, View};

/// How often the daemon looks for what another program has removed, and repeats what has failed.
const REPAIR_INTERVAL: Duration = Duration::from_secs(3);
/// How often the daemon shows the agent that it runs, also while it loads many rules.
const SIGN_OF_LIFE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the daemon on this thread, within a runtime of tokio. Returns only if the agent ends before the network is set up.
pub fn run() -> Result<()> {
    // Signals from the agent's terminal are not for the daemon.
    rustix::process::setsid().context("only an agent can start the network daemon")?;
    let (sender, requests) = mpsc::sync_channel(1);
    std::thread::spawn(move || while read_request().is_ok_and(|request| sender.send(request).is_ok()) {});
    std::thread::spawn(|| {
        while tell_agent(&SIGN_OF_LIFE.to_be_bytes()).is_ok() {
            std::thread::sleep(SIGN_OF_LIFE_INTERVAL);
        }
    });
    let (mut daemon, mut saved) = (Daemon::default(), SavedRecords::default());
    loop {
        match requests.recv_timeout(REPAIR_INTERVAL) {
            Ok(request) => {
                daemon.setup = request.setup.unwrap_or_default();
                let changed = daemon.view.write().apply(request.changes.unwrap_or_default());
                daemon.reconcile(&changed);
                if daemon.lock.is_some() {
                    saved.save(&daemon.view.read(), &changed);
                }
                // An error means that the agent has ended.
                drop(tell_agent(&frame(&daemon.status)));
                continue;
            }
            Err(mpsc::RecvTimeoutError::Timeout) => {}
            // Without the lock, no later daemon would end this one.
            Err(mpsc::RecvTimeoutError::Disconnected) if daemon.lock.is_none() => return Ok(()),
            Err(mpsc::RecvTimeoutError::Disconnected) => std::thread::sleep(REPAIR_INTERVAL),
        }
        daemon.reconcile(&BTreeSet::new());
    }
}

fn tell_agent(bytes: &[u8]) -> io::Result<()> {
    let mut agent = io::stdout().lock();
    agent.write_all(bytes)?;
    agent.flush()
}

fn read_request() -> io::Result<Request> {
    let (mut agent, mut length) = (io::stdin().lock(), [0; 4]);
    agent.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    agent.read_exact(&mut bytes)?;
    Ok(Request::decode(&*bytes)?)
}

/// The MTU of pods, if a daemon has set the network up and it is still there.
pub fn present_mtu() -> Option<u32> {
    interfaces::mtu_of(&interfaces::find(TUNNEL).ok()??).filter(|_| firewall::has_table().unwrap_or(false))
}

/// Ends the daemon of this network namespace, if one was started, and undoes its rules, its tunnel and its forwarding. The
/// bridge stays, because an engine may know it.
pub fn stop() -> Result<()> {
    if locks::has_had_daemon()? {
        let lock = locks::replace_daemon()?;
        saved_records::remove();
        firewall::remove()?;
        interfaces::remove(TUNNEL)?;
        forwarding::undo()?;
        lock.remove()?;
    }
    Ok(())
}

/// Like [`stop`], and also removes the bridge. The lock from [`claim_network`] proves that no agent has the network.
pub fn remove(_claim: &Lock) -> Result<()> {
    drop(locks::replace_daemon()?);
    stop()?;
    interfaces::remove(BRIDGE)
}

#[derive(Default)]
struct Daemon {
    setup: Setup,
    view: Arc<RwLock<View>>,
    status: Status,
    repaired_at: Option<Instant>,
    /// `None` until the interfaces are set up.
    layout: Option<Layout>,
    /// The interfaces of pods, which lose their bridge if another program deletes it.
    bridge_ports: Vec<u32>,
    lock: Option<Lock>,
    name_server: Option<NameServer>,
    tunnel: Option<Tunnel>,
    rules: Rules,
    forwarding: Forwarding,
    probes: Probes,
    tunnel_watch: TunnelWatch,
    /// Why the last repair has failed.
    repair_problem: Option<String>,
}

impl Daemon {
    /// `changed` has the keys of the records that have changed since the last call.
    fn reconcile(&mut self, changed: &BTreeSet<String>) {
        let shared = Arc::clone(&self.view);
        let view = shared.read();
        let is_due = self
            .repaired_at
            .is_none_or(|time| time.elapsed() >= REPAIR_INTERVAL);
        if is_due {
            self.repair_problem = self.repair(&view).err().map(|error| format!("{error:#}"));
            self.repaired_at = Some(Instant::now());
        }
        // A failed repair must not keep a removed node or backend in place.
        let applied = if is_due || !changed.is_empty() || !self.status.is_applied {
            self.apply(&view, changed)
        } else {
            Ok(())
        };
        self.status.is_applied = applied.is_ok();
        let problem = self
            .repair_problem
            .clone()
            .or(applied.err().map(|error| format!("{error:#}")))
            .or_else(|| self.rules.refusal());
        if problem != self.status.problem {
            tracing::warn!(problem, "the state of the network has changed");
        }
        self.status.problem = problem;
        self.status.warnings = self.rules.warnings();
        if self.layout.is_some() {
            self.status.check = self.probes.follow(&view, &self.setup.node, self.status.mtu);
            self.status.is_cut_off = self.tunnel_watch.is_cut_off(&view, &self.setup.node);
        }
    }

    fn apply(&mut self, view: &View, changed: &BTreeSet<String>) -> Result<()> {
        let layout = self.layout.as_ref().context("the interfaces are not set up")?;
        let rules = self.rules.apply(view, layout, &self.setup, changed);
        self.tunnel
            .as_mut()
            .context("there is no tunnel")?
            .set_peers(view, &self.setup.node)?;
        if changed.iter().any(|key| key.starts_with(LOCAL)) {
            self.bridge_ports = interfaces::set_up_ports()?;
        }
        rules
    }

    /// Creates whatever is missing. Changes nothing on a machine whose own addresses overlap the ranges.
    fn repair(&mut self, view: &View) -> Result<()> {
        let (ranges, pod_cidr, endpoint) =
            own_place(view, &self.setup.node).context("the node has no spec.podCIDR")?;
        let is_in_place = self
            .layout
            .as_ref()
            .map_or_else(|| present_mtu().is_some(), |layout| layout.ranges == ranges);
        if !is_in_place {
            check_overlap(ranges, &self.setup.servers, self.setup.allows_wider_routes)?;
            check_nftables()?;
        }
        let uplinks = interfaces::uplinks(endpoint.ip())?;
        let mtu = self
            .setup
            .mtu
            .unwrap_or(uplinks.mtu.saturating_sub(tunnel::OVERHEAD_BYTES));
        let had_bridge = interfaces::find(BRIDGE)?.is_some();
        interfaces::set_up_bridge(pod_cidr, mtu)?;
        if !had_bridge {
            interfaces::attach_to_bridge(&self.bridge_ports)?;
        }
        // Another program may load br_netfilter at any time.
        if self.setup.has_engine || interfaces::has_bridge_filter() {
            interfaces::filter_bridge()?;
        }
        if self
            .name_server
            .as_ref()
            .is_none_or(|server| server.address != gateway(pod_cidr))
        {
            let address = SocketAddrV4::new(gateway(pod_cidr), DNS_PORT);
            self.name_server = Some(NameServer::start(address, Arc::clone(&self.view))?);
        }
        // Only now, so that names resolve without a gap.
        if self.lock.is_none() {
            self.lock = Some(locks::replace_daemon()?);
        }
        self.forwarding.repair(&uplinks.names)?;
        if self.tunnel.is_none() || interfaces::find(TUNNEL)?.is_none() {
            self.tunnel = None;
            let mut tunnel = Tunnel::open(&self.setup)?;
            tunnel.set_peers(view, &self.setup.node)?;
            tunnel.description().clone_into(&mut self.status.tunnel);
            self.tunnel = Some(tunnel);
        }
        interfaces::route_into_tunnel(ranges, pod_cidr, mtu)?;
        self.status.mtu = mtu;
        let layout = Some(Layout {
            ranges,
            pod_cidr,
            uplinks: uplinks.names,
        });
        if layout != self.layout || !firewall::has_table()? {
            self.rules = Rules::default();
        }
        self.layout = layout;
        firewall::pass_other_rules()?;
        // A route that comes later is only reported, because pods depend on the network by now.
        check_overlap(ranges, &[], self.setup.allows_wider_routes)?;
        self.check_firewall(pod_cidr)
    }

    fn check_firewall(&self, pod_cidr: Ipv4Net) -> Result<()> {
        let targets = self.rules.local_targets(gateway(pod_cidr));
        if !targets.is_empty()
            && let Some(missing) = closed_ports::missing_rule(&firewall::other_rules(), &targets)
        {
            bail!(missing);
        }
        Ok(())
    }
}

fn own_place(view: &View, node: &str) -> Option<(Ranges, Ipv4Net, SocketAddr)> {
    Some((
        view.ranges()?,
        view.pod_cidr(node)?,
        view.peer(node)?.endpoint.parse().ok()?,
    ))
}
