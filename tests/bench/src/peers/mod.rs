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

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::ensure;
use clap::{Args, value_parser};

use self::programs::Programs;
use crate::comparison::{BOSUN, Comparison, EARLIER};
use crate::footprint::megabytes;
use crate::process::{bytes_in, output_of, program};
use crate::scale::until_interrupted;
use crate::statistics::Sorted;

/// How long a system has nothing to do before its idle memory is read.
const IDLE: Duration = Duration::from_secs(5);
/// How many pods fit on a node in the measurement of binding: the default of Kubernetes and of Bosun.
const PODS_PER_NODE_MAX: u32 = 110;

/// The name of a figure, which ends with its unit, and one measured value.
type Sample = (String, f64);

/// The systems, and the sizes of the loads.
#[derive(Args)]
pub(crate) struct Settings {
    /// How often each system is started and measured. The systems take turns.
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..))]
    repeats: u32,
    /// An earlier build of `bosun`, to measure as one more peer.
    #[arg(long, value_name = "PROGRAM")]
    earlier: Option<PathBuf>,
    /// Leave out Nomad.
    #[arg(long)]
    no_nomad: bool,
    /// Leave out Kubernetes.
    #[arg(long)]
    no_kubernetes: bool,
    /// How many single tasks run, one after another. Their median is one sample.
    #[arg(long, default_value_t = 9, value_parser = value_parser!(u32).range(1..))]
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
    let mut builds = vec![(BOSUN, program()?)];
    builds.extend(settings.earlier.clone().map(|earlier| (EARLIER, earlier)));
    let has_nomad = !settings.no_nomad && announce("Nomad", &nomad::PROGRAMS, nomad::PACKAGES)?;
    let has_kubernetes =
        !settings.no_kubernetes && announce("Kubernetes", &kubernetes::PROGRAMS, kubernetes::PACKAGES)?;
    let mut comparison = Comparison::default();
    let mut record = |system: &'static str, samples: Vec<Sample>| {
        for (figure, sample) in samples {
            println!("  {system}: {figure}: {sample:.2}");
            comparison.add(&figure, system, sample);
        }
    };
    for repeat in 1..=settings.repeats {
        println!("{repeat} of {}", settings.repeats);
        for (system, build) in &builds {
            let tasks =
                Programs::scope(async |programs| bosun::measure_tasks(programs, build, settings).await);
            record(system, tasks.await?);
            let binding =
                Programs::scope(async |programs| bosun::measure_binding(programs, build, settings).await);
            record(system, vec![binding.await?]);
        }
        if has_nomad {
            let samples = Programs::scope(async |programs| nomad::measure(programs, settings).await);
            record("Nomad", samples.await?);
        }
        if has_kubernetes {
            let samples = Programs::scope(async |programs| kubernetes::measure(programs, settings).await);
            record("Kubernetes", samples.await?);
        }
    }
    println!("\n{comparison}");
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

/// The memory of the control plane and of the node, after a pause. The sum of RSS counts a shared page once for each process that has it.
/// PSS divides such a page among these processes.
async fn idle_memory(programs: &Programs) -> anyhow::Result<Vec<Sample>> {
    tokio::time::sleep(IDLE).await;
    let (control_plane, node) = programs.control_plane_and_node();
    let mut samples = Vec::new();
    for (part, pids) in [("control plane", control_plane), ("node", node)] {
        for (name, label) in [("RSS", "Rss:"), ("PSS", "Pss:")] {
            // A process that has ended has no memory.
            let sizes = pids
                .iter()
                .filter_map(|pid| bytes_in(&format!("/proc/{pid}/smaps_rollup"), label).ok());
            let bytes: u64 = sizes.sum();
            if bytes > 0 {
                samples.push((format!("Idle {part} ({name}), MB"), megabytes(bytes)));
            }
        }
    }
    Ok(samples)
}

/// The times of single tasks and of the large job. `run` submits a job with a name and a number of tasks, and waits for all tasks.
async fn task_times(
    settings: &Settings,
    run: impl AsyncFn(&str, u32) -> anyhow::Result<()>,
) -> anyhow::Result<[Sample; 2]> {
    let mut times = Vec::new();
    for number in 0..settings.singles {
        let start = Instant::now();
        run(&format!("single-{number}"), 1).await?;
        times.push(start.elapsed());
    }
    println!("  single tasks: {times:.1?}");
    let single = Sorted::new(times).percentile(50);
    let start = Instant::now();
    run("large", settings.tasks).await?;
    Ok([
        ("One task, ms".to_owned(), single.as_secs_f64() * 1e3),
        (
            format!("{} tasks, s", settings.tasks),
            start.elapsed().as_secs_f64(),
        ),
    ])
}
