//! The `show` lines of scripts: what there is, in lines that change only when the behaviour does (no random names, no uids).

use std::fmt::Write as _;

use bosun_core::kinds::deployment::{self, revision};
use bosun_core::kinds::{job, pod, replica_set};
use bosun_proto::apps_v1::{Deployment, ReplicaSet};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Object, Resource};

use super::super::fixture::Fixture;
use super::super::select;

/// One line for each object of a kind, or for each note so far (`show events`).
pub(super) fn lines(fixture: &Fixture, what: &[&str]) -> Result<Vec<String>, String> {
    match what {
        ["events"] => Ok(events(fixture)),
        [kind] => {
            let snapshot = fixture.snapshot();
            let mut lines: Vec<String> = snapshot.list(select::kind(kind)?, None).map(line).collect();
            lines.sort();
            Ok(lines)
        }
        _ => Err("expected `show KIND` or `show events`".into()),
    }
}

/// What was said, in order; the same several times in a row once, with a count.
fn events(fixture: &Fixture) -> Vec<String> {
    let mut lines: Vec<(String, usize)> = Vec::new();
    for (time, note) in fixture.notes() {
        let kind = note.about.kind.info().kind;
        let warning = if note.warning { " (warning)" } else { "" };
        let line = format!(
            "{time} {kind} {} {}{warning}",
            without_suffix(&note.about.name, note.about.kind),
            note.reason
        );
        match lines.last_mut() {
            Some((last, count)) if *last == line => *count += 1,
            _ => lines.push((line, 1)),
        }
    }
    let shown = |(line, count): (String, usize)| {
        if count == 1 {
            line
        } else {
            format!("{line} x{count}")
        }
    };
    lines.into_iter().map(shown).collect()
}

fn line(object: &Object) -> String {
    match object {
        Object::Job(job) => job_line(job),
        Object::CronJob(cron_job) => cron_job_line(cron_job),
        Object::Deployment(deployment) => deployment_line(deployment),
        Object::ReplicaSet(set) => replica_set_line(set),
        Object::Pod(pod) => pod_line(pod),
        other => other.metadata().name.clone(),
    }
}

fn job_line(job: &Job) -> String {
    let status = job::status(job);
    let (ready, terminating) = (status.ready.unwrap_or(-1), status.terminating.unwrap_or(-1));
    let mut line = format!(
        "{} active={} ready={ready} terminating={terminating} succeeded={} failed={}",
        job.metadata().name,
        status.active,
        status.succeeded,
        status.failed
    );
    for condition in status
        .conditions
        .iter()
        .filter(|condition| condition.status == "True")
    {
        line.push(' ');
        line += &condition.r#type;
        line.push('/');
        line += &condition.reason;
    }
    line
}

fn cron_job_line(cron_job: &CronJob) -> String {
    let status = cron_job.status.clone().unwrap_or_default();
    let shown =
        |time: Option<bosun_proto::Time>| time.map_or_else(|| "-".to_owned(), |time| time.to_string());
    format!(
        "{} active={} last={} successful={}",
        cron_job.metadata().name,
        status.active.len(),
        shown(status.last_schedule_time),
        shown(status.last_successful_time)
    )
}

fn deployment_line(deployment: &Deployment) -> String {
    let status = deployment::status(deployment);
    let mut line = format!(
        "{} revision={} replicas={} updated={} available={}",
        deployment.metadata().name,
        revision::number(deployment.metadata()),
        status.replicas,
        status.updated_replicas,
        status.available_replicas
    );
    for condition in &status.conditions {
        let reason = &condition.reason;
        write!(line, " {}={}/{reason}", condition.r#type, condition.status).expect("a string takes all text");
    }
    line
}

fn replica_set_line(set: &ReplicaSet) -> String {
    let (metadata, spec, status) = (set.metadata(), replica_set::spec(set), replica_set::status(set));
    format!(
        "{} revision={} wanted={} replicas={} available={}",
        without_suffix(&metadata.name, Kind::ReplicaSet),
        revision::number(metadata),
        spec.replicas.unwrap_or(1),
        status.replicas,
        status.available_replicas
    )
}

fn pod_line(pod: &Pod) -> String {
    let node = match pod::spec(pod).node_name.as_str() {
        "" => "no node".to_owned(),
        node => format!("on {node}"),
    };
    let ending = if pod::is_terminating(pod) { " ending" } else { "" };
    let name = without_suffix(&pod.metadata().name, Kind::Pod);
    format!("{name} {} {node}{ending}", pod::status(pod).phase)
}

/// Names of pods end in random letters, and those of a Deployment's ReplicaSets in letters that follow from the template.
fn without_suffix(name: &str, kind: Kind) -> String {
    match (kind, name.rsplit_once('-')) {
        (Kind::Pod, Some((base, suffix))) if suffix.len() == 5 => {
            format!("{}-*", without_suffix(base, Kind::ReplicaSet))
        }
        (Kind::ReplicaSet, Some((base, suffix))) if suffix.len() == 10 => format!("{base}-*"),
        _ => name.to_owned(),
    }
}
