//! Finds external connections that the node's firewall drops although it opens their port. Pure.
//!
//! The kernel translates the port of a Service before the chain INPUT sees it. If the backend is a host process of this node, the
//! firewall has to open the backend's port. Bosun does not add that rule, because then a Service could open a closed port.

use std::net::{Ipv4Addr, SocketAddrV4};

use bosun_proto::network::{Ipv4Net, protocol_name};

/// A port of the node that leads to a host process of the node.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocalTarget {
    pub(super) protocol: u32,
    pub(super) port: u16,
    pub(super) backend: SocketAddrV4,
}

/// Names the missing rule for the first such port. `rules` is the output of `iptables -S`.
pub(super) fn missing_rule(rules: &str, targets: &[LocalTarget]) -> Option<String> {
    let ends_all = |rule: &str| {
        ["-P INPUT DROP", "-A INPUT -j DROP", "-A INPUT -j REJECT"]
            .iter()
            .any(|end| rule.starts_with(end))
    };
    if !rules.lines().any(ends_all) {
        return None;
    }
    targets.iter().find_map(|LocalTarget { protocol, port, backend }| {
        let protocol = protocol_name(*protocol).to_lowercase();
        let is_open = |port, address| rules.lines().any(|rule| opens(rule, &protocol, port, address));
        let (address, target) = (*backend.ip(), backend.port());
        (is_open(*port, None) && !is_open(target, Some(address))).then(|| {
            format!(
                "the firewall opens port {port}/{protocol}, but drops external traffic to it, because a Service sends that to {backend}; allow \
                 that, as with `ufw allow to {address} port {target} proto {protocol}`"
            )
        })
    })
}

/// Whether a rule accepts packets for this port, or all packets for this address.
fn opens(rule: &str, protocol: &str, port: u16, address: Option<Ipv4Addr>) -> bool {
    let value = |option: &str| rule.split(' ').skip_while(|word| *word != option).nth(1);
    let has_port = |ports: &str| {
        ports.split(',').any(|range| {
            let (first, last) = range.split_once(':').unwrap_or((range, range));
            first.parse().is_ok_and(|first: u16| first <= port)
                && last.parse().is_ok_and(|last: u16| port <= last)
        })
    };
    let destination = value("-d").and_then(|range| range.parse::<Ipv4Net>().ok());
    let has_address = destination
        .zip(address)
        .map(|(range, address)| range.contains(&address));
    let matches = match value("--dport").or_else(|| value("--dports")) {
        Some(ports) => has_port(ports) && has_address != Some(false),
        None => has_address == Some(true),
    };
    matches
        && value("-p").is_none_or(|named| named == protocol)
        && value("-j").is_some_and(|target| target == "ACCEPT" || target == "ufw-user-limit-accept")
}

#[cfg(test)]
mod tests {
    use bosun_proto::network::TCP;

    use super::*;

    #[test]
    fn a_rule_is_missing_if_only_the_external_port_is_open() {
        let target = LocalTarget {
            protocol: TCP,
            port: 80,
            backend: "10.192.0.1:8880".parse().unwrap(),
        };
        for (policy, accepted, is_missing) in [
            ("DROP", &["-p tcp -m tcp --dport 80"][..], true),
            (
                "DROP",
                &[
                    "-p tcp -m multiport --dports 22,79:81",
                    "-p udp -m udp --dport 8880",
                ],
                true,
            ),
            (
                "DROP",
                &[
                    "-p tcp -m tcp --dport 80",
                    "-d 192.0.2.1/32 -p tcp -m tcp --dport 8880",
                ],
                true,
            ),
            (
                "DROP",
                &[
                    "-p tcp -m tcp --dport 80",
                    "-d 10.192.0.1/32 -p tcp -m tcp --dport 8880",
                ],
                false,
            ),
            ("DROP", &["-p tcp -m tcp --dport 80", "-d 10.192.0.0/11"], false),
            ("DROP", &["-p tcp -m tcp --dport 22"], false),
            ("ACCEPT", &["-p tcp -m tcp --dport 80"], false),
        ] {
            let rules = accepted
                .iter()
                .map(|rule| format!("-A ufw-user-input {rule} -j ACCEPT"));
            let rules = [format!("-P INPUT {policy}")]
                .into_iter()
                .chain(rules)
                .collect::<Vec<_>>()
                .join("\n");
            assert_eq!(missing_rule(&rules, &[target]).is_some(), is_missing, "{rules}");
        }
    }
}
