//! Says what the deletion of an object waits for, if it takes long.

use super::delete::AwaitedDeletion;
use crate::command_context::CommandContext;
use crate::output::names::reference;
use bosun_client::{Client, Query};
use bosun_core::kinds::metadata::FOREGROUND_FINALIZER;
use bosun_core::kinds::pod;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Object, Resource as _};
use std::sync::Arc;
use std::time::Duration;

/// How long to wait in silence.
const QUIET: Duration = Duration::from_secs(1);
/// How many pods are named at most.
const PODS_SHOWN_MAX: usize = 5;

/// Waits for `gone`. Meanwhile, `explain` runs once if that takes long.
pub(super) async fn explained<T>(gone: impl Future<Output = T>, explain: impl Future<Output = ()>) -> T {
    let mut gone = std::pin::pin!(gone);
    let late = async {
        tokio::time::sleep(QUIET).await;
        explain.await;
    };
    tokio::select! {
        result = &mut gone => return result,
        () = late => {}
    }
    gone.await
}

/// Prints what the deletion of an object waits for.
pub(super) async fn explain(context: &CommandContext, client: &Client, ending: &AwaitedDeletion) {
    // The wait itself reports every error.
    let Ok(object) = client.get(&ending.key).await else {
        return;
    };
    let pods = if object.kind() == Kind::PersistentVolumeClaim {
        let query = Query::new(Kind::Pod, &ending.key.namespace);
        client.list_as::<Pod>(query).await.unwrap_or_default()
    } else {
        Vec::new()
    };
    let name = reference(ending.key.kind, &ending.key.name);
    let why = obstacle(&object, &pods).map_or_else(String::new, |why| format!(": {why}"));
    context
        .terminal
        .note(&format!("Waiting until {name} is gone{why}."));
}

/// What has to happen before a deleted object is gone, if that is known. `pods` may use it.
fn obstacle(object: &Object, pods: &[Arc<Pod>]) -> Option<String> {
    let metadata = object.metadata();
    let is_foreground = || metadata.finalizers.iter().any(|it| it == FOREGROUND_FINALIZER);
    match object {
        Object::PersistentVolumeClaim(claim) => {
            let uses = |pod: &&Arc<Pod>| {
                let is_active = !pod::is_finished(pod) && !pod::spec(pod).node_name.is_empty();
                is_active && pod::claims_named_by(pod).contains(&claim.key())
            };
            let users = pods.iter().filter(uses);
            let mut names: Vec<String> = users
                .map(|pod| reference(Kind::Pod, &pod.metadata().name))
                .collect();
            let more = names.len().saturating_sub(PODS_SHOWN_MAX);
            names.truncate(PODS_SHOWN_MAX);
            names.extend((more > 0).then(|| format!("{more} more")));
            (!names.is_empty()).then(|| format!("it is still used by {}", names.join(", ")))
        }
        Object::Pod(pod) if !pod::is_finished(pod) => {
            let seconds = metadata.deletion_grace_period_seconds?;
            Some(format!("its containers may take {seconds} s to end"))
        }
        Object::Namespace(_) => Some("the objects in it go first".to_owned()),
        _ if is_foreground() => Some("the objects that it owns go first".to_owned()),
        _ if metadata.finalizers.is_empty() => None,
        _ => {
            let finalizers = metadata.finalizers.join(", ");
            Some(format!("it still has the finalizers {finalizers}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use std::cell::Cell;

    #[tokio::test(start_paused = true)]
    async fn only_a_slow_deletion_is_explained() {
        for (seconds, is_slow) in [(0, false), (5, true)] {
            let is_told = Cell::new(false);
            let gone = tokio::time::sleep(Duration::from_secs(seconds));
            explained(gone, async { is_told.set(true) }).await;
            assert_eq!(is_told.get(), is_slow, "{seconds} s");
        }
    }

    /// An object that is being deleted.
    fn deleted(kind: &str, finalizers: &[&str], more: Value) -> Object {
        let mut object = json!({
            "apiVersion": "v1",
            "kind": kind,
            "metadata": {"name": "x", "namespace": "n", "finalizers": finalizers, "deletionGracePeriodSeconds": 20},
        });
        for (field, value) in more.as_object().unwrap() {
            object[field] = value.clone();
        }
        Object::from_json(object).unwrap().0
    }

    fn pod(phase: &str, claim: &str) -> Object {
        let volume = json!({"name": "v", "persistentVolumeClaim": {"claimName": claim}});
        let spec = json!({"nodeName": "node", "containers": [], "volumes": [volume]});
        deleted("Pod", &[], json!({"spec": spec, "status": {"phase": phase}}))
    }

    #[test]
    fn it_is_said_what_a_deletion_waits_for() {
        let none = json!({});
        for (object, expected) in [
            (pod("Running", "x"), Some("its containers may take 20 s to end")),
            (pod("Failed", "x"), None),
            (
                deleted("Namespace", &[], none.clone()),
                Some("the objects in it go first"),
            ),
            (
                deleted("ConfigMap", &[FOREGROUND_FINALIZER], none.clone()),
                Some("the objects that it owns go first"),
            ),
            (
                deleted("ConfigMap", &["example.org/a", "example.org/b"], none),
                Some("it still has the finalizers example.org/a, example.org/b"),
            ),
        ] {
            assert_eq!(obstacle(&object, &[]).as_deref(), expected, "{object:?}");
        }
    }

    #[test]
    fn a_claim_waits_for_the_pods_that_use_it() {
        let claim = deleted(
            "PersistentVolumeClaim",
            &["kubernetes.io/pvc-protection"],
            json!({}),
        );
        let told = |pods: &[Object]| {
            let pods = pods.iter().map(|pod| Pod::from_object(pod).unwrap().clone());
            obstacle(&claim, &pods.collect::<Vec<_>>())
        };
        let others = [pod("Succeeded", "x"), pod("Running", "other")];
        assert_eq!(told(&others), None);
        let one = told(&[pod("Running", "x"), pod("Running", "other")]);
        assert_eq!(one.as_deref(), Some("it is still used by pod/x"));
        let many = told(&vec![pod("Running", "x"); PODS_SHOWN_MAX + 2]).unwrap();
        assert!(many.ends_with("pod/x, 2 more"), "{many}");
    }
}
