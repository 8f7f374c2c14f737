//! Which pod has which devices. A pod gets all its devices before its first container starts, and keeps them until its last
//! container has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bosun_host::Disk;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::{Container, Pod};
use serde::{Deserialize, Serialize};

use super::{Devices, Offer};
use crate::error::AgentError;

/// The file in the agent's data directory.
const FILE: &str = "devices.json";

/// The names of devices, by pod uid and resource. No two pods have the same device. Pods that have ended stay until the next
/// assignment, which saves a write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Assignments {
    pods: BTreeMap<Arc<str>, BTreeMap<String, Vec<String>>>,
}

impl Assignments {
    pub(super) fn load(disk: &dyn Disk, directory: &Path) -> Result<Self, AgentError> {
        let path = directory.join(FILE);
        match disk
            .read(&path)
            .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))
        {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            loaded => loaded.map_err(|source| AgentError::DeviceAssignments { path, source }),
        }
    }

    /// Has to succeed before a container gets a device, because the container may outlive this agent.
    pub(crate) fn save(&self, disk: &dyn Disk, directory: &Path) -> Result<(), String> {
        let path = directory.join(FILE);
        let bytes = serde_json::to_vec(self).expect("all keys are text");
        disk.write_atomically(&path, &bytes)
            .map_err(|error| format!("cannot save the pod's devices in {}: {error}", path.display()))
    }

    /// The devices of a pod for people, if it has any.
    pub(crate) fn describe(&self, uid: &str) -> Option<String> {
        let resources = self.pods.get(uid)?.iter();
        let lists: Vec<String> = resources
            .map(|(resource, names)| format!("{resource}={}", names.join(",")))
            .collect();
        Some(lists.join(" "))
    }

    /// The resources of which a pod has devices.
    pub(crate) fn resources(&self, uid: &str) -> impl Iterator<Item = &String> {
        self.pods.get(uid).into_iter().flat_map(BTreeMap::keys)
    }

    pub(super) fn of(&self, uid: &str, resource: &str) -> &[String] {
        let names = self.pods.get(uid).and_then(|resources| resources.get(resource));
        names.map_or(&[], Vec::as_slice)
    }
}

impl Devices {
    /// Whether the pod requests devices that it does not have, or that the node no longer offers.
    pub(crate) fn is_lacking(&self, pod: &Pod) -> bool {
        self.requested(pod).any(|(resource, offer, count)| {
            let names = self.assignments.of(&pod.metadata().uid, resource);
            names.len() < count || names.iter().any(|name| offer.find(name).is_none())
        })
    }

    /// The assignments after the pod has got all its devices; `None` if too few are free. `may_run` says whether the pod with a uid
    /// has containers, or may start some.
    pub(crate) fn assign(&self, pod: &Pod, may_run: impl Fn(&str) -> bool) -> Option<Assignments> {
        let uid = pod.metadata().uid.as_str();
        let mut pods = self.assignments.pods.clone();
        pods.retain(|other, _| &**other != uid && may_run(other));
        let mut chosen = self.assignments.pods.get(uid).cloned().unwrap_or_default();
        for (resource, offer, count) in self.requested(pod) {
            let taken: BTreeSet<&String> = pods
                .values()
                .filter_map(|resources| resources.get(resource))
                .flatten()
                .collect();
            let free = offer.devices.iter().filter(|device| {
                !device
                    .aliases
                    .iter()
                    .chain([&device.name])
                    .any(|name| taken.contains(name))
            });
            let names: Vec<String> = free.take(count).map(|device| device.name.clone()).collect();
            if names.len() < count {
                return None;
            }
            chosen.insert(resource.clone(), names);
        }
        pods.insert(uid.into(), chosen);
        Some(Assignments { pods })
    }

    /// The offered resources that a pod requests, with how many devices it needs.
    fn requested(&self, pod: &Pod) -> impl Iterator<Item = (&String, &Offer, usize)> {
        self.offers.iter().filter_map(move |(resource, offer)| {
            let count = positions(pod, resource).values().map(|range| range.end).max()?;
            Some((resource, offer, count))
        })
    }
}

/// Where the devices of each container that requests a resource are in the list of its pod. Later containers reuse the devices of an
/// init container, so the list is as long as the request that the scheduler counts.
pub(super) fn positions<'a>(pod: &'a Pod, resource: &str) -> BTreeMap<&'a str, Range<usize>> {
    let mut positions = BTreeMap::new();
    let Some(spec) = &pod.spec else {
        return positions;
    };
    let first = spec
        .init_containers
        .iter()
        .map(|container| (container, container.is_sidecar()));
    let mut start = 0_usize;
    for (container, keeps_them) in first.chain(spec.containers.iter().map(|container| (container, true))) {
        let end = start.saturating_add(request(container, resource).unwrap_or(0));
        if end > start {
            positions.insert(container.name.as_str(), start..end);
        }
        if keeps_them {
            start = end;
        }
    }
    positions
}

/// Admission has set a missing request to the limit.
fn request(container: &Container, resource: &str) -> Option<usize> {
    usize::try_from(container.resources.as_ref()?.requests.get(resource)?.value()).ok()
}
