//! Starts a program inside control groups. `node-agent/linux/programs/join.c` joins them, changes the user, and then executes the
//! program. Where the machine executes no programs in memory, the child does the same between fork and exec. That way is
//! slower: it copies this process, and `spawn` blocks while the kernel moves the child into the groups.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;

use bosun_linux::{before_exec, programs};
use rustix::fs::{Mode, OFlags, open};

use super::memfd;

/// What a process does before it executes its program.
#[derive(Debug, Default)]
pub struct Join {
    /// The files `cgroup.procs` of the control groups to join.
    pub files: Vec<PathBuf>,
    /// The user to change to afterwards, since only the agent's user may join the groups.
    pub user: Option<UserChange>,
}

/// The user and group that a process changes to.
#[derive(Clone, Copy, Debug)]
pub struct UserChange {
    /// The user ID.
    pub uid: u32,
    /// The group ID.
    pub gid: u32,
    /// Whether the process drops the supplementary groups that it inherits.
    pub clears_groups: bool,
}

impl Join {
    /// A command that takes these steps and then executes `program`. The caller adds the arguments of `program`.
    pub fn command(&self, joiner: Option<&JoinProgram>, program: &OsStr) -> io::Result<Command> {
        match joiner {
            Some(joiner) => Ok(self.by_program(joiner, program)),
            None => self.by_fork(program),
        }
    }

    fn by_program(&self, joiner: &JoinProgram, program: &OsStr) -> Command {
        let mut command = Command::new(format!("/proc/self/fd/{}", joiner.0.as_raw_fd()));
        command.arg0("bosun-join");
        if let Some(user) = self.user {
            command.args(user.clears_groups.then_some("--clear-groups"));
            command.args(["--user", &user.uid.to_string(), &user.gid.to_string()]);
        }
        command.args(&self.files).arg("--").arg(program);
        command
    }

    fn by_fork(&self, program: &OsStr) -> io::Result<Command> {
        let mut command = Command::new(program);
        for path in &self.files {
            let file = open(path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())
                .map_err(|error| io::Error::other(format!("cannot open {}: {error}", path.display())))?;
            before_exec::join_control_group(&mut command, file);
        }
        if let Some(user) = self.user {
            if user.clears_groups {
                before_exec::clear_groups(&mut command);
            }
            before_exec::change_user(&mut command, user.uid, user.gid);
        }
        Ok(command)
    }
}

/// The program that joins control groups, in memory.
#[derive(Clone, Debug)]
pub struct JoinProgram(Arc<OwnedFd>);

impl JoinProgram {
    /// Finds out by trying whether this machine executes it. The setting `vm.memfd_noexec` can forbid that.
    pub fn find() -> Option<Self> {
        let file = memfd::executable("bosun-join", programs::JOIN).ok()?;
        let joiner = Self(Arc::new(file));
        let ended = Join::default()
            .by_program(&joiner, OsStr::new("/bin/sh"))
            .args(["-c", "exit 0"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        ended.is_ok_and(|status| status.success()).then_some(joiner)
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "files stand in for control groups")]
mod tests {
    use super::*;

    /// The output of `words`, or `None` if they did not start or failed.
    fn output(join: &Join, joiner: Option<&JoinProgram>, words: &[&str]) -> Option<String> {
        let mut command = join.command(joiner, OsStr::new(words[0])).ok()?;
        let output = command.args(&words[1..]).env("A", "b c").output().ok()?;
        output
            .status
            .success()
            .then(|| String::from_utf8(output.stdout).unwrap())
    }

    #[test]
    fn the_program_runs_only_after_all_groups_are_joined() {
        for joiner in [
            None,
            Some(JoinProgram::find().expect("programs in memory can be executed")),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let mut join = Join::default();
            for name in ["a", "b"] {
                join.files.push(directory.path().join(name));
                std::fs::write(directory.path().join(name), "").unwrap();
            }
            let script = ["/bin/sh", "-c", "echo \"$0|$1|$A\"", "x y", "--"];
            assert_eq!(output(&join, joiner.as_ref(), &script).unwrap(), "x y|--|b c\n");
            for file in &join.files {
                assert_eq!(std::fs::read(file).unwrap(), b"0");
            }
            assert_eq!(output(&join, joiner.as_ref(), &["/no/such/program"]), None);
            for unusable in [directory.path().join("no/group"), "/dev/full".into()] {
                join.files[1] = unusable;
                assert_eq!(output(&join, joiner.as_ref(), &script), None);
            }
        }
    }
}
