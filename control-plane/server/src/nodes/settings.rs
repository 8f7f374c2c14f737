//! The ConfigMaps and Secrets for an agent: those that pods of its node name, and no others.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::pod;
use bosun_core::state::Snapshot;
use bosun_proto::node::{MissingSettings, Settings};
use bosun_proto::{Key, Kind, Object};

/// A message with this many bytes gets no further object.
const BYTES_PER_MESSAGE_MAX: usize = 1 << 20;

/// The objects that were sent in a session, with their versions. The version is 0 for an object that does not exist.
#[derive(Debug, Default)]
pub(super) struct SentSettings(BTreeMap<Key, u64>);

impl SentSettings {
    /// The objects of which the agent has to get every version.
    pub(super) fn objects(&self) -> impl Iterator<Item = &Key> {
        self.0.keys()
    }

    /// The objects that the node's pods name and that the agent does not have in their current version. Marks them as
    /// sent.
    pub(super) fn unsent(&mut self, snapshot: &Snapshot, node: &str) -> Vec<Settings> {
        let pods = snapshot.pods_on(node).filter(|pod| !pod::is_finished(pod));
        let named: BTreeSet<Key> = pods.flat_map(|pod| pod::settings_named_by(pod)).collect();
        self.0.retain(|key, _| named.contains(key));
        let mut messages = Vec::new();
        let (mut message, mut bytes) = (Settings::default(), 0);
        for key in named {
            let version = snapshot.version_of(&key);
            if self.0.insert(key.clone(), version) == Some(version) {
                continue;
            }
            let object = snapshot.get(&key);
            bytes += object.map_or(0, Object::encoded_len);
            add(&mut message, &key, object);
            if bytes >= BYTES_PER_MESSAGE_MAX {
                messages.push(std::mem::take(&mut message));
                bytes = 0;
            }
        }
        messages.extend((message != Settings::default()).then_some(message));
        messages
    }
}

fn add(message: &mut Settings, key: &Key, object: Option<&Object>) {
    match object {
        Some(Object::ConfigMap(config_map)) => message.config_maps.push(config_map.as_ref().clone()),
        Some(Object::Secret(secret)) => message.secrets.push(secret.as_ref().clone()),
        _ => message.missing.push(MissingSettings {
            is_secret: key.kind == Kind::Secret,
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
        }),
    }
}
