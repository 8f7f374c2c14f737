//! Containers of an engine: how many Bosun runs per second, beside what the engine does without Bosun, and `runc run` without either,
//! at the same concurrency. The built-in runtime is measured in the same run.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use clap::Args;
use serde_json::{Value, json};

use crate::builtin_images::Builtin;
use crate::cluster::Cluster;
use crate::engine_alone;
use crate::latency::true_spec;
use crate::machine::per_second;
use crate::process::succeed;
use crate::statistics::Sorted;
use crate::throughput::run_job;

/// How many containers are measured one by one.
const SINGLES: usize = 11;
/// Afterwards an engine still tidies up for so long.
const PAUSE: Duration = Duration::from_millis(400);

/// The size of the measurement.
#[derive(Args)]
pub(crate) struct Settings {
    /// As `bosun agent --runtime` takes it: containerd, docker, or either with =SOCKET.
    #[arg(long, default_value = "containerd")]
    runtime: String,
    /// An image with `true` that the engine has.
    #[arg(long)]
    image: String,
    /// How many containers.
    #[arg(long, default_value_t = 60)]
    containers: i32,
    /// How many at once.
    #[arg(long, default_value_t = 4)]
    at_once: i32,
    /// The size of the image that the built-in runtime and containerd pull, made of files in /usr. 0 leaves that out.
    #[arg(long, default_value_t = 500)]
    pull_megabytes: u64,
}

pub(crate) async fn measure(settings: &Settings) -> anyhow::Result<()> {
    let Settings {
        runtime,
        image,
        containers: count,
        at_once,
        pull_megabytes,
    } = settings;
    let load = (*count, *at_once);
    let before = tokio::task::spawn_blocking(move || runc(load)).await??;
    // The first container of an image is slower than the others.
    engine_alone::run(runtime, image, (1, 1)).await?;
    let engine_before = engine_alone::run(runtime, image, load).await?;
    let cluster = Cluster::start_with(runtime).await?;
    let mut pod = true_spec();
    image.clone_into(&mut pod.containers[0].image);
    pod.containers[0].image_pull_policy = "Never".into();
    pod.host_network = true;
    run_job(&cluster, "first", pod.clone(), (1, 1)).await?;
    let builtin = Builtin::start().await?;
    // In turn, so that whatever else the machine does is the same for all.
    let (mut alone, mut engines_alone, mut builtins_alone) = (Vec::new(), Vec::new(), Vec::new());
    for number in 0..SINGLES {
        let name = format!("alone-{number}");
        builtins_alone.push(run_job(&builtin.cluster, &name, builtin.short_pod(), (1, 1)).await?);
        tokio::time::sleep(PAUSE).await;
        alone.push(run_job(&cluster, &name, pod.clone(), (1, 1)).await?);
        tokio::time::sleep(PAUSE).await;
        engines_alone.push(engine_alone::run(runtime, image, (1, 1)).await?);
        tokio::time::sleep(PAUSE).await;
    }
    let elapsed = run_job(&cluster, "load", pod, load).await?;
    cluster.remove_jobs().await?;
    let builtin_elapsed = run_job(&builtin.cluster, "load", builtin.short_pod(), load).await?;
    builtin.cluster.remove_jobs().await?;
    let engine_after = engine_alone::run(runtime, image, load).await?;
    let after = tokio::task::spawn_blocking(move || runc(load)).await??;
    let count = usize::try_from(*count)?;
    let ours = per_second(count, elapsed);
    let engine = per_second(count * 2, engine_before + engine_after);
    let runc = per_second(count * 2, before + after);
    println!(
        "{count} containers of `true` by {runtime}, {at_once} at once: {ours:.1}/s; without Bosun {engine:.1}/s: {:.0} %; \
         `runc run` {runc:.1}/s: {:.0} %\n\
         one container, from submitting its Job to seeing it Complete: {}; without Bosun: {}",
        100.0 * ours / engine,
        100.0 * ours / runc,
        Sorted::new(alone),
        Sorted::new(engines_alone)
    );
    let rate = per_second(count, builtin_elapsed);
    println!(
        "by builtin: {rate:.1}/s, {:.1} times the rate by {runtime} and {:.1} times that of `runc run`; one container: {}",
        rate / ours,
        rate / runc,
        Sorted::new(builtins_alone)
    );
    if let Some(socket) = engine_alone::containerd_socket(runtime)?.filter(|_| *pull_megabytes > 0) {
        println!(
            "{}",
            builtin.compare_pulls(&cluster, socket, *pull_megabytes).await?
        );
    }
    Ok(())
}

/// How long `runc run` takes for so many containers, so many at once.
fn runc((count, at_once): (i32, i32)) -> anyhow::Result<Duration> {
    let bundle = tempfile::tempdir()?;
    make_bundle(bundle.path())?;
    let next = AtomicI32::new(0);
    let start = Instant::now();
    let work = || loop {
        let number = next.fetch_add(1, Ordering::Relaxed);
        if number >= count {
            return anyhow::Ok(());
        }
        let name = format!("bosun-bench-{}-{number}", std::process::id());
        let mut command = Command::new("runc");
        succeed(command.arg("run").arg("--bundle").arg(bundle.path()).arg(name))?;
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..at_once).map(|_| scope.spawn(work)).collect();
        workers
            .into_iter()
            .try_for_each(|worker| worker.join().map_err(|_| anyhow!("a thread panicked"))?)
    })?;
    Ok(start.elapsed())
}

/// What runc makes a container of: busybox and nothing else, with the network of the node.
fn make_bundle(directory: &Path) -> anyhow::Result<()> {
    let files = directory.join("rootfs/bin");
    std::fs::create_dir_all(&files)?;
    succeed(
        Command::new("sh")
            .args(["-c", "cp $(command -v busybox) \"$1\"", "sh"])
            .arg(&files),
    )?;
    succeed(Command::new("runc").arg("spec").arg("--bundle").arg(directory))?;
    let path = directory.join("config.json");
    let mut config: Value = serde_json::from_slice(&std::fs::read(&path)?)?;
    config["process"]["terminal"] = json!(false);
    config["process"]["args"] = json!(["/bin/busybox", "true"]);
    if let Some(spaces) = config["linux"]["namespaces"].as_array_mut() {
        spaces.retain(|space| space["type"] != "network");
    }
    std::fs::write(&path, config.to_string())?;
    Ok(())
}
