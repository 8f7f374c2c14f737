//! Gives each workload that runs from images an ImagePrefetch, so that the replacement of a pod does not wait for a pull.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_core::kinds::image_copies::with_copies;
use bosun_core::kinds::image_prefetch::{self, WORKLOADS};
use bosun_core::kinds::{job, pod, replica_set, replication_controller, stateful_set};
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::images::{copies, copy_on, loaded_key};
use bosun_proto::images_v1::{ImagePrefetch, ImagePrefetchSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::pod_runtime::from_image;
use bosun_proto::{Key, Kind, Object, Resource, Time};
use bosun_scheduler::prefetch_nodes;

use super::changes_image_nodes;
use crate::controller::{Controller, namespace_lives};

/// How long a pod of a Job must have run. Shorter Jobs cause no write and no pull.
const JOB_SECONDS_MIN: i64 = 30;
/// How often the choice is checked. Nothing else notices that a chosen node has become full, or fails to pull.
const REVIEW_SECONDS: i64 = 300;
/// How many pods of a workload are searched for one that runs from images.
const SAMPLE_PODS_MAX: usize = 20;
/// Up to this many nodes, each change of a node reviews all workloads. A larger cluster rarely lacks candidates.
const SMALL_CLUSTER_NODES_MAX: usize = 20;

/// Creates, changes and deletes ImagePrefetches. Its keys are theirs.
pub(crate) struct PrefetchController;

impl Controller for PrefetchController {
    fn name(&self) -> &'static str {
        "image-prefetch-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        let workloads = WORKLOADS.into_iter().flat_map(|kind| snapshot.list(kind, None));
        let running =
            workloads.filter(|workload| wants_pods(workload) && sample(snapshot, workload).is_some());
        let wanted = running.map(|workload| image_prefetch::key_for(&workload.key()));
        let stored = snapshot.list(Kind::ImagePrefetch, None).map(Object::key);
        Vec::from_iter(wanted.chain(stored).collect::<BTreeSet<Key>>())
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        match change.key.kind {
            Kind::Pod => Vec::from_iter(touched_by_pod(change, snapshot)),
            Kind::ImagePrefetch if change.old.is_none() || change.new.is_none() => vec![change.key.clone()],
            Kind::Node if !changes_image_nodes(change) => Vec::new(),
            Kind::Node if snapshot.count(Kind::Node) <= SMALL_CLUSTER_NODES_MAX => self.keys(snapshot),
            Kind::Node if change.old.is_some() => {
                let all = snapshot.list(Kind::ImagePrefetch, None);
                all.filter(|prefetch| copy_on(prefetch, &change.key.name).is_some())
                    .map(Object::key)
                    .collect()
            }
            kind if WORKLOADS.contains(&kind)
                && snapshot.count(Kind::ImagePrefetch) > 0
                && !change.new.as_ref().is_some_and(wants_pods) =>
            {
                let key = image_prefetch::key_for(&change.key);
                Vec::from_iter(snapshot.get(&key).map(Object::key))
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let stored = snapshot.get(key);
        let workload = image_prefetch::workload_of(key).and_then(|workload| snapshot.get(&workload));
        let workload =
            workload.filter(|workload| wants_pods(workload) && namespace_lives(snapshot, &key.namespace));
        let Some(workload) = workload else {
            plan.writes.extend(stored.map(Write::delete));
            return plan;
        };
        let Some(pod) = sample(snapshot, workload) else {
            // While no pod runs, a replacement is on its way and needs the nodes. A pod that runs is a host process.
            if first_pods(snapshot, workload).any(|pod| is_running(pod)) {
                plan.writes.extend(stored.map(Write::delete));
            }
            return plan;
        };
        let due = pod::status(pod)
            .start_time
            .unwrap_or(now)
            .plus_seconds(JOB_SECONDS_MIN);
        if workload.kind() == Kind::Job && stored.is_none() && now < due {
            plan.requeue_at(due);
            return plan;
        }
        plan.requeue_at(now.plus_seconds(REVIEW_SECONDS));
        match (stored, wanted(snapshot, key, workload, pod, now)) {
            (Some(stored), Some(wanted)) => plan.conclude(snapshot, stored, wanted),
            (None, Some(wanted)) => plan.writes.push(Write::Create(wanted)),
            (_, None) => plan.writes.extend(stored.map(Write::delete)),
        }
        plan
    }
}

/// The key to decide about when a pod has begun to run from its images.
fn touched_by_pod(change: &Change, snapshot: &Snapshot) -> Option<Key> {
    let pod = Pod::from_object(change.new.as_ref()?).filter(|pod| runs_from_images(pod))?;
    let old = change.old.as_ref().and_then(Pod::from_object);
    if old.is_some_and(|old| runs_from_images(old)) || snapshot.count(Kind::Node) < 2 {
        return None;
    }
    let key = image_prefetch::key_for_pod(pod)?;
    let Some(stored) = snapshot.get(&key) else {
        return Some(key);
    };
    let is_news = match image_prefetch::workload_of(&key)?.kind {
        // New pods prefer the chosen nodes. Choosing others each time would cost a large Job writes and pulls for each pod.
        Kind::Job => job_runs_alone(snapshot, pod),
        Kind::ReplicaSet | Kind::ReplicationController => {
            copy_on(stored, &pod::spec(pod).node_name).is_some()
        }
        // Its images can change.
        _ => true,
    };
    is_news.then_some(key)
}

/// Whether the pod's Job needs only one success. Then a new pod is a replacement.
fn job_runs_alone(snapshot: &Snapshot, pod: &Pod) -> bool {
    let owner = snapshot.controller::<Job>(pod.metadata());
    owner.is_some_and(|owner| job::spec(owner).completions == Some(1))
}

/// The ImagePrefetch for a workload with this pod. `None` if there is nothing to pull, or no node for it.
fn wanted(snapshot: &Snapshot, key: &Key, workload: &Object, pod: &Pod, now: Time) -> Option<Object> {
    let spec = spec_for(snapshot, pod)?;
    let mut prefetch = snapshot.find_key::<ImagePrefetch>(key).map_or_else(
        || ImagePrefetch {
            metadata: Some(ObjectMeta {
                namespace: key.namespace.to_string(),
                name: key.name.to_string(),
                ..ObjectMeta::default()
            }),
            ..ImagePrefetch::default()
        },
        |stored| stored.as_ref().clone(),
    );
    if prefetch.spec.as_ref() != Some(&spec) {
        prefetch.spec = Some(spec);
        prefetch.metadata_mut().generation += 1;
    }
    let prefetch = Object::from(prefetch);
    // A node whose pod still starts goes on pulling.
    let pods = snapshot.open_pods_of(&workload.metadata().uid);
    let occupied = pods
        .filter(|pod| is_running(pod))
        .map(|pod| pod::spec(pod).node_name.as_str());
    let nodes = prefetch_nodes(snapshot, pod, copies(&prefetch), &occupied.collect(), now);
    (!nodes.is_empty()).then(|| with_copies(prefetch, nodes))
}

fn spec_for(snapshot: &Snapshot, pod: &Pod) -> Option<ImagePrefetchSpec> {
    let spec = pod::spec(pod);
    let is_loaded = |image: &str| {
        snapshot
            .get(&loaded_key(&pod.metadata().namespace, image))
            .is_some()
    };
    let containers = spec.init_containers.iter().chain(&spec.containers);
    let images: BTreeSet<String> = containers
        .filter(|container| container.image_pull_policy != "Never" || is_loaded(&container.image))
        .map(|container| container.image.clone())
        .collect();
    let secrets = spec.image_pull_secrets.iter();
    (!images.is_empty()).then(|| ImagePrefetchSpec {
        images: Vec::from_iter(images),
        image_pull_secrets: secrets.map(|secret| secret.name.clone()).collect(),
    })
}

/// A pod of the workload that runs from its images: of a Job the oldest, and else the newest, which has the current images.
fn sample<'a>(snapshot: &'a Snapshot, workload: &Object) -> Option<&'a Arc<Pod>> {
    let running = first_pods(snapshot, workload).filter(|pod| runs_from_images(pod));
    match workload.kind() {
        Kind::Job => running.min_by_key(|pod| pod::status(pod).start_time),
        _ => running.max_by_key(|pod| pod.metadata().creation_timestamp),
    }
}

fn first_pods<'a>(snapshot: &'a Snapshot, workload: &Object) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
    snapshot
        .open_pods_of(&workload.metadata().uid)
        .take(SAMPLE_PODS_MAX)
}

fn is_running(pod: &Pod) -> bool {
    pod::status(pod).phase == "Running"
}

fn runs_from_images(pod: &Pod) -> bool {
    is_running(pod) && from_image(pod) == Some(true)
}

/// Whether the workload would replace a pod.
fn wants_pods(workload: &Object) -> bool {
    let is_active = match workload {
        Object::ReplicationController(set) => replication_controller::spec(set).replicas != Some(0),
        Object::ReplicaSet(set) => replica_set::spec(set).replicas != Some(0),
        Object::StatefulSet(set) => stateful_set::spec(set).replicas != Some(0),
        Object::Job(job) => job::outcome_of(job).is_none() && job::spec(job).suspend != Some(true),
        _ => false,
    };
    is_active && workload.metadata().deletion_timestamp.is_none()
}
