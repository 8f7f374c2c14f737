//! Slow disks on all servers, servers that are far from each other, and a clock that is wrong by hours.

use std::time::Duration;

use bosun_host::Entropy;
use bosun_host_testing::SeededEntropy;

use super::{Fault, Plan, Planned};
use crate::settings::{SAFETY, SETTLED};

/// What makes all servers slow from [`SETTLED`] on.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Slowness {
    /// Each sync takes so many milliseconds.
    Disks(u64),
    /// A round trip between two servers takes so many milliseconds.
    Distance(u64),
}

impl Plan {
    /// The servers are slow, and the first one, which has formed the cluster and leads it, loses power. Nothing else goes wrong.
    pub(crate) fn slow_failover(slowness: Slowness, servers: &[String]) -> Self {
        let mut plan = Self {
            is_only_slow: true,
            ..Self::default()
        };
        plan.slow_down(slowness, servers);
        plan.faults.push(Planned {
            from: SETTLED + Duration::from_millis(300),
            to: SAFETY,
            fault: Fault::PowerCut(servers[0].clone()),
        });
        plan
    }

    /// Adds those of these faults that belong to a seed. Some seeds get a [`Self::slow_failover`] instead of their other faults.
    pub(super) fn with_timing_faults(mut self, seed: u64, servers: &[String]) -> Self {
        let entropy = SeededEntropy::new(seed ^ 0x510e);
        let below = |limit: u64| entropy.next_u64() % limit;
        if let Some(jump) = self.jump.as_mut().filter(|_| below(2) == 0) {
            jump.hours = 1 + below(23);
        }
        let slowness = if below(2) == 0 {
            Slowness::Disks(100 + below(901))
        } else {
            Slowness::Distance(50 + below(151))
        };
        match below(12) {
            0 => return Self::slow_failover(slowness, servers),
            1 | 2 => self.slow_down(slowness, servers),
            _ => {}
        }
        self
    }

    fn slow_down(&mut self, slowness: Slowness, servers: &[String]) {
        // Their end would end these faults, too.
        self.faults
            .retain(|planned| !matches!(planned.fault, Fault::Slow(..) | Fault::SlowDisk(..)));
        for (place, server) in servers.iter().enumerate() {
            let fault = match slowness {
                Slowness::Disks(milliseconds) => Fault::SlowDisk(server.clone(), milliseconds),
                Slowness::Distance(milliseconds) => {
                    let next = &servers[(place + 1) % servers.len()];
                    Fault::Far(server.clone(), next.clone(), milliseconds / 2)
                }
            };
            let (from, to) = (SETTLED, SAFETY);
            self.faults.insert(0, Planned { from, to, fault });
        }
    }
}
