//! Collects what the agent has to report, with the latest status of each pod, and decides when a report is due. [`crate::reports::sender`] sends it.
//!
//! Each report costs the servers a commit and a turn of the controllers. Each status in it costs a write. So the outbox holds back a status
//! that is about to be outdated, and collects the ends of pods while the node has enough others to start.

use std::collections::{BTreeMap, VecDeque};
use std::mem::{replace, take};
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::core_v1::{ContainerStatus, NodeCondition};
use bosun_proto::node::{
    CsiDrivers, EventReport, NetworkWarning, PodReport, ReleasedVolume, VolumeDirectory, VolumeExpansion,
    VolumeReport,
};
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::pod::status::CONTAINER_CREATING;

/// How many pods fit in one report.
const PODS_MAX: usize = 256;
/// How many events fit in one report.
const EVENTS_MAX: usize = 100;
/// A report takes no more pods once they have this size, and likewise events: half a second at 1 Mbit/s. Heartbeats wait behind a
/// report, and a report that misses its timeout is sent again from the start.
const LIST_BYTES_MAX: usize = 64 << 10;
/// How many events may wait. Beyond that, the oldest are dropped.
const EVENTS_WAITING_MAX: usize = 1000;
/// How long a change waits for others at least, unless it is the end of a pod. A pod that runs for less than this time is
/// reported once.
const LINGER: Duration = Duration::from_millis(5);
/// A change also waits this many times as long as the servers took for the last report. So busy servers get fewer reports.
const LINGER_PER_ANSWER: u32 = 4;
/// The longest such time.
const LINGER_MAX: Duration = Duration::from_millis(500);
/// After this time, the last answer says nothing about how busy the servers are.
const ANSWER_AGE_MAX: Duration = Duration::from_mins(1);
/// How long the status of a starting pod waits for the next one. Otherwise a node with a queue of short pods would report each of them
/// three times: as starting, as running and as ended.
const STARTING_WAIT_MAX: Duration = Duration::from_millis(200);
/// How long the status of other pods waits while pods are starting. Short, because after a power failure only a reported status keeps a
/// container from being started again.
const BUSY_WAIT_MAX: Duration = Duration::from_millis(50);

/// What has to be reported.
#[derive(Default)]
pub(crate) struct Outbox {
    waiting: Mutex<Waiting>,
    changed: Notify,
    sent: Notify,
}

/// The content of one report.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(crate) pods: BTreeMap<Arc<str>, PodReport>,
    pub(crate) events: Vec<EventReport>,
    pub(crate) conditions: Vec<NodeCondition>,
    pub(crate) volumes: BTreeMap<String, VolumeReport>,
    pub(crate) directories: Vec<VolumeDirectory>,
    /// A failed report does not repeat it, because the shortage may be over by then.
    pub(crate) needs_disk_space: bool,
    pub(crate) released_volumes: Vec<ReleasedVolume>,
    pub(crate) csi_drivers: Option<CsiDrivers>,
    pub(crate) expansions: BTreeMap<String, VolumeExpansion>,
    pub(crate) surplus_stopped: bool,
    pub(crate) network_warnings: Vec<NetworkWarning>,
}

impl Batch {
    pub(crate) fn is_empty(&self) -> bool {
        self.pods.is_empty()
            && self.events.is_empty()
            && self.conditions.is_empty()
            && self.volumes.is_empty()
            && self.directories.is_empty()
            && self.released_volumes.is_empty()
            && self.csi_drivers.is_none()
            && self.expansions.is_empty()
            && !self.surplus_stopped
            && !self.needs_disk_space
            && self.network_warnings.is_empty()
    }
}

/// How long the servers took for the last report, and when they answered.
#[derive(Clone, Copy)]
pub(crate) struct LastAnswer {
    pub(crate) took: Duration,
    pub(crate) at: Instant,
}

impl Outbox {
    /// Adds the latest status of a pod.
    pub(crate) fn put(&self, uid: Arc<str>, report: PodReport) {
        self.change(|waiting| waiting.put(uid, report, Instant::now()));
    }

    /// Adds an event.
    pub(crate) fn put_event(&self, event: EventReport) {
        self.change(|waiting| {
            waiting.since.get_or_insert_with(Instant::now);
            waiting.events.push_back(event);
            if waiting.events.len() > EVENTS_WAITING_MAX {
                waiting.events.pop_front();
                waiting.dropped_events += 1;
            }
        });
    }

    /// Adds the latest state of these conditions of the node.
    pub(crate) fn put_conditions(&self, conditions: Vec<NodeCondition>) {
        self.change(|waiting| {
            waiting.since.get_or_insert_with(Instant::now);
            let older = replace(&mut waiting.conditions, conditions);
            waiting.keep_older(older);
        });
    }

    /// Adds an Event about a Service or NetworkPolicy.
    pub(crate) fn put_network_warning(&self, warning: NetworkWarning) {
        self.change(|waiting| {
            waiting.since.get_or_insert_with(Instant::now);
            if waiting.network_warnings.len() < EVENTS_WAITING_MAX {
                waiting.network_warnings.push(warning);
            } else {
                waiting.dropped_events += 1;
            }
        });
    }

    /// Adds what has become of the directory of a volume. It is sent at once, because containers may wait for the answer.
    pub(crate) fn put_volume(&self, report: VolumeReport) {
        self.change(|waiting| drop(waiting.volumes.insert(report.name.clone(), report)));
    }

    /// Adds the latest list of all directories. It is sent at once, because the pods of a restored cluster wait for it.
    pub(crate) fn put_directories(&self, directories: Vec<VolumeDirectory>) {
        self.change(|waiting| waiting.directories = directories);
    }

    /// Asks the servers to erase the oldest volume in the node's bin.
    pub(crate) fn ask_for_disk_space(&self) {
        self.change(|waiting| waiting.needs_disk_space = true);
    }

    /// Withdraws that request, unless it was sent.
    pub(crate) fn withdraw_request_for_disk_space(&self) {
        self.change(|waiting| waiting.needs_disk_space = false);
    }

    /// Adds the answer to an order to release a volume. It is sent at once, because a pod on another node may wait for it.
    pub(crate) fn put_released_volume(&self, name: String, number: u64) {
        self.change(|waiting| waiting.released_volumes.push(ReleasedVolume { name, number }));
    }

    /// Adds the latest list of CSI drivers.
    pub(crate) fn put_csi_drivers(&self, drivers: CsiDrivers) {
        self.change(|waiting| waiting.csi_drivers = Some(drivers));
    }

    /// Adds the latest result of growing a CSI volume.
    pub(crate) fn put_expansion(&self, expansion: VolumeExpansion) {
        self.change(|waiting| drop(waiting.expansions.insert(expansion.name.clone(), expansion)));
    }

    /// Adds that no pod is left that a restored cluster may have replaced. It is sent at once, because all fenced pods wait for it.
    pub(crate) fn put_surplus_stopped(&self) {
        self.change(|waiting| waiting.surplus_stopped = true);
    }

    /// Removes what waits about a pod.
    pub(crate) fn forget(&self, uid: &str) {
        self.change(|waiting| drop(waiting.pods.remove(uid)));
    }

    /// Waits until a report is due.
    pub(crate) async fn wait_until_due(&self, last: Option<LastAnswer>) {
        loop {
            let now = Instant::now();
            let due = self.waiting().due(last, now);
            match due {
                None => self.changed.notified().await,
                Some(due) if due <= now => return,
                Some(due) => drop(timeout_at(due, self.changed.notified()).await),
            }
        }
    }

    /// Takes the content of the next report, and logs how many events were dropped since the last report.
    pub(crate) fn take(&self) -> Batch {
        let mut waiting = self.waiting();
        let count = take(&mut waiting.dropped_events);
        if count > 0 {
            tracing::warn!(
                count,
                "dropped the oldest events, because too many were waiting for a server"
            );
        }
        let batch = waiting.take(Instant::now());
        waiting.is_sending = !batch.is_empty();
        batch
    }

    /// Notes that the servers have what was taken last.
    pub(crate) fn sent(&self) {
        self.waiting().is_sending = false;
        self.sent.notify_one();
    }

    /// Waits until the servers have everything.
    pub(crate) async fn wait_until_sent(&self) {
        let is_busy = |waiting: &Waiting| waiting.is_sending || waiting.due(None, Instant::now()).is_some();
        while is_busy(&self.waiting()) {
            self.sent.notified().await;
        }
    }

    /// Returns what could not be sent, unless there is something newer.
    pub(crate) fn put_back(&self, batch: Batch) {
        self.change(|waiting| waiting.put_back(batch, Instant::now()));
    }

    fn change(&self, change: impl FnOnce(&mut Waiting)) {
        change(&mut self.waiting());
        self.changed.notify_one();
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock()
    }
}

#[derive(Default)]
struct Waiting {
    pods: BTreeMap<Arc<str>, WaitingStatus>,
    events: VecDeque<EventReport>,
    /// How many events were dropped and are not logged yet.
    dropped_events: usize,
    /// The conditions of the node; empty if they have not changed.
    conditions: Vec<NodeCondition>,
    /// What has become of the directories of volumes, by name.
    volumes: BTreeMap<String, VolumeReport>,
    directories: Vec<VolumeDirectory>,
    needs_disk_space: bool,
    released_volumes: Vec<ReleasedVolume>,
    csi_drivers: Option<CsiDrivers>,
    /// By the name of the volume.
    expansions: BTreeMap<String, VolumeExpansion>,
    surplus_stopped: bool,
    network_warnings: Vec<NetworkWarning>,
    /// A report is on its way.
    is_sending: bool,
    /// Since when events or conditions wait.
    since: Option<Instant>,
}

struct WaitingStatus {
    report: PodReport,
    stage: Stage,
    /// When the oldest unsent change of the pod happened. After its start, earlier changes do not count.
    since: Instant,
}

/// What decides how long the status of a pod waits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// All its containers are about to be started, and no problem holds them up. Pods with init containers do not count, because those may
    /// run for long.
    Starting,
    /// Also a pod that asks for the permission to start, which is as urgent.
    Ended,
    Other,
}

const STAGES: [Stage; 3] = [Stage::Starting, Stage::Ended, Stage::Other];

impl Waiting {
    fn put(&mut self, uid: Arc<str>, report: PodReport, now: Instant) {
        let stage = stage_of(&report);
        let earlier = self.pods.get(&uid);
        let earlier = earlier.filter(|earlier| earlier.stage != Stage::Starting || stage == Stage::Starting);
        let since = earlier.map_or(now, |earlier| earlier.since);
        self.pods.insert(uid, WaitingStatus { report, stage, since });
    }

    /// When the next report is due; `None` if nothing waits.
    fn due(&self, last: Option<LastAnswer>, now: Instant) -> Option<Instant> {
        let lingered = |since| since + linger(last, since);
        let pods = STAGES.map(|stage| match stage {
            Stage::Ended => self.held_until(stage),
            Stage::Starting | Stage::Other => self.held_until(stage).max(self.oldest(stage).map(lingered)),
        });
        let others = [
            self.since.map(lingered),
            (self.csi_drivers.is_some() || !self.expansions.is_empty()).then_some(now),
            (!self.released_volumes.is_empty() || !self.directories.is_empty()).then_some(now),
            (!self.volumes.is_empty() || self.surplus_stopped || self.needs_disk_space).then_some(now),
        ];
        pods.into_iter().chain(others).flatten().min()
    }

    /// Until when reports leave out the pods of a stage; `None` if there are none.
    fn held_until(&self, stage: Stage) -> Option<Instant> {
        let starting = self.count(Stage::Starting);
        let wait = match stage {
            Stage::Starting => STARTING_WAIT_MAX,
            // Ends go out when half of the queue is left. The servers have the time of the other half to send new pods.
            Stage::Ended if starting > self.count(Stage::Ended) => BUSY_WAIT_MAX,
            Stage::Other if starting > 0 => BUSY_WAIT_MAX,
            Stage::Ended | Stage::Other => Duration::ZERO,
        };
        Some(self.oldest(stage)? + wait)
    }

    fn count(&self, stage: Stage) -> usize {
        self.pods.values().filter(|status| status.stage == stage).count()
    }

    fn oldest(&self, stage: Stage) -> Option<Instant> {
        let statuses = self.pods.values().filter(|status| status.stage == stage);
        statuses.map(|status| status.since).min()
    }

    fn take(&mut self, now: Instant) -> Batch {
        // An end cannot become outdated, so it goes with any report.
        let is_sent = |stage: &Stage| *stage == Stage::Ended || self.held_until(*stage) <= Some(now);
        let sent: Vec<Stage> = STAGES.into_iter().filter(is_sent).collect();
        let due = self.pods.values().filter(|status| sent.contains(&status.stage));
        let count = count_fitting(due.map(|status| &status.report).take(PODS_MAX));
        let pods = self.pods.extract_if(.., |_, status| sent.contains(&status.stage));
        let pods = pods
            .take(count)
            .map(|(uid, status)| (uid, status.report))
            .collect();
        let count = count_fitting(self.events.iter().take(EVENTS_MAX));
        let events = self.events.drain(..count).collect();
        if self.events.is_empty() {
            self.since = None;
        }
        Batch {
            pods,
            events,
            conditions: take(&mut self.conditions),
            volumes: take(&mut self.volumes),
            directories: take(&mut self.directories),
            needs_disk_space: take(&mut self.needs_disk_space),
            released_volumes: take(&mut self.released_volumes),
            csi_drivers: self.csi_drivers.take(),
            expansions: take(&mut self.expansions),
            surplus_stopped: take(&mut self.surplus_stopped),
            network_warnings: take(&mut self.network_warnings),
        }
    }

    /// Adds those of these conditions of which nothing newer waits.
    fn keep_older(&mut self, mut older: Vec<NodeCondition>) {
        older.retain(|older| self.conditions.iter().all(|newer| newer.r#type != older.r#type));
        self.conditions.append(&mut older);
    }

    fn put_back(&mut self, batch: Batch, now: Instant) {
        for (uid, report) in batch.pods {
            if !self.pods.contains_key(&uid) {
                self.put(uid, report, now);
            }
        }
        self.is_sending = false;
        self.keep_older(batch.conditions);
        self.network_warnings.extend(batch.network_warnings);
        self.released_volumes.extend(batch.released_volumes);
        if self.directories.is_empty() {
            self.directories = batch.directories;
        }
        self.surplus_stopped |= batch.surplus_stopped;
        for (name, report) in batch.volumes {
            self.volumes.entry(name).or_insert(report);
        }
        self.csi_drivers = self.csi_drivers.take().or(batch.csi_drivers);
        for (name, expansion) in batch.expansions {
            self.expansions.entry(name).or_insert(expansion);
        }
        for event in batch.events.into_iter().rev() {
            if self.events.len() < EVENTS_WAITING_MAX {
                self.events.push_front(event);
            } else {
                self.dropped_events += 1;
            }
        }
        if !self.events.is_empty() || !self.conditions.is_empty() || !self.network_warnings.is_empty() {
            self.since.get_or_insert(now);
        }
    }
}

/// How many of these messages begin within [`LIST_BYTES_MAX`]. The first one does, however large it is.
fn count_fitting<'a, M: Message + 'a>(messages: impl Iterator<Item = &'a M>) -> usize {
    let mut bytes = 0;
    let fitting = messages.map(M::encoded_len).take_while(|size| {
        let has_room = bytes < LIST_BYTES_MAX;
        bytes += *size;
        has_room
    });
    fitting.count()
}

fn stage_of(report: &PodReport) -> Stage {
    let status = report.status.as_ref();
    let containers = status.map_or(&[][..], |status| &status.container_statuses);
    if report.stopped || !report.asks_to_start_in.is_empty() {
        Stage::Ended
    } else if !containers.is_empty() && containers.iter().all(is_starting) {
        Stage::Starting
    } else {
        Stage::Other
    }
}

fn is_starting(container: &ContainerStatus) -> bool {
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref());
    waiting.is_some_and(|waiting| waiting.reason == CONTAINER_CREATING && waiting.message.is_empty())
}

/// How long news of this time waits for other news.
fn linger(last: Option<LastAnswer>, since: Instant) -> Duration {
    let recent = last.filter(|last| since < last.at + ANSWER_AGE_MAX);
    recent.map_or(LINGER, |last| {
        (last.took * LINGER_PER_ANSWER).clamp(LINGER, LINGER_MAX)
    })
}

#[cfg(test)]
#[path = "outbox_tests.rs"]
mod tests;
