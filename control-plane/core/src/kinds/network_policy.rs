//! NetworkPolicies: defaults, checks, columns. Nodes enforce them.

use std::sync::LazyLock;

use bosun_proto::networking_v1::{NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec};
use bosun_proto::selector::LabelSelector;
use bosun_proto::{IntOrString, Resource, Time, meta_v1};
use ipnet::IpNet;

use super::{Column, Rules, addresses, age, or_none, selector};
use crate::field_error::FieldError;
use crate::validation::check::Check;

const TYPES: [&str; 2] = ["Ingress", "Egress"];

static NO_SPEC: LazyLock<NetworkPolicySpec> = LazyLock::new(NetworkPolicySpec::default);

impl Rules for NetworkPolicy {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        spec.pod_selector.get_or_insert_default();
        if spec.policy_types.is_empty() {
            spec.policy_types.push("Ingress".into());
            spec.policy_types
                .extend(spec.egress.first().map(|_| "Egress".into()));
        }
        let incoming = spec.ingress.iter_mut().flat_map(|rule| &mut rule.ports);
        for port in incoming.chain(spec.egress.iter_mut().flat_map(|rule| &mut rule.ports)) {
            port.protocol.get_or_insert_with(|| "TCP".into());
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        let spec = spec(self);
        Check::collect(|check| {
            check_selector(check, "spec.podSelector", spec.pod_selector.as_ref());
            check.each("spec.ingress", &spec.ingress, |check, rule| {
                check.each("ports", &rule.ports, check_port);
                check.each("from", &rule.from, check_peer);
            });
            check.each("spec.egress", &spec.egress, |check, rule| {
                check.each("ports", &rule.ports, check_port);
                check.each("to", &rule.to, check_peer);
            });
            check.at_most("spec.policyTypes", &spec.policy_types, TYPES.len());
            check.each("spec.policyTypes", &spec.policy_types, |check, name| {
                check.one_of("", name, &TYPES);
            });
        })
    }

    const COLUMNS: &'static [Column] = &[Column::new("Pod-Selector"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        let selector = spec(self).pod_selector.as_ref();
        let selector =
            selector.and_then(|selector| Some(LabelSelector::try_from(selector).ok()?.to_string()));
        vec![
            or_none(&selector.unwrap_or_default()),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// The spec; an empty one when there is none.
pub fn spec(policy: &NetworkPolicy) -> &NetworkPolicySpec {
    policy.spec.as_ref().unwrap_or(&NO_SPEC)
}

fn check_selector(check: &mut Check, field: &str, labels: Option<&meta_v1::LabelSelector>) {
    if let Some(labels) = labels {
        check.at(field, |check| selector::check_label_selector(check, labels));
    }
}

fn check_port(check: &mut Check, port: &NetworkPolicyPort) {
    addresses::check_protocol(check, port.protocol());
    if let Some(first) = &port.port {
        addresses::check_pod_port(check, "port", first);
    }
    match (port.port.as_ref().and_then(IntOrString::as_int), port.end_port) {
        (Some(first), Some(last)) => check.in_range("endPort", last, first.into(), u16::MAX.into()),
        (None, Some(_)) => check.invalid("endPort", "needs a number in port"),
        (_, None) => {}
    }
}

fn check_peer(check: &mut Check, peer: &NetworkPolicyPeer) {
    check_selector(check, "podSelector", peer.pod_selector.as_ref());
    check_selector(check, "namespaceSelector", peer.namespace_selector.as_ref());
    let has_selector = peer.pod_selector.is_some() || peer.namespace_selector.is_some();
    if has_selector == peer.ip_block.is_some() {
        check.invalid(
            "",
            "give either ipBlock, or one or both of podSelector and namespaceSelector",
        );
    }
    let Some(block) = &peer.ip_block else { return };
    check.required_text(
        "ipBlock.cidr",
        &block.cidr,
        addresses::range,
        "give a range, such as 192.0.2.0/24",
    );
    check.each("ipBlock.except", &block.except, |check, except| {
        check.text("", addresses::range(except));
        if let (Ok(whole), Ok(part)) = (block.cidr.parse::<IpNet>(), except.parse::<IpNet>())
            && (whole == part || !whole.contains(&part))
        {
            check.invalid("", format!("{part} must be a smaller range inside {whole}"));
        }
    });
}
