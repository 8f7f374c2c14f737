//! What containers use of memory and disk.

use bosun_runtime::Runtime;
use tokio::time::timeout;

use super::{Rig, WAIT_TIMEOUT};

/// The memory was counted once for each process.
pub async fn memory_that_forked_processes_share_counts_once(rig: &mut Rig) {
    let script = "text=$(head -c 20000000 /dev/zero | tr '\\0' a); for _ in 1 2 3 4 5 6 7; do (sleep 1000; :) & done; wait";
    rig.start(&rig.shell("p", script)).await;
    rig.started().await;
    let forked = async {
        loop {
            let usages = rig.runtime().usage().await.unwrap_or_default();
            if let Some((_, usage)) = usages.into_iter().find(|(_, usage)| usage.threads == 15) {
                break usage;
            }
        }
    };
    let usage = timeout(WAIT_TIMEOUT, forked).await.unwrap();
    assert!(
        (15_000_000..100_000_000).contains(&usage.memory_bytes),
        "{usage:?}"
    );
}

pub async fn what_a_container_writes_outside_its_volumes_is_measured(rig: &mut Rig) {
    // A host process has only its output.
    let file = if rig.has_images() { ">/file" } else { "" };
    let spec = rig.shell(
        "p",
        &format!("yes $(seq 100) | head -c 8000000 {file}; sleep 1000"),
    );
    rig.start(&spec).await;
    rig.started().await;
    let measured = async {
        while rig.runtime().disk_usage(&spec.id).await.unwrap_or_default().bytes < 8_000_000 {
            // Slows the loop down: containerd measures only once a second.
            rig.exec(&spec.id, &["sleep", "0.3"]).await.unwrap();
        }
    };
    timeout(WAIT_TIMEOUT, measured).await.unwrap();
}
