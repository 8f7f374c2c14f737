//! The `hostPort`s of pods of the built-in runtime. The agent relays those on loopback, which the kernel does not route to a pod.

use std::net::{Ipv4Addr, SocketAddrV4};

use bosun_proto::network::Ipv4Net;

use super::loader::Wanted;
use super::services::{Frontend, LocalFacts};
use super::{Item, Part};
use crate::View;
use crate::endpoints::port_number;

/// The name of the part, and of its chain in the base.
pub(crate) const NAME: &str = "host-ports";

pub(crate) fn frontends(view: &View, pod_cidr: Ipv4Net) -> Vec<Frontend> {
    let frontends = view.local_pods().flat_map(|pod| {
        let address = pod
            .address
            .map(Ipv4Addr::from)
            .filter(|address| pod_cidr.contains(address));
        pod.port_mappings.iter().filter_map(move |mapping| {
            Some(Frontend {
                address: mapping
                    .host_address
                    .map(Ipv4Addr::from)
                    .filter(|own| !own.is_unspecified()),
                protocol: mapping.protocol,
                port: port_number(mapping.host_port)?,
                backends: [SocketAddrV4::new(address?, port_number(mapping.port)?)].into(),
                ..Frontend::default()
            })
        })
    });
    frontends.collect()
}

/// For connections that another node has translated, or that go to an endpoint directly.
pub(crate) fn redirects(facts: &LocalFacts) -> impl Iterator<Item = Frontend> {
    facts
        .redirects
        .iter()
        .map(|((protocol, endpoint), target)| Frontend {
            address: Some(*endpoint.ip()),
            protocol: *protocol,
            port: endpoint.port(),
            backends: [*target].into(),
            ..Frontend::default()
        })
}

pub(crate) fn wanted(frontends: &[Frontend]) -> Wanted {
    let rules = frontends.iter().filter_map(|frontend| {
        let only = frontend.address.map(|address| format!("ip daddr {address} "));
        let (protocol, port, pod) = (frontend.protocol, frontend.port, frontend.backends.first()?);
        Some(format!(
            "{}meta l4proto {protocol} th dport {port} dnat ip to {pod}\n",
            only.unwrap_or_default()
        ))
    });
    let chain = |rules| Part::from([(Item::Chain(NAME.to_owned()), rules)]);
    Wanted {
        name: NAME.to_owned(),
        part: chain(rules.collect()),
        fallback: chain(String::new()),
        warnings: Vec::new(),
    }
}
