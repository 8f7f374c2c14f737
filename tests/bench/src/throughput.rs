//! One Job of many short pods, beside what the machine can do.

use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bosun_client::Query;
use bosun_proto::batch_v1::{Job, JobSpec};
use bosun_proto::core_v1::{PodSpec, PodTemplateSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Kind, Resource, Shared};

use crate::cluster::Cluster;
use crate::latency::true_spec;
use crate::machine::{ISOLATED_TRUE, TRUE, per_second, spawns_per_second};

/// No load here takes so long.
const LOAD_MAX: Duration = Duration::from_mins(10);

/// Prints pods per second of one Job, and of the same without namespaces for its containers. Also prints the machine's own rate,
/// measured before and after, and that of unshare(1).
pub(crate) async fn measure(completions: i32, parallelism: i32) -> anyhow::Result<()> {
    let cluster = Cluster::start().await?;
    let spawns = usize::try_from(completions)?;
    let machine_rate = async |command, threads| {
        tokio::task::spawn_blocking(move || spawns_per_second(command, threads, spawns)).await?
    };
    let before = machine_rate(TRUE, 2).await?;
    let elapsed = run_job(&cluster, "load", true_spec(), (completions, parallelism)).await?;
    let of_node = PodSpec {
        host_pid: true,
        ..true_spec()
    };
    let plain = run_job(&cluster, "plain", of_node, (completions, parallelism)).await?;
    let after = machine_rate(TRUE, 2).await?;
    let single = machine_rate(TRUE, 1).await?;
    let rate = per_second(spawns, elapsed);
    let machine = f64::midpoint(before, after);
    let plain = per_second(spawns, plain);
    println!(
        "throughput, one Job of {completions} x `true`, {parallelism} at once: {rate:.0} pods/s in {elapsed:.2?}, \
         {plain:.0}/s with hostPID; the machine spawns and waits {machine:.0}/s on two threads ({single:.0}/s on one): {:.0} %",
        100.0 * rate / machine
    );
    match machine_rate(ISOLATED_TRUE, 2).await {
        Ok(isolated) => println!(
            "`{}` on two threads: {isolated:.0}/s, {:.0} %",
            ISOLATED_TRUE.join(" "),
            100.0 * isolated / machine
        ),
        Err(error) => println!("cannot measure unshare(1): {error:#}. It needs util-linux and root"),
    }
    Ok(())
}

/// Submits a Job of such pods, so many and so many at once, and waits until it is Complete; from submitting to seeing that.
pub(crate) async fn run_job(
    cluster: &Cluster,
    name: &str,
    pod: PodSpec,
    (completions, parallelism): (i32, i32),
) -> anyhow::Result<Duration> {
    let job = Job {
        metadata: Some(ObjectMeta {
            name: name.into(),
            namespace: "default".into(),
            ..ObjectMeta::default()
        }),
        spec: Some(Shared::from(JobSpec {
            completions: Some(completions),
            parallelism: Some(parallelism),
            template: Some(PodTemplateSpec {
                spec: Some(pod.into()),
                ..PodTemplateSpec::default()
            }),
            ..JobSpec::default()
        })),
        ..Job::default()
    };
    let start = Instant::now();
    let created = cluster.client.create(&job.into(), false).await?;
    let version = created.object.metadata().resource_version.clone();
    let mut watch = cluster
        .client
        .watch(Query::new(Kind::Job, "default").named(name), &version);
    let complete = async {
        loop {
            let change = watch.next().await?;
            let status = Job::from_object(&change.object).and_then(|job| job.status.as_ref());
            let has = |wanted: &str| {
                let conditions = status.iter().flat_map(|status| &status.conditions);
                conditions
                    .into_iter()
                    .any(|condition| condition.r#type == wanted && condition.status == "True")
            };
            if has("Complete") {
                return anyhow::Ok(status.map_or(0, |status| status.succeeded));
            }
            if has("Failed") {
                bail!("the job failed: {status:?}");
            }
        }
    };
    let succeeded = tokio::time::timeout(LOAD_MAX, complete)
        .await
        .context("the job did not complete")??;
    if succeeded != completions {
        bail!("the job is complete with {succeeded} of {completions}");
    }
    Ok(start.elapsed())
}
