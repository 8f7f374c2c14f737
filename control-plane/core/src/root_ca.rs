//! The ConfigMap `kube-root-ca.crt` that every namespace has, for pods that mount their token by hand. Source: Kubernetes.

use std::sync::Arc;

use bosun_proto::core_v1::{ConfigMap, Namespace};
use bosun_proto::{Object, Resource as _};

use crate::plan::PLAN_OBJECTS_MAX;
use crate::state::{Snapshot, Write};

const NAME: &str = "kube-root-ca.crt";
const KEY: &str = "ca.crt";

/// The next writes that give each namespace the ConfigMap with this certificate, in PEM.
pub fn writes(snapshot: &Snapshot, certificate: &str) -> Vec<Write> {
    let namespaces = snapshot
        .all::<Namespace>(None)
        .map(|namespace| namespace.metadata());
    let writes = namespaces
        .filter(|namespace| namespace.deletion_timestamp.is_none())
        .filter_map(|namespace| write(snapshot, &namespace.name, certificate));
    // One namespace without room would fail the transaction for all.
    let fitting = writes.filter(|write| snapshot.exceeded_quota([write]).is_none());
    fitting.take(PLAN_OBJECTS_MAX).collect()
}

/// Creates the ConfigMap, or fills an emptied one. Other content stays, because users of releases without it have made their own.
fn write(snapshot: &Snapshot, namespace: &str, certificate: &str) -> Option<Write> {
    let filled = |mut map: ConfigMap| {
        let metadata = map.metadata_mut();
        (metadata.name, metadata.namespace) = (NAME.into(), namespace.into());
        map.data.insert(KEY.into(), certificate.into());
        map
    };
    let Some(stored) = snapshot.find::<ConfigMap>(namespace, NAME) else {
        return Some(Write::Create(filled(ConfigMap::default()).into()));
    };
    let is_empty = stored.data.values().all(String::is_empty) && stored.binary_data.is_empty();
    (is_empty && stored.immutable != Some(true)).then(|| {
        Write::replace(
            &Object::from(Arc::clone(stored)),
            filled(ConfigMap::clone(stored)),
        )
    })
}
