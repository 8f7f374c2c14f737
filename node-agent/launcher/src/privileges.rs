//! Takes away what a container may not do: its user, capabilities and system calls.

use rustix::io::Errno;
use rustix::process::{DumpableBehavior, Gid, Uid, set_dumpable_behavior};
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, remove_capability_from_bounding_set, set_capabilities,
    set_keep_capabilities, set_no_new_privs, set_thread_groups, set_thread_res_gid, set_thread_res_uid,
};

use crate::plan::{IdMapping, Identity, Process};
use crate::seccomp;
use crate::step::Step;

/// The capabilities of a container that asks for nothing, as with containerd.
const DEFAULT: [CapabilitySet; 14] = [
    CapabilitySet::AUDIT_WRITE,
    CapabilitySet::CHOWN,
    CapabilitySet::DAC_OVERRIDE,
    CapabilitySet::FOWNER,
    CapabilitySet::FSETID,
    CapabilitySet::KILL,
    CapabilitySet::MKNOD,
    CapabilitySet::NET_BIND_SERVICE,
    CapabilitySet::NET_RAW,
    CapabilitySet::SETFCAP,
    CapabilitySet::SETGID,
    CapabilitySet::SETPCAP,
    CapabilitySet::SETUID,
    CapabilitySet::SYS_CHROOT,
];

/// The bits of the default capabilities with these changes, such as `NET_ADMIN` or `ALL`. A name counts more than `ALL`, and
/// dropping more than adding. Unknown names are ignored, as by runc: they may be those of a newer kernel.
pub fn capability_set(added: &[String], dropped: &[String]) -> u64 {
    let has_all = |names: &[String]| names.iter().any(|name| name.eq_ignore_ascii_case("ALL"));
    let named = |names: &[String]| -> CapabilitySet {
        names
            .iter()
            .filter_map(|name| CapabilitySet::from_name(&name.to_uppercase()))
            .collect()
    };
    let base = match (has_all(added), has_all(dropped)) {
        (_, true) => CapabilitySet::empty(),
        (true, false) => CapabilitySet::all(),
        (false, false) => DEFAULT.into_iter().collect(),
    };
    ((base | named(added)) - named(dropped)).bits()
}

/// Keeps all capabilities, for [`restrict`].
pub(crate) fn change_user(identity: &Identity, ids: &IdMapping) -> Result<(), String> {
    let Identity { uid, gid, groups, .. } = identity;
    let change = || {
        let own = capabilities(None)?;
        set_keep_capabilities(true)?;
        if *ids != IdMapping::Single {
            set_thread_groups(&groups.iter().copied().map(Gid::from_raw).collect::<Vec<_>>())?;
        }
        let (uid, gid) = (Uid::from_raw(*uid), Gid::from_raw(*gid));
        set_thread_res_gid(gid, gid, gid)?;
        set_thread_res_uid(uid, uid, uid)?;
        // The change of user has set it to fs.suid_dumpable.
        set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
        set_capabilities(None, own)
    };
    change().map_err(|error| {
        let cure = if error == Errno::INVAL {
            "; use lower IDs, or enlarge the agent's ranges in /etc/subuid and /etc/subgid"
        } else {
            ""
        };
        format!("cannot become user {uid} with the groups {groups:?}: {error}{cure}")
    })
}

/// A process gets no capability that the node's agent lacks.
pub(crate) fn restrict(process: &Process) -> Result<(), String> {
    let own = capabilities(None).or_cannot("read the capabilities")?;
    let kept = own.permitted & CapabilitySet::from_bits_retain(process.capabilities);
    if process.no_new_privileges {
        set_no_new_privs(true).or_cannot("forbid new privileges")?;
    }
    // While this process has CAP_SYS_ADMIN. Later, it would need no_new_privs, which breaks sudo.
    if process.seccomp {
        bosun_linux::load_seccomp_filter(&seccomp::filter(kept)).or_cannot("filter the system calls")?;
    }
    let all = (0..u64::BITS).map(|bit| CapabilitySet::from_bits_retain(1 << bit));
    for capability in all.filter(|capability| !kept.contains(*capability)) {
        match remove_capability_from_bounding_set(capability) {
            // The kernel has no further ones.
            Err(Errno::INVAL) => break,
            removed => removed.or_cannot("drop capabilities")?,
        }
    }
    // Without inheritable ones, there are no ambient ones either.
    let sets = CapabilitySets {
        effective: kept,
        permitted: kept,
        inheritable: CapabilitySet::empty(),
    };
    set_capabilities(None, sets).or_cannot("drop capabilities")
}
