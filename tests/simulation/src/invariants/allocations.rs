//! No cluster IP and no port of the nodes belongs to two Services at once.

use std::collections::BTreeMap;

use bosun_core::kinds::service;
use bosun_proto::core_v1::Service;
use bosun_proto::{Kind, Resource};

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    // By allocation and uid: the first and the last version with it. Services of the workload release nothing before their deletion.
    let mut spans = BTreeMap::<(String, &str), (u64, u64)>::new();
    let seen = notes.seen.iter().map(|seen| (seen.version, &seen.object));
    for (version, object) in seen.chain(notes.at_the_end(Kind::Service).map(|object| (u64::MAX, object))) {
        let Some(found) = Service::from_object(object) else {
            continue;
        };
        let spec = service::spec(found);
        let balanced = service::ingress(found)
            .iter()
            .flat_map(|entry| &entry.ports)
            .map(|port| port.port);
        let ports = spec
            .ports
            .iter()
            .map(|port| port.node_port)
            .chain(balanced)
            .filter(|port| *port != 0);
        for held in ports
            .map(|port| format!("port {port}"))
            .chain([spec.cluster_ip.clone()])
        {
            let span = spans
                .entry((held, &found.metadata().uid))
                .or_insert((version, version));
            *span = (span.0.min(version), span.1.max(version));
        }
    }
    for ((held, uid), (first, last)) in &spans {
        for ((other_held, other), (since, _)) in &spans {
            if held == other_held && uid != other && (first..=last).contains(&since) {
                return Err(format!(
                    "the Services {uid} and {other} both have {held} at version {since}"
                ));
            }
        }
    }
    Ok(())
}
