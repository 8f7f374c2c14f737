//! A gang with `disruptionMode.all`: when one of its pods is lost, the others are deleted, and all start again together.
//!
//! A lost pod may be gone without a trace. So each pod says how many pods of the Job have succeeded once its whole gang has. If the
//! succeeded and the active pods are fewer, one is lost.

use bosun_core::kinds::job::gang;
use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::core_v1::{Pod, PodTemplateSpec};

use super::PODS_PER_PLAN;
use super::context::{Draft, JobContext};
use super::pod_deletion::{self, Counted};

/// The annotation with that number.
const GOAL_ANNOTATION: &str = "bosun.dev/gang-completions";

/// Adds the annotation to the template of new pods.
pub(super) fn mark(context: &JobContext<'_>, template: &mut PodTemplateSpec) {
    if gang::restarts_all(context.spec) {
        let annotations = &mut template.metadata.get_or_insert_default().annotations;
        annotations.insert(GOAL_ANNOTATION.into(), next_goal(context).to_string());
    }
}

/// Deletes the pods of a gang that has lost one. True while the Job must create no pods, because pods of an earlier start are left.
pub(super) fn holds_back(context: &JobContext<'_>, draft: &mut Draft) -> bool {
    if !gang::restarts_all(context.spec) {
        return false;
    }
    let has_started = context
        .active
        .iter()
        .any(|pod| !pod::spec(pod).node_name.is_empty());
    let mut goals = context.active.iter().filter_map(|pod| goal(pod));
    let is_broken = if has_started {
        goals.any(|goal| succeeded(context) + context.active.len() < goal)
    } else {
        // The Job was scaled while its pods waited.
        let next_goal = next_goal(context);
        goals.any(|goal| goal != next_goal)
    };
    if is_broken {
        let victims = &context.active[..context.active.len().min(PODS_PER_PLAN)];
        pod_deletion::delete(context, draft, victims, Counted::No);
    }
    if is_broken && has_started {
        let message = "a pod of the gang has failed or was deleted, so all start again (spec.scheduling.disruptionMode.all)";
        draft.plan.warn(
            &context.key(),
            &context.job.metadata().uid,
            "GangRestart",
            message,
        );
    }
    is_broken || has_started || !context.terminating.is_empty()
}

fn goal(pod: &Pod) -> Option<usize> {
    pod.metadata().annotations.get(GOAL_ANNOTATION)?.parse().ok()
}

fn next_goal(context: &JobContext<'_>) -> usize {
    succeeded(context) + gang::size(context.job)
}

fn succeeded(context: &JobContext<'_>) -> usize {
    usize::try_from(context.status.succeeded).unwrap_or(0)
}
