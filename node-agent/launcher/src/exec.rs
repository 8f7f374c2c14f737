//! Executes the program of a container, and explains why the kernel has refused it.

use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use bosun_linux::exec_without_shell;
use rustix::fs::{Mode, OFlags, open};

use crate::path_search::is_program;

/// How much of a program is read to tell its format.
const HEADER_BYTES: usize = 64;

/// Returns only if the program cannot be executed, with the reason. `name` is what the container calls the program.
pub(crate) fn exec(mut command: Command, name: &OsStr) -> String {
    let header = read_header(command.get_program()).unwrap_or_default();
    // The kernel gets a binary for another processor too, because binfmt_misc may have an emulator for it.
    let error = if is_binary(&header) {
        exec_without_shell(command, name)
    } else {
        command.arg0(name).exec()
    };
    let name = name.to_string_lossy();
    match error.raw_os_error() {
        Some(libc::ENOENT) => format!("command {name:?}, or its interpreter, does not exist in the image"),
        Some(libc::ENOEXEC) => format!(
            "command {name:?} cannot be started: exec format error: {}",
            wrong_format(&header)
        ),
        _ => format!("command {name:?} cannot be started: {error}"),
    }
}

fn read_header(path: &OsStr) -> io::Result<Vec<u8>> {
    // Opening a device may have effects.
    if !is_program(path) {
        return Ok(Vec::new());
    }
    let file = open(
        path,
        OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC,
        Mode::empty(),
    )?;
    let mut header = [0_u8; HEADER_BYTES];
    let count = rustix::io::read(&file, &mut header)?;
    Ok(header[..count].to_vec())
}

/// A script has no NUL in its first line, even if an archive follows.
fn is_binary(header: &[u8]) -> bool {
    header
        .iter()
        .take_while(|byte| **byte != b'\n')
        .any(|byte| *byte == 0)
}

fn wrong_format(header: &[u8]) -> String {
    let own = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let problem = match architecture(header).filter(|found| *found != own) {
        Some(found) => format!("it is built for {found}, and this node is {own}"),
        None => format!("it or its interpreter is damaged, or is no program for Linux on {own}"),
    };
    format!(
        "{problem}; build the image for linux/{own}, or choose other nodes by the label kubernetes.io/arch"
    )
}

/// The processor of a little-endian ELF file, as images name it. Source: `e_machine` in elf(5).
fn architecture(header: &[u8]) -> Option<&'static str> {
    let machine = header.get(18..20).filter(|_| header.starts_with(b"\x7fELF"))?;
    match u16::from_le_bytes([machine[0], machine[1]]) {
        libc::EM_386 => Some("386"),
        libc::EM_X86_64 => Some("amd64"),
        libc::EM_ARM => Some("arm"),
        libc::EM_AARCH64 => Some("arm64"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binaries_are_told_from_scripts_and_name_their_processor() {
        let cases: [(&[u8], bool, Option<&str>); 6] = [
            (
                b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x02\0\xb7\0",
                true,
                Some("arm64"),
            ),
            (
                b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x02\0\x3e\0",
                true,
                Some("amd64"),
            ),
            (b"\x7fELF\x02\x01\x01\0", true, None),
            (b"\xcf\xfa\xed\xfe\x0c\0\0\x01", true, None),
            (b"echo script; exit\n\xb7\0", false, None),
            (b"", false, None),
        ];
        for (header, expected, processor) in cases {
            assert_eq!((is_binary(header), architecture(header)), (expected, processor));
        }
    }
}
