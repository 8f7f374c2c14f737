//! Validates a change of a pod's ephemeral containers.

use std::collections::{BTreeMap, BTreeSet};

use bosun_proto::core_v1::{Container, PodSpec, ResourceRequirements};

use super::container::check_container;
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

const FIELD: &str = "spec.ephemeralContainers";
const NOT_FOR_EPHEMERAL: &str = "an ephemeral container cannot have this: leave it out";

/// What is wrong with the ephemeral containers of `new`. The defaults must be filled in.
pub(crate) fn errors(old: &PodSpec, new: &PodSpec) -> Vec<FieldError> {
    let volumes: BTreeMap<_, _> = new
        .volumes
        .iter()
        .map(|volume| (volume.name.as_str(), volume.volume_source.as_ref()))
        .collect();
    let by_name: BTreeMap<_, _> = new
        .ephemeral_containers
        .iter()
        .map(|added| (added.name(), added))
        .collect();
    let others = new.init_containers.iter().chain(&new.containers);
    let targets: BTreeSet<String> = others.map(|container| container.name.clone()).collect();
    let mut taken = targets.clone();
    Check::collect(|check| {
        check.each(FIELD, &new.ephemeral_containers, |check, ephemeral| {
            let (container, target) = (ephemeral.to_container(), &ephemeral.target_container_name);
            check.required_text("name", &container.name, names::dns_label, "name the container");
            if !taken.insert(container.name.clone()) {
                check.duplicate(
                    "name",
                    format!(
                        "another container is called {} already",
                        names::quoted(&container.name)
                    ),
                );
            }
            if container.image.is_empty() {
                check.required("image", "name an image with the tools that you need");
            }
            if !target.is_empty() && !targets.contains(target) {
                check.invalid(
                    "targetContainerName",
                    format!(
                        "{} is none of the pod's containers and initContainers",
                        names::quoted(target)
                    ),
                );
            }
            let is_init = false;
            check_container(check, &container, &volumes, is_init);
            check_absent_fields(check, &container);
        });
        for stored in &old.ephemeral_containers {
            if by_name.get(stored.name()) != Some(&stored) {
                let name = names::quoted(stored.name());
                check.forbidden(
                    FIELD,
                    format!("{name} may not be changed or removed: add a container with another name"),
                );
            }
        }
    })
}

/// The pod's resources and ports were granted before, and its health does not depend on an ephemeral container.
fn check_absent_fields(check: &mut Check, container: &Container) {
    let resources = container.resources.as_ref();
    for (field, is_set) in [
        ("ports", !container.ports.is_empty()),
        (
            "resources",
            resources.is_some_and(|resources| *resources != ResourceRequirements::default()),
        ),
        ("resizePolicy", !container.resize_policy.is_empty()),
        ("restartPolicy", container.restart_policy.is_some()),
        ("restartPolicyRules", !container.restart_policy_rules.is_empty()),
        ("livenessProbe", container.liveness_probe.is_some()),
        ("readinessProbe", container.readiness_probe.is_some()),
        ("startupProbe", container.startup_probe.is_some()),
        ("lifecycle", container.lifecycle.is_some()),
    ] {
        if is_set {
            check.forbidden(field, NOT_FOR_EPHEMERAL);
        }
    }
    check.each("volumeMounts", &container.volume_mounts, |check, mount| {
        for (field, path) in [
            ("subPath", &mount.sub_path),
            ("subPathExpr", &mount.sub_path_expr),
        ] {
            if !path.is_empty() {
                check.forbidden(field, NOT_FOR_EPHEMERAL);
            }
        }
    });
}
