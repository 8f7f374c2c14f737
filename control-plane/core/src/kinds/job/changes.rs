//! Which fields of an existing Job may change. Source of the rules: Kubernetes' Job updates.

use bosun_proto::batch_v1::{Job, JobSpec};
use bosun_proto::core_v1::{PodSpec, PodTemplateSpec};

use super::{is_indexed, spec, status};
use crate::field_error::IMMUTABLE;
use crate::kinds::difference::first_difference;
use crate::validation::check::Check;

const WAY_OUT: &str = "delete the Job and recreate it";

pub(super) fn check_update(check: &mut Check, old_job: &Job, new_job: &Job) {
    let (old, new) = (spec(old_job), spec(new_job));
    check.at("spec", |check| {
        check_completions(check, old, new);
        check.unchanged(
            "completionMode",
            &old.completion_mode,
            &new.completion_mode,
            WAY_OUT,
        );
        check.unchanged("selector", &old.selector, &new.selector, WAY_OUT);
        check.unchanged(
            "podFailurePolicy",
            &old.pod_failure_policy,
            &new.pod_failure_policy,
            WAY_OUT,
        );
        check.unchanged("successPolicy", &old.success_policy, &new.success_policy, WAY_OUT);
        check.unchanged(
            "backoffLimitPerIndex",
            &old.backoff_limit_per_index,
            &new.backoff_limit_per_index,
            WAY_OUT,
        );
        check.unchanged("managedBy", &old.managed_by, &new.managed_by, WAY_OUT);
        check_template(check, old_job, new);
    });
}

/// An Indexed Job may grow and shrink while completions and parallelism stay equal.
fn check_completions(check: &mut Check, old: &JobSpec, new: &JobSpec) {
    let grows = is_indexed(new) && new.completions.is_some() && new.completions == new.parallelism;
    if old.completions != new.completions && !grows {
        let way_out = if is_indexed(new) {
            "an Indexed Job may change it together with parallelism, to the same number"
        } else {
            WAY_OUT
        };
        check.forbidden("completions", format!("{IMMUTABLE}; {way_out}"));
    }
}

fn check_template(check: &mut Check, old_job: &Job, new: &JobSpec) {
    let (Some(old), Some(new)) = (&spec(old_job).template, &new.template) else {
        return;
    };
    let is_at_rest = spec(old_job).suspend == Some(true) && status(old_job).start_time.is_none();
    let mut compared = if is_at_rest {
        with_old_placement(old, new)
    } else {
        new.clone()
    };
    if is_at_rest && status(old_job).active == 0 {
        keep_resources(old, &mut compared);
    }
    if let Some(field) = first_difference(old, &compared, PodTemplateSpec::to_json) {
        check.at("template", |check| {
            let message = format!(
                "{IMMUTABLE} (in a Job that is suspended and runs nothing, labels, annotations, nodeSelector, node \
                 affinity, tolerations, schedulingGates and the containers' resources may); {WAY_OUT}"
            );
            check.forbidden(&field, message);
        });
    }
}

/// `new` with the old values of the fields that decide where the pods run.
fn with_old_placement(old: &PodTemplateSpec, new: &PodTemplateSpec) -> PodTemplateSpec {
    let mut new = new.clone();
    let empty = bosun_proto::meta_v1::ObjectMeta::default();
    let of_old = old.metadata.as_ref().unwrap_or(&empty);
    if old.metadata.is_some() || new.metadata.is_some() {
        let metadata = new.metadata.get_or_insert_default();
        metadata.labels.clone_from(&of_old.labels);
        metadata.annotations.clone_from(&of_old.annotations);
        if old.metadata.is_none() && *metadata == empty {
            new.metadata = None;
        }
    }
    if let (Some(old), Some(new)) = (&old.spec, &mut new.spec) {
        keep_placement(old, new);
    }
    new
}

/// Replaces the new resources of containers by the old ones.
fn keep_resources(old: &PodTemplateSpec, new: &mut PodTemplateSpec) {
    let (Some(old), Some(new)) = (&old.spec, &mut new.spec) else {
        return;
    };
    let new: &mut PodSpec = new;
    let containers = new.containers.iter_mut().zip(&old.containers);
    let init_containers = new.init_containers.iter_mut().zip(&old.init_containers);
    for (new, old) in containers.chain(init_containers) {
        if new.name == old.name {
            new.resources.clone_from(&old.resources);
        }
    }
}

fn keep_placement(old: &PodSpec, new: &mut PodSpec) {
    new.node_selector.clone_from(&old.node_selector);
    new.tolerations.clone_from(&old.tolerations);
    new.scheduling_gates.clone_from(&old.scheduling_gates);
    let of_old = old
        .affinity
        .as_ref()
        .and_then(|affinity| affinity.node_affinity.clone());
    match (&mut new.affinity, &old.affinity) {
        (Some(affinity), _) => {
            affinity.node_affinity = of_old;
            if old.affinity.is_none() && *affinity == Default::default() {
                new.affinity = None;
            }
        }
        (None, Some(old)) => {
            let only_node = bosun_proto::Shared::from(bosun_proto::core_v1::Affinity {
                node_affinity: of_old,
                ..Default::default()
            });
            if *old == only_node {
                new.affinity = Some(only_node);
            }
        }
        (None, None) => {}
    }
}
