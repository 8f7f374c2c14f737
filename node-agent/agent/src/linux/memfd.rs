//! Puts a program into a file in memory (memfd_create(2)), so that it can be executed without being installed.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::OwnedFd;

use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};
use rustix::io::Errno;

/// An executable file with the content `program`. The file is sealed: several containers run it, and each could write to
/// it as /proc/PID/exe.
pub(crate) fn executable(name: &str, program: &[u8]) -> io::Result<OwnedFd> {
    let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
    // With vm.memfd_noexec=1, only a file with MFD_EXEC can be executed. Kernels before 6.3 do not know the flag.
    let file = match memfd_create(name, flags | MemfdFlags::EXEC) {
        Err(Errno::INVAL) => memfd_create(name, flags)?,
        Err(Errno::ACCESS) => {
            return Err(io::Error::other(
                "vm.memfd_noexec=2 forbids programs in memory; set it to 1",
            ));
        }
        created => created?,
    };
    let mut file = File::from(file);
    file.write_all(program)?;
    fcntl_add_seals(
        &file,
        SealFlags::WRITE | SealFlags::GROW | SealFlags::SHRINK | SealFlags::SEAL,
    )?;
    Ok(file.into())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use bosun_host_testing::skipped;

    use super::*;

    #[test]
    fn a_program_in_memory_may_be_executed() {
        let file = executable("test", &[]).unwrap();
        assert_ne!(rustix::fs::fstat(file).unwrap().st_mode & 0o100, 0);
    }

    /// Runs the other test in a PID namespace, which has its own value of the setting.
    #[test]
    fn that_holds_where_files_in_memory_are_not_executable_by_default() {
        let script = r#"echo 1 >/proc/sys/vm/memfd_noexec && exec "$0" a_program_in_memory_may_be_executed"#;
        let mut command = Command::new("unshare");
        command.args([
            "--pid",
            "--fork",
            "sh",
            "-c",
            script,
            &format!("/proc/{}/exe", std::process::id()),
        ]);
        let output = command.output().map(|output| output.stdout).unwrap_or_default();
        let output = String::from_utf8_lossy(&output);
        if output.is_empty() {
            return skipped("vm.memfd_noexec: it takes root and Linux 6.3");
        }
        assert!(output.contains("1 passed"), "{output}");
    }
}
