//! Runs the filter in an interpreter. No call reaches the kernel, so each refusal is the filter's own, and a broken filter does no
//! harm. The tests of the runtime show that containers get the filter.

use std::collections::BTreeMap;

use libc::{BPF_ABS, BPF_JEQ, BPF_JGT, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, c_long, sock_filter};
use rustix::thread::CapabilitySet;

use super::filter;

/// Each line has a call, its numbers on x86-64 and on Arm, and the capabilities of which any one allows the call. Sources:
/// containerd's default profile and the kernel's unistd.h. The list omits calls that Linux does not implement, such as nfsservctl.
const RESTRICTED: &str = "
    acct                     163   89  SYS_PACCT
    add_key                  248  217
    bpf                      321  280  SYS_ADMIN BPF
    chroot                   161   51  SYS_CHROOT
    clock_settime            227  112  SYS_TIME
    delete_module            176  106  SYS_MODULE
    fanotify_init            300  262  SYS_ADMIN
    finit_module             313  273  SYS_MODULE
    fsconfig                 431  431  SYS_ADMIN
    fsmount                  432  432  SYS_ADMIN
    fsopen                   430  430  SYS_ADMIN
    fspick                   433  433  SYS_ADMIN
    get_mempolicy            239  236  SYS_NICE
    init_module              175  105  SYS_MODULE
    io_uring_enter           426  426
    io_uring_register        427  427
    io_uring_setup           425  425
    ioperm                   173    -  SYS_RAWIO
    iopl                     172    -  SYS_RAWIO
    kcmp                     312  272  SYS_PTRACE
    kexec_file_load          320  294
    kexec_load               246  104
    keyctl                   250  219
    lookup_dcookie           212   18  SYS_ADMIN
    mbind                    237  235  SYS_NICE
    migrate_pages            256  238
    mount                    165   40  SYS_ADMIN
    mount_setattr            442  442  SYS_ADMIN
    move_mount               429  429  SYS_ADMIN
    move_pages               279  239
    open_by_handle_at        304  265  DAC_READ_SEARCH
    open_tree                428  428  SYS_ADMIN
    perf_event_open          298  241  SYS_ADMIN PERFMON
    pidfd_getfd              438  438  SYS_PTRACE
    pivot_root               155   41
    process_madvise          440  440  SYS_PTRACE
    quotactl                 179   60  SYS_ADMIN
    quotactl_fd              443  443  SYS_ADMIN
    reboot                   169  142  SYS_BOOT
    request_key              249  218
    set_mempolicy            238  237  SYS_NICE
    set_mempolicy_home_node  450  450  SYS_NICE
    setdomainname            171  162  SYS_ADMIN
    sethostname              170  161  SYS_ADMIN
    setns                    308  268  SYS_ADMIN
    settimeofday             164  170  SYS_TIME
    swapoff                  168  225
    swapon                   167  224
    sysfs                    139    -
    syslog                   103  116  SYS_ADMIN SYSLOG
    umount2                  166   39  SYS_ADMIN
    unshare                  272   97  SYS_ADMIN
    uselib                   134    -
    userfaultfd              323  282
    ustat                    136    -
    vhangup                  153   58  SYS_TTY_CONFIG
";

/// Source: linux/audit.h.
const X86_64: u32 = 0xc000_003e;
const I386: u32 = 0x4000_0003;
const AARCH64: u32 = 0xc000_00b7;
const ARM: u32 = 0x4000_0028;
const NATIVE: u32 = if cfg!(target_arch = "aarch64") {
    AARCH64
} else {
    X86_64
};
/// The number of the last call of Linux 6.7.
const NUMBER_MAX: c_long = 456;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Verdict {
    Allow,
    Errno(i32),
}

const REFUSED: Verdict = Verdict::Errno(libc::EPERM);
const UNKNOWN: Verdict = Verdict::Errno(libc::ENOSYS);

/// Interprets classic BPF for a call with this first argument. Source: seccomp(2).
fn run(program: &[sock_filter], architecture: u32, number: c_long, argument: u64) -> Verdict {
    let mut seccomp_data = [0_u8; 64];
    seccomp_data[..4].copy_from_slice(&u32::try_from(number).unwrap().to_ne_bytes());
    seccomp_data[4..8].copy_from_slice(&architecture.to_ne_bytes());
    seccomp_data[16..24].copy_from_slice(&argument.to_ne_bytes());
    let mut accumulator = 0;
    let mut next = 0;
    loop {
        let instruction = &program[next];
        next += 1;
        let holds = match u32::from(instruction.code) {
            BPF_RET => return verdict(instruction.k),
            code if code == BPF_LD | BPF_ABS => {
                let offset = usize::try_from(instruction.k).unwrap();
                accumulator = u32::from_ne_bytes(seccomp_data[offset..offset + 4].try_into().unwrap());
                continue;
            }
            code if code == BPF_JMP | BPF_JEQ => accumulator == instruction.k,
            code if code == BPF_JMP | BPF_JGT => accumulator > instruction.k,
            code if code == BPF_JMP | BPF_JSET => accumulator & instruction.k != 0,
            code => panic!("the interpreter lacks the instruction {code:#x}"),
        };
        next += usize::from(if holds { instruction.jt } else { instruction.jf });
    }
}

fn verdict(returned: u32) -> Verdict {
    match returned & !libc::SECCOMP_RET_DATA {
        libc::SECCOMP_RET_ALLOW => Verdict::Allow,
        libc::SECCOMP_RET_ERRNO => Verdict::Errno((returned & libc::SECCOMP_RET_DATA).cast_signed()),
        action => panic!("unexpected action {action:#x}"),
    }
}

/// The lines of [`RESTRICTED`] for this architecture, by number.
fn restricted_calls() -> BTreeMap<c_long, (&'static str, CapabilitySet)> {
    let column = if cfg!(target_arch = "aarch64") { 2 } else { 1 };
    let mut calls = BTreeMap::new();
    for line in RESTRICTED.trim().lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let allowing = words[3..]
            .iter()
            .map(|name| CapabilitySet::from_name(name).unwrap());
        if words[column] != "-" {
            calls.insert(words[column].parse().unwrap(), (words[0], allowing.collect()));
        }
    }
    calls
}

/// No capability, all of them, each one alone, and all but each one.
fn capability_sets() -> Vec<CapabilitySet> {
    let all = CapabilitySet::all();
    let small = all.iter().chain([CapabilitySet::empty()]);
    small.flat_map(|set| [set, all.difference(set)]).collect()
}

#[track_caller]
fn check(capabilities: CapabilitySet, number: c_long, argument: u64, expected: Verdict) {
    let found = run(&filter(capabilities), NATIVE, number, argument);
    assert_eq!(found, expected, "call {number}({argument:#x}), {capabilities:?}");
}

#[test]
fn each_restricted_call_needs_one_of_its_capabilities() {
    let calls = restricted_calls();
    for capabilities in capability_sets() {
        let program = filter(capabilities);
        for (number, (name, allowing)) in &calls {
            let expected = if capabilities.intersects(*allowing) {
                Verdict::Allow
            } else {
                REFUSED
            };
            assert_eq!(
                run(&program, NATIVE, *number, 0),
                expected,
                "{name}, {capabilities:?}"
            );
        }
    }
}

#[test]
fn all_other_calls_are_allowed() {
    let calls = restricted_calls();
    for number in (0..=NUMBER_MAX).filter(|number| !calls.contains_key(number) && *number != libc::SYS_clone3)
    {
        check(CapabilitySet::empty(), number, 0, Verdict::Allow);
        check(CapabilitySet::all(), number, 0, Verdict::Allow);
    }
}

#[test]
fn newer_calls_and_those_of_other_architectures_are_unknown() {
    const X32_BIT: c_long = 0x4000_0000;
    for capabilities in [CapabilitySet::empty(), CapabilitySet::all()] {
        let program = filter(capabilities);
        for number in 0..=NUMBER_MAX {
            check(capabilities, NUMBER_MAX + 1 + number, 0, UNKNOWN);
            check(capabilities, X32_BIT | number, 0, UNKNOWN);
            for architecture in [I386, ARM] {
                assert_eq!(run(&program, architecture, number, 0), UNKNOWN, "call {number}");
            }
        }
    }
}

#[test]
fn no_capability_allows_crypto_sockets_or_vsock() {
    const AF_ALG: u64 = 38;
    const AF_VSOCK: u64 = 40;
    for capabilities in [CapabilitySet::empty(), CapabilitySet::all()] {
        for family in 0..64 {
            let expected = match family {
                AF_ALG | AF_VSOCK => REFUSED,
                _ => Verdict::Allow,
            };
            check(capabilities, libc::SYS_socket, family, expected);
            // The kernel ignores the upper half of an int argument.
            check(capabilities, libc::SYS_socket, family | (1 << 32), expected);
        }
    }
}

#[test]
fn a_personality_may_only_be_read_or_change_uname() {
    const PER_LINUX32: u64 = 8;
    const UNAME26: u64 = 0x2_0000;
    const QUERY: u64 = 0xffff_ffff;
    let allowed = [0, PER_LINUX32, UNAME26, PER_LINUX32 | UNAME26, QUERY];
    for capabilities in [CapabilitySet::empty(), CapabilitySet::all()] {
        for persona in allowed {
            check(capabilities, libc::SYS_personality, persona, Verdict::Allow);
            let neighbours = (0..32).map(|bit| persona ^ (1_u64 << bit));
            for other in neighbours.filter(|other| !allowed.contains(other)) {
                check(capabilities, libc::SYS_personality, other, REFUSED);
            }
        }
    }
}

#[test]
fn only_sys_admin_may_clone_into_new_namespaces() {
    /// CLONE_NEWNS, and CLONE_NEWCGROUP to CLONE_NEWNET. Source: linux/sched.h.
    const NAMESPACE_BITS: [u32; 7] = [17, 25, 26, 27, 28, 29, 30];
    const SIGCHLD: u64 = 17;
    for capabilities in capability_sets() {
        let is_admin = capabilities.contains(CapabilitySet::SYS_ADMIN);
        for bit in 0..32 {
            let expected = if is_admin || !NAMESPACE_BITS.contains(&bit) {
                Verdict::Allow
            } else {
                REFUSED
            };
            check(capabilities, libc::SYS_clone, SIGCHLD | (1_u64 << bit), expected);
        }
        // Only ENOSYS makes a C library fall back to clone(2).
        let expected = if is_admin { Verdict::Allow } else { UNKNOWN };
        check(capabilities, libc::SYS_clone3, 0, expected);
    }
}
