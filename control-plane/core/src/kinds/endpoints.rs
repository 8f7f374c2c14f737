//! Endpoints: defaults, checks, columns.

use bosun_proto::core_v1::{EndpointAddress, EndpointSubset, Endpoints};
use bosun_proto::{Resource, Time};

use super::{Column, Rules, addresses, age, first_few};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

impl Rules for Endpoints {
    fn fill_defaults(&mut self) {
        let ports = self.subsets.iter_mut().flat_map(|subset| &mut subset.ports);
        for port in ports.filter(|port| port.protocol.is_empty()) {
            port.protocol = "TCP".into();
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| check.each("subsets", &self.subsets, check_subset))
    }

    const COLUMNS: &'static [Column] = &[Column::new("Endpoints"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        // A subset stands for each of its addresses with each of its ports, which can be millions.
        const COUNTED_MAX: usize = 10_000;
        let backends = self.subsets.iter().flat_map(|subset| {
            let ports = subset.ports.iter().map(|port| format!(":{}", port.port));
            let ports = ports.chain(subset.ports.is_empty().then(String::new));
            ports.flat_map(|port| {
                subset
                    .addresses
                    .iter()
                    .map(move |address| format!("{}{port}", address.ip))
            })
        });
        vec![
            first_few(backends.take(COUNTED_MAX), "<none>"),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

fn check_subset(check: &mut Check, subset: &EndpointSubset) {
    if subset.addresses.is_empty() && subset.not_ready_addresses.is_empty() {
        check.required("", "give addresses or notReadyAddresses");
    }
    check.each("addresses", &subset.addresses, check_address);
    check.each("notReadyAddresses", &subset.not_ready_addresses, check_address);
    check.each("ports", &subset.ports, |check, port| {
        addresses::check_port_name(check, &port.name, subset.ports.len());
        addresses::check_port(check, "port", port.port);
        addresses::check_protocol(check, &port.protocol);
        check.optional("appProtocol", port.app_protocol.as_deref(), names::qualified_name);
    });
}

fn check_address(check: &mut Check, address: &EndpointAddress) {
    check.text("ip", addresses::remote_address(&address.ip));
    check.unless_empty("hostname", &address.hostname, names::dns_label);
    check.optional("nodeName", address.node_name.as_deref(), names::dns_subdomain);
}
