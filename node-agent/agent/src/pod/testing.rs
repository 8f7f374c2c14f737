//! Small inputs for tests, and lifecycles of pods as short scripts: what happens at which second, and how the agent
//! reacts.

use std::collections::BTreeMap;

use bosun_host::WallTime;
use bosun_proto::core_v1::{ContainerStatus, Pod, PodStatus};
use bosun_proto::scalars::Amount;
use bosun_runtime::RuntimeEvent;
use bosun_runtime::StopSignal;

use super::action::Action;
use super::lifecycle::{Step, advance};
use super::probes::{ProbeKind, ProbeResult, ProbeVerdict};
use super::probes_and_hooks::Hook;
use super::settings::KnownSettings;
use super::status::status;
use super::*;
use crate::pod::network::Reach;

pub(crate) fn pod(json: &str) -> Pod {
    serde_json::from_str(json).unwrap_or_else(|error| panic!("{error}: {json}"))
}

pub(crate) fn node() -> NodeFacts {
    NodeFacts {
        boot: "boot/1".into(),
        name: "node-1".to_owned(),
        address: "10.0.0.1".to_owned(),
        probe_address: "127.0.0.1".to_owned(),
        allocatable: BTreeMap::from([("cpu".to_owned(), Amount::from_value(2))]),
        memory_bytes: 1_000_000_000,
        ignored_limits: Default::default(),
        runtime_name: "process".to_owned(),
        has_images: false,
        builtin_images: None,
        loaded_images: Default::default(),
        image_processes_max: None,
        mounts_volumes: true,
        volumes: "/data/volumes".into(),
        logs: Some("/data/logs".into()),
        api_port: Some(7690),
        is_root: true,
        processes_max: Some(1_000),
        settings: KnownSettings::default(),
        holds_fenced: false,
        priority_without_class: None,
        is_embedded: false,
        network: Default::default(),
        reach: Reach::Off,
        has_pod_networks: false,
        csi_mounts: Default::default(),
        devices: crate::devices::Devices::default(),
    }
}

pub(crate) fn at(seconds: i64) -> WallTime {
    WallTime::from_timestamp(seconds, 0).unwrap()
}

pub(super) struct Life {
    pub(super) record: PodRecord,
    pub(super) node: NodeFacts,
    pub(super) now: i64,
    pub(super) requeue_at: Option<i64>,
    pub(super) notes: Vec<String>,
    /// Where probes and hooks were told to connect.
    pub(super) connections: Vec<String>,
}

pub(super) fn container(name: &str) -> String {
    format!(r#"{{"name": "{name}", "image": "i", "command": ["run"]}}"#)
}

pub(super) fn sidecar(name: &str) -> String {
    format!(r#"{{"name": "{name}", "image": "i", "command": ["run"], "restartPolicy": "Always"}}"#)
}

pub(super) fn life(policy: &str, init: &[String], apps: &[String], more_spec: &str) -> Life {
    let pod = pod(&format!(
        r#"{{"metadata": {{"name": "p", "namespace": "n", "uid": "u", "generation": 3}}, "spec": {{"restartPolicy": "{policy}",
            "initContainers": [{}], "containers": [{}] {more_spec}}}}}"#,
        init.join(","),
        apps.join(",")
    ));
    Life {
        record: new_record(pod, &[], at(0)),
        node: node(),
        now: 0,
        requeue_at: None,
        notes: Vec::new(),
        connections: Vec::new(),
    }
}

pub(super) fn simple(policy: &str) -> Life {
    life(policy, &[], &[container("a")], "")
}

impl Life {
    /// Advances the pod at the current time. Returns the steps, such as `start a/0, term b/2`.
    pub(super) fn step(&mut self) -> String {
        let done = advance(&mut self.record, &self.node, at(self.now));
        self.requeue_at = done.requeue_at.map(|time| time.timestamp());
        self.notes.extend(
            done.notes
                .iter()
                .map(|note| format!("{}: {}", note.reason, note.message)),
        );
        self.connections
            .extend(done.steps.iter().filter_map(connects_to).cloned());
        let short = |id: &ContainerId| format!("{}/{}", id.container, id.run);
        let steps: Vec<String> = done
            .steps
            .iter()
            .map(|step| match step {
                Step::Prepare(wanted) if wanted.image_only => format!("inspect {}", short(&wanted.id)),
                Step::Prepare(wanted) => format!("prepare {}", short(&wanted.id)),
                Step::SearchPrograms(..) => "search".to_owned(),
                Step::CheckPaths(id, _) => format!("check {}", short(id)),
                Step::Start(spec) => format!("start {}", short(&spec.id)),
                Step::Files(volumes) => {
                    let names = volumes.iter().map(|volume| volume.volume.as_str());
                    format!("files {}", names.collect::<Vec<_>>().join(" "))
                }
                Step::Signal(id, StopSignal::Terminate) => format!("term {}", short(id)),
                Step::Signal(id, StopSignal::Kill) => format!("kill {}", short(id)),
                Step::Resume(id) => format!("resume {}", short(id)),
                Step::Probe(probing) => format!("{:?} {}", probing.kind, short(&probing.id)),
                Step::Hook(call) => format!("{:?} {}", call.hook, short(&call.id)),
            })
            .collect();
        steps.join(", ")
    }

    pub(super) fn at(&mut self, second: i64) -> &mut Self {
        self.now = second;
        self
    }

    pub(super) fn id(&self, name: &str) -> ContainerId {
        let container = self
            .record
            .containers
            .iter()
            .find(|found| *found.name == *name)
            .unwrap();
        self.record.container_id(container)
    }

    pub(super) fn started(&mut self, name: &str) -> String {
        let event = RuntimeEvent::Started {
            id: self.id(name),
            at: at(self.now),
        };
        assert_eq!(self.record.observe(&event, at(self.now)), None);
        // The event that follows a moment later has a test of its own.
        for container in &mut self.record.containers {
            container.progress.start_reported = true;
        }
        self.step()
    }

    /// A probe of the current run has a new verdict.
    pub(super) fn probed(&mut self, name: &str, kind: ProbeKind, verdict: ProbeVerdict) -> String {
        let finding = ProbeResult {
            id: self.id(name),
            kind,
            verdict,
            reason: "R".to_owned(),
        };
        let note = self.record.probed(&finding, at(self.now));
        self.notes
            .extend(note.map(|note| format!("{}: {}", note.reason, note.message)));
        self.step()
    }

    /// A hook of the current run has finished.
    pub(super) fn hook_over(&mut self, name: &str, hook: Hook, result: Result<(), &str>) -> String {
        let id = self.id(name);
        let result = result.map_err(str::to_owned);
        let note = self.record.hook_over(&id, hook, result, at(self.now));
        self.notes
            .extend(note.map(|note| format!("{}: {}", note.reason, note.message)));
        self.step()
    }

    pub(super) fn ended(&mut self, name: &str, exit_code: i32) -> String {
        let started_at = match &self
            .record
            .containers
            .iter()
            .find(|found| *found.name == *name)
            .unwrap()
            .state
        {
            ContainerState::Running { started_at } => Some(*started_at),
            _ => None,
        };
        let event = RuntimeEvent::Ended {
            id: self.id(name),
            ended: Ended {
                exit_code,
                signal: 0,
                reason: if exit_code == 0 { "Completed" } else { "Error" }.to_owned(),
                message: String::new(),
                started_at,
                finished_at: at(self.now),
                silent: false,
                usage: None,
            },
        };
        let note = self.record.observe(&event, at(self.now));
        self.notes
            .extend(note.map(|note| format!("{}: {}", note.reason, note.message)));
        self.step()
    }

    pub(super) fn delete(&mut self, grace: i64) -> String {
        let meta = self.record.pod.metadata.as_mut().unwrap();
        meta.deletion_timestamp = Some(at(self.now + grace).into());
        meta.deletion_grace_period_seconds = Some(grace);
        self.step()
    }

    pub(super) fn status(&mut self) -> PodStatus {
        status(&mut self.record, &node(), at(self.now))
    }

    /// The status of a container of any role.
    pub(super) fn container_status(&mut self, name: &str) -> ContainerStatus {
        let status = self.status();
        let mut all = status
            .init_container_statuses
            .into_iter()
            .chain(status.container_statuses)
            .chain(status.ephemeral_container_statuses);
        all.find(|found| found.name == name).unwrap()
    }

    pub(super) fn phase(&self) -> (Phase, bool) {
        (self.record.phase, self.record.stopped)
    }

    /// The state of a container as text: `waiting R`, `running` or `terminated CODE R`, then its restart count and,
    /// after a `|`, the exit code of the previous run.
    pub(super) fn told(&mut self, name: &str) -> String {
        let found = self.container_status(name);
        let state = found.state.clone().unwrap();
        let state = match (state.waiting, state.running, state.terminated) {
            (Some(waiting), None, None) => format!("waiting {}", waiting.reason),
            (None, Some(_), None) => "running".to_owned(),
            (None, None, Some(terminated)) => {
                format!("terminated {} {}", terminated.exit_code, terminated.reason)
            }
            other => panic!("{other:?}"),
        };
        let last = found
            .last_state
            .as_ref()
            .and_then(|last| last.terminated.as_ref());
        let last = last
            .map(|last| format!(" | {}", last.exit_code))
            .unwrap_or_default();
        format!("{state} x{}{last}", found.restart_count)
    }

    /// `Initialized ContainersReady Ready` as T or F, each with its reason if it has one.
    pub(super) fn conditions(&mut self) -> String {
        let status = self.status();
        let words: Vec<String> = status
            .conditions
            .iter()
            .filter(|condition| condition.r#type != "PodReadyToStartContainers")
            .map(|condition| match condition.reason.as_str() {
                "" => condition.status[..1].to_owned(),
                reason => format!("{}({reason})", &condition.status[..1]),
            })
            .collect();
        words.join(" ")
    }
}

/// Where a probe or hook connects.
fn connects_to(step: &Step) -> Option<&String> {
    let action = match step {
        Step::Probe(probing) => &probing.action,
        Step::Hook(call) => &call.action,
        Step::SearchPrograms(..)
        | Step::Prepare(_)
        | Step::CheckPaths(..)
        | Step::Start(_)
        | Step::Files(_)
        | Step::Signal(..)
        | Step::Resume(_) => {
            return None;
        }
    };
    if let Action::Connect { address } = action {
        Some(address)
    } else {
        None
    }
}

pub(crate) fn ended(exit_code: i32, reason: &str) -> Ended {
    Ended {
        exit_code,
        signal: 0,
        reason: reason.to_owned(),
        message: String::new(),
        started_at: Some(at(1)),
        finished_at: at(2),
        silent: false,
        usage: None,
    }
}
