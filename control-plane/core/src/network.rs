//! The address ranges of a cluster, the Services of its API and name server, and the choice of a free address or port.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::{Range, RangeInclusive};

use bosun_proto::core_v1::{
    EndpointAddress, EndpointPort, EndpointSubset, Endpoints, Service, ServicePort, ServiceSpec,
};
use bosun_proto::network::{
    API_SERVICE, Ipv4Net, NODE_PREFIX_LENGTH, POD_CIDR_ANNOTATION, Ranges, SERVICE_CIDR_ANNOTATION,
    SETTINGS_NAMESPACE, overlap,
};
use bosun_proto::{IntOrString, Key, Kind, Object, Resource};

use crate::kinds::service::DNS_SERVICE;
use crate::state::{Snapshot, Write};
use crate::{kinds, stamp};

/// From 65,536 nodes to one.
const POD_PREFIX_LENGTHS: RangeInclusive<u8> = 8..=NODE_PREFIX_LENGTH;
/// From a million addresses to 16, which still include that of the name server.
const SERVICE_PREFIX_LENGTHS: RangeInclusive<u8> = 12..=28;
/// "This network", loopback, link-local, and multicast with the reserved range behind it. Source: RFC 6890 and RFC 5771.
pub(crate) const SPECIAL_RANGES: [Ipv4Net; 4] = [
    Ipv4Net::new_assert(Ipv4Addr::UNSPECIFIED, 8),
    Ipv4Net::new_assert(Ipv4Addr::new(127, 0, 0, 0), 8),
    Ipv4Net::new_assert(Ipv4Addr::new(169, 254, 0, 0), 16),
    Ipv4Net::new_assert(Ipv4Addr::new(224, 0, 0, 0), 3),
];
const API_PORT_NAME: &str = "https";

/// The ranges that a server is started with. An absent one stays as the cluster has recorded it, or gets the default.
#[derive(Clone, Copy, Debug, Default)]
pub struct RangeSettings {
    /// The range for pods.
    pub pods: Option<Ipv4Net>,
    /// The range for Services.
    pub services: Option<Ipv4Net>,
}

impl RangeSettings {
    /// The ranges of a new cluster, or why no cluster can have them.
    pub fn for_new_cluster(self) -> Result<Ranges, String> {
        self.replacing(Ranges::DEFAULT)
    }

    /// The ranges that this cluster shall have, or why it has to keep the recorded ones.
    pub fn for_cluster(self, snapshot: &Snapshot) -> Result<Ranges, String> {
        let wanted = self.replacing(snapshot.ranges().unwrap_or(Ranges::DEFAULT))?;
        match snapshot.user_of_replaced_range(wanted) {
            Some(user) => Err(format!(
                "{user} has an address in the old range; the change follows when no such object is left"
            )),
            None => Ok(wanted),
        }
    }

    fn replacing(self, old: Ranges) -> Result<Ranges, String> {
        let (pods, services) = (
            self.pods.unwrap_or(old.pods),
            self.services.unwrap_or(old.services),
        );
        for (option, range, lengths) in [
            ("--pod-cidr", pods, POD_PREFIX_LENGTHS),
            ("--service-cidr", services, SERVICE_PREFIX_LENGTHS),
        ] {
            if !lengths.contains(&range.prefix_len()) {
                return Err(format!(
                    "{option} {range}: the size must be from /{} to /{}",
                    lengths.start(),
                    lengths.end()
                ));
            }
            if range != range.trunc() {
                return Err(format!(
                    "{option} {range}: no range of this size starts there; write {}",
                    range.trunc()
                ));
            }
            if let Some(special) = SPECIAL_RANGES.iter().find(|special| overlap(**special, range)) {
                return Err(format!(
                    "{option} {range}: addresses in {special} cannot be routed; use a part of 10.0.0.0/8"
                ));
            }
        }
        if overlap(pods, services) {
            return Err(format!(
                "--pod-cidr {pods} and --service-cidr {services} overlap: give two separate ranges"
            ));
        }
        Ok(Ranges { pods, services })
    }
}

/// The writes that record the ranges, and keep the Services of the name server and of the API, whose Endpoints are these servers.
/// [`stamp::Stamp`] has to complete the new objects.
pub fn writes(snapshot: &Snapshot, ranges: Ranges, servers: &[SocketAddrV4]) -> Vec<Write> {
    let Some(stored) = snapshot.get(&Key::new(Kind::Namespace, "", SETTINGS_NAMESPACE)) else {
        return Vec::new();
    };
    let mut writes = Vec::new();
    if snapshot.ranges() != Some(ranges) {
        let mut namespace = stored.clone();
        let annotations = &mut namespace.metadata_mut().annotations;
        annotations.insert(POD_CIDR_ANNOTATION.into(), ranges.pods.to_string());
        annotations.insert(SERVICE_CIDR_ANNOTATION.into(), ranges.services.to_string());
        writes.push(Write::replace(stored, namespace));
    }
    let spec = ServiceSpec {
        cluster_ip: ranges.api_address().to_string(),
        ports: vec![ServicePort {
            name: API_PORT_NAME.into(),
            port: 443,
            target_port: servers
                .first()
                .map(|server| IntOrString::from(i32::from(server.port()))),
            ..ServicePort::default()
        }],
        ..ServiceSpec::default()
    };
    let service = Service {
        spec: Some(spec),
        ..Service::default()
    };
    writes.extend(api_object(snapshot, service.into()));
    writes.extend(api_object(
        snapshot,
        Endpoints {
            metadata: None,
            subsets: subsets(servers),
        }
        .into(),
    ));
    writes.extend(dns_service(snapshot, ranges));
    writes
}

/// Servers with the same port share a subset, as in Kubernetes. Patroni reads only the first one.
fn subsets(servers: &[SocketAddrV4]) -> Vec<EndpointSubset> {
    let mut by_port: BTreeMap<u16, Vec<EndpointAddress>> = BTreeMap::new();
    for server in servers.iter().filter(|server| !server.ip().is_loopback()) {
        by_port.entry(server.port()).or_default().push(EndpointAddress {
            ip: server.ip().to_string(),
            ..EndpointAddress::default()
        });
    }
    let subset = |(port, addresses): (u16, _)| EndpointSubset {
        addresses,
        ports: vec![EndpointPort {
            name: API_PORT_NAME.into(),
            port: port.into(),
            ..EndpointPort::default()
        }],
        not_ready_addresses: Vec::new(),
    };
    by_port.into_iter().map(subset).collect()
}

/// Creates the Service of the name server, or restores everything but its metadata. A user's Service of that name stays.
fn dns_service(snapshot: &Snapshot, ranges: Ranges) -> Option<Write> {
    let port = |name: &str, protocol: &str| ServicePort {
        name: name.into(),
        protocol: protocol.into(),
        port: 53,
        ..ServicePort::default()
    };
    let mut wanted = Object::from(Service {
        spec: Some(ServiceSpec {
            cluster_ip: ranges.dns_address().to_string(),
            ports: vec![port("dns", "UDP"), port("dns-tcp", "TCP")],
            ..ServiceSpec::default()
        }),
        ..Service::default()
    });
    kinds::fill_defaults(&mut wanted);
    let metadata = wanted.metadata_mut();
    metadata.namespace = DNS_SERVICE.0.into();
    metadata.name = DNS_SERVICE.1.into();
    metadata.labels = [("k8s-app".into(), DNS_SERVICE.1.into())].into();
    let write = match snapshot.get(&wanted.key()) {
        None => Write::Create(wanted),
        Some(stored) if snapshot.is_name_server(Service::from_object(stored)?) => restore(stored, wanted)?,
        Some(_) => return None,
    };
    // A full quota would also fail the writes for the API's Service.
    snapshot.exceeded_quota([&write]).is_none().then_some(write)
}

/// Creates the object under the name of the API's Service, or restores everything but its metadata.
fn api_object(snapshot: &Snapshot, mut wanted: Object) -> Option<Write> {
    kinds::fill_defaults(&mut wanted);
    let metadata = wanted.metadata_mut();
    (metadata.namespace, metadata.name) = (API_SERVICE.0.into(), API_SERVICE.1.into());
    // Monitoring programs select it by these labels. Source: Kubernetes.
    metadata.labels = [
        ("component".into(), "apiserver".into()),
        ("provider".into(), "kubernetes".into()),
    ]
    .into();
    let Some(stored) = snapshot.get(&wanted.key()) else {
        return Some(Write::Create(wanted));
    };
    restore(stored, wanted)
}

fn restore(stored: &Object, mut wanted: Object) -> Option<Write> {
    wanted.metadata_mut().clone_from(stored.metadata());
    wanted.metadata_mut().generation += 1;
    (!wanted.spec_equal(stored)).then(|| Write::replace(stored, wanted))
}

/// Names the Service that has a port, for the author of another one, who may have no right to read other namespaces.
pub fn holder_name(holder: &Key, asking: &Key) -> String {
    if holder.namespace == asking.namespace {
        format!("the Service {}", holder.name)
    } else {
        "a Service in another namespace".to_owned()
    }
}

/// Picks free numbers for one object, as if at random. So concurrent decisions rarely pick the same, and a number that was just released
/// is rarely used again at once.
pub struct FreeNumbers {
    seed: String,
    draws: u64,
}

impl FreeNumbers {
    /// After this many draws, the range is so full that all of it is searched.
    const DRAWS_MAX: usize = 32;

    /// The same arguments give the same numbers.
    pub fn new(uid: &str, version: u64) -> Self {
        Self {
            seed: format!("{uid}/{version}"),
            draws: 0,
        }
    }

    /// `None` if the range is used up. Until it is nearly full, its start is left to manifests that name their number, as in Kubernetes.
    pub fn pick(&mut self, range: Range<u32>, is_free: impl Fn(u32) -> bool) -> Option<u32> {
        let left_out = (range.len() / 32).clamp(16, 256);
        let upper = range.clone().skip(left_out);
        let drawn =
            (0..Self::DRAWS_MAX).find_map(|_| self.draw(upper.clone()).filter(|number| is_free(*number)));
        drawn.or_else(|| {
            let free: Vec<u32> = range.filter(|number| is_free(*number)).collect();
            self.draw(free.into_iter())
        })
    }

    fn draw(&mut self, mut numbers: impl ExactSizeIterator<Item = u32>) -> Option<u32> {
        self.draws += 1;
        let (bits, ..) = stamp::derived("", &format!("{}/{}", self.seed, self.draws)).as_fields();
        numbers.nth((bits as usize).checked_rem(numbers.len())?)
    }
}
