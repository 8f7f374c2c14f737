//! Which connections a trial makes to the backends of Services, and what their results mean. Pure.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bosun_core::kinds::{endpoint_slice, service};
use bosun_local_cluster::Connection;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::{Pod, Service, ServicePort};
use bosun_proto::discovery_v1::EndpointSlice;

use super::history::{History, Seen};

/// One port of one ready backend.
pub(super) struct Target {
    /// The uid of the Service.
    service: String,
    /// The port of the Service.
    port: i32,
    pod: String,
    pub(super) address: SocketAddr,
    /// The running processes of the pod.
    pub(super) pids: Vec<i32>,
}

/// The connections to one Service. The counts begin when the Service first works.
#[derive(Default)]
pub(super) struct Connections {
    pub(super) made: usize,
    pub(super) failed: usize,
    /// Why a connection of the latest round has failed.
    pub(super) problem: Option<String>,
    /// Why some connection could not be tried.
    pub(super) not_tried: Option<String>,
    /// A ready backend has run at some time.
    pub(super) had_backend: bool,
}

/// One round: each TCP port of each ready backend of each Service.
pub(super) fn targets(history: &History) -> Vec<Target> {
    let mut targets = Vec::new();
    for (seen, service) in services(history) {
        for (backend, address) in backends(history, seen) {
            targets.extend(tcp_ports(service).filter_map(|port| {
                let number = service::target_port(port, Pod::from_object(&backend.object)?)?;
                Some(Target {
                    service: seen.uid().to_owned(),
                    port: port.port,
                    pod: backend.name(),
                    address: SocketAddr::new(address.parse().ok()?, u16::try_from(number).ok()?),
                    pids: history.processes.get(backend.uid()).cloned().unwrap_or_default(),
                })
            }));
        }
    }
    targets
}

/// Takes in a round. A Service has an outage while no backend accepts on one of its ports.
pub(super) fn note(history: &mut History, round: &[(Target, Connection)]) {
    let mut all = BTreeMap::new();
    for (seen, service) in services(history) {
        let has_backend = backends(history, seen)
            .iter()
            .any(|(pod, _)| history.is_running(pod));
        let ports: Vec<i32> = tcp_ports(service).map(|port| port.port).collect();
        all.insert(seen.uid().to_owned(), (has_backend, ports));
    }
    for (uid, (has_backend, ports)) in all {
        let (now, seen) = (
            history.now,
            history.objects.get_mut(&uid).expect("it was just found"),
        );
        let (mut is_served, mut accepted, mut problems) = (has_backend, 0, Vec::new());
        for port in ports {
            let own: Vec<_> = round
                .iter()
                .filter(|(target, _)| target.service == uid && target.port == port)
                .collect();
            is_served &= own
                .iter()
                .any(|(_, result)| !matches!(result, Connection::Failed(_)));
            if own.is_empty() {
                problems.push(format!("no ready backend for port {port}"));
            }
            for (target, result) in own {
                match result {
                    Connection::Accepted => accepted += 1,
                    Connection::Failed(why) => {
                        problems.push(format!("port {} of {}: {why}", target.address.port(), target.pod));
                    }
                    Connection::NotTried(why) => seen.connections.not_tried = Some(why.clone()),
                }
            }
        }
        seen.connections.had_backend |= has_backend;
        seen.connections.problem = problems.first().cloned();
        seen.started = seen.started.or(is_served.then_some(now));
        if seen.started.is_none() {
            continue;
        }
        seen.connections.made += accepted + problems.len();
        seen.connections.failed += problems.len();
        if seen.set_low(!is_served, now, "outage") {
            let text = format!(
                "{} is {}",
                seen.name(),
                if is_served { "up again" } else { "down" }
            );
            history.tell(text);
        }
    }
}

/// Whether all pods of a Service belong to Jobs that have ended, or have succeeded themselves. It needs no backend any more.
pub(super) fn has_done_its_work(history: &History, service: &Service) -> bool {
    let pods = history.objects.values().filter(|seen| {
        seen.object.metadata().namespace == service.metadata().namespace
            && Pod::from_object(&seen.object).is_some_and(|pod| service::selects(service, pod))
    });
    let mut pods = pods.peekable();
    pods.peek().is_some()
        && pods.all(|pod| {
            history
                .owner_of(pod)
                .map_or(pod.has_succeeded(), |owner| owner.until.is_some())
        })
}

/// Only TCP has a handshake that needs no knowledge of the application.
pub(super) fn tcp_ports(service: &Service) -> impl Iterator<Item = &ServicePort> {
    service::spec(service)
        .ports
        .iter()
        .filter(|port| port.protocol == "TCP")
}

fn services(history: &History) -> Vec<(&Seen, &Service)> {
    let mut services = Vec::new();
    for seen in history.subjects().filter(|seen| seen.needs_backends()) {
        if let Some(service) = Service::from_object(&seen.object)
            && !has_done_its_work(history, service)
        {
            services.push((seen, &**service));
        }
    }
    services
}

/// The pods that the EndpointSlices of a Service call ready, with their addresses.
fn backends<'a>(history: &'a History, service: &Seen) -> Vec<(&'a Seen, &'a String)> {
    let existing = history.objects.values().filter(|seen| seen.until.is_none());
    existing
        .filter_map(|seen| EndpointSlice::from_object(&seen.object))
        .filter(|slice| endpoint_slice::service_of(slice) == Some(service.object.key()))
        .flat_map(|slice| &slice.endpoints)
        .filter(|endpoint| endpoint_slice::is_ready(endpoint))
        .filter_map(|endpoint| {
            Some((
                history.objects.get(&endpoint.target_ref.as_ref()?.uid)?,
                endpoint.addresses.first()?,
            ))
        })
        .collect()
}
