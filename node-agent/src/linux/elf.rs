//! Builds programs of a hundred bytes: for an image that needs no registry, and for a process that needs almost no
//! memory.

use std::io;
use std::os::fd::OwnedFd;

use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};
use rustix::io::Errno;

/// The number of this processor in ELF files.
#[cfg(target_arch = "x86_64")]
const MACHINE: u16 = 62;
#[cfg(target_arch = "aarch64")]
const MACHINE: u16 = 183;

/// Where the program lies in memory.
const ADDRESS: u64 = 0x40_0000;
/// The lengths of the two heads of an ELF file with one segment.
const FILE_HEAD: u16 = 64;
const SEGMENT_HEAD: u16 = 56;

/// An ELF file with one segment, which is the whole file, and begins with the first byte of `code`.
pub(crate) fn program(code: &[u8]) -> Vec<u8> {
    let heads = u64::from(FILE_HEAD + SEGMENT_HEAD);
    let length = heads + code.len() as u64;
    let mut file = b"\x7FELF\x02\x01\x01".to_vec();
    file.resize(16, 0);
    let mut put = |bytes: &[u8]| file.extend_from_slice(bytes);
    put(&2_u16.to_le_bytes()); // a program
    put(&MACHINE.to_le_bytes());
    put(&1_u32.to_le_bytes());
    put(&(ADDRESS + heads).to_le_bytes()); // where it begins
    put(&u64::from(FILE_HEAD).to_le_bytes()); // where the segments are described
    put(&0_u64.to_le_bytes());
    put(&0_u32.to_le_bytes());
    for number in [FILE_HEAD, SEGMENT_HEAD, 1, 0, 0, 0] {
        put(&number.to_le_bytes());
    }
    put(&1_u32.to_le_bytes()); // to be loaded
    put(&5_u32.to_le_bytes()); // to be read and run
    for number in [0, ADDRESS, ADDRESS, length, length, 0x1000] {
        put(&number.to_le_bytes());
    }
    put(code);
    file
}

/// The same as a file in memory. It is sealed: several containers run it, and each could write to it as /proc/PID/exe.
pub(crate) fn in_memory(name: &str, code: &[u8]) -> io::Result<OwnedFd> {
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
    rustix::io::write(&file, &program(code))?;
    fcntl_add_seals(
        &file,
        SealFlags::WRITE | SealFlags::GROW | SealFlags::SHRINK | SealFlags::SEAL,
    )?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use bosun_host_testing::skipped;

    use super::*;

    #[test]
    fn a_program_in_memory_may_be_executed() {
        let file = in_memory("test", &[]).unwrap();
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
