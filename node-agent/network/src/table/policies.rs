//! The part of the table that enforces NetworkPolicies for the pods of this node.
//!
//! Each isolated pod has a chain for each direction. A rule that allows a connection returns, and the last rule drops.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use bosun_proto::Resource;
use bosun_proto::meta_v1;
use bosun_proto::network::{Ipv4Net, protocol_number};
use bosun_proto::networking_v1::{IpBlock, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort};
use bosun_proto::node::{NetworkPod, NetworkWarning};
use bosun_proto::selector::LabelSelector;

use super::{Item, Part};
use crate::View;

/// The most peers times ports for one pod and direction. More would keep the node from following changes.
const RULES_MAX: usize = 1_000;

#[derive(Clone, Copy)]
enum Direction {
    Ingress,
    Egress,
}

/// One ingress or egress rule. An empty list allows everything.
struct Rule<'a> {
    namespace: &'a str,
    policy: &'a str,
    peers: &'a [NetworkPolicyPeer],
    ports: &'a [NetworkPolicyPort],
}

/// Whether a policy applies to a pod of its namespace that has these labels.
pub fn selects(policy: &NetworkPolicy, labels: &BTreeMap<String, String>) -> bool {
    matcher(policy.spec.as_ref().and_then(|spec| spec.pod_selector.as_ref()))(labels)
}

/// The part for all policies, and a warning for each rule that is left out.
pub(crate) fn part(view: &View, pod_cidr: Ipv4Net) -> (Part, Vec<NetworkWarning>) {
    let mut builder = Builder {
        view,
        pod_cidr,
        part: Part::new(),
        warnings: Vec::new(),
        peer_sets: Vec::new(),
    };
    for pod in view.local_pods() {
        if let Some(address) = address_of(pod).filter(|address| pod_cidr.contains(address)) {
            builder.add_chain(pod, address, Direction::Ingress);
            builder.add_chain(pod, address, Direction::Egress);
        }
    }
    (builder.part, builder.warnings)
}

struct Builder<'a> {
    view: &'a View,
    pod_cidr: Ipv4Net,
    part: Part,
    warnings: Vec<NetworkWarning>,
    /// The peers that have a set already, with the namespace of their policy. The index names the set.
    peer_sets: Vec<(&'a str, &'a NetworkPolicyPeer)>,
}

impl<'a> Builder<'a> {
    fn add_chain(&mut self, pod: &NetworkPod, address: Ipv4Addr, direction: Direction) {
        let policies = self
            .view
            .policies_in(&pod.namespace)
            .filter(|policy| selects(policy, &pod.labels));
        let isolating: Vec<_> = policies
            .filter_map(|policy| rules_of(policy, direction))
            .collect();
        if isolating.is_empty() {
            return;
        }
        let (map, peer_address) = match direction {
            Direction::Ingress => ("to-pods", "ip saddr"),
            Direction::Egress => ("from-pods", "ip daddr"),
        };
        let mut lines = Vec::new();
        for rule in isolating.into_iter().flatten() {
            if lines.len() + rule.peers.len().max(1) * rule.ports.len().max(1) > RULES_MAX {
                self.warnings.push(NetworkWarning {
                    is_policy: true,
                    namespace: rule.namespace.to_owned(),
                    name: rule.policy.to_owned(),
                    message: format!("a pod has over {RULES_MAX} pairs of peer and port, so its later rules allow nothing; join some"),
                });
                break;
            }
            let ports = matches_or_all(rule.ports, |port| self.port_match(port, pod, direction));
            for peer in matches_or_all(rule.peers, |peer| {
                self.peer_match(rule.namespace, peer, peer_address)
            }) {
                lines.extend(ports.iter().map(|port| format!("{peer} {port} return")));
            }
        }
        lines.push("drop".to_owned());
        let chain = format!("{map}-{address}");
        self.part
            .insert(Item::element(map, address.to_string()), format!(": jump {chain}"));
        self.part.insert(Item::Chain(chain), lines.join("\n"));
    }

    /// `None` if no packet can match.
    fn peer_match(&mut self, namespace: &'a str, peer: &'a NetworkPolicyPeer, field: &str) -> Option<String> {
        if let Some(block) = &peer.ip_block {
            return block_match(block, field);
        }
        let known = self
            .peer_sets
            .iter()
            .position(|known| *known == (namespace, peer));
        let set = format!("peers-{}", known.unwrap_or(self.peer_sets.len()));
        if known.is_none() {
            self.peer_sets.push((namespace, peer));
            self.part
                .insert(Item::Set(set.clone()), "type ipv4_addr".to_owned());
            let namespaces = match &peer.namespace_selector {
                None => vec![namespace],
                selector => self.namespaces(selector.as_ref()),
            };
            let is_selected = matcher(peer.pod_selector.as_ref());
            let pods = self
                .pods(&namespaces)
                .into_iter()
                .filter(|pod| is_selected(&pod.labels));
            for address in pods.filter_map(address_of) {
                self.part
                    .insert(Item::element(&set, address.to_string()), String::new());
            }
        }
        Some(format!("{field} @{set}"))
    }

    /// `None` if no packet can match. A name stands for a port of the pod that gets the connection.
    fn port_match(&self, port: &NetworkPolicyPort, pod: &NetworkPod, direction: Direction) -> Option<String> {
        let protocol = protocol_number(port.protocol.as_deref().unwrap_or_default());
        let Some(wanted) = &port.port else {
            return Some(format!("meta l4proto {protocol}"));
        };
        if wanted.str_val.is_empty() {
            let first = u16::try_from(wanted.int_val).ok()?;
            let last = port.end_port.map_or(Ok(first), u16::try_from).ok()?;
            return Some(format!(
                "meta l4proto {protocol} th dport >= {first} th dport <= {last}"
            ));
        }
        let receivers = match direction {
            Direction::Ingress => vec![pod],
            Direction::Egress => self.pods(&self.namespaces(None)),
        };
        let targets = receivers.into_iter().filter_map(|pod| {
            let named = pod
                .ports
                .iter()
                .find(|port| port.name == wanted.str_val && port.protocol == protocol)?;
            Some(format!(
                "{} . {}",
                address_of(pod)?,
                u16::try_from(named.port).ok()?
            ))
        });
        let targets = Vec::from_iter(targets.collect::<BTreeSet<_>>()).join(", ");
        (!targets.is_empty()).then(|| format!("meta l4proto {protocol} ip daddr . th dport {{ {targets} }}"))
    }

    fn namespaces(&self, selector: Option<&meta_v1::LabelSelector>) -> Vec<&'a str> {
        let is_selected = matcher(selector);
        let selected = self
            .view
            .namespaces()
            .filter(|namespace| is_selected(&namespace.labels));
        selected.map(|namespace| namespace.name.as_str()).collect()
    }

    /// The agent knows sooner than the servers which pod has an address of this node.
    fn pods(&self, namespaces: &[&str]) -> Vec<&'a NetworkPod> {
        let reported = namespaces
            .iter()
            .flat_map(|namespace| self.view.pods_in(namespace));
        let remote =
            reported.filter(|pod| address_of(pod).is_some_and(|address| !self.pod_cidr.contains(&address)));
        let local = self
            .view
            .local_pods()
            .filter(|pod| namespaces.contains(&pod.namespace.as_str()));
        remote.chain(local).collect()
    }
}

/// `None` if the policy does not isolate its pods in this direction.
fn rules_of<'a>(policy: &'a NetworkPolicy, direction: Direction) -> Option<Vec<Rule<'a>>> {
    let (spec, namespace) = (policy.spec.as_ref()?, policy.metadata().namespace.as_str());
    let rule = |peers: &'a [NetworkPolicyPeer], ports: &'a [NetworkPolicyPort]| Rule {
        namespace,
        policy: &policy.metadata().name,
        peers,
        ports,
    };
    let (policy_type, rules) = match direction {
        Direction::Ingress => (
            "Ingress",
            spec.ingress
                .iter()
                .map(|one| rule(&one.from, &one.ports))
                .collect(),
        ),
        Direction::Egress => (
            "Egress",
            spec.egress.iter().map(|one| rule(&one.to, &one.ports)).collect(),
        ),
    };
    spec.policy_types
        .iter()
        .any(|stated| stated == policy_type)
        .then_some(rules)
}

/// The match for each entry of a list. An empty list has one match, which is true for every packet.
fn matches_or_all<'a, T>(list: &'a [T], to_match: impl FnMut(&'a T) -> Option<String>) -> Vec<String> {
    if list.is_empty() {
        return vec![String::new()];
    }
    list.iter().filter_map(to_match).collect()
}

fn block_match(block: &IpBlock, field: &str) -> Option<String> {
    let compare = |operator, range: &String| {
        Some(format!(
            "{field} {operator} {} ",
            range.parse::<Ipv4Net>().ok()?.trunc()
        ))
    };
    let exceptions = block.except.iter().map(|range| compare("!=", range));
    [compare("==", &block.cidr)]
        .into_iter()
        .chain(exceptions)
        .collect()
}

/// An absent selector matches everything.
fn matcher(selector: Option<&meta_v1::LabelSelector>) -> impl Fn(&BTreeMap<String, String>) -> bool + use<> {
    let selector = selector.map_or_else(|| Ok(LabelSelector::default()), LabelSelector::try_from);
    move |labels| selector.as_ref().is_ok_and(|selector| selector.matches(labels))
}

fn address_of(pod: &NetworkPod) -> Option<Ipv4Addr> {
    pod.address.map(Ipv4Addr::from)
}
