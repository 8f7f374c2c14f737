//! Which backends of a Service get new connections, and what they are called.

use std::net::{Ipv4Addr, SocketAddrV4};

use bosun_proto::Kind;
use bosun_proto::network::{API_SERVICE, record_key};
use bosun_proto::node::{NetworkBackend, NetworkService, NetworkWarning};

/// Stands for every port, in the addresses of a Service without ports and of its backends.
pub(crate) const ALL_PORTS: u16 = 0;

pub(crate) fn has_all_ports(service: &NetworkService) -> bool {
    service.cluster_ip.is_some() && service.ports.is_empty() && !is_api(service)
}

/// The backends for the port with this index, among those that are `usable`, each with its address and port. If none is ready,
/// terminating ones serve, as with kube-proxy.
pub(crate) fn choose(
    service: &NetworkService,
    port_index: usize,
    usable: impl Fn(&NetworkBackend) -> bool,
) -> Vec<(&NetworkBackend, SocketAddrV4)> {
    let backends = service.backends.iter().filter(|backend| usable(backend));
    let targets = backends.filter_map(|backend| {
        let port = if has_all_ports(service) {
            ALL_PORTS
        } else {
            port_of(backend, port_index)?
        };
        Some((backend, SocketAddrV4::new(backend.address.into(), port)))
    });
    let (ready, terminating): (Vec<_>, Vec<_>) = targets.partition(|(backend, _)| backend.ready);
    if ready.is_empty() { terminating } else { ready }
}

/// The backend's port for the Service's port with this index.
pub(crate) fn port_of(backend: &NetworkBackend, port_index: usize) -> Option<u16> {
    port_number(*backend.ports.get(port_index)?)
}

pub(crate) fn port_number(port: u32) -> Option<u16> {
    u16::try_from(port).ok().filter(|port| *port != 0)
}

/// The label of a backend below the name of its Service.
pub(crate) fn hostname(backend: &NetworkBackend) -> String {
    if backend.hostname.is_empty() {
        return Ipv4Addr::from(backend.address).to_string().replace('.', "-");
    }
    backend.hostname.clone()
}

/// The key of the record about the API's Service.
pub(crate) fn api_key() -> String {
    record_key(Kind::Service, API_SERVICE.0, API_SERVICE.1)
}

pub(crate) fn is_api(service: &NetworkService) -> bool {
    (service.namespace.as_str(), service.name.as_str()) == API_SERVICE
}

pub(crate) fn warning(service: &NetworkService, message: String) -> NetworkWarning {
    NetworkWarning {
        is_policy: false,
        namespace: service.namespace.clone(),
        name: service.name.clone(),
        message,
    }
}
