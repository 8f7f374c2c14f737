//! Many nodes: real servers, and the agents of up to thousands of nodes, whose containers are only timers.
//!
//! All of it runs on one machine, whose cores are divided between the servers and the agents.

mod agent_process;
pub(crate) mod agents;
mod cluster;
mod cores;
mod cron_jobs;
mod deaths;
mod health;
mod large_jobs;
mod leader_usage;
mod network_changes;
mod no_disk;
mod node_watch;
mod objects;
mod pretended_runtime;
mod rounds;
mod single_pods;
mod table;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{anyhow, ensure};
use clap::{Args, ValueEnum};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use self::cluster::{DOOMED_PART, Failure, ScaleCluster};
use self::health::Health;
use self::leader_usage::LeaderUsage;
use self::rounds::Round;
use self::table::{Figure, Figures, Table};
use crate::comparison::{BOSUN, Comparison, EARLIER};
use crate::footprint::megabytes;
use crate::machine::sync_time;
use crate::process::program;
use crate::servers::Protection;
use crate::writes;

/// How long nothing happens before the idle leader is measured, and how long it is measured.
const CALM: Duration = Duration::from_secs(5);
const IDLE: Duration = Duration::from_secs(15);

/// The size of the measurement.
#[derive(Args)]
pub(crate) struct Settings {
    /// How many nodes, 10 or more; several numbers separated by commas are measured one after the other
    #[arg(long, value_delimiter = ',', default_value = "1000")]
    nodes: Vec<usize>,
    /// For how many minutes full load lasts, and half load
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1440))]
    minutes: u64,
    /// How often each number of nodes is measured
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    repeats: u32,
    /// An earlier build of `bosun`, whose servers are measured in turn with the same agents. Its failures do not fail the run
    #[arg(long, value_name = "PROGRAM")]
    earlier: Option<PathBuf>,
    /// How many servers: an odd number
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=7))]
    servers: u8,
    /// No keys: servers, agents and clients speak plain text
    #[arg(long)]
    plain: bool,
    /// What to measure after the start of the nodes, in this order
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "idle,full-load,half-load,single-pods,cron-jobs,leader-death,node-deaths"
    )]
    phases: Vec<Phase>,
    /// How many CronJobs are due every five seconds in the phase hundred-deaths
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u16).range(1..))]
    steady_cron_jobs: u16,
    /// Measure 10 to 5000 nodes, each phase with the nodes that its target names, and then writes beside etcd. Takes 60 to 90 minutes
    #[arg(long, conflicts_with_all = ["nodes", "minutes", "servers", "plain", "phases"])]
    targets: bool,
    /// Fail only if a healthy node is called NotReady, not if sessions are lost or leases expire. Debug builds answer late and may lose some
    #[arg(long)]
    allow_lost_sessions: bool,
}

/// One part of the measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Phase {
    /// What the leader takes while nothing happens
    Idle,
    /// Large Jobs, as many pods as the servers manage
    FullLoad,
    /// Large Jobs, half as many pods as at full load
    HalfLoad,
    /// Many Jobs of one pod
    SinglePods,
    /// Many CronJobs that are due in the same second
    CronJobs,
    /// The leader is killed. Needs three servers
    LeaderDeath,
    /// Under full load, the leader is killed, and then another server. Needs three servers. Not measured by default
    BusyDeaths,
    /// The same, but the servers hang, so that their connections stay open. Not measured by default
    BusyHangs,
    /// A Service changes, and a pod under a NetworkPolicy. Not measured by default
    NetworkChanges,
    /// A tenth of the nodes is killed, and stays dead
    NodeDeaths,
    /// A million pods if there are 5000 nodes, fewer in proportion. Not measured by default
    Million,
    /// The leader is killed 100 times, while CronJobs are due every five seconds. Needs three servers. Not measured by default
    HundredDeaths,
}

/// What was measured with all numbers of nodes.
#[derive(Default)]
struct Results {
    table: Table,
    health: Health,
    /// How many phases did not come to their end.
    failed: usize,
}

/// Measures and prints the table. Ends everything that it has started also when it is interrupted.
///
/// # Errors
/// When a healthy node was called NotReady, a session was lost without a cause, a lease has expired, or a phase did not come to its end.
pub(crate) async fn measure(settings: &Settings) -> anyhow::Result<()> {
    tokio::select! {
        biased;
        interrupted = until_interrupted() => interrupted,
        done = measure_all(settings) => done,
    }
}

/// Returns an error when this program is to end, by Ctrl-C or SIGTERM.
pub(crate) async fn until_interrupted() -> anyhow::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        _ = interrupt.recv() => Err(anyhow!("interrupted")),
        _ = terminate.recv() => Err(anyhow!("terminated")),
    }
}

async fn measure_all(settings: &Settings) -> anyhow::Result<()> {
    ensure!(settings.servers % 2 == 1, "--servers: give 1, 3, 5 or 7");
    ensure!(
        settings.nodes.iter().all(|nodes| *nodes >= DOOMED_PART),
        "--nodes: give {DOOMED_PART} or more"
    );
    let sync = tokio::task::spawn_blocking(sync_time).await??;
    println!("the disk, append of 1 KiB and fdatasync: {sync}");
    let mut results = Results::default();
    let mut comparison = Comparison::default();
    let program = program()?;
    for round in rounds::of(settings) {
        for _ in 0..settings.repeats {
            let figures = measure_round(
                (BOSUN, program.as_path()),
                &round,
                settings,
                &mut results,
                &mut comparison,
            )
            .await;
            results.table.0.push((round.nodes, figures));
            if let Some(earlier) = &settings.earlier {
                let mut ignored = Results::default();
                measure_round(
                    (EARLIER, earlier.as_path()),
                    &round,
                    settings,
                    &mut ignored,
                    &mut comparison,
                )
                .await;
            }
        }
    }
    println!("\n{}", results.table);
    if settings.repeats > 1 || settings.earlier.is_some() {
        println!("{comparison}");
    }
    println!("{}", results.health);
    if settings.targets {
        writes::measure(&writes::Settings::of_targets()).await?;
    }
    let Health {
        not_ready,
        starved: _,
        sessions_lost,
        leases_expired,
        late: _,
    } = results.health;
    ensure!(
        not_ready == 0,
        "healthy nodes were called NotReady {not_ready} times"
    );
    ensure!(
        sessions_lost == 0 || settings.allow_lost_sessions,
        "{sessions_lost} sessions were lost without a cause"
    );
    ensure!(
        leases_expired == 0 || settings.allow_lost_sessions,
        "{leases_expired} leases have expired"
    );
    ensure!(results.failed == 0, "{} phases failed", results.failed);
    Ok(())
}

/// Starts a cluster, and measures the phases of a round with it.
async fn measure_round(
    (system, program): (&'static str, &Path),
    round: &Round,
    settings: &Settings,
    results: &mut Results,
    comparison: &mut Comparison,
) -> Figures {
    let nodes = round.nodes;
    println!("{nodes} nodes, {system}");
    let mut record =
        |figure: &str, sample: f64| comparison.add(&format!("{nodes} nodes: {figure}"), system, sample);
    let protection = if settings.plain {
        Protection::PlainText
    } else {
        Protection::Keyring
    };
    let starting = ScaleCluster::start(program, nodes, settings.servers, protection);
    let (mut cluster, took) = match Box::pin(starting).await {
        Ok(started) => started,
        Err(error) => {
            println!("  start: failed: {error:#}");
            results.failed += 1;
            return Figures::new();
        }
    };
    let mut figures = Figures::from([(Figure::Start, format!("{took:.1?}"))]);
    let mut health = cluster.take_health().await;
    println!("  start: {took:.1?}; {health}");
    record("start, s", took.as_secs_f64());
    record(
        "called NotReady during the start",
        sample_of(health.not_ready + health.starved),
    );
    for phase in &round.phases {
        let name = phase.name();
        if settings.servers == 1 && phase.kills_leader() {
            println!("  {name}: left out, because one server has no successor");
            continue;
        }
        let measured = Box::pin(measure_phase(*phase, &mut cluster, round, settings)).await;
        let of_phase = cluster.take_health().await;
        match measured {
            Ok(measured) => {
                let texts: Vec<&str> = measured.values().map(String::as_str).collect();
                println!("  {name}: {}; {of_phase}", texts.join(", "));
                figures.extend(measured);
            }
            Err(error) => {
                println!("  {name}: failed: {error:#}; {of_phase}");
                results.failed += 1;
            }
        }
        health.add(of_phase);
    }
    if let Some(rate) = cluster.pods_per_second {
        record("full load, pods/s", sample_of(rate));
    }
    let text = format!("{}; {}", health.not_ready, health.sessions_lost);
    figures.insert(Figure::Health, text);
    results.health.add(health);
    figures
}

fn sample_of(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

async fn measure_phase(
    phase: Phase,
    cluster: &mut ScaleCluster,
    round: &Round,
    settings: &Settings,
) -> anyhow::Result<Figures> {
    cluster.clear().await?;
    match phase {
        Phase::Idle => idle(cluster).await,
        Phase::FullLoad => large_jobs::full_load(cluster, round.full_load).await,
        Phase::HalfLoad => large_jobs::half_load(cluster, round.half_load).await,
        Phase::SinglePods => single_pods::measure(cluster).await,
        Phase::CronJobs => cron_jobs::due_together(cluster).await,
        Phase::LeaderDeath => deaths::leader(cluster).await,
        Phase::BusyDeaths => deaths::under_load(cluster, Failure::Crash).await,
        Phase::BusyHangs => deaths::under_load(cluster, Failure::Hang).await,
        Phase::NetworkChanges => network_changes::measure(cluster).await,
        Phase::NodeDeaths => deaths::nodes(cluster).await,
        Phase::Million => large_jobs::million(cluster).await,
        Phase::HundredDeaths => cron_jobs::while_leaders_die(cluster, settings.steady_cron_jobs.into()).await,
    }
}

impl Phase {
    /// As the command line has it.
    fn name(self) -> String {
        let value = self.to_possible_value();
        value.map_or_else(String::new, |value| value.get_name().to_owned())
    }

    fn kills_leader(self) -> bool {
        matches!(
            self,
            Self::LeaderDeath | Self::BusyDeaths | Self::BusyHangs | Self::HundredDeaths
        )
    }
}

async fn idle(cluster: &ScaleCluster) -> anyhow::Result<Figures> {
    sleep(CALM).await;
    let usage = LeaderUsage::start(&cluster.servers).await?;
    sleep(IDLE).await;
    let cores = usage.cores(&cluster.servers).await?;
    let memory = megabytes(usage.resident_bytes(&cluster.servers)?);
    Ok(Figures::from([(
        Figure::Idle,
        format!("{cores:.2} cores, {memory:.0} MB"),
    )]))
}
