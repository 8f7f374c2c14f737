//! How services find each other, and how clients find them.

use super::fields::{Service, remaining, text_of};
use bosun_core::kinds::service::{ALIASES_ANNOTATION, ALIASES_MAX, ALL_PORTS_ANNOTATION, is_alias};
use bosun_proto::network::RESERVED_PORTS;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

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
    /// The service that has each published protocol and port.
    published: BTreeMap<(String, u16), String>,
}

impl Network {
    /// Takes the keys that give a name to this service or to another one. Returns the hostname of its pod.
    pub(super) fn add(&mut self, service: &mut Service) -> Option<String> {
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
                service.warn(&format!(
                    "networks.{network}.{key} is left out: let clients use the name {}",
                    service.label
                ));
            }
        }
        if !networks.is_empty() {
            self.networks
                .insert(service.name.clone(), networks.into_keys().collect());
        }
        self.aliases
            .entry(service.name.clone())
            .or_default()
            .extend(names);
        for link in service.take::<Vec<String>>("links") {
            if let Some((other, alias)) = link.split_once(':') {
                self.aliases
                    .entry(other.to_owned())
                    .or_default()
                    .insert(alias.to_owned());
            }
        }
        let hostname = hostname?;
        let is_valid = is_alias(&hostname) && !hostname.contains(['_', '.']) && hostname.len() < 64;
        if !is_valid {
            service.warn(&format!("{hostname} is no hostname for a pod, so the pod has another one; other pods still find it by that name"));
        }
        is_valid.then_some(hostname)
    }

    /// The warnings about networks that have kept services apart, or from the outside.
    pub(super) fn warnings(&self, definitions: &BTreeMap<String, Value>) -> Vec<String> {
        let mut warnings = Vec::new();
        for (service, own) in &self.networks {
            let apart = self
                .networks
                .iter()
                .filter(|(other, theirs)| *other > service && own.is_disjoint(theirs));
            let apart: Vec<&str> = apart.map(|(other, _)| other.as_str()).collect();
            if !apart.is_empty() {
                let apart = apart.join(", ");
                warnings.push(format!("service {service}: networks no longer keep it apart from {apart}; add a NetworkPolicy for that"));
            }
        }
        for (name, definition) in definitions {
            let is_default = |key: &String| key == "name" || (key == "driver" && definition[key] == "bridge");
            for key in remaining(definition, "").iter().filter(|key| !is_default(key)) {
                let advice = match key.as_str() {
                    "internal" => {
                        "its services can now connect to the outside; add a NetworkPolicy against that"
                    }
                    "external" => "import the other services of this network into the same namespace",
                    _ => "all pods share the cluster's network",
                };
                warnings.push(format!("network {name}: {key} is left out: {advice}"));
            }
        }
        warnings
    }

    /// The Service by which other pods reach all ports of a service.
    pub(super) fn internal(&self, service: &mut Service, pod: &Value) -> Value {
        service.take::<Value>("expose");
        let names = self.aliases.get(&service.name).into_iter().flatten();
        let names: BTreeSet<String> = names.map(|name| name.to_ascii_lowercase()).collect();
        let check = pod["containers"][0]["readinessProbe"]["exec"]["command"].to_string();
        // Such a check could never succeed if the name led only to pods that have passed it.
        let checks_itself = names
            .iter()
            .any(|name| check.contains(&format!("//{name}")) || check.contains(&format!("{name}:")));
        let mut aliases = Vec::new();
        for name in names
            .into_iter()
            .filter(|name| *name != service.label.as_str())
            .collect::<Vec<_>>()
        {
            if is_alias(&name) && aliases.len() < ALIASES_MAX {
                aliases.push(name);
            } else {
                service.warn(&format!(
                    "the name {name} is left out: let clients use {}",
                    service.label
                ));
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

    /// The ports of the LoadBalancer of a service. `scope` is the option of commands for the namespace.
    pub(super) fn published(&mut self, service: &mut Service, scope: &str) -> Vec<Value> {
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
            let forward = format!(
                "`bosun port-forward deployment/{} {}:{target}{scope}` reaches it",
                service.label,
                port.unwrap_or(target)
            );
            let Some(port) = port.filter(|port| *port != 0) else {
                service.warn(&format!("port {target} is not published, because the file names no port of the host for it; {forward}"));
                continue;
            };
            if !matches!(host_ip.as_str(), "" | "0.0.0.0" | "::") {
                service.warn(&format!(
                    "port {port} is not published, because it is bound to {host_ip} alone; {forward}"
                ));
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
pub(super) fn configure(service: &mut Service, pod: &mut Value) {
    match service.take_text(&["network_mode"]).as_deref() {
        None | Some("bridge" | "default") => {}
        Some("host") => (pod["hostNetwork"], pod["dnsPolicy"]) = (json!(true), json!("ClusterFirstWithHostNet")),
        Some("none") => service.warn("network_mode is left out: the pod has a network; add a NetworkPolicy against that"),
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
            Some(_) | None => service.warn(&format!(
                "extra_hosts {entry} is left out: the pod may run on any node; give the address of the machine that you mean"
            )),
        }
    }
    pod["hostAliases"] = hosts.into();
}
