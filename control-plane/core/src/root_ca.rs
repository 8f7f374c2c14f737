//! The ConfigMap `kube-root-ca.crt` that every namespace has, for pods that mount their token by hand. Source: Kubernetes.

use bosun_proto::core_v1::{ConfigMap, Namespace};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Resource as _};

use crate::plan::PLAN_OBJECTS_MAX;
use crate::state::{Snapshot, Write};

const NAME: &str = "kube-root-ca.crt";
const KEY: &str = "ca.crt";

/// The next writes that give each namespace the ConfigMap with this certificate, in PEM. One that exists stays as it is, because users
/// of releases without it have made their own.
pub fn writes(snapshot: &Snapshot, certificate: &str) -> Vec<Write> {
    let namespaces = snapshot
        .all::<Namespace>(None)
        .map(|namespace| namespace.metadata());
    let lacking = namespaces.filter(|namespace| {
        namespace.deletion_timestamp.is_none() && snapshot.find::<ConfigMap>(&namespace.name, NAME).is_none()
    });
    let create = |namespace: &ObjectMeta| {
        let mut map = ConfigMap::default();
        let metadata = map.metadata_mut();
        (metadata.name, metadata.namespace) = (NAME.into(), namespace.name.clone());
        map.data.insert(KEY.into(), certificate.into());
        Write::Create(Object::from(map))
    };
    // One namespace without room would fail the transaction for all.
    let fitting = lacking
        .map(create)
        .filter(|write| snapshot.exceeded_quota([write]).is_none());
    fitting.take(PLAN_OBJECTS_MAX).collect()
}
