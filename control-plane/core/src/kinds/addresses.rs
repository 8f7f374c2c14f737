//! The forms of IP addresses, ranges and ports, which the kinds of the network share. Source: Kubernetes' strict validation of them.

use std::net::IpAddr;

use bosun_proto::IntOrString;
use bosun_proto::network::PROTOCOLS;
use ipnet::IpNet;

use crate::validation::check::Check;
use crate::validation::names::{self, quoted};

/// What is wrong with an IP address.
pub(super) fn address(text: &str) -> Option<String> {
    let is_valid = text
        .parse::<IpAddr>()
        .is_ok_and(|address| address == address.to_canonical());
    (!is_valid).then(|| {
        format!(
            "{} is not an IP address: write it like 192.0.2.1, without leading zeros",
            quoted(text)
        )
    })
}

/// What is wrong with an address to which nodes send connections. A local one would lead clients to programs of their node.
pub(super) fn remote_address(text: &str) -> Option<String> {
    address(text).or_else(|| {
        let address: IpAddr = text.parse().ok()?;
        let is_link_local = match address {
            IpAddr::V4(address) => address.is_link_local() || address.octets().starts_with(&[224, 0, 0]),
            IpAddr::V6(address) => {
                address.is_unicast_link_local() || address.segments()[0] & 0xff0f == 0xff02
            }
        };
        (is_link_local || address.is_loopback() || address.is_unspecified()).then(|| {
            format!("{text} is a loopback, link-local or unspecified address: use one that all nodes reach")
        })
    })
}

/// What is wrong with a range in CIDR notation.
pub(super) fn range(text: &str) -> Option<String> {
    let Ok(range) = text.parse::<IpNet>() else {
        return Some(format!(
            "{} is not a range of addresses: write it like 192.0.2.0/24",
            quoted(text)
        ));
    };
    let is_exact = range == range.trunc() && (range.addr().is_ipv6() || range.to_string() == text);
    (!is_exact).then(|| {
        format!(
            "{text} is ambiguous: write {} if you mean that range",
            range.trunc()
        )
    })
}

/// What is wrong with a DNS name in a place where no IP address may stand.
pub(super) fn host_name(text: &str) -> Option<String> {
    match text.parse::<IpAddr>() {
        Ok(_) => Some(format!("{text} is an IP address: use a DNS name")),
        Err(_) => names::dns_subdomain(text),
    }
}

/// The number of a port.
pub(super) fn check_port(check: &mut Check, field: &str, port: i32) {
    check.in_range(field, port, 1, u16::MAX.into());
}

/// A port of a pod, by number or name.
pub(super) fn check_pod_port(check: &mut Check, field: &str, port: &IntOrString) {
    match port.as_text() {
        Some(name) => check.text(field, names::port_name(name)),
        None => check_port(check, field, port.int_val),
    }
}

/// The field `protocol`.
pub(super) fn check_protocol(check: &mut Check, protocol: &str) {
    check.one_of("protocol", protocol, &PROTOCOLS.map(|(_, name)| name));
}

/// The field `name` of one of `count` ports.
pub(super) fn check_port_name(check: &mut Check, name: &str, count: usize) {
    if count > 1 || !name.is_empty() {
        check.required_text(
            "name",
            name,
            names::dns_label,
            "each of several ports needs a name",
        );
    }
}
