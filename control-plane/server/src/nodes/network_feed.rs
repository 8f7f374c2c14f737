//! The records about the network that agents get. They are the same for all nodes, so a server encodes each one once.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::node;
use bosun_core::kinds::service::{self, DNS_SERVICE};
use bosun_core::state::{Change, Snapshot};
use bosun_proto::core_v1::{Namespace, Node, Service};
use bosun_proto::network::{
    API_SERVICE, CHECK_ANNOTATION, POD_ADDRESSES, Ranges, SETTINGS_KEY, SETTINGS_NAMESPACE, record_key,
};
use bosun_proto::node::network_record::Value;
use bosun_proto::node::{NetworkChanges, NetworkRecord, NetworkSettings};
use bosun_proto::{Key, Kind, Object, Resource};
use bytes::Bytes;
use prost::Message;

use super::network_records::record_of;

/// A message takes no further record once it has this size.
const MESSAGE_BYTES: usize = 512 << 10;
/// The label by which an EndpointSlice names its Service.
const SERVICE_NAME: &str = "kubernetes.io/service-name";
/// The kinds with records. All but the first two matter only to NetworkPolicies.
const KINDS: &[Kind] = &[
    Kind::Node,
    Kind::Service,
    Kind::NetworkPolicy,
    Kind::Namespace,
    Kind::Pod,
];

/// Empty while the cluster has no Service of its own, no NetworkPolicy, and no node whose pods need addresses.
#[derive(Default)]
pub(super) struct NetworkFeed {
    records: BTreeMap<String, Bytes>,
    /// The kinds that have records at present.
    kinds: &'static [Kind],
    /// The nodes whose pods need addresses.
    engine_nodes: BTreeSet<Key>,
    /// The objects whose records may be out of date. `None` stands for all.
    outdated: Option<BTreeSet<Key>>,
    /// Something has changed that decides which addresses of LoadBalancers the nodes serve.
    are_balancers_outdated: bool,
}

/// Whether the settings, or the addresses of nodes or servers, may have changed.
fn concerns_balancers(change: &Change) -> bool {
    let key = &change.key;
    match key.kind {
        Kind::Node => {
            let [old, new] = [&change.old, &change.new]
                .map(|version| Some(&node::status(Node::from_object(version.as_ref()?)?).addresses));
            old != new
        }
        Kind::Namespace => key.name == SETTINGS_NAMESPACE,
        Kind::Endpoints => (&*key.namespace, &*key.name) == API_SERVICE,
        _ => false,
    }
}

impl NetworkFeed {
    /// Notes a change for the next [`update`](Self::update).
    pub(super) fn note(&mut self, change: &Change) {
        let Some(outdated) = &mut self.outdated else {
            return;
        };
        self.are_balancers_outdated |= concerns_balancers(change);
        match change.key.kind {
            Kind::EndpointSlice => {
                let slices = change.old.iter().chain(&change.new);
                let services = slices.filter_map(|slice| slice.metadata().labels.get(SERVICE_NAME));
                outdated.extend(services.map(|name| Key::new(Kind::Service, &change.key.namespace, name)));
            }
            Kind::Pod if !self.kinds.contains(&Kind::Pod) => {}
            kind if KINDS.contains(&kind) => outdated.extend([change.key.clone()]),
            _ => {}
        }
    }

    /// Notes that changes were missed.
    pub(super) fn note_gap(&mut self) {
        self.outdated = None;
    }

    /// Brings the records up to date. Returns the keys of those that have changed.
    pub(super) fn update(&mut self, snapshot: &Snapshot) -> Vec<String> {
        let all = |kinds: &[Kind]| {
            kinds
                .iter()
                .flat_map(|kind| snapshot.list(*kind, None))
                .map(Object::key)
                .collect()
        };
        let had_gap = self.outdated.is_none();
        let mut outdated = self
            .outdated
            .replace(BTreeSet::new())
            .unwrap_or_else(|| all(&[Kind::Node]));
        if std::mem::take(&mut self.are_balancers_outdated) {
            let services = snapshot.all::<Service>(None);
            outdated.extend(
                services
                    .filter(|found| !service::ingress(found).is_empty())
                    .map(|found| found.key()),
            );
        }
        if had_gap {
            self.engine_nodes.clear();
        } else if outdated.is_empty() {
            return Vec::new();
        }
        for key in outdated.iter().filter(|key| key.kind == Kind::Node) {
            let status = snapshot
                .find_key::<Node>(key)
                .and_then(|node| node.status.as_ref());
            if status.is_some_and(|status| {
                status
                    .declared_features
                    .iter()
                    .any(|feature| feature == POD_ADDRESSES)
            }) {
                self.engine_nodes.insert(key.clone());
            } else {
                self.engine_nodes.remove(key);
            }
        }
        let settings = self.settings(snapshot);
        let kinds = match (&settings, snapshot.count(Kind::NetworkPolicy)) {
            (None, _) => &[],
            (Some(_), 0) => &KINDS[..2],
            (Some(_), _) => KINDS,
        };
        let mut values = BTreeMap::new();
        if std::mem::replace(&mut self.kinds, kinds) != kinds || had_gap {
            values.extend(self.records.keys().map(|key| (key.clone(), None)));
            outdated = all(kinds);
        }
        values.insert(SETTINGS_KEY.to_owned(), settings.map(Value::Settings));
        for key in outdated.iter().filter(|key| kinds.contains(&key.kind)) {
            values.insert(
                record_key(key.kind, &key.namespace, &key.name),
                record_of(snapshot, key),
            );
        }
        values
            .into_iter()
            .filter_map(|(key, value)| self.set(key, value))
            .collect()
    }

    /// The messages that replace all records of an agent.
    pub(super) fn everything(&self) -> Vec<NetworkChanges> {
        let mut messages = messages(self.records.values().cloned());
        messages[0].replace = true;
        messages
    }

    /// The messages with the records of these keys, or their removal.
    pub(super) fn changes(&self, keys: BTreeSet<String>) -> Vec<NetworkChanges> {
        if keys.is_empty() {
            return Vec::new();
        }
        messages(keys.into_iter().map(|key| {
            self.records
                .get(&key)
                .cloned()
                .unwrap_or_else(|| encode(key, None))
        }))
    }

    fn settings(&self, snapshot: &Snapshot) -> Option<NetworkSettings> {
        let api_service = snapshot.get(&Key::new(Kind::Service, API_SERVICE.0, API_SERVICE.1));
        let has_dns_service = snapshot
            .find::<Service>(DNS_SERVICE.0, DNS_SERVICE.1)
            .is_some_and(|service| snapshot.is_name_server(service));
        let built_in = usize::from(api_service.is_some()) + usize::from(has_dns_service);
        let users =
            snapshot.count(Kind::Service) + snapshot.count(Kind::NetworkPolicy) + self.engine_nodes.len();
        let namespace = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE)?;
        let ranges = Ranges::of(namespace).filter(|_| users > built_in)?;
        Some(NetworkSettings {
            pod_cidr: ranges.pods.to_string(),
            service_cidr: ranges.services.to_string(),
            check_id: namespace
                .metadata()
                .annotations
                .get(CHECK_ANNOTATION)
                .cloned()
                .unwrap_or_default(),
        })
    }

    /// Returns the key if the record has changed.
    fn set(&mut self, key: String, value: Option<Value>) -> Option<String> {
        let new = value.is_some().then(|| encode(key.clone(), value));
        let old = match new.clone() {
            Some(new) => self.records.insert(key.clone(), new),
            None => self.records.remove(&key),
        };
        (old != new).then_some(key)
    }
}

fn encode(key: String, value: Option<Value>) -> Bytes {
    NetworkRecord { key, value }.encode_to_vec().into()
}

/// At least one message.
fn messages(records: impl Iterator<Item = Bytes>) -> Vec<NetworkChanges> {
    let (mut messages, mut last, mut bytes) = (Vec::new(), NetworkChanges::default(), 0);
    for record in records {
        if bytes >= MESSAGE_BYTES {
            (last.more, bytes) = (true, 0);
            messages.push(std::mem::take(&mut last));
        }
        bytes += record.len();
        last.records.push(record);
    }
    messages.push(last);
    messages
}
