//! Stops fenced pods when the lease expires, and lets them start again under a new one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_host::{Host, WallTime};
use bosun_proto::node_loss::is_fenced;

use super::{Agent, IDLE};
use crate::lease::{FencingAction, SharedLease};
use crate::pod::lifecycle;
use crate::runtime::Runtime;

/// How often to check the lease while fenced pods need it. Timers pause while the machine is suspended; leases do not.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The lease of the agent. Each change is passed on to the runtime.
pub(super) fn shared_lease<R: Runtime>(host: &Host, runtime: &Arc<R>) -> Arc<SharedLease> {
    let runtime = Arc::clone(runtime);
    Arc::new(SharedLease::new(Arc::clone(&host.clock), move |until| {
        runtime.extend_lease(until);
    }))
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
            } else if self.is_lease_needed.load(Ordering::Relaxed) {
                left.min(LEASE_CHECK_INTERVAL)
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
        let has_fenced = self.pods.records.values().any(|record| is_fenced(&record.pod));
        let is_needed = has_fenced || self.pods.has_recovered();
        self.is_lease_needed.store(is_needed, Ordering::Relaxed);
        let mut to_advance = BTreeSet::new();
        if !stop && !may_start {
            return to_advance;
        }
        for (uid, record) in &mut self.pods.records {
            if is_fenced(&record.pod) {
                if stop && record.has_begun() {
                    lifecycle::fence(record, now);
                }
                to_advance.insert(Arc::clone(uid));
            }
        }
        if stop {
            let pods = to_advance.len();
            tracing::warn!(
                pods,
                "no contact with the control plane for too long; stopping fenced pods"
            );
        }
        to_advance
    }
}
