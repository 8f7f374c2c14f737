//! The `hostPort`s that stored templates with `hostNetwork` may have as a default. New templates do not get it.
//! Without them, the same manifest would roll a stored workload out again, and a stored Job would refuse it.

use bosun_proto::Object;
use bosun_proto::core_v1::{PodSpec, PodTemplateSpec};

use crate::kinds::{pod, template, template_mut};

/// Removes the `hostPort`s when server-side apply turns `hostNetwork` off, unless a manager has set one.
pub(super) fn remove_unmanaged(stored: &Object, applied: &mut Object) {
    if on_host_network(stored).is_none() || on_host_network(applied).is_some() {
        return;
    }
    let is_managed = applied
        .metadata()
        .managed_fields
        .iter()
        .filter_map(|entry| entry.fields_v1.as_ref())
        .any(|fields| String::from_utf8_lossy(&fields.raw).contains(r#""f:hostPort""#));
    if !is_managed
        && let Some(spec) = released_template(applied).and_then(|template| template.spec.as_deref_mut())
    {
        let containers = spec.init_containers.iter_mut().chain(&mut spec.containers);
        for port in containers.flat_map(|container| &mut container.ports) {
            port.host_port = 0;
        }
    }
}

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

/// The template of an object of a kind that may have the default.
fn released_template(object: &mut Object) -> Option<&mut PodTemplateSpec> {
    match object {
        Object::ReplicationController(_) | Object::PodTemplate(_) => None,
        _ => template_mut(object),
    }
}
