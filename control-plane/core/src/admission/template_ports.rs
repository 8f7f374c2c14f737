//! Keeps the `hostPort`s that releases up to d392794e wrote into templates with `hostNetwork`. Today only pods get this default.
//! Without them, the same manifest would roll a stored workload out again, and a stored Job would refuse it.

use std::sync::Arc;

use bosun_proto::Object;
use bosun_proto::core_v1::{PodSpec, PodTemplateSpec};

use crate::kinds::{pod, template};

/// Gives an updated template the stored `hostPort`s, if its containers differ in nothing else. Both objects have their defaults.
pub(super) fn keep(stored: &Object, object: &mut Object) {
    let Some((old, new)) = on_host_network(stored).zip(on_host_network(object)) else {
        return;
    };
    let mut filled = new.clone();
    pod::fill_host_ports(&mut filled);
    if filled.containers == old.containers
        && filled.init_containers == old.init_containers
        && let Some(spec) = released_template(object).and_then(|template| template.spec.as_deref_mut())
    {
        *spec = filled;
    }
}

fn on_host_network(object: &Object) -> Option<&PodSpec> {
    template(object)?.spec.as_deref().filter(|spec| spec.host_network)
}

/// The template of an object whose kind those releases had.
fn released_template(object: &mut Object) -> Option<&mut PodTemplateSpec> {
    match object {
        Object::Job(job) => Arc::make_mut(job).spec.as_mut()?.template.as_mut(),
        Object::CronJob(cron_job) => {
            let job = Arc::make_mut(cron_job).spec.as_mut()?.job_template.as_mut()?;
            job.spec.as_mut()?.template.as_mut()
        }
        Object::Deployment(deployment) => Arc::make_mut(deployment).spec.as_mut()?.template.as_mut(),
        Object::ReplicaSet(set) => Arc::make_mut(set).spec.as_mut()?.template.as_mut(),
        Object::StatefulSet(set) => Arc::make_mut(set).spec.as_mut()?.template.as_mut(),
        Object::DaemonSet(set) => Arc::make_mut(set).spec.as_mut()?.template.as_mut(),
        _ => None,
    }
}
