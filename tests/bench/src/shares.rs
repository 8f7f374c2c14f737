//! Fair shares in the core alone, as in [`crate::core`]: what many namespaces cost, and how soon teams have their shares.

use std::collections::VecDeque;

use anyhow::{Result, ensure};
use bosun_core::kinds::namespace::WEIGHT_ANNOTATION;
use bosun_proto::{Key, Object};
use clap::Args;
use serde_json::{Value, json};

use crate::core::{create, ended, prepare, report};
use crate::core_leader::{Leader, Spent};
use crate::machine::per_second;

/// A node has 64 CPUs, and a pod requests 8.
const PODS_PER_NODE: usize = 8;
/// The nodes on which two teams compete.
const TEAM_NODES: usize = 25;

/// The size of the measurement.
#[derive(Args)]
pub(crate) struct Settings {
    /// How many pods are submitted at once.
    #[arg(long, default_value_t = 100_000)]
    pods: usize,
    /// How many nodes there are. Each has room for 8 pods.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u16).range(1..))]
    nodes: u16,
    /// How many namespaces are compared with one.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..))]
    namespaces: u16,
}

/// How the pods are submitted.
#[derive(Clone, Copy)]
enum Work {
    /// One by one, so that all of them wait at once.
    Pods,
    /// As equal Jobs, which create pods up to the limit of waiting pods.
    Jobs,
}

pub(crate) fn measure(settings: &Settings) -> Result<()> {
    let Settings {
        pods,
        nodes,
        namespaces,
    } = settings;
    println!("core alone, {pods} pods wait for {nodes} full nodes; pods per second of CPU time");
    for (work, name) in [(Work::Pods, "single pods"), (Work::Jobs, "pods of Jobs")] {
        let (one, many) = (
            rate(settings, work, 1)?,
            rate(settings, work, usize::from(*namespaces))?,
        );
        println!(
            "{name}: {one:.0} in one namespace, {many:.0} in {namespaces} ({:.0} %)",
            100.0 * many / one
        );
    }
    [1, 3].into_iter().try_for_each(two_teams)
}

fn rate(settings: &Settings, work: Work, namespaces: usize) -> Result<f64> {
    let mut leader = Leader::default();
    prepare(&mut leader, settings.nodes.into())?;
    for team in 0..namespaces {
        add_team(&mut leader, team, 1)?;
    }
    let parts = usize::from(settings.namespaces);
    let each = settings.pods / parts;
    for part in 0..parts {
        let team = part % namespaces;
        match work {
            Work::Jobs => add_job(&mut leader, team, part, each)?,
            Work::Pods => {
                let mut pod = object(
                    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": team_name(team)}, "spec": pod_spec()}),
                )?;
                for number in 0..each {
                    pod.metadata_mut().name = format!("pod-{part}-{number}");
                    create(&mut leader, pod.clone())?;
                }
            }
        }
    }
    leader.spent = Spent::default();
    let (mut running, mut finished) = (VecDeque::new(), 0);
    step(&mut leader, &mut running, 0)?;
    while !running.is_empty() {
        let ending = running.len().min(2 * usize::from(settings.nodes));
        step(&mut leader, &mut running, ending)?;
        finished += ending;
    }
    ensure!(
        finished == each * parts,
        "{finished} of {} pods have run",
        each * parts
    );
    let spent = &leader.spent;
    let [control, schedule, events, apply] = [spent.control, spent.schedule, spent.events, spent.apply]
        .map(|time| 1e6 / per_second(finished, time));
    println!(
        "  {namespaces:>3}: microseconds per pod: control {control:.1}, schedule {schedule:.1}, events {events:.1}, apply {apply:.1}"
    );
    Ok(per_second(finished, leader.spent.total()))
}

/// One team has filled the cluster when a second one, with this weight, submits its Job. Then each pod of the first round ends.
fn two_teams(weight: usize) -> Result<()> {
    let (mut leader, mut running) = (Leader::default(), VecDeque::new());
    let round = TEAM_NODES * PODS_PER_NODE;
    prepare(&mut leader, TEAM_NODES)?;
    for (team, weight) in [1, weight].into_iter().enumerate() {
        add_team(&mut leader, team, weight)?;
        add_job(&mut leader, team, team, 3 * round)?;
        step(&mut leader, &mut running, 0)?;
    }
    let (second, mut counts) = (team_name(1), Vec::new());
    for _ in 0..round {
        step(&mut leader, &mut running, 1)?;
        counts.push(running.iter().filter(|key| *key.namespace == *second).count());
    }
    println!(
        "weights 1 and {weight}: the second team starts at the end of pod {}; after one round it has {} of {round} pods, and is due {}",
        counts.iter().take_while(|count| **count == 0).count() + 1,
        counts[round - 1],
        round * weight / (1 + weight),
    );
    Ok(())
}

/// Ends the oldest running pods, and lets the leader start others.
pub(crate) fn step(leader: &mut Leader, running: &mut VecDeque<Key>, ending: usize) -> Result<()> {
    report(leader, &running.drain(..ending).collect::<Vec<_>>(), ended)?;
    leader.now = leader.now.plus_millis(20);
    leader.decide();
    running.extend(leader.bound.drain(..));
    Ok(())
}

pub(crate) fn add_team(leader: &mut Leader, team: usize, weight: usize) -> Result<()> {
    let metadata = json!({"name": team_name(team), "annotations": {WEIGHT_ANNOTATION: weight.to_string()}});
    create(
        leader,
        object(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}))?,
    )
}

fn add_job(leader: &mut Leader, team: usize, number: usize, pods: usize) -> Result<()> {
    let job = json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": format!("job-{number}"), "namespace": team_name(team)},
        "spec": {"completions": pods, "parallelism": pods, "template": {"spec": pod_spec()}},
    });
    create(leader, object(job)?)
}

pub(crate) fn team_name(team: usize) -> String {
    format!("team-{team}")
}

fn pod_spec() -> Value {
    let container = json!({"name": "main", "image": "busybox", "resources": {"requests": {"cpu": "8"}}});
    json!({"restartPolicy": "Never", "containers": [container]})
}

pub(crate) fn object(manifest: Value) -> Result<Object> {
    Ok(Object::from_json(manifest)?.0)
}
