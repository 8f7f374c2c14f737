//! What is mounted into a container from an image: its volumes, and what engines add by themselves.

use std::os::fd::OwnedFd;
use std::path::Path;

use bosun_host::Disk;
use bosun_launcher::Bind;
use bosun_network::ResolverConfig;

use super::sandbox::Sandbox;
use crate::container::ContainerSpec;
use crate::hosts_file::{self, HOSTS, alias_lines, own_hosts, write_in_place};
use crate::linux::propagation::detached_peer;
use crate::mount::{HostPathKind, Mount, MountSource, Propagation};
use crate::volumes::{Volumes, open_source};

const SHARED_MEMORY: &str = "/dev/shm";
/// Source: containerd.
const SHARED_MEMORY_BYTES: u64 = 64 << 20;

/// Each bind, and a detached mount of its source. Must be called in the mount namespace of the node.
pub(super) fn open(
    disk: &dyn Disk,
    volumes: &Volumes,
    spec: &ContainerSpec,
    sandbox: &Sandbox,
    scratch: &Path,
) -> Result<(Vec<Bind>, Vec<OwnedFd>), String> {
    let mut whole = spec.clone();
    let is_free = |path: &str| {
        spec.mounts
            .iter()
            .all(|mount| Path::new(&mount.path) != Path::new(path))
    };
    let plain = |path: &str, source| Mount {
        path: path.to_owned(),
        source,
        sub_path: String::new(),
        read_only: false,
        propagation: Propagation::Private,
    };
    for (path, text) in name_files(disk, spec, sandbox)
        .into_iter()
        .filter(|(path, _)| is_free(path))
    {
        let file = scratch.join(path.trim_start_matches("/etc/"));
        write_in_place(disk, &file, &text)
            .map_err(|error| format!("{path} of the container cannot be written: {error}"))?;
        let source = MountSource::Host {
            path: file.display().to_string(),
            kind: HostPathKind::File,
        };
        whole.mounts.push(Mount {
            read_only: spec.security.read_only_root,
            ..plain(path, source)
        });
    }
    if sandbox.is_shared() && is_free(SHARED_MEMORY) {
        let source = MountSource::Volume {
            // No volume can have such a name.
            name: ".shm".to_owned(),
            memory: true,
            size_limit: Some(SHARED_MEMORY_BYTES),
            group: None,
        };
        whole.mounts.push(plain(SHARED_MEMORY, source));
    }
    for mount in spec
        .devices
        .iter()
        .flat_map(|device| &device.edits)
        .flat_map(|edits| &edits.mounts)
    {
        // Devices of one kind have most mounts in common.
        if !whole.mounts.contains(mount) {
            whole.mounts.push(mount.clone());
        }
    }
    let mut mounts = volumes.prepare(disk, &whole)?;
    mounts.sort_by_key(|mount| Path::new(&mount.target).components().count());
    let opened = mounts.into_iter().map(|mount| {
        let source = open_source(&mount)
            .and_then(|source| detached_peer(&source).map_err(|error| error.to_string()))
            .map_err(|problem| format!("volumeMount {:?}: {problem}", mount.target))?;
        Ok((
            Bind {
                target: mount.target,
                read_only: mount.read_only,
                propagation: mount.propagation,
            },
            source,
        ))
    });
    opened.collect()
}

/// The files in /etc that depend on the node. The agent mounts its own where the pod needs the names of the cluster.
fn name_files(disk: &dyn Disk, spec: &ContainerSpec, sandbox: &Sandbox) -> [(&'static str, String); 3] {
    let (hostname, hosts) = match sandbox.address() {
        Some(address) => (spec.hostname.clone(), own_hosts(&address, &spec.hostname)),
        None if spec.host_network => (super::plan::hostname_of_node(), hosts_file::of_node(disk)),
        None => (
            spec.hostname.clone(),
            format!("{}\n127.0.0.1\t{}\n", hosts_file::of_node(disk), spec.hostname),
        ),
    };
    let resolver = disk.read(Path::new(ResolverConfig::PATH)).unwrap_or_default();
    [
        ("/etc/hostname", hostname + "\n"),
        (HOSTS, hosts + &alias_lines(&spec.host_aliases)),
        (
            ResolverConfig::PATH,
            String::from_utf8_lossy(&resolver).into_owned(),
        ),
    ]
}
