//! What `bosun cluster` says at its end: whether the cluster survives the loss of a machine, and how to go on. Pure.

use super::settings::{Peers, Wanted};
use bosun_proto::node::CheckNodeResponse;

/// The text for a machine whose node is Ready.
pub(super) fn of(wanted: &Wanted, cluster: &CheckNodeResponse) -> String {
    let outcome = format!("The node {} is Ready.\n{}", wanted.name, survival(cluster));
    match &wanted.server {
        Some(server) if matches!(server.peers, Peers::Alone) => {
            format!("{outcome}\n\n{}", next_steps(&server.advertised()))
        }
        Some(_) | None => outcome,
    }
}

fn survival(cluster: &CheckNodeResponse) -> String {
    let servers = cluster.servers.len();
    let living = cluster.living_servers as usize;
    let majority = servers / 2 + 1;
    let reason = match servers {
        1 => "it has one server. Add two more".to_owned(),
        2 => "it needs both of its two servers. Add a third".to_owned(),
        _ if living <= majority => {
            format!("only {living} of its {servers} servers answer. `bosun servers` shows which")
        }
        _ if !cluster.has_other_ready_node => "this is its only Ready node. Add another".to_owned(),
        _ => return format!("The cluster has {servers} servers, and survives the loss of any one machine."),
    };
    format!("The cluster does not survive the loss of a machine yet, because {reason}.")
}

/// No secret is printed, so that the output may go into a log.
fn next_steps(address: &str) -> String {
    format!(
        "Install Bosun on the other machines, and let all machines reach each other at 7600/TCP and 7691/UDP.
To add a server with a node, run this here:

  sudo cat /var/lib/bosun/server/keyring | ssh MACHINE sudo bosun cluster join --control-plane {address}

To add only a node:

  sudo bosun invite node --quiet | ssh MACHINE sudo bosun cluster join

Pods on a server's machine can take over the cluster. To prevent that, run this for each namespace:

  sudo bosun label namespace default pod-security.kubernetes.io/enforce=baseline"
    )
}

#[cfg(test)]
mod tests {
    use super::super::settings::Server;
    use super::*;
    use bosun_core::network::RangeSettings;
    use std::net::Ipv4Addr;

    #[test]
    fn only_the_first_server_prints_the_command_for_the_others() {
        let server = |peers| Server {
            address: Ipv4Addr::new(10, 0, 0, 1),
            peers,
            ranges: RangeSettings::default(),
        };
        for (server, expected) in [
            (Some(server(Peers::Alone)), true),
            (Some(server(Peers::Join(vec!["b:1".to_owned()]))), false),
            (None, false),
        ] {
            let wanted = Wanted {
                name: "a".to_owned(),
                address: None,
                allows_wider_routes: false,
                server,
            };
            let text = of(&wanted, &CheckNodeResponse::default());
            assert!(text.starts_with("The node a is Ready.\n"), "{text}");
            let has_command = text.contains("join --control-plane 10.0.0.1:7600");
            assert_eq!(has_command, expected, "{text}");
        }
    }

    #[test]
    fn a_cluster_survives_only_with_a_spare_server_and_a_spare_node() {
        for (servers, living_servers, nodes, expected) in [
            (1, 1, 5, "it has one server"),
            (2, 2, 2, "both of its two servers"),
            (3, 2, 3, "only 2 of its 3"),
            (4, 3, 4, "only 3 of its 4"),
            (5, 3, 5, "only 3 of its 5"),
            (3, 3, 1, "only Ready node"),
            (3, 3, 2, "3 servers, and survives"),
            (5, 4, 2, "5 servers, and survives"),
        ] {
            let text = survival(&CheckNodeResponse {
                servers: vec![String::new(); servers],
                living_servers,
                has_other_ready_node: nodes > 1,
                ..CheckNodeResponse::default()
            });
            assert!(text.contains(expected), "{text}");
        }
    }
}
