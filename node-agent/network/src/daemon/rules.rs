//! Keeps the kernel's table equal to the one that follows from the view.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Instant;

use anyhow::Result;
use bosun_proto::Kind;
use bosun_proto::network::{TCP, UDP, gateway};
use bosun_proto::node::NetworkWarning;

use super::{Setup, conntrack, firewall};
use crate::View;
use crate::endpoints::port_number;
use crate::table::services::{self, Frontend, LocalFacts};
use crate::table::{Layout, Table, policies};
use crate::view::prefix_of;

/// What the kernel has. The default stands for a table of which nothing is known.
#[derive(Default)]
pub(super) struct Rules {
    table: Table,
    /// `None` until the table is written.
    facts: Option<LocalFacts>,
    /// By the key of the Service, for those that have any.
    udp_frontends: BTreeMap<String, Vec<Frontend>>,
    tcp_frontends: BTreeMap<String, Vec<Frontend>>,
    removed_tcp_backends: conntrack::RemovedTcpBackends,
    warnings: BTreeMap<String, Vec<NetworkWarning>>,
}

impl Rules {
    /// Applies the changes of these records. After a failure, the next call writes the whole table.
    pub(super) fn apply(
        &mut self,
        view: &View,
        layout: &Layout,
        setup: &Setup,
        changed: &BTreeSet<String>,
    ) -> Result<()> {
        let now = Instant::now();
        let facts = local_facts(view, layout, setup);
        let mut keys = changed.clone();
        if self.facts.as_ref() != Some(&facts) {
            keys.append(&mut view.keys());
        }
        let prefix = prefix_of(Kind::Service);
        let (of_services, others): (Vec<_>, Vec<_>) =
            keys.into_iter().partition(|key| key.starts_with(&prefix));
        let (mut parts, mut removed, mut current) = (Vec::new(), Vec::new(), Vec::new());
        for key in of_services {
            let service = view.service(&key);
            let (mut frontends, warnings) = service
                .map(|service| services::frontends(service, &facts))
                .unwrap_or_default();
            parts.push((
                key.clone(),
                services::part(&frontends, service.map_or(0, |service| service.affinity_seconds)),
            ));
            let tcp: Vec<_> = frontends
                .extract_if(.., |frontend| frontend.protocol == TCP)
                .collect();
            let old = replace(&mut self.tcp_frontends, &key, tcp.clone());
            self.removed_tcp_backends.note_change(&old, &tcp, now);
            frontends.retain(|frontend| frontend.protocol == UDP);
            let old = replace(&mut self.udp_frontends, &key, frontends.clone());
            if old != frontends {
                removed.extend(old);
                current.extend(frontends);
            }
            replace(&mut self.warnings, &key, warnings);
        }
        if !others.is_empty() {
            let (part, warnings) = policies::part(view, layout.pod_cidr);
            parts.push(("policies".to_owned(), part));
            replace(&mut self.warnings, "policies", warnings);
        }
        let base = self.facts.replace(facts).is_none().then(|| layout.script());
        let script = base.unwrap_or_default() + &self.table.update(parts);
        if !script.is_empty() {
            firewall::run_nft(&script).inspect_err(|_| *self = Self::default())?;
        }
        let unanswered = self.removed_tcp_backends.forget_unanswered(now);
        if let Err(error) = conntrack::forget_stale_flows(&removed, &current).and(unanswered) {
            tracing::warn!(%error, "cannot delete conntrack entries; clients may stay with removed backends");
        }
        Ok(())
    }

    pub(super) fn warnings(&self) -> Vec<NetworkWarning> {
        self.warnings.values().flatten().cloned().collect()
    }
}

/// Returns the old list. Stores no empty one.
fn replace<T>(lists: &mut BTreeMap<String, Vec<T>>, key: &str, list: Vec<T>) -> Vec<T> {
    let old = if list.is_empty() {
        lists.remove(key)
    } else {
        lists.insert(key.to_owned(), list)
    };
    old.unwrap_or_default()
}

fn local_facts(view: &View, layout: &Layout, setup: &Setup) -> LocalFacts {
    let mut node_ports = BTreeSet::new();
    for port in view.services().flat_map(|service| &service.ports) {
        let numbers = [port.node_port]
            .into_iter()
            .chain(port.load_balancer.then_some(port.port));
        node_ports.extend(
            numbers
                .filter_map(port_number)
                .map(|number| (port.protocol, number)),
        );
    }
    let mut taken_ports = BTreeSet::new();
    for (protocol, file) in [(TCP, "tcp"), (TCP, "tcp6"), (UDP, "udp"), (UDP, "udp6")] {
        if node_ports.iter().any(|(wanted, _)| *wanted == protocol) {
            let listening = listening_ports(protocol, file).map(|port| (protocol, port));
            taken_ports.extend(listening.filter(|port| node_ports.contains(port)));
        }
    }
    let paused = view.local_pods().filter(|pod| pod.paused);
    LocalFacts {
        node: setup.node.clone(),
        gateway: gateway(layout.pod_cidr).to_bits(),
        api: port_number(setup.api_port).map(|port| SocketAddrV4::new(gateway(layout.pod_cidr), port)),
        paused: paused
            .map(|pod| (pod.namespace.clone(), pod.name.clone()))
            .collect(),
        taken_ports,
    }
}

/// The ports in a file of /proc/net on which other machines reach a program. The files of TCP begin with the listeners.
fn listening_ports(protocol: u32, file: &str) -> impl Iterator<Item = u16> + use<> {
    const LISTEN: &str = "0A";
    let lines = File::open(format!("/proc/net/{file}"))
        .into_iter()
        .flat_map(|file| BufReader::new(file).lines());
    let sockets = lines.skip(1).map_while(Result::ok);
    let listeners =
        sockets.take_while(move |line| protocol != TCP || line.split_whitespace().nth(3) == Some(LISTEN));
    listeners.filter_map(|line| {
        let (address, port) = line.split_whitespace().nth(1)?.split_once(':')?;
        // Of IPv6 addresses, only the unspecified one and ::1 fit into 32 bits.
        let ipv4 = Ipv4Addr::from(u32::from_str_radix(address, 16).ok()?.to_ne_bytes());
        let is_reached = ipv4.is_unspecified() || (address.len() == 8 && !ipv4.is_loopback());
        u16::from_str_radix(port, 16).ok().filter(|_| is_reached)
    })
}
