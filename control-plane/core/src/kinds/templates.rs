//! Finds the pod template in the kinds that have one.

use std::sync::Arc;

use bosun_proto::Object;
use bosun_proto::core_v1::{PodSpec, PodTemplateSpec};
use bosun_proto::meta_v1::ObjectMeta;

use super::{cron_job, daemon_set, deployment, job, pod, replica_set, replication_controller, stateful_set};

/// The template for pods in an object, if it has one.
pub(crate) fn template(object: &Object) -> Option<&PodTemplateSpec> {
    match object {
        Object::Job(job) => job::spec(job).template.as_ref(),
        Object::CronJob(cron_job) => {
            let job = cron_job::spec(cron_job).job_template.as_ref()?;
            job.spec.as_ref()?.template.as_ref()
        }
        Object::Deployment(deployment) => deployment::spec(deployment).template.as_ref(),
        Object::ReplicaSet(replica_set) => replica_set::spec(replica_set).template.as_ref(),
        Object::ReplicationController(set) => replication_controller::spec(set).template.as_ref(),
        Object::PodTemplate(stored) => stored.template.as_ref(),
        Object::StatefulSet(set) => stateful_set::spec(set).template.as_ref(),
        Object::DaemonSet(set) => daemon_set::spec(set).template.as_ref(),
        _ => None,
    }
}

/// [`template`], for changing it.
pub(crate) fn template_mut(object: &mut Object) -> Option<&mut PodTemplateSpec> {
    match object {
        Object::Job(job) => Arc::make_mut(job).spec.as_mut()?.template.as_mut(),
        Object::CronJob(cron_job) => {
            let job = Arc::make_mut(cron_job).spec.as_mut()?.job_template.as_mut()?;
            job.spec.as_mut()?.template.as_mut()
        }
        Object::Deployment(deployment) => Arc::make_mut(deployment).spec.as_mut()?.template.as_mut(),
        Object::ReplicaSet(set) => Arc::make_mut(set).spec.as_mut()?.template.as_mut(),
        Object::ReplicationController(set) => Arc::make_mut(set).spec.as_mut()?.template.as_mut(),
        Object::PodTemplate(stored) => Arc::make_mut(stored).template.as_mut(),
        Object::StatefulSet(set) => Arc::make_mut(set).spec.as_mut()?.template.as_mut(),
        Object::DaemonSet(set) => Arc::make_mut(set).spec.as_mut()?.template.as_mut(),
        _ => None,
    }
}

/// The spec of a pod, or of an object's pod template, and its path.
pub fn pod_spec_and_path(object: &Object) -> Option<(&PodSpec, &'static str)> {
    let of_template = template(object).and_then(|template| template.spec.as_deref());
    Some(match object {
        Object::Pod(pod) => (pod.spec.as_deref()?, "spec"),
        Object::CronJob(_) => (of_template?, "spec.jobTemplate.spec.template.spec"),
        Object::PodTemplate(_) => (of_template?, "template.spec"),
        _ => (of_template?, "spec.template.spec"),
    })
}

/// The metadata of an object's pod template, or the object's own if it has no template.
pub(crate) fn pod_metadata(object: &Object) -> Option<&ObjectMeta> {
    template(object).map_or(Some(object.metadata()), |template| template.metadata.as_ref())
}

/// False for a pod or Job that has finished.
pub(crate) fn may_run_pods(object: &Object) -> bool {
    match object {
        Object::Pod(found) => !pod::is_finished(found),
        Object::Job(found) => job::outcome_of(found).is_none(),
        _ => true,
    }
}
