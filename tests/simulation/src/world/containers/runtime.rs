//! The runtime through which an agent sees the played containers of its machine.

use std::collections::BTreeSet;
use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_runtime::{
    BuiltinImages, Cleanup, ContainerId, ContainerSpec, Ended, HostPathError, HostPathKind, Inventory,
    LEASE_EXPIRED, LogRequest, LogStream, Mount, MountSource, Preparation, PrepareError, Prepared, Recovery,
    RunState, Runtime, RuntimeError, RuntimeEvent, StopSignal, StreamError, Usage, VolumeCopy,
};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::{Container, Containers, End, State};
use crate::rare_paths::RarePath;
use crate::settings::WATCHDOG_TIME;
use crate::world::export::MOUNT_POINT;
use crate::world::lives::Life;
use crate::world::script::script;
use crate::world::{CLONE_PATH, MEMORY_BYTES, elapsed};

/// How long a container takes to end when it is asked to.
const CLEAN_UP: Duration = Duration::from_millis(60);
/// How long an agent's first pull takes. Later ones only ask the registry, in a tenth of that.
const PULL: Duration = Duration::from_millis(300);
/// How long a flush takes if the NFS server answers: longer than the start of a pod on another node.
const FLUSH: Duration = Duration::from_millis(300);

/// What an agent sees of the containers.
pub(crate) struct PlayedRuntime {
    pub(super) containers: Containers,
    pub(super) host: Host,
    /// No node has the programs of the pods, so with this, every pod has to get its image.
    pub(super) images: Option<BuiltinImages>,
    pub(super) prepared: Mutex<BTreeSet<ContainerId>>,
}

impl PlayedRuntime {
    fn ended(&self, container: &Container, end: &End) -> Ended {
        Ended {
            exit_code: end.exit_code,
            signal: end.signal,
            reason: end.reason.to_owned(),
            message: String::new(),
            started_at: container.began.map(|(at, _)| self.wall(at)),
            finished_at: self.wall(end.at),
            silent: true,
            usage: None,
        }
    }

    /// Writes into the local volumes of a container that starts, and returns their names. Other mounts are the export and name files.
    fn use_volumes(&self, mounts: &[Mount], now: Duration) -> Vec<String> {
        let Containers { node, volumes, .. } = &self.containers;
        let directories = mounts
            .iter()
            .filter(|mount| !is_export(mount) && mount.path != CLONE_PATH)
            .filter_map(|mount| match &mount.source {
                MountSource::Host { path, kind } => (*kind != HostPathKind::File).then(|| Path::new(path)),
                MountSource::Volume { .. } => None,
            });
        directories
            .map(|directory| volumes.write(node, &self.host.disk, directory, now))
            .collect()
    }

    /// A moment as this machine's wall clock has it now.
    fn wall(&self, at: Duration) -> bosun_host::WallTime {
        let now = self.host.clock.wall();
        now - elapsed().saturating_sub(at)
    }

    /// What the agent has not heard yet, and when to look again.
    fn news(&self) -> (Vec<RuntimeEvent>, Option<Duration>) {
        let mut state = self.containers.lock();
        self.containers.settle(&mut state, elapsed());
        let mut news = Vec::new();
        let next = Containers::next(&state);
        for (id, container) in &mut state.containers {
            if let Some((began, _)) = container.began.filter(|_| !container.state_told) {
                container.state_told = true;
                let (id, started_at) = (id.clone(), self.wall(began));
                news.push(match container.paused {
                    Some(at) => RuntimeEvent::Paused {
                        id,
                        started_at,
                        at: self.wall(at),
                    },
                    None => RuntimeEvent::Started { id, at: started_at },
                });
            }
            if let Some(end) = container.end.clone().filter(|_| !container.end_told) {
                container.end_told = true;
                let ended = self.ended(container, &end);
                news.push(RuntimeEvent::Ended {
                    id: id.clone(),
                    ended,
                });
            }
        }
        (news, next)
    }

    async fn tell(self, events: mpsc::Sender<RuntimeEvent>) {
        loop {
            let (news, next) = self.news();
            for event in news {
                if events.send(event).await.is_err() {
                    return;
                }
            }
            let changed = self.containers.changed.notified();
            match next {
                Some(next) => {
                    tokio::select! {
                        biased;
                        () = changed => {}
                        () = sleep(next.saturating_sub(elapsed()).max(Duration::from_millis(1))) => {}
                    }
                }
                None => changed.await,
            }
        }
    }
}

fn is_export(mount: &Mount) -> bool {
    matches!(&mount.source, MountSource::Host { path, .. } if path == MOUNT_POINT)
}

fn drop_pod(state: &mut State, pod_uid: &Arc<str>) {
    state.containers.retain(|id, container| {
        let of_pod = id.pod_uid == *pod_uid;
        if of_pod && container.end.is_none() {
            state.forgotten.get_or_insert_with(|| id.clone());
        }
        // A supervisor reports every end.
        !of_pod || !container.end_told
    });
}

impl Runtime for PlayedRuntime {
    async fn recover(&self, events: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
        let inventory = {
            let mut state = self.containers.lock();
            self.containers.settle(&mut state, elapsed());
            let found = state.containers.iter_mut().map(|(id, container)| {
                (container.state_told, container.end_told) = (true, container.end.is_some());
                let found = match (&container.end, container.began) {
                    (None, Some((began, _))) => match container.paused {
                        Some(at) => RunState::Paused {
                            started_at: self.wall(began),
                            at: self.wall(at),
                        },
                        None => RunState::Running {
                            started_at: self.wall(began),
                        },
                    },
                    (Some(end), _) => RunState::Ended(self.ended(container, end)),
                    (None, None) => unreachable!("what did not begin has ended"),
                };
                (id.clone(), found)
            });
            Inventory {
                containers: found.collect(),
                finished: state.finished.clone(),
            }
        };
        let teller = self.containers.runtime(self.host.clone(), None);
        tokio::spawn(teller.tell(events));
        Ok(Recovery {
            outdated_supervisor: None,
            version: self.images.map_or("played://1", |_| "process://1").to_owned(),
            has_images: false,
            builtin_images: self.images,
            mounts_volumes: true,
            cannot_pause: false,
            missing_controllers: Vec::new(),
            inventory,
        })
    }

    async fn pod_isolation(&self, _: Option<bosun_runtime::PodBridge>) -> bosun_runtime::PodIsolation {
        bosun_runtime::PodIsolation {
            is_isolated: self.images.is_some(),
            ..Default::default()
        }
    }

    async fn prepare(&self, preparation: Preparation) -> Result<Prepared, PrepareError> {
        let is_first = self.prepared.lock().is_empty();
        sleep(if is_first { PULL } else { PULL / 10 }).await;
        self.prepared.lock().insert(preparation.id);
        self.containers.trace.reach(RarePath::Pull);
        Ok(Prepared::default())
    }

    fn check_host_path(&self, path: &Path, _: HostPathKind) -> Result<(), HostPathError> {
        if path == Path::new(MOUNT_POINT) {
            return Ok(());
        }
        let listed = self.host.disk.list(path);
        listed
            .map(drop)
            .map_err(|error| HostPathError::Missing(path.to_owned(), error))
    }

    fn start(&self, spec: ContainerSpec) {
        assert!(
            self.images.is_none() || (!spec.image.is_empty() && self.prepared.lock().contains(&spec.id)),
            "{} starts without its image",
            spec.id
        );
        let ContainerSpec {
            id,
            command,
            environment,
            fenced,
            lease_delay,
            pause_limit,
            mounts,
            ..
        } = spec;
        let now = elapsed();
        let mut state = self.containers.lock();
        self.containers.settle(&mut state, now);
        let leased = state.lease.is_some_and(|until| until > now);
        let script = script(&command);
        let refused = match &script {
            None => Some("ContainerCannotRun"),
            Some(_) if fenced && !leased => Some(LEASE_EXPIRED),
            Some(_) => None,
        };
        let mut container = Container {
            fenced,
            lease_delay: self.containers.pace.truth(lease_delay),
            pause_limit: self.containers.pace.truth(pause_limit),
            paused: None,
            began: None,
            due: None,
            end: None,
            state_told: false,
            end_told: false,
        };
        match (refused, script) {
            (None, Some((time, exit_code))) => {
                self.check_clone(&mounts);
                let volumes = self.use_volumes(&mounts, now);
                let life = Life::begin(&self.containers.node, &id, &environment, volumes, now);
                self.containers
                    .trace
                    .note(&self.containers.node, &format!("starts {id}"), &[]);
                let life = self.containers.lives.begun(life);
                if mounts.iter().any(is_export) {
                    self.containers
                        .volumes
                        .export
                        .add_writer(&self.containers.node, life);
                }
                container.began = Some((now, life));
                container.due = time.map(|time| End {
                    at: now + time,
                    exit_code,
                    signal: 0,
                    reason: if exit_code == 0 { "Completed" } else { "Error" },
                });
            }
            (refused, _) => {
                let reason = refused.unwrap_or("ContainerCannotRun");
                self.containers.end(&id, &mut container, End::killed(now, reason));
            }
        }
        state.containers.insert(id, container);
        self.containers.changed.notify_one();
    }

    fn extend_lease(&self, until: Instant) {
        let mut state = self.containers.lock();
        self.containers.settle(&mut state, elapsed());
        let left = until.saturating_duration_since(Instant::now());
        let until = elapsed() + self.containers.pace.truth(left);
        state.lease = state.lease.max(Some(until));
        state.leased_at = elapsed();
        self.containers.changed.notify_one();
    }

    fn resume(&self, id: &ContainerId, lease_end: Instant) {
        let now = elapsed();
        let mut state = self.containers.lock();
        self.containers.settle(&mut state, now);
        let is_leased = Instant::now() < lease_end && state.lease.is_some_and(|until| until > now);
        if let Some(container) = state.containers.get_mut(id)
            && is_leased
            && container.end.is_none()
            && let Some(since) = container.paused.take()
        {
            let Containers { trace, node, .. } = &self.containers;
            trace.note(node, &format!("resumes {id}"), &[]);
            trace.reach(RarePath::Resume);
            if let Some(due) = &mut container.due {
                due.at += now.saturating_sub(since);
            }
            container.state_told = false;
            self.containers.changed.notify_one();
        }
    }

    fn mounted_export(&self, _source: &str) -> Option<String> {
        Some(MOUNT_POINT.to_owned())
    }

    async fn flush_export(&self, _path: &Path) -> std::io::Result<()> {
        loop {
            sleep(FLUSH).await;
            if self.containers.flush_export(elapsed()) {
                return Ok(());
            }
        }
    }

    fn watchdog_time(&self) -> Option<Duration> {
        self.containers.lock().has_watchdog.then_some(WATCHDOG_TIME)
    }

    fn signal(&self, id: &ContainerId, signal: StopSignal) {
        let now = elapsed();
        let mut state = self.containers.lock();
        self.containers.settle(&mut state, now);
        let Some(container) = state
            .containers
            .get_mut(id)
            .filter(|container| container.end.is_none())
        else {
            return;
        };
        if let Some((_, life)) = container.began {
            self.containers
                .lives
                .change(life, |life| life.was_told_to_stop = true);
        }
        let end = match signal {
            StopSignal::Terminate => End {
                at: now + CLEAN_UP,
                exit_code: 143,
                signal: 15,
                reason: "Error",
            },
            StopSignal::Kill => End::killed(now, "Error"),
        };
        if signal == StopSignal::Kill {
            self.containers.end(id, container, end);
        } else if container.due.as_ref().is_none_or(|due| due.at > end.at) {
            container.due = Some(end);
        }
        self.containers.changed.notify_one();
    }

    async fn copy_volume(&self, request: VolumeCopy) -> Result<(), String> {
        self.play_copy(&request).await.map_err(|error| error.to_string())
    }

    fn clean_up(&self, what: Cleanup) {
        let mut state = self.containers.lock();
        match what {
            Cleanup::AllButOutput(pod_uid) => {
                drop_pod(&mut state, &pod_uid);
                state.finished.insert(pod_uid);
            }
            Cleanup::Pod(pod_uid) => {
                drop_pod(&mut state, &pod_uid);
                state.finished.remove(&pod_uid);
            }
            Cleanup::AllPodsExcept(kept) => {
                // The agent stops containers that still run, and removes their pods then.
                state
                    .containers
                    .retain(|id, container| !container.end_told || kept.contains(&id.pod_uid));
                state.finished.retain(|uid| kept.contains(uid));
            }
            Cleanup::UnusedImages => {}
        }
    }

    async fn usage(&self) -> Option<Vec<(ContainerId, Usage)>> {
        let usage = Usage {
            cpu: Duration::ZERO,
            memory_bytes: MEMORY_BYTES,
            threads: 1,
        };
        let state = self.containers.lock();
        let running = state
            .containers
            .iter()
            .filter(|(_, container)| container.end.is_none());
        Some(running.map(|(id, _)| (id.clone(), usage)).collect())
    }

    async fn logs(&self, _: LogRequest) -> Result<LogStream, StreamError> {
        Err(StreamError::Unsupported)
    }

    fn stop_all(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }
}
