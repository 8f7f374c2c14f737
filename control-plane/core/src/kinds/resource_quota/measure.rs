//! What a name in `spec.hard` counts. `apply` decides by this module, so a change of it needs a new entry format.

use bosun_proto::absent_kinds::ABSENT_KINDS;
use bosun_proto::core_v1::{Service, ServiceSpec};
use bosun_proto::custom::is_custom_group;
use bosun_proto::{Kind, Object};

use crate::kinds::pod::totals::ResourceList;
use crate::kinds::resource_names::{self, COUNTS, ONE, OVERCOMMITTED, nanos};
use crate::kinds::{persistent_volume_claim as claim, pod, service};

/// The meaning of a name in `spec.hard`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Measure {
    /// The stored objects of a kind.
    Objects(Kind),
    /// The objects of a custom kind, which may be defined after the quota.
    CustomObjects {
        plural: String,
        group: String,
    },
    /// The objects of a kind that Bosun does not have.
    AbsentObjects,
    UnfinishedPods,
    /// A resource of unfinished pods.
    Compute(ResourceList, String),
    /// The claims of a StorageClass.
    Claims(String),
    /// The bytes that claims request: all claims, or those of a StorageClass.
    Storage(Option<String>),
    LoadBalancers,
    /// The node ports of Services, and the ports in that range on which the nodes listen for a LoadBalancer.
    NodePorts,
    /// Only the node ports, as up to entry format 6.
    AllocatedNodePorts,
}

impl Measure {
    /// `None` for a name that counts nothing.
    pub(crate) fn named(name: &str) -> Option<Self> {
        match name.split_once(".storageclass.storage.k8s.io/") {
            Some((class, "persistentvolumeclaims")) => return Some(Self::Claims(class.into())),
            Some((class, "requests.storage")) => return Some(Self::Storage(Some(class.into()))),
            _ => {}
        }
        match name {
            "pods" => Some(Self::UnfinishedPods),
            "requests.storage" => Some(Self::Storage(None)),
            "services.loadbalancers" => Some(Self::LoadBalancers),
            "services.nodeports" => Some(Self::NodePorts),
            _ if COUNTS.contains(&name) => Self::objects(name),
            _ => name
                .strip_prefix("count/")
                .map_or_else(|| Self::compute(name), Self::objects),
        }
    }

    /// What it counts in entries of this format.
    pub(crate) fn in_format(self, entry_format: u32) -> Self {
        if self == Self::NodePorts && entry_format < 7 {
            return Self::AllocatedNodePorts;
        }
        self
    }

    fn objects(resource: &str) -> Option<Self> {
        let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
        if is_custom_group(group) {
            return Some(Self::CustomObjects {
                plural: plural.into(),
                group: group.into(),
            });
        }
        let wanted = (plural, group, true);
        if ABSENT_KINDS
            .iter()
            .any(|kind| (kind.plural, kind.group, kind.namespaced) == wanted)
        {
            return Some(Self::AbsentObjects);
        }
        // Kubernetes does not count Events either. They have to report that a quota is used up.
        let mut kinds = Kind::ALL.iter().copied().filter(|kind| *kind != Kind::Event);
        kinds
            .find(|kind| (kind.info().plural, kind.info().group, kind.info().namespaced) == wanted)
            .map(Self::Objects)
    }

    fn compute(name: &str) -> Option<Self> {
        let (list, resource, is_counted) = match name.split_once('.') {
            Some(("limits", resource)) => (ResourceList::Limits, resource, OVERCOMMITTED.contains(&resource)),
            Some(("requests", resource)) => {
                let is_counted =
                    resource_names::is_of_containers(resource) || resource_names::is_extended(resource);
                (ResourceList::Requests, resource, is_counted)
            }
            _ => (
                ResourceList::Requests,
                name,
                resource_names::is_of_containers(name),
            ),
        };
        is_counted.then(|| Self::Compute(list, resource.into()))
    }

    /// How much an object uses, in units of 10^-9.
    pub(crate) fn of(&self, object: &Object) -> i128 {
        let has_class = |found, class: &String| claim::spec(found).storage_class_name.as_ref() == Some(class);
        match (self, object) {
            (Self::Objects(kind), _) if object.kind() == *kind => ONE,
            (Self::CustomObjects { plural, group }, Object::CustomObject(found))
                if found.plural == *plural && found.group() == group =>
            {
                ONE
            }
            (Self::UnfinishedPods, Object::Pod(found)) if !pod::is_finished(found) => ONE,
            (Self::Compute(list, resource), Object::Pod(found)) if !pod::is_finished(found) => {
                let spec = pod::spec(found);
                match (list, list.total(spec, resource)) {
                    (ResourceList::Limits, None) => 0,
                    (_, total) => total.unwrap_or(0) + spec.overhead.get(resource).map_or(0, nanos),
                }
            }
            (Self::Claims(class), Object::PersistentVolumeClaim(found))
                if has_class(found.as_ref(), class) =>
            {
                ONE
            }
            (Self::Storage(class), Object::PersistentVolumeClaim(found))
                if class.iter().all(|class| has_class(found.as_ref(), class)) =>
            {
                i128::from(claim::requested_bytes(found)) * ONE
            }
            (Self::LoadBalancers, Object::Service(found))
                if service::spec(found).r#type == "LoadBalancer" =>
            {
                ONE
            }
            (Self::NodePorts, Object::Service(found)) => {
                node_ports(service::spec(found)) + balanced_ports(found)
            }
            (Self::AllocatedNodePorts, Object::Service(found)) => node_ports(service::spec(found)),
            _ => 0,
        }
    }
}

fn balanced_ports(found: &Service) -> i128 {
    let ports = service::spec(found)
        .ports
        .iter()
        .filter(|_| service::is_balanced_by_nodes(found));
    ports
        .filter(|port| {
            port.port != port.node_port && service::NODE_PORTS.contains(&port.port.cast_unsigned())
        })
        .map(|_| ONE)
        .sum()
}

fn node_ports(spec: &ServiceSpec) -> i128 {
    spec.ports
        .iter()
        .filter(|port| port.node_port != 0)
        .map(|_| ONE)
        .sum()
}
