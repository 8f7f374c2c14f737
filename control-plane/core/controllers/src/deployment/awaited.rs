//! What a new revision still waits for. A missing Job counts only if the Deployment has seen its success for this very template.

use bosun_core::kinds::depends_on::{Dependency, dependencies};
use bosun_core::kinds::deployment::{self, revision};
use bosun_core::stamp::fingerprint;
use bosun_proto::Resource;
use bosun_proto::apps_v1::{DeploymentCondition, ReplicaSet};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::PodTemplateSpec;

use super::rollout::Rollout;
use crate::dependencies::{self, Unmet};

/// With the name of a Job, the condition that the Job has succeeded while the rollout waits for more. Its reason is a digest of the template.
const SUCCEEDED_PREFIX: &str = "bosun.dev/succeeded.";
/// The annotation by which kubectl and `bosun rollout restart` change a template.
const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// Only a new revision waits, so neither an undo nor the replacement of a lost pod does.
pub(super) fn unmet(rollout: &mut Rollout<'_>) -> Vec<Unmet> {
    let is_note = |condition: &mut DeploymentCondition| condition.r#type.starts_with(SUCCEEDED_PREFIX);
    let earlier: Vec<_> = rollout.status.conditions.extract_if(.., is_note).collect();
    let (snapshot, metadata) = (rollout.snapshot, rollout.deployment.metadata());
    let wanted = dependencies(metadata).unwrap_or_default();
    if rollout.current.is_some() || wanted.is_empty() {
        return Vec::new();
    }
    let template = without_restart(
        deployment::spec(rollout.deployment)
            .template
            .clone()
            .unwrap_or_default(),
    );
    let mut sets = snapshot.controlled_by::<ReplicaSet>(&metadata.uid);
    let is_restart =
        sets.any(|set| revision::is_same(&without_restart(revision::template_of(set)), &template));
    let digest = fingerprint("", &serde_json::to_string(&template).unwrap_or_default());
    let (mut unmet, mut notes) = (Vec::new(), Vec::new());
    for dependency in wanted {
        let obstacle = dependencies::unmet(snapshot, &metadata.namespace, dependency);
        let Dependency::Job(name) = dependency else {
            unmet.extend(obstacle);
            continue;
        };
        let r#type = format!("{SUCCEEDED_PREFIX}{name}");
        let seen = earlier
            .iter()
            .find(|note| note.r#type == r#type && note.reason == digest);
        let is_remembered = seen.is_some() && snapshot.find::<Job>(&metadata.namespace, name).is_none();
        match obstacle.filter(|_| !is_restart && !is_remembered) {
            Some(obstacle) => unmet.push(obstacle),
            None => notes.push(seen.cloned().unwrap_or_else(|| DeploymentCondition {
                r#type,
                status: "True".to_owned(),
                reason: digest.clone(),
                ..DeploymentCondition::default()
            })),
        }
    }
    if !unmet.is_empty() {
        rollout.status.conditions.splice(..0, notes);
    }
    unmet
}

fn without_restart(mut template: PodTemplateSpec) -> PodTemplateSpec {
    template
        .metadata
        .get_or_insert_default()
        .annotations
        .remove(RESTARTED_AT);
    template
}
