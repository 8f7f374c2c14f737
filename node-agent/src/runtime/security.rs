//! What a container may do, as plain data.

/// The security options of a container that has an image. By default it may do what its engine allows all containers. A
/// process of the node may do what its user and its `groups` may.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecurityOptions {
    /// It may do everything that root may do on the node.
    pub privileged: bool,
    /// Capabilities in addition to the engine's default ones, such as `NET_ADMIN`; `ALL` stands for all.
    pub added_capabilities: Vec<String>,
    /// Capabilities that it does not have.
    pub dropped_capabilities: Vec<String>,
    /// It cannot write to the files of its image.
    pub read_only_root: bool,
    /// Its processes cannot gain privileges, for example through setuid programs.
    pub no_new_privileges: bool,
    /// Which system calls it may make.
    pub seccomp: Seccomp,
    /// Groups in addition to that of its user.
    pub groups: Vec<u32>,
}

/// Which system calls a container may make.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Seccomp {
    /// Whatever the engine does without an option: Docker filters system calls, containerd does not.
    #[default]
    Unset,
    /// Those in the default profile of the engine.
    RuntimeDefault,
    /// All.
    Unconfined,
}
