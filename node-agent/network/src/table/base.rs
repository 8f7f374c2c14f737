//! The chains that hook into the kernel, and the maps through which they reach Services and policies.

use std::collections::BTreeSet;

use bosun_proto::network::{Ipv4Net, Ranges, gateway};

use super::NAME;
use crate::{BRIDGE, DNS_PORT, TUNNEL};

/// The bit in the conntrack mark of connections to Services.
pub(crate) const SERVICE_MARK: u32 = 0x1000;

/// Removes the table, whether or not it exists.
pub(crate) const REMOVAL: &str = "add table inet bosun\ndelete table inet bosun\n";

/// What the base depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) ranges: Ranges,
    pub(crate) pod_cidr: Ipv4Net,
    /// The names of the interfaces that lead to other machines. With indexes, a saved ruleset would not load while one of these
    /// interfaces is missing, as at boot.
    pub(crate) uplinks: BTreeSet<String>,
}

impl Layout {
    /// The script that replaces the whole table by its base.
    pub(crate) fn script(&self) -> String {
        let uplinks = self.uplinks.iter().map(|name| ("uplinks", quoted(name)));
        let hairpins = self
            .pod_cidr
            .hosts()
            .skip(1)
            .map(|pod| ("hairpins", format!("{pod} . {pod}")));
        let elements = uplinks
            .chain(hairpins)
            .map(|(set, key)| super::Item::element(set, key).addition(""));
        format!(
            "{REMOVAL}table inet {NAME} {{
                set uplinks {{ type ifname; }}
                set hairpins {{ type ipv4_addr . ipv4_addr; }}
                map cluster-ips {{ type ipv4_addr . inet_proto . inet_service : verdict; }}
                map all-ports {{ type ipv4_addr . inet_proto : verdict; }}
                map node-ports {{ type inet_proto . inet_service : verdict; }}
                map internal-node-ports {{ type inet_proto . inet_service : verdict; }}
                map balancer-ips {{ type ipv4_addr . inet_proto . inet_service : verdict; }}
                map internal-balancer-ips {{ type ipv4_addr . inet_proto . inet_service : verdict; }}
                map from-pods {{ type ipv4_addr : verdict; }}
                map to-pods {{ type ipv4_addr : verdict; }}
                {}
                {}
            }}
            {}",
            self.translation(),
            self.filters(),
            elements.collect::<String>()
        )
    }

    fn translation(&self) -> String {
        let (Ranges { pods, services }, own) = (self.ranges, self.pod_cidr);
        let (dns, node) = (self.ranges.dns_address(), gateway(own));
        format!(
            r#"chain host-ports {{ }}
            chain to-node {{
                ip saddr {own} meta l4proto . th dport vmap @internal-node-ports
                fib saddr type local meta l4proto . th dport vmap @internal-node-ports
                meta l4proto . th dport vmap @node-ports
            }}
            chain services {{
                ip daddr {dns} meta l4proto {{ tcp, udp }} th dport 53 dnat ip to {node}:{DNS_PORT}
                ip daddr {services} ct mark set ct mark | {SERVICE_MARK} ip daddr . meta l4proto . th dport vmap @cluster-ips
                ip daddr . meta l4proto vmap @all-ports
                ip saddr {own} ip daddr . meta l4proto . th dport vmap @internal-balancer-ips
                fib saddr type local ip daddr . meta l4proto . th dport vmap @internal-balancer-ips
                ip daddr . meta l4proto . th dport vmap @balancer-ips
                ip daddr != 127.0.0.0/8 ip daddr != {own} fib daddr type local jump to-node
                ip daddr != 127.0.0.0/8 fib daddr type local jump host-ports
            }}
            chain nat-prerouting {{ type nat hook prerouting priority -101; jump services; }}
            chain nat-output {{ type nat hook output priority -101; jump services; }}
            chain nat-postrouting {{
                type nat hook postrouting priority 99;
                # A peer accepts only addresses of this node. Pods keep theirs.
                oifname "{TUNNEL}" ip saddr != {own} snat ip to {node}
                # A pod that reaches itself through a Service would not answer through the node.
                ip saddr . ip daddr @hairpins snat ip to {node}
                ip saddr {own} ip daddr != {pods} oifname != {{ "lo", "{BRIDGE}" }} masquerade
                # A backend outside the network of pods has to answer through this node.
                ct mark & {SERVICE_MARK} != 0 oifname @uplinks masquerade
            }}"#
        )
    }

    fn filters(&self) -> String {
        let (Ranges { pods, services }, own) = (self.ranges, self.pod_cidr);
        let node = gateway(own);
        format!(
            r#"chain entrance {{
                type filter hook prerouting priority -300;
                # Other machines come through the tunnel, or to a node port.
                iifname @uplinks ip daddr {{ {pods}, {services} }} drop
                iifname @uplinks ip saddr {pods} drop
                iifname "{BRIDGE}" ip saddr != {own} drop
                # Policies do not cover link-local addresses.
                iifname "{BRIDGE}" meta nfproto ipv6 drop
            }}
            chain no-plain-text {{
                type filter hook postrouting priority 0;
                # Matches only if somebody has removed the routes into the tunnel.
                oifname @uplinks ip daddr {{ {pods}, {services} }} drop
            }}
            chain no-backend {{
                ct state new meta l4proto tcp reject with tcp reset
                ct state new reject
            }}
            chain filter-output {{ type filter hook output priority -1; ip daddr {services} jump no-backend; }}
            chain filter-input {{
                type filter hook input priority -1;
                ct state established,related accept
                ip daddr {node} meta l4proto {{ tcp, udp }} th dport {DNS_PORT} accept
                ip saddr vmap @from-pods
            }}
            chain filter-forward {{
                type filter hook forward priority -1;
                ct state established,related accept
                ip daddr {services} jump no-backend
                ip saddr . ip daddr @hairpins accept
                ip saddr vmap @from-pods
                ip daddr vmap @to-pods
            }}"#
        )
    }
}

/// nft has no escape for a quotation mark, so an interface with one in its name is not matched. A final star would be a wildcard.
pub(super) fn quoted(interface: &str) -> String {
    let name = interface.replace('"', "_");
    match name.strip_suffix('*') {
        Some(beginning) => format!(r#""{beginning}\*""#),
        None => format!(r#""{name}""#),
    }
}
