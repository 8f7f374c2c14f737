//! All CSI volumes of a node. Their state changes only in calls from the agent's main loop, so the agent never starts a container on a
//! volume that is being unmounted. Each step runs in a task of its own.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bosun_host::{DiskLock, Host};
use bosun_proto::node::{CsiDrivers, VolumeExpansion};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::journal::{self, VolumeId};
use crate::kubelet_directory::{KubeletDirectory, REGISTRY, record_path};
use crate::operation::{Operation, UnmountSubPaths};
use crate::pod_volume::PodVolume;
use crate::registry::{Drivers, watch_registry};
use crate::volume::{MountState, Need, Step, Volume};

/// The file in the agent's data directory with the kubelet directory that the agent has opened last.
const LAST_DIRECTORY: &str = "kubelet-dir";

/// Mounts the volumes that pods ask for, and unmounts those that no pod needs.
pub struct Mounter {
    host: Host,
    config: Config,
    directory: KubeletDirectory,
    /// Present once the directory is open.
    lock: Option<Box<dyn DiskLock>>,
    /// `None` from then until the drivers have had time to register.
    drivers: watch::Receiver<Option<Drivers>>,
    registry_task: JoinSet<()>,
    volumes: BTreeMap<VolumeId, Volume>,
    operations: JoinSet<(VolumeId, Result<(), String>)>,
    /// [`Operation::is_cancelled`] of each running operation.
    cancellations: BTreeMap<VolumeId, Arc<AtomicBool>>,
    /// When the first back-off ends.
    retry_at: Option<Instant>,
}

/// The settings of a [`Mounter`].
pub struct Config {
    /// The directory that the agent shares with drivers, as an absolute path.
    pub kubelet_directory: PathBuf,
    /// The agent's data directory.
    pub data_directory: PathBuf,
    /// The kernel's boot id; empty if it is unknown.
    pub boot_id: String,
    /// Unmounts the `subPath`s of the pod with this uid. They would keep a file system alive after its driver has unmounted it.
    pub unmount_sub_paths: UnmountSubPaths,
}

/// Why the agent has to ask the mounter again.
#[derive(Debug)]
pub enum Change {
    /// A driver has come or gone.
    Drivers,
    /// A step has ended, or is due.
    Progress,
    /// A volume has grown, or has failed to. The servers wait for this report.
    Expanded(VolumeExpansion),
}

impl Mounter {
    /// Takes over the volumes of the previous agent. Fails if that is impossible, because they would count as unmounted.
    pub fn recover(host: Host, mut config: Config) -> io::Result<Self> {
        config.data_directory = fs::canonicalize(&config.data_directory)?;
        let mut mounter = Self {
            host,
            directory: KubeletDirectory(config.kubelet_directory.clone()),
            config,
            lock: None,
            drivers: watch::channel(Some(Drivers::new())).1,
            registry_task: JoinSet::new(),
            volumes: BTreeMap::new(),
            operations: JoinSet::new(),
            cancellations: BTreeMap::new(),
            retry_at: None,
        };
        let last = fs::read_to_string(mounter.config.data_directory.join(LAST_DIRECTORY)).ok();
        let mut has_volumes = false;
        if let Some(last) = last {
            let journal = KubeletDirectory(PathBuf::from(&last)).journal();
            has_volumes = !journal::load(&*mounter.host.disk, &journal)?.is_empty();
            if has_volumes && Path::new(&last) != mounter.directory() {
                return Err(io::Error::other(format!(
                    "CSI volumes may still be mounted in {last}; start the agent with that directory, and drain the node before you change it"
                )));
            }
        }
        if has_volumes || mounter.directory.owner().as_ref() == Some(&mounter.config.data_directory) {
            mounter.take_directory()?;
        }
        Ok(mounter)
    }

    /// The directory that the agent shares with drivers.
    pub fn directory(&self) -> &Path {
        &self.directory.0
    }

    /// Prepares the directory for drivers, unless that is done. Until then the mounter leaves no trace on the machine, and costs nothing.
    /// The error is for users.
    pub fn open(&mut self) -> Result<(), String> {
        if self.lock.is_some() {
            return Ok(());
        }
        self.take_directory().map_err(|error| {
            let way_out = if error.kind() == io::ErrorKind::PermissionDenied {
                "run the agent as root, with CAP_SYS_ADMIN"
            } else {
                "give `bosun agent` another --kubelet-dir, and the driver's chart the same one"
            };
            format!(
                "CSI drivers cannot use {}: {error}; {way_out}",
                self.directory().display()
            )
        })
    }

    fn take_directory(&mut self) -> io::Result<()> {
        let disk = &*self.host.disk;
        let lock = self.directory.claim(disk, &self.config.data_directory)?;
        self.directory.share()?;
        self.directory.set_owner(disk, &self.config.data_directory)?;
        record_path(
            disk,
            &self.config.data_directory.join(LAST_DIRECTORY),
            self.directory(),
        )?;
        for mut entry in journal::load(disk, &self.directory.journal())? {
            let is_same_boot = entry.boot_id == self.config.boot_id;
            entry
                .ready
                .retain(|target| is_same_boot && self.directory.has_volume_at(target));
            self.volumes.insert(entry.id.clone(), Volume::recovered(entry));
        }
        let (list, drivers) = watch::channel(None);
        let watching = watch_registry(self.host.clone(), self.directory().join(REGISTRY), list);
        bosun_host::spawn_in(&mut self.registry_task, watching);
        self.drivers = drivers;
        self.lock = Some(lock);
        Ok(())
    }

    /// The registered drivers; `None` while they are not known yet.
    pub fn drivers(&self) -> Option<CsiDrivers> {
        let drivers = self.drivers.borrow();
        let drivers = drivers
            .as_ref()?
            .values()
            .map(|driver| driver.info.clone())
            .collect();
        Some(CsiDrivers { drivers })
    }

    /// Asks for a volume, or updates the request. The answer holds until the next [`Self::advance`].
    pub fn request(&mut self, wanted: PodVolume) -> MountState {
        if let Err(problem) = self.open() {
            return MountState::Failed(problem);
        }
        let name = &wanted.spec.source.driver;
        let volume = self.volumes.entry(wanted.id()).or_default();
        let mut state = volume.state(&wanted, self.directory.target_path(&wanted.target()));
        let is_missing = self
            .drivers
            .borrow()
            .as_ref()
            .is_some_and(|drivers| !drivers.contains_key(name));
        if is_missing && !matches!(state, MountState::Ready(_)) {
            state = MountState::Failed(format!(
                "CSI driver {name} has not registered on this node; check that its pod runs here, and uses {}",
                self.directory.0.display()
            ));
        }
        volume.wanted.insert(wanted.target(), wanted);
        state
    }

    /// Begins the steps that are due. `need` gets the uid of a pod. Drops the requests of pods without [`Need::Mount`].
    pub fn advance(&mut self, need: impl Fn(&str) -> Need) {
        let now = Instant::now();
        let drivers = self.drivers.borrow();
        self.retry_at = None;
        for (id, volume) in &mut self.volumes {
            volume.update(&need);
            if let (Some(Step::Publish(wanted)), Some(is_cancelled)) =
                (&volume.running, self.cancellations.get(id))
            {
                is_cancelled.store(need(&wanted.pod.uid) == Need::Nothing, Ordering::Relaxed);
            }
            let driver = drivers.as_ref().and_then(|drivers| drivers.get(&id.driver));
            let (Some(driver), Some((step, due_at))) = (driver, volume.next_step(now)) else {
                continue;
            };
            if due_at > now {
                self.retry_at = Some(self.retry_at.map_or(due_at, |other| other.min(due_at)));
                continue;
            }
            let operation = Operation {
                host: self.host.clone(),
                directory: self.directory.clone(),
                driver: driver.clone(),
                entry: volume.begin(step.clone(), &self.config.boot_id),
                unmount_sub_paths: Arc::clone(&self.config.unmount_sub_paths),
                is_cancelled: Arc::clone(self.cancellations.entry(id.clone()).or_default()),
            };
            let id = id.clone();
            bosun_host::spawn_in(
                &mut self.operations,
                async move { (id, operation.run(step).await) },
            );
        }
        self.volumes
            .retain(|_, volume| volume.entry.is_some() || !volume.wanted.is_empty());
    }

    /// Waits for the next change, after which [`Self::advance`] is due. Safe to cancel.
    pub async fn changed(&mut self) -> Change {
        let retry_at = self.retry_at;
        tokio::select! {
            Some(Ok((id, result))) = self.operations.join_next() => self.finish(&id, result),
            Ok(()) = self.drivers.changed() => {
                for volume in self.volumes.values_mut() {
                    volume.retry_at(Instant::now());
                }
                Change::Drivers
            }
            () = sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => Change::Progress,
            else => std::future::pending().await,
        }
    }

    fn finish(&mut self, id: &VolumeId, result: Result<(), String>) -> Change {
        self.cancellations.remove(id);
        let volume = self.volumes.get_mut(id);
        let Some(step) = volume.and_then(|volume| volume.finish(&result, Instant::now())) else {
            return Change::Progress;
        };
        if let Err(problem) = &result {
            tracing::warn!(
                driver = id.driver,
                volume = id.handle,
                problem,
                "a step for a CSI volume has failed; retrying"
            );
        }
        let Step::Expand(wanted) = step else {
            return Change::Progress;
        };
        Change::Expanded(VolumeExpansion {
            name: wanted.spec.name.clone(),
            uid: wanted.spec.uid.clone(),
            bytes: wanted.spec.csi.expand_to_bytes,
            error: result.err().unwrap_or_default(),
        })
    }

    /// The names of the PersistentVolumes that are perhaps mounted. Those from before a reboot are not, although their drivers are still
    /// asked to clean up.
    pub fn in_use(&self) -> impl Iterator<Item = &str> {
        let now = &self.config.boot_id;
        let entries = self.volumes.values().filter_map(|volume| volume.entry.as_ref());
        let current =
            entries.filter(move |entry| entry.boot_id == *now || entry.boot_id.is_empty() || now.is_empty());
        current.flat_map(|entry| &entry.names).map(String::as_str)
    }
}
