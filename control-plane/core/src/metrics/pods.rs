//! The metrics of pods.

use bosun_proto::Resource;
use bosun_proto::core_v1::{PersistentVolumeClaimVolumeSource, Pod};

use super::containers::{Init, Regular};
use super::text::push_label;
use super::{
    Measured, Metric, Samples, add_condition, add_owners, add_time, containers, counter, gauge, true_or_false,
};
use crate::kinds::controller_of;
use crate::kinds::pod::{condition, finished_at, is_finished, spec, status};

const PHASES: [&str; 5] = ["Pending", "Succeeded", "Failed", "Unknown", "Running"];

impl Measured for Pod {
    const METRICS: &'static [Metric<Self>] = &[
        gauge("kube_pod_info", "What a pod is.", add_info),
        gauge(
            "kube_pod_created",
            "When a pod was created, in seconds since 1970.",
            |pod: &Self, samples| add_time(samples, pod.metadata().creation_timestamp),
        ),
        gauge(
            "kube_pod_start_time",
            "When an agent has taken up a pod, in seconds since 1970.",
            |pod: &Self, samples| add_time(samples, status(pod).start_time),
        ),
        gauge(
            "kube_pod_completion_time",
            "When the last container of a finished pod has ended, in seconds since 1970.",
            |pod: &Self, samples| {
                let end = finished_at(pod).filter(|_| is_finished(pod));
                add_time(samples, end);
            },
        ),
        gauge(
            "kube_pod_deletion_timestamp",
            "When the deletion of a pod has to end, in seconds since 1970.",
            |pod: &Self, samples| add_time(samples, pod.metadata().deletion_timestamp),
        ),
        gauge(
            "kube_pod_owner",
            "Which object a pod belongs to.",
            |pod: &Self, samples| add_owners(pod.metadata(), samples),
        ),
        gauge("kube_pod_status_phase", "The phase of a pod.", add_phase),
        gauge(
            "kube_pod_status_ready",
            "Whether a pod is ready.",
            |pod: &Self, samples| {
                if let Some(ready) = condition(pod, "Ready") {
                    add_condition(samples, &[], "condition", &ready.status);
                }
            },
        ),
        gauge(
            "kube_pod_status_reason",
            "Why a pod has its phase.",
            |pod: &Self, samples| {
                let reason = &status(pod).reason;
                if !reason.is_empty() {
                    samples.add(&[("reason", reason)], 1);
                }
            },
        ),
        gauge(
            "kube_pod_status_unschedulable",
            "That no node can take a pod.",
            |pod: &Self, samples| {
                if condition(pod, "PodScheduled").is_some_and(|scheduled| scheduled.status == "False") {
                    samples.add(&[], 1);
                }
            },
        ),
        gauge(
            "kube_pod_status_scheduled",
            "Whether a pod has a node.",
            |pod: &Self, samples| {
                if let Some(scheduled) = condition(pod, "PodScheduled") {
                    add_condition(samples, &[], "condition", &scheduled.status);
                }
            },
        ),
        gauge(
            "kube_pod_status_scheduled_time",
            "When a pod got its node, in seconds since 1970.",
            |pod: &Self, samples| {
                let scheduled = condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "True");
                add_time(
                    samples,
                    scheduled.and_then(|scheduled| scheduled.last_transition_time),
                );
            },
        ),
        gauge(
            "kube_pod_restart_policy",
            "The restartPolicy of a pod.",
            |pod: &Self, samples| samples.add(&[("type", &spec(pod).restart_policy)], 1),
        ),
        gauge(
            "kube_pod_spec_volumes_persistentvolumeclaims_info",
            "The PersistentVolumeClaims of a pod.",
            |pod: &Self, samples| add_claims(pod, samples, |_| 1),
        ),
        gauge(
            "kube_pod_spec_volumes_persistentvolumeclaims_readonly",
            "Whether a pod may only read a PersistentVolumeClaim.",
            |pod: &Self, samples| add_claims(pod, samples, |claim| i32::from(claim.read_only)),
        ),
        gauge(
            "kube_pod_container_info",
            "What a container is.",
            containers::info,
        ),
        gauge(
            "kube_pod_container_status_waiting",
            "Whether a container waits for its start.",
            containers::waiting::<Regular>,
        ),
        gauge(
            "kube_pod_container_status_waiting_reason",
            "Why a container waits.",
            containers::waiting_reason::<Regular>,
        ),
        gauge(
            "kube_pod_container_status_running",
            "Whether a container runs.",
            containers::running::<Regular>,
        ),
        gauge(
            "kube_pod_container_status_terminated",
            "Whether a container has ended.",
            containers::terminated::<Regular>,
        ),
        gauge(
            "kube_pod_container_status_terminated_reason",
            "Why a container has ended.",
            containers::terminated_reason::<Regular>,
        ),
        gauge(
            "kube_pod_container_status_last_terminated_reason",
            "Why the run before the current one has ended.",
            containers::last_terminated_reason::<Regular>,
        ),
        gauge(
            "kube_pod_container_status_last_terminated_exitcode",
            "The exit code of the run before the current one.",
            containers::last_terminated_exit_code::<Regular>,
        ),
        gauge(
            "kube_pod_container_status_ready",
            "Whether a container is ready.",
            containers::ready::<Regular>,
        ),
        counter(
            "kube_pod_container_status_restarts_total",
            "How often a container was restarted.",
            containers::restarts::<Regular>,
        ),
        gauge(
            "kube_pod_container_resource_requests",
            "What a container requests.",
            containers::requests::<Regular>,
        ),
        gauge(
            "kube_pod_container_resource_limits",
            "What a container may use.",
            containers::limits::<Regular>,
        ),
        gauge(
            "kube_pod_container_state_started",
            "When a container was started, in seconds since 1970.",
            containers::started,
        ),
        gauge(
            "kube_pod_init_container_info",
            "What an init container is.",
            containers::init_info,
        ),
        gauge(
            "kube_pod_init_container_status_waiting",
            "Whether an init container waits for its start.",
            containers::waiting::<Init>,
        ),
        gauge(
            "kube_pod_init_container_status_waiting_reason",
            "Why an init container waits.",
            containers::waiting_reason::<Init>,
        ),
        gauge(
            "kube_pod_init_container_status_running",
            "Whether an init container runs.",
            containers::running::<Init>,
        ),
        gauge(
            "kube_pod_init_container_status_terminated",
            "Whether an init container has ended.",
            containers::terminated::<Init>,
        ),
        gauge(
            "kube_pod_init_container_status_terminated_reason",
            "Why an init container has ended.",
            containers::terminated_reason::<Init>,
        ),
        gauge(
            "kube_pod_init_container_status_last_terminated_reason",
            "Why the previous run of an init container has ended.",
            containers::last_terminated_reason::<Init>,
        ),
        gauge(
            "kube_pod_init_container_status_ready",
            "Whether an init container is ready.",
            containers::ready::<Init>,
        ),
        counter(
            "kube_pod_init_container_status_restarts_total",
            "How often an init container was restarted.",
            containers::restarts::<Init>,
        ),
        gauge(
            "kube_pod_init_container_resource_requests",
            "What an init container requests.",
            containers::requests::<Init>,
        ),
        gauge(
            "kube_pod_init_container_resource_limits",
            "What an init container may use.",
            containers::limits::<Init>,
        ),
    ];

    fn push_labels(&self, labels: &mut String) {
        let metadata = self.metadata();
        push_label(labels, "namespace", &metadata.namespace);
        push_label(labels, "pod", &metadata.name);
        push_label(labels, "uid", &metadata.uid);
    }
}

fn add_info(pod: &Pod, samples: &mut Samples<'_>) {
    let (spec, status) = (spec(pod), status(pod));
    let owner = controller_of(pod.metadata());
    samples.add(
        &[
            ("host_ip", &status.host_ip),
            ("pod_ip", &status.pod_ip),
            ("node", &spec.node_name),
            ("created_by_kind", owner.map_or("", |owner| &owner.kind)),
            ("created_by_name", owner.map_or("", |owner| &owner.name)),
            ("priority_class", &spec.priority_class_name),
            ("host_network", true_or_false(spec.host_network)),
        ],
        1,
    );
}

fn add_phase(pod: &Pod, samples: &mut Samples<'_>) {
    let current = &status(pod).phase;
    for phase in PHASES {
        samples.add(&[("phase", phase)], i32::from(current == phase));
    }
}

fn add_claims(pod: &Pod, samples: &mut Samples<'_>, value: fn(&PersistentVolumeClaimVolumeSource) -> i32) {
    for volume in &spec(pod).volumes {
        let source = volume.volume_source.as_ref();
        if let Some(claim) = source.and_then(|source| source.persistent_volume_claim.as_deref()) {
            let labels = [
                ("volume", &*volume.name),
                ("persistentvolumeclaim", &*claim.claim_name),
            ];
            samples.add(&labels, value(claim));
        }
    }
}
