//! Which objects belong to others, and which pod or owner of pods a word on the command line names.

use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::target::{self, Target};
use bosun_client::{ApiError, Client, Query};
use bosun_core::kinds::{is_controlled_by, service};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Object, Resource as _};
use std::sync::Arc;

/// How many owner references are followed upwards at most: from a pod to its Job, and from that to its CronJob.
pub(super) const OWNER_STEPS_MAX: usize = 4;

/// Reads the name of a pod, or the KIND/NAME of an object that owns pods: `web-x7k2p`, `deploy/web`.
pub(super) fn parse_pod_or_owner(context: &CommandContext, word: &str) -> Result<Key, UsageError> {
    let word = if word.contains('/') {
        word.to_owned()
    } else {
        format!("pod/{word}")
    };
    match target::parse(&[word])?.as_slice() {
        [Target::Named(kind, name)] => Ok(Key::new(*kind, context.namespace_of(*kind), name)),
        _ => Err(UsageError::new("name one pod, or one owner of pods as KIND/NAME")),
    }
}

/// The objects of a kind that this one controls.
pub(super) async fn controlled_by(
    client: &Client,
    owner: &Object,
    kind: Kind,
) -> Result<Vec<Object>, ApiError> {
    let query = Query::new(kind, &owner.metadata().namespace);
    let mut objects = client.list(&query).await?.items;
    objects.retain(|object| is_controlled_by(object.metadata(), owner.metadata()));
    Ok(objects)
}

/// What controls the pods of an object: the object itself, or the existing Jobs of a CronJob and ReplicaSets of a
/// Deployment.
pub(super) async fn pod_controllers(client: &Client, owner: Object) -> Result<Vec<Object>, ApiError> {
    match owner.kind() {
        Kind::CronJob => controlled_by(client, &owner, Kind::Job).await,
        Kind::Deployment => controlled_by(client, &owner, Kind::ReplicaSet).await,
        _ => Ok(vec![owner]),
    }
}

/// Those of the pods that one of the objects controls or, if it is a Service, selects.
pub(super) fn pods_of(controllers: &[Object], mut pods: Vec<Arc<Pod>>) -> Vec<Arc<Pod>> {
    pods.retain(|pod| {
        let mut controllers = controllers.iter();
        controllers.any(|controller| match controller {
            Object::Service(found) => service::selects(found, pod),
            _ => is_controlled_by(pod.metadata(), controller.metadata()),
        })
    });
    pods
}
