//! The paths of the proxy, and the pod and port that they lead to. Pure.

use std::fmt;

use bosun_core::access::rbac::{AccessTarget, AccessedObject};
use bosun_core::admission::review::ready_backends;
use bosun_core::kinds::{pod, service};
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Pod, Service};
use bosun_proto::pod_runtime::from_image;
use bosun_proto::{Key, Kind};
use percent_encoding::percent_decode_str;

/// `/api/v1/namespaces/NAMESPACE/pods/[SCHEME:]NAME[:PORT]/proxy`, or the same with `services`, and whatever follows.
pub(in crate::api::rest) struct ProxyPath {
    kind: Kind,
    namespace: String,
    /// With scheme and port. Roles name it in this form, too. Source: Kubernetes.
    name: String,
    /// The path up to `/proxy`, as the client wrote it.
    pub(super) prefix: String,
}

/// Where a request goes.
pub(super) struct Destination {
    /// The pod or Service in the path.
    pub(super) named: Key,
    pub(super) pod: String,
    pub(super) port: u16,
    pub(super) uses_tls: bool,
    /// For the header `Host`.
    pub(super) host: String,
}

impl fmt::Display for Destination {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "port {} of pod {:?}", self.port, self.pod)
    }
}

impl ProxyPath {
    pub(in crate::api::rest) fn parse(path: &str) -> Option<Self> {
        let mut segments = path.strip_prefix("/api/v1/namespaces/")?.split('/');
        let (namespace, plural, name) = (segments.next()?, segments.next()?, segments.next()?);
        if segments.next()? != "proxy" || namespace.is_empty() || name.is_empty() {
            return None;
        }
        Some(Self {
            kind: [Kind::Pod, Kind::Service]
                .into_iter()
                .find(|kind| kind.info().plural == plural)?,
            namespace: percent_decode_str(namespace).decode_utf8_lossy().into_owned(),
            name: percent_decode_str(name).decode_utf8_lossy().into_owned(),
            prefix: format!("/api/v1/namespaces/{namespace}/{plural}/{name}/proxy"),
        })
    }

    /// What roles know it as.
    pub(in crate::api::rest) fn target(&self) -> AccessTarget<'_> {
        AccessTarget::Object(AccessedObject {
            group: "",
            resource: self.kind.info().plural,
            subresource: "proxy",
            namespace: &self.namespace,
            name: &self.name,
        })
    }

    /// `random` chooses among the ready pods of a Service.
    pub(super) fn destination(&self, snapshot: &Snapshot, random: u64) -> Result<Destination, Refusal> {
        let parts: Vec<&str> = self.name.splitn(3, ':').collect();
        let (uses_tls, name, port) = match parts[..] {
            [name] => (false, name, ""),
            [name, port] | ["" | "http", name, port] => (false, name, port),
            ["https", name, port] => (true, name, port),
            _ => {
                return Err(Refusal::BadRequest(format!(
                    "{:?} is none of NAME, NAME:PORT and https:NAME:PORT",
                    self.name
                )));
            }
        };
        let named = Key::new(self.kind, &self.namespace, name);
        let (name, port) = match self.kind {
            Kind::Service => backend(snapshot, &named, port, random)?,
            _ => (name.to_owned(), port.to_owned()),
        };
        let key = Key::new(Kind::Pod, &self.namespace, &name);
        let Some(found) = snapshot.find_key::<Pod>(&key) else {
            return Err(Refusal::NotFound(key));
        };
        let default = if uses_tls { 443 } else { 80 };
        let port = port_of(found, &port, default)
            .map_err(|problem| Refusal::BadRequest(format!("pod {name:?} {problem}")))?;
        let address = &pod::status(found).pod_ip;
        let host = if address.contains(':') {
            format!("[{address}]:{port}")
        } else {
            format!("{address}:{port}")
        };
        Ok(Destination {
            named,
            pod: name,
            port,
            uses_tls,
            host,
        })
    }
}

/// A ready pod behind the Service's port with this name or number, and the pod's port.
fn backend(snapshot: &Snapshot, key: &Key, port: &str, random: u64) -> Result<(String, String), Refusal> {
    let found = snapshot
        .find_key::<Service>(key)
        .ok_or_else(|| Refusal::NotFound(key.clone()))?;
    let ports = &service::spec(found).ports;
    let only = ports.first().filter(|_| port.is_empty() && ports.len() == 1);
    let offered = ports
        .iter()
        .find(|offered| offered.name == port || port.parse() == Ok(offered.port));
    let Some(offered) = offered.or(only) else {
        return Err(Refusal::Unavailable(format!(
            "service \"{}\" has no port {port:?}: name one of its ports, as NAME:PORT",
            key.name
        )));
    };
    let mut backends =
        ready_backends(snapshot, &key.namespace, &key.name, offered.port).map_err(Refusal::Unavailable)?;
    let (pod, port) = backends.swap_remove(usize::try_from(random).unwrap_or(0) % backends.len());
    Ok((pod, port.to_string()))
}

/// The pod's port with this name or number. Without either, its first one, or else `default`.
pub(super) fn port_of(pod: &Pod, asked: &str, default: i32) -> Result<u16, String> {
    let (spec, status) = (pod::spec(pod), pod::status(pod));
    if status.pod_ip.is_empty() || pod::is_finished(pod) {
        return Err("does not run".into());
    }
    let declared = spec
        .running_ports()
        .find(|port| asked.is_empty() || port.name == asked || asked.parse() == Ok(port.container_port));
    let has_own_network =
        !spec.host_network && status.pod_ip != status.host_ip && from_image(pod) != Some(false);
    let number = match declared {
        Some(port) => port.container_port,
        // Other ports belong to the node, or to the pods of other namespaces.
        None if !has_own_network => {
            return Err("uses the network of its node, where /proxy reaches only its containerPorts: add the port there".into());
        }
        None if asked.is_empty() => default,
        None => asked.parse().unwrap_or(0),
    };
    let number = u16::try_from(number).ok().filter(|number| *number != 0);
    number.ok_or_else(|| {
        format!("has no port {asked:?}: use a number from 1 to 65535, or the name of a containerPort")
    })
}
