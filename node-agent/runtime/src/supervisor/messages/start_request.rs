//! Start requests: the spec of a container as a message.

use std::ffi::OsString;
use std::time::Duration;

use bosun_proto::supervisor as wire;

use super::{decode_bytes, decode_id, encode_bytes, encode_id};
use crate::container::{ContainerSpec, ImageRoot, Limits, Seccomp, SecurityOptions, User};
use crate::device::{ContainerDevice, DeviceEdits, DeviceFile, DeviceHook};
use crate::hosts_file::HostAlias;
use crate::mount::{HostPathKind, Mount, MountSource, Propagation, TerminationMessage};

pub(in crate::supervisor) fn encode_start(spec: &ContainerSpec) -> wire::StartContainer {
    let variable = |(name, value): &(String, OsString)| wire::EnvironmentVariable {
        name: name.clone(),
        value: encode_bytes(value),
    };
    wire::StartContainer {
        id: Some(encode_id(&spec.id)),
        command: spec.command.iter().map(encode_bytes).collect(),
        environment: spec.environment.iter().map(variable).collect(),
        working_directory: spec.working_directory.clone(),
        hostname: spec.hostname.clone(),
        host_aliases: spec.host_aliases.iter().cloned().map(encode_alias).collect(),
        cpu_milli: spec.limits.cpu_milli,
        memory_bytes: spec.limits.memory,
        processes_max: spec.limits.processes,
        requested_cpu_milli: spec.requested_cpu_milli,
        oom_score_adj: spec.oom_score_adj,
        fenced: spec.fenced,
        lease_delay_seconds: u32::try_from(spec.lease_delay.as_secs()).unwrap_or(0),
        pause_limit_seconds: u32::try_from(spec.pause_limit.as_secs()).unwrap_or(u32::MAX),
        mounts: spec.mounts.iter().map(encode_mount).collect(),
        devices: spec.devices.iter().cloned().map(encode_device).collect(),
        termination_message_path: spec.termination_message.path.clone(),
        termination_message_or_output: spec.termination_message.or_output,
        stop_signal: spec.stop_signal,
        user: spec.user.map(|User { uid, gid }| wire::User {
            uid,
            gid,
            name: spec.user_name.clone(),
        }),
        rights: (spec.security != SecurityOptions::default()).then(|| encode_security(spec.security.clone())),
        stdin: spec.stdin,
        stdin_once: spec.stdin_once,
        tty: spec.tty,
        image: spec.image.clone(),
        root: spec.root.as_deref().cloned().map(encode_root),
        image_entrypoint: spec.image_entrypoint,
        host_network: spec.host_network,
        host_pid: spec.host_pid,
        target: spec.target.as_ref().map(encode_id),
    }
}

pub(in crate::supervisor) fn decode_start(start: wire::StartContainer) -> ContainerSpec {
    ContainerSpec {
        id: decode_id(start.id),
        command: start.command.into_iter().map(decode_bytes).collect(),
        environment: start
            .environment
            .into_iter()
            .map(|variable| (variable.name, decode_bytes(variable.value)))
            .collect(),
        working_directory: start.working_directory,
        hostname: start.hostname,
        host_aliases: start.host_aliases.into_iter().map(decode_alias).collect(),
        limits: Limits {
            cpu_milli: start.cpu_milli,
            memory: start.memory_bytes,
            processes: start.processes_max,
        },
        requested_cpu_milli: start.requested_cpu_milli,
        oom_score_adj: start.oom_score_adj,
        fenced: start.fenced,
        lease_delay: Duration::from_secs(start.lease_delay_seconds.into()),
        pause_limit: Duration::from_secs(start.pause_limit_seconds.into()),
        mounts: start.mounts.into_iter().filter_map(decode_mount).collect(),
        devices: start.devices.into_iter().map(decode_device).collect(),
        termination_message: TerminationMessage {
            path: start.termination_message_path,
            or_output: start.termination_message_or_output,
        },
        stop_signal: start.stop_signal,
        user: start
            .user
            .as_ref()
            .map(|&wire::User { uid, gid, .. }| User { uid, gid }),
        user_name: start.user.and_then(|user| user.name),
        security: start.rights.map(decode_security).unwrap_or_default(),
        stdin: start.stdin,
        stdin_once: start.stdin_once,
        tty: start.tty,
        image: start.image,
        root: start.root.map(decode_root).map(Box::new),
        image_entrypoint: start.image_entrypoint,
        host_network: start.host_network,
        host_pid: start.host_pid,
        target: start.target.map(|target| decode_id(Some(target))),
    }
}

pub(in crate::supervisor) fn encode_alias(HostAlias { address, names }: HostAlias) -> wire::HostAlias {
    wire::HostAlias { address, names }
}

pub(in crate::supervisor) fn decode_alias(wire::HostAlias { address, names }: wire::HostAlias) -> HostAlias {
    HostAlias { address, names }
}

fn encode_root(root: ImageRoot) -> wire::ImageRoot {
    wire::ImageRoot {
        layers_directory: encode_bytes(&root.layers_directory.into()),
        layers: root.layers,
        lock: encode_bytes(&root.lock.into()),
        user: root.user,
        volumes: root.volumes,
    }
}

fn decode_root(root: wire::ImageRoot) -> ImageRoot {
    ImageRoot {
        layers_directory: decode_bytes(root.layers_directory).into(),
        layers: root.layers,
        lock: decode_bytes(root.lock).into(),
        user: root.user,
        volumes: root.volumes,
    }
}

fn encode_device(device: ContainerDevice) -> wire::Device {
    let files = device.files.into_iter().map(|file| wire::DeviceFile {
        path: file.path,
        host_path: file.host_path,
        permissions: file.permissions,
    });
    let hook = |DeviceHook { path, args, env }| wire::Hook { path, args, env };
    wire::Device {
        edits: device.edits.map(|edits| wire::DeviceEdits {
            mounts: edits.mounts.iter().map(encode_mount).collect(),
            hooks: edits.hooks.into_iter().map(hook).collect(),
        }),
        cdi_name: device.cdi_name,
        needs_cdi: device.needs_cdi,
        nvidia_id: device.nvidia_id,
        files: files.collect(),
    }
}

fn decode_device(device: wire::Device) -> ContainerDevice {
    let files = device.files.into_iter().map(|file| DeviceFile {
        path: file.path,
        host_path: file.host_path,
        permissions: file.permissions,
    });
    let hook = |wire::Hook { path, args, env }| DeviceHook { path, args, env };
    ContainerDevice {
        edits: device.edits.map(|edits| DeviceEdits {
            mounts: edits.mounts.into_iter().filter_map(decode_mount).collect(),
            hooks: edits.hooks.into_iter().map(hook).collect(),
        }),
        cdi_name: device.cdi_name,
        needs_cdi: device.needs_cdi,
        nvidia_id: device.nvidia_id,
        files: files.collect(),
    }
}

fn encode_security(options: SecurityOptions) -> wire::Rights {
    let seccomp = match options.seccomp {
        Seccomp::Unset => wire::Seccomp::Unsaid,
        Seccomp::RuntimeDefault => wire::Seccomp::Filtered,
        Seccomp::Unconfined => wire::Seccomp::Unconfined,
    };
    wire::Rights {
        privileged: options.privileged,
        added: options.added_capabilities,
        dropped: options.dropped_capabilities,
        read_only_root: options.read_only_root,
        no_new_privileges: options.no_new_privileges,
        seccomp: seccomp.into(),
        groups: options.groups,
    }
}

fn decode_security(rights: wire::Rights) -> SecurityOptions {
    SecurityOptions {
        privileged: rights.privileged,
        seccomp: match rights.seccomp() {
            wire::Seccomp::Unsaid => Seccomp::Unset,
            wire::Seccomp::Filtered => Seccomp::RuntimeDefault,
            wire::Seccomp::Unconfined => Seccomp::Unconfined,
        },
        added_capabilities: rights.added,
        dropped_capabilities: rights.dropped,
        read_only_root: rights.read_only_root,
        no_new_privileges: rights.no_new_privileges,
        groups: rights.groups,
    }
}

fn encode_mount(mount: &Mount) -> wire::Mount {
    let source = match mount.source.clone() {
        MountSource::Volume {
            name,
            memory,
            size_limit,
            group,
        } => wire::mount::Source::Volume(wire::PodVolume {
            name,
            memory,
            size_limit,
            group,
        }),
        MountSource::Host { path, kind } => wire::mount::Source::HostPath(wire::HostPath {
            path,
            kind: kind.name().to_owned(),
        }),
    };
    let propagation = match mount.propagation {
        Propagation::Private => wire::Propagation::Private,
        Propagation::HostToContainer => wire::Propagation::HostToContainer,
        Propagation::Bidirectional => wire::Propagation::Bidirectional,
    };
    wire::Mount {
        propagation: propagation.into(),
        path: mount.path.clone(),
        sub_path: mount.sub_path.clone(),
        read_only: mount.read_only,
        source: Some(source),
    }
}

/// `None` for a kind of mount that this version does not know. Agents check that before they send one.
fn decode_mount(mount: wire::Mount) -> Option<Mount> {
    let propagation = match mount.propagation() {
        wire::Propagation::Private => Propagation::Private,
        wire::Propagation::HostToContainer => Propagation::HostToContainer,
        wire::Propagation::Bidirectional => Propagation::Bidirectional,
    };
    let source = match mount.source? {
        wire::mount::Source::Volume(volume) => MountSource::Volume {
            name: volume.name,
            memory: volume.memory,
            size_limit: volume.size_limit,
            group: volume.group,
        },
        wire::mount::Source::HostPath(host) => MountSource::Host {
            path: host.path,
            kind: HostPathKind::of(&host.kind)?,
        },
    };
    Some(Mount {
        path: mount.path,
        source,
        sub_path: mount.sub_path,
        read_only: mount.read_only,
        propagation,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::container::ContainerId;

    fn full_mounts() -> Vec<Mount> {
        vec![
            Mount {
                path: "/a".to_owned(),
                source: MountSource::Volume {
                    name: "v".to_owned(),
                    memory: true,
                    size_limit: Some(7),
                    group: Some(8),
                },
                sub_path: "s".to_owned(),
                read_only: true,
                propagation: Propagation::HostToContainer,
            },
            Mount {
                path: "/b".to_owned(),
                source: MountSource::Host {
                    path: "/c".to_owned(),
                    kind: HostPathKind::FileOrCreate,
                },
                sub_path: String::new(),
                read_only: false,
                propagation: Propagation::Bidirectional,
            },
        ]
    }

    fn full_root() -> ImageRoot {
        ImageRoot {
            layers_directory: "/l".into(),
            layers: vec!["a".to_owned()],
            lock: "/k".into(),
            user: "u".to_owned(),
            volumes: vec!["/v".to_owned()],
        }
    }

    /// A spec with every field set.
    fn full_spec() -> ContainerSpec {
        ContainerSpec {
            id: ContainerId {
                pod_uid: "pod".into(),
                container: "main".into(),
                run: 3,
            },
            command: vec!["a".into(), "b c".into()],
            environment: vec![("X".to_owned(), "1".into())],
            working_directory: Some("/w".to_owned()),
            hostname: "h".to_owned(),
            limits: Limits {
                cpu_milli: Some(5),
                memory: None,
                processes: Some(9),
            },
            requested_cpu_milli: 6,
            oom_score_adj: -997,
            fenced: true,
            lease_delay: Duration::from_secs(4),
            pause_limit: Duration::from_mins(1),
            host_aliases: vec![HostAlias {
                address: "::1".to_owned(),
                names: vec!["a".to_owned()],
            }],
            mounts: full_mounts(),
            devices: vec![ContainerDevice {
                cdi_name: Some("a.b/c=d".to_owned()),
                needs_cdi: true,
                nvidia_id: Some("0".to_owned()),
                files: vec![DeviceFile::at("/dev/d")],
                edits: Some(DeviceEdits {
                    mounts: full_mounts(),
                    hooks: vec![DeviceHook::default()],
                }),
            }],
            termination_message: TerminationMessage {
                path: Some("/m".to_owned()),
                or_output: true,
            },
            stop_signal: Some(10),
            user_name: Some("app".to_owned()),
            user: Some(User {
                uid: Some(1),
                gid: None,
            }),
            security: SecurityOptions {
                privileged: true,
                added_capabilities: vec!["A".to_owned()],
                dropped_capabilities: vec!["B".to_owned()],
                read_only_root: true,
                no_new_privileges: true,
                seccomp: Seccomp::Unconfined,
                groups: vec![4],
            },
            stdin: true,
            stdin_once: true,
            tty: true,
            image: "i:1".to_owned(),
            root: Some(Box::new(full_root())),
            image_entrypoint: true,
            host_network: true,
            host_pid: true,
            target: Some(ContainerId::default()),
        }
    }

    #[test]
    fn a_spec_comes_out_as_it_went_in() {
        let spec = full_spec();
        assert_eq!(decode_start(encode_start(&spec)), spec);
        let with_other_bytes = ContainerSpec {
            environment: vec![("X".to_owned(), decode_bytes(b"p\xe4".as_slice().into()))],
            ..spec
        };
        assert_eq!(decode_start(encode_start(&with_other_bytes)), with_other_bytes);
    }
}
