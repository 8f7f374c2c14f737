//! What system tests need of the machine. Each function panics if the machine lacks it, and says what to do.

use std::path::Path;
use std::sync::LazyLock;

use bosun_host::Host;
use bosun_runtime::inspection::can_enforce_limits;
use bosun_runtime::linux::namespaces::{enter_new, on_own_thread};
use bosun_runtime::linux::user::may_change_user;
use rustix::thread::UnshareFlags;

/// The test starts processes as other users.
pub fn require_root() {
    assert!(
        rustix::process::getuid().is_root() && may_change_user(),
        "this test starts processes as other users; run it as root"
    );
}

/// The test mounts file systems, and creates mount and PID namespaces.
pub fn require_namespaces() {
    require_root();
    let entered = on_own_thread(&Host::system(), || {
        enter_new(UnshareFlags::NEWNS | UnshareFlags::NEWPID)
    });
    entered.expect("this test creates mount and PID namespaces; run it as root with CAP_SYS_ADMIN");
}

/// The test limits the CPU time, the memory or the processes of containers.
pub fn require_control_groups() {
    static CAN_LIMIT: LazyLock<bool> =
        LazyLock::new(|| can_enforce_limits(&Host::system(), &format!("test-{}", std::process::id())));
    assert!(
        *CAN_LIMIT,
        "this test needs the controllers cpu, memory and pids; run it as root, with a writable /sys/fs/cgroup"
    );
}

/// The test pauses processes with version 1 of control groups.
pub fn require_freezer_v1() {
    let freezer = Path::new("/sys/fs/cgroup/freezer");
    assert!(
        Host::system().disk.list(freezer).is_ok(),
        "this test needs /sys/fs/cgroup/freezer; boot with systemd.unified_cgroup_hierarchy=0, or pass `--skip process_with_cgroup_v1`"
    );
}
