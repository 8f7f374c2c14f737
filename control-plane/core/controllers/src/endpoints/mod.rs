//! Keeps the EndpointSlices and the Endpoints of each Service in line with its pods. For a Service without a selector, it mirrors the
//! Endpoints that a user has written into slices, because nodes read only those.
//!
//! Kubernetes has three controllers for this. Objects carry the labels of those, because other programs select by them.

mod backends;
mod slices;
mod subsets;

use backends::NodeFacts;
use bosun_core::kinds::metadata::{FOREGROUND_FINALIZER, ORPHAN_FINALIZER};
use bosun_core::kinds::{endpoint_slice, pod, service};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::core_v1::{Endpoints, Node, Pod, Service};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Key, Kind, Object, Resource, SharedTexts, Time};

use crate::controller::{Controller, namespace_lives};

const HEADLESS_LABEL: &str = "service.kubernetes.io/headless";
const SKIP_MIRROR_LABEL: &str = "endpointslice.kubernetes.io/skip-mirror";

/// Its keys are those of Services, also of Services that do not exist.
pub(crate) struct EndpointsController;

impl Controller for EndpointsController {
    fn name(&self) -> &'static str {
        "endpoint-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let kinds = [Kind::Service, Kind::Endpoints, Kind::EndpointSlice];
        kinds
            .iter()
            .flat_map(|kind| snapshot.list(*kind, None))
            .filter_map(service_of)
            .collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let versions = [change.old.as_ref(), change.new.as_ref()];
        match change.key.kind {
            Kind::Service | Kind::Endpoints | Kind::EndpointSlice => {
                versions.into_iter().flatten().filter_map(service_of).collect()
            }
            Kind::Pod if snapshot.has_service_selectors() => {
                let pods = versions.into_iter().flatten().filter_map(Pod::from_object);
                let addressed = pods.filter(|pod| !pod::status(pod).pod_ip.is_empty());
                addressed
                    .flat_map(|pod| snapshot.services_selecting(pod))
                    .collect()
            }
            Kind::Node if snapshot.has_service_selectors() => {
                let [old, new] = versions.map(|node| NodeFacts::of(node.and_then(Node::from_object)));
                if old == new {
                    return Vec::new();
                }
                snapshot
                    .pods_on(&change.key.name)
                    .flat_map(|pod| snapshot.services_selecting(pod))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, _now: Time) -> Plan {
        let service = snapshot.find_key::<Service>(key);
        let endpoints = snapshot.find::<Endpoints>(&key.namespace, &key.name);
        let mut writes = match service.filter(|found| service::spec(found).r#type != service::EXTERNAL_NAME) {
            None => slices::removal(snapshot, key)
                .into_iter()
                .chain(endpoints.and_then(subsets::removal))
                .collect(),
            Some(service) if is_collected(service.metadata()) => Vec::new(),
            Some(service) if service::selector(service).is_some() => {
                let groups = backends::of_pods(snapshot, service);
                let write = subsets::write(endpoints, service, &groups);
                let mut writes = slices::of_service(snapshot, service, labels(service), groups);
                writes.extend(write);
                writes
            }
            Some(_) => match endpoints.filter(|endpoints| is_mirrored(endpoints.metadata())) {
                Some(endpoints) => slices::of_endpoints(snapshot, endpoints, subsets::backends(endpoints)),
                None => slices::removal(snapshot, key),
            },
        };
        if !namespace_lives(snapshot, &key.namespace) {
            writes.retain(|write| !matches!(write, Write::Create(_)));
        }
        Plan {
            writes,
            ..Plan::default()
        }
    }
}

fn service_of(object: &Object) -> Option<Key> {
    match object {
        Object::EndpointSlice(slice) => endpoint_slice::service_of(slice),
        _ => Some(Key {
            kind: Kind::Service,
            ..object.key()
        }),
    }
}

/// Whether garbage collection is deleting or releasing the owner's slices. To restore them would keep it from finishing.
fn is_collected(owner: &ObjectMeta) -> bool {
    let mut finalizers = owner.finalizers.iter();
    owner.deletion_timestamp.is_some()
        && finalizers.any(|name| name == FOREGROUND_FINALIZER || name == ORPHAN_FINALIZER)
}

fn is_mirrored(endpoints: &ObjectMeta) -> bool {
    !is_collected(endpoints)
        && endpoints
            .labels
            .get(SKIP_MIRROR_LABEL)
            .is_none_or(|value| value != "true")
}

/// The labels that slices and Endpoints get from their Service.
fn labels(service: &Service) -> SharedTexts {
    let mut labels = service.metadata().labels.clone();
    if service::spec(service).cluster_ip == service::HEADLESS {
        labels.insert(HEADLESS_LABEL.into(), String::new());
    }
    labels
}

/// The write that creates or changes an object; `None` if it is as wanted.
fn write_of(stored: Option<Object>, mut wanted: Object) -> Option<Write> {
    match stored {
        None => Some(Write::Create(wanted)),
        Some(stored) if stored == wanted => None,
        Some(stored) => {
            wanted.metadata_mut().generation += i64::from(!wanted.spec_equal(&stored));
            Some(Write::replace(&stored, wanted))
        }
    }
}
