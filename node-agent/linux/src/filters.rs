//! Loads BPF programs that filter system calls and devices. The kernel verifies each program.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use libc::c_long;

/// Source of these numbers: linux/bpf.h.
const PROG_LOAD: c_long = 5;
const PROG_ATTACH: c_long = 8;
const PROG_TYPE_CGROUP_DEVICE: u32 = 15;
const CGROUP_DEVICE: i32 = 6;
/// The programs of the groups above stay in force, and no group below can replace this one.
const F_ALLOW_MULTI: i32 = 2;

/// Filters the system calls of this thread and of all that it starts. Needs `CAP_SYS_ADMIN` or no_new_privs.
pub fn load_seccomp_filter(filter: &[libc::sock_filter]) -> io::Result<()> {
    let program = libc::sock_fprog {
        len: filter.len().try_into().map_err(io::Error::other)?,
        filter: filter.as_ptr().cast_mut(),
    };
    let mode = c_long::from(libc::SECCOMP_SET_MODE_FILTER);
    // SAFETY: `program` describes the slice, which the kernel only reads, and only during the call.
    checked(unsafe { libc::syscall(libc::SYS_seccomp, mode, 0_usize, &raw const program) }).map(drop)
}

/// An instruction of eBPF: the kernel's `bpf_insn` on a little-endian processor.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct BpfInstruction {
    code: u8,
    registers: u8,
    offset: i16,
    value: u32,
}

impl BpfInstruction {
    /// `destination` and `source` are the numbers of registers.
    #[must_use]
    pub fn new(code: u8, destination: u8, source: u8, offset: i16, value: u32) -> Self {
        Self {
            code,
            registers: source << 4 | destination,
            offset,
            value,
        }
    }
}

/// The first fields of `bpf_attr` for `PROG_LOAD`. The kernel takes the others as zero.
#[repr(C)]
struct Load {
    kind: u32,
    count: u32,
    instructions: u64,
    license: u64,
}

/// Lets `program` decide which devices the processes of a group of cgroup v2 may use, as long as the group exists.
pub fn attach_device_program(group: BorrowedFd<'_>, program: &[BpfInstruction]) -> io::Result<()> {
    let load = Load {
        kind: PROG_TYPE_CGROUP_DEVICE,
        count: program.len().try_into().map_err(io::Error::other)?,
        instructions: program.as_ptr() as u64,
        license: c"Apache-2.0".as_ptr() as u64,
    };
    // SAFETY: `load` has this size, and points to a slice of `count` instructions and to a C string. The kernel only reads them.
    let loaded =
        checked(unsafe { libc::syscall(libc::SYS_bpf, PROG_LOAD, &raw const load, size_of::<Load>()) })?;
    // SAFETY: The call has returned a new descriptor, which nothing else owns.
    let loaded = unsafe { OwnedFd::from_raw_fd(loaded) };
    let attach = [
        group.as_raw_fd(),
        loaded.as_raw_fd(),
        CGROUP_DEVICE,
        F_ALLOW_MULTI,
    ];
    // SAFETY: `attach` has this size and the layout of the first fields of `bpf_attr`. The kernel only reads it.
    checked(unsafe { libc::syscall(libc::SYS_bpf, PROG_ATTACH, attach.as_ptr(), size_of_val(&attach)) })
        .map(drop)
}

fn checked(result: c_long) -> io::Result<i32> {
    i32::try_from(result)
        .ok()
        .filter(|result| *result >= 0)
        .ok_or_else(io::Error::last_os_error)
}
