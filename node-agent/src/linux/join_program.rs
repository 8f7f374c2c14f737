//! Starts `linux/programs/join.c`, which joins control groups and then executes another program. It does the work of a shell
//! that gets the same arguments, but starts in a fifth of the time. Whenever something fails, it executes that shell. The
//! shell then reports the error, or runs a script that does not name its interpreter.

use std::ffi::OsString;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::Arc;

use bosun_linux::programs;

use super::memfd;

/// The program, in memory.
#[derive(Clone, Debug)]
pub(crate) struct JoinProgram(Arc<OwnedFd>);

impl JoinProgram {
    /// Finds out by trying whether this machine executes it. The setting `vm.memfd_noexec` can forbid that.
    pub(crate) fn find() -> Option<Self> {
        let file = memfd::executable("bosun-join", programs::JOIN).ok()?;
        let program = Self(Arc::new(file));
        let trial = ["/bin/sh", "-c", "exit 1", "sh", "--", "/bin/sh", "-c", "exit 0"].map(OsString::from);
        let ended = program
            .command(&trial)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        ended.is_ok_and(|status| status.success()).then_some(program)
    }

    /// The command `words`, which begins with a shell, with this program instead of the shell.
    pub(crate) fn command(&self, words: &[OsString]) -> Command {
        let mut command = Command::new(format!("/proc/self/fd/{}", self.0.as_raw_fd()));
        command.arg0(&words[0]).args(&words[1..]);
        command
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "files stand in for control groups")]
mod tests {
    use super::*;
    use bosun_host_testing::skipped;

    #[test]
    fn it_joins_groups_and_does_what_the_shell_would_do() {
        let Some(program) = JoinProgram::find() else {
            skipped("control groups without a shell: this machine executes no programs in memory");
            return;
        };
        let directory = tempfile::tempdir().unwrap();
        let groups = ["a", "b"].map(|name| directory.path().join(name));
        for group in &groups {
            std::fs::write(group, "").unwrap();
        }
        let run = |groups: &[std::path::PathBuf], program_and_arguments: &[&str]| {
            let mut words = ["/bin/sh", "-c", "echo failed; exit 7", "sh"]
                .map(OsString::from)
                .to_vec();
            words.extend(groups.iter().map(OsString::from));
            words.push("--".into());
            words.extend(program_and_arguments.iter().map(OsString::from));
            let output = program.command(&words).env("A", "b c").output().unwrap();
            (output.status.code(), String::from_utf8(output.stdout).unwrap())
        };
        let script = ["/bin/sh", "-c", "echo \"$0|$1|$A\"; exit 3", "x y", "--"];
        assert_eq!(run(&groups, &script), (Some(3), "x y|--|b c\n".to_owned()));
        for group in &groups {
            assert_eq!(std::fs::read(group).unwrap(), b"0");
        }
        let failed = (Some(7), "failed\n".to_owned());
        assert_eq!(run(&groups, &["/no/such/program"]), failed);
        assert_eq!(run(&[directory.path().join("no/group")], &script), failed);
    }
}
