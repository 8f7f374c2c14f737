//! Warnings about fields that are not enforced for host processes.

use bosun_proto::core_v1::{AppArmorProfile, Container, PodSpec, SeccompProfile};
use bosun_proto::pod_runtime::HOST_CLASS;
use bosun_proto::{Object, sysctls};

use super::{Field, Warnings, containers};
use crate::kinds::pod_spec_and_path;

const ONLY_USERS: &str =
    "holds in a host process only for runAsUser, runAsGroup, runAsNonRoot, fsGroup and supplementalGroups";

/// Once for all containers, because nearly every manifest has images.
const IMAGES: &[Field<PodSpec>] = &[Field {
    path: "containers.image",
    is_set: |spec| {
        let mut containers = spec.init_containers.iter().chain(&spec.containers);
        spec.runtime_class_name.as_deref() != Some(HOST_CLASS)
            && containers.any(|container| !container.image.is_empty())
    },
    effect: "is ignored: the process runtime runs commands of the host",
}];

const IN_PODS: &[Field<PodSpec>] = &[
    Field {
        path: "securityContext",
        is_set: |spec| {
            spec.security_context.as_deref().is_some_and(|context| {
                confines(
                    context.seccomp_profile.as_ref(),
                    context.app_armor_profile.as_ref(),
                )
            })
        },
        effect: ONLY_USERS,
    },
    Field {
        path: "securityContext.runAsNonRoot",
        is_set: |spec| {
            let of_pod = spec.security_context.as_deref();
            let mut containers = spec.init_containers.iter().chain(&spec.containers);
            containers.any(|container| {
                let own = container.security_context.as_deref();
                let non_root = own.and_then(|own| own.run_as_non_root);
                let user = own.and_then(|own| own.run_as_user);
                let non_root = non_root.or_else(|| of_pod?.run_as_non_root);
                non_root == Some(true) && user.or_else(|| of_pod?.run_as_user).is_none()
            })
        },
        effect: "needs runAsUser beside it in a host process whose agent runs as root: containers do not start there \
                 without",
    },
    Field {
        path: "securityContext.sysctls",
        is_set: |spec| {
            sysctls::of(spec)
                .iter()
                .any(|sysctl| sysctls::enforced_name(spec, sysctl).is_some())
        },
        effect: "is ignored in a host process, which has the namespaces of the node",
    },
    Field {
        path: "hostname",
        is_set: |spec| !spec.hostname.is_empty(),
        effect: "only sets the variable HOSTNAME in a host process, which keeps the name of the node",
    },
];

const IN_CONTAINERS: &[Field<Container>] = &[
    Field {
        path: "ports.hostPort",
        is_set: |container| {
            let mut ports = container.ports.iter();
            ports.any(|port| port.host_port != 0 && port.host_port != port.container_port)
        },
        effect: "is kept free on the node, but not mapped to the containerPort of a host process: the program itself \
                 has to listen on it",
    },
    Field {
        path: "securityContext",
        is_set: |container| {
            container.security_context.as_deref().is_some_and(|context| {
                context.privileged == Some(true)
                    || context
                        .capabilities
                        .as_ref()
                        .is_some_and(|it| !it.add.is_empty() || !it.drop.is_empty())
                    || context.read_only_root_filesystem == Some(true)
                    || context.allow_privilege_escalation == Some(false)
                    || confines(
                        context.seccomp_profile.as_ref(),
                        context.app_armor_profile.as_ref(),
                    )
            })
        },
        effect: ONLY_USERS,
    },
    Field {
        path: "resources.limits",
        is_set: |container| {
            let resources = container.resources.as_ref();
            resources.is_some_and(|resources| {
                ["cpu", "memory"]
                    .iter()
                    .any(|name| resources.limits.contains_key(*name))
            })
        },
        effect: "holds in a host process only where the agent may use control groups",
    },
    Field {
        path: "command:",
        is_set: |container| container.command.is_empty() && container.args.is_empty(),
        effect: "missing, and so is args: the container will fail to start as a host process, which cannot take a command \
                 from the image; give one",
    },
];

/// The warnings about a pod, or an object with a pod template, whose containers will be host processes.
pub fn process_warnings(object: &Object) -> Vec<String> {
    warnings(object, IMAGES)
}

/// The same for a node with the runtime `mixed`, which does not ignore an image that is needed.
pub fn mixed_warnings(object: &Object) -> Vec<String> {
    warnings(object, &[])
}

fn warnings(object: &Object, first: &[Field<PodSpec>]) -> Vec<String> {
    let mut warnings = Warnings::default();
    if let Some((spec, path)) = pod_spec_and_path(object) {
        warnings.of(first, spec, path);
        warnings.of(IN_PODS, spec, path);
        for (container, path) in containers(spec, path) {
            warnings.of(IN_CONTAINERS, container, &path);
        }
    }
    warnings.texts
}

/// Whether a security context asks for a profile, which engines have and host processes lack.
fn confines(seccomp: Option<&SeccompProfile>, app_armor: Option<&AppArmorProfile>) -> bool {
    seccomp.is_some_and(|profile| profile.r#type != "Unconfined")
        || app_armor.is_some_and(|profile| profile.r#type == "RuntimeDefault")
}
