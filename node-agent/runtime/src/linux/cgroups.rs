//! Control groups, version 1 and 2: finds out which ones this process can create, creates them with limits, reads
//! and removes them. A host process without limits gets none: it would cost 5 to 8 % of a pod, and still let some
//! processes escape.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bosun_host::{Disk, OpenMode};
use bosun_launcher::{Device, device_filter};
use bosun_linux::Spawn;
use bosun_proto::Backoff;
use rustix::fs::{AtFlags, CWD, unlinkat};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::sleep;

use super::join_program::JoinProgram;
use super::oom_kills;
use super::proc::read_proc;

/// All groups that are created here are below a group of this name.
pub(super) const PARENT: &str = "bosun";
/// The scheduling period over which a CPU limit holds, in microseconds. Source: Kubernetes.
pub(crate) const CPU_PERIOD: u64 = 100_000;
/// The kernel accepts no smaller CPU quota, in microseconds.
const CPU_QUOTA_MIN: u64 = 1000;
/// The systemd slice with the control groups of all containers that an engine runs by systemd. runc takes the name of a
/// slice, not its path. Each `-` in the name would nest it in another slice.
pub(crate) const SLICE: &str = "bosun.slice";
/// The kernel accepts no fewer CPU shares, and no more.
const CPU_SHARES_MIN: u64 = 2;
const CPU_SHARES_MAX: u64 = 1 << 18;
/// The file with the highest number of processes and threads in a group, in both versions.
const PROCESSES_MAX: &str = "pids.max";
/// How often to try to remove a group while its last processes exit, which takes up to a second.
const REMOVALS_MAX: u32 = 10;

/// The most that the processes of a control group may use together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Thousandths of a core.
    pub cpu_milli: Option<u64>,
    /// Bytes.
    pub memory: Option<u64>,
    /// Processes and threads at the same time.
    pub processes: Option<u64>,
}

/// Which groups this process can create, by controller.
#[derive(Clone, Debug)]
pub(crate) struct Cgroups {
    cpu: Option<Hierarchy>,
    memory: Option<Hierarchy>,
    processes: Option<Hierarchy>,
    devices: Option<Hierarchy>,
    /// Absent if this machine executes no programs in memory.
    joiner: Option<JoinProgram>,
}

/// Where groups with one controller (version 1) or several (version 2) can be created.
#[derive(Clone, Debug)]
struct Hierarchy {
    parent: PathBuf,
    version: Version,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    One,
    Two,
}

/// The groups of one running container.
#[derive(Clone, Debug, Default)]
pub(crate) struct ControlGroup {
    directories: Vec<PathBuf>,
    /// Absent if this machine executes no programs in memory.
    joiner: Option<JoinProgram>,
}

impl Cgroups {
    /// Finds out by trying. Any error means that there are none. `owner` identifies the data directory: several agents
    /// may try at the same time.
    pub(crate) fn find(disk: &dyn Disk, owner: &str) -> Self {
        let mounts = read_proc(disk, "/proc/self/mounts").unwrap_or_default();
        let hierarchy = |controller| hierarchy(disk, &mounts, controller, owner);
        let mut found = Self {
            cpu: hierarchy("cpu"),
            memory: hierarchy("memory"),
            processes: hierarchy("pids"),
            devices: hierarchy("devices"),
            joiner: None,
        };
        if found.devices.is_none() {
            // Version 2 has no such controller: every group can filter devices.
            found.devices = found.processes.clone().filter(|it| it.version == Version::Two);
        }
        if !found.is_empty() {
            found.joiner = JoinProgram::find();
        }
        tracing::info!(
            cpu = found.cpu.is_some(),
            memory = found.memory.is_some(),
            processes = found.processes.is_some(),
            "resource limits that can be enforced on this machine"
        );
        found
    }

    /// The controllers for limits that cannot be used.
    pub(crate) fn missing_controllers(&self) -> Vec<String> {
        let all = [
            ("cpu", &self.cpu),
            ("memory", &self.memory),
            ("pids", &self.processes),
        ];
        let missing = all.into_iter().filter(|(_, hierarchy)| hierarchy.is_none());
        missing.map(|(name, _)| name.to_owned()).collect()
    }

    /// Whether a group can have a device filter.
    pub(crate) fn filters_devices(&self) -> bool {
        self.devices.is_some()
    }

    /// Whether no limit can be enforced.
    pub(crate) fn is_empty(&self) -> bool {
        self.cpu.is_none() && self.memory.is_none() && self.processes.is_none()
    }

    /// Creates the groups of a container, called `name`, and sets its limits. Returns `None` if there is nothing to
    /// limit or no way to do it. The name must be unique on this machine: an agent that removes a group kills all
    /// processes in it.
    pub(crate) fn create(&self, disk: &dyn Disk, name: &str, limits: Limits) -> Option<ControlGroup> {
        let mut group = ControlGroup {
            joiner: self.joiner.clone(),
            ..ControlGroup::default()
        };
        if let (Some(milli), Some(hierarchy)) = (limits.cpu_milli, &self.cpu) {
            let quota = cpu_quota(milli);
            let setting = match hierarchy.version {
                Version::One => ("cpu.cfs_quota_us", quota.to_string()),
                Version::Two => ("cpu.max", format!("{quota} {CPU_PERIOD}")),
            };
            group.add(disk, hierarchy, name, setting);
        }
        if let (Some(bytes), Some(hierarchy)) = (limits.memory, &self.memory) {
            let file = match hierarchy.version {
                Version::One => "memory.limit_in_bytes",
                Version::Two => "memory.max",
            };
            if group.add(disk, hierarchy, name, (file, bytes.to_string())) {
                let directory = hierarchy.parent.join(name);
                kill_when_full(disk, &directory, hierarchy.version, bytes);
            }
        }
        if let (Some(count), Some(hierarchy)) = (limits.processes, &self.processes) {
            group.add(disk, hierarchy, name, (PROCESSES_MAX, count.to_string()));
        }
        (!group.directories.is_empty()).then_some(group)
    }

    /// Gives the container `name` time on busy CPUs in proportion to its request, if this machine can.
    pub(crate) fn set_weight(
        &self,
        disk: &dyn Disk,
        name: &str,
        requested_milli: u64,
        group: &mut ControlGroup,
    ) {
        let Some(hierarchy) = &self.cpu else { return };
        let shares = cpu_shares(requested_milli);
        let setting = match hierarchy.version {
            Version::One => ("cpu.shares", shares.to_string()),
            // The default of 1024 shares is a weight of 100.
            Version::Two => ("cpu.weight", (shares * 100 / 1024).clamp(1, 10_000).to_string()),
        };
        group.add(disk, hierarchy, name, setting);
    }

    /// Lets the container `name` open only the standard devices and these.
    pub(crate) fn filter_devices(
        &self,
        disk: &dyn Disk,
        name: &str,
        devices: &[Device],
        group: &mut ControlGroup,
    ) -> io::Result<()> {
        let hierarchy = self
            .devices
            .as_ref()
            .ok_or_else(|| io::Error::other("the control groups are not writable"))?;
        let directory = hierarchy.parent.join(name);
        group.create(disk, &directory)?;
        match hierarchy.version {
            Version::One => device_filter::apply_version_1(&directory, devices),
            Version::Two => device_filter::apply_version_2(&directory, devices),
        }
    }

    /// Removes the groups that the previous run left, and kills the processes in them. Their names end with `owner`.
    pub(crate) async fn remove_leftover(&self, disk: &dyn Disk, owner: &str) {
        let parents: BTreeSet<&PathBuf> = [&self.cpu, &self.memory, &self.processes, &self.devices]
            .into_iter()
            .flatten()
            .map(|it| &it.parent)
            .collect();
        for parent in parents {
            let mut names = disk.list(parent).unwrap_or_default();
            names.retain(|name| name.ends_with(owner));
            let left = ControlGroup {
                directories: names.iter().map(|name| parent.join(name)).collect(),
                ..ControlGroup::default()
            };
            left.end(disk).await;
        }
    }
}

impl ControlGroup {
    fn add(&mut self, disk: &dyn Disk, hierarchy: &Hierarchy, name: &str, setting: (&str, String)) -> bool {
        let directory = hierarchy.parent.join(name);
        let created = self.create(disk, &directory);
        let set = created.and_then(|()| write(disk, &directory.join(setting.0), &setting.1));
        if let Err(error) = &set {
            let path = directory.display();
            tracing::warn!(%path, %error, "cannot set a resource limit of a container");
        }
        set.is_ok()
    }

    pub(super) fn create(&mut self, disk: &dyn Disk, directory: &Path) -> io::Result<()> {
        if !self.directories.iter().any(|known| known == directory) {
            disk.create_directory(directory)?;
            self.directories.push(directory.to_owned());
        }
        Ok(())
    }

    /// The files through which a process with a single thread joins the groups. Version 1 can move one thread, which spares the wait
    /// for a lock of the whole machine.
    pub(crate) fn files_to_join(&self) -> Vec<PathBuf> {
        let file = |directory: &PathBuf| {
            let of_threads = Some(directory.join("tasks")).filter(|file| rustix::fs::stat(file).is_ok());
            of_threads.unwrap_or_else(|| directory.join("cgroup.procs"))
        };
        self.directories.iter().map(file).collect()
    }

    /// Makes a process start inside the groups.
    pub(crate) fn enclose(&self, mut spawn: Spawn) -> Spawn {
        let directories = self.directories.iter();
        spawn.control_groups = directories
            .map(|directory| directory.join("cgroup.procs"))
            .collect();
        match &self.joiner {
            Some(joiner) => joiner.wrap(spawn),
            None => spawn,
        }
    }

    /// Whether the kernel killed a process of the container because memory ran out. `None` if no group has the memory controller.
    pub(crate) fn ran_out_of_memory(&self, disk: &dyn Disk) -> Option<bool> {
        let mut directories = self.directories.iter();
        Some(directories.find_map(|directory| oom_kills::in_group(disk, directory))? > 0)
    }

    /// Removes groups that no process joined.
    pub(crate) fn discard(&self) {
        for directory in &self.directories {
            let removed = unlinkat(CWD, directory, AtFlags::REMOVEDIR);
            tracing::trace!(?removed, "removed an unused control group");
        }
    }

    /// Kills what is left in the groups, including processes that left the process group, and removes them.
    pub(crate) async fn end(self, disk: &dyn Disk) {
        for directory in self.directories {
            remove_group(disk, &directory).await;
        }
    }
}

/// Changes a file for joining a group of version 2 to that of the subgroup into which `process` has moved, as systemd and Docker do in
/// a privileged container. A group that passes its controllers on can have no processes itself.
pub(crate) fn follow_into_subgroup(disk: &dyn Disk, file: &mut PathBuf, process: Pid) {
    let moved = || {
        let directory = file.parent().filter(|_| file.ends_with("cgroup.procs"))?;
        let groups = read_proc(disk, &format!("/proc/{}/cgroup", process.as_raw_nonzero()))?;
        let own = Path::new(PARENT).join(directory.file_name()?);
        let below = Path::new(group_in(&groups, "", Version::Two)?)
            .strip_prefix(own)
            .ok()?;
        Some(directory.join(below).join("cgroup.procs"))
    };
    if let Some(moved) = moved() {
        *file = moved;
    }
}

/// Removes the empty groups that a privileged container has created below its own.
fn remove_subgroups(disk: &dyn Disk, directory: &Path) {
    let (mut paths, mut listed) = (vec![directory.to_owned()], 0);
    while let Some(path) = paths.get(listed).cloned() {
        paths.extend(
            disk.list(&path)
                .unwrap_or_default()
                .iter()
                .map(|name| path.join(name)),
        );
        listed += 1;
    }
    for path in paths.iter().rev() {
        // Most are files.
        unlinkat(CWD, path, AtFlags::REMOVEDIR).unwrap_or_default();
    }
}

/// Kills what is left in a group, and removes it.
pub(super) async fn remove_group(disk: &dyn Disk, directory: &Path) {
    let mut backoff = Backoff::new(Duration::from_millis(1), Duration::from_secs(1));
    for _ in 0..REMOVALS_MAX {
        let processes = read_proc(disk, &directory.join("cgroup.procs").display().to_string());
        for pid in processes.unwrap_or_default().lines() {
            if let Some(pid) = pid.parse().ok().and_then(Pid::from_raw) {
                let killed = kill_process(pid, Signal::KILL);
                tracing::trace!(?killed, "killed what was left in a control group");
            }
        }
        let removed = unlinkat(CWD, directory, AtFlags::REMOVEDIR);
        if matches!(removed, Ok(()) | Err(Errno::NOENT)) {
            break;
        }
        remove_subgroups(disk, directory);
        sleep(backoff.next()).await;
    }
}

/// The quota, for each [`CPU_PERIOD`], of a container that may use this many thousandths of a core.
pub(crate) fn cpu_quota(milli: u64) -> u64 {
    (milli.saturating_mul(CPU_PERIOD) / 1000).max(CPU_QUOTA_MIN)
}

/// The CPU shares of a container that requests this many thousandths of a core. While the CPUs are busy, each container
/// gets time in proportion to its shares. Source: Kubernetes.
pub(crate) fn cpu_shares(requested_milli: u64) -> u64 {
    let shares = requested_milli.saturating_mul(1024) / 1000;
    shares.clamp(CPU_SHARES_MIN, CPU_SHARES_MAX)
}

/// Limits the processes and threads in the group that an engine created for `pid`.
pub(crate) fn limit_processes(disk: &dyn Disk, pid: i32, count: u64) -> io::Result<()> {
    let missing = || {
        io::Error::new(
            io::ErrorKind::NotFound,
            "there is no control group that counts processes",
        )
    };
    let mounts = read_proc(disk, "/proc/self/mounts").unwrap_or_default();
    let (root, version) = mount_of(disk, &mounts, "pids").ok_or_else(missing)?;
    let groups = read_proc(disk, &format!("/proc/{pid}/cgroup")).unwrap_or_default();
    let group = group_in(&groups, "pids", version).ok_or_else(missing)?;
    write(disk, &root.join(group).join(PROCESSES_MAX), &count.to_string())
}

/// The directory of the memory control group of `pid`.
pub(crate) fn memory_group(disk: &dyn Disk, pid: i32) -> Option<PathBuf> {
    let mounts = read_proc(disk, "/proc/self/mounts")?;
    let (root, version) = mount_of(disk, &mounts, "memory")?;
    let groups = read_proc(disk, &format!("/proc/{pid}/cgroup"))?;
    Some(root.join(group_in(&groups, "memory", version)?))
}

/// The path of a process's group, below the mount point, by its `/proc/PID/cgroup`.
pub(super) fn group_in<'a>(groups: &'a str, controller: &str, version: Version) -> Option<&'a str> {
    let mut fields = groups.lines().map(|line| line.splitn(3, ':').collect::<Vec<_>>());
    let of_controller = |fields: Vec<&'a str>| match (&fields[..], version) {
        ([_, controllers, path], Version::One) if controllers.split(',').any(|it| it == controller) => {
            Some(*path)
        }
        (["0", "", path], Version::Two) => Some(*path),
        _ => None,
    };
    fields
        .find_map(of_controller)
        .map(|path| path.trim_start_matches('/'))
}

/// Makes the kernel kill the whole container as soon as its memory is used up, as with the kubelet. If the container
/// could use swap space, it would slow down the machine for minutes first. If only one of its processes were killed,
/// the others might wait for that one for ever.
fn kill_when_full(disk: &dyn Disk, group: &Path, version: Version, bytes: u64) {
    let settings = match version {
        // Memory and swap together.
        Version::One => vec![("memory.memsw.limit_in_bytes", bytes)],
        Version::Two => vec![("memory.swap.max", 0), ("memory.oom.group", 1)],
    };
    for (file, value) in settings {
        // An error is normal: not every kernel has these files.
        if let Err(error) = write(disk, &group.join(file), &value.to_string()) {
            tracing::debug!(file, %error, "the kernel lacks a setting of memory limits");
        }
    }
}

/// Where groups with this controller can be made.
fn hierarchy(disk: &dyn Disk, mounts: &str, controller: &str, owner: &str) -> Option<Hierarchy> {
    let (root, version) = mount_of(disk, mounts, controller)?;
    let parent = root.join(PARENT);
    disk.create_directory(&parent).ok()?;
    if version == Version::Two {
        let enable = format!("+{controller}");
        write(disk, &root.join("cgroup.subtree_control"), &enable).ok()?;
        write(disk, &parent.join("cgroup.subtree_control"), &enable).ok()?;
    }
    // The surest test: a new group has the controller's files.
    let probe = parent.join(format!("probe.{owner}"));
    disk.create_directory(&probe).ok()?;
    let file = match (controller, version) {
        ("cpu", Version::One) => "cpu.cfs_quota_us",
        ("cpu", Version::Two) => "cpu.max",
        ("devices", _) => "devices.deny",
        ("pids", _) => PROCESSES_MAX,
        (_, Version::One) => "memory.limit_in_bytes",
        (_, Version::Two) => "memory.max",
    };
    let usable = disk.open(&probe.join(file), OpenMode::Write).is_ok();
    let removed = unlinkat(CWD, &probe, AtFlags::REMOVEDIR);
    tracing::trace!(controller, usable, ?removed, "looked for control groups");
    usable.then_some(Hierarchy { parent, version })
}

/// The mount point of the hierarchy that has the controller: version 1 if one is mounted for it, else version 2.
pub(super) fn mount_of(disk: &dyn Disk, mounts: &str, controller: &str) -> Option<(PathBuf, Version)> {
    let fields = || mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    for mount in fields() {
        if let [_, path, "cgroup", options, ..] = mount[..]
            && options.split(',').any(|option| option == controller)
        {
            return Some((PathBuf::from(path), Version::One));
        }
    }
    for mount in fields() {
        if let [_, path, "cgroup2", ..] = mount[..] {
            let listed = read_proc(disk, &format!("{path}/cgroup.controllers")).unwrap_or_default();
            if listed.split_whitespace().any(|name| name == controller) {
                return Some((PathBuf::from(path), Version::Two));
            }
        }
    }
    None
}

pub(super) fn write(disk: &dyn Disk, path: &Path, text: &str) -> io::Result<()> {
    disk.open(path, OpenMode::Write)?.write_at(0, text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_are_understood() {
        let disk = bosun_host::Host::system().disk;
        let mounts = "cgroup /sys/fs/cgroup/cpu cgroup rw,relatime,cpu 0 0\n\
                      cgroup /sys/fs/cgroup/cpuset cgroup rw,relatime,cpuset 0 0\n\
                      cgroup2 /no/such/place cgroup2 rw 0 0\n";
        let found = mount_of(&*disk, mounts, "cpu");
        assert_eq!(found, Some((PathBuf::from("/sys/fs/cgroup/cpu"), Version::One)));
        assert_eq!(mount_of(&*disk, mounts, "memory"), None);
    }

    #[test]
    fn the_group_of_a_process_is_found_in_both_versions() {
        let groups = "9:cpu,cpuacct:/c\n8:pids:/docker/x:y\n0::/unified\n";
        assert_eq!(group_in(groups, "pids", Version::One), Some("docker/x:y"));
        assert_eq!(group_in(groups, "cpuacct", Version::One), Some("c"));
        assert_eq!(group_in(groups, "pids", Version::Two), Some("unified"));
        assert_eq!(group_in("", "pids", Version::One), None);
    }
}
