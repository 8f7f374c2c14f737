//! The parts of the table that enforce NetworkPolicies for the pods of this node, one for each namespace.
//!
//! Each isolated pod has a chain for each direction, which pods with equal rules share. A rule that allows a connection returns,
//! and the last rule drops.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};

use bosun_proto::network::{Ipv4Net, protocol_number, record_key};
use bosun_proto::networking_v1::{IpBlock, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort};
use bosun_proto::node::{NetworkPod, NetworkWarning};
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Kind, Resource, meta_v1};
use prost::Message;

use super::loader::Wanted;
use super::{Item, Part, RANGES_MAX, add_ranges, api_egress, name_by_content};
use crate::View;
use crate::endpoints::api_key;

/// The most peers times ports for one pod and direction. More would keep the node from following changes.
const RULES_MAX: usize = 1_000;
/// The most rules in the different chains of one namespace, for the same reason.
const NAMESPACE_RULES_MAX: usize = 20_000;

#[derive(Clone, Copy)]
enum Direction {
    Ingress,
    Egress,
}

/// One ingress or egress rule. An empty list allows everything.
struct Rule<'a> {
    policy: &'a str,
    peers: &'a [NetworkPolicyPeer],
    ports: &'a [NetworkPolicyPort],
}

/// Whether a policy applies to a pod of its namespace that has these labels.
pub fn selects(policy: &NetworkPolicy, labels: &BTreeMap<String, String>) -> bool {
    matcher(policy.spec.as_ref().and_then(|spec| spec.pod_selector.as_ref()))(labels)
}

/// The part for each namespace with a pod on this node, and a warning for each rule that is left out. The pods of a refused part
/// are closed. `api_proxy` is where the agent forwards to the API.
pub(crate) fn parts(
    view: &View,
    pod_cidr: Ipv4Net,
    api_proxy: Option<SocketAddrV4>,
) -> (Vec<Wanted>, Vec<NetworkWarning>) {
    let mut builders = BTreeMap::new();
    for pod in view.local_pods() {
        if let Some(address) = address_of(pod).filter(|address| pod_cidr.contains(address)) {
            let new = || Builder::new(view, pod_cidr, api_proxy, &pod.namespace);
            let builder = builders.entry(&pod.namespace).or_insert_with(new);
            builder.add_chain(pod, address, Direction::Ingress);
            builder.add_chain(pod, address, Direction::Egress);
        }
    }
    let (parts, warnings): (_, Vec<_>) = builders.into_values().map(Builder::finish).unzip();
    (parts, warnings.concat())
}

/// Builds the part of one namespace.
struct Builder<'a> {
    view: &'a View,
    pod_cidr: Ipv4Net,
    api_proxy: Option<SocketAddrV4>,
    namespace: &'a str,
    part: Part,
    /// Drops all that the part would filter.
    closed: Part,
    /// The policies that select a pod.
    policies: BTreeSet<&'a str>,
    /// The policy and the message of each warning.
    warnings: BTreeSet<(&'a str, String)>,
    /// The match for each encoded ipBlock, but for its field.
    blocks: BTreeMap<Vec<u8>, Option<(Ipv4Net, Option<String>)>>,
    /// How many rules and ranges the part has.
    rules: usize,
    ranges: usize,
}

impl<'a> Builder<'a> {
    fn new(view: &'a View, pod_cidr: Ipv4Net, api_proxy: Option<SocketAddrV4>, namespace: &'a str) -> Self {
        Self {
            view,
            pod_cidr,
            api_proxy,
            namespace,
            part: Part::new(),
            closed: Part::new(),
            policies: BTreeSet::new(),
            warnings: BTreeSet::new(),
            blocks: BTreeMap::new(),
            rules: 0,
            ranges: 0,
        }
    }

    fn finish(self) -> (Wanted, Vec<NetworkWarning>) {
        let namespace = self.namespace;
        let warning = |(policy, message): (&str, String)| NetworkWarning {
            is_policy: true,
            namespace: namespace.to_owned(),
            name: policy.to_owned(),
            message,
        };
        let closed = |policy| warning((policy, "the policies of the namespace allow nothing".to_owned()));
        let wanted = Wanted {
            name: record_key(Kind::NetworkPolicy, namespace, ""),
            part: self.part,
            fallback: self.closed,
            warnings: self.policies.into_iter().map(closed).collect(),
        };
        (wanted, self.warnings.into_iter().map(warning).collect())
    }

    fn add_chain(&mut self, pod: &NetworkPod, address: Ipv4Addr, direction: Direction) {
        let policies = self.view.policies_in(self.namespace);
        let (names, rules): (Vec<_>, Vec<_>) = policies
            .filter(|policy| selects(policy, &pod.labels))
            .filter_map(|policy| Some((policy.metadata().name.as_str(), rules_of(policy, direction)?)))
            .unzip();
        let Some(first) = names.first().copied() else {
            return;
        };
        self.policies.extend(names);
        let (map, peer_address) = match direction {
            Direction::Ingress => ("to-pods", "ip saddr"),
            Direction::Egress => ("from-pods", "ip daddr"),
        };
        let api_line = match direction {
            Direction::Ingress => None,
            Direction::Egress => rules.iter().flatten().find_map(|rule| self.api_line(rule)),
        };
        let mut lines = Vec::new();
        for rule in rules.into_iter().flatten() {
            if lines.len() + rule.peers.len().max(1) * rule.ports.len().max(1) > RULES_MAX {
                let message = format!(
                    "a pod has over {RULES_MAX} pairs of peer and port, so its later rules allow nothing; join some"
                );
                self.warnings.insert((rule.policy, message));
                break;
            }
            let ports = matches_or_all(rule.ports, |port| self.port_match(port, pod, direction));
            for peer in matches_or_all(rule.peers, |peer| {
                self.peer_match(rule.policy, peer, peer_address)
            }) {
                lines.extend(ports.iter().map(|port| format!("{peer} {port} return")));
            }
        }
        lines.extend(api_line);
        let element = Item::element(map, address.to_string());
        self.closed.insert(element.clone(), ": drop".to_owned());
        let verdict = self.add_rules(first, lines);
        self.part.insert(element, format!(": {verdict}"));
    }

    /// The line that allows the node's API proxy, if this egress rule allows the API.
    fn api_line(&self, rule: &Rule<'_>) -> Option<String> {
        let proxy = self.api_proxy?;
        api_egress::covers(self.view.service(&api_key())?, rule.peers, rule.ports)
            .then(|| format!("ip daddr {} tcp dport {} return", proxy.ip(), proxy.port()))
    }

    /// Returns the verdict that leads to a chain with these rules.
    fn add_rules(&mut self, policy: &'a str, mut lines: Vec<String>) -> String {
        lines.push("drop".to_owned());
        let rules = lines.join("\n");
        let name = name_by_content("policy", rules.as_bytes());
        if let Entry::Vacant(entry) = self.part.entry(Item::Chain(name.clone())) {
            if self.rules + lines.len() > NAMESPACE_RULES_MAX {
                let message = format!(
                    "the pods of the namespace need over {NAMESPACE_RULES_MAX} rules, so some allow nothing; join some"
                );
                self.warnings.insert((policy, message));
                return "drop".to_owned();
            }
            self.rules += lines.len();
            entry.insert(rules);
        }
        format!("jump {name}")
    }

    /// `None` if no packet can match.
    fn peer_match(&mut self, policy: &'a str, peer: &NetworkPolicyPeer, field: &str) -> Option<String> {
        if let Some(block) = &peer.ip_block {
            let key = block.encode_to_vec();
            if !self.blocks.contains_key(&key) {
                let added = self.add_block(policy, block);
                self.blocks.insert(key.clone(), added);
            }
            return self.blocks[&key]
                .as_ref()
                .map(|(range, exceptions)| match exceptions {
                    Some(set) => format!("{field} {range} {field} != @{set}"),
                    None => format!("{field} {range}"),
                });
        }
        let identity = [self.namespace.as_bytes(), b"/", &peer.encode_to_vec()].concat();
        let set = name_by_content("peers", &identity);
        if self.add_set(&set, "ipv4_addr") {
            let namespaces = match &peer.namespace_selector {
                None => vec![self.namespace],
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

    /// The range of a block, and the set of its exceptions. `None` if the block allows nothing.
    fn add_block(&mut self, policy: &'a str, block: &IpBlock) -> Option<(Ipv4Net, Option<String>)> {
        let range = block.cidr.parse::<Ipv4Net>().ok()?.trunc();
        let exceptions = block.except.iter().map(|range| range.parse().ok());
        let exceptions = Ipv4Net::aggregate(&exceptions.collect::<Option<_>>()?);
        if self.ranges + exceptions.len() > RANGES_MAX {
            let message = format!(
                "the ipBlocks of the namespace have over {RANGES_MAX} exceptions, so some allow nothing; join some"
            );
            self.warnings.insert((policy, message));
            return None;
        }
        self.ranges += exceptions.len();
        Some((
            range,
            (!exceptions.is_empty()).then(|| add_ranges(&mut self.part, &exceptions)),
        ))
    }

    /// `None` if no packet can match. A name stands for a port of the pod that gets the connection.
    fn port_match(
        &mut self,
        port: &NetworkPolicyPort,
        pod: &NetworkPod,
        direction: Direction,
    ) -> Option<String> {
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
        let number_in = |pod: &NetworkPod| {
            let mut ports = pod.ports.iter();
            let named = ports.find(|port| port.name == wanted.str_val && port.protocol == protocol)?;
            u16::try_from(named.port).ok()
        };
        match direction {
            Direction::Ingress => Some(format!("meta l4proto {protocol} th dport {}", number_in(pod)?)),
            Direction::Egress => {
                let identity = format!("{}/{protocol}/{}", self.namespace, wanted.str_val);
                let set = name_by_content("ports", identity.as_bytes());
                if self.add_set(&set, "ipv4_addr . inet_service") {
                    let target = |pod| Some(format!("{} . {}", address_of(pod)?, number_in(pod)?));
                    let targets = self.pods(&self.namespaces(None)).into_iter().filter_map(target);
                    self.part
                        .extend(targets.map(|key| (Item::element(&set, key), String::new())));
                }
                Some(format!("meta l4proto {protocol} ip daddr . th dport @{set}"))
            }
        }
    }

    /// Returns whether the set is new.
    fn add_set(&mut self, name: &str, key_type: &str) -> bool {
        let set = Item::Set(name.to_owned());
        self.part.insert(set, format!("type {key_type}")).is_none()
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
    let spec = policy.spec.as_ref()?;
    let rule = |peers: &'a [NetworkPolicyPeer], ports: &'a [NetworkPolicyPort]| Rule {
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

/// An absent selector matches everything.
fn matcher(selector: Option<&meta_v1::LabelSelector>) -> impl Fn(&BTreeMap<String, String>) -> bool + use<> {
    let selector = selector.map_or_else(|| Ok(LabelSelector::default()), LabelSelector::try_from);
    move |labels| selector.as_ref().is_ok_and(|selector| selector.matches(labels))
}

fn address_of(pod: &NetworkPod) -> Option<Ipv4Addr> {
    pod.address.map(Ipv4Addr::from)
}
