//! The queue in the core alone, as in [`crate::core`]: what a Job costs among few and many, and how busy mixed sizes keep the nodes.

use std::collections::{BTreeMap, VecDeque};

use anyhow::Result;
use bosun_proto::{Key, Time};
use serde_json::json;

use crate::core::{create, ended, prepare, report};
use crate::core_leader::{Leader, Spent};
use crate::machine::per_second;
use crate::shares::{add_team, object, step, team_name};

/// The cost is the mean of so many Jobs.
const MEASURED_JOBS: usize = 50;
const NODES: u8 = 8;
const CPUS_PER_NODE: u32 = 64;
/// The CPUs of a mixed Job are one of these.
const SIZES: [u32; 10] = [4, 4, 4, 8, 8, 8, 16, 16, 32, 64];
const MIXED_JOBS: usize = 600;
/// Each mixed Job that starts is followed by a new one, so that this many wait.
const WAITING_JOBS: usize = 60;

/// What Jobs wait for.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Limit {
    Nodes,
    Quota,
}

/// Whether pods say how long they run at most.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Deadlines {
    Without,
    With,
}

pub(crate) fn measure() -> Result<()> {
    for (limit, teams, deadlines) in [
        (Limit::Nodes, 1, Deadlines::Without),
        (Limit::Nodes, 3, Deadlines::Without),
        (Limit::Nodes, 3, Deadlines::With),
        (Limit::Quota, 1, Deadlines::Without),
    ] {
        let (busy, longest) = mixed(limit, teams, deadlines)?;
        println!(
            "{limit:?}, {teams} teams, {deadlines:?} deadlines: {busy:.1} % busy, longest wait {longest} s"
        );
    }
    for limit in [Limit::Quota, Limit::Nodes] {
        for jobs in [200, 2_000] {
            println!(
                "{limit:?}: {:.2} ms of CPU time for a Job among {jobs}",
                cost_ms(limit, jobs)?
            );
        }
    }
    Ok(())
}

/// All Jobs have different requests, and one fits at a time.
fn cost_ms(limit: Limit, jobs: usize) -> Result<f64> {
    let (mut leader, mut running) = (cluster(limit, 1, 1)?, VecDeque::new());
    for number in 0..jobs {
        add_job(
            &mut leader,
            0,
            number,
            &format!("{}m", 40_000 + number * 7_919 % 5_000),
            None,
        )?;
    }
    step(&mut leader, &mut running, 0)?;
    leader.spent = Spent::default();
    for _ in 0..MEASURED_JOBS {
        step(&mut leader, &mut running, 1)?;
    }
    Ok(1e3 / per_second(MEASURED_JOBS, leader.spent.total()))
}

/// The percentage of the CPUs that is requested until the last Job is submitted, and the longest wait in seconds. Jobs run for 1 to 10 minutes.
fn mixed(limit: Limit, teams: usize, deadlines: Deadlines) -> Result<(f64, u32)> {
    let mut leader = cluster(limit, NODES, teams)?;
    // The CPUs, the run time and the time of submission of each Job.
    let mut jobs: Vec<(u32, u32, u32)> = Vec::new();
    let mut running: BTreeMap<(u32, Key), u32> = BTreeMap::new();
    let (mut now, mut started, mut cpu_seconds, mut longest, mut random) = (0, 0, 0, 0, 1_u32);
    while jobs.len() < MIXED_JOBS {
        while jobs.len() < started + WAITING_JOBS {
            random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let (cpus, seconds) = (
                SIZES[(random >> 22) as usize % SIZES.len()],
                60 + (random >> 8) % 541,
            );
            let deadline = (deadlines == Deadlines::With).then_some(seconds * 3 / 2);
            add_job(
                &mut leader,
                jobs.len() % teams,
                jobs.len(),
                &cpus.to_string(),
                deadline,
            )?;
            jobs.push((cpus, seconds, now));
        }
        leader.decide();
        for pod in leader.bound.drain(..) {
            let (cpus, seconds, submitted) =
                jobs[pod.name.split('-').nth(1).unwrap_or_default().parse::<usize>()?];
            running.insert((now + seconds, pod), cpus);
            longest = longest.max(now - submitted);
            started += 1;
        }
        let used: u32 = running.values().sum();
        let Some(((end, pod), _)) = running.pop_first() else {
            anyhow::bail!("Jobs wait, and none runs");
        };
        cpu_seconds += used * (end - now);
        now = end;
        leader.now = Time::from_seconds(now.into());
        report(&mut leader, &[pod], ended)?;
    }
    Ok((
        100.0 * f64::from(cpu_seconds) / f64::from(now * u32::from(NODES) * CPUS_PER_NODE),
        longest,
    ))
}

/// A cluster in which the limit allows the CPUs of so many nodes.
fn cluster(limit: Limit, nodes: u8, teams: usize) -> Result<Leader> {
    let mut leader = Leader::default();
    prepare(
        &mut leader,
        usize::from(nodes) * if limit == Limit::Quota { 10 } else { 1 },
    )?;
    (0..teams).try_for_each(|team| add_team(&mut leader, team, 1))?;
    if limit == Limit::Quota {
        let spec = json!({"hard": {"requests.cpu": (u32::from(nodes) * CPUS_PER_NODE).to_string()}});
        let metadata = json!({"name": "cpus", "namespace": team_name(0)});
        create(
            &mut leader,
            object(json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": spec}))?,
        )?;
    }
    Ok(leader)
}

fn add_job(leader: &mut Leader, team: usize, number: usize, cpu: &str, deadline: Option<u32>) -> Result<()> {
    let container = json!({"name": "main", "image": "busybox", "resources": {"requests": {"cpu": cpu}}});
    let job = json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": format!("job-{number:04}"), "namespace": team_name(team)},
        "spec": {"template": {"spec": {"restartPolicy": "Never", "activeDeadlineSeconds": deadline, "containers": [container]}}},
    });
    create(leader, object(job)?)
}
