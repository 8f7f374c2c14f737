//! The simulated world: machines with clocks, disks, containers and entropy of their own, joined by the simulator's
//! network, and a trace of all that happened. Owns what production code sees as its `Host`; what runs on the machines is
//! not known here.

mod clock;
mod containers;
mod disk_damage;
mod export;
mod identity;
mod links;
mod lives;
mod machine;
mod network;
mod script;
mod trace;
mod volumes;

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_host::WallTime;

pub(crate) use disk_damage::DiskDamage;
use export::Export;
use identity::Identities;
pub(crate) use identity::key_of;
pub(crate) use links::{Impairment, Links};
pub(crate) use lives::{DEVICE_RESOURCE, DEVICES_REQUESTED, JOB, Life, Lives, MEMBER, PAYMENT, STEP};
pub(crate) use machine::{Care, Machine};
pub(crate) use trace::Trace;
pub(crate) use volumes::{VolumeData, Volumes};

/// What each running container uses.
pub(crate) const MEMORY_BYTES: u64 = 4 << 20;
/// Where containers mount the clone of a volume.
pub(crate) const CLONE_PATH: &str = "/clone";

/// The simulated time since the beginning, the same on all machines. Outside of a machine it stands still at zero.
pub(crate) fn elapsed() -> Duration {
    turmoil::sim_elapsed().unwrap_or_default()
}

/// What a wall clock that is right shows at the beginning.
pub(crate) fn epoch() -> WallTime {
    WallTime::UNIX_EPOCH + Duration::from_hours(500_000)
}

/// All machines and what they share.
pub(crate) struct World {
    pub(crate) machines: BTreeMap<String, Machine>,
    pub(crate) links: Links,
    pub(crate) lives: Lives,
    pub(crate) volumes: Volumes,
    pub(crate) trace: Trace,
}

impl World {
    /// Machines of these names, all well.
    pub(crate) fn new(seed: u64, names: impl IntoIterator<Item = String>, trace: Trace) -> Self {
        let links = Links::new(seed, &trace);
        let lives = Lives::default();
        let volumes = Volumes::new(Export::new(&links, &lives));
        let identities = Identities::default();
        let machine = |name: String| {
            let machine = Machine::new(&name, seed, &links, &identities, &lives, &volumes, &trace);
            (name, machine)
        };
        Self {
            machines: names.into_iter().map(machine).collect(),
            links: links.clone(),
            lives: lives.clone(),
            volumes: volumes.clone(),
            trace: trace.clone(),
        }
    }

    pub(crate) fn machine(&self, name: &str) -> &Machine {
        &self.machines[name]
    }
}
