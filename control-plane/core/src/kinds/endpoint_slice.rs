//! EndpointSlices: defaults, checks, columns.

use std::collections::BTreeSet;

use bosun_proto::discovery_v1::{Endpoint, EndpointSlice};
use bosun_proto::{Key, Kind, Resource, Time};

use super::{Column, Rules, addresses, age, first_few};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The label that names the Service of a slice.
pub const SERVICE_LABEL: &str = "kubernetes.io/service-name";

// Source of the limits: Kubernetes.
const ENDPOINTS_MAX: usize = 1_000;
const ADDRESSES_MAX: usize = 100;
const HINTS_MAX: usize = 8;

impl Rules for EndpointSlice {
    fn fill_defaults(&mut self) {
        for port in &mut self.ports {
            port.name.get_or_insert_default();
            port.protocol.get_or_insert_with(|| "TCP".into());
        }
        for endpoint in &mut self.endpoints {
            endpoint.conditions.get_or_insert_default();
            endpoint.deprecated_topology.clear();
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.one_of("addressType", &self.address_type, &["IPv4", "IPv6", "FQDN"]);
            check.at_most("endpoints", &self.endpoints, ENDPOINTS_MAX);
            check.each("endpoints", &self.endpoints, |check, endpoint| {
                check_endpoint(check, endpoint, &self.address_type);
            });
            let mut taken = BTreeSet::new();
            check.each("ports", &self.ports, |check, port| {
                check.unless_empty("name", port.name(), names::dns_label);
                if !taken.insert(port.name.clone()) {
                    check.duplicate("name", "another port has this name");
                }
                addresses::check_protocol(check, port.protocol());
                check.optional("appProtocol", port.app_protocol.as_deref(), names::qualified_name);
            });
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.unchanged(
                "addressType",
                &old.address_type,
                &self.address_type,
                "create another slice",
            );
        })
    }

    fn warnings(&self) -> Vec<String> {
        let is_ignored = self.address_type != "IPv4";
        Vec::from_iter(
            is_ignored.then(|| "addressType: the slice is ignored, because nodes use only IPv4".into()),
        )
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("AddressType"),
        Column::new("Ports"),
        Column::new("Endpoints"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let ports = self
            .ports
            .iter()
            .map(|port| port.port.map_or_else(|| "*".into(), |number| number.to_string()));
        let addresses = self.endpoints.iter().flat_map(|endpoint| &endpoint.addresses);
        vec![
            self.address_type.clone(),
            first_few(ports, "<unset>"),
            first_few(addresses.cloned(), "<unset>"),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// The Service that the slice's label names.
pub fn service_of(slice: &EndpointSlice) -> Option<Key> {
    let metadata = slice.metadata();
    Some(Key::new(
        Kind::Service,
        &metadata.namespace,
        metadata.labels.get(SERVICE_LABEL)?,
    ))
}

/// Whether the endpoint gets new connections.
pub fn is_ready(endpoint: &Endpoint) -> bool {
    endpoint.conditions.and_then(|conditions| conditions.ready) != Some(false)
}

/// The `addressType` for a valid IP address.
pub fn address_type(address: &str) -> &'static str {
    if address.contains(':') { "IPv6" } else { "IPv4" }
}

fn check_endpoint(check: &mut Check, endpoint: &Endpoint, slice_type: &str) {
    if endpoint.addresses.is_empty() {
        check.required("addresses", "give an address");
    }
    check.at_most("addresses", &endpoint.addresses, ADDRESSES_MAX);
    check.each("addresses", &endpoint.addresses, |check, address| {
        let (problem, fits) = if slice_type == "FQDN" {
            let name = address.strip_suffix('.').unwrap_or(address);
            (names::dns_subdomain(name), name.contains('.'))
        } else {
            (
                addresses::remote_address(address),
                address_type(address) == slice_type,
            )
        };
        check.text(
            "",
            problem
                .or_else(|| (!fits).then(|| format!("{address} does not have the addressType of the slice"))),
        );
    });
    check.optional("hostname", endpoint.hostname.as_deref(), names::dns_label);
    check.optional("nodeName", endpoint.node_name.as_deref(), names::dns_subdomain);
    if let Some(hints) = &endpoint.hints {
        let zones: Vec<_> = hints.for_zones.iter().map(|zone| &zone.name).collect();
        check_hints(check, "hints.forZones", &zones, names::label_value);
        let nodes: Vec<_> = hints.for_nodes.iter().map(|node| &node.name).collect();
        check_hints(check, "hints.forNodes", &nodes, names::dns_subdomain);
    }
}

fn check_hints(check: &mut Check, field: &str, hints: &[&String], problem_of: fn(&str) -> Option<String>) {
    check.at_most(field, hints, HINTS_MAX);
    let mut taken = BTreeSet::new();
    check.each(field, hints, |check, name| {
        check.text("name", problem_of(name));
        if !taken.insert(*name) {
            check.duplicate("name", "another hint has this name");
        }
    });
}
