//! Gangs: Jobs whose pods start together or not at all. Source of `spec.scheduling`: Kubernetes 1.37 (KEP-5547).

use bosun_proto::Resource;
use bosun_proto::batch_v1::{Job, JobSpec};
use bosun_proto::core_v1::Pod;

use super::{Indexes, spec, status};
use crate::kinds::{self, pod};

/// The most pods that start together. Their binds are one transaction, which is about as large as one that creates a hundred pods.
pub const PODS_MAX: usize = 1_000;

/// How many pods of the Job have to have a node at once now; 0 if it is no gang.
pub fn size(job: &Job) -> usize {
    let (spec, status) = (spec(job), status(job));
    let Some(min_count) = min_count(spec) else {
        return 0;
    };
    let failed = Indexes::parse_lenient(status.failed_indexes.as_deref().unwrap_or_default()).len();
    let left = match spec.completions {
        Some(completions) => count(completions.saturating_sub(status.succeeded)).saturating_sub(failed),
        None if status.succeeded > 0 => 0,
        None => PODS_MAX,
    };
    let asked = if restarts_all(spec) { PODS_MAX } else { min_count };
    asked.min(parallelism(spec)).min(left).min(PODS_MAX)
}

/// Whether the Job asks for gang scheduling, and its pods are for our scheduler.
pub fn is_gang(spec: &JobSpec) -> bool {
    min_count(spec).is_some()
}

/// Whether all pods of the Job start again when one is lost.
pub fn restarts_all(spec: &JobSpec) -> bool {
    asks_to_restart_all(spec) && is_gang(spec) && parallelism(spec) <= PODS_MAX
}

/// The uid of the pod's Job, if the Job controller has created the pod for a gang.
pub fn job_uid(pod: &Pod) -> Option<&str> {
    let group = pod::spec(pod)
        .scheduling_group
        .as_ref()?
        .pod_group_name
        .as_ref()?;
    let owner = kinds::controller_of(pod.metadata())?;
    (owner.kind == "Job" && owner.name == *group).then_some(&owner.uid)
}

/// The invalid fields of `spec.scheduling`, with paths below the spec, and what is wrong with each.
pub(in crate::kinds) fn problems(spec: &JobSpec) -> Vec<(String, String)> {
    let scheduling = spec.scheduling.as_ref();
    let Some(policy) = scheduling.and_then(|scheduling| scheduling.scheduling_policy.as_ref()) else {
        return Vec::new();
    };
    let min_count = policy.gang.as_ref().and_then(|gang| gang.min_count);
    let findings = [
        (
            policy.gang.is_some() && policy.basic.is_some(),
            "basic",
            "set either basic or gang",
        ),
        (
            min_count.is_some_and(|asked| !(1..=parallelism(spec)).contains(&count(asked))),
            "gang.minCount",
            "must be between 1 and parallelism",
        ),
    ];
    let found = findings.into_iter().filter(|(applies, ..)| *applies);
    found
        .map(|(_, field, problem)| (format!("scheduling.schedulingPolicy.{field}"), problem.to_owned()))
        .collect()
}

/// What has no effect in `spec.scheduling`, or another than it says.
pub(in crate::kinds) fn warnings(spec: &JobSpec, path: &str) -> Vec<String> {
    let Some(scheduling) = &spec.scheduling else {
        return Vec::new();
    };
    let policy = scheduling.scheduling_policy.as_ref();
    let has_gang = policy.is_some_and(|policy| policy.gang.is_some());
    let (min_count, parallelism) = (min_count(spec), parallelism(spec));
    let too_large = format!(
        "schedulingPolicy.gang starts only the first {PODS_MAX} pods together; lower minCount or parallelism"
    );
    let no_restart = format!(
        "disruptionMode.all is ignored: it needs schedulingPolicy.gang, and a parallelism of at most {PODS_MAX}"
    );
    let findings = [
        (
            has_gang && !is_gang(spec),
            "schedulingPolicy.gang is ignored: the template has a nodeName or another schedulerName",
        ),
        (
            min_count.is_some_and(|count| count.min(parallelism) > PODS_MAX),
            &too_large,
        ),
        (
            restarts_all(spec) && min_count.is_some_and(|count| count < parallelism),
            "schedulingPolicy.gang.minCount is ignored: with disruptionMode.all, all pods start together",
        ),
        (asks_to_restart_all(spec) && !restarts_all(spec), &no_restart),
        (
            scheduling.scheduling_constraints.is_some(),
            "schedulingConstraints is ignored: use a nodeSelector in the template",
        ),
        (
            !scheduling.resource_claims.is_empty(),
            "resourceClaims is ignored: there are no resource claims",
        ),
    ];
    let found = findings.into_iter().filter(|(applies, _)| *applies);
    found
        .map(|(_, text)| format!("{path}.scheduling.{text}"))
        .collect()
}

fn min_count(spec: &JobSpec) -> Option<usize> {
    let gang = spec
        .scheduling
        .as_ref()?
        .scheduling_policy
        .as_ref()?
        .gang
        .as_ref()?;
    let template = spec.template.as_ref()?.spec.as_ref()?;
    let is_ours = template.node_name.is_empty()
        && ["", pod::DEFAULT_SCHEDULER].contains(&template.scheduler_name.as_str());
    is_ours.then(|| gang.min_count.map_or(parallelism(spec), count))
}

fn asks_to_restart_all(spec: &JobSpec) -> bool {
    let mode = spec
        .scheduling
        .as_ref()
        .and_then(|scheduling| scheduling.disruption_mode.as_ref());
    mode.is_some_and(|mode| mode.all.is_some())
}

fn parallelism(spec: &JobSpec) -> usize {
    count(spec.parallelism.unwrap_or(1))
}

fn count(number: i32) -> usize {
    usize::try_from(number).unwrap_or(0)
}
