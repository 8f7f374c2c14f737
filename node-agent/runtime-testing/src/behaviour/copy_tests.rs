//! A volume is copied while its writers are frozen. The freeze always ends, and its end never ends a pause.
#![expect(clippy::disallowed_methods, reason = "reads real files of the machine")]

use std::os::unix::fs::{MetadataExt, chown};
use std::sync::Arc;
use std::time::Duration;

use bosun_runtime::{ContainerSpec, Runtime, StopSignal, VolumeCopy};
use rustix::fs::{XattrFlags, getxattr, setxattr};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::pause_tests::LEASE;
use super::ticks::{Ticks, until};
use super::{Rig, id};

/// A command that has got no answer for this long waits for the thaw, if its container has not ticked meanwhile either.
const STANDSTILL: Duration = Duration::from_millis(50);

impl Rig {
    /// Begins a copy of the ticks into the directory `gate`, and waits for the freeze. The copy waits until the pod `gate` has run.
    async fn copying(
        &self,
        spec: &ContainerSpec,
        ticks: &Ticks,
        gate: &str,
        freeze_limit: Duration,
    ) -> JoinHandle<Result<(), String>> {
        let request = VolumeCopy {
            source: self.supervisor.path().join("ticks"),
            target: self.supervisor.path().join(gate),
            writers: vec![spec.id.clone(), id(gate, 0)],
            freeze_limit,
        };
        let runtime = Arc::clone(self.runtime.as_ref().unwrap());
        let copy = tokio::spawn(async move { runtime.copy_volume(request).await });
        loop {
            assert!(!copy.is_finished(), "{:?}", copy.await);
            let count = ticks.count();
            let mut command = std::pin::pin!(self.exec(&spec.id, &["true"]));
            if timeout(STANDSTILL, &mut command).await.is_ok() {
                continue;
            }
            // A supervisor that answers a later request is not just slow.
            self.exec(&id(gate, 0), &["true"]).await.unwrap_err();
            if timeout(STANDSTILL, command).await.is_err() && ticks.count() == count {
                return copy;
            }
        }
    }
}

pub async fn a_lease_that_ends_during_a_clone_leaves_the_pod_frozen(rig: &mut Rig) {
    let (spec, ticks) = rig.ticking(|_| {}).await;
    let source = rig.supervisor.path().join("ticks/main");
    chown(&source, Some(999), Some(998)).unwrap();
    setxattr(&source, "trusted.colour", b"red", XattrFlags::empty()).unwrap();
    let copy = rig.copying(&spec, &ticks, "first", 5 * LEASE).await;
    rig.clock.go_ahead(LEASE);
    // Not even a new lease lets the clone thaw the container.
    rig.extend_lease();
    rig.paused().await;
    rig.run_another("first").await;
    assert_eq!(copy.await.unwrap(), Ok(()));
    let refusal = rig.exec(&spec.id, &["true"]).await.unwrap_err();
    assert!(refusal.contains("paused"), "{refusal}");
    rig.run_another("later").await;
    let target = rig.supervisor.path().join("first/main");
    let copied = std::fs::metadata(&target).unwrap();
    assert_eq!(
        (copied.len(), copied.uid(), copied.gid()),
        (ticks.count(), 999, 998)
    );
    assert_eq!(getxattr(&target, "trusted.colour", &mut [0_u8; 8]), Ok(3));

    // Nor do the end of the pause and a stop signal end the freeze of a clone.
    let copy = rig.copying(&spec, &ticks, "second", 5 * LEASE).await;
    rig.resume(&spec).await;
    rig.runtime().signal(&spec.id, StopSignal::Terminate);
    rig.run_another("resumed").await;
    ticks.assert_stopped_at(copied.len());
    copy.abort();
    assert_eq!(
        rig.ended().await.exit_code,
        7,
        "it gets SIGTERM when the agent has disconnected"
    );
}

pub async fn a_freeze_ends_at_its_limit_and_with_its_supervisor(rig: &mut Rig) {
    let (spec, ticks) = rig.ticking(|spec| spec.fenced = false).await;
    let copy = rig.copying(&spec, &ticks, "late", LEASE).await;
    let time_passes = until("the freeze ends", || {
        rig.clock.go_ahead(LEASE);
        copy.is_finished()
    });
    time_passes.await;
    let failure = copy.await.unwrap().unwrap_err();
    assert!(failure.contains("within 3600 s"), "{failure}");
    ticks.go_on().await;
    // Other containers end with their supervisor.
    if rig.kind.is_engine() {
        let copy = rig.copying(&spec, &ticks, "orphaned", LEASE).await;
        rig.supervisor.kill();
        assert!(copy.await.unwrap().is_err());
        ticks.go_on().await;
    }
}
