//! The core alone: Jobs whose pods are created, scheduled, run and finished on scripted nodes, in one thread.
//!
//! What is measured is what the leader of a cluster executes of `bosun-core` for these pods: admission, controllers, scheduler,
//! pod status and `apply`, with the sizes of batches that a server uses. No disk, no network, no processes, and
//! nothing is encoded for the log; the agents' part, to think up a status, is not counted.

use std::time::Duration;

use bosun_core::admission::{self, pod_status};
use bosun_core::kinds::{job, pod};
use bosun_core::stamp::Stamp;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::batch_v1::{Job, JobSpec};
use bosun_proto::core_v1::{
    Container, ContainerState, ContainerStateRunning, ContainerStateTerminated, ContainerStatus, Namespace,
    Node, NodeCondition, NodeStatus, Pod, PodCondition, PodSpec, PodStatus, PodTemplateSpec,
    ResourceRequirements,
};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::{Quantity, Time};
use bosun_proto::{Key, Object, Shared};
use clap::Args;

use crate::core_leader::{COMMANDS_PER_ENTRY, Leader, busy, busy_since};
use crate::footprint::megabytes;
use crate::machine::per_second;
use crate::process;

/// The size of the measurement.
#[derive(Args)]
pub(crate) struct Settings {
    /// How many pods have to finish, each time.
    #[arg(long, value_delimiter = ',', default_value = "10000,100000")]
    pods: Vec<usize>,
    /// How many nodes there are.
    #[arg(long, default_value_t = 1_000)]
    nodes: usize,
    /// How many pods each Job has, all of them at once.
    #[arg(long, default_value_t = 1_000)]
    pods_per_job: usize,
    /// How many Jobs are under way at once.
    #[arg(long, default_value_t = 5)]
    jobs_at_once: usize,
}

pub(crate) fn measure(settings: &Settings) -> anyhow::Result<()> {
    println!(
        "core alone, {} nodes, Jobs of {} pods, {} at once; CPU time per pod in microseconds",
        settings.nodes, settings.pods_per_job, settings.jobs_at_once
    );
    println!(
        "{:>9} {:>7}   {:>9} {:>8} {:>8} {:>8} {:>8} {:>8} {:>8}   memory",
        "pods", "total", "admission", "wake-ups", "control", "schedule", "status", "events", "apply"
    );
    for pods in &settings.pods {
        run(settings, *pods)?;
    }
    Ok(())
}

fn run(settings: &Settings, pods: usize) -> anyhow::Result<()> {
    let mut leader = Leader::default();
    prepare(&mut leader, settings.nodes)?;
    let jobs = pods.div_ceil(settings.pods_per_job);
    let (mut made, mut finished) = (0, 0);
    let (mut starting, mut running): (Vec<Key>, Vec<Key>) = (Vec::new(), Vec::new());
    while finished < pods {
        while made < jobs
            && made * settings.pods_per_job < finished + settings.jobs_at_once * settings.pods_per_job
        {
            let size = settings.pods_per_job.min(pods - made * settings.pods_per_job);
            create(&mut leader, new_job(made, size))?;
            made += 1;
        }
        leader.decide();
        finished += running.len();
        report(&mut leader, &running, ended)?;
        report(&mut leader, &starting, started)?;
        running = std::mem::replace(&mut starting, std::mem::take(&mut leader.bound));
        leader.now = leader.now.plus_millis(20);
    }
    leader.decide();
    check(&leader.snapshot, jobs, pods)?;
    let spent = &leader.spent;
    let per_pod = |time: Duration| 1e6 / per_second(pods, time);
    println!(
        "{pods:>9} {:>7.2}   {:>9.2} {:>8.2} {:>8.2} {:>8.2} {:>8.2} {:>8.2} {:>8.2}   {:.0} MB",
        per_pod(spent.total()),
        per_pod(spent.admission),
        per_pod(spent.wake_ups),
        per_pod(spent.control),
        per_pod(spent.schedule),
        per_pod(spent.status),
        per_pod(spent.events),
        per_pod(spent.apply),
        megabytes(process::resident_bytes_of("self")?),
    );
    Ok(())
}

pub(crate) fn prepare(leader: &mut Leader, nodes: usize) -> anyhow::Result<()> {
    let metadata = |name: String| {
        Some(ObjectMeta {
            labels: [("kubernetes.io/hostname".to_owned(), name.clone())].into(),
            name,
            ..ObjectMeta::default()
        })
    };
    create(
        leader,
        Namespace {
            metadata: metadata("default".into()),
            ..Namespace::default()
        },
    )?;
    let offers = [("cpu", "64"), ("memory", "256Gi"), ("pods", "110")];
    let offers = offers.map(|(resource, amount)| (resource.to_owned(), Quantity::from(amount)));
    let ready = NodeCondition {
        r#type: "Ready".into(),
        status: "True".into(),
        ..NodeCondition::default()
    };
    for number in 0..nodes {
        let mut node = Object::from(Node {
            metadata: metadata(format!("node-{number:05}")),
            status: Some(NodeStatus {
                allocatable: offers.clone().into(),
                capacity: offers.clone().into(),
                conditions: vec![ready.clone()],
                ..NodeStatus::default()
            }),
            ..Node::default()
        });
        leader.stamp(|stamp: &mut Stamp<'_>| stamp.complete(&mut node));
        leader.apply(vec![vec![Write::Create(node)]]);
    }
    leader.decide();
    leader.spent = Default::default();
    Ok(())
}

pub(crate) fn create(leader: &mut Leader, object: impl Into<Object>) -> anyhow::Result<()> {
    let begin = busy();
    let (snapshot, object) = (leader.snapshot.clone(), object.into());
    let admitted = leader.stamp(|stamp| admission::create(&snapshot, object, stamp));
    leader.spent.admission += busy_since(begin);
    leader.apply(vec![
        admitted.map_err(|refusal| anyhow::anyhow!("{refusal}"))?.writes,
    ]);
    Ok(())
}

fn new_job(number: usize, pods: usize) -> Job {
    let requests = [("cpu", "100m"), ("memory", "64Mi")];
    let container = Container {
        name: "main".into(),
        image: "busybox".into(),
        command: vec!["work".into(), "100".into()],
        resources: Some(ResourceRequirements {
            requests: requests
                .map(|(resource, amount)| (resource.to_owned(), Quantity::from(amount)))
                .into(),
            ..ResourceRequirements::default()
        }),
        ..Container::default()
    };
    let count = i32::try_from(pods).ok();
    Job {
        metadata: Some(ObjectMeta {
            name: format!("job-{number}"),
            namespace: "default".into(),
            ..ObjectMeta::default()
        }),
        spec: Some(Shared::from(JobSpec {
            completions: count,
            parallelism: count,
            template: Some(PodTemplateSpec {
                spec: Some(Shared::from(PodSpec {
                    restart_policy: "Never".into(),
                    containers: vec![container].into(),
                    ..PodSpec::default()
                })),
                ..PodTemplateSpec::default()
            }),
            ..JobSpec::default()
        })),
        ..Job::default()
    }
}

/// The agents' reports of these pods arrive.
pub(crate) fn report(leader: &mut Leader, pods: &[Key], say: fn(Time) -> PodStatus) -> anyhow::Result<()> {
    for keys in pods.chunks(COMMANDS_PER_ENTRY) {
        let statuses: Vec<PodStatus> = keys.iter().map(|_| say(leader.now)).collect();
        let begin = busy();
        let mut commands = Vec::with_capacity(keys.len());
        for (key, status) in keys.iter().zip(statuses) {
            let stored = leader.snapshot.find_key::<Pod>(key);
            let stored = stored.ok_or_else(|| anyhow::anyhow!("{key} is gone"))?;
            commands.push(pod_status::report(
                &leader.snapshot,
                stored,
                status,
                true,
                leader.now,
            ));
        }
        leader.spent.status += busy_since(begin);
        leader.apply(commands);
    }
    Ok(())
}

pub(crate) fn started(now: Time) -> PodStatus {
    let running = ContainerStateRunning {
        started_at: Some(now),
    };
    let state = ContainerState {
        running: Some(running),
        ..ContainerState::default()
    };
    status(pod::phase::RUNNING, state, ["True", "True", "True"], now)
}

pub(crate) fn ended(now: Time) -> PodStatus {
    let terminated = ContainerStateTerminated {
        reason: "Completed".into(),
        started_at: Some(now),
        finished_at: Some(now),
        ..ContainerStateTerminated::default()
    };
    let state = ContainerState {
        terminated: Some(terminated),
        ..ContainerState::default()
    };
    status(pod::phase::SUCCEEDED, state, ["True", "False", "False"], now)
}

fn status(phase: &str, state: ContainerState, holds: [&str; 3], now: Time) -> PodStatus {
    let condition = |(condition_type, status): (&str, &str)| PodCondition {
        r#type: condition_type.into(),
        status: status.into(),
        last_transition_time: Some(now),
        ..PodCondition::default()
    };
    PodStatus {
        phase: phase.into(),
        conditions: ["Initialized", "ContainersReady", "Ready"]
            .into_iter()
            .zip(holds)
            .map(condition)
            .collect(),
        start_time: Some(now),
        container_statuses: vec![ContainerStatus {
            name: "main".into(),
            ready: state.running.is_some(),
            started: Some(state.running.is_some()),
            state: Some(state),
            ..ContainerStatus::default()
        }],
        ..PodStatus::default()
    }
}

/// All of it has happened, exactly once. Finished pods go when there are many, so the Jobs' counters tell.
fn check(snapshot: &Snapshot, jobs: usize, pods: usize) -> anyhow::Result<()> {
    let complete = snapshot
        .all::<Job>(None)
        .filter(|job| job::outcome_of(job).is_some());
    let succeeded = snapshot
        .all::<Job>(None)
        .map(|job| i64::from(job::status(job).succeeded));
    let (complete, succeeded) = (complete.count(), succeeded.sum::<i64>());
    anyhow::ensure!(
        complete == jobs && usize::try_from(succeeded) == Ok(pods),
        "{complete} of {jobs} Jobs are finished and {succeeded} of {pods} pods have succeeded"
    );
    Ok(())
}
