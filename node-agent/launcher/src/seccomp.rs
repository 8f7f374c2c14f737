//! The filter of `seccompProfile: RuntimeDefault`. It allows the system calls of Linux 6.7 that containerd's profile allows. Newer
//! ones, and those of 32-bit programs, fail with ENOSYS, which makes C libraries fall back to older ones.

use libc::{c_int, c_long, sock_filter};
use rustix::thread::CapabilitySet;

/// futex_requeue(2), on all processors.
const KNOWN_MAX: u32 = 456;
/// Source: linux/audit.h.
const ARCHITECTURE: u32 = if cfg!(target_arch = "aarch64") {
    0xc000_00b7
} else {
    0xc000_003e
};
/// libc lacks this number for some targets.
const KEXEC_FILE_LOAD: c_long = if cfg!(target_arch = "aarch64") { 294 } else { 320 };

/// Offsets in the kernel's `seccomp_data`.
const NUMBER_AT: u32 = 0;
const ARCHITECTURE_AT: u32 = 4;
const FIRST_ARGUMENT_AT: u32 = 16;

/// Source: linux/bpf_common.h.
const LOAD: u16 = 0x20;
const IF_EQUAL: u16 = 0x15;
const IF_GREATER: u16 = 0x25;
const IF_ANY_BIT: u16 = 0x45;
const RETURN: u16 = 0x06;

const NEW_NAMESPACES: c_int = libc::CLONE_NEWCGROUP
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWNS
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWUTS;
/// The arguments of personality(2) that only ask, or change what uname(2) says.
const PERSONALITIES: [c_int; 5] = [-1, 0, 8, 0x2_0000, 0x2_0008];

/// System calls that are refused without one of the capabilities.
const RESTRICTED: &[(CapabilitySet, &[c_long])] = &[
    (
        CapabilitySet::empty(),
        &[
            libc::SYS_add_key,
            libc::SYS_keyctl,
            libc::SYS_request_key,
            libc::SYS_io_uring_enter,
            libc::SYS_io_uring_register,
            libc::SYS_io_uring_setup,
            libc::SYS_kexec_load,
            KEXEC_FILE_LOAD,
            libc::SYS_migrate_pages,
            libc::SYS_move_pages,
            libc::SYS_pivot_root,
            libc::SYS_swapoff,
            libc::SYS_swapon,
            libc::SYS_userfaultfd,
        ],
    ),
    (
        CapabilitySet::SYS_ADMIN,
        &[
            libc::SYS_mount,
            libc::SYS_umount2,
            libc::SYS_mount_setattr,
            libc::SYS_move_mount,
            libc::SYS_open_tree,
            libc::SYS_fsopen,
            libc::SYS_fsconfig,
            libc::SYS_fsmount,
            libc::SYS_fspick,
            libc::SYS_setns,
            libc::SYS_unshare,
            libc::SYS_sethostname,
            libc::SYS_setdomainname,
            libc::SYS_quotactl,
            libc::SYS_quotactl_fd,
            libc::SYS_fanotify_init,
            libc::SYS_lookup_dcookie,
        ],
    ),
    (
        CapabilitySet::SYS_ADMIN.union(CapabilitySet::BPF),
        &[libc::SYS_bpf],
    ),
    (
        CapabilitySet::SYS_ADMIN.union(CapabilitySet::PERFMON),
        &[libc::SYS_perf_event_open],
    ),
    (
        CapabilitySet::SYS_ADMIN.union(CapabilitySet::SYSLOG),
        &[libc::SYS_syslog],
    ),
    (CapabilitySet::DAC_READ_SEARCH, &[libc::SYS_open_by_handle_at]),
    (CapabilitySet::SYS_BOOT, &[libc::SYS_reboot]),
    (CapabilitySet::SYS_CHROOT, &[libc::SYS_chroot]),
    (
        CapabilitySet::SYS_MODULE,
        &[
            libc::SYS_init_module,
            libc::SYS_finit_module,
            libc::SYS_delete_module,
        ],
    ),
    (
        CapabilitySet::SYS_NICE,
        &[
            libc::SYS_mbind,
            libc::SYS_get_mempolicy,
            libc::SYS_set_mempolicy,
            libc::SYS_set_mempolicy_home_node,
        ],
    ),
    (CapabilitySet::SYS_PACCT, &[libc::SYS_acct]),
    (
        CapabilitySet::SYS_PTRACE,
        &[libc::SYS_kcmp, libc::SYS_pidfd_getfd, libc::SYS_process_madvise],
    ),
    (
        CapabilitySet::SYS_TIME,
        &[libc::SYS_clock_settime, libc::SYS_settimeofday],
    ),
    (CapabilitySet::SYS_TTY_CONFIG, &[libc::SYS_vhangup]),
    #[cfg(target_arch = "x86_64")]
    (CapabilitySet::SYS_RAWIO, &[libc::SYS_ioperm, libc::SYS_iopl]),
    #[cfg(target_arch = "x86_64")]
    (
        CapabilitySet::empty(),
        &[libc::SYS_sysfs, libc::SYS_uselib, libc::SYS_ustat],
    ),
];

const ALLOW: sock_filter = instruction(RETURN, libc::SECCOMP_RET_ALLOW, 0);
const REFUSE: sock_filter = instruction(RETURN, libc::SECCOMP_RET_ERRNO | libc::EPERM.cast_unsigned(), 0);
const UNKNOWN: sock_filter = instruction(RETURN, libc::SECCOMP_RET_ERRNO | libc::ENOSYS.cast_unsigned(), 0);

/// The program for a process with these capabilities.
pub(crate) fn filter(capabilities: CapabilitySet) -> Vec<sock_filter> {
    let mut program = vec![
        instruction(LOAD, ARCHITECTURE_AT, 0),
        sock_filter {
            jt: 1,
            ..instruction(IF_EQUAL, ARCHITECTURE, 0)
        },
        UNKNOWN,
        instruction(LOAD, NUMBER_AT, 0),
        instruction(IF_GREATER, KNOWN_MAX, 1),
        UNKNOWN,
    ];
    let mut on_call = |number: c_long, then: &[sock_filter]| {
        let number = u32::try_from(number).expect("system calls have small numbers");
        program.push(instruction(
            IF_EQUAL,
            number,
            u8::try_from(then.len()).expect("the blocks are short"),
        ));
        program.extend(then);
    };
    let refused = RESTRICTED
        .iter()
        .filter(|(needed, _)| !needed.intersects(capabilities));
    for number in refused.flat_map(|(_, numbers)| *numbers) {
        on_call(*number, &[REFUSE]);
    }
    on_call(
        libc::SYS_socket,
        &by_argument(IF_EQUAL, &[libc::AF_ALG, libc::AF_VSOCK], REFUSE, ALLOW),
    );
    on_call(
        libc::SYS_personality,
        &by_argument(IF_EQUAL, &PERSONALITIES, ALLOW, REFUSE),
    );
    if !capabilities.contains(CapabilitySet::SYS_ADMIN) {
        on_call(
            libc::SYS_clone,
            &by_argument(IF_ANY_BIT, &[NEW_NAMESPACES], REFUSE, ALLOW),
        );
        // Its flags are in memory, which a filter cannot read.
        on_call(libc::SYS_clone3, &[UNKNOWN]);
    }
    program.push(ALLOW);
    program
}

/// Answers `then` if the first argument passes `test` with one of the values.
fn by_argument(test: u16, values: &[c_int], then: sock_filter, otherwise: sock_filter) -> Vec<sock_filter> {
    let mut block = vec![instruction(LOAD, FIRST_ARGUMENT_AT, 0)];
    block.extend(
        values
            .iter()
            .flat_map(|value| [instruction(test, value.cast_unsigned(), 1), then]),
    );
    block.push(otherwise);
    block
}

/// If it is a test that fails, it skips this many instructions.
const fn instruction(code: u16, value: u32, skipped: u8) -> sock_filter {
    sock_filter {
        code,
        jt: 0,
        jf: skipped,
        k: value,
    }
}

#[cfg(test)]
#[path = "seccomp_tests.rs"]
mod tests;
