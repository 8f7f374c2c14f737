//! How services find each other, and how clients find them.

use super::fields::{Service, remaining, text_of};
use super::project::SERVICE_LABEL;
use super::warnings::{Concern, Warning};
use bosun_core::kinds::service::{ALIASES_ANNOTATION, ALIASES_MAX, ALL_PORTS_ANNOTATION, is_alias};
use bosun_proto::network::RESERVED_PORTS;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const NOT_PUBLISHED: &str = "not published, because the file names no port for all addresses; use `bosun port-forward deployment/NAME PORT`, or x-bosun.domain";

#[derive(Deserialize)]
struct Port {
    target: u16,
    #[serde(default)]
    published: Value,
    #[serde(default)]
    host_ip: String,
    protocol: Option<String>,
}

/// The names and networks of all services.
#[derive(Default)]
pub(super) struct Network {
    /// By service.
    aliases: BTreeMap<String, BTreeSet<String>>,
    /// The networks of each service.
    networks: BTreeMap<String, BTreeSet<String>>,
    /// The names of objects, by service.
    labels: BTreeMap<String, String>,
    /// The service that has each published protocol and port.
    published: BTreeMap<(String, u16), String>,
}

impl Network {
    /// Takes the keys that give a name to this service or to another one. Sets the names by which its pod finds itself.
    pub(super) fn add(&mut self, service: &mut Service, pod: &mut Value) {
        self.labels.insert(service.name.clone(), service.label.clone());
        let is_cut_off = service.peek("network_mode") == "none";
        configure(service, pod);
        let hostname = service.take_text(&["hostname"]);
        let own = [
            Some(service.name.clone()),
            service.take_text(&["container_name"]),
            hostname.clone(),
        ];
        let mut names: Vec<String> = own.into_iter().flatten().collect();
        let networks: BTreeMap<String, Value> = service.take("networks");
        for (network, settings) in &networks {
            names.extend(
                settings["aliases"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(text_of),
            );
            for key in remaining(settings, "").iter().filter(|key| *key != "aliases") {
                service.warn(
                    Concern::Behaviour,
                    "left out; let clients use the name of the service",
                    format!("networks.{network}.{key}"),
                );
            }
        }
        if !networks.is_empty() || is_cut_off {
            self.networks
                .insert(service.name.clone(), networks.into_keys().collect());
        }
        self.aliases
            .entry(service.name.clone())
            .or_default()
            .extend(names.iter().cloned());
        for link in service.take::<Vec<String>>("links") {
            if let Some((other, alias)) = link.split_once(':') {
                self.aliases
                    .entry(other.to_owned())
                    .or_default()
                    .insert(alias.to_owned());
            }
        }
        let is_valid = |name: &String| is_alias(name) && !name.contains(['_', '.']) && name.len() < 64;
        if let Some(name) = hostname.as_ref().filter(|name| !is_valid(name)) {
            service.warn(Concern::Detail, "this is no hostname for a pod, so the pod has another one; other pods still find it by that name", name);
        }
        // Under Docker, a service's names lead to its container at once. A Service leads only to pods that have passed their check.
        let is_single = [service.peek("scale"), service.peek("deploy.replicas")]
            .iter()
            .all(|count| count.as_u64().is_none_or(|count| count <= 1));
        let hostname = hostname
            .filter(is_valid)
            .or_else(|| (is_single && pod["hostNetwork"] != true).then(|| service.label.clone()));
        let is_checked = |name: &String| {
            let mut words = service.check.iter().flat_map(|word| {
                word.split(|character| !super::super::variables::is_key_character(character))
            });
            words.any(|word| word.eq_ignore_ascii_case(name))
        };
        names.retain(|name| Some(name) != hostname.as_ref() && is_checked(name) && !name.contains('_'));
        if let Some(hosts) = pod["hostAliases"].as_array_mut().filter(|_| !names.is_empty()) {
            hosts.push(json!({"ip": "127.0.0.1", "hostnames": names.iter().map(|name| name.to_ascii_lowercase()).collect::<BTreeSet<_>>()}));
        }
        pod["hostname"] = json!(hostname);
    }

    /// The warnings about the settings of networks.
    pub(super) fn warnings(definitions: &BTreeMap<String, Value>) -> Vec<Warning> {
        let mut warnings = Vec::new();
        for (name, definition) in definitions {
            let is_kept = |key: &String| {
                ["name", "internal"].contains(&key.as_str())
                    || (key == "driver" && definition[key] == "bridge")
            };
            warnings.extend(remaining(definition, "").into_iter().filter(|key| !is_kept(key)).map(|detail| Warning {
                concern: Concern::Behaviour,
                kind: "left out of the network; to share a network, deploy the projects into one namespace",
                subject: name.clone(),
                detail,
            }));
        }
        warnings
    }

    /// The NetworkPolicy that keeps a service from others, and from the outside, as far as its networks do. `open` are its published ports.
    pub(super) fn policy(
        &self,
        service: &Service,
        definitions: &BTreeMap<String, Value>,
        open: &[Value],
    ) -> Option<Value> {
        let own = self.networks.get(&service.name)?;
        let apart = self
            .networks
            .iter()
            .filter(|(name, theirs)| **name != service.name && own.is_disjoint(theirs));
        let apart: Vec<&String> = apart.map(|(name, _)| &self.labels[name]).collect();
        let is_closed = own.iter().all(|name| {
            definitions
                .get(name)
                .is_some_and(|network| network["internal"] == true)
        });
        let mut spec = json!({"podSelector": {"matchLabels": {SERVICE_LABEL: service.label}}, "policyTypes": ["Ingress"]});
        let peers = match apart[..] {
            [] if !is_closed => return None,
            [] => json!([{"podSelector": {}}]),
            _ => {
                json!([{"podSelector": {"matchExpressions": [{"key": SERVICE_LABEL, "operator": "NotIn", "values": apart}]}}])
            }
        };
        if !own.is_empty() {
            spec["ingress"] = [json!({"from": peers})]
                .into_iter()
                .chain((!open.is_empty()).then(|| json!({"ports": open})))
                .collect();
        }
        if is_closed {
            spec["policyTypes"] = json!(["Ingress", "Egress"]);
        }
        if is_closed && !own.is_empty() {
            spec["egress"] = json!([{"to": peers}, {"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]}]);
        }
        Some(
            json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": service.label}, "spec": spec}),
        )
    }

    /// The Service by which other pods reach all ports of a service.
    pub(super) fn internal(&self, service: &mut Service) -> Value {
        service.take::<Value>("expose");
        let names = self.aliases.get(&service.name).into_iter().flatten();
        let names: BTreeSet<String> = names.map(|name| name.to_ascii_lowercase()).collect();
        // /etc/hosts of a pod cannot have such a name, and the check could never succeed if the name led only to pods that have passed it.
        let checks_itself = names
            .iter()
            .any(|name| name.contains('_') && service.check.iter().any(|word| word.contains(name.as_str())));
        let mut aliases = Vec::new();
        for name in names
            .into_iter()
            .filter(|name| *name != service.label.as_str())
            .collect::<Vec<_>>()
        {
            if is_alias(&name) && aliases.len() < ALIASES_MAX {
                aliases.push(name);
            } else {
                service.warn(
                    Concern::Behaviour,
                    "left out; let clients use the name of the service",
                    name,
                );
            }
        }
        let aliases = Some(aliases.join(", ")).filter(|text| !text.is_empty());
        json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": service.label, "annotations": {ALL_PORTS_ANNOTATION: "true", ALIASES_ANNOTATION: aliases}},
            "spec": {"selector": {"app": service.label}, "publishNotReadyAddresses": checks_itself.then_some(true)},
        })
    }

    /// The ports of the LoadBalancer of a service.
    pub(super) fn published(&mut self, service: &mut Service) -> Vec<Value> {
        let mut ports = Vec::new();
        for Port {
            target,
            published,
            host_ip,
            protocol,
        } in service.take::<Vec<Port>>("ports")
        {
            let protocol = protocol.as_deref().unwrap_or("tcp").to_ascii_uppercase();
            // Of a range, Docker takes the first port that is free.
            let port = text_of(&published).and_then(|range| range.split('-').next()?.parse::<u16>().ok());
            let Some(port) = port.filter(|port| *port != 0) else {
                service.warn(Concern::Behaviour, NOT_PUBLISHED, format!("port {target}"));
                continue;
            };
            if !matches!(host_ip.as_str(), "" | "0.0.0.0" | "::") {
                service.warn(Concern::Behaviour, NOT_PUBLISHED, format!("{host_ip}:{port}"));
            } else if RESERVED_PORTS.contains(&port.into()) {
                service.refuse(&format!(
                    "the nodes need port {port} themselves; publish another one"
                ));
            } else if let Some(first) = self
                .published
                .insert((protocol.clone(), port), service.name.clone())
            {
                // A service may list a port for IPv4 and for IPv6.
                if first != service.name {
                    service.refuse(&format!(
                        "the service {first} also publishes port {port}; publish another one"
                    ));
                }
            } else {
                let name = format!("{}-{port}", protocol.to_ascii_lowercase());
                let protocol = Some(protocol).filter(|protocol| protocol != "TCP");
                ports.push(json!({"name": name, "port": port, "targetPort": target, "protocol": protocol}));
            }
        }
        ports
    }
}

/// Sets the network of a pod, and its further lines of /etc/hosts.
fn configure(service: &mut Service, pod: &mut Value) {
    match service.take_text(&["network_mode"]).as_deref() {
        None | Some("bridge" | "default" | "none") => {}
        Some("host") => (pod["hostNetwork"], pod["dnsPolicy"]) = (json!(true), json!("ClusterFirstWithHostNet")),
        Some(mode) => service.refuse(&format!(
            "network_mode: {mode} cannot work, because each service gets its own pod; remove it, and move the container into the other pod afterwards"
        )),
    }
    let mut hosts = Vec::new();
    for entry in service.take::<Vec<String>>("extra_hosts") {
        match entry.split_once('=').or_else(|| entry.split_once(':')) {
            Some((name, address)) if address != "host-gateway" => {
                hosts.push(json!({"ip": address.trim_matches(['[', ']']), "hostnames": [name]}));
            }
            Some(_) | None => service.warn(Concern::Behaviour, "left out, because the pod may run on any node; give the address of the machine that you mean", entry.as_str()),
        }
    }
    pod["hostAliases"] = hosts.into();
}

/// The Service and the Ingress for `x-bosun.domain`, and the port that they lead to.
pub(super) fn domain(service: &mut Service) -> Option<(Vec<Value>, u64)> {
    let stated: Option<u64> = service.take("x-bosun.port");
    let hosts = service.take_text(&["x-bosun.domain"])?;
    let exposed = || {
        text_of(&service.peek("expose")[0])?
            .split('/')
            .next()?
            .parse()
            .ok()
    };
    let Some(port) = stated
        .or_else(|| service.peek("ports")[0]["target"].as_u64())
        .or_else(exposed)
    else {
        service.refuse("x-bosun.domain needs a port of the container; add x-bosun.port");
        return None;
    };
    let name = format!("{}-domain", service.label);
    let paths = json!([{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": name, "port": {"number": port}}}}]);
    let rules: Value = hosts
        .split_whitespace()
        .map(|host| json!({"host": host, "http": {"paths": paths}}))
        .collect();
    let spec = json!({"selector": {"app": service.label}, "ports": [{"port": port}]});
    let objects = vec![
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}),
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": service.label}, "spec": {"rules": rules}}),
    ];
    Some((objects, port))
}
