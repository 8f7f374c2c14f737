//! Tells the sockets of containers from those of the machine's users. A container from an image may share the loopback interface
//! and the uid of a server's owner, and must not get the owner's rights by that.
//!
//! The runtime announces such containers ([`ContainersOnLoopback`]) and marks their processes ([`mark_as_container`]). During an
//! announcement, a socket counts as its user's only with proof that it is outside the containers.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc::{F_RDLCK, F_UNLCK, F_WRLCK, flock};
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, setrlimit};

use super::Socket;

/// The same file for all processes with the same loopback interface, whatever their users and mounts. Nobody can open it for
/// writing, so nobody can prevent a read lock.
const NETWORK_NAMESPACE: &str = "/proc/self/ns/net";
/// Where the control groups of version 2 are: alone, or beside those of version 1.
const CONTROL_GROUP_ROOTS: [&str; 2] = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"];

/// Announces to all listeners in the network namespace of this process that containers share it. Keep the value from before the
/// first process of a container starts until the last one has ended.
///
/// It is a read lock on the namespace, with one byte for each uid. So it ends with its process, and a listener finds it by one call.
#[derive(Debug)]
pub struct ContainersOnLoopback {
    _lock: File,
}

impl ContainersOnLoopback {
    /// Announces containers that the user `uid` starts. Those of root can have any uid.
    pub fn announce(uid: u32) -> io::Result<Self> {
        let namespace = File::open(NETWORK_NAMESPACE)?;
        let mut lock = byte_lock(F_RDLCK, uid);
        if uid == 0 {
            // The length 0 stands for all further bytes (fcntl(2)).
            lock.l_len = 0;
        }
        fcntl(&namespace, FcntlArg::F_OFD_SETLK(&lock))?;
        Ok(Self { _lock: namespace })
    }
}

/// Marks this process and its future children as part of a container.
///
/// The mark is a hard limit of 0 for `RLIMIT_LOCKS`. Linux does not enforce that limit, shows it to all users, and lets only a process
/// with `CAP_SYS_RESOURCE` on the host raise it (getrlimit(2)).
pub fn mark_as_container() -> io::Result<()> {
    let zero = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    Ok(setrlimit(Resource::Locks, zero)?)
}

/// Whether a container may have the socket. Reads the list of processes if containers of its user are announced.
pub(super) fn may_have(socket: &Socket) -> bool {
    is_announced(socket.uid).unwrap_or(true) && !is_outside(Path::new("/proc"), socket).unwrap_or(false)
}

fn is_announced(uid: u32) -> io::Result<bool> {
    let mut lock = byte_lock(F_WRLCK, uid);
    fcntl(File::open(NETWORK_NAMESPACE)?, FcntlArg::F_OFD_GETLK(&mut lock))?;
    Ok(i32::from(lock.l_type) != F_UNLCK)
}

fn byte_lock(kind: i32, uid: u32) -> flock {
    flock {
        l_type: i16::try_from(kind).expect("there are three kinds of locks"),
        l_whence: 0,
        l_start: uid.into(),
        l_len: 1,
        l_pid: 0,
    }
}

/// Whether a process without the mark has the socket. Processes of other users, and those of sshd, hide their sockets. Then it is enough
/// that the control group of the socket has only processes without the mark.
fn is_outside(proc: &Path, socket: &Socket) -> io::Result<bool> {
    let processes = processes(proc)?;
    if let Some(holder) = processes.iter().find(|process| has_socket(process, socket)) {
        return Ok(!is_marked(holder)?);
    }
    let groups = groups_without_containers(&processes)?;
    let mut ids = groups.iter().filter_map(|group| group_id(group));
    Ok(ids.any(|id| Some(id) == socket.control_group))
}

/// The directories of all processes. The highest number is first, because most clients have just started.
fn processes(proc: &Path) -> io::Result<Vec<PathBuf>> {
    let mut pids: BTreeSet<u32> = BTreeSet::new();
    for entry in fs::read_dir(proc)? {
        pids.extend(entry?.file_name().to_string_lossy().parse::<u32>().ok());
    }
    Ok(pids.iter().rev().map(|pid| proc.join(pid.to_string())).collect())
}

fn has_socket(process: &Path, socket: &Socket) -> bool {
    let name = PathBuf::from(format!("socket:[{}]", socket.inode));
    let mut descriptors = fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
    descriptors.any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|target| target == name))
}

/// Fails with `NotFound` or `ESRCH` if the process has ended.
fn is_marked(process: &Path) -> io::Result<bool> {
    let limits = fs::read_to_string(process.join("limits"))?;
    let columns = limits
        .lines()
        .find_map(|line| line.strip_prefix("Max file locks"));
    let hard_limit = columns.and_then(|columns| columns.split_whitespace().nth(1));
    Ok(hard_limit.ok_or(io::ErrorKind::NotFound)? == "0")
}

/// The control groups of version 2 that have some of these processes, but none with the mark. The root group never counts: it may have
/// processes that this one cannot see.
fn groups_without_containers(processes: &[PathBuf]) -> io::Result<BTreeSet<String>> {
    let (mut all, mut excluded) = (BTreeSet::new(), BTreeSet::from([String::new()]));
    for process in processes {
        let groups = fs::read_to_string(process.join("cgroup"));
        let (groups, has_mark) = match groups.and_then(|groups| Ok((groups, is_marked(process)?))) {
            Err(error) if has_ended(&error) => continue,
            read => read?,
        };
        let group = groups.lines().find_map(|line| line.strip_prefix("0::/"));
        let set = if has_mark { &mut excluded } else { &mut all };
        set.extend(group.map(str::to_owned));
    }
    Ok(&all - &excluded)
}

fn has_ended(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound || Errno::from_io_error(error) == Some(Errno::SRCH)
}

/// The ID of a control group is the inode number of its directory.
fn group_id(group: &str) -> Option<u64> {
    let mut roots = CONTROL_GROUP_ROOTS.into_iter().map(Path::new);
    let root = roots.find(|root| root.join("cgroup.controllers").exists())?;
    Some(fs::metadata(root.join(group)).ok()?.ino())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A /proc whose processes have these hard limits and control groups. Process N has the socket with inode N.
    fn proc_with(processes: &[(&str, &str)]) -> tempfile::TempDir {
        let proc = tempfile::tempdir().unwrap();
        for (pid, (limit, group)) in processes.iter().enumerate() {
            let process = proc.path().join(pid.to_string());
            fs::create_dir_all(process.join("fd")).unwrap();
            std::os::unix::fs::symlink(format!("socket:[{pid}]"), process.join("fd/3")).unwrap();
            fs::write(
                process.join("limits"),
                format!("Max file locks  0  {limit}  locks\n"),
            )
            .unwrap();
            fs::write(process.join("cgroup"), format!("1:cpu:/other\n0::{group}\n")).unwrap();
        }
        proc
    }

    #[test]
    fn a_socket_is_outside_only_if_a_process_without_the_mark_has_it() {
        let proc = proc_with(&[("unlimited", "/"), ("0", "/"), ("1024", "/")]);
        for (inode, expected) in [(0, true), (1, false), (2, true), (3, false)] {
            let socket = Socket {
                state: 1,
                uid: 1000,
                inode,
                control_group: None,
            };
            assert_eq!(is_outside(proc.path(), &socket).unwrap(), expected, "{inode}");
        }
    }

    #[test]
    fn one_process_with_the_mark_excludes_its_control_group() {
        let proc = proc_with(&[
            ("9", "/"),
            ("9", "/ssh"),
            ("9", "/both"),
            ("0", "/both"),
            ("0", "/pod"),
        ]);
        let mut processes = processes(proc.path()).unwrap();
        processes.push(proc.path().join("ended"));
        let groups = groups_without_containers(&processes).unwrap();
        assert_eq!(groups, BTreeSet::from(["ssh".to_owned()]));
    }
}
