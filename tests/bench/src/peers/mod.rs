//! Bosun beside Nomad and Kubernetes: one system after the other, each with one server, all measured by the same polling HTTP client.
//!
//! Every program listens on 127.0.0.1 only. Nomad and etcd run without authentication, so use a machine without other users.

mod api;
mod bosun;
pub(crate) mod custom;
mod jobs;
mod kubernetes;
mod nomad;
mod programs;

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::ensure;
use clap::{Args, value_parser};

use self::programs::Programs;
use crate::footprint::megabytes;
use crate::process::output_of;
use crate::scale::until_interrupted;
use crate::statistics::Sorted;

/// How long a system has nothing to do before its idle memory is read.
const IDLE: Duration = Duration::from_secs(5);
/// How many pods fit on a node in the measurement of binding: the default of Kubernetes and of Bosun.
const PODS_PER_NODE_MAX: u32 = 110;

/// The sizes of the loads.
#[derive(Args)]
pub(crate) struct Settings {
    /// How many single tasks run, one after another.
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
    singles: u32,
    /// How many tasks the large job has.
    #[arg(long, default_value_t = 300, value_parser = value_parser!(u32).range(1..))]
    tasks: u32,
    /// How many tasks of the large job run at a time.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..))]
    parallelism: u32,
    /// How many pods are created and bound.
    #[arg(long, default_value_t = 2_000, value_parser = value_parser!(u32).range(1..))]
    pods: u32,
    /// How many nodes the pods are bound to.
    #[arg(long, default_value_t = 20)]
    nodes: u32,
}

/// Prints the figures of Bosun and of each installed peer. Ends all processes that it has started, also when it is interrupted.
pub(crate) async fn measure(settings: &Settings) -> anyhow::Result<()> {
    // The pod that warms up the scheduler needs room too.
    ensure!(
        settings.pods < settings.nodes.saturating_mul(PODS_PER_NODE_MAX),
        "{} pods do not fit on {} nodes; give fewer than {PODS_PER_NODE_MAX} --pods for each of --nodes",
        settings.pods,
        settings.nodes
    );
    tokio::select! {
        biased;
        interrupted = until_interrupted() => interrupted,
        done = measure_all(settings) => done,
    }
}

async fn measure_all(settings: &Settings) -> anyhow::Result<()> {
    println!("Bosun");
    Programs::scope(async |programs| bosun::measure_tasks(programs, settings).await).await?;
    Programs::scope(async |programs| bosun::measure_binding(programs, settings).await).await?;
    if announce("Nomad", &nomad::PROGRAMS, nomad::PACKAGES)? {
        Programs::scope(async |programs| nomad::measure(programs, settings).await).await?;
    }
    if announce("Kubernetes", &kubernetes::PROGRAMS, kubernetes::PACKAGES)? {
        Programs::scope(async |programs| kubernetes::measure(programs, settings).await).await?;
    }
    Ok(())
}

/// Prints the version of a peer's first program, or how to install the peer. Returns whether all programs of the peer are on `PATH`.
fn announce(peer: &str, programs: &[&str], packages: &str) -> anyhow::Result<bool> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed =
        |program: &str| std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
    let missing: Vec<_> = programs
        .iter()
        .copied()
        .filter(|program| !is_installed(program))
        .collect();
    if !missing.is_empty() {
        println!(
            "{peer} is left out, because PATH has no {}. Run `micromamba create -p DIR -c conda-forge {packages}` and add DIR/bin to PATH",
            missing.join(", ")
        );
        return Ok(false);
    }
    let version = output_of(Command::new(programs[0]).arg("--version"))?;
    println!("{}", version.lines().next().unwrap_or(peer));
    Ok(true)
}

/// Prints the resident memory of each program, after a pause.
async fn print_idle_memory(programs: &Programs) -> anyhow::Result<()> {
    tokio::time::sleep(IDLE).await;
    let sizes = programs.resident_bytes()?;
    let total = sizes.iter().map(|(_, bytes)| bytes).sum();
    let parts: Vec<_> = sizes
        .iter()
        .map(|(name, bytes)| format!("{name} {:.0} MB", megabytes(*bytes)))
        .collect();
    println!("  idle memory: {:.0} MB ({})", megabytes(total), parts.join(", "));
    Ok(())
}

/// Prints the times of single tasks and of the large job. `run` submits a job with a name and a number of tasks, and waits for all tasks.
async fn print_task_times(
    settings: &Settings,
    run: impl AsyncFn(&str, u32) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut times = Vec::new();
    for number in 0..settings.singles {
        let start = Instant::now();
        run(&format!("single-{number}"), 1).await?;
        times.push(start.elapsed());
    }
    println!(
        "  one task of `true`, submitted until seen finished: {}",
        Sorted::new(times)
    );
    let start = Instant::now();
    run("large", settings.tasks).await?;
    println!(
        "  {} such tasks, {} at a time: {:.2?}",
        settings.tasks,
        settings.parallelism,
        start.elapsed()
    );
    Ok(())
}
