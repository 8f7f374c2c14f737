//! Connects the main loop with the [`Mounter`] of CSI volumes: says which pods need their volumes, reports drivers and expansions, and
//! keeps drivers running during a shutdown.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bosun_csi::{Change, MountState, Mounter, Need};
use bosun_host::{Host, WallTime};
use bosun_runtime::{Runtime, unmount_sub_paths};
use chrono::TimeDelta;
use tokio::time::{Instant, sleep_until};

use super::Agent;
use crate::config::Config;
use crate::error::AgentError;
use crate::pod::csi_volumes::{driver_volumes, requests, serves_volumes};
use crate::shutdown::ShutdownMode;

/// How often drivers are reported again. Servers ignore them during an upgrade, and a CSINode can be deleted.
const REPORT_INTERVAL: Duration = Duration::from_mins(1);
/// How long a shutdown waits for drivers after the last pod with a CSI volume has stopped.
const SHUTDOWN_UNMOUNT_MAX: Duration = Duration::from_secs(30);
/// The pause before a pod that has failed to get a volume asks again.
const RETRY_AFTER: TimeDelta = TimeDelta::seconds(10);

/// What the main loop knows of CSI.
#[derive(Default)]
pub(super) struct Csi {
    /// `None` without [`Config::kubelet_directory`].
    mounter: Option<Mounter>,
    /// When the drivers are reported again; `None` without drivers.
    report_at: Option<Instant>,
    /// When the shutdown stops waiting for drivers.
    unmount_by: Option<Instant>,
    has_given_up: bool,
}

impl Csi {
    /// Goes on with the volumes of the previous agent.
    pub(super) fn recover(config: &Config, host: &Host, boot_id: &str) -> Result<Self, AgentError> {
        let Some(directory) = &config.kubelet_directory else {
            return Ok(Self::default());
        };
        let disk = Arc::clone(&host.disk);
        let data_directory = config.data_directory.clone();
        let settings = bosun_csi::Config {
            kubelet_directory: directory.clone(),
            data_directory: data_directory.clone(),
            boot_id: boot_id.to_owned(),
            unmount_sub_paths: Arc::new(move |uid| unmount_sub_paths(&*disk, &data_directory, uid)),
        };
        let mounter = Mounter::recover(host.clone(), settings).map_err(|error| AgentError::Setting {
            field: "--kubelet-dir",
            problem: format!("cannot use {}: {error}", directory.display()),
        })?;
        Ok(Self {
            mounter: Some(mounter),
            ..Self::default()
        })
    }

    /// The names of the PersistentVolumes that are perhaps mounted.
    pub(super) fn in_use(&self) -> impl Iterator<Item = &str> {
        self.mounter.iter().flat_map(Mounter::in_use)
    }

    /// Waits for the next change. Safe to cancel.
    pub(super) async fn changed(&mut self) -> Change {
        let Some(mounter) = &mut self.mounter else {
            return pending().await;
        };
        tokio::select! {
            change = mounter.changed() => change,
            () = reached(self.report_at) => Change::Drivers,
            () = reached(self.unmount_by), if !self.has_given_up => {
                self.has_given_up = true;
                Change::Progress
            }
        }
    }
}

async fn reached(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => pending().await,
    }
}

impl<R: Runtime> Agent<R> {
    /// Asks for the CSI volumes of a pod, and notes their states for its lifecycle. For the pod of a driver, prepares the kubelet directory
    /// instead. After a failure, returns when to ask again.
    pub(super) fn request_csi_volumes(&mut self, uid: &Arc<str>, now: WallTime) -> Option<WallTime> {
        let mounter = self.csi.mounter.as_mut()?;
        let pod = &self.pods.records.get(uid).filter(|record| !record.stopped)?.pod;
        let mut states = BTreeMap::new();
        let of_driver = driver_volumes(pod, mounter.directory());
        if !of_driver.is_empty()
            && let Err(problem) = mounter.open()
        {
            // The driver would replace the sockets of the one that serves the directory's owner.
            states.extend(
                of_driver
                    .into_iter()
                    .map(|name| (name.to_owned(), MountState::Failed(problem.clone()))),
            );
        }
        for (name, wanted) in requests(pod, &self.node) {
            states.insert(name.to_owned(), mounter.request(wanted));
        }
        let has_failed = states
            .values()
            .any(|state| matches!(state, MountState::Failed(_)));
        if states.is_empty() {
            self.node.csi_mounts.remove(uid);
        } else {
            self.node.csi_mounts.insert(Arc::clone(uid), states);
        }
        has_failed.then(|| now + RETRY_AFTER)
    }

    /// Mounts and unmounts as the pods need it now. Unmounting needs neither a session nor a lease.
    pub(super) fn advance_csi_volumes(&mut self) {
        let Some(mut mounter) = self.csi.mounter.take() else {
            return;
        };
        mounter.advance(|uid| match self.pods.records.get(uid) {
            Some(record) if !record.held && !record.stopped => Need::Mount,
            _ if self.may_use_volumes(uid) => Need::Keep,
            _ => Need::Nothing,
        });
        self.csi.mounter = Some(mounter);
        self.node.csi_mounts.retain(|uid, _| self.pods.may_run(uid));
        if self.awaits_unmounts()
            && !self
                .node
                .csi_mounts
                .keys()
                .any(|uid| self.pods.has_live_containers(uid))
        {
            self.csi
                .unmount_by
                .get_or_insert_with(|| Instant::now() + SHUTDOWN_UNMOUNT_MAX);
        }
    }

    /// Returns the pods to advance.
    pub(super) fn handle_csi_change(&mut self, change: Change) -> BTreeSet<Arc<str>> {
        match change {
            Change::Drivers => self.report_csi_drivers(),
            Change::Expanded(expansion) => self.outbox.put_expansion(expansion),
            Change::Progress => {}
        }
        if self.stops_pods() {
            return self.pods.records.keys().cloned().collect();
        }
        let mounts = self.node.csi_mounts.iter();
        let waiting = mounts.filter(|(_, states)| {
            states
                .values()
                .any(|state| !matches!(state, MountState::Ready(_)))
        });
        waiting.map(|(uid, _)| Arc::clone(uid)).collect()
    }

    /// Tells the servers which drivers are registered. Each session has to hear that.
    pub(super) fn report_csi_drivers(&mut self) {
        if let Some(list) = self.csi.mounter.as_ref().and_then(Mounter::drivers) {
            self.csi.report_at = (!list.drivers.is_empty()).then(|| Instant::now() + REPORT_INTERVAL);
            self.outbox.put_csi_drivers(list);
        }
    }

    /// Whether the agent is shutting down, and waits for drivers to unmount their volumes.
    pub(super) fn awaits_unmounts(&self) -> bool {
        self.stopping.mode == Some(ShutdownMode::StopPods)
            && !self.csi.has_given_up
            && self.csi.in_use().next().is_some()
    }

    /// Whether the shutdown leaves a pod running until then.
    pub(super) fn is_needed_to_unmount(&self, uid: &str) -> bool {
        let (Some(mounter), Some(record)) = (&self.csi.mounter, self.pods.records.get(uid)) else {
            return false;
        };
        self.awaits_unmounts() && serves_volumes(&record.pod, &self.node, mounter.directory())
    }
}
