//! Explains a verdict: what keeps pods from running, and where one machine differs from a real cluster.

use bosun_core::kinds::{self, pod, problem};
use bosun_proto::core_v1::{ContainerStateTerminated, Pod};
use bosun_proto::{Object, Resource as _};

use crate::trial::history::{History, Seen};

/// Why a Pod does not survive its node.
pub(in crate::trial) const NO_OWNER: &str =
    "nothing replaces a pod without an owner, so use a Job or a Deployment";
/// How many of the last lines of a crashed container a verdict shows.
const LINES_MAX: usize = 3;
/// How many characters of each line it shows.
const LINE_CHARACTERS_MAX: usize = 160;

/// A container that has ended by itself, and should not have.
pub(in crate::trial) struct Crash<'a> {
    pub(in crate::trial) pod: &'a Pod,
    pub(in crate::trial) container: &'a str,
    /// The container waits for its next run, or is in it.
    pub(in crate::trial) is_previous: bool,
    end: &'a ContainerStateTerminated,
}

impl Crash<'_> {
    pub(super) fn text(&self) -> String {
        format!(
            "container {} has exited with code {}",
            self.container, self.end.exit_code
        )
    }
}

/// The latest crash among the pods of a subject.
pub(in crate::trial) fn crash<'a>(history: &'a History, subject: &'a Seen) -> Option<Crash<'a>> {
    let mut crashes = Vec::new();
    for pod in history
        .parts_of(subject)
        .filter_map(|seen| Pod::from_object(&seen.object))
    {
        for container in pod::container_statuses(pod) {
            // A container that is being stopped may exit with any code.
            let is_stopped = pod.metadata().deletion_timestamp.is_some() || pod::is_disrupted(pod);
            let present = container
                .state
                .as_ref()
                .and_then(|state| state.terminated.as_ref());
            let present = present.filter(|end| end.exit_code != 0 && !is_stopped);
            let is_init = pod::spec(pod)
                .init_containers
                .iter()
                .any(|init| init.name == container.name);
            let previous = container
                .last_state
                .as_ref()
                .and_then(|state| state.terminated.as_ref());
            if let Some(end) = present.or(previous.filter(|end| end.exit_code != 0 || !is_init))
                && ["Completed", "Error", "OOMKilled", "StartError"].contains(&end.reason.as_str())
            {
                crashes.push(Crash {
                    pod,
                    container: &container.name,
                    is_previous: present.is_none(),
                    end,
                });
            }
        }
    }
    crashes.into_iter().max_by_key(|crash| crash.end.finished_at)
}

/// What is known about why a subject is broken.
pub(in crate::trial) fn of(history: &History, subject: &Seen) -> Vec<String> {
    let mut existing = history.parts_of(subject).filter(|seen| seen.until.is_none());
    let mut reasons = Vec::from_iter(existing.find_map(|seen| obstacle(&seen.object)));
    let Some(crash) = crash(history, subject) else {
        return reasons;
    };
    let output = if subject.output.is_empty() {
        &crash.end.message
    } else {
        &subject.output
    };
    let lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
    let lines: Vec<String> = lines
        .map(|line| line.chars().take(LINE_CHARACTERS_MAX).collect())
        .collect();
    reasons.push(match &lines[lines.len().saturating_sub(LINES_MAX)..] {
        [] => crash.text(),
        last => format!("{}: \"{}\"", crash.text(), last.join(" | ")),
    });
    // Nodes without networks of their own have addresses of loopback.
    let shares_ports = pod::status(crash.pod).pod_ip.starts_with("127.");
    let may_listen =
        output.to_lowercase().contains("in use") || pod::spec(crash.pod).running_ports().next().is_some();
    if shares_ports && may_listen {
        reasons.push(
            "all nodes of this trial share the machine's ports, so if a port is taken, listen on status.podIP, or run as root with \
             cut-node among the faults".into(),
        );
    }
    reasons
}

fn obstacle(object: &Object) -> Option<String> {
    match object {
        Object::Pod(pod) => pod::obstacle(pod),
        Object::Job(job) => problem::of_job(job).map(|found| found.message),
        Object::ReplicationController(set) => {
            obstacle(&kinds::replication_controller::as_replica_set(set).into())
        }
        Object::ReplicaSet(set) => {
            let mut conditions = set.status.as_ref()?.conditions.iter();
            Some(
                conditions
                    .find(|found| found.r#type == "ReplicaFailure")?
                    .message
                    .clone(),
            )
        }
        _ => None,
    }
}

/// Why a pod cannot get or run its image. Waiting would not help, because the nodes of a trial ask no registry.
pub(in crate::trial) fn unusable_image(history: &History) -> Option<String> {
    let mut pods = history
        .objects
        .values()
        .filter_map(|seen| Pod::from_object(&seen.object));
    pods.find_map(|pod| {
        let mut waits =
            pod::container_statuses(pod).filter_map(|container| container.state.as_ref()?.waiting.as_ref());
        let wait = waits.find(|wait| wait.reason.contains("Image"))?;
        Some(format!(
            "pod {} cannot start: {}",
            pod.metadata().name,
            wait.message
        ))
    })
}

/// Warns of a `hostPath`, in which a replacement finds the files that its predecessor wrote on another node.
pub(super) fn shared_disk(subject: &Seen) -> Option<String> {
    let (spec, _) = kinds::pod_spec_and_path(&subject.object)?;
    let source = spec
        .volumes
        .iter()
        .find_map(|volume| volume.volume_source.as_ref()?.host_path.as_ref())?;
    Some(format!(
        "warning: all nodes of this trial share the hostPath {}, which real nodes do not",
        source.path
    ))
}
