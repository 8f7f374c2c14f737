//! Starts a program inside control groups. `node-agent/linux/programs/join.c` joins them, changes the user, and then executes the
//! program. Where the machine executes no programs in memory, [`Spawn`] does the same by itself. That way is slower: it copies
//! this process, and blocks while the kernel moves the child into the groups.

use std::ffi::OsString;
use std::os::fd::{AsRawFd, OwnedFd};
use std::process::{Command, Stdio};
use std::sync::Arc;

use bosun_linux::{Spawn, programs};

use super::memfd;

/// The program that joins control groups, in memory.
#[derive(Clone, Debug)]
pub struct JoinProgram(Arc<OwnedFd>);

impl JoinProgram {
    /// Finds out by trying whether this machine executes it. The setting `vm.memfd_noexec` can forbid that.
    pub fn find() -> Option<Self> {
        let file = memfd::executable("bosun-join", programs::JOIN).ok()?;
        let joiner = Self(Arc::new(file));
        let ended = Command::new(joiner.path())
            .args(["--", "/bin/sh", "-c", "exit 0"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        ended.is_ok_and(|status| status.success()).then_some(joiner)
    }

    /// Leaves the control groups and the user of `spawn` to this program.
    pub fn wrap(&self, spawn: Spawn) -> Spawn {
        let mut arguments = vec![OsString::from("bosun-join")];
        if let Some((uid, gid)) = spawn.user {
            arguments.extend(["--user".to_owned(), uid.to_string(), gid.to_string()].map(OsString::from));
        }
        arguments.extend(spawn.control_groups.into_iter().map(OsString::from));
        arguments.extend([OsString::from("--"), spawn.program]);
        arguments.extend(spawn.arguments.into_iter().skip(1));
        Spawn {
            program: self.path().into(),
            arguments,
            control_groups: Vec::new(),
            user: None,
            ..spawn
        }
    }

    fn path(&self) -> String {
        format!("/proc/self/fd/{}", self.0.as_raw_fd())
    }
}
