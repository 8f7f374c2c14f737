//! Reports of agents become transactions: one for each pod, and all of a report in one group.

use bosun_core::admission::lost_pods;
use bosun_core::admission::{csi_report, node_pressure, pod_status, reported_times, volume_report};
use bosun_core::event;
use bosun_core::kinds::lost_pod;
use bosun_core::kinds::pod;
use bosun_core::plan::{Note, Plan};
use bosun_core::refusal::Refusal;
use bosun_core::results;
use bosun_core::state::{Outcome, Snapshot, Write};
use bosun_core::volumes::holders;
use bosun_proto::core_v1::{NodeCondition, Pod};
use bosun_proto::node::{
    EventReport, NetworkWarning, PodReport, ReleasedVolume, ReportRequest, VolumeDirectory, VolumeReport,
};
use bosun_proto::{Key, Kind, Resource, Time};
use futures::future::{join_all, try_join_all};
use futures::{StreamExt, stream};
use tonic::Status;

use super::agent_caller::AgentCaller;
use super::unused_images;
use crate::refusals::{refusal_of_proposal, status_of};
use crate::replica::Replica;

/// How often a decision about a report is repeated because the objects have changed.
const DECISIONS_MAX: usize = 32;

/// Events of one report that are recorded at once.
const EVENTS_AT_ONCE_MAX: usize = 16;

/// How often recording an event is tried while other writes conflict with it.
const EVENT_ATTEMPTS_MAX: usize = 3;

/// The component in Events that agents report. Alerts and exporters written for Kubernetes select by this name.
const COMPONENT: &str = "kubelet";

/// Processes a report. Returns the uids of reported pods that do not exist on that node (any more). When this returns,
/// everything in the report is on the disks of a majority. `check_session` fails when the agent no longer speaks for
/// the node. It is called for each decision, because a newer session may have begun.
pub(super) async fn process(
    replica: &Replica,
    agent_caller: &AgentCaller,
    request: ReportRequest,
    check_session: impl Fn() -> Result<(), Status>,
) -> Result<Vec<String>, Status> {
    let node = request.node_name.as_str();
    // Before this report removes any pod.
    let events = allowed_events(agent_caller, &replica.snapshot(), request.events);
    let unused = unused_images::notes(&replica.snapshot(), node, &request.pods);
    let pods = request
        .pods
        .into_iter()
        .map(|report| process_pod(replica, node, report, &check_session));
    let events =
        stream::iter(events).for_each_concurrent(EVENTS_AT_ONCE_MAX, |report| record(replica, node, report));
    let warnings = stream::iter(request.network_warnings)
        .for_each_concurrent(EVENTS_AT_ONCE_MAX, |warning| {
            record_warning(replica, node, warning)
        });
    let conditions = process_pressure(replica, node, &request.conditions, &check_session);
    let volumes = request.volumes.iter();
    let volumes = volumes.map(|report| process_volume(replica, node, report, &check_session));
    let (unknown, (), _, ()) =
        futures::try_join!(try_join_all(pods), conditions, try_join_all(volumes), async {
            join_all(unused.iter().map(|note| record_once(replica, node, note))).await;
            events.await;
            warnings.await;
            Ok(())
        })?;
    let releases = request.released_volumes.iter();
    try_join_all(releases.map(|released| process_release(replica, node, released, &check_session))).await?;
    if let Some(registered) = &request.csi_drivers {
        let about = Key::new(Kind::Node, "", node);
        let plan =
            |snapshot: &Snapshot| csi_report::drivers(snapshot, node, &registered.drivers, replica.now());
        carry_out(replica, node, &about, &check_session, plan).await?;
    }
    for report in &request.expanded_volumes {
        let about = Key::new(Kind::PersistentVolume, "", &report.name);
        let plan = |snapshot: &Snapshot| csi_report::expansion(snapshot, node, report);
        carry_out(replica, node, &about, &check_session, plan).await?;
    }
    // Before the end of the node's condition lets pods start.
    // The list may be older than a removal in the same report.
    let is_current = |directory: &&VolumeDirectory| {
        request.volumes.iter().all(|report| {
            report.name != directory.name || !report.path.is_empty() || !report.kept_because.is_empty()
        })
    };
    for directory in request.directories.iter().filter(is_current) {
        let about = Key::new(Kind::PersistentVolume, "", &directory.name);
        for decide in [volume_report::directory, volume_report::doubts] {
            let plan = |snapshot: &Snapshot| decide(snapshot, node, directory, replica.now());
            carry_out(replica, node, &about, &check_session, plan).await?;
        }
    }
    if request.needs_disk_space {
        let plan = |snapshot: &Snapshot| volume_report::make_space(snapshot, node, replica.now());
        carry_out(
            replica,
            node,
            &Key::new(Kind::Node, "", node),
            &check_session,
            plan,
        )
        .await?;
    }
    if request.surplus_stopped {
        let decide = |snapshot: &Snapshot| (node_pressure::surplus_stopped(snapshot, node), ());
        let too_fast = || format!("node {node} changes too fast to update its conditions");
        apply(replica, &check_session, decide, too_fast).await?;
    }
    Ok(unknown.into_iter().flatten().collect())
}

/// Returns the uid of a pod that does not exist on that node (any more).
async fn process_pod(
    replica: &Replica,
    node: &str,
    report: PodReport,
    check_session: &impl Fn() -> Result<(), Status>,
) -> Result<Option<String>, Status> {
    let key = Key::new(Kind::Pod, &report.namespace, &report.name);
    let decide = |snapshot: &Snapshot| {
        let stored = snapshot
            .find_key::<Pod>(&key)
            .filter(|stored| stored.metadata().uid == report.uid && pod::spec(stored).node_name == node);
        let status = report.status.clone().unwrap_or_default();
        let awaited = results::lost_pod_of(snapshot, &report.uid)
            .filter(|lost| lost.node == node && lost_pod::end(lost).is_none());
        let answer = awaited.filter(|_| report.stopped);
        let mut writes = Vec::from_iter(
            answer.map(|lost| lost_pods::answer(snapshot, lost, status.clone(), replica.now())),
        );
        let Some(stored) = stored else {
            // The agent keeps the evidence until it has answered.
            let is_unknown = awaited.is_none() || report.stopped;
            return (writes, (is_unknown.then(|| report.uid.clone()), None));
        };
        if let Some(permission) = pod_status::permit(stored, &report.asks_to_start_in) {
            return (vec![permission], (None, None));
        }
        let warning = pod_status::success_after_loss(snapshot, stored, &status);
        writes.extend(pod_status::report(
            snapshot,
            stored,
            status,
            report.stopped,
            replica.now(),
        ));
        (writes, (None, warning))
    };
    let too_fast = || format!("{key} changes too fast to update its status");
    let (unknown, warning) = apply(replica, check_session, decide, too_fast).await?;
    if let Some(warning) = warning {
        record_note(replica, node, &warning, replica.now()).await;
    }
    Ok(unknown)
}

async fn process_pressure(
    replica: &Replica,
    node: &str,
    said: &[NodeCondition],
    check_session: &impl Fn() -> Result<(), Status>,
) -> Result<(), Status> {
    let decide = |snapshot: &Snapshot| {
        let write = node_pressure::report(snapshot, node, said, replica.now());
        let notes = node_pressure::transitions(snapshot, node, said);
        (write.into_iter().collect(), notes)
    };
    let too_fast = || format!("node {node} changes too fast to update its conditions");
    for note in apply(replica, check_session, decide, too_fast).await? {
        record_note(replica, node, &note, replica.now()).await;
    }
    Ok(())
}

async fn process_volume(
    replica: &Replica,
    node: &str,
    report: &VolumeReport,
    check_session: &impl Fn() -> Result<(), Status>,
) -> Result<(), Status> {
    let about = Key::new(Kind::PersistentVolume, "", &report.name);
    let plan = |snapshot: &Snapshot| volume_report::report(snapshot, node, report);
    carry_out(replica, node, &about, check_session, plan).await
}

/// Applies the plan that follows from a report about an object, and records its notes.
async fn carry_out(
    replica: &Replica,
    node: &str,
    about: &Key,
    check_session: &impl Fn() -> Result<(), Status>,
    plan: impl Fn(&Snapshot) -> Plan,
) -> Result<(), Status> {
    let decide = |snapshot: &Snapshot| {
        let plan = plan(snapshot);
        (plan.writes, plan.notes)
    };
    let too_fast = || format!("{about} changes too fast to process a report about it");
    for note in apply(replica, check_session, decide, too_fast).await? {
        record_note(replica, node, &note, replica.now()).await;
    }
    Ok(())
}

async fn process_release(
    replica: &Replica,
    node: &str,
    released: &ReleasedVolume,
    check_session: &impl Fn() -> Result<(), Status>,
) -> Result<(), Status> {
    let decide = |snapshot: &Snapshot| (Vec::from_iter(holders::release(snapshot, node, released)), ());
    let too_fast = || {
        format!(
            "PersistentVolume {} changes too fast to record its release",
            released.name
        )
    };
    apply(replica, check_session, decide, too_fast).await
}

/// Decides what a report changes, and proposes that. Decides again if the objects have changed in between. Returns
/// the result of the last decision. `too_fast` describes the problem if they change each time.
pub(super) async fn apply<T>(
    replica: &Replica,
    check_session: &impl Fn() -> Result<(), Status>,
    decide: impl Fn(&Snapshot) -> (Vec<Write>, T),
    too_fast: impl Fn() -> String,
) -> Result<T, Status> {
    for _ in 0..DECISIONS_MAX {
        check_session()?;
        let (writes, result) = decide(&replica.snapshot());
        if writes.is_empty() {
            return Ok(result);
        }
        let proposed = replica.propose(writes).await.map_err(refusal_of_proposal);
        if let Outcome::Applied(_) = proposed.map_err(status_of)? {
            return Ok(result);
        }
    }
    let problem = format!("{}: report again", too_fast());
    Err(status_of(Refusal::Unavailable(problem)))
}

/// The events without those about pods of other nodes. These do not fail the report, because the agent would repeat it.
fn allowed_events(
    agent_caller: &AgentCaller,
    snapshot: &Snapshot,
    mut events: Vec<EventReport>,
) -> Vec<EventReport> {
    events.retain(|event| {
        let checked = agent_caller.check(snapshot, event);
        if let Err(refused) = &checked {
            tracing::warn!(
                refusal = refused.message(),
                reason = event.reason,
                "an agent reports an event about a pod of another node; it is not recorded"
            );
        }
        checked.is_ok()
    });
    events
}

/// Events only explain, so they do not delay the report for long.
async fn record(replica: &Replica, node: &str, report: EventReport) {
    let note = Note {
        about: Key::new(Kind::Pod, &report.namespace, &report.pod),
        uid: report.pod_uid,
        reason: report.reason,
        message: report.message,
        warning: report.warning,
        failed_pod: None,
    };
    let snapshot = replica.snapshot();
    let pod = snapshot
        .find_key::<Pod>(&note.about)
        .filter(|pod| pod.metadata().uid == note.uid);
    let created = pod.and_then(|pod| pod.metadata().creation_timestamp);
    let now = replica.now();
    let time = report
        .time
        .map_or(now, |time| reported_times::corrected(time, created, now));
    drop(snapshot);
    record_note(replica, node, &note, time).await;
}

/// Records why a Service or NetworkPolicy does not work on the node.
async fn record_warning(replica: &Replica, node: &str, warning: NetworkWarning) {
    let (kind, reason) = if warning.is_policy {
        (Kind::NetworkPolicy, "NotEnforced")
    } else {
        (Kind::Service, "NotServed")
    };
    let about = Key::new(kind, &warning.namespace, &warning.name);
    let uid = replica
        .snapshot()
        .get(&about)
        .map(|object| object.metadata().uid.clone());
    if let Some(uid) = uid {
        let (reason, message) = (reason.to_owned(), format!("on node {node}, {}", warning.message));
        let note = Note {
            about,
            uid,
            reason,
            message,
            warning: true,
            failed_pod: None,
        };
        record_note(replica, node, &note, replica.now()).await;
    }
}

/// Records a note unless its Event exists. A conflict means that the report of another node has created the Event.
async fn record_once(replica: &Replica, node: &str, note: &Note) {
    let snapshot = replica.snapshot();
    if event::is_recorded(&snapshot, note, COMPONENT) {
        return;
    }
    let write = event::record_from_node(&snapshot, note, COMPONENT, node, replica.now());
    drop(snapshot);
    if let Err(error) = replica.propose(vec![write]).await {
        tracing::warn!(%error, about = %note.about, reason = note.reason, "event not recorded");
    }
}

/// After repeated conflicts, the event is dropped.
async fn record_note(replica: &Replica, node: &str, note: &Note, time: Time) {
    for _ in 0..EVENT_ATTEMPTS_MAX {
        let write = event::record_from_node(&replica.snapshot(), note, COMPONENT, node, time);
        match replica.propose(vec![write]).await {
            Ok(Outcome::Rejected(_)) => {}
            Ok(Outcome::Applied(_)) => return,
            Err(error) => {
                tracing::warn!(%error, about = %note.about, reason = note.reason, "event not recorded");
                return;
            }
        }
    }
    tracing::warn!(about = %note.about, reason = note.reason, "dropped an event after repeated conflicts");
}
