//! Judges the subjects of a trial by its history. Pure.
//!
//! The modules below say whether a subject works. This one adds the rules for all: a subject has held only if a fault has hit it,
//! and if it did not need a dead node to return.

mod copies;
mod executions;
mod jobs;
pub(super) mod reasons;

use bosun_core::kinds::{job, pod, service};
use bosun_local_cluster::Awakening;
use bosun_proto::core_v1::{Pod, Service};
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Kind, Object, Time};

use super::connections::{has_done_its_work, tcp_ports};
use super::history::{History, Seen};
use super::moves::Move;
use super::report::{Finding, Status};
use super::{aim, probes};

/// For how long a workload has to be whole at the end, if one of its containers has crashed.
const STABLE_SECONDS: f64 = 30.0;

/// The subjects that could run, and have not worked yet.
pub(super) fn starting(history: &History) -> impl Iterator<Item = &Seen> {
    history.subjects().filter(move |seen| match &seen.object {
        _ if seen.started.is_some() || seen.until.is_some() => false,
        Object::Job(job) => !(job::is_waiting(job) || seen.is_suspended()),
        Object::Service(service) => {
            seen.needs_backends() && !is_headless(service) && !has_done_its_work(history, service)
        }
        _ => seen.replicas().is_some(),
    })
}

/// Whether nothing is left to wait for. What came due after `end` does not count.
pub(super) fn is_settled(history: &History, end: Time) -> bool {
    history.subjects().all(|seen| match &seen.object {
        _ if seen.until.is_some() => true,
        Object::CronJob(cron_job) => jobs::is_settled(history, cron_job, end),
        _ => of_subject(history, seen, &[], end).is_none_or(|(status, _)| status != Status::Broken),
    })
}

/// Whether a workload seems to have recovered, but its probes may still fail it.
pub(super) fn awaits_probes(history: &History) -> bool {
    history.subjects().any(|seen| has_undecided_probes(history, seen))
}

fn has_undecided_probes(history: &History, seen: &Seen) -> bool {
    seen.replicas()
        .is_some_and(|wanted| of_workload(history, seen, wanted).0 == Status::Held)
        && aim::hits(history, seen).next().is_some()
        && history
            .parts_of(seen)
            .any(|pod| probes::are_undecided(history, pod))
}

/// One finding for each object without an owner, one for executions, and one for fencing. `records` are those of the Jobs that have ended.
pub(super) fn findings(
    history: &History,
    records: &[JobRecord],
    awakenings: &[Awakening],
    end: Time,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for seen in history.subjects() {
        let Some((mut status, text)) = of_subject(history, seen, records, end) else {
            continue;
        };
        let (mut parts, hits) = (vec![text], aim::hits(history, seen).count());
        match status {
            Status::Held if hits == 0 => {
                status = Status::Untested;
                parts.push(format!("no fault hit it, so {}", how_to_hit(history, seen)));
            }
            Status::Held => parts.push(format!(
                "hit by {hits} of {}",
                counted(history.faults.len(), "fault")
            )),
            Status::Broken => parts.extend(reasons::of(history, seen)),
            Status::Untested => {}
        }
        if status != Status::Broken {
            if let Some(why) = failed_move(history, seen) {
                // It works again, and `broken` would fail a trial without `--strict`.
                status = Status::Untested;
                parts.insert(0, why);
            } else if has_undecided_probes(history, seen) {
                status = Status::Untested;
                parts.push("its probes have not had the time to fail it, so raise --settle".into());
            } else {
                parts.extend(describe_moves(history, seen));
            }
            parts.extend(reasons::crash(history, seen).map(|crash| crash.text()));
        }
        parts.extend(copies::unfenced_overlap(history, seen));
        parts.extend(reasons::shared_disk(seen));
        findings.push(Finding::new(seen.name(), status, parts.join("; ")));
    }
    findings.sort_by(|one, other| one.subject.cmp(&other.subject));
    findings.extend(executions::finding(history, records));
    findings.extend(copies::of_fencing(history, awakenings));
    findings
}

/// The verdict if a fault has hit the subject. `None` for an object that gets no verdict.
fn of_subject(history: &History, seen: &Seen, records: &[JobRecord], end: Time) -> Option<(Status, String)> {
    Some(match &seen.object {
        Object::Job(job) => jobs::of_job(history, job),
        Object::CronJob(cron_job) => jobs::of_cron_job(history, cron_job, records, end),
        Object::Pod(pod) if seen.until.is_some() => of_ended_pod(pod),
        Object::Service(service) if seen.needs_backends() => of_service(history, seen, service),
        _ => of_workload(history, seen, seen.replicas()?),
    })
}

/// Why a subject did not work on other nodes while one of its nodes was dead.
fn failed_move(history: &History, seen: &Seen) -> Option<String> {
    history.faults.iter().find_map(|strike| {
        let node = &strike.node;
        let seconds = strike.span.to.unwrap_or(history.now) - strike.span.from;
        match strike.moves.get(seen.uid())? {
            Move::Stuck(why) => Some(format!(
                "it came back only with {node}, which was off for {seconds:.1} s: {}",
                why.trim_end_matches('.')
            )),
            Move::Underway => Some(format!(
                "{node} returned after {seconds:.1} s, before the move could be judged, so raise --settle"
            )),
            Move::Done(_) | Move::NotNeeded | Move::Waits | Move::Blocked(_) => None,
        }
    })
}

/// How long the slowest move of a subject took, and why it was right to wait.
fn describe_moves(history: &History, seen: &Seen) -> impl Iterator<Item = String> {
    let mut times = Vec::new();
    let mut wait = None;
    for found in history
        .faults
        .iter()
        .filter_map(|strike| strike.moves.get(seen.uid()))
    {
        match found {
            Move::Done(seconds) => times.push(*seconds),
            Move::Waits => {
                let why = if seen.object.kind() == Kind::DaemonSet {
                    "a DaemonSet"
                } else {
                    "policy wait"
                };
                wait = Some(format!("meant to wait for its node ({why})"));
            }
            Move::Blocked(service) => {
                wait = Some(format!(
                    "its replacement did not work while {service} waited for its node"
                ));
            }
            Move::Underway | Move::NotNeeded | Move::Stuck(_) => {}
        }
    }
    let slowest = times.into_iter().reduce(f64::max);
    slowest
        .map(|seconds| format!("moved within {seconds:.1} s"))
        .into_iter()
        .chain(wait)
}

fn how_to_hit(history: &History, seen: &Seen) -> &'static str {
    if !history.faults.iter().any(|strike| strike.choice.hits_node()) {
        "add a fault of a node, such as kill-node"
    } else if seen.replicas() == Some(0) {
        "give it a replica"
    } else {
        "let its pods or the trial run for longer"
    }
}

fn of_ended_pod(pod: &Pod) -> (Status, String) {
    let status = pod::status(pod);
    if status.phase == pod::phase::SUCCEEDED {
        return (Status::Held, "it has succeeded".into());
    }
    let why = format!("{} {}", status.phase, status.reason);
    (
        Status::Broken,
        format!("{}; {}", why.trim_end(), reasons::NO_OWNER),
    )
}

fn of_workload(history: &History, seen: &Seen, wanted: i32) -> (Status, String) {
    let (never, low, always) = if wanted == 1 {
        (
            "it was never ready".to_owned(),
            "not ready".to_owned(),
            "always ready".to_owned(),
        )
    } else {
        let replicas = format!("its {wanted} replicas");
        (
            format!("it never had {replicas}"),
            format!("below {replicas}"),
            format!("never below {replicas}"),
        )
    };
    let Some(started) = seen.started else {
        return (Status::Broken, never);
    };
    let lows = || {
        seen.lows
            .iter()
            .map(|low| low.to.unwrap_or(history.now) - low.from)
    };
    let text = lows().reduce(f64::max).map_or(always, |longest| {
        format!(
            "{low} for {:.1} s in all, {longest:.1} s at most",
            lows().sum::<f64>()
        )
    });
    // A container that keeps crashing is ready for a moment each time.
    let whole_since = seen.lows.last().and_then(|low| low.to).unwrap_or(started);
    if seen.is_low() {
        (Status::Broken, format!("{text}, and still at the end"))
    } else if history.now - whole_since < STABLE_SECONDS && reasons::crash(history, seen).is_some() {
        (Status::Broken, format!("{text}, and not stable at the end"))
    } else {
        (Status::Held, text)
    }
}

fn of_service(history: &History, seen: &Seen, service: &Service) -> (Status, String) {
    let (connections, is_done) = (&seen.connections, has_done_its_work(history, service));
    let problem = connections.problem.as_deref().unwrap_or("no ready backend");
    if seen.started.is_none() {
        let refused = format!("it never accepted connections: {problem}");
        return match (connections.had_backend, is_done) {
            (false, true) => (Status::Untested, "its pods ended before they were ready".into()),
            (false, false) => (
                Status::Broken,
                "it never had a ready backend; compare its selector with the labels of the pods".into(),
            ),
            (true, _) if is_headless(service) => (Status::Untested, refused),
            (true, _) => (
                Status::Broken,
                format!(
                    "{refused}; compare its targetPort with the port and address on which the pods listen"
                ),
            ),
        };
    }
    let outages = seen
        .lows
        .iter()
        .filter_map(|low| Some(low.to.or((!is_done).then_some(history.now))? - low.from));
    let outage = outages.reduce(f64::max).map_or_else(
        || "no outage".to_owned(),
        |longest| format!("longest outage {longest:.1} s"),
    );
    let text = match connections.made {
        0 => outage,
        made => format!(
            "{} of {} failed, {outage}",
            connections.failed,
            counted(made, "connection")
        ),
    };
    if !is_done && (seen.is_low() || (connections.problem.is_some() && !is_headless(service))) {
        (
            Status::Broken,
            format!("{text}; it still fails at the end: {problem}"),
        )
    } else if let Some(why) = &connections.not_tried {
        (Status::Untested, format!("the trial cannot connect: {why}"))
    } else if tcp_ports(service).count() < service::spec(service).ports.len() {
        (
            Status::Untested,
            format!("{text}; the trial connects only to TCP ports"),
        )
    } else {
        (Status::Held, text)
    }
}

/// The clients of a headless Service choose pod and port themselves, so a closed port need not hurt them.
fn is_headless(service: &Service) -> bool {
    service::spec(service).cluster_ip == service::HEADLESS
}

/// "1 fault", "2 faults".
fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
