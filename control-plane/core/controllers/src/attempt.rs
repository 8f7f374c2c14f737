//! Gives the containers of pods that controllers create an attempt number, which works as a fencing token.

use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{EnvVar, PodSpec, PodTemplateSpec};

/// The environment variable with the attempt number. It only grows, from pod to pod of a Job (for each index, if it
/// has indexes) or a ReplicaSet, even if that is deleted and recreated. A storage service that the containers write
/// to can refuse a lower number than it has seen.
///
/// It is the version of the state on which the decision was made. Creating pods changes the state, so later pods get
/// a higher number; pods of one decision share it. (The owner's own version would not do: it stays the same when a
/// pod is lost before it was ready, and replaced.)
pub(crate) const VARIABLE: &str = "BOSUN_ATTEMPT";

/// Adds the number to the template of pods that are about to be created.
pub(crate) fn number(snapshot: &Snapshot, template: &mut PodTemplateSpec) {
    let attempt = EnvVar {
        name: VARIABLE.into(),
        value: snapshot.version().to_string(),
        ..EnvVar::default()
    };
    add_variable(template.spec.get_or_insert_default(), &attempt);
}

/// Adds a variable to each container, after those of the user. A variable of the same name stays as it is.
pub(crate) fn add_variable(spec: &mut PodSpec, variable: &EnvVar) {
    for container in spec.containers.iter_mut().chain(&mut spec.init_containers) {
        if !container.env.iter().any(|present| present.name == variable.name) {
            container.env.push(variable.clone());
        }
    }
}
