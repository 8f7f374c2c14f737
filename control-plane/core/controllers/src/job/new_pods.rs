//! Builds the new pods of a Job.

use bosun_core::kinds::job::pods::{
    FAILURE_COUNT_ANNOTATION, IGNORED_COUNT_ANNOTATION, INDEX_ANNOTATION, TRACKING_FINALIZER,
};
use bosun_core::kinds::{controller_reference, job, pod};
use bosun_core::stamp::GENERATED_BASE_MAX;
use bosun_core::state::Write;
use bosun_proto::core_v1::{
    EnvVar, EnvVarSource, ObjectFieldSelector, Pod, PodSchedulingGroup, PodTemplateSpec,
};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Kind, Resource, Shared};

use super::context::JobContext;
use super::indexes::MissingIndex;
use super::{gang_restart, pipeline_step};
use crate::attempt;
use crate::pod_names::NewNames;

/// The environment variable with the index, in containers of Indexed Jobs.
const INDEX_VARIABLE: &str = "JOB_COMPLETION_INDEX";

/// Adds to the template what all new pods of one decision have in common, so that they share it in memory.
pub(super) fn prepare(context: &JobContext<'_>, template: &mut PodTemplateSpec) {
    let spec = template.spec.get_or_insert_default();
    if job::is_indexed(context.spec) {
        attempt::add_variable(spec, &index_variable());
    }
    pipeline_step::add_variables(context, spec);
    if job::gang::is_gang(context.spec) {
        spec.scheduling_group = Some(PodSchedulingGroup {
            pod_group_name: Some(context.job.metadata().name.clone()),
        });
    }
    gang_restart::mark(context, template);
    attempt::number(context.snapshot, template);
    pod::set_controller(template, controller_reference(Kind::Job, context.job.metadata()));
}

/// A pod of a Job without indexes.
pub(super) fn unnumbered(
    context: &JobContext<'_>,
    template: &PodTemplateSpec,
    names: &mut NewNames<'_>,
) -> Write {
    let generate_name = format!("{}-", context.job.metadata().name);
    Write::Create(from_template(context, template, &generate_name, names).into())
}

/// A pod for one index. The index is in its name, its host name, a label, and an annotation from which the
/// environment variable comes.
pub(super) fn numbered(
    context: &JobContext<'_>,
    template: &PodTemplateSpec,
    needed: &MissingIndex,
    names: &mut NewNames<'_>,
) -> Write {
    let job = &context.job.metadata().name;
    let index = needed.index.to_string();
    // If the name is too long, the Job's part is cut, not the index. Source: Kubernetes' names of indexed pods.
    let room = GENERATED_BASE_MAX.saturating_sub(index.len() + 2);
    let kept: String = job.chars().take(room).collect();
    let mut pod = from_template(context, template, &format!("{kept}-{index}-"), names);
    let hostname = format!("{job}-{index}");
    let metadata: &mut ObjectMeta = pod.metadata.get_or_insert_default();
    metadata.labels.insert(INDEX_ANNOTATION.into(), index.clone());
    metadata.annotations.insert(INDEX_ANNOTATION.into(), index);
    if context.spec.backoff_limit_per_index.is_some() {
        metadata.annotations.insert(
            FAILURE_COUNT_ANNOTATION.into(),
            needed.failures.counted.to_string(),
        );
        if needed.failures.ignored > 0 {
            metadata.annotations.insert(
                IGNORED_COUNT_ANNOTATION.into(),
                needed.failures.ignored.to_string(),
            );
        }
    }
    pod.spec.get_or_insert_default().hostname = hostname;
    Write::Create(pod.into())
}

fn from_template(
    context: &JobContext<'_>,
    template: &PodTemplateSpec,
    generate_name: &str,
    names: &mut NewNames<'_>,
) -> Pod {
    let metadata = context.job.metadata();
    let mut pod = pod::from_template(template, generate_name, &metadata.namespace, context.now);
    let of_pod = pod.metadata.get_or_insert_default();
    of_pod.name = names.give(generate_name);
    of_pod.finalizers.push(TRACKING_FINALIZER.to_owned());
    pod
}

/// The environment variable that reads the index from the annotation.
fn index_variable() -> EnvVar {
    let field = ObjectFieldSelector {
        api_version: "v1".into(),
        field_path: format!("metadata.annotations['{INDEX_ANNOTATION}']"),
    };
    EnvVar {
        name: INDEX_VARIABLE.into(),
        value_from: Some(Shared::from(EnvVarSource {
            field_ref: Some(field),
            ..EnvVarSource::default()
        })),
        ..EnvVar::default()
    }
}
