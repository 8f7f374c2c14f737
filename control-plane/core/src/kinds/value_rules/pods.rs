//! Values in the spec of a pod that Kubernetes refuses because of other values there.

use bosun_proto::core_v1::{Container, PodSpec};

use super::Problem;
use crate::kinds::persistent_volume_claim::check_claim_spec;
use crate::kinds::pod::DEFAULT_GRACE_SECONDS;
use crate::kinds::pod_warnings::has_fraction;
use crate::kinds::resource_names::is_extended;
use crate::validation::check::Check;
use crate::validation::names;

/// A field of a container, whether it is wrong, and why.
type Rule = (&'static str, fn(&PodSpec, &Container) -> bool, &'static str);

const RULES: [Rule; 5] = [
    (
        "resources.limits",
        has_part_of_device,
        "an extended resource needs a whole number",
    ),
    (
        "lifecycle",
        sleeps_too_long,
        "a hook may not sleep for longer than terminationGracePeriodSeconds",
    ),
    (
        "volumeMounts.mountPropagation",
        propagates_without_privilege,
        "Bidirectional needs a privileged container",
    ),
    (
        "resources.claims",
        has_unknown_claim,
        "each has to be one of the pod's resourceClaims",
    ),
    (
        "resources",
        has_only_huge_pages,
        "huge pages need cpu or memory beside them",
    ),
];

/// The paths begin below the spec.
pub(super) fn problems(spec: &PodSpec) -> Vec<Problem> {
    let mut found = of_claim_templates(spec);
    for (list, containers) in [
        ("initContainers", &spec.init_containers),
        ("containers", &spec.containers),
    ] {
        for (index, container) in containers.iter().enumerate() {
            let broken = RULES.iter().filter(|(_, is_wrong, _)| is_wrong(spec, container));
            found.extend(
                broken.map(|(field, _, problem)| (format!("{list}[{index}].{field}"), (*problem).into())),
            );
        }
    }
    if spec
        .resources
        .as_ref()
        .is_some_and(|resources| !resources.claims.is_empty())
    {
        found.push(("resources.claims".into(), "only containers have claims".into()));
    }
    let is_linux = spec.os.as_ref().is_some_and(|os| os.name == "linux");
    if is_linux
        && spec
            .security_context
            .as_ref()
            .is_some_and(|context| context.windows_options.is_some())
    {
        found.push(("securityContext.windowsOptions".into(), "os.name is linux".into()));
    }
    found
}

fn sleeps_too_long(spec: &PodSpec, container: &Container) -> bool {
    let grace = spec
        .termination_grace_period_seconds
        .unwrap_or(DEFAULT_GRACE_SECONDS);
    let hooks = container
        .lifecycle
        .iter()
        .flat_map(|hooks| hooks.post_start.iter().chain(&hooks.pre_stop));
    hooks
        .filter_map(|hook| hook.sleep.as_ref())
        .any(|sleep| sleep.seconds > grace)
}

fn propagates_without_privilege(_: &PodSpec, container: &Container) -> bool {
    let privileged = container
        .security_context
        .as_ref()
        .and_then(|context| context.privileged);
    let mut mounts = container.volume_mounts.iter();
    privileged != Some(true)
        && mounts.any(|mount| mount.mount_propagation.as_deref() == Some("Bidirectional"))
}

fn of_claim_templates(spec: &PodSpec) -> Vec<Problem> {
    let errors = Check::collect(|check| {
        check.each("volumes", &spec.volumes, |check, volume| {
            let source = volume.volume_source.as_ref();
            let claim = source.and_then(|source| {
                source
                    .ephemeral
                    .as_ref()?
                    .volume_claim_template
                    .as_ref()?
                    .spec
                    .as_ref()
            });
            let Some(claim) = claim else { return };
            check.at("ephemeral.volumeClaimTemplate.spec", |check| {
                check_claim_spec(check, claim);
                if let Some(class) = claim
                    .volume_attributes_class_name
                    .as_deref()
                    .filter(|class| !class.is_empty())
                {
                    check.text("volumeAttributesClassName", names::dns_subdomain(class));
                }
            });
        });
    });
    errors
        .into_iter()
        .map(|error| (error.field, error.message))
        .collect()
}

fn has_unknown_claim(spec: &PodSpec, container: &Container) -> bool {
    let mut claims = container.resources.iter().flat_map(|resources| &resources.claims);
    claims.any(|claim| spec.resource_claims.iter().all(|known| known.name != claim.name))
}

fn has_only_huge_pages(_: &PodSpec, container: &Container) -> bool {
    let resources = container.resources.iter();
    let mut names = resources.flat_map(|resources| resources.limits.keys().chain(resources.requests.keys()));
    names.clone().any(|name| name.starts_with("hugepages-"))
        && !names.any(|name| name == "cpu" || name == "memory")
}

fn has_part_of_device(_: &PodSpec, container: &Container) -> bool {
    let mut limits = container.resources.iter().flat_map(|resources| &resources.limits);
    limits.any(|(name, limit)| is_extended(name) && has_fraction(limit))
}
