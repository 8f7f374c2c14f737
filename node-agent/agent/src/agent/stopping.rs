//! The end of the agent. Its main loop stops the pods like any others, with heartbeats and reports. Then the agent signs off, and ends
//! the runtime.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Disk, WallTime};
use bosun_proto::Resource as _;
use bosun_proto::core_v1::NodeCondition;
use bosun_proto::node_loss::{SHUTTING_DOWN, SIGNED_OFF, STOPPING_PODS};
use bosun_proto::volumes::VOLUMES_RELEASED;
use bosun_runtime::{Inventory, RunState, Runtime, RuntimeEvent};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::Agent;
use crate::pod::{ContainerRecord, PodRecord, shutdown};
use crate::shutdown::{Shutdown, ShutdownMode};

/// The file in the data directory with the containers that the last shutdown has stopped, one on each line.
const STOPPED_FILE: &str = "stopped-by-shutdown";
/// How long the agent waits until the servers have its last report.
const SIGN_OFF_MAX: Duration = Duration::from_secs(3);

/// What the main loop knows of its shutdown.
pub(super) struct Stopping {
    handle: Shutdown,
    pub(super) requests: watch::Receiver<Option<ShutdownMode>>,
    /// `None` while the agent goes on.
    pub(super) mode: Option<ShutdownMode>,
    file: PathBuf,
}

impl Stopping {
    pub(super) fn new(handle: &Shutdown, data_directory: &Path) -> Self {
        let mut requests = handle.mode.subscribe();
        // The request may have come while the agent started.
        requests.mark_changed();
        Self {
            handle: handle.clone(),
            requests,
            mode: None,
            file: data_directory.join(STOPPED_FILE),
        }
    }
}

/// Gives the containers that the last shutdown has stopped their reason. If no server could be told then, they would now count as failures
/// of their Jobs.
pub(super) fn mark_stopped(disk: &dyn Disk, data_directory: &Path, inventory: &mut Inventory) {
    let text = disk.read(&data_directory.join(STOPPED_FILE)).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let stopped: BTreeSet<&str> = text.lines().collect();
    for (id, state) in &mut inventory.containers {
        if let RunState::Ended(ended) = state
            && stopped.contains(id.to_string().as_str())
        {
            // Also after an exit with 0, which may only have obeyed the signal.
            bosun_runtime::NODE_SHUTDOWN.clone_into(&mut ended.reason);
        }
    }
}

fn true_condition(kind: &str, reason: &str) -> NodeCondition {
    NodeCondition {
        r#type: kind.to_owned(),
        status: "True".to_owned(),
        reason: reason.to_owned(),
        ..NodeCondition::default()
    }
}

impl<R: Runtime> Agent<R> {
    /// Takes in a request to shut down. Returns the pods to advance.
    pub(super) fn handle_shutdown(&mut self, now: WallTime) -> BTreeSet<Arc<str>> {
        let was_stopping = self.stops_pods();
        self.stopping.mode = *self.stopping.requests.borrow_and_update();
        if !self.stops_pods() {
            return BTreeSet::new();
        }
        if !was_stopping {
            self.report_shutdown(STOPPING_PODS);
            self.save_running_containers();
        }
        self.stop_every_pod(now)
    }

    pub(super) fn stops_pods(&self) -> bool {
        self.stopping.mode > Some(ShutdownMode::KeepPods)
    }

    fn stop_every_pod(&mut self, now: WallTime) -> BTreeSet<Arc<str>> {
        let uids: BTreeSet<Arc<str>> = self.pods.records.keys().cloned().collect();
        for uid in &uids {
            if !self.is_needed_to_unmount(uid)
                && let Some(record) = self.pods.records.get_mut(uid)
            {
                shutdown::stop(record, &self.node, now);
            }
        }
        uids
    }

    /// Stops a pod with containers if the agent shuts down. Pods that arrive meanwhile only wait: if they failed at once, the servers
    /// might send their replacements here, too.
    pub(super) fn stop_for_shutdown(&mut self, uid: &str, now: WallTime) {
        let stop = match self.stopping.mode {
            None | Some(ShutdownMode::KeepPods) => return,
            Some(ShutdownMode::StopPods) if self.is_needed_to_unmount(uid) => return,
            Some(ShutdownMode::StopPods) => shutdown::stop,
            Some(ShutdownMode::KillPods) => shutdown::kill,
        };
        if let Some(record) = self.pods.records.get_mut(uid).filter(|record| record.has_begun()) {
            stop(record, &self.node, now);
        }
    }

    /// Whether the main loop has nothing more to wait for. Also publishes which pods still run.
    pub(super) fn may_end(&self) -> bool {
        if !self.stops_pods() {
            return self.stopping.mode.is_some();
        }
        let is_alive = |record: &&PodRecord| record.containers.iter().any(ContainerRecord::is_alive);
        let running = self
            .pods
            .records
            .values()
            .filter(is_alive)
            .map(|record| record.pod.metadata());
        let names: Vec<String> = running
            .map(|pod| format!("{}/{}", pod.namespace, pod.name))
            .collect();
        let is_none_left = names.is_empty();
        self.stopping.handle.running_pods.send_replace(names);
        is_none_left && !self.awaits_unmounts()
    }

    /// Tells the servers how far the shutdown has got. Each session has to hear it, because a join makes the node ready for pods.
    pub(super) fn report_shutdown(&self, reason: &str) {
        self.outbox
            .put_conditions(vec![true_condition(SHUTTING_DOWN, reason)]);
    }

    fn save_running_containers(&self) {
        let mut text = String::new();
        for record in self.pods.records.values() {
            for container in record.containers.iter().filter(|container| container.is_alive()) {
                text.extend([record.container_id(container).to_string().as_str(), "\n"]);
            }
        }
        // Without containers, the file of the shutdown before may still be needed.
        if !text.is_empty()
            && let Err(error) = self
                .host
                .disk
                .write_atomically(&self.stopping.file, text.as_bytes())
        {
            tracing::warn!(%error, "cannot save which containers the shutdown stops; Jobs may count them as failures");
        }
    }

    /// What follows the main loop.
    pub(super) async fn shut_down(&mut self, events: &mut mpsc::Receiver<RuntimeEvent>) {
        if !self.stops_pods() {
            self.log_uploads.finish().await;
            tracing::info!("the pods are left running for the next agent");
            return;
        }
        let now = self.host.clock.wall();
        for uid in self.stop_every_pod(now) {
            self.advance(&uid, now);
        }
        let mut sign_off = vec![true_condition(SHUTTING_DOWN, SIGNED_OFF)];
        if self.release_all_volumes().await {
            sign_off.push(true_condition(VOLUMES_RELEASED, SIGNED_OFF));
        } else {
            tracing::warn!("cannot release all volumes; they move when this node is back or declared off");
        }
        // Containers whose pods were not assigned again still run.
        let has_session = self.sessions.borrow().is_some() && !self.pods.has_recovered();
        if has_session {
            self.outbox.put_conditions(sign_off);
        }
        if has_session && timeout(SIGN_OFF_MAX, self.outbox.wait_until_sent()).await.is_ok() {
            tracing::info!("all pods are stopped, and the servers know it");
        } else {
            tracing::warn!("cannot tell the servers that the pods are stopped; the next agent does that");
        }
        self.stop_runtime(events).await;
    }

    /// Ends the runtime, with all containers that are left. It returns no output afterwards, so the next agent uploads theirs. Without the
    /// record for that, it would remove the output of pods that were replaced meanwhile.
    pub(super) async fn stop_runtime(&mut self, events: &mut mpsc::Receiver<RuntimeEvent>) {
        self.log_uploads.finish().await;
        // At most two for each container.
        let mut last_events = Vec::new();
        {
            let mut stopping = std::pin::pin!(self.runtime.stop_all());
            loop {
                tokio::select! {
                    () = &mut stopping => break,
                    Some(event) = events.recv() => last_events.push(event),
                }
            }
        }
        self.network.stop().await;
        while let Ok(event) = events.try_recv() {
            last_events.push(event);
        }
        for event in last_events {
            if let Some(record) = self.pods.records.get_mut(&event.id().pod_uid) {
                // Nobody is left to report the note.
                drop(record.observe(&event, self.host.clock.wall()));
                self.log_uploads.take(record, &self.node.name);
            }
        }
    }
}
