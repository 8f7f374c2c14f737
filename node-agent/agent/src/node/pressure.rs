//! Checks whether the machine runs short of memory, disk space or processes. The results become conditions of the
//! Node, so that the control plane keeps new pods away, and make the agent evict pods ([`crate::pod::eviction`]).
//! Also reports whether containers can be started ([`Health`]).

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Disk, Host, Space};
use bosun_proto::core_v1::NodeCondition;
use bosun_runtime::Runtime;
use bosun_runtime::linux::machine::{self, possible_processes, running_processes};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::node::health::Health;
use crate::pod::eviction::ScarceResource;
use crate::reports::outbox::Outbox;
use crate::session::Sessions;

/// How often to check. Source: the kubelet.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// A shortage ends only after this long without one: otherwise new pods would come at once and bring it back.
/// Source: the kubelet.
const RELIEF: Duration = Duration::from_mins(5);
/// Memory is short if less than this is available, in bytes. Pods cannot request this part. Source: the kubelet.
pub(crate) const MEMORY_KEPT_BYTES: i64 = 100 << 20;
/// Inodes and processes are short if less than one part in this many is free. Pods cannot request this part of the
/// disk. Source: the kubelet, for the disk.
pub(crate) const PARTS: u64 = 10;

/// A pod is not evicted if it uses less than one part in this many of the disk and less than 1 GiB, less than this many
/// bytes of memory, or fewer than this many threads: that would not help, and something else causes the shortage.
const WORTH_PARTS: u64 = 100;
const WORTH_BYTES: u64 = 10 << 20;
const WORTH_THREADS: u64 = 100;

/// A resource that may run short.
struct Resource {
    /// The condition of the Node that reports it.
    condition: &'static str,
    /// The reason and message while it is short.
    short: (&'static str, &'static str),
    /// The reason and message otherwise.
    enough: (&'static str, &'static str),
}

const RESOURCES: [Resource; 3] = [
    Resource {
        condition: "MemoryPressure",
        short: (
            "InsufficientMemory",
            "less than 100 MiB of memory is left, or was a short while ago",
        ),
        enough: ("SufficientMemory", "there is enough memory"),
    },
    Resource {
        condition: "DiskPressure",
        short: (
            "InsufficientDisk",
            "less than a tenth of the agent's disk is left, or was a short while ago",
        ),
        enough: ("SufficientDisk", "there is enough room on the agent's disk"),
    },
    Resource {
        condition: "PIDPressure",
        short: (
            "InsufficientPIDs",
            "less than a tenth of the possible processes is left, or was a short while ago",
        ),
        enough: ("SufficientPIDs", "there may be more processes"),
    },
];

/// Which of [`RESOURCES`] are short now. One that cannot be measured is not.
fn shortages(disk: &dyn Disk, directory: &Path) -> [bool; 3] {
    let memory = machine::memory(disk).available_bytes;
    let is_full = |space: Space| space.is_nearly_full() || is_nearly_used(space.names, space.free_names);
    let running = running_processes(disk);
    [
        memory.is_some_and(|bytes| bytes < MEMORY_KEPT_BYTES),
        disk.space(directory).is_ok_and(is_full),
        running
            .zip(possible_processes(disk))
            .is_some_and(|(running, possible)| is_nearly_used(possible, possible.saturating_sub(running))),
    ]
}

fn is_nearly_used(total: u64, left: u64) -> bool {
    left < total / PARTS
}

/// When each of [`RESOURCES`] was last short.
#[derive(Default)]
struct Pressure([Option<Instant>; 3]);

impl Pressure {
    /// The conditions of the Node.
    fn conditions(&mut self, short: [bool; 3], now: Instant) -> Vec<NodeCondition> {
        let resources = RESOURCES.iter().zip(&mut self.0).zip(short);
        let conditions = resources.map(|((resource, last), short)| {
            if short {
                *last = Some(now);
            }
            let holds = last.is_some_and(|last| short || now.duration_since(last) < RELIEF);
            let (reason, message) = if holds { resource.short } else { resource.enough };
            NodeCondition {
                r#type: resource.condition.to_owned(),
                status: if holds { "True" } else { "False" }.to_owned(),
                reason: reason.to_owned(),
                message: message.to_owned(),
                ..NodeCondition::default()
            }
        });
        conditions.collect()
    }
}

/// The conditions with which the node joins.
pub(crate) fn at_start(disk: &dyn Disk, directory: &Path) -> Vec<NodeCondition> {
    let mut conditions = Pressure::default().conditions(shortages(disk, directory), Instant::now());
    conditions.push(Health::default().condition(None));
    conditions
}

/// A resource that is short, so that a pod has to be evicted.
#[derive(Debug)]
pub(crate) struct Shortage {
    pub(crate) scarce: ScarceResource,
    /// How much of it each pod uses, by uid.
    pub(crate) takes: BTreeMap<Arc<str>, u64>,
    /// Evicting a pod that uses less than this does not help.
    pub(crate) least: u64,
}

/// One shortage of each resource may wait for the agent.
const SHORTAGES_MAX: usize = 3;

/// The number of the session, and the conditions that were found.
type Found = (Option<u64>, Vec<NodeCondition>);

/// Whether the servers have to get these conditions: they or the session are new, or one of them holds. Servers assume
/// that none holds after the node was silent for some seconds, even if the session goes on.
fn must_be_reported(found: &Found, reported: Option<&Found>) -> bool {
    let holds = |condition: &NodeCondition| condition.status == "True";
    reported != Some(found) || found.1.iter().any(holds)
}

/// Checks as long as the agent runs. Reports conditions that have changed, and all of them in a new session or while
/// one holds. While a resource is short, the agent gets that after each check.
pub(crate) fn watch<R: Runtime>(
    host: &Host,
    directory: &Path,
    runtime: &Arc<R>,
    (outbox, sessions): (&Arc<Outbox>, &Sessions),
) -> (mpsc::Receiver<Shortage>, impl Future<Output = ()> + Send + use<R>) {
    let (shortages, receiver) = mpsc::channel(SHORTAGES_MAX);
    let (host, directory, runtime) = (host.clone(), directory.to_owned(), Arc::clone(runtime));
    let (outbox, mut sessions) = (Arc::clone(outbox), sessions.clone());
    let looking = async move {
        let mut pressure = Pressure::default();
        let mut told = None;
        let mut health = Health::default();
        loop {
            let session = sessions
                .borrow_and_update()
                .as_ref()
                .map(|session| session.number);
            match look(&host, &directory).await {
                Ok(short) => {
                    let mut conditions = pressure.conditions(short, Instant::now());
                    conditions.push(health.condition(runtime.problem().await));
                    let found = (session, conditions);
                    if session.is_some() && must_be_reported(&found, told.as_ref()) {
                        outbox.put_conditions(found.1.clone());
                        told = Some(found);
                    }
                    let scarce = [
                        ScarceResource::Memory,
                        ScarceResource::Disk,
                        ScarceResource::Processes,
                    ];
                    for (scarce, _) in scarce.into_iter().zip(short).filter(|(_, short)| *short) {
                        let shortage = measure(&host, &directory, &*runtime, scarce).await;
                        if let Some(shortage) = shortage
                            && shortages.try_send(shortage).is_err()
                        {
                            tracing::debug!("the agent has not handled the previous shortage yet");
                        }
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot check whether the machine runs short of memory, disk space or processes");
                }
            }
            tokio::select! {
                () = sleep(CHECK_INTERVAL) => {}
                changed = sessions.changed() => if changed.is_err() {
                    return;
                }
            }
        }
    };
    (receiver, looking)
}

/// How much each pod uses of a resource that is short; `None` if that cannot be measured now.
async fn measure<R: Runtime>(
    host: &Host,
    directory: &Path,
    runtime: &R,
    scarce: ScarceResource,
) -> Option<Shortage> {
    if scarce == ScarceResource::Disk {
        let (disk, directory) = (Arc::clone(&host.disk), directory.to_owned());
        let look = move || Shortage {
            scarce,
            takes: on_disk(&*disk, &directory),
            least: disk
                .space(&directory)
                .map_or(0, |space| (space.total / WORTH_PARTS).min(1 << 30)),
        };
        return host.workers.run("bosun-pressure", look).await.ok();
    }
    let mut takes = BTreeMap::new();
    for (id, usage) in runtime.usage().await? {
        *takes.entry(id.pod_uid).or_default() += match scarce {
            ScarceResource::Memory => usage.memory_bytes,
            ScarceResource::Disk | ScarceResource::Processes => usage.threads,
        };
    }
    let least = match scarce {
        ScarceResource::Memory => WORTH_BYTES,
        ScarceResource::Disk | ScarceResource::Processes => WORTH_THREADS,
    };
    Some(Shortage { scarce, takes, least })
}

/// How much disk space the volumes and the output of each pod use in the agent's directory.
fn on_disk(disk: &dyn Disk, directory: &Path) -> BTreeMap<Arc<str>, u64> {
    let mut takes: BTreeMap<Arc<str>, u64> = BTreeMap::new();
    for part in ["volumes", "logs"].map(|part| directory.join(part)) {
        for pod_uid in disk.list(&part).unwrap_or_default() {
            *takes.entry(Arc::from(&*pod_uid)).or_default() += disk.taken(&part.join(&pod_uid)).bytes;
        }
    }
    takes
}

async fn look(host: &Host, directory: &Path) -> io::Result<[bool; 3]> {
    let (disk, directory) = (Arc::clone(&host.disk), directory.to_owned());
    let look = move || shortages(&*disk, &directory);
    host.workers.run("bosun-pressure", look).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_is_over_when_there_has_been_enough_for_a_while() {
        let start = Instant::now();
        let mut pressure = Pressure::default();
        let mut look = |short, seconds| {
            let now = start + Duration::from_secs(seconds);
            let conditions = pressure.conditions([short, false, false], now);
            assert_eq!(conditions.len(), 3);
            assert!(
                conditions[1..]
                    .iter()
                    .all(|condition| condition.status == "False")
            );
            (conditions[0].status.clone(), conditions[0].reason.clone())
        };
        let (short, enough) = (
            ("True".to_owned(), "InsufficientMemory".to_owned()),
            ("False".to_owned(), "SufficientMemory".to_owned()),
        );
        assert_eq!(look(false, 0), enough);
        assert_eq!(look(true, 10), short);
        assert_eq!(look(false, 20), short);
        assert_eq!(look(true, 300), short);
        assert_eq!(look(false, 599), short);
        assert_eq!(look(false, 600), enough);
    }

    #[test]
    fn conditions_are_reported_once_unless_one_holds() {
        let found = |status: &str| {
            let condition = NodeCondition {
                status: status.to_owned(),
                ..NodeCondition::default()
            };
            (Some(1), vec![condition])
        };
        assert!(must_be_reported(&found("False"), None));
        assert!(!must_be_reported(&found("False"), Some(&found("False"))));
        assert!(must_be_reported(&found("True"), Some(&found("True"))));
    }

    #[test]
    fn a_shortage_is_less_than_a_tenth_left() {
        assert!(is_nearly_used(100, 9) && !is_nearly_used(100, 10) && !is_nearly_used(0, 0));
        let here = shortages(&*Host::system().disk, Path::new("/nowhere/at/all"));
        assert!(!here[1], "what cannot be found out is no shortage");
    }
}
