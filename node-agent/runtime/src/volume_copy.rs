//! Copies the directory of a volume while its writers are frozen. The supervisor does this, because it outlives the agent, and has the
//! user namespace of the containers.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Disk, Host, Space};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::container::ContainerId;
use crate::freeze;
use crate::interface::VolumeCopy;
use crate::lease_enforcement::Fenced;
use crate::linux::tree_copy::{copy_tree, has_reflinks, open_for_sync};

/// The name of the threads.
const WORKER: &str = "bosun-copy";
/// The pause between two checks of the freeze, and of its time limit.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// How many errors a freeze tolerates. A container that is just exiting causes some.
const FREEZE_ERRORS_MAX: u32 = 200;
/// A copy leaves one part in this many of the disk and of its inodes free. At a tenth, the agent would evict pods.
const FREE_PARTS: u64 = 9;
/// On a large disk, this much is enough. See [`Space::is_nearly_full`].
const FREE_BYTES_ENOUGH: u64 = 11 << 30;
const CANCELLED: &str = "the agent or its node was stopping";

/// [`crate::Runtime::copy_volume`]
pub(crate) async fn copy<F: Fenced>(host: &Host, fenced: &Arc<F>, request: VolumeCopy) -> Result<(), String> {
    let disk = Arc::clone(&host.disk);
    let planned = request.clone();
    let prepared = host.workers.run(WORKER, move || prepare(&*disk, &planned)).await;
    let file_system = prepared.flatten().map_err(|error| error.to_string())?;
    let (sender, copied) = oneshot::channel();
    // In a task of its own, which thaws also if this future is dropped.
    bosun_host::spawn(copy_frozen(host.clone(), Arc::clone(fenced), request, sender));
    copied.await.map_err(|_| CANCELLED)??;
    let synced = host
        .workers
        .run(WORKER, move || {
            rustix::fs::syncfs(file_system).map_err(io::Error::from)
        })
        .await;
    synced
        .flatten()
        .map_err(|error| format!("the copy cannot be written to the disk: {error}"))
}

/// Checks the free space, before anything is frozen. Returns a descriptor of the file system.
fn prepare(disk: &dyn Disk, request: &VolumeCopy) -> io::Result<OwnedFd> {
    let directory = request.target.parent().unwrap_or(&request.target);
    let bytes = if has_reflinks(directory) {
        0
    } else {
        disk.taken(&request.source).bytes
    };
    check_room(disk.space(directory)?, bytes)?;
    open_for_sync(directory)
}

fn check_room(space: Space, bytes: u64) -> io::Result<()> {
    let reserve = (space.total / FREE_PARTS).min(FREE_BYTES_ENOUGH);
    let needed = bytes.saturating_add(reserve);
    if space.free < needed {
        return Err(io::Error::other(format!(
            "the node's disk is too full, because a clone leaves {} MiB of it free; free at least {} MiB",
            reserve >> 20,
            (needed - space.free).div_ceil(1 << 20)
        )));
    }
    if space.free_names < space.names / FREE_PARTS {
        return Err(io::Error::other(
            "the node's disk has too few free inodes; delete files",
        ));
    }
    Ok(())
}

/// The thaw does not wait for the thread that copies, because its disk may hang.
async fn copy_frozen<F: Fenced>(
    host: Host,
    fenced: Arc<F>,
    request: VolumeCopy,
    mut sender: oneshot::Sender<Result<(), String>>,
) {
    let deadline = host.clock.since_boot() + request.freeze_limit;
    let mut late = "its writers did not all freeze";
    let copying = async {
        freeze_all(&*fenced, &request.writers).await?;
        late = "its files were not all copied";
        copy_files(&host, request.clone()).await?;
        match request.writers.iter().find(|id| freeze::is_broken(&*fenced, id)) {
            Some(id) => Err(format!(
                "another program has thawed container {:?} during the copy",
                id.container
            )),
            None => Ok(()),
        }
    };
    let time_is_up = async {
        while !fenced.runs().is_stopping()
            && (request.writers.is_empty() || host.clock.since_boot() < deadline)
        {
            sleep(CHECK_INTERVAL).await;
        }
    };
    let finished = tokio::select! {
        result = copying => Some(result),
        () = time_is_up => None,
        () = sender.closed() => None,
    };
    for id in &request.writers {
        freeze::end(&fenced, id);
    }
    let result = match finished {
        Some(result) => result,
        None if fenced.runs().is_stopping() => Err(CANCELLED.to_owned()),
        None => Err(format!(
            "{late} within {} s; the clone's annotation bosun.dev/freeze-seconds allows a longer freeze",
            request.freeze_limit.as_secs()
        )),
    };
    // An error means that the agent has disconnected.
    drop(sender.send(result));
}

async fn freeze_all(fenced: &impl Fenced, writers: &[ContainerId]) -> Result<(), String> {
    let mut running: Vec<&ContainerId> = writers.iter().collect();
    let mut errors = 0;
    while !running.is_empty() {
        for id in std::mem::take(&mut running) {
            match freeze::advance(fenced, id) {
                Ok(true) => continue,
                Ok(false) => {}
                Err(_) if errors < FREEZE_ERRORS_MAX => errors += 1,
                Err(why) => {
                    return Err(format!(
                        "container {:?} cannot be frozen, because {why}; stop its pod before the clone",
                        id.container
                    ));
                }
            }
            running.push(id);
        }
        sleep(CHECK_INTERVAL).await;
    }
    Ok(())
}

/// The thread stops when this future is dropped.
async fn copy_files(host: &Host, request: VolumeCopy) -> Result<(), String> {
    let (awaited, _awaiting) = oneshot::channel::<()>();
    let disk = Arc::clone(&host.disk);
    let work = move || {
        let directory = request.target.parent().unwrap_or(&request.target);
        let may_go_on = || {
            if awaited.is_closed() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            // Other pods write to the disk meanwhile.
            check_room(disk.space(directory)?, 0)
        };
        copy_tree(&request.source, &request.target, &may_go_on)
    };
    host.workers
        .run(WORKER, work)
        .await
        .map_err(|error| error.to_string())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_leaves_more_free_than_the_node_needs() {
        let space = Space {
            total: 900 << 20,
            free: 300 << 20,
            names: 900,
            free_names: 100,
        };
        assert!(check_room(space, 200 << 20).is_ok());
        let error = check_room(space, 205 << 20).unwrap_err().to_string();
        assert!(error.ends_with("free at least 5 MiB"), "{error}");
        assert!(
            check_room(
                Space {
                    free_names: 99,
                    ..space
                },
                0
            )
            .is_err()
        );
        assert!(
            !Space {
                free: 100 << 20,
                ..space
            }
            .is_nearly_full()
        );
    }
}
