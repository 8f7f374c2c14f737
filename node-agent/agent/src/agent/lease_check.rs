//! Stops fenced pods when the lease expires, and lets them start or go on under a new one. The runtime pauses pods, and enforces
//! their delays.

use std::collections::BTreeSet;
use std::mem::replace;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_host::{Host, WallTime};
use bosun_proto::core_v1::Pod;
use bosun_proto::node_loss::{OnNodeLoss, delay, is_fenced};
use bosun_runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{Agent, IDLE};
use crate::pod::lifecycle;
use crate::session::lease::{FencingAction, SharedLease};

/// The lease of the agent. Each change is passed on to the runtime. One of these tasks notices when the machine was suspended.
pub(super) fn shared_lease<R: Runtime>(
    tasks: &mut JoinSet<()>,
    host: &Host,
    runtime: &Arc<R>,
) -> Arc<SharedLease> {
    let runtime = Arc::clone(runtime);
    let lease = Arc::new(SharedLease::new(Arc::clone(&host.clock), move |until| {
        runtime.extend_lease(until);
    }));
    bosun_host::spawn_in(tasks, Arc::clone(&lease).notice_suspensions());
    lease
}

impl<R: Runtime> Agent<R> {
    /// When to check the lease again.
    pub(super) fn until_lease_check(&self) -> Duration {
        let lease = *self.lease.borrow();
        lease.map_or(IDLE, |lease| {
            let left = lease
                .expires_at()
                .saturating_duration_since(self.host.clock.boot_instant());
            if left.is_zero() && !self.fencing.was_valid() {
                // It has expired, and that was handled. A new lease is noticed at once.
                IDLE
            } else {
                left
            }
        })
    }

    /// Stops the fenced pods if the lease has expired. Lets them start again once the agent has a new lease and all
    /// assignments of its session. Returns the pods to advance.
    pub(super) fn check_lease(&mut self, now: WallTime) -> BTreeSet<Arc<str>> {
        let lease = *self.lease.borrow_and_update();
        let FencingAction { stop, may_start } = self.fencing.update(lease, self.host.clock.boot_instant());
        let has_fenced = self
            .pods
            .records
            .values()
            .any(|record| OnNodeLoss::of(&record.pod).needs_lease());
        let is_needed = has_fenced || self.pods.has_recovered() || self.held_volumes.needs_lease();
        self.is_lease_needed
            .send_if_modified(|flag| replace(flag, is_needed) != is_needed);
        let mut to_advance = BTreeSet::new();
        if !stop && !may_start {
            return to_advance;
        }
        for (uid, record) in &mut self.pods.records {
            let on_node_loss = OnNodeLoss::of(&record.pod);
            if on_node_loss.needs_lease() {
                if stop
                    && on_node_loss == OnNodeLoss::Stop
                    && delay(&record.pod).is_zero()
                    && record.has_begun()
                {
                    lifecycle::fence(record, now);
                }
                to_advance.insert(Arc::clone(uid));
            }
        }
        if stop {
            self.fencing_counts.expired_leases.fetch_add(1, Ordering::Relaxed);
            let pods = to_advance.len();
            tracing::warn!(
                pods,
                "no contact with the control plane for too long; pausing or stopping fenced pods"
            );
        }
        to_advance
    }

    /// Until when paused pods may be resumed, by the clock of timers. `None` if they may not.
    pub(super) fn resume_until(&self) -> Option<Instant> {
        let lease = self
            .lease
            .borrow()
            .filter(|lease| self.fencing.may_resume(*lease))?;
        // Read first, so that a pause of this process between the two readings makes the result earlier.
        let now = self.host.clock.instant();
        let left = lease
            .expires_at()
            .saturating_duration_since(self.host.clock.boot_instant());
        (!left.is_zero()).then(|| now + left)
    }

    /// Whether none of the pod's containers may start now.
    pub(super) fn holds(&self, pod: &Pod) -> bool {
        let lacks_lease = OnNodeLoss::of(pod).needs_lease() && !self.fencing.may_start();
        lacks_lease
            || self.stops_pods()
            || self.is_held_by_clone(pod)
            || (self.node.holds_fenced && is_fenced(pod))
    }

    /// Without a lease, servers are asked whether the paused pods were replaced.
    pub(super) fn publish_paused_pods(&self) {
        if !self.fencing.was_valid() {
            let paused = self.pods.paused();
            self.paused_pods
                .send_if_modified(|known| replace(known, paused) != *known);
        }
    }
}
