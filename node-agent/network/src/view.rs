//! What a node knows about the network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use bosun_proto::Kind;
use bosun_proto::network::{Ipv4Net, NODE_PREFIX_LENGTH, Ranges, SETTINGS_KEY, record_key};
use bosun_proto::networking_v1::NetworkPolicy;
use bosun_proto::node::network_record::Value;
use bosun_proto::node::{
    NetworkChanges, NetworkNamespace, NetworkPeer, NetworkPod, NetworkRecord, NetworkService, NetworkSettings,
};
use bytes::Bytes;
use prost::Message;

/// The keys of the node's own pods begin with this. No server sends such a key.
pub(crate) const LOCAL: &str = "local/";

/// The records from the servers, and those of the node's own pods.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct View {
    records: BTreeMap<String, Value>,
    /// The name server of a private network, whose pods do not reach the cluster's address for DNS.
    pub(crate) private_name_server: Option<Ipv4Addr>,
}

/// The values of one variant, among the records whose keys have a prefix.
macro_rules! values {
    ($view:expr, $prefix:expr, $variant:ident) => {
        $view.below($prefix).filter_map(|value| match value {
            Value::$variant(value) => Some(value),
            _ => None,
        })
    };
}

impl View {
    /// Applies a consistent set of changes. Returns the keys of the records that differ afterwards.
    pub fn apply(&mut self, changes: NetworkChanges) -> BTreeSet<String> {
        let mut values = BTreeMap::new();
        if changes.replace {
            let of_servers = self.records.keys().filter(|key| !key.starts_with(LOCAL));
            values.extend(of_servers.map(|key| (key.clone(), None)));
        }
        for record in changes.records {
            match NetworkRecord::decode(record) {
                Ok(record) => drop(values.insert(record.key, record.value)),
                Err(error) => tracing::warn!(%error, "ignored a record about the network"),
            }
        }
        values
            .into_iter()
            .filter_map(|(key, value)| self.set(key, value))
            .collect()
    }

    /// Sets or removes a pod of this node. Returns the key of its record if that has changed.
    pub fn set_local_pod(&mut self, uid: &str, pod: Option<NetworkPod>) -> Option<String> {
        self.set(format!("{LOCAL}{uid}"), pod.map(Value::LocalPod))
    }

    fn set(&mut self, key: String, value: Option<Value>) -> Option<String> {
        if self.records.get(&key) == value.as_ref() {
            return None;
        }
        match value {
            Some(value) => self.records.insert(key.clone(), value),
            None => self.records.remove(&key),
        };
        Some(key)
    }

    /// A view with the same settings, and these Services.
    pub(crate) fn with_only(&self, services: Vec<NetworkService>) -> Self {
        let settings = self
            .settings()
            .map(|settings| (SETTINGS_KEY.to_owned(), Value::Settings(settings.clone())));
        let services = services.into_iter().map(|service| {
            let key = record_key(Kind::Service, &service.namespace, &service.name);
            (key, Value::Service(service))
        });
        Self {
            records: services.chain(settings).collect(),
            private_name_server: self.private_name_server,
        }
    }

    /// The keys of all records.
    pub fn keys(&self) -> BTreeSet<String> {
        self.records.keys().cloned().collect()
    }

    /// The records with these keys, or their removals.
    pub fn changes(&self, keys: BTreeSet<String>) -> NetworkChanges {
        NetworkChanges {
            records: keys.into_iter().map(|key| self.encode(key)).collect(),
            ..NetworkChanges::default()
        }
    }

    fn encode(&self, key: String) -> Bytes {
        let value = self.records.get(&key).cloned();
        NetworkRecord { key, value }.encode_to_vec().into()
    }

    /// `None` while the cluster does not use the network.
    pub fn settings(&self) -> Option<&NetworkSettings> {
        values!(self, SETTINGS_KEY.to_owned(), Settings).next()
    }

    /// The ranges of the cluster, if it uses the network.
    pub fn ranges(&self) -> Option<Ranges> {
        let settings = self.settings()?;
        Ranges::parse(&settings.pod_cidr, &settings.service_cidr)
    }

    /// Where pods reach the name server.
    pub(crate) fn name_server(&self) -> Option<Ipv4Addr> {
        self.private_name_server
            .or_else(|| Some(self.ranges()?.dns_address()))
    }

    /// A node's part of the range for pods.
    pub fn pod_cidr(&self, node: &str) -> Option<Ipv4Net> {
        let first = Ipv4Addr::from(self.peer(node)?.pod_cidr);
        Ipv4Net::new(first, NODE_PREFIX_LENGTH).ok()
    }

    pub(crate) fn peer(&self, node: &str) -> Option<&NetworkPeer> {
        let first = values!(self, record_key(Kind::Node, "", node), Peer).next();
        first.filter(|peer| peer.node == node)
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = &NetworkPeer> {
        values!(self, prefix_of(Kind::Node), Peer)
    }

    pub(crate) fn service(&self, key: &str) -> Option<&NetworkService> {
        let Value::Service(service) = self.records.get(key)? else {
            return None;
        };
        Some(service)
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = &NetworkService> {
        values!(self, prefix_of(Kind::Service), Service)
    }

    /// The Services of a namespace.
    pub fn services_in(&self, namespace: &str) -> impl Iterator<Item = &NetworkService> + use<'_> {
        values!(self, record_key(Kind::Service, namespace, ""), Service)
    }

    /// The NetworkPolicies of a namespace.
    pub fn policies_in(&self, namespace: &str) -> impl Iterator<Item = &NetworkPolicy> + use<'_> {
        values!(self, record_key(Kind::NetworkPolicy, namespace, ""), Policy)
    }

    pub(crate) fn namespaces(&self) -> impl Iterator<Item = &NetworkNamespace> {
        values!(self, prefix_of(Kind::Namespace), Namespace)
    }

    /// The pods of a namespace as the servers know them.
    pub(crate) fn pods_in(&self, namespace: &str) -> impl Iterator<Item = &NetworkPod> + use<'_> {
        values!(self, record_key(Kind::Pod, namespace, ""), Pod)
    }

    pub(crate) fn local_pods(&self) -> impl Iterator<Item = &NetworkPod> {
        values!(self, LOCAL.to_owned(), LocalPod)
    }

    fn below(&self, prefix: String) -> impl Iterator<Item = &Value> {
        let records = self.records.range(prefix.clone()..);
        records.map_while(move |(key, value)| key.starts_with(&prefix).then_some(value))
    }
}

/// What the keys of all records of a kind begin with.
pub(crate) fn prefix_of(kind: Kind) -> String {
    format!("{}/", kind.info().plural)
}
