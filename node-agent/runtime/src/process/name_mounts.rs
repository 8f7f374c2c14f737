//! Mounts the name files of containers again when the node replaces its own.
//!
//! DHCP clients and systemd-resolved rename a new file over resolv.conf. The kernel then detaches the mounts on the old file in
//! all other namespaces, and the containers would lose the cluster's names.

use std::sync::Weak;
use std::time::Duration;

use bosun_network::ResolverConfig;
use rustix::fs::{CWD, stat};
use rustix::mount::{OpenTreeFlags, open_tree};
use rustix::process::Pid;
use tokio::time::sleep;

use super::Shared;
use crate::hosts_file::{HOSTS, NSSWITCH};
use crate::linux::mounts::{OpenedMount, mount_all};
use crate::linux::namespaces::enter_mounts_of;
use crate::mount::{Mount, MountSource};

const FILES: [&str; 3] = [ResolverConfig::PATH, HOSTS, NSSWITCH];
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Runs as long as the runtime exists.
pub(super) async fn keep(runtime: Weak<Shared>) {
    // With the time, because a new file may get the number of an old one.
    let versions =
        || FILES.map(|path| stat(path).map(|file| (file.st_ino, file.st_ctime, file.st_ctime_nsec)));
    let mut known = versions();
    while let Some(shared) = runtime.upgrade() {
        if std::mem::replace(&mut known, versions()) != known {
            // The mounts of an image cover its own files, not the node's.
            let host_processes = shared.runs.map_running(|_, container| {
                container
                    .image
                    .is_none()
                    .then(|| (container.pid, container.spec.mounts.clone()))
            });
            for (pid, mut mounts) in host_processes.into_iter().flatten() {
                mounts.retain(|mount| FILES.contains(&mount.path.as_str()) && mount.sub_path.is_empty());
                for mount in mounts {
                    let mounted = shared
                        .host
                        .workers
                        .run("bosun-mount", move || mount_again(pid, mount))
                        .await;
                    if !matches!(mounted, Ok(Ok(()))) {
                        tracing::warn!(
                            ?mounted,
                            "cannot mount a name file again; restart the pod if it lacks names"
                        );
                    }
                }
            }
        }
        drop(shared);
        sleep(CHECK_INTERVAL).await;
    }
}

/// Leaves this thread in the mount namespace of the container.
fn mount_again(container: Pid, mount: Mount) -> std::io::Result<()> {
    let MountSource::Host { path, .. } = &mount.source else {
        return Ok(());
    };
    let identity = |path: &str| stat(path).map(|file| (file.st_dev, file.st_ino));
    // If the container has ended, its PID may belong to a process of the node by now.
    if identity(&format!("/proc/{}/ns/mnt", container.as_raw_nonzero()))? == identity("/proc/self/ns/mnt")? {
        return Ok(());
    }
    enter_mounts_of(container)?;
    if identity(&mount.path)? == identity(path)? {
        return Ok(());
    }
    // The container's /proc does not show this thread, so the source cannot be named by its descriptor.
    let source = open_tree(
        CWD,
        path,
        OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC,
    )?;
    let opened = OpenedMount {
        source,
        is_detached: true,
        target: mount.path,
        read_only: mount.read_only,
    };
    mount_all(&[opened]).map_err(std::io::Error::other)
}
