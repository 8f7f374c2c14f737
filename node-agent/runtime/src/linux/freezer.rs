//! The freezer of control groups, version 1 and 2. Frozen processes run no instruction, and no signal thaws them. The caller
//! decides when to freeze, and how long that may take.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use bosun_host::{Disk, OpenMode, read_fully};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

use super::cgroups::{ControlGroup, PARENT, Version, group_in, mount_of, remove_group, write};
use super::proc::{process_stat, read_proc};

/// The file with the processes of a group.
const PROCESSES: &str = "cgroup.procs";
/// Bytes of that file that are read at once.
const READ_BYTES: usize = 16 << 10;

/// A control group that can be frozen, with the groups below it.
#[derive(Clone, Debug)]
pub(crate) struct Freezer {
    directory: PathBuf,
    version: Version,
}

impl Freezer {
    /// The group that an engine created for the container of the process `pid`. The name of the group contains `handle`.
    pub(crate) fn of_container(disk: &dyn Disk, pid: i32, handle: &str) -> Option<Self> {
        let groups = read_proc(disk, &format!("/proc/{pid}/cgroup"))?;
        // On a machine with both versions, engines use version 1.
        roots(disk).into_iter().rev().find_map(|(root, version)| {
            let group = container_group(group_in(&groups, "freezer", version)?, handle)?;
            let directory = root.join(group);
            Some(Self { directory, version })
        })
    }

    /// Creates a group, or opens the group of this name that has a container's limits. `None` if this process may create none.
    pub(crate) fn create(disk: &dyn Disk, name: &str) -> Option<Self> {
        roots(disk).into_iter().find_map(|(root, version)| {
            let directory = root.join(PARENT).join(name);
            disk.create_directory(&directory).ok()?;
            Some(Self { directory, version })
        })
    }

    /// Creates a group, and adds it to those that each process of a container joins at its start.
    pub(crate) fn create_in(disk: &dyn Disk, name: &str, group: &mut ControlGroup) -> Option<Self> {
        let freezer = Self::create(disk, name)?;
        group.create(disk, &freezer.directory).ok()?;
        Some(freezer)
    }

    /// Removes the groups that the previous run created, and kills the processes in them. Their names end with `owner`.
    pub(crate) async fn remove_leftover(disk: &dyn Disk, owner: &str) {
        for (root, version) in roots(disk) {
            let parent = root.join(PARENT);
            for name in disk.list(&parent).unwrap_or_default() {
                if name.ends_with(owner) {
                    let directory = parent.join(name);
                    let left = Self { directory, version };
                    left.kill(disk);
                    left.remove(disk).await;
                }
            }
        }
    }

    /// Moves processes into the group, unless they are in it or have exited.
    pub(crate) fn add(&self, disk: &dyn Disk, pids: &BTreeSet<i32>) -> io::Result<()> {
        for pid in pids.difference(&own_processes(disk, &self.directory)?) {
            match write(disk, &self.directory.join(PROCESSES), &pid.to_string()) {
                // It is in a subgroup of its container, which is frozen too.
                Err(error)
                    if Errno::from_io_error(&error) == Some(Errno::BUSY)
                        && (self.processes(disk)?.contains(pid) || has_exited(disk, *pid)) => {}
                Err(error) if Errno::from_io_error(&error) != Some(Errno::SRCH) => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Freezes the group. Afterwards none of its processes runs another instruction: the kernel interrupts those that are on a CPU, and
    /// stops each before it returns to user mode.
    ///
    /// Does not wait until the kernel reports the group as frozen. For that, each process has to get a CPU and finish its system
    /// call, which can take seconds on a busy node.
    pub(crate) fn freeze(&self, disk: &dyn Disk) -> io::Result<()> {
        let Control { file, frozen, .. } = self.control();
        write(disk, &self.directory.join(file), frozen)
    }

    /// Whether the group is frozen, in the sense of [`Self::freeze`].
    pub(crate) fn is_frozen(&self, disk: &dyn Disk) -> bool {
        let Control { file, frozen, .. } = self.control();
        self.has_line(disk, file, frozen) || self.has_line(disk, file, "FREEZING")
    }

    /// Whether the kernel reports the group as frozen, so that no process is in the middle of a write.
    pub(crate) fn is_at_rest(&self, disk: &dyn Disk) -> bool {
        match self.version {
            Version::One => self.has_line(disk, "freezer.state", "FROZEN"),
            Version::Two => self.has_line(disk, "cgroup.events", "frozen 1"),
        }
    }

    /// Whether the group exists and is not frozen.
    pub(crate) fn is_thawed(&self, disk: &dyn Disk) -> bool {
        let Control { file, thawed, .. } = self.control();
        self.has_line(disk, file, thawed)
    }

    /// Lets the processes go on.
    pub(crate) fn thaw(&self, disk: &dyn Disk) -> io::Result<()> {
        let Control { file, thawed, .. } = self.control();
        write(disk, &self.directory.join(file), thawed)
    }

    /// Kills all processes without letting them run again. With version 1, a frozen process only dies when it is thawed. So the
    /// group is thawed, but only once each process has got SIGKILL.
    pub(crate) fn kill(&self, disk: &dyn Disk) {
        match self.kill_each(disk).and_then(|()| self.thaw(disk)) {
            // An engine removes the group as soon as it is empty.
            Err(error) if !is_removed(&error) => {
                let path = self.directory.display();
                tracing::error!(%path, %error, "cannot kill the processes of a frozen control group");
            }
            Ok(()) | Err(_) => {}
        }
    }

    /// Removes a group whose processes were killed.
    pub(crate) async fn remove(self, disk: &dyn Disk) {
        remove_group(disk, &self.directory).await;
    }

    /// Repeats until no process is new: one that is not frozen yet may fork before it gets the signal.
    fn kill_each(&self, disk: &dyn Disk) -> io::Result<()> {
        let mut killed = BTreeSet::new();
        loop {
            let new = &self.processes(disk)? - &killed;
            if new.is_empty() {
                return Ok(());
            }
            for pid in new.iter().copied().filter_map(Pid::from_raw) {
                match kill_process(pid, Signal::KILL) {
                    Ok(()) | Err(Errno::SRCH) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            killed.extend(new);
        }
    }

    /// The processes in the group and below it.
    fn processes(&self, disk: &dyn Disk) -> io::Result<BTreeSet<i32>> {
        let mut pids = BTreeSet::new();
        let mut groups = vec![self.directory.clone()];
        while let Some(group) = groups.pop() {
            match own_processes(disk, &group) {
                Err(error) if group != self.directory && has_no_processes(&error) => continue,
                listed => pids.extend(listed?),
            }
            let names = disk.list(&group).unwrap_or_default();
            groups.extend(names.iter().map(|name| group.join(name)));
        }
        Ok(pids)
    }

    fn has_line(&self, disk: &dyn Disk, file: &str, wanted: &str) -> bool {
        let text = read_whole(disk, &self.directory.join(file));
        text.is_ok_and(|text| text.lines().any(|line| line == wanted))
    }

    fn control(&self) -> Control {
        let (file, frozen, thawed) = match self.version {
            Version::One => ("freezer.state", "FROZEN", "THAWED"),
            Version::Two => ("cgroup.freeze", "1", "0"),
        };
        Control { file, frozen, thawed }
    }
}

/// The file that freezes a group, and what to write into it.
struct Control {
    file: &'static str,
    frozen: &'static str,
    thawed: &'static str,
}

/// The mount points of the hierarchies that can freeze. Version 2 comes first, because SIGKILL works there on a frozen process.
fn roots(disk: &dyn Disk) -> Vec<(PathBuf, Version)> {
    let mounts = read_proc(disk, "/proc/self/mounts").unwrap_or_default();
    let unified = mounts
        .lines()
        .find_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
            [_, path, "cgroup2", ..] => Some((PathBuf::from(path), Version::Two)),
            _ => None,
        });
    let own_hierarchy = mount_of(disk, &mounts, "freezer");
    unified.into_iter().chain(own_hierarchy).collect()
}

/// The group of a whole container, by the group of one of its processes. A container may create groups below its own.
fn container_group<'a>(group: &'a str, handle: &str) -> Option<&'a str> {
    let name_at = group.find(handle)?;
    let end = group[name_at..].find('/').map_or(group.len(), |at| name_at + at);
    // Such a group is outside the cgroup namespace of this process.
    Some(&group[..end]).filter(|group| !group.starts_with(".."))
}

/// The processes in a group, without those below it.
fn own_processes(disk: &dyn Disk, group: &Path) -> io::Result<BTreeSet<i32>> {
    let listed = read_whole(disk, &group.join(PROCESSES))?;
    Ok(listed.lines().filter_map(|pid| pid.parse().ok()).collect())
}

fn has_exited(disk: &dyn Disk, pid: i32) -> bool {
    process_stat(disk, pid).is_none_or(|process| process.state == 'Z')
}

fn is_removed(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::NOENT | Errno::NODEV))
}

/// Whether an entry of a group is a file, a removed group, or a threaded group, whose processes its parent lists.
fn has_no_processes(error: &io::Error) -> bool {
    is_removed(error)
        || matches!(
            Errno::from_io_error(error),
            Some(Errno::NOTDIR | Errno::OPNOTSUPP)
        )
}

/// Reads a file that does not report its length, however long it is.
fn read_whole(disk: &dyn Disk, path: &Path) -> io::Result<String> {
    let file = disk.open(path, OpenMode::Read)?;
    let mut content = Vec::new();
    let mut buffer = [0_u8; READ_BYTES];
    loop {
        let count = read_fully(&*file, content.len() as u64, &mut buffer)?;
        content.extend_from_slice(&buffer[..count]);
        if count < READ_BYTES {
            return Ok(String::from_utf8_lossy(&content).into_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_of_a_container_ends_at_its_handle() {
        let check = |group| container_group(group, "abc");
        assert_eq!(check("docker/abc"), Some("docker/abc"));
        assert_eq!(
            check("bosun.slice/docker-abc.scope/init.scope"),
            Some("bosun.slice/docker-abc.scope")
        );
        assert_eq!(check("docker/other"), None);
        assert_eq!(check("../abc"), None);
    }
}
