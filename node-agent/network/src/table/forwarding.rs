//! The table that keeps a node from routing between its networks. It is separate from Bosun's main table, because it has to be there
//! for as long as forwarding is on.

use std::collections::BTreeSet;

use super::base::quoted;

/// The name of the table, in the family `ip`. Bosun does not turn forwarding on for IPv6.
pub(crate) const NAME: &str = "bosun-forwarding";
/// Its only chain.
pub(crate) const CHAIN: &str = "forward";
/// Removes the table, whether or not it exists.
pub(crate) const REMOVAL: &str = "add table ip bosun-forwarding\ndelete table ip bosun-forwarding\n";

/// How the names of interfaces begin that lead to pods, for Bosun and the usual CNI plugins.
const POD_INTERFACES: [&str; 6] = ["bosun", "cni", "veth", "cali", "lxc", "cilium"];
/// How the bridges of Podman, libvirt, LXD and Incus are named. These programs need forwarding, and may start after Bosun.
const OTHER_BRIDGES: [&str; 4] = ["podman", "virbr", "lxdbr", "incusbr"];

/// The script that replaces the table. `uplinks` are the names of the interfaces that lead to other machines.
pub(crate) fn script(uplinks: &BTreeSet<String>) -> String {
    let pods = POD_INTERFACES.map(|prefix| {
        format!(
            r#"iifname "{prefix}*" iifname != @uplinks accept
            oifname "{prefix}*" oifname != @uplinks accept"#
        )
    });
    let other_bridges = OTHER_BRIDGES.map(|prefix| format!(r#"iifname "{prefix}*" accept"#));
    let elements = uplinks.iter().map(|name| quoted(name)).map(|name| {
        format!(
            "add element ip {NAME} uplinks {{ {name} }}\nadd element ip {NAME} loops {{ {name} . {name} }}\n"
        )
    });
    format!(
        r#"{REMOVAL}table ip {NAME} {{
            set uplinks {{ type ifname; }}
            set loops {{ type ifname . ifname; }}
            chain {CHAIN} {{
                type filter hook forward priority 0;
                ct state established,related accept
                # Services, host ports, and the ports that Docker publishes.
                ct status dnat accept
                {}
                {}
                # Docker's bridges, and bridges without an address.
                meta iifkind "bridge" iifname != @uplinks accept
                # With br_netfilter, this hook also sees the frames that stay within a bridge.
                meta iifkind "bridge" iifname . oifname @loops accept
                counter drop comment "Bosun has turned forwarding on only for pods and Services"
            }}
        }}
        {}"#,
        pods.join("\n"),
        other_bridges.join("\n"),
        elements.collect::<String>()
    )
}

/// Whether the interface with this name leads to pods or to Docker's containers.
pub(crate) fn is_inner(interface: &str) -> bool {
    // Docker names a bridge after the id of its network. Names such as br-lan stand for networks with other machines.
    let is_id = |id: &str| id.len() == 12 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    interface.starts_with("docker")
        || interface.strip_prefix("br-").is_some_and(is_id)
        || POD_INTERFACES.iter().any(|prefix| interface.starts_with(prefix))
}

/// Whether the interface with this name belongs to another program that needs forwarding.
pub(crate) fn is_of_other_program(interface: &str) -> bool {
    let is_other_bridge = OTHER_BRIDGES.iter().any(|prefix| interface.starts_with(prefix));
    (is_inner(interface) || is_other_bridge) && !interface.contains("bosun")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interface_is_known_by_its_name() {
        for (names, expected) in [
            (
                "eth0 wg0 br0 br-lan br-ex br-cafe br-provisioning",
                (false, false),
            ),
            ("bosun0 bosun-wg vethbosun7", (true, false)),
            ("docker0 br-0123456789ab cni0 cali12ab", (true, true)),
            ("virbr0 podman1 lxdbr0", (false, true)),
        ] {
            for name in names.split(' ') {
                assert_eq!((is_inner(name), is_of_other_program(name)), expected, "{name}");
            }
        }
    }
}
