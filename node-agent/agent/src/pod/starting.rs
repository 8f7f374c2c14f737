//! Starts a container that is due: builds its spec and writes the files of its pod's volumes. If something is
//! missing, that is reported once, and the container waits.

use bosun_host::WallTime;
use bosun_proto::core_v1::PodStatus;
use bosun_proto::node_loss::awaits_permission;
use bosun_proto::pod_runtime::NO_RUNTIME_HANDLER;
use bosun_runtime::{ContainerId, ContainerSpec, Ended, Mount, MountSource};
use chrono::TimeDelta;

use super::container_spec::{SpecError, container_spec};
use super::lifecycle::{Advance, Note, Step};
use super::status::{CONFIG_ERROR, CONTAINER_CREATING};
use super::volumes::files;
use super::{
    ContainerRecord, ContainerState, HookState, NodeFacts, PodRecord, Role, api_access, csi_volumes,
    ignored_fields, image_choice, images, sysctls,
};

/// The pause before a container that could not be prepared is tried again.
pub const RETRY_AFTER: TimeDelta = TimeDelta::seconds(2);

/// Why a container cannot mount a path of the node, with the message for users.
#[derive(Debug)]
pub enum PathProblem {
    /// The path is missing, or of the wrong type.
    Unavailable(String),
    /// The `subPath` leads out of a CSI volume.
    BadSubPath(String),
}

/// Why the server that has sent a pod says that the pod's RuntimeClass cannot be provided.
pub(super) fn missing_handler(sent: &PodStatus) -> Option<String> {
    let found = sent
        .conditions
        .iter()
        .find(|condition| condition.r#type == NO_RUNTIME_HANDLER)?;
    Some(found.message.clone())
}

/// Starts a container, or records why it cannot be started.
pub(super) fn start(
    record: &mut PodRecord,
    index: usize,
    node: &NodeFacts,
    now: WallTime,
    advance: &mut Advance,
) {
    if lacks_handler(record, index, advance) || !image_choice::may_start(record, index, node, advance) {
        return;
    }
    if node.runs_image(&record.pod) {
        let container = &record.containers[index];
        if !container.progress.prepared || record.has_other_image(container) {
            images::prepare(record, index, node, advance);
            return;
        }
    } else if let Some(spec) = record.spec_of(&record.containers[index]) {
        record.containers[index].run_image = spec.image.clone();
    }
    if record.awaited_by(&record.containers[index]).is_some() {
        return;
    }
    if let Some(retry_at) = api_access::account_check(record, node, now) {
        advance.requeue_no_later_than(retry_at);
        record.containers[index].state = ContainerState::Blocked {
            reason: CONTAINER_CREATING,
            message: "the pod's ServiceAccount does not exist yet".to_owned(),
            retry_at: Some(retry_at),
        };
        return;
    }
    let spec = container_spec(record, &record.containers[index], node);
    // No container starts before the files of all volumes are written.
    let ready = spec.and_then(|spec| write_files(record, node, advance).map(|()| spec));
    match ready {
        Ok(spec) => {
            let paths = unchecked_paths(&record.containers[index], &spec, node);
            if !paths.is_empty() {
                record.containers[index].state = ContainerState::Preparing;
                advance.steps.push(Step::CheckPaths(spec.id, paths));
                return;
            }
            launch(record, index, spec, node, advance);
        }
        Err(refusal) => {
            let container = &mut record.containers[index];
            if let Some(reason) = refusal.event {
                let note = refused(container, &refusal.message);
                advance.notes.extend(note.map(|note| Note { reason, ..note }));
            }
            container.state = if refusal.waits {
                ContainerState::Blocked {
                    reason: refusal.reason,
                    message: refusal.message,
                    retry_at: None,
                }
            } else {
                ContainerState::Ended(Ended {
                    exit_code: 128,
                    signal: 0,
                    reason: refusal.reason.to_owned(),
                    message: refusal.message,
                    started_at: None,
                    finished_at: now,
                    silent: false,
                    usage: None,
                })
            };
        }
    }
}

/// Starts a container for which everything is ready, or asks for the permission.
fn launch(
    record: &mut PodRecord,
    index: usize,
    spec: ContainerSpec,
    node: &NodeFacts,
    advance: &mut Advance,
) {
    // Last of all, so that a node which is lost during a long pull costs no attempt.
    if awaits_permission(&record.pod) {
        record.containers[index].state = ContainerState::Waiting;
        record.asks_to_start = true;
        return;
    }
    if !record.has_begun() {
        advance.notes.extend(api_access::obstacle(&record.pod, node));
        advance.notes.extend(ignored_fields::obstacles(&record.pod, node));
        advance.notes.extend(sysctls::obstacle(&record.pod, node));
    }
    record.containers[index].state = ContainerState::Starting;
    advance.steps.push(Step::Start(Box::new(spec)));
}

/// Blocks a container whose pod has not begun, and would not get the sandbox of its RuntimeClass.
fn lacks_handler(record: &mut PodRecord, index: usize, advance: &mut Advance) -> bool {
    let Some(message) = record.missing_handler.clone().filter(|_| !record.has_begun()) else {
        return false;
    };
    let container = &mut record.containers[index];
    let reason = "FailedCreatePodSandBox";
    advance
        .notes
        .extend(refused(container, &message).map(|note| Note { reason, ..note }));
    container.state = ContainerState::Blocked {
        reason,
        message,
        retry_at: None,
    };
    true
}

/// What a container mounts from the node, unless it was checked. That includes exports of NFS servers: a pod can be deleted
/// while its check waits for such a server, but not while its start does.
///
/// Only CSI volumes have their `subPath` checked, which lets the container wait, as in Kubernetes. With other volumes a bad `subPath`
/// fails the start, so that a Job ends instead of waiting for ever.
fn unchecked_paths(container: &ContainerRecord, spec: &ContainerSpec, node: &NodeFacts) -> Vec<Mount> {
    if container.progress.paths_checked {
        return Vec::new();
    }
    let to_check = |mount: &Mount| match &mount.source {
        MountSource::Host { path, .. } if csi_volumes::is_target(node, &spec.id.pod_uid, path) => {
            Some(mount.clone())
        }
        MountSource::Host { .. } => Some(Mount {
            sub_path: String::new(),
            ..mount.clone()
        }),
        MountSource::Volume { .. } => None,
    };
    spec.mounts.iter().filter_map(to_check).collect()
}

impl PodRecord {
    /// Whether a container cannot start because something it refers to is missing.
    pub fn waits_for_something(&self) -> bool {
        self.containers
            .iter()
            .any(|container| matches!(container.state, ContainerState::Blocked { .. }))
    }

    /// The earlier app container whose start or postStart hook this one has to wait for. A container that lacks its image or its
    /// ConfigMap holds up no other. Source: the kubelet.
    pub(crate) fn awaited_by(&self, container: &ContainerRecord) -> Option<&ContainerRecord> {
        if container.role != Role::App {
            return None;
        }
        let apps = self.containers.iter().filter(|other| other.role == Role::App);
        apps.take(container.index).find(|earlier| match &earlier.state {
            ContainerState::Preparing | ContainerState::Starting => true,
            ContainerState::Running { .. } => earlier.progress.post_start == HookState::Running,
            // The sandbox or a volume is not ready yet.
            ContainerState::Blocked { reason, retry_at, .. } => {
                *reason == CONTAINER_CREATING && retry_at.is_some() && container.run == 0
            }
            ContainerState::Waiting | ContainerState::Ended(_) => false,
        })
    }

    /// Handles the result of a check of what a container mounts from the node. Returns what should be reported by an Event.
    pub fn paths_checked(
        &mut self,
        id: &ContainerId,
        result: Result<(), PathProblem>,
        now: WallTime,
    ) -> Option<Note> {
        let index = self.current(id)?;
        if !matches!(self.containers[index].state, ContainerState::Preparing) {
            return None;
        }
        match result {
            Ok(()) => {
                let container = &mut self.containers[index];
                container.state = ContainerState::Waiting;
                container.progress.paths_checked = true;
                None
            }
            Err(PathProblem::Unavailable(problem)) => cannot_start(self, id, &problem, now),
            Err(PathProblem::BadSubPath(problem)) => retry_later(self, id, CONFIG_ERROR, &problem, now),
        }
    }

    /// The check takes long. Returns an Event about it.
    pub fn paths_unanswered(&mut self, id: &ContainerId, problem: &str) -> Option<Note> {
        let index = self.current(id)?;
        refused(&mut self.containers[index], problem)
    }
}

/// The Event about a container that cannot be started. Each problem is reported once.
pub(super) fn refused(container: &mut ContainerRecord, message: &str) -> Option<Note> {
    if container.problem_reported == message {
        return None;
    }
    message.clone_into(&mut container.problem_reported);
    Some(Note {
        warning: true,
        reason: "Failed",
        message: message.to_owned(),
    })
}

/// Writes the files of the pod's volumes, if they may have changed.
pub(super) fn write_files(
    record: &mut PodRecord,
    node: &NodeFacts,
    advance: &mut Advance,
) -> Result<(), SpecError> {
    if record.files_due {
        let files = files(&record.pod, node)?;
        record.files_due = false;
        if !files.is_empty() {
            advance.steps.push(Step::Files(files));
        }
    }
    Ok(())
}

/// Records that a container could not be started for a reason that is not in its spec. It is retried after a while.
pub fn cannot_start(record: &mut PodRecord, id: &ContainerId, problem: &str, now: WallTime) -> Option<Note> {
    retry_later(record, id, CONTAINER_CREATING, problem, now)
}

fn retry_later(
    record: &mut PodRecord,
    id: &ContainerId,
    reason: &'static str,
    problem: &str,
    now: WallTime,
) -> Option<Note> {
    let retry_at = now + RETRY_AFTER;
    let container = record
        .containers
        .iter_mut()
        .find(|container| container.name == id.container && container.run == id.run)?;
    container.state = ContainerState::Blocked {
        reason,
        message: problem.to_owned(),
        retry_at: Some(retry_at),
    };
    record.files_due = true;
    refused(container, problem)
}
