//! The `oom_score_adj` of Bosun's own processes. When memory runs out, the kernel kills the process with the highest sum of this
//! value and its thousandths of all memory (proc(5)). Children inherit the value, and lowering it needs `CAP_SYS_RESOURCE`.

use std::path::Path;
use std::sync::OnceLock;

use bosun_host::Disk;

use super::cgroups::write;
use super::proc::read_proc;

const OWN_FILE: &str = "/proc/self/oom_score_adj";
/// Below the value of every pod. Source: the kubelet's own value.
const PROTECTED: i32 = -999;

/// Makes the kernel kill this process, and the supervisor that it starts, only after all pods, if it has the privilege.
pub fn protect_this_process(disk: &dyn Disk) {
    if let Err(error) = write(disk, Path::new(OWN_FILE), &PROTECTED.to_string()) {
        tracing::info!(
            %error,
            "cannot lower the OOM score without CAP_SYS_RESOURCE; the kernel may kill this process before a Guaranteed pod"
        );
    }
}

/// The value for a container that should have `wanted`. It is not below the value of this process, which has to outlive the
/// container. Besides, a machine that has refused this process a lower value would make runc fail.
pub(crate) fn for_container(disk: &dyn Disk, wanted: i32) -> i32 {
    static OWN: OnceLock<i32> = OnceLock::new();
    let own = OWN.get_or_init(|| {
        let text = read_proc(disk, OWN_FILE).unwrap_or_default();
        text.trim().parse().unwrap_or(0)
    });
    wanted.max(*own)
}
