//! execve(2) for a `Command`. The standard library calls execvp(3), which passes a file that the kernel refuses to /bin/sh.

use std::ffi::{CString, OsStr, c_char};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// Replaces this process like [`CommandExt::exec`], but neither searches PATH nor falls back to a shell. The program inherits no
/// variables. `name` becomes its argument 0.
#[must_use]
pub fn exec_without_shell(mut command: Command, name: &OsStr) -> io::Error {
    let program = command.get_program().as_bytes().to_vec();
    let arguments = std::iter::once(name).chain(command.get_args());
    let arguments: Vec<Vec<u8>> = arguments.map(|argument| argument.as_bytes().to_vec()).collect();
    let variables: Vec<Vec<u8>> = command
        .get_envs()
        .filter_map(|(name, value)| Some([name.as_bytes(), value?.as_bytes()].join(&b'=')))
        .collect();
    let last_step = move || execve(&program, &arguments, &variables);
    // SAFETY: The step may allocate, because it never runs after a fork: this function owns the command, and `exec` does not fork.
    unsafe { command.pre_exec(last_step) };
    command.exec()
}

fn execve(program: &[u8], arguments: &[Vec<u8>], variables: &[Vec<u8>]) -> io::Result<()> {
    let program = CString::new(program)?;
    let arguments = c_strings(arguments)?;
    let variables = c_strings(variables)?;
    let argv = pointers(&arguments);
    let envp = pointers(&variables);
    // SAFETY: All strings end with NUL, both lists end with a null pointer, and all of them outlive the call.
    unsafe { libc::execve(program.as_ptr(), argv.as_ptr(), envp.as_ptr()) };
    Err(io::Error::last_os_error())
}

fn c_strings(strings: &[Vec<u8>]) -> io::Result<Vec<CString>> {
    strings
        .iter()
        .map(|bytes| Ok(CString::new(bytes.as_slice())?))
        .collect()
}

fn pointers(strings: &[CString]) -> Vec<*const c_char> {
    let pointers = strings.iter().map(|string| string.as_ptr());
    pointers.chain([std::ptr::null()]).collect()
}
