//! Prepares containers with images: when to request the image and sandbox, and what follows from the result. The
//! runtime does the work ([`bosun_runtime::Preparation`]).

use std::time::Duration;

use bosun_host::WallTime;
use bosun_proto::Backoff;
use bosun_proto::core_v1::{Container, Pod};
use bosun_proto::pod_runtime::{HOST_CLASS, PULLING};
use bosun_runtime::{ContainerId, PortMapping, Preparation, PrepareError, Prepared, PullPolicy, SandboxSpec};
use chrono::TimeDelta;

use super::container_spec::{host_aliases, hostname};
use super::image_choice::ImageChoice;
use super::lifecycle::{Advance, Note, Step};
use super::security_context::is_privileged;
use super::starting::{RETRY_AFTER, refused};
use super::status::CONTAINER_CREATING;
use super::{ContainerRecord, ContainerState, NodeFacts, PodRecord, api_access, image_name, pull_secrets};

/// The pauses after failed pulls. Source: Kubernetes.
pub(super) const PULL_BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_mins(5));
/// How long the status shows why a pull has failed. After that, it shows that the next attempt is being waited for.
const FAILURE_TOLD: TimeDelta = TimeDelta::seconds(2);
/// The reason in the status after a failed pull.
const ERR_IMAGE_PULL: &str = "ErrImagePull";

/// Asks the runtime to prepare a container, or records why that is impossible.
pub(super) fn prepare(record: &mut PodRecord, index: usize, node: &NodeFacts, advance: &mut Advance) {
    let container = &record.containers[index];
    let Some(spec) = record.spec_of(container) else {
        return;
    };
    let run_image = spec.image.clone();
    if let Err(problem) = image_name::check(&spec.image) {
        let message = format!("container {:?}: image: {problem}", spec.name);
        let container = &mut record.containers[index];
        container.run_image = run_image;
        advance.notes.extend(refused(container, &message));
        container.state = ContainerState::Blocked {
            reason: "InvalidImageName",
            message,
            retry_at: None,
        };
        return;
    }
    let found = pull_secrets::find(&record.pod, &spec.image, &node.settings);
    if !found.missing.is_empty() && container.failed_pulls == 0 {
        advance.notes.push(Note {
            warning: true,
            reason: "FailedToRetrieveImagePullSecret",
            message: format!(
                "imagePullSecrets: {} cannot be used; pulling the image may fail",
                found.missing.join(", ")
            ),
        });
    }
    let preparation = Preparation {
        id: record.container_id(container),
        image: spec.image.clone(),
        pull: pull_policy(spec),
        credentials: found.credentials,
        sandbox: sandbox(&record.pod, node),
        image_only: record.inspected_container().is_some(),
    };
    record.containers[index].run_image = run_image;
    record.containers[index].state = ContainerState::Preparing;
    advance.steps.push(Step::Prepare(Box::new(preparation)));
}

/// When the image of a container is pulled.
pub fn pull_policy(container: &bosun_proto::core_v1::Container) -> PullPolicy {
    match container.image_pull_policy.as_str() {
        "Always" => PullPolicy::Always,
        "Never" => PullPolicy::Never,
        _ => PullPolicy::IfMissing,
    }
}

fn sandbox(pod: &Pod, node: &NodeFacts) -> SandboxSpec {
    let meta = pod.metadata.clone().unwrap_or_default();
    let host_network = uses_host_network(pod);
    let containers = || {
        let specs = pod.spec.iter();
        specs.flat_map(|spec| spec.init_containers.iter().chain(&spec.containers))
    };
    SandboxSpec {
        namespace: meta.namespace,
        pod: meta.name,
        hostname: hostname(pod),
        host_network,
        host_pid: uses_host_pid(pod),
        privileged: containers().any(|container| is_privileged(container.security_context.as_deref())),
        several_containers: containers().count() > 1,
        host_aliases: host_aliases(pod),
        sysctls: super::sysctls::wanted(pod),
        bridge: super::network::bridge_for(pod, node),
        uses_api: api_access::is_wanted(pod),
        ports: containers()
            .flat_map(mappings)
            .filter(|_| !host_network)
            .collect(),
    }
}

/// Whether the pod sees the processes of the node.
pub(super) fn uses_host_pid(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| spec.host_pid)
}

/// Whether the pod uses the node's network.
pub(crate) fn uses_host_network(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| spec.host_network)
}

fn mappings(container: &Container) -> impl Iterator<Item = PortMapping> {
    container.ports.iter().filter_map(|port| {
        let number = |number: i32| u16::try_from(number).ok().filter(|number| *number != 0);
        Some(PortMapping {
            host_address: port.host_ip.clone(),
            host_port: number(port.host_port)?,
            port: number(port.container_port)?,
            protocol: match port.protocol.as_str() {
                "" => "TCP".to_owned(),
                protocol => protocol.to_owned(),
            },
        })
    })
}

/// The pause after this many failed pulls.
fn back_off(failures: u32) -> TimeDelta {
    TimeDelta::seconds(PULL_BACKOFF.after(failures).as_secs().cast_signed())
}

/// Changes the status from the failed pull to the pause before the next one.
pub(super) fn show_pull_back_off(container: &mut ContainerRecord, now: WallTime, advance: &mut Advance) {
    let wait = back_off(container.failed_pulls);
    if let ContainerState::Blocked {
        reason,
        message,
        retry_at: Some(retry_at),
    } = &mut container.state
        && *reason == ERR_IMAGE_PULL
    {
        let told_until = *retry_at - wait + FAILURE_TOLD;
        if now < told_until {
            advance.requeue_no_later_than(told_until);
        } else {
            *reason = "ImagePullBackOff";
            *message = format!(
                "waiting {} s before the next attempt: {message}",
                wait.num_seconds()
            );
        }
    }
}

impl PodRecord {
    /// Handles the result of a preparation. Returns what should be reported by an Event.
    pub fn prepared(
        &mut self,
        id: &ContainerId,
        result: Result<Prepared, PrepareError>,
        now: WallTime,
    ) -> Option<Note> {
        let index = self.current(id)?;
        if !matches!(self.containers[index].state, ContainerState::Preparing) {
            return None;
        }
        let image = self.containers[index].run_image.clone();
        self.containers[index].progress.pulled_bytes = None;
        let is_absent = matches!(result, Err(PrepareError::NoImage | PrepareError::Absent(_)));
        let (reason, mut message, wait) = match result {
            Ok(prepared) => {
                let note = prepared.pulled_in.map(|time| pulled(&image, time));
                if self.inspected_container().is_some() {
                    self.image_inspected(index, &prepared, now);
                } else {
                    self.take_prepared(index, prepared);
                }
                return note;
            }
            Err(PrepareError::Other(problem)) => (CONTAINER_CREATING, problem, RETRY_AFTER),
            Err(PrepareError::NoImage) => {
                let message = format!("image {image:?} is not on the node, and imagePullPolicy is Never");
                let wait = self.containers[index].pull_failed();
                ("ErrImageNeverPull", message, wait)
            }
            Err(PrepareError::Absent(problem) | PrepareError::Pull(problem)) => {
                let message = format!("image {image:?} cannot be pulled: {problem}");
                (ERR_IMAGE_PULL, message, self.containers[index].pull_failed())
            }
        };
        if reason != CONTAINER_CREATING && self.may_fall_back() {
            if is_absent || !self.may_need_entrypoint() {
                // The workload gets a Warning. Only a pod that is about to fail gets one of its own.
                let lacks_program = self.inspected_container().is_none();
                self.fall_back(index, &message, now);
                return refused(&mut self.containers[index], &message).filter(|_| lacks_program);
            }
            message = format!(
                "{message}; the pod waits, because args without command may be for the image's entrypoint; to run them on the \
                 host, set runtimeClassName: {HOST_CLASS}"
            );
        }
        let container = &mut self.containers[index];
        let note = refused(container, &message);
        container.state = ContainerState::Blocked {
            reason,
            message,
            retry_at: Some(now + wait),
        };
        note
    }

    /// The image of a container is still being pulled. Returns an Event about it.
    pub fn pulling(&mut self, id: &ContainerId) -> Option<Note> {
        let index = self.current(id)?;
        let container = &mut self.containers[index];
        container.progress.pulled_bytes.get_or_insert_default();
        let image = &container.run_image;
        matches!(container.state, ContainerState::Preparing).then(|| Note {
            warning: false,
            reason: "Pulling",
            message: format!("pulling image {image:?}"),
        })
    }

    /// Notes how many bytes of a container's image have arrived, and of how many.
    pub fn pull_progressed(&mut self, id: &ContainerId, bytes: (u64, u64)) {
        if let Some(index) = self.current(id) {
            self.containers[index].progress.pulled_bytes = Some(bytes);
        }
    }

    fn take_prepared(&mut self, index: usize, prepared: Prepared) {
        let Prepared {
            address,
            image_id,
            image_user,
            ..
        } = prepared;
        self.image_choice = ImageChoice::Made;
        if let Some(address) = address {
            self.pod.status.get_or_insert_default().pod_ip = address;
        }
        let container = &mut self.containers[index];
        container.failed_pulls = 0;
        container.image = Some(Image {
            id: image_id,
            user: image_user,
        });
        container.state = ContainerState::Waiting;
        container.progress.prepared = true;
    }

    /// The pod's own address or, if it has none, the node's.
    pub fn address<'a>(&'a self, node: &'a NodeFacts) -> &'a str {
        address(&self.pod, node)
    }

    /// The address of a pod that has a network of its own.
    pub fn own_address(&self) -> Option<std::net::Ipv4Addr> {
        own_address(&self.pod)?.parse().ok()
    }

    /// Where probes and hooks connect to first.
    pub(crate) fn probe_address<'a>(&'a self, node: &'a NodeFacts) -> &'a str {
        own_address(&self.pod).unwrap_or(&node.probe_address)
    }
}

/// The Event about a finished pull.
fn pulled(image: &str, time: Duration) -> Note {
    Note {
        warning: false,
        reason: "Pulled",
        // Servers read the time in it for traces.
        message: format!("pulled image {image:?} in {:.1} s", time.as_secs_f64()),
    }
}

/// [`PodRecord::address`]
pub(super) fn address<'a>(pod: &'a Pod, node: &'a NodeFacts) -> &'a str {
    let of_host = pod.status.as_ref().map(|status| status.host_ip.as_str());
    own_address(pod)
        .or(of_host.filter(|address| !address.is_empty()))
        .unwrap_or(&node.address)
}

/// Whether the pod has a network of its own.
pub(super) fn has_own_address(pod: &Pod) -> bool {
    own_address(pod).is_some()
}

fn own_address(pod: &Pod) -> Option<&str> {
    let status = pod.status.as_ref()?;
    Some(status.pod_ip.as_str()).filter(|address| !address.is_empty())
}

/// What is known of the image of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    /// Its ID.
    pub id: String,
    /// The user in its configuration; often empty.
    pub user: String,
}

impl ContainerRecord {
    /// How far the pull of its image is, for users. Empty unless a pull takes long.
    pub(super) fn pull_message(&self) -> String {
        const MEGABYTE: u64 = 1_000_000;
        let image = &self.run_image;
        match self.progress.pulled_bytes {
            None => String::new(),
            Some((_, 0)) => format!("{PULLING} {image:?}"),
            Some((done, total)) => format!(
                "{PULLING} {image:?}: {} of {} MB",
                done / MEGABYTE,
                total.div_ceil(MEGABYTE)
            ),
        }
    }

    /// Counts a failed pull. Returns the pause before the next one.
    fn pull_failed(&mut self) -> TimeDelta {
        self.failed_pulls = self.failed_pulls.saturating_add(1);
        back_off(self.failed_pulls)
    }
}

#[cfg(test)]
#[path = "images_tests.rs"]
mod tests;
