//! Finds the pods and slices of a Service, and the Services of a pod, without reading all of them.
//!
//! Thousands of Services have only a few different sets of label keys in their selectors. For each set, Services and pods are indexed
//! by their values for these keys: a Service selects exactly the pods with its values. A namespace without selectors has no index.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::core_v1::{Pod, Service};
use bosun_proto::discovery_v1::EndpointSlice;
use bosun_proto::{Key, Kind, Name, Object, Resource};
use imbl::{OrdMap, OrdSet};

use super::snapshot::Snapshot;
use crate::kinds::{endpoint_slice, pod, service};

type Labels = BTreeMap<String, String>;

/// Joins keys, and values. No label contains it.
const SEPARATOR: &str = ",";

/// Part of the indexes.
#[derive(Clone, Debug, Default)]
pub(super) struct ServiceIndex {
    /// By namespace and joined keys.
    selectors: OrdMap<(Name, Name), ByValues>,
    /// (Service, name of a slice)
    slices: OrdSet<(Key, Name)>,
    /// See [`service::is_balanced_by_nodes`].
    load_balancers: OrdSet<Key>,
}

/// Pairs of joined values and the name of an object.
#[derive(Clone, Debug, Default)]
struct ByValues {
    /// Never empty.
    services: OrdSet<(Name, Name)>,
    /// The unfinished pods that have all keys.
    pods: OrdSet<(Name, Name)>,
}

impl ServiceIndex {
    pub(super) fn update_pod(&mut self, key: &Key, old: Option<&Pod>, new: Option<&Pod>) {
        if self.selectors.is_empty() {
            return;
        }
        let [old, new] = [old, new].map(|pod| {
            pod.filter(|pod| !pod::is_finished(pod))
                .map(|pod| &pod.metadata().labels)
        });
        if old == new {
            return;
        }
        let changes = self
            .in_namespace(&key.namespace)
            .map(|(keys, _)| (keys.clone(), [old, new].map(|labels| values(keys, labels?))));
        let changes: Vec<_> = changes.filter(|(_, [old, new])| old != new).collect();
        for (keys, [old, new]) in changes {
            let index = self.selectors.entry((key.namespace.clone(), keys)).or_default();
            move_name(&mut index.pods, &key.name, old, new);
        }
    }

    pub(super) fn update_slice(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let [old, new] =
            [old, new].map(|slice| endpoint_slice::service_of(EndpointSlice::from_object(slice?)?));
        if old != new {
            move_name(&mut self.slices, &key.name, old, new);
        }
    }

    fn in_namespace<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = (&'a Name, &'a ByValues)> {
        let following = self.selectors.range((Name::from(namespace), Name::default())..);
        following.map_while(move |((of, keys), index)| (of == namespace).then_some((keys, index)))
    }
}

impl Snapshot {
    /// The slices whose label names this Service, including those that users have written.
    pub fn endpoint_slices_of(
        &self,
        namespace: &str,
        service: &str,
    ) -> impl Iterator<Item = &Arc<EndpointSlice>> + use<'_> {
        let key = Key::new(Kind::Service, namespace, service);
        names_at(&self.index.services.slices, key.clone())
            .filter_map(move |name| self.find(&key.namespace, name))
    }

    /// The unfinished pods that a stored Service selects, by name.
    pub fn pods_selected_by<'a>(&'a self, service: &'a Service) -> impl Iterator<Item = &'a Arc<Pod>> {
        let selectors = &self.index.services.selectors;
        let names =
            position(service).and_then(|(keys, values)| Some(names_at(&selectors.get(&keys)?.pods, values)));
        names
            .into_iter()
            .flatten()
            .filter_map(|name| self.find(&service.metadata().namespace, name))
    }

    /// The Services whose selectors match the labels of a pod.
    pub fn services_selecting<'a>(&'a self, pod: &'a Pod) -> impl Iterator<Item = Key> + 'a {
        let metadata = pod.metadata();
        let indexes = self.index.services.in_namespace(&metadata.namespace);
        let names = indexes
            .filter_map(|(keys, index)| Some(names_at(&index.services, values(keys, &metadata.labels)?)));
        names
            .flatten()
            .map(|name| Key::new(Kind::Service, &metadata.namespace, name))
    }

    /// Whether any Service selects pods.
    pub fn has_service_selectors(&self) -> bool {
        !self.index.services.selectors.is_empty()
    }

    /// The LoadBalancers on whose ports the nodes listen, or should.
    pub fn load_balancers(&self) -> impl Iterator<Item = &Key> {
        self.index.services.load_balancers.iter()
    }

    /// Reads the pods of the namespace only for the first Service with its set of keys.
    pub(super) fn update_service(&mut self, key: &Key, old: Option<&Object>, new: Option<&Object>) {
        let [old, new] = [old, new].map(|object| Service::from_object(object?));
        if new.is_some_and(|new| service::is_balanced_by_nodes(new)) {
            self.index.services.load_balancers.insert(key.clone());
        } else {
            self.index.services.load_balancers.remove(key);
        }
        let [old, new] = [old, new].map(|service| position(service?));
        if old == new {
            return;
        }
        if let Some((keys, wanted)) = new {
            let mut index = self.index.services.selectors.remove(&keys).unwrap_or_default();
            if index.services.is_empty() {
                let pods = self
                    .all::<Pod>(Some(&key.namespace))
                    .filter(|pod| !pod::is_finished(pod));
                let pods = pods.map(|pod| pod.metadata());
                index.pods = pods
                    .filter_map(|pod| Some((values(&keys.1, &pod.labels)?, Name::from(&pod.name))))
                    .collect();
            }
            index.services.insert((wanted, key.name.clone()));
            self.index.services.selectors.insert(keys, index);
        }
        let selectors = &mut self.index.services.selectors;
        if let Some((keys, values)) = old
            && let Some(index) = selectors.get_mut(&keys)
        {
            index.services.remove(&(values, key.name.clone()));
            if index.services.is_empty() {
                selectors.remove(&keys);
            }
        }
    }
}

/// The namespace and joined keys of a Service's selector, and its joined values.
fn position(service: &Service) -> Option<((Name, Name), Name)> {
    let selector = service::selector(service)?;
    let keys = selector
        .keys()
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join(SEPARATOR);
    let values = values(&keys, selector)?;
    Some(((Name::from(&service.metadata().namespace), keys.into()), values))
}

/// The joined values for joined keys; `None` if a label is missing.
fn values(keys: &str, labels: &Labels) -> Option<Name> {
    let values = keys
        .split(SEPARATOR)
        .map(|key| labels.get(key).map(String::as_str));
    Some(values.collect::<Option<Vec<_>>>()?.join(SEPARATOR).into())
}

fn names_at<T: Ord + Clone>(pairs: &OrdSet<(T, Name)>, wanted: T) -> impl Iterator<Item = &Name> {
    let following = pairs.range((wanted.clone(), Name::default())..);
    following.map_while(move |(found, name)| (*found == wanted).then_some(name))
}

fn move_name<T: Ord + Clone>(pairs: &mut OrdSet<(T, Name)>, name: &Name, old: Option<T>, new: Option<T>) {
    if let Some(old) = old {
        pairs.remove(&(old, name.clone()));
    }
    if let Some(new) = new {
        pairs.insert((new, name.clone()));
    }
}
