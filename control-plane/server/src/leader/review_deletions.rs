//! Has the deletions of a plan reviewed. That plan is never proposed: its controller decides again, within the result.

use bosun_controllers::{Controller, webhook_backends};
use bosun_core::admission::review::{self, Request};
use bosun_core::plan::Plan;
use bosun_core::state::{DeletionLimit, Snapshot};
use bosun_proto::Object;
use futures::future::join_all;

use super::review_plan::{BATCH_MAX, user_of};
use crate::reviews::{OnFailure, Review, Transport};
use crate::shared_value::SharedValue;

/// The controllers that delete users' objects. The others handle dead nodes, volumes, limits and Bosun's own records, which must not
/// wait for a webhook.
const REVIEWED: [&str; 11] = [
    "cronjob-controller",
    "daemonset-controller",
    "deployment-controller",
    "ephemeral-volume-controller",
    "garbage-collector",
    "job-controller",
    "namespace-controller",
    "replicaset-controller",
    "replication-controller",
    "statefulset-controller",
    "ttl-controller",
];

/// The deletions of a plan for which a webhook or policy has a rule.
pub(super) fn wanted(
    snapshot: &Snapshot,
    controller: &dyn Controller,
    plan: &Plan,
) -> Vec<(Request, Object)> {
    if !REVIEWED.contains(&controller.name()) {
        return Vec::new();
    }
    let deletions = plan.writes.iter().filter_map(|write| {
        let stored = review::deleted_by(snapshot, write)?;
        let mut request = review::deletion_request(snapshot, stored)?;
        request.user = user_of(controller);
        Some((request, stored.clone()))
    });
    deletions.collect()
}

/// Reviews all deletions, so that a refused one does not hold back the others.
pub(super) async fn review(
    transport: &Transport,
    snapshot: &SharedValue<Snapshot>,
    deletions: &[(Request, Object)],
) -> DeletionLimit {
    let review = Review::new(transport, snapshot, None);
    let mut limit = DeletionLimit::default();
    let (first, others) = deletions.split_at(deletions.len().min(1));
    for batch in [first]
        .into_iter()
        .chain(others.chunks(BATCH_MAX))
        .collect::<Vec<_>>()
    {
        let mut calls = Vec::new();
        for (request, stored) in batch {
            let on_failure = match stored {
                Object::Pod(pod) if webhook_backends::serves_webhook(snapshot, pod) => OnFailure::Skip,
                _ => OnFailure::FollowPolicy,
            };
            calls.push(Box::pin(review.deleted(request.clone(), stored, on_failure)));
        }
        let answers = join_all(calls).await;
        for ((_, stored), answer) in batch.iter().zip(answers) {
            if let Err(refusal) = answer {
                limit
                    .reason
                    .get_or_insert_with(|| format!("cannot delete {}: {refusal}", stored.key()));
            } else {
                limit
                    .allowed
                    .insert(stored.metadata().uid.clone(), stored.clone());
            }
        }
        // A batch that no webhook matches has not waited.
        tokio::task::yield_now().await;
    }
    limit
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_reviewed_controller_exists() {
        for name in super::REVIEWED {
            assert!(
                bosun_controllers::CONTROLLERS
                    .iter()
                    .any(|controller| controller.name() == name),
                "{name}"
            );
        }
    }
}
