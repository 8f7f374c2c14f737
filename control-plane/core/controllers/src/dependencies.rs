//! What a Job or a Deployment still waits for, of what `bosun.dev/depends-on` names.

use bosun_core::kinds::depends_on::{Dependency, FILLED_ANNOTATION};
use bosun_core::kinds::job::{self, JobOutcome};
use bosun_core::kinds::problem::MISSING_JOB;
use bosun_core::kinds::{deployment, pod};
use bosun_core::state::Snapshot;
use bosun_proto::Resource;
use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};

/// How often a waiting object is checked. Few objects wait, and an index would make every Job more expensive.
pub(crate) const CHECK_SECONDS: i64 = 1;

/// A dependency that is not met.
pub(crate) struct Unmet {
    /// Follows the words "waits until".
    pub(crate) text: String,
    /// It stays unmet unless somebody replaces the object.
    pub(crate) has_failed: bool,
}

/// `None` if the dependency is met.
pub(crate) fn unmet(snapshot: &Snapshot, namespace: &str, dependency: Dependency<'_>) -> Option<Unmet> {
    let find_deployment = |name| snapshot.find::<Deployment>(namespace, name);
    let mut has_failed = false;
    let text = match dependency {
        Dependency::Job(name) => {
            let find = |name: &str| snapshot.find::<Job>(namespace, name);
            let outcome = find(name)
                .map(|first| job::lost_work::settled_outcome(job::retry::last_attempt(first, find)));
            has_failed = outcome == Some(Some(JobOutcome::Failed));
            match outcome {
                None => format!("job {name} has succeeded ({MISSING_JOB})"),
                Some(None) => format!("job {name} has succeeded"),
                Some(Some(JobOutcome::Complete)) => return None,
                Some(Some(JobOutcome::Failed)) => {
                    format!(
                        "job {name} has succeeded (it has failed: retry it, or delete it and apply it again)"
                    )
                }
            }
        }
        Dependency::Available(name) => match find_deployment(name) {
            Some(found) if deployment::is_complete(found, deployment::status(found)) => return None,
            Some(_) | None => format!("deployment {name} is available"),
        },
        Dependency::Started(name) => match find_deployment(name) {
            Some(found) if has_started(snapshot, found) => return None,
            Some(_) | None => format!("deployment {name} has started"),
        },
        Dependency::Filled(name) => {
            let claim = snapshot.find::<PersistentVolumeClaim>(namespace, name);
            match claim.and_then(|claim| claim.metadata().annotations.get(FILLED_ANNOTATION)) {
                Some(value) if value == "true" => return None,
                Some(_) | None => format!(
                    "pvc {name} is filled (copy the data, and run `bosun annotate pvc {name} {FILLED_ANNOTATION}=true -n {namespace}`)"
                ),
            }
        }
    };
    Some(Unmet { text, has_failed })
}

fn has_started(snapshot: &Snapshot, found: &Deployment) -> bool {
    let status = deployment::status(found);
    let sets = snapshot.controlled_by::<ReplicaSet>(&found.metadata().uid);
    let mut pods = sets.flat_map(|set| snapshot.controlled_by::<Pod>(&set.metadata().uid));
    let runs =
        pods.any(|pod| pod::status(pod).phase == "Running" && pod.metadata().deletion_timestamp.is_none());
    status.observed_generation >= found.metadata().generation
        && status.updated_replicas == status.replicas
        && (runs || deployment::spec(found).replicas == Some(0))
}
