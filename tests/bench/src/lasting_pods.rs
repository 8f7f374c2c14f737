//! Pods that run until they are stopped, and on which nodes they run: those of a ReplicaSet, which may overlap when they are replaced, and
//! those of a Job, which must not.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use bosun_client::{Client, Follow};
use bosun_proto::apps_v1::{ReplicaSet, ReplicaSetSpec};
use bosun_proto::batch_v1::{Job, JobSpec};
use bosun_proto::core_v1::{Container, Pod, PodSpec, PodTemplateSpec};
use bosun_proto::meta_v1::{LabelSelector, ObjectMeta};
use bosun_proto::{Key, Object, Resource, Shared};
use tokio::time::{Instant, timeout, timeout_at};

/// The name of the ReplicaSet.
pub(crate) const KEPT: &str = "kept";
/// The name of the Job.
pub(crate) const FENCED: &str = "fenced";
/// The label that says whose pod it is.
const LABEL: &str = "bench";
/// No start and no replacement takes so long.
const CHANGE_MAX: Duration = Duration::from_mins(5);
/// The pause between two looks at all pods. They may be thousands, each with several changes.
const LOOK: Duration = Duration::from_millis(5);

/// Creates the ReplicaSet and the Job, with so many pods each.
pub(crate) async fn create(client: &Client, namespace: &str, pods: usize) -> anyhow::Result<()> {
    client.create(&replica_set(namespace, pods), false).await?;
    client.create(&job(namespace, pods), false).await?;
    Ok(())
}

/// Waits until so many pods of an owner run on nodes that count.
pub(crate) async fn run_on(
    pods: &mut Follow,
    owner: &str,
    count: usize,
    counts: impl Fn(&str) -> bool,
) -> anyhow::Result<()> {
    until(pods, |known| running(known, owner, &counts) == count)
        .await
        .with_context(|| format!("{count} pods of {owner}"))
}

/// Waits until what is known of the pods is as wanted.
pub(crate) async fn until(
    pods: &mut Follow,
    wanted: impl Fn(&BTreeMap<Key, Object>) -> bool,
) -> anyhow::Result<()> {
    let reached = async {
        while !wanted(pods.known()) {
            pods.next().await?;
            let next_look = Instant::now() + LOOK;
            while let Ok(step) = timeout_at(next_look, pods.next()).await {
                step?;
            }
        }
        anyhow::Ok(())
    };
    let reached = timeout(CHANGE_MAX, reached).await;
    reached.with_context(|| format!("not as wanted within {CHANGE_MAX:?}"))?
}

/// How many pods of an owner run on nodes that count.
pub(crate) fn running(known: &BTreeMap<Key, Object>, owner: &str, counts: impl Fn(&str) -> bool) -> usize {
    let runs = |pod: &Pod| {
        let metadata = pod.metadata();
        let phase = pod.status.as_ref().map_or("", |status| &status.phase);
        let node = pod.spec.as_ref().map_or("", |spec| &spec.node_name);
        phase == "Running"
            && metadata.deletion_timestamp.is_none()
            && metadata.labels.get(LABEL).is_some_and(|label| label == owner)
            && counts(node)
    };
    let pods = known.values().filter_map(Pod::from_object);
    pods.filter(|pod| runs(pod)).count()
}

fn template(owner: &str, restart_policy: &str) -> PodTemplateSpec {
    let container = Container {
        name: "main".into(),
        image: "busybox".into(),
        command: vec!["sleep".into(), "1000000".into()],
        ..Container::default()
    };
    PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: [(LABEL.to_owned(), owner.to_owned())].into(),
            ..ObjectMeta::default()
        }),
        spec: Some(Shared::from(PodSpec {
            restart_policy: restart_policy.into(),
            termination_grace_period_seconds: Some(1),
            containers: vec![container].into(),
            ..PodSpec::default()
        })),
    }
}

fn metadata(namespace: &str, name: &str) -> ObjectMeta {
    ObjectMeta {
        name: name.into(),
        namespace: namespace.into(),
        ..ObjectMeta::default()
    }
}

fn replica_set(namespace: &str, pods: usize) -> Object {
    ReplicaSet {
        metadata: Some(metadata(namespace, KEPT)),
        spec: Some(ReplicaSetSpec {
            replicas: i32::try_from(pods).ok(),
            selector: Some(LabelSelector {
                match_labels: [(LABEL.to_owned(), KEPT.to_owned())].into(),
                ..LabelSelector::default()
            }),
            template: Some(template(KEPT, "Always")),
            ..ReplicaSetSpec::default()
        }),
        ..ReplicaSet::default()
    }
    .into()
}

fn job(namespace: &str, pods: usize) -> Object {
    Job {
        metadata: Some(metadata(namespace, FENCED)),
        spec: Some(Shared::from(JobSpec {
            completions: i32::try_from(pods).ok(),
            parallelism: i32::try_from(pods).ok(),
            // Pods that are lost with their nodes count as failures.
            backoff_limit: Some(i32::MAX),
            template: Some(template(FENCED, "Never")),
            ..JobSpec::default()
        })),
        ..Job::default()
    }
    .into()
}
