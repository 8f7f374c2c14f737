//! Puts a program into a file in memory (memfd_create(2)), so that it can be executed without being installed.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::OwnedFd;

use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};
use rustix::io::Errno;

/// An executable file with the content `program`. The file is sealed: several containers run it, and each could write to
/// it as /proc/PID/exe.
pub fn executable(name: &str, program: &[u8]) -> io::Result<OwnedFd> {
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
