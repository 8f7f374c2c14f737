//! Gives a pod that cannot pull its image the pull secrets that its ServiceAccount has got since the pod was created.
//!
//! Unlike Kubernetes, Bosun creates pods whose account does not exist yet. Such a pod would wait for its image for ever, only because
//! its manifest came first in a folder. A key is a pod.

use bosun_core::kinds::pod;
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::core_v1::{Pod, ServiceAccount};
use bosun_proto::{Key, Object, Resource, Time};

use crate::controller::Controller;

/// Why a container waits after a failed pull. Source: the kubelet.
const FAILED_PULL_REASONS: [&str; 2] = ["ErrImagePull", "ImagePullBackOff"];

/// Copies pull secrets from ServiceAccounts to pods that lack them.
pub(crate) struct PullSecretController;

impl Controller for PullSecretController {
    fn name(&self) -> &'static str {
        "pull-secret-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        waiting_pods(snapshot, None)
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match &change.new {
            Some(Object::Pod(pod)) if lacks_secrets(pod) => vec![change.key.clone()],
            Some(Object::ServiceAccount(account)) if !account.image_pull_secrets.is_empty() => {
                waiting_pods(snapshot, Some(change.key.namespace.as_str()))
            }
            Some(_) | None => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, _: Time) -> Plan {
        let mut plan = Plan::default();
        if let Some(old) = snapshot.find_key::<Pod>(key).filter(|pod| lacks_secrets(pod))
            && let Some(account) =
                snapshot.find::<ServiceAccount>(&key.namespace, pod::service_account_name(pod::spec(old)))
            && !account.image_pull_secrets.is_empty()
        {
            let mut new = Pod::clone(old);
            new.metadata_mut().generation += 1;
            let spec = new.spec.get_or_insert_default();
            spec.image_pull_secrets.clone_from(&account.image_pull_secrets);
            plan.writes.push(Write::replace(&Object::from(old.clone()), new));
        }
        plan
    }
}

fn waiting_pods(snapshot: &Snapshot, namespace: Option<&str>) -> Vec<Key> {
    let pods = snapshot.all::<Pod>(namespace).filter(|pod| lacks_secrets(pod));
    pods.map(|pod| pod.key()).collect()
}

/// Whether a pull has failed, and the pod names no pull secrets.
fn lacks_secrets(pod: &Pod) -> bool {
    let mut waits =
        pod::container_statuses(pod).filter_map(|container| container.state.as_ref()?.waiting.as_ref());
    waits.any(|waiting| FAILED_PULL_REASONS.contains(&waiting.reason.as_str()))
        && pod::is_active(pod)
        && pod::spec(pod).image_pull_secrets.is_empty()
}
