//! What the launcher is to do, as plain data. Both sides are the same program, so the format has no versions.

use std::ffi::OsString;
use std::ops::Range;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// One process to start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Plan {
    /// The container that it runs in.
    pub target: Target,
    /// Its program and privileges.
    pub process: Process,
    /// The files through which it joins its control groups.
    pub control_groups: Vec<PathBuf>,
    /// It sees the processes of the node.
    pub host_pid: bool,
    /// What its users are on the node.
    pub ids: IdMapping,
}

/// The container of a process. Each variant needs descriptors, which travel beside the plan.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Target {
    /// A new one. The descriptors are a detached mount for each of its binds, and then the namespaces to join.
    New(Box<Container>),
    /// One that runs. The descriptor is a pidfd of its first process.
    Running {
        /// The user that its first process got. The container may have changed its /etc/passwd since.
        identity: Identity,
        /// It has a network namespace other than the node's.
        own_network: bool,
    },
}

/// The files and namespaces of a new container.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Container {
    /// Its root file system.
    pub overlay: Overlay,
    /// `USER[:GROUP]`, as names or numbers. Empty for root.
    pub user: String,
    /// Groups in addition to those that the image gives the user.
    pub groups: Vec<u32>,
    /// The node's if absent.
    pub hostname: Option<String>,
    /// What is mounted into it. A mount inside another one comes after that.
    pub binds: Vec<Bind>,
    /// Directories of the image that stay writable with `read_only_root`.
    pub image_volumes: Vec<String>,
    /// Device files in addition to the standard ones.
    pub devices: Vec<Device>,
    /// Programs of the node that complete its files.
    pub hooks: Vec<Hook>,
    /// It cannot change the files of its image.
    pub read_only_root: bool,
    /// It has all devices of the node, and may write to /proc and /sys.
    pub privileged: bool,
    /// Among the namespaces to join is the PID namespace of another container.
    pub has_target: bool,
}

/// The layers of a root file system.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Overlay {
    /// The directory with the layers.
    pub layers_directory: PathBuf,
    /// Their names, the top one first. Short, since all must fit into the 4 KB of mount options.
    pub layers: Vec<String>,
    /// A directory for what the container writes. The caller removes it.
    pub scratch: PathBuf,
    /// The layers are for the option `userxattr`, which a user namespace needs.
    pub user_xattr: bool,
}

/// Where a mount is attached.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Bind {
    /// The path in the container.
    pub target: String,
    /// The container cannot change it.
    pub read_only: bool,
    /// Where later mounts below it become visible.
    pub propagation: Propagation,
}

/// Where mounts become visible that are made below a mount after the container has started (mount_namespaces(7)).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Propagation {
    /// The container's mounts stay in it. A runtime may still show it those of the node.
    Private,
    /// The container sees those of the node (rslave).
    HostToContainer,
    /// The node also sees those of the container (rshared).
    Bidirectional,
}

/// A device file of the node in a container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Device {
    /// The path in the container.
    pub path: String,
    /// The path on the node.
    pub host_path: String,
    /// Letters of the device control group: `r` to read, `w` to write, `m` for mknod.
    pub permissions: String,
}

impl Device {
    /// A file to read and write, at the same path as on the node.
    pub fn at(path: &str) -> Self {
        Self {
            path: path.to_owned(),
            host_path: path.to_owned(),
            permissions: "rw".to_owned(),
        }
    }
}

/// A `createContainer` hook of the OCI runtime specification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hook {
    /// The program on the node.
    pub path: String,
    /// Its arguments, beginning with its name.
    pub args: Vec<String>,
    /// Its variables, as `NAME=VALUE`.
    pub env: Vec<String>,
}

/// The program of a process, and what it may do.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Process {
    /// Program and arguments.
    pub command: Vec<OsString>,
    /// If a name occurs twice, the later value wins. Without `HOME`, it gets that of its user.
    pub environment: Vec<(String, OsString)>,
    /// Created for a new container if it is missing.
    pub working_directory: String,
    /// The bits of its capabilities ([`capability_set`](crate::capability_set)).
    pub capabilities: u64,
    /// It cannot gain privileges through setuid programs.
    pub no_new_privileges: bool,
    /// Its system calls are filtered.
    pub seccomp: bool,
    /// Its `oom_score_adj`. If the kernel refuses the value, the process starts with the inherited one.
    pub oom_score_adj: i32,
    /// It has standard input.
    pub stdin: bool,
    /// It has a terminal.
    pub tty: bool,
}

/// The user of a process, inside its container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The user ID.
    pub uid: u32,
    /// The group ID.
    pub gid: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
    /// The home directory.
    pub home: String,
}

/// What the users and groups of a container are on the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IdMapping {
    /// Themselves. The container has no user namespace.
    Same,
    /// The container's user is the caller's, and there is no other.
    Single,
    /// Root is the caller's user, and the IDs from 1 on are subordinate IDs (subuid(5)).
    Subordinate {
        /// The users.
        uids: Range<u32>,
        /// The groups.
        gids: Range<u32>,
    },
}
