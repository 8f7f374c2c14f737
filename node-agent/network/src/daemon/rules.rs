//! Keeps the kernel's table equal to the one that follows from the view.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use bosun_proto::Kind;
use bosun_proto::network::{TCP, UDP, gateway};
use bosun_proto::node::NetworkWarning;

use super::closed_ports::LocalTarget;
use super::{Setup, conntrack, firewall};
use crate::endpoints::{api_key, port_number, port_of};
use crate::listeners::PodIp;
use crate::table::loader::{Loader, Refusal, Wanted};
use crate::table::services::{self, Frontend, LocalFacts};
use crate::table::{Layout, REMOVAL, host_ports, policies};
use crate::view::prefix_of;
use crate::{View, listeners};

/// What the kernel has. The default stands for a table of which nothing is known.
#[derive(Default)]
pub(super) struct Rules {
    loader: Loader,
    /// The names of the parts with policies.
    policy_parts: BTreeSet<String>,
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
        let has_shared_chains = match &self.facts {
            Some(facts) => facts.has_shared_chains,
            None => firewall::has_shared_chains()?,
        };
        let facts = local_facts(view, layout, setup, has_shared_chains);
        let mut keys = changed.clone();
        keys.extend(self.loader.due(now));
        if self.facts.as_ref() != Some(&facts) {
            keys.append(&mut view.keys());
        }
        let prefix = prefix_of(Kind::Service);
        let (of_services, others): (Vec<_>, Vec<_>) =
            keys.into_iter().partition(|key| key.starts_with(&prefix));
        let (mut parts, mut changed_frontends) = (Vec::new(), Vec::new());
        for key in of_services {
            let service = view.service(&key);
            let (frontends, warnings) = service
                .map(|service| services::frontends(service, &facts))
                .unwrap_or_default();
            parts.push(services::wanted(
                &key,
                service,
                services::part(&frontends, &facts),
            ));
            replace(&mut self.warnings, &key, warnings);
            changed_frontends.push((key, frontends));
        }
        if !others.is_empty() || changed.contains(&api_key()) {
            // First, because a transaction may have to be split.
            parts.splice(..0, self.policy_parts(view, layout, &facts));
            let mut frontends = host_ports::frontends(view, layout.pod_cidr);
            frontends.extend(host_ports::redirects(&facts));
            parts.push(host_ports::wanted(&frontends));
            changed_frontends.push((host_ports::NAME.to_owned(), frontends));
        }
        let (mut removed, mut current) = (Vec::new(), Vec::new());
        for (key, mut frontends) in changed_frontends {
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
        }
        let base = self.facts.replace(facts).is_none().then(|| layout.script());
        let loaded = self.loader.load(base.as_deref(), parts, now, &mut run_nft);
        loaded
            .inspect_err(|_| *self = Self::default())
            .context("cannot load Bosun's rules")?;
        let unanswered = self.removed_tcp_backends.forget_unanswered(now);
        if let Err(error) = conntrack::forget_stale_flows(&removed, &current).and(unanswered) {
            tracing::warn!(%error, "cannot delete conntrack entries; clients may stay with removed backends");
        }
        Ok(())
    }

    pub(super) fn warnings(&self) -> Vec<NetworkWarning> {
        let others = self.warnings.values().flatten().cloned();
        self.loader.warnings().chain(others).collect()
    }

    /// The ports of the node that lead to a host process at this address.
    pub(super) fn local_targets(&self, gateway: Ipv4Addr) -> Vec<LocalTarget> {
        let frontends = self
            .tcp_frontends
            .values()
            .chain(self.udp_frontends.values())
            .flatten();
        let targets = frontends
            .filter(|frontend| frontend.address.is_none() || frontend.is_balanced)
            .flat_map(|frontend| {
                let backends = frontend
                    .backends
                    .iter()
                    .filter(move |backend| *backend.ip() == gateway);
                backends.map(|backend| LocalTarget {
                    protocol: frontend.protocol,
                    port: frontend.port,
                    backend: *backend,
                })
            });
        targets.collect()
    }

    /// Names an object whose rules the kernel has refused, if there is one.
    pub(super) fn refusal(&self) -> Option<String> {
        let warning = self.loader.warnings().next()?;
        let kind = if warning.is_policy {
            "NetworkPolicy"
        } else {
            "Service"
        };
        Some(format!(
            "{kind} {}/{}: {}",
            warning.namespace, warning.name, warning.message
        ))
    }

    /// The parts with policies, and an empty one for each namespace whose last pod has left the node.
    fn policy_parts(&mut self, view: &View, layout: &Layout, facts: &LocalFacts) -> Vec<Wanted> {
        let (mut parts, warnings) = policies::parts(view, layout.pod_cidr, facts.api);
        replace(&mut self.warnings, "policies", warnings);
        let names = parts.iter().map(|part| part.name.clone()).collect();
        let before = std::mem::replace(&mut self.policy_parts, names);
        parts.extend(before.difference(&self.policy_parts).map(|name| Wanted {
            name: name.clone(),
            ..Wanted::default()
        }));
        parts
    }
}

/// No Service or policy is to blame for a refusal if another program has removed the table.
fn run_nft(script: &str) -> Result<Result<(), Refusal>> {
    let outcome = firewall::run_nft(script)?;
    ensure!(
        outcome.is_ok() || script.starts_with(REMOVAL) || firewall::has_table()?,
        "another program has removed the table"
    );
    Ok(outcome)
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

fn local_facts(view: &View, layout: &Layout, setup: &Setup, has_shared_chains: bool) -> LocalFacts {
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
    let host_ports = view.local_pods().flat_map(|pod| &pod.host_ports);
    let mut taken_ports: BTreeSet<_> = host_ports
        .filter_map(|port| Some((port.protocol, port_number(port.port)?)))
        .collect();
    let gateway = gateway(layout.pod_cidr);
    let backend_ports = backend_ports(view, gateway);
    let mut sockets: BTreeSet<(u32, SocketAddrV4)> = BTreeSet::new();
    for (protocol, path) in listeners::FILES {
        if node_ports
            .iter()
            .chain(backend_ports.keys())
            .any(|(wanted, _)| *wanted == protocol)
            && let Ok(file) = File::open(path)
        {
            let lines = BufReader::new(file).lines().map_while(Result::ok);
            sockets.extend(listeners::sockets(protocol, lines).map(|socket| (protocol, socket)));
        }
    }
    sockets.retain(|(_, socket)| !socket.ip().is_loopback());
    let redirects = backend_ports
        .into_iter()
        .filter_map(|((protocol, port), pod_ip)| {
            let mut target: SocketAddrV4 = view.peer(&setup.node)?.endpoint.parse().ok()?;
            target.set_port(port);
            listeners::needs_redirect(&sockets, protocol, target, gateway, pod_ip)
                .then_some(((protocol, SocketAddrV4::new(gateway, port)), target))
        });
    taken_ports.extend(
        sockets
            .iter()
            .map(|(protocol, socket)| (*protocol, socket.port())),
    );
    taken_ports.retain(|port| node_ports.contains(port));
    let paused = view.local_pods().filter(|pod| pod.paused);
    LocalFacts {
        node: setup.node.clone(),
        gateway: gateway.to_bits(),
        redirects: redirects.collect(),
        api: port_number(setup.api_port).map(|port| SocketAddrV4::new(gateway, port)),
        paused: paused
            .map(|pod| (pod.namespace.clone(), pod.name.clone()))
            .collect(),
        taken_ports,
        has_shared_chains,
    }
}

/// The protocols and ports of all backends at the gateway, each with the `podIP` of its pod.
fn backend_ports(view: &View, gateway: Ipv4Addr) -> BTreeMap<(u32, u16), PodIp> {
    let on_host_network = view
        .local_pods()
        .filter(|pod| pod.address.is_none() && !pod.paused);
    let on_host_network: BTreeSet<_> = on_host_network.map(|pod| (&pod.namespace, &pod.name)).collect();
    let mut found = BTreeMap::new();
    for service in view.services() {
        for backend in service
            .backends
            .iter()
            .filter(|backend| backend.address == gateway.to_bits())
        {
            let pod_ip = if on_host_network.contains(&(&service.namespace, &backend.pod)) {
                PodIp::Node
            } else {
                PodIp::Gateway
            };
            let ports = service.ports.iter().enumerate();
            found.extend(
                ports.filter_map(|(index, port)| Some(((port.protocol, port_of(backend, index)?), pod_ip))),
            );
        }
    }
    found
}
