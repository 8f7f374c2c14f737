//! The real machine behind the traits: the one module in which the banned calls are allowed.
#![expect(
    clippy::disallowed_methods,
    reason = "this module is the edge that the bans point to"
)]

mod accepted_socket;
mod disk;
#[cfg(target_os = "linux")]
mod local_socket;
mod network;
mod pod_source;
mod socket_owner;
mod workers;

use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

pub(crate) use disk::SystemDisk;
pub(crate) use network::{SystemNetwork, reset_on_close};
#[cfg(target_os = "linux")]
pub use socket_owner::containers::{ContainersOnLoopback, mark_as_container};
pub(crate) use workers::SystemWorkers;

use crate::clock::BOOT_CLOCK;
use crate::{Clock, Entropy, WallTime};

/// Lets this process, and those that it starts from now on, open as many files and sockets as it may at all.
fn raise_open_files_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    // Up to the maximum everybody may; and without it things go on, with fewer.
    setrlimit(Resource::Nofile, raised).unwrap_or_default();
}

/// The machine's clocks.
pub(crate) struct SystemClock;

impl Clock for SystemClock {
    fn wall(&self) -> WallTime {
        WallTime::from(std::time::SystemTime::now())
    }

    fn boot_instant(&self) -> Instant {
        let reading = |clock| Duration::try_from(clock_gettime(clock)).unwrap_or_default();
        let suspended = reading(BOOT_CLOCK).saturating_sub(reading(ClockId::Monotonic));
        self.instant() + suspended
    }
}

/// The kernel's random bytes.
pub(crate) struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn fill(&self, bytes: &mut [u8]) {
        getrandom::fill(bytes).expect("the kernel hands out random bytes once it has booted");
    }
}
