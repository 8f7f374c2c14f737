//! The ServiceAccount `default` that every namespace has, and which pods get its token without naming it.
//!
//! In Kubernetes, all pods do. Here somebody has to ask for it: released programs in pods choose their cluster by whether a token is
//! there, and a token costs each short task a signature and a volume.

use bosun_proto::core_v1::{Namespace, PodSpec, ServiceAccount};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Kind, Object, Resource as _};

use crate::plan::PLAN_OBJECTS_MAX;
use crate::state::{Snapshot, Write};

pub(super) const NAME: &str = "default";
/// With the value `true` on the Namespace `kube-system`, all pods get a token unless they or their account refuse it.
const TOKENS_ANNOTATION: &str = "bosun.dev/default-tokens";

/// The next writes that give each namespace the account.
pub fn writes(snapshot: &Snapshot) -> Vec<Write> {
    if snapshot.entry_format() < Kind::ServiceAccount.info().entry_format {
        return Vec::new();
    }
    let creates = snapshot.all::<Namespace>(None).filter_map(|namespace| {
        let namespace = namespace.metadata();
        let is_missing = snapshot.find::<ServiceAccount>(&namespace.name, NAME).is_none();
        (is_missing && namespace.deletion_timestamp.is_none()).then(|| {
            let mut account = ServiceAccount::default();
            let metadata = account.metadata_mut();
            (metadata.name, metadata.namespace) = (NAME.into(), namespace.name.clone());
            Write::Create(Object::from(account))
        })
    });
    // One namespace without room would fail the transaction for all.
    let fitting = creates.filter(|write| snapshot.exceeded_quota([write]).is_none());
    fitting.take(PLAN_OBJECTS_MAX).collect()
}

/// Names the account in a new pod that is to get its token. The pod decides, else the account, else the cluster.
pub(super) fn resolve(snapshot: &Snapshot, namespace: &str, spec: &mut PodSpec) {
    if !spec.service_account_name.is_empty() || !spec.service_account.is_empty() {
        return;
    }
    let by_account = || {
        snapshot
            .find::<ServiceAccount>(namespace, NAME)?
            .automount_service_account_token
    };
    let by_cluster = || {
        let settings = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE)?;
        Some(settings.metadata().annotations.get(TOKENS_ANNOTATION)? == "true")
    };
    if spec
        .automount_service_account_token
        .or_else(by_account)
        .or_else(by_cluster)
        == Some(true)
    {
        (spec.service_account_name, spec.service_account) = (NAME.into(), NAME.into());
    }
}
