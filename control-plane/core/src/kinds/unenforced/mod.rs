//! Warnings about fields that are accepted but not enforced. When a feature is added, only the tables here have to
//! change.
//!
//! Ignoring a field silently is a defect, so every entry becomes a warning that names the field. A value that changes
//! nothing, such as `seLinuxOptions: {}`, gets none: charts are full of them.

pub(super) mod isolation;
pub(super) mod processes;

use bosun_proto::batch_v1::JobSpec;
use bosun_proto::core_v1::{
    AppArmorProfile, Container, EnvVarSource, PodSpec, PodTemplateSpec, SeLinuxOptions, Toleration, Volume,
    VolumeProjection,
};
use bosun_proto::sysctls;

use super::pod_warnings;

/// At most this many warnings are sent: more do not help. The last one then says how many were left out.
const WARNINGS_MAX: usize = 40;

/// A field that is not enforced.
struct Field<T> {
    path: &'static str,
    is_set: fn(&T) -> bool,
    /// What happens instead. Follows the path in the warning.
    effect: &'static str,
}

const IN_PODS: &[Field<PodSpec>] = &[
    Field {
        path: "volumes",
        is_set: |spec| spec.volumes.iter().any(|volume| !is_known_volume(volume)),
        effect: "has a type that no node knows: containers that mount it do not start; there are persistentVolumeClaim, \
                 ephemeral, emptyDir, hostPath, nfs, configMap, secret, downwardAPI and projected, the last one without certificates",
    },
    Field {
        path: "schedulerName",
        is_set: |spec| !["", super::pod::DEFAULT_SCHEDULER].contains(&spec.scheduler_name.as_str()),
        effect: "names no scheduler of this cluster: the pod waits until something else binds it; leave it out for the default",
    },
    // The other fields need no warning. No volume has files whose group or label a policy could change, and Kubernetes
    // ignores windowsOptions on Linux, too.
    Field {
        path: "securityContext",
        is_set: |spec| {
            spec.security_context.as_deref().is_some_and(|context| {
                context.supplemental_groups_policy.as_deref() == Some("Strict")
                    || changes_label(
                        context.se_linux_options.as_ref(),
                        context.app_armor_profile.as_ref(),
                    )
            })
        },
        effect: "is ignored for seLinuxOptions, appArmorProfile and supplementalGroupsPolicy",
    },
    Field {
        path: "securityContext.sysctls",
        is_set: |spec| {
            sysctls::of(spec)
                .iter()
                .any(|sysctl| sysctls::enforced_name(spec, sysctl).is_none())
        },
        effect: "has names that are ignored: nodes set only those that the Pod Security level baseline allows, and no net.* with hostNetwork",
    },
    Field {
        path: "hostnameOverride",
        is_set: |spec| {
            spec.hostname_override
                .as_ref()
                .is_some_and(|name| !name.is_empty())
        },
        effect: "is ignored: use hostname",
    },
    Field {
        path: "setHostnameAsFQDN",
        is_set: |spec| spec.set_hostname_as_fqdn == Some(true),
        effect: "is ignored: the hostname of a pod is its short name",
    },
    Field {
        path: "shareProcessNamespace",
        is_set: |spec| spec.share_process_namespace == Some(true),
        effect: "is ignored: each container sees its own processes",
    },
    Field {
        path: "hostIPC",
        is_set: |spec| spec.host_ipc,
        effect: "is ignored for containers from images",
    },
    Field {
        path: "hostUsers",
        is_set: |spec| spec.host_users == Some(false),
        effect: "is ignored: there are no user namespaces",
    },
    Field {
        path: "tolerations",
        is_set: |spec| {
            let unreachable = |toleration: &&Toleration| toleration.key == "node.kubernetes.io/unreachable";
            let mut tolerations = spec.tolerations.iter().filter(unreachable);
            // The defaults of every pod.
            tolerations.any(|toleration| toleration.toleration_seconds != Some(300))
        },
        effect: "have no effect on the loss of a node: its pods are replaced within seconds, and the annotation \
                 bosun.dev/on-node-loss chooses how",
    },
    Field {
        path: "terminationGracePeriodSeconds",
        is_set: |spec| {
            spec.termination_grace_period_seconds
                .is_some_and(|seconds| seconds < 0)
        },
        effect: "is below 0, which pods take as one second: say how long they may take to end",
    },
    Field {
        path: "resources.limits",
        is_set: |spec| {
            spec.resources
                .as_ref()
                .is_some_and(|resources| !resources.limits.is_empty())
        },
        effect: "is not enforced for the pod as a whole: give limits to its containers",
    },
    Field {
        path: "resourceClaims",
        is_set: |spec| !spec.resource_claims.is_empty(),
        effect: "is ignored: there are no resource claims yet",
    },
    Field {
        path: "schedulingGroup",
        is_set: |spec| spec.scheduling_group.is_some(),
        effect: "is ignored, unless a Job has set it for its gang: there are no PodGroups; use the Job's spec.scheduling",
    },
    Field {
        path: "evictionResponders",
        is_set: |spec| !spec.eviction_responders.is_empty(),
        effect: "is ignored: nobody is asked before a pod is evicted",
    },
];

const IN_CONTAINERS: &[Field<Container>] = &[
    Field {
        path: "securityContext",
        is_set: |container| {
            container.security_context.as_deref().is_some_and(|context| {
                changes_label(
                    context.se_linux_options.as_ref(),
                    context.app_armor_profile.as_ref(),
                ) || context
                    .proc_mount
                    .as_deref()
                    .is_some_and(|mount| mount != "Default")
            })
        },
        effect: "is ignored for seLinuxOptions, appArmorProfile and procMount",
    },
    Field {
        path: "resources.limits",
        is_set: |container| {
            let resources = container.resources.as_ref();
            resources.is_some_and(|resources| {
                let mut names = resources.limits.keys();
                names.any(|name| {
                    !name.contains('/') && !["cpu", "memory", "ephemeral-storage"].contains(&name.as_str())
                })
            })
        },
        effect: "holds only for cpu, memory, ephemeral-storage and devices",
    },
    Field {
        path: "resources.claims",
        is_set: |container| {
            container
                .resources
                .as_ref()
                .is_some_and(|resources| !resources.claims.is_empty())
        },
        effect: "is ignored: there are no resource claims yet",
    },
    Field {
        path: "resizePolicy",
        is_set: |container| {
            container
                .resize_policy
                .iter()
                .any(|policy| policy.restart_policy == "RestartContainer")
        },
        effect: "has no effect: the resources of a pod that runs cannot be changed",
    },
    Field {
        path: "volumeMounts.recursiveReadOnly",
        is_set: |container| {
            let mut mounts = container.volume_mounts.iter();
            mounts.any(|mount| {
                mount
                    .recursive_read_only
                    .as_deref()
                    .is_some_and(|mode| mode != "Disabled")
            })
        },
        effect: "is ignored: what the node has mounted below a read-only volume may be written to",
    },
    Field {
        path: "volumeMounts.bindMountOptions",
        is_set: |container| {
            let mut mounts = container.volume_mounts.iter();
            mounts.any(|mount| !mount.bind_mount_options.is_empty())
        },
        effect: "is ignored: a volume is mounted as it is, or read-only",
    },
];

const IN_SOURCES: &[Field<EnvVarSource>] = &[Field {
    path: "fileKeyRef",
    is_set: |source| source.file_key_ref.is_some(),
    effect: "cannot be met: no variable is read from a file yet, so the container does not start unless it is optional",
}];

/// The warnings about a pod's spec, which is at `path`.
pub(super) fn of_pod(spec: &PodSpec, path: &str) -> Vec<String> {
    let mut warnings = Warnings::default();
    warnings.of_pod(spec, path);
    warnings.texts
}

/// The warnings about the pods of a template, which is in the spec at `path`.
pub(super) fn of_template(template: Option<&PodTemplateSpec>, path: &str) -> Vec<String> {
    let mut warnings = Warnings::default();
    warnings.of_template(template, path);
    warnings.texts
}

/// The warnings about a Job's spec, which is at `path`.
pub(super) fn of_job(spec: &JobSpec, path: &str) -> Vec<String> {
    let mut warnings = Warnings {
        texts: super::job::gang::warnings(spec, path),
    };
    warnings.of_template(spec.template.as_ref(), path);
    warnings.texts
}

#[derive(Default)]
struct Warnings {
    texts: Vec<String>,
}

impl Warnings {
    fn of_template(&mut self, template: Option<&PodTemplateSpec>, path: &str) {
        if let Some(spec) = template.and_then(|template| template.spec.as_ref()) {
            self.of_pod(spec, &format!("{path}.template.spec"));
        }
    }

    fn of_pod(&mut self, spec: &PodSpec, path: &str) {
        self.of(IN_PODS, spec, path);
        for text in pod_warnings::of_pod(spec, path) {
            self.add(text);
        }
        for (container, path) in containers(spec, path) {
            self.of(IN_CONTAINERS, container, &path);
            self.of_environment(container, &path);
            for text in pod_warnings::of_container(container, &path) {
                self.add(text);
            }
        }
    }

    fn of_environment(&mut self, container: &Container, path: &str) {
        for (index, variable) in container.env.iter().enumerate() {
            if let Some(source) = &variable.value_from {
                self.of(IN_SOURCES, source, &format!("{path}.env[{index}].valueFrom"));
            }
        }
    }

    fn of<T>(&mut self, fields: &[Field<T>], value: &T, path: &str) {
        for field in fields.iter().filter(|field| (field.is_set)(value)) {
            self.add(format!("{path}.{} {}", field.path, field.effect));
        }
    }

    fn add(&mut self, text: String) {
        match self.texts.len() {
            ..WARNINGS_MAX => self.texts.push(text),
            WARNINGS_MAX => self.texts.push("and more such fields further down".into()),
            _ => {}
        }
    }
}

/// The containers of the spec at `path`, each with its own path.
fn containers<'a>(spec: &'a PodSpec, path: &str) -> impl Iterator<Item = (&'a Container, String)> {
    let lists = [
        ("initContainers", &spec.init_containers),
        ("containers", &spec.containers),
    ];
    lists.into_iter().flat_map(move |(field, containers)| {
        let numbered = containers.iter().enumerate();
        numbered.map(move |(index, container)| (container, format!("{path}.{field}[{index}]")))
    })
}

fn is_known_volume(volume: &Volume) -> bool {
    let Some(source) = &volume.volume_source else {
        return true;
    };
    let projected = source.projected.as_deref().is_some_and(|projected| {
        let known =
            |part: &VolumeProjection| part.cluster_trust_bundle.is_none() && part.pod_certificate.is_none();
        projected.sources.iter().all(known)
    });
    projected
        || source.empty_dir.is_some()
        || source.host_path.is_some()
        || source.config_map.is_some()
        || source.secret.is_some()
        || source.downward_api.is_some()
        || source.persistent_volume_claim.is_some()
        || source.ephemeral.is_some()
        || source.nfs.is_some()
}

/// Whether a security context asks for another SELinux label or AppArmor profile than the engine's default.
fn changes_label(se_linux: Option<&SeLinuxOptions>, app_armor: Option<&AppArmorProfile>) -> bool {
    se_linux.is_some_and(|options| *options != SeLinuxOptions::default())
        || app_armor.is_some_and(|profile| profile.r#type != "RuntimeDefault")
}

#[cfg(test)]
mod unenforced_tests;
