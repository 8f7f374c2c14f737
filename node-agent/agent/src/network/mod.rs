//! The agent's side of the network (docs/design/network.md). It passes what the servers send on to the [`daemon`], or runs
//! [`relays`] instead; it holds pods back until their rules are in place; and it writes their [`NameFiles`].

mod builtin;
mod daemon;
mod name_files;
mod relays;
mod reports;

use std::collections::{BTreeMap, BTreeSet};
use std::mem::{replace, take};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_network::relays::{Addresses, Plan};
use bosun_network::{pod_namespace, private};
use bosun_proto::Resource;
use bosun_proto::core_v1::Node;
use bosun_proto::network::gateway;
use bosun_proto::node::{JoinRequest, NetworkChanges, NetworkPod};
use bosun_proto::pod_runtime::IMAGE_ADDRESSES;
use bosun_runtime::PodBridge;
use bosun_runtime::{ContainerSpec, address_for_pod};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use self::builtin::{AddressRequest, PrivateGateway};
use self::daemon::Daemon;
use self::name_files::NameFiles;
use self::relays::Relays;
use self::reports::Reports;
use crate::api_forwarder::ApiForwarder;
use crate::config::{Config, NetworkMode};
use crate::pod::images::uses_host_network;
use crate::pod::names::{NameFile, name_files};
use crate::pod::network::{
    Reach, choose_host_address, has_builtin_network, host_ports, port_mappings, private_address,
    process_ports,
};
use crate::pod::{ContainerRecord, NodeFacts, PodRecord};
use crate::reports::outbox::Outbox;
use crate::session::Sessions;
use crate::sync::Pods;

/// How often the agent asks the daemon how it is, tries ports again, and looks for changes of the node's own name files.
const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the built-in runtime can give pods networks of their own. Only a node in the network of pods can do without TUN.
pub(crate) fn can_have_pod_networks(config: &Config) -> bool {
    pod_namespace::is_possible()
        && (matches!(config.network, NetworkMode::Routed { .. }) || private::has_tun())
}

pub(crate) struct Network {
    /// The host for connections on behalf of pods.
    host: Host,
    api: Arc<ApiForwarder>,
    /// The error says why the node leaves the routes alone.
    daemon: Result<Daemon, String>,
    /// For a node with a daemon and the built-in runtime.
    address_request: Option<AddressRequest>,
    private_gateway: PrivateGateway,
    relays: Relays,
    /// Some pod may need relays to reach Services. Without such a pod, they would take ports of the machine in vain.
    has_relay_clients: bool,
    files: NameFiles,
    reports: Reports,
    bridge: watch::Sender<Option<PodBridge>>,
    /// The parts of a change that have arrived so far.
    incoming: NetworkChanges,
    pods: BTreeMap<Arc<str>, LocalPod>,
    /// Pods whose containers wait for the network.
    held: BTreeSet<Arc<str>>,
    /// Until the first full set, the previous daemon knows more about the node's pods than this agent.
    has_all_pods: bool,
    /// Keeps the previous daemon running until then.
    previous_daemon: JoinSet<()>,
    has_changes: bool,
    next_tick: Instant,
}

struct LocalPod {
    /// Its own address, and the address at which it reaches the node once that is known.
    address: Option<Ipv4Addr>,
    gateway: Option<IpAddr>,
    /// The daemon has to have answered this many requests before a container starts.
    requests: u64,
}

impl Network {
    /// Adds to the Node object what the other nodes need to reach this one.
    pub(crate) fn new(
        config: &Config,
        host: &Host,
        api: Arc<ApiForwarder>,
        facts: &mut NodeFacts,
        node: &mut Node,
        runtime_warning: Option<String>,
    ) -> Self {
        let daemon = match config.network {
            NetworkMode::Off => Err("the agent has --network off".to_owned()),
            NetworkMode::Relay => Err("the agent has --network relay".to_owned()),
            NetworkMode::Routed { port, mtu } => Daemon::new(host, config, facts, port, mtu),
        };
        if daemon.is_err() {
            daemon::stop_earlier(host, &config.data_directory);
        }
        if facts.has_pod_networks {
            node.status
                .get_or_insert_default()
                .declared_features
                .push(IMAGE_ADDRESSES.to_owned());
        }
        let mut previous_daemon = JoinSet::new();
        facts.reach = match &daemon {
            Ok(daemon) => {
                bosun_host::spawn_in(&mut previous_daemon, daemon.watch_previous());
                daemon.announce(node);
                Reach::Unused
            }
            Err(_) if config.network == NetworkMode::Off => Reach::Off,
            Err(_) => Reach::Relayed,
        };
        Self {
            host: host.clone(),
            api,
            daemon,
            address_request: None,
            private_gateway: PrivateGateway::default(),
            has_relay_clients: !facts.has_pod_networks,
            relays: Relays::new(host, &facts.volumes),
            files: NameFiles::new(host, facts.volumes.with_file_name("names")),
            reports: Reports::new(runtime_warning),
            bridge: watch::Sender::new(None),
            incoming: NetworkChanges::default(),
            pods: BTreeMap::new(),
            held: BTreeSet::new(),
            has_all_pods: false,
            previous_daemon,
            has_changes: false,
            next_tick: host.clock.instant(),
        }
    }

    /// Lets the first pod of the built-in runtime start the network of pods. Must be called before the first join.
    pub(crate) fn request_addresses_later(
        &mut self,
        node: &NodeFacts,
        directory: &Path,
        join: &watch::Sender<JoinRequest>,
        sessions: &Sessions,
    ) {
        self.address_request = (node.has_pod_networks && self.daemon.is_ok())
            .then(|| AddressRequest::new(&self.host, directory, join.clone(), sessions.clone()));
    }

    /// The node's bridge, while it is in the network.
    pub(crate) fn bridge(&self) -> watch::Receiver<Option<PodBridge>> {
        self.bridge.subscribe()
    }

    pub(crate) fn session_opened(&mut self) {
        self.incoming = NetworkChanges::default();
        self.reports.session_opened();
    }

    pub(crate) fn session_complete(&mut self) {
        self.previous_daemon.abort_all();
        (self.has_all_pods, self.has_changes) = (true, true);
    }

    pub(crate) fn receive(&mut self, node: &mut NodeFacts, mut part: NetworkChanges) {
        self.incoming.replace |= part.replace;
        self.incoming.records.append(&mut part.records);
        if !part.more {
            let changed = node.network.apply(take(&mut self.incoming));
            self.has_changes = true;
            self.private_gateway.follow(node);
            if let Ok(daemon) = &mut self.daemon {
                daemon.note(changed);
                node.reach = daemon.reach(&node.network);
            }
        }
    }

    /// Takes note of a pod before it is advanced. Returns whether its containers have to wait.
    pub(crate) fn holds(&mut self, node: &mut NodeFacts, record: &mut PodRecord) -> bool {
        if record.stopped {
            return false;
        }
        choose_host_address(record, node);
        if !self.pods.contains_key(&record.uid) && record.containers.iter().any(ContainerRecord::is_alive) {
            self.recover(node, record);
        }
        let needs_bridge = has_builtin_network(&record.pod, node);
        if needs_bridge && let Some(request) = &mut self.address_request {
            request.send();
        }
        if !(needs_bridge || self.has_relay_clients || record.is_undecided(node)) {
            self.has_relay_clients = true;
            self.has_changes |= node.network.settings().is_some();
        }
        let (address, paused) = (record.own_address(), record.is_paused());
        let local = (address.is_some() || paused).then(|| NetworkPod {
            paused,
            host_ports: host_ports(&record.pod),
            port_mappings: port_mappings(&record.pod, node),
            ..NetworkPod::new(&record.pod, address)
        });
        // The daemon knows a pod with `hostNetwork` by a record that has no address and is not paused.
        let local =
            local.or_else(|| uses_host_network(&record.pod).then(|| NetworkPod::new(&record.pod, None)));
        let is_new = self.set_record(node, &record.uid, local) || !self.pods.contains_key(&record.uid);
        if is_new {
            // A relay may have to give its port up first.
            self.has_changes |=
                node.reach == Reach::Relayed && process_ports(&record.pod, node).next().is_some();
            let requests = self.daemon.as_ref().map_or(0, Daemon::requests_needed);
            self.pods.insert(
                Arc::clone(&record.uid),
                LocalPod {
                    address,
                    gateway: None,
                    requests,
                },
            );
        }
        let has_policies = address.is_some()
            && node
                .network
                .policies_in(&record.pod.metadata().namespace)
                .next()
                .is_some();
        let waits = match (node.reach, &self.daemon) {
            (Reach::Starting, _) => true,
            (Reach::Routed(_), Ok(daemon)) => {
                !daemon.has_answered(self.pods[&record.uid].requests)
                    || (has_policies && !daemon.status().is_applied)
            }
            (Reach::Relayed, _) => self.has_changes,
            (Reach::Unused, _) => needs_bridge,
            (Reach::Off | Reach::Routed(_), _) => false,
        };
        if waits {
            self.held.insert(Arc::clone(&record.uid));
        }
        waits
    }

    /// Takes over a running pod from the previous agent.
    fn recover(&mut self, node: &NodeFacts, record: &mut PodRecord) {
        if let Some(address) = self.files.saved_address(&record.uid) {
            record.pod.status.get_or_insert_default().pod_ip = address.to_string();
        }
        if let Some(address) = private_address(&record.pod, node)
            && let Err(problem) = self.private_gateway.serve(address, node)
        {
            tracing::warn!(pod = %record.uid, problem, "a running pod reaches only its neighbours");
        }
    }

    /// Forgets a pod that has stopped. Another pod may get its address.
    pub(crate) fn forget(&mut self, node: &mut NodeFacts, uid: &str) {
        self.pods.remove(uid);
        self.set_record(node, uid, None);
    }

    /// Writes the name files of a container that is about to start, and adds their mounts. Also starts their name server, if
    /// that is the gateway.
    pub(crate) fn mount_name_files(
        &mut self,
        node: &NodeFacts,
        record: &PodRecord,
        spec: &mut ContainerSpec,
    ) -> Result<(), String> {
        if let Some(address) = private_address(&record.pod, node) {
            self.private_gateway.serve(address, node)?;
        }
        if let Some(address) = record
            .own_address()
            .filter(|_| node.reach.bridge().is_some() || node.has_pod_networks)
        {
            let saved = self.files.save_address(&record.uid, address);
            saved.map_err(|error| format!("the address of the pod cannot be saved: {error}"))?;
        }
        let files = self.files_of(node, record);
        files
            .into_iter()
            .try_for_each(|file| self.files.mount(file, node, self.relays.plan(), spec))
    }

    /// Waits until [`settle`](Self::settle) has work. May be cancelled.
    pub(crate) async fn next(&mut self, node: &NodeFacts) {
        let is_idle = node.network.settings().is_none() && self.files.is_empty();
        tokio::select! {
            Some(()) = async { self.daemon.as_mut().ok()?.next_answer().await } => self.has_changes = true,
            () = sleep_until(self.next_tick), if !is_idle => {}
            else => std::future::pending().await,
        }
    }

    /// Carries out what this turn of the main loop has changed, without waiting for another process. Returns the pods to advance.
    pub(crate) async fn settle(
        &mut self,
        node: &mut NodeFacts,
        pods: &Pods,
        outbox: &Outbox,
    ) -> BTreeSet<Arc<str>> {
        let now = self.host.clock.instant();
        let is_tick = now >= self.next_tick;
        if is_tick {
            self.next_tick = now + TICK_INTERVAL;
        }
        if !self.has_all_pods || !(take(&mut self.has_changes) || is_tick) {
            return BTreeSet::new();
        }
        if let Ok(daemon) = &mut self.daemon {
            if is_tick {
                daemon.tick();
            }
            daemon.send(&node.network);
            node.reach = daemon.reach(&node.network);
            self.bridge
                .send_if_modified(|bridge| replace(bridge, node.reach.bridge()) != *bridge);
            if let Some(bridge) = node.reach.bridge().filter(|_| daemon.status().is_applied) {
                self.api.listen_at(gateway(bridge.pod_cidr).into()).await;
            }
        }
        let gateway = self.find_gateways().await;
        let plan = self.plan(node, gateway.filter(|_| node.has_images));
        let running = || pods.records.values().filter(|record| !record.stopped);
        let pod_ports = running().flat_map(|record| process_ports(&record.pod, node));
        self.relays.follow(plan, &pod_ports.collect()).await;
        let files = running()
            .filter(|record| record.has_begun())
            .flat_map(|record| self.files_of(node, record))
            .collect();
        let owners = running()
            .flat_map(|record| [&*record.uid, &record.pod.metadata().namespace])
            .collect();
        self.files.refresh(files, &owners, node, self.relays.plan());
        self.reports
            .update(outbox, node, self.daemon.as_ref(), self.relays.plan(), running());
        self.reports
            .update_pods(outbox, self.relays.plan(), running(), self.host.clock.wall());
        take(&mut self.held)
    }

    /// `gateway` is where the pods of an engine reach the node.
    fn plan(&self, node: &NodeFacts, gateway: Option<IpAddr>) -> Plan {
        let Ok(address) = node.address.parse() else {
            return Plan::default();
        };
        let addresses = Addresses {
            node: address,
            gateway,
            offset: self.relays.offset,
        };
        let mut plan = match node.reach {
            Reach::Relayed if self.has_relay_clients => Plan::new(&node.network, &node.name, addresses),
            Reach::Relayed => Plan::for_external_traffic(&node.network, &node.name, address),
            Reach::Off | Reach::Unused | Reach::Starting | Reach::Routed(_) => Plan::default(),
        };
        plan.add_host_ports(
            &node.network,
            address,
            node.reach.bridge().map(|bridge| bridge.pod_cidr),
        );
        plan
    }

    /// Takes the node out of the network, after its pods have stopped.
    pub(crate) async fn stop(&mut self) {
        self.previous_daemon.abort_all();
        if let Ok(daemon) = &mut self.daemon {
            daemon.stop().await;
        }
    }

    /// Returns whether the record has changed.
    fn set_record(&mut self, node: &mut NodeFacts, uid: &str, pod: Option<NetworkPod>) -> bool {
        let Some(key) = node.network.set_local_pod(uid, pod) else {
            return false;
        };
        if let Ok(daemon) = &mut self.daemon {
            daemon.note([key].into());
        }
        self.has_changes = true;
        true
    }

    /// Returns one of the gateways, if a pod has a network of its own.
    async fn find_gateways(&mut self) -> Option<IpAddr> {
        for pod in self.pods.values_mut() {
            if let (Some(address), None) = (pod.address, pod.gateway) {
                pod.gateway = address_for_pod(&*self.host.network, &address.to_string()).await;
            }
        }
        self.pods.values().find_map(|pod| pod.gateway)
    }

    fn files_of(&self, node: &NodeFacts, record: &PodRecord) -> Vec<NameFile> {
        name_files(
            record,
            node,
            self.pods.get(&record.uid).and_then(|pod| pod.gateway),
        )
    }
}
