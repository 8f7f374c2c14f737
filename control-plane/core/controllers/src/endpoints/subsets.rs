//! Converts between backends and the subsets of Endpoints.

use std::sync::Arc;

use bosun_core::kinds::endpoint_slice::is_ready;
use bosun_core::kinds::service;
use bosun_core::state::Write;
use bosun_proto::Resource;
use bosun_proto::core_v1::{self, EndpointAddress, EndpointSubset, Endpoints, Service};
use bosun_proto::discovery_v1::{Endpoint, EndpointConditions, EndpointPort};

use super::backends::{self, Group};
use super::{labels, write_of};

/// Endpoints have at most this many addresses, and then [`TRUNCATED_ANNOTATION`]. Source: Kubernetes.
const ADDRESSES_MAX: usize = 1_000;
const TRUNCATED_ANNOTATION: &str = "endpoints.kubernetes.io/over-capacity";
const MANAGER_LABEL: &str = "endpoints.kubernetes.io/managed-by";
const MANAGER: &str = "endpoint-controller";

/// The write that gives a Service with a selector its Endpoints.
pub(super) fn write(stored: Option<&Arc<Endpoints>>, service: &Service, groups: &[Group]) -> Option<Write> {
    let mut metadata = stored.map(|stored| stored.metadata().clone()).unwrap_or_default();
    metadata.namespace.clone_from(&service.metadata().namespace);
    metadata.name.clone_from(&service.metadata().name);
    metadata.labels = labels(service);
    metadata.labels.insert(MANAGER_LABEL.into(), MANAGER.into());
    metadata.annotations.remove(TRUNCATED_ANNOTATION);

    let has_ports = |group: &&Group| !group.ports.is_empty() || service::spec(service).ports.is_empty();
    let mut subsets: Vec<_> = groups.iter().filter(has_ports).map(subset).collect();
    let lists = subsets
        .iter_mut()
        .map(|subset| (&mut subset.addresses, &mut subset.not_ready_addresses));
    let (ready, not_ready): (Vec<_>, Vec<_>) = lists.unzip();
    let mut room = ADDRESSES_MAX;
    for addresses in ready.into_iter().chain(not_ready) {
        if addresses.len() > room {
            addresses.truncate(room);
            metadata
                .annotations
                .insert(TRUNCATED_ANNOTATION.into(), "truncated".into());
        }
        room -= addresses.len();
    }
    subsets.retain(|subset| !subset.addresses.is_empty() || !subset.not_ready_addresses.is_empty());
    let wanted = Endpoints {
        metadata: Some(metadata),
        subsets,
    };
    write_of(stored.cloned().map(Into::into), wanted.into())
}

/// The write that removes Endpoints, unless a user has made them.
pub(super) fn removal(stored: &Arc<Endpoints>) -> Option<Write> {
    (stored.metadata().labels.get(MANAGER_LABEL)? == MANAGER).then(|| Write::delete(&stored.clone().into()))
}

fn subset(group: &Group) -> EndpointSubset {
    let address = |endpoint: &Endpoint| EndpointAddress {
        ip: endpoint.addresses.concat(),
        target_ref: endpoint.target_ref.clone(),
        hostname: endpoint.hostname().into(),
        node_name: endpoint.node_name.clone(),
    };
    let port = |port: &EndpointPort| core_v1::EndpointPort {
        name: port.name().into(),
        port: port.port(),
        protocol: port.protocol().into(),
        app_protocol: port.app_protocol.clone(),
    };
    let (ready, mut others): (Vec<_>, Vec<_>) =
        group.endpoints.values().partition(|endpoint| is_ready(endpoint));
    others.retain(|endpoint| !endpoint.conditions.unwrap_or_default().terminating());
    EndpointSubset {
        addresses: ready.into_iter().map(address).collect(),
        not_ready_addresses: others.into_iter().map(address).collect(),
        ports: group.ports.iter().map(port).collect(),
    }
}

/// The first [`ADDRESSES_MAX`] backends of Endpoints.
pub(super) fn backends(endpoints: &Endpoints) -> Vec<Group> {
    let (mut groups, mut room) = (Vec::new(), ADDRESSES_MAX);
    for subset in &endpoints.subsets {
        let port = |port: &core_v1::EndpointPort| EndpointPort {
            name: Some(port.name.clone()),
            port: Some(port.port),
            protocol: Some(port.protocol.clone()),
            app_protocol: port.app_protocol.clone(),
        };
        let ports: Vec<_> = subset.ports.iter().map(port).collect();
        let addresses = subset.addresses.iter().chain(&subset.not_ready_addresses);
        for (index, address) in addresses.take(room).enumerate() {
            let endpoint = Endpoint {
                addresses: vec![address.ip.clone()],
                conditions: Some(EndpointConditions {
                    ready: Some(index < subset.addresses.len()),
                    ..EndpointConditions::default()
                }),
                hostname: Some(address.hostname.clone()).filter(|name| !name.is_empty()),
                node_name: address.node_name.clone(),
                target_ref: address.target_ref.clone(),
                ..Endpoint::default()
            };
            backends::add(&mut groups, &ports, endpoint);
            room -= 1;
        }
    }
    groups
}
