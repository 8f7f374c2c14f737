//! The fields by which a pod asks for isolation that no node provides. Fields that ask for less isolation only get a warning.

use bosun_proto::core_v1::{AppArmorProfile, Container, PodSpec, SeLinuxOptions, SeccompProfile};
use bosun_proto::pod_runtime::ImageNeed;
use bosun_proto::{Object, sysctls};

use super::{Field, containers};
use crate::field_error::FieldError;
use crate::kinds::pod_security::APP_ARMOR_ANNOTATION;
use crate::kinds::{pod_metadata, pod_spec_and_path};

const NO_APP_ARMOR: &str = "nodes load no AppArmor profile by name";
const NO_SE_LINUX: &str = "nodes set no SELinux labels";
const ONLY_IMAGES: &str = "a host process cannot be confined in this way, so the pod needs an image";
const SET_SYSCTLS: &str =
    "the sysctls that the Pod Security level baseline allows, and no net.* with hostNetwork";
/// The SELinux type of privileged containers.
const UNCONFINED_TYPE: &str = "spc_t";

const IN_PODS: &[Field<PodSpec>] = &[
    Field {
        path: "hostUsers",
        is_set: |spec| spec.host_users == Some(false),
        effect: "nodes give pods no user namespace",
    },
    Field {
        path: "securityContext.appArmorProfile",
        is_set: |spec| {
            spec.security_context
                .iter()
                .any(|context| is_named(context.app_armor_profile.as_ref()))
        },
        effect: NO_APP_ARMOR,
    },
    Field {
        path: "securityContext.seLinuxOptions",
        is_set: |spec| {
            spec.security_context
                .iter()
                .any(|context| is_confining(context.se_linux_options.as_ref()))
        },
        effect: NO_SE_LINUX,
    },
    Field {
        path: "securityContext.supplementalGroupsPolicy",
        is_set: |spec| {
            spec.security_context
                .iter()
                .any(|context| context.supplemental_groups_policy.as_deref() == Some("Strict"))
        },
        effect: "containers keep the groups that their image gives their user",
    },
];

const IN_CONTAINERS: &[Field<Container>] = &[
    Field {
        path: "securityContext.appArmorProfile",
        is_set: |container| {
            container
                .security_context
                .iter()
                .any(|context| is_named(context.app_armor_profile.as_ref()))
        },
        effect: NO_APP_ARMOR,
    },
    Field {
        path: "securityContext.seLinuxOptions",
        is_set: |container| {
            container
                .security_context
                .iter()
                .any(|context| is_confining(context.se_linux_options.as_ref()))
        },
        effect: NO_SE_LINUX,
    },
    Field {
        path: "volumeMounts.recursiveReadOnly",
        is_set: |container| {
            container
                .volume_mounts
                .iter()
                .any(|mount| mount.recursive_read_only.as_deref() == Some("Enabled"))
        },
        effect: "mounts below a read-only volume stay writable",
    },
    Field {
        path: "volumeMounts.bindMountOptions",
        is_set: |container| {
            container
                .volume_mounts
                .iter()
                .any(|mount| !mount.bind_mount_options.is_empty())
        },
        effect: "nodes mount a volume as it is, or read-only",
    },
];

const IN_HOST_PODS: &[Field<PodSpec>] = &[
    Field {
        path: "containers.image",
        is_set: |spec| {
            let mut containers = spec.init_containers.iter().chain(&spec.containers);
            ImageNeed::of_spec(spec) == ImageNeed::NoImage
                && containers.any(|container| !container.image.is_empty())
        },
        effect: "one container has no image, so all would run on the host",
    },
    Field {
        path: "securityContext.seccompProfile",
        is_set: |spec| {
            spec.security_context
                .iter()
                .any(|context| filters(context.seccomp_profile.as_ref()))
        },
        effect: ONLY_IMAGES,
    },
];

const IN_HOST_PROCESSES: &[Field<Container>] = &[Field {
    path: "securityContext",
    is_set: |container| {
        container.security_context.iter().any(|context| {
            context
                .capabilities
                .iter()
                .any(|capabilities| !capabilities.drop.is_empty())
                || context.read_only_root_filesystem == Some(true)
                || context.allow_privilege_escalation == Some(false)
                || filters(context.seccomp_profile.as_ref())
        })
    },
    effect: ONLY_IMAGES,
}];

/// The isolation that a pod, or the pod template of an object, asks for in vain.
pub(crate) fn missing_isolation(object: &Object) -> Vec<FieldError> {
    let Some((spec, path)) = pod_spec_and_path(object) else {
        return Vec::new();
    };
    let is_on_host = ImageNeed::of_spec(spec).is_for_host();
    let mut missing: Vec<FieldError> = errors(IN_PODS, spec, path).collect();
    let unset = sysctls::of(spec)
        .iter()
        .filter(|sysctl| sysctls::enforced_name(spec, sysctl).is_none());
    missing.extend(unset.map(|sysctl| {
        let why = format!("nodes do not set {}, but only {SET_SYSCTLS}", sysctl.name);
        FieldError::forbidden(format!("{path}.securityContext.sysctls"), why)
    }));
    missing.extend(errors(IN_HOST_PODS, spec, path).filter(|_| is_on_host));
    for (container, path) in containers(spec, path) {
        missing.extend(errors(IN_CONTAINERS, container, &path));
        missing.extend(errors(IN_HOST_PROCESSES, container, &path).filter(|_| is_on_host));
    }
    let annotations = pod_metadata(object)
        .into_iter()
        .flat_map(|metadata| metadata.annotations.iter());
    let profiles = annotations.filter(|(name, profile)| {
        name.starts_with(APP_ARMOR_ANNOTATION) && profile.starts_with("localhost/")
    });
    let parent = path.trim_end_matches("spec");
    missing.extend(profiles.map(|(name, _)| {
        FieldError::forbidden(format!("{parent}metadata.annotations[{name}]"), NO_APP_ARMOR)
    }));
    missing
}

fn errors<T>(fields: &[Field<T>], value: &T, path: &str) -> impl Iterator<Item = FieldError> {
    let set = fields.iter().filter(move |field| (field.is_set)(value));
    set.map(move |field| FieldError::forbidden(format!("{path}.{}", field.path), field.effect))
}

fn is_named(profile: Option<&AppArmorProfile>) -> bool {
    profile.is_some_and(|profile| profile.r#type == "Localhost")
}

fn is_confining(options: Option<&SeLinuxOptions>) -> bool {
    options.is_some_and(|options| *options != SeLinuxOptions::default() && options.r#type != UNCONFINED_TYPE)
}

fn filters(profile: Option<&SeccompProfile>) -> bool {
    profile.is_some_and(|profile| profile.r#type != "Unconfined")
}
