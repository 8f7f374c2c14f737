//! The spans of a pod: how long it waited for a node, for its first container and for images, and how long its containers ran.

use bosun_proto::Resource;
use bosun_proto::core_v1::{ContainerStateTerminated, ContainerStatus, Event, Pod};
use bosun_proto::scalars::Time;
use uuid::Uuid;

use super::{Attribute, Span, cut, lifetime, surroundings};
use crate::kinds::pod;
use crate::state::Snapshot;

/// The reason of the Event about an image that the agent has pulled.
const PULLED: &str = "Pulled";

/// A run of a container from its start to its end.
struct Run<'a> {
    container: &'a ContainerStatus,
    /// How many runs came before.
    number: i32,
    start: Time,
    end: Time,
    result: &'a ContainerStateTerminated,
}

/// The spans of a pod that has ended. The last one is that of the whole pod.
pub(super) fn spans(snapshot: &Snapshot, pod: &Pod, end: Time) -> Vec<Span> {
    let metadata = pod.metadata();
    let Some(mut whole) = lifetime("pod", metadata, end) else {
        return Vec::new();
    };
    let part = |name: &str, start, end| whole.part(part_id(&metadata.uid, name), name, start, end);
    let scheduled = pod::condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "True");
    let bound = scheduled.and_then(|scheduled| scheduled.last_transition_time);
    let mut spans = vec![part("schedule", whole.start, bound.unwrap_or(whole.end))];
    let runs = runs(pod);
    let first_runs = runs.iter().filter(|run| run.number == 0);
    let first_start = first_runs.map(|run| run.start).min();
    // Only the last two runs of each container are known, so the first start may be unknown.
    let started = first_start.or_else(|| runs.is_empty().then_some(whole.end));
    if let (Some(bound), Some(started)) = (bound, started) {
        spans.push(part("start", bound, started));
    }
    spans.extend(runs.iter().map(|run| of_run(&whole, &metadata.uid, run)));
    whole.attributes = vec![
        ("k8s.pod.name", metadata.name.as_str().into()),
        ("k8s.pod.uid", metadata.uid.as_str().into()),
        ("k8s.node.name", pod::spec(pod).node_name.as_str().into()),
    ];
    whole.attributes.extend(surroundings(snapshot, metadata));
    whole.failure = failure(pod);
    spans.push(whole);
    spans
}

/// The span of an image that was pulled for a pod, from the Event in which the agent says how long it took.
pub(super) fn pull(snapshot: &Snapshot, event: &Event) -> Option<Span> {
    if event.reason != PULLED {
        return None;
    }
    let about = event.involved_object.as_ref()?;
    let pod = snapshot.find::<Pod>(&about.namespace, &about.name)?;
    let metadata = pod.metadata();
    if metadata.uid != about.uid {
        return None;
    }
    let end = event.first_timestamp?;
    let whole = lifetime("pod", metadata, end)?;
    let start = end.plus_millis(-pulled_millis(&event.message)?).max(whole.start);
    let id = part_id(&metadata.uid, &event.metadata().name);
    let image = event.message.split('"').nth(1).unwrap_or_default();
    Some(Span {
        attributes: vec![("container.image.name", image.into())],
        ..whole.part(id, "pull image", start, end)
    })
}

/// The time in `pulled image "busybox" in 3.2 s`, as node-agent/agent/src/pod/images.rs writes it. Released agents report the time in no other form.
fn pulled_millis(message: &str) -> Option<i64> {
    let (_, time) = message.rsplit_once(" in ")?;
    let (seconds, tenths) = time.strip_suffix(" s")?.split_once('.')?;
    let (seconds, tenths): (u32, u8) = (seconds.parse().ok()?, tenths.parse().ok()?);
    Some(i64::from(seconds) * 1_000 + i64::from(tenths) * 100)
}

/// The id of a span within a pod.
fn part_id(pod_uid: &str, name: &str) -> u64 {
    let space = Uuid::try_parse(pod_uid).unwrap_or(Uuid::NAMESPACE_OID);
    Uuid::new_v5(&space, name.as_bytes()).as_u64_pair().0
}

/// The last two runs of each container, as far as they have ended.
fn runs(pod: &Pod) -> Vec<Run<'_>> {
    let status = pod::status(pod);
    let containers = status
        .init_container_statuses
        .iter()
        .chain(&status.container_statuses);
    containers.flat_map(runs_of).collect()
}

fn runs_of(container: &ContainerStatus) -> impl Iterator<Item = Run<'_>> {
    let last = container.last_state.as_ref();
    let last = last.and_then(|state| state.terminated.as_ref());
    let present = pod::reported_end(container);
    let count = container.restart_count;
    let ended = [(count.max(1) - 1, last), (count, present)];
    ended.into_iter().filter_map(move |(number, result)| {
        let result = result?;
        Some(Run {
            container,
            number,
            start: result.started_at?,
            end: result.finished_at?,
            result,
        })
    })
}

fn of_run(whole: &Span, pod_uid: &str, run: &Run<'_>) -> Span {
    let Run {
        container,
        number,
        result,
        ..
    } = run;
    let id = part_id(pod_uid, &format!("container/{}/{number}", container.name));
    let has_failed = result.exit_code != 0;
    Span {
        attributes: vec![
            ("k8s.container.name", container.name.as_str().into()),
            ("k8s.container.restart_count", Attribute::Number((*number).into())),
            ("process.exit.code", Attribute::Number(result.exit_code.into())),
        ],
        failure: has_failed.then(|| format!("{}, exit code {}", result.reason, result.exit_code)),
        ..whole.part(id, "container", run.start, run.end)
    }
}

fn failure(pod: &Pod) -> Option<String> {
    let status = pod::status(pod);
    (status.phase == pod::phase::FAILED).then(|| match status.reason.as_str() {
        "" => "a container has failed".to_owned(),
        reason => cut(&format!("{reason}: {}", status.message)),
    })
}
