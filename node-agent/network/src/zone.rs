//! The DNS records of the cluster. Source: Kubernetes' specification of DNS-based service discovery, schema 1.0.1.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use bosun_proto::Kind;
use bosun_proto::network::{CLUSTER_DOMAIN, protocol_name, record_key};
use bosun_proto::node::{NetworkBackend, NetworkService};
use hickory_proto::rr::rdata::{CNAME, NS, PTR, SOA, SRV, TXT};
use hickory_proto::rr::{Name, RData, Record};

use crate::View;
use crate::endpoints::{hostname, port_number, port_of};

/// How long clients may keep an answer. Short, because the addresses of pods change.
pub(crate) const TTL_SECONDS: u32 = 5;

/// What the cluster knows of a name.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// The name exists, with these records of all types.
    Found(Vec<RData>),
    /// The name would be the cluster's, and does not exist.
    Missing,
    /// The node's own name servers have to answer.
    Foreign,
}

pub(crate) fn lookup(view: &View, name: &Name) -> Lookup {
    let labels: Vec<String> = name
        .iter()
        .map(|label| String::from_utf8_lossy(label).to_ascii_lowercase())
        .collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    if let [fourth, third, second, first, "in-addr", "arpa"] = labels[..]
        && let Ok(address) = [first, second, third, fourth].join(".").parse()
    {
        return reverse(view, address);
    }
    let domain: Vec<&str> = CLUSTER_DOMAIN.split('.').collect();
    match labels.strip_suffix(&domain[..]) {
        Some(labels) => in_cluster(view, labels).map_or(Lookup::Missing, Lookup::Found),
        None => Lookup::Foreign,
    }
}

/// Tells caches how long a name stays missing.
pub(crate) fn start_of_authority() -> Option<Record> {
    let zone = absolute(CLUSTER_DOMAIN)?;
    let data = SOA::new(zone.clone(), zone.clone(), 1, 0, 0, 0, TTL_SECONDS);
    Some(Record::from_rdata(zone, TTL_SECONDS, RData::SOA(data)))
}

fn in_cluster(view: &View, labels: &[&str]) -> Option<Vec<RData>> {
    let name_server = || Some(vec![RData::A(view.name_server()?.into())]);
    match labels {
        [] => {
            let server = absolute(&format!("ns.dns.{CLUSTER_DOMAIN}"))?;
            Some(vec![start_of_authority()?.data, RData::NS(NS(server))])
        }
        ["ns", "dns"] => name_server(),
        // Charts name this Service as the resolver of nginx. A user's own Service of that name comes first.
        ["kube-dns", "kube-system", "svc"]
            if view
                .service(&record_key(Kind::Service, "kube-system", "kube-dns"))
                .is_none() =>
        {
            name_server()
        }
        // A name with names below it exists. Source: RFC 8020.
        ["svc" | "pod" | "dns"] | [_, "pod"] | ["kube-system", "svc"] => Some(Vec::new()),
        ["_tcp" | "_udp" | "_sctp", name, namespace, "svc"] => view
            .service(&record_key(Kind::Service, namespace, name))
            .map(|_| Vec::new()),
        ["dns-version"] => Some(vec![RData::TXT(TXT::try_new([*b"1.0.1"].into_iter()).ok()?)]),
        [address, _, "pod"] => Some(vec![RData::A(
            address.replace('-', ".").parse::<Ipv4Addr>().ok()?.into(),
        )]),
        [namespace, "svc"] => view.services_in(namespace).next().map(|_| Vec::new()),
        [below @ .., name, namespace, "svc"] => {
            let records = match view.service(&record_key(Kind::Service, namespace, name)) {
                Some(service) if below.is_empty() => of_service(service, below),
                service => {
                    let alias = labels[..=below.len()].join(".");
                    let aliased = view
                        .services_in(namespace)
                        .find(|found| found.aliases.contains(&alias));
                    aliased
                        .map(|found| of_service(found, &[]))
                        .or_else(|| Some(of_service(service?, below)))?
                }
            };
            Some(records).filter(|records| !records.is_empty())
        }
        _ => None,
    }
}

/// The records of the name that has these labels before that of the Service.
fn of_service(service: &NetworkService, labels: &[&str]) -> Vec<RData> {
    let addresses = |addresses: BTreeSet<u32>| {
        addresses
            .into_iter()
            .map(|address| RData::A(Ipv4Addr::from(address).into()))
    };
    match labels {
        [] if !service.external_name.is_empty() => {
            Vec::from_iter(absolute(&service.external_name).map(|name| RData::CNAME(CNAME(name))))
        }
        [] => {
            let of_backends = || ready(service).map(|backend| backend.address).collect();
            let found = service
                .cluster_ip
                .map_or_else(of_backends, |address| BTreeSet::from([address]));
            // Beyond the specification. Members of StatefulSets find each other by these SRV records.
            let ports = (0..service.ports.len()).flat_map(|index| locations(service, index));
            addresses(found).chain(ports).collect()
        }
        [label] => {
            let named = ready(service).filter(|backend| hostname(backend) == *label);
            addresses(named.map(|backend| backend.address).collect()).collect()
        }
        [name, protocol] => {
            let index = service.ports.iter().position(|port| {
                let has_protocol =
                    protocol.eq_ignore_ascii_case(&format!("_{}", protocol_name(port.protocol)));
                has_protocol && !port.name.is_empty() && name.strip_prefix('_') == Some(&port.name)
            });
            index.map(|index| locations(service, index)).unwrap_or_default()
        }
        _ => Vec::new(),
    }
}

/// The SRV records of the port with this index.
fn locations(service: &NetworkService, index: usize) -> Vec<RData> {
    let record =
        |port: Option<u16>, backend| Some(RData::SRV(SRV::new(0, 1, port?, name_of(service, backend)?)));
    match service.cluster_ip {
        Some(_) => Vec::from_iter(record(port_number(service.ports[index].port), None)),
        None => ready(service)
            .filter_map(|backend| record(port_of(backend, index), Some(backend)))
            .collect(),
    }
}

/// Only for the cluster's ranges, so that a user who may write Endpoints cannot rename other machines.
fn reverse(view: &View, address: Ipv4Addr) -> Lookup {
    if !view
        .ranges()
        .is_some_and(|ranges| ranges.pods.contains(&address) || ranges.services.contains(&address))
    {
        return Lookup::Foreign;
    }
    let mut names = Vec::new();
    for service in view.services() {
        if service.cluster_ip == Some(address.to_bits()) {
            names.extend(name_of(service, None));
        } else if service.cluster_ip.is_none() {
            let backends = ready(service).filter(|backend| backend.address == address.to_bits());
            names.extend(backends.filter_map(|backend| name_of(service, Some(backend))));
        }
    }
    if names.is_empty() {
        return Lookup::Missing;
    }
    Lookup::Found(names.into_iter().map(|name| RData::PTR(PTR(name))).collect())
}

fn ready(service: &NetworkService) -> impl Iterator<Item = &NetworkBackend> {
    service.backends.iter().filter(|backend| backend.ready)
}

fn name_of(service: &NetworkService, backend: Option<&NetworkBackend>) -> Option<Name> {
    let label = backend.map(|backend| hostname(backend) + ".").unwrap_or_default();
    absolute(&format!(
        "{label}{}.{}.svc.{CLUSTER_DOMAIN}",
        service.name, service.namespace
    ))
}

/// `None` if the text is no domain name.
pub(crate) fn absolute(name: &str) -> Option<Name> {
    Name::from_ascii(format!("{}.", name.trim_end_matches('.'))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{backend, service, view};

    #[test]
    fn kube_dns_is_the_name_server_of_a_private_network() {
        let address = Ipv4Addr::new(10, 191, 7, 1);
        let mut view = view([]);
        view.private_name_server = Some(address);
        let name = absolute("kube-dns.kube-system.svc.cluster.local").unwrap();
        assert_eq!(
            lookup(&view, &name),
            Lookup::Found(vec![RData::A(address.into())])
        );
    }

    #[test]
    fn an_alias_counts_in_its_namespace_and_hides_no_service() {
        let aliases = ["my_db", "db.local", "web"].map(str::to_owned).into();
        let db = NetworkService {
            aliases,
            ports: Vec::new(),
            ..service("db", "10.96.0.2", [])
        };
        let view = view([
            db,
            NetworkService {
                ports: Vec::new(),
                ..service("web", "10.96.0.3", [])
            },
        ]);
        let found = |last| Lookup::Found(vec![RData::A(Ipv4Addr::new(10, 96, 0, last).into())]);
        for (name, expected) in [
            ("MY_DB.default", found(2)),
            ("db.local.default", found(2)),
            ("web.default", found(3)),
            ("my_db.other", Lookup::Missing),
        ] {
            let full = absolute(&format!("{name}.svc.cluster.local")).unwrap();
            assert_eq!(lookup(&view, &full), expected, "{name}");
        }
    }

    #[test]
    fn a_service_called_kube_dns_keeps_its_name() {
        let name = absolute("kube-dns.kube-system.svc.cluster.local").unwrap();
        let own = RData::A(Ipv4Addr::new(10, 96, 0, 53).into());
        for (address, expected) in [
            ("10.96.0.53", Lookup::Found(vec![own])),
            ("None", Lookup::Missing),
        ] {
            let view = view([NetworkService {
                namespace: "kube-system".to_owned(),
                ports: Vec::new(),
                ..service("kube-dns", address, [])
            }]);
            assert_eq!(lookup(&view, &name), expected);
        }
    }

    #[test]
    fn names_follow_the_specification() {
        let member = NetworkBackend {
            hostname: "db-0".to_owned(),
            ..backend("10.192.1.2", 5432)
        };
        let leaving = NetworkBackend {
            ready: false,
            ..backend("10.192.1.4", 5432)
        };
        let view = view([
            service("web", "10.96.0.20", []),
            service(
                "db",
                "None",
                [member, backend("10.192.1.3", 5432), leaving.clone()],
            ),
            service("empty", "None", [leaving]),
            NetworkService {
                external_name: "example.com".to_owned(),
                ..service("far", "None", [])
            },
        ]);
        for (name, expected) in [
            ("WEB.@", "10.96.0.20, 0 1 80 web.@."),
            ("_http._tcp.web.@", "0 1 80 web.@."),
            ("_http._udp.web.@", "Missing"),
            ("_tcp.web.@", ""),
            ("_tcp.other.@", "Missing"),
            (
                "cluster.local",
                "cluster.local. cluster.local. 1 0 0 0 5, ns.dns.cluster.local.",
            ),
            ("ns.dns.cluster.local", "10.96.0.10"),
            ("kube-dns.kube-system.svc.cluster.local", "10.96.0.10"),
            ("kube-system.svc.cluster.local", ""),
            ("kube-dns.@", "Missing"),
            (
                "db.@",
                "10.192.1.2, 10.192.1.3, 0 1 5432 db-0.db.@., 0 1 5432 10-192-1-3.db.@.",
            ),
            ("db-0.db.@", "10.192.1.2"),
            ("10-192-1-3.db.@", "10.192.1.3"),
            ("10-192-1-4.db.@", "Missing"),
            ("empty.@", "Missing"),
            ("far.@", "example.com."),
            ("example.com.@", "Missing"),
            ("@", ""),
            ("web.svc.cluster.local", "Missing"),
            ("1-2-3-4.any.pod.cluster.local", "1.2.3.4"),
            ("dns-version.cluster.local", "1.0.1"),
            ("20.0.96.10.in-addr.arpa", "web.@."),
            ("2.1.192.10.in-addr.arpa", "db-0.db.@."),
            ("9.1.192.10.in-addr.arpa", "Missing"),
            ("1.2.0.192.in-addr.arpa", "Foreign"),
            ("mycluster.local", "Foreign"),
        ] {
            let whole = |text: &str| text.replace('@', "default.svc.cluster.local");
            let found = match lookup(&view, &absolute(&whole(name)).unwrap()) {
                Lookup::Found(records) => records
                    .iter()
                    .map(RData::to_string)
                    .collect::<Vec<_>>()
                    .join(", "),
                other => format!("{other:?}"),
            };
            assert_eq!(found, whole(expected), "{name}");
        }
    }
}
