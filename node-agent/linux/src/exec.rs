//! execve(2) for a `Command`. The standard library calls execvp(3), which passes a file that the kernel refuses to /bin/sh.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::c_strings::{CStringArray, c_string};

/// Replaces this process like [`CommandExt::exec`], but neither searches PATH nor falls back to a shell. The program inherits no
/// variables. `name` becomes its argument 0.
#[must_use]
pub fn exec_without_shell(mut command: Command, name: &OsStr) -> io::Error {
    let program = command.get_program().to_owned();
    let arguments = std::iter::once(name).chain(command.get_args());
    let arguments: Vec<OsString> = arguments.map(OsStr::to_owned).collect();
    let variables: Vec<OsString> = command
        .get_envs()
        .filter_map(|(name, value)| Some([name, value?].join(OsStr::new("="))))
        .collect();
    let last_step = move || execve(&program, &arguments, &variables);
    // SAFETY: The step may allocate, because it never runs after a fork: this function owns the command, and `exec` does not fork.
    unsafe { command.pre_exec(last_step) };
    command.exec()
}

fn execve(program: &OsStr, arguments: &[OsString], variables: &[OsString]) -> io::Result<()> {
    let program = c_string(program)?;
    let argv = CStringArray::new(arguments.iter())?;
    let envp = CStringArray::new(variables.iter())?;
    // SAFETY: All strings end with NUL, both lists end with a null pointer, and all of them outlive the call.
    unsafe { libc::execve(program.as_ptr(), argv.as_ptr(), envp.as_ptr()) };
    Err(io::Error::last_os_error())
}
