//! One machine: what stays over a crash (its disk, its containers, how its clocks are off) and the `Host` that each start
//! of a program on it gets.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bosun_host::{Disk, Entropy, Host, PeerIdentity};
use bosun_host_testing::{Crash, SeededEntropy, SimulatedDisk, TaskWorkers};
use bosun_runtime::volume_uses;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::clock::{Pace, SimulatedClock, Skew};
use super::containers::Containers;
use super::identity::{Identities, Identity};
use super::network::{LostAnswer, SimulatedNetwork};
use super::{DiskDamage, Links, Lives, Trace, Volumes};
use crate::rare_paths::RarePath;
use crate::settings::AGENT_DIRECTORY;

/// The shortest and the longest sync of a disk that is well, in microseconds.
const SYNC_MICROSECONDS: (u64, u64) = (200, 4_000);

/// What the operator of a machine does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Care {
    /// Its program has ended, or is to: it is started again.
    Restart,
    /// Its disk is replaced by an empty one, and the program started on that.
    NewDisk,
    /// Its program dies, and starts again on a damaged disk.
    Damage(DiskDamage),
    /// It loses power for good.
    SwitchOff,
    /// It loses power and boots again, as when its watchdog has expired.
    Reset,
}

/// A machine. Clones are the same.
#[derive(Clone)]
pub(crate) struct Machine {
    pub(crate) name: Arc<str>,
    pub(crate) disk: SimulatedDisk,
    pub(crate) containers: Containers,
    skew: Skew,
    pub(crate) trace: Trace,
    links: Links,
    identity: Identity,
    identities: Identities,
    lost_answer: LostAnswer,
    seed: u64,
    starts: Arc<AtomicU64>,
    /// What each sync takes longer, in microseconds.
    slowness: Arc<AtomicU64>,
    pace: Pace,
    needs: Arc<Mutex<Option<Care>>>,
    /// The disk as it was when it was last copied.
    copy: Arc<Mutex<SimulatedDisk>>,
    /// While this is set, a server that starts waits.
    pub(crate) is_held: Arc<AtomicBool>,
    /// The file with which a server that starts is restored.
    pub(crate) backup: Arc<Mutex<Option<Vec<u8>>>>,
}

impl Machine {
    /// One with an empty disk and a right wall clock.
    pub(super) fn new(
        name: &str,
        seed: u64,
        links: &Links,
        identities: &Identities,
        lives: &Lives,
        volumes: &Volumes,
        trace: &Trace,
    ) -> Self {
        let mut hasher = DefaultHasher::new();
        (seed, name).hash(&mut hasher);
        let seed = hasher.finish();
        let pace = Pace::drawn(SeededEntropy::new(seed ^ 2).next_u64());
        let machine = Self {
            name: name.into(),
            disk: SimulatedDisk::new(),
            containers: Containers::new(name.into(), pace, lives, volumes, trace),
            skew: Skew::default(),
            trace: trace.clone(),
            links: links.clone(),
            identity: Identity::unknown(),
            identities: identities.clone(),
            lost_answer: LostAnswer::default(),
            seed,
            starts: Arc::default(),
            slowness: Arc::default(),
            pace,
            needs: Arc::default(),
            copy: Arc::default(),
            is_held: Arc::default(),
            backup: Arc::default(),
        };
        machine.let_syncs_take_time();
        machine
    }

    fn let_syncs_take_time(&self) {
        let entropy = SeededEntropy::new(self.seed ^ 1);
        let (name, trace, slowness) = (self.name.clone(), self.trace.clone(), self.slowness.clone());
        self.disk.set_sync_times(move || {
            let (least, most) = SYNC_MICROSECONDS;
            let time = least + entropy.next_u64() % (most - least) + slowness.load(Ordering::Relaxed);
            trace.note(&name, "syncs", &time.to_le_bytes());
            Duration::from_micros(time)
        });
    }

    /// The world as a program that starts now sees it.
    pub(crate) fn host(&self) -> Host {
        let start = self.starts.fetch_add(1, Ordering::Relaxed);
        Host {
            clock: Arc::new(SimulatedClock {
                skew: self.skew.clone(),
                pace: self.pace,
                started: Instant::now(),
            }),
            entropy: Arc::new(SeededEntropy::new(self.seed.wrapping_add(start << 8))),
            disk: Arc::new(self.disk.clone()),
            network: Arc::new(SimulatedNetwork {
                machine: Arc::clone(&self.name),
                identity: self.identity.clone(),
                identities: self.identities.clone(),
                links: self.links.clone(),
                lost_answer: self.lost_answer.clone(),
                trace: self.trace.clone(),
            }),
            workers: Arc::new(TaskWorkers),
        }
    }

    /// From now on, the machine proves to be what `identify` says when it connects.
    pub(crate) fn identify_as(&self, identify: impl Fn() -> PeerIdentity + Send + Sync + 'static) {
        self.identity.set(identify);
    }

    /// Loses the next answer to this machine that has this text in it.
    pub(crate) fn lose_answer(&self, text: String) {
        self.lost_answer.set(text);
    }

    /// Puts the wall clock ahead of the truth by so many milliseconds.
    pub(crate) fn set_wall_clock(&self, ahead: i64) {
        self.trace
            .note(&self.name, "sets its wall clock", &ahead.to_le_bytes());
        self.skew.set_milliseconds(ahead);
    }

    /// What was not synced is lost, all or in part; the last write may be torn. What ran is over.
    pub(crate) fn lose_power(&self, now: Duration) {
        let entropy = SeededEntropy::new(self.seed ^ self.starts.load(Ordering::Relaxed) << 32);
        self.disk.crash(Crash::Random(&entropy));
        self.containers.lose_power(now);
    }

    /// Plays the supervisor at its last moment: it releases the volumes that the agent has recorded, or lets the watchdog expire.
    pub(crate) fn check_watchdog(&self, now: Duration) {
        if !self.containers.is_watchdog_due(now) {
            return;
        }
        let uses =
            volume_uses::read(&self.disk, Path::new(AGENT_DIRECTORY)).expect("the agent has written it");
        if uses.iter().flatten().any(|used| used.watchdog_delay.is_some())
            && !self.containers.flush_export(now)
        {
            self.trace.reach(RarePath::WatchdogReset);
            // The call waits while the agent is down, and the watchdog does not.
            self.containers.lose_power(now);
            self.call_for(Care::Reset);
        }
    }

    /// Has everything on the disk gone for good.
    pub(crate) fn replace_disk(&self) {
        let root = Path::new("/");
        self.disk.remove_directory(root).expect("it can be emptied");
        self.disk.crash(Crash::KeepAll);
    }

    /// Takes the copy to which the disk may go back.
    pub(crate) fn copy_disk(&self) {
        *self.copy.lock() = self.disk.fork();
    }

    /// Damages the data of the server, which is down.
    pub(crate) fn damage_disk(&self, damage: DiskDamage) {
        let copy = self.copy.lock();
        damage.apply(&self.disk, &copy, &SeededEntropy::new(self.seed ^ 3));
    }

    /// Whether somebody has still to look after the machine.
    pub(crate) fn has_call(&self) -> bool {
        self.needs.lock().is_some()
    }

    /// Leaves so many bytes free on the disk; `None` for as many as anyone wants.
    pub(crate) fn leave_free(&self, bytes: Option<u64>) {
        self.disk.set_capacity(bytes.map(|free| self.disk.used() + free));
    }

    /// Has somebody look after the machine.
    pub(crate) fn call_for(&self, care: Care) {
        *self.needs.lock() = Some(care);
    }

    /// What somebody has to do here, once.
    pub(crate) fn take_call(&self) -> Option<Care> {
        self.needs.lock().take()
    }

    /// Has each sync take so much longer; 0 for a disk that is well.
    pub(crate) fn slow_down(&self, milliseconds: u64) {
        self.slowness.store(milliseconds * 1_000, Ordering::Relaxed);
    }
}
