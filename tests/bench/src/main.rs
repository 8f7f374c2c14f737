//! Measures Bosun as a user meets it: real processes, real disks, real gRPC on loopback; and the machine's own limit beside it.
//!
//! Each figure and the command that made it belong into docs/reference/benchmarks.md. None of this is a test.
#![expect(clippy::print_stdout, reason = "the figures are the output")]
#![expect(
    clippy::disallowed_methods,
    reason = "a measurement reads the real clock and the real machine"
)]

mod builtin_images;
mod catch_up;
mod cluster;
mod comparison;
mod containers;
mod core;
mod core_leader;
mod engine_alone;
mod etcd;
mod failover;
mod footprint;
mod keyring;
mod kubernetes_api;
mod lasting_pods;
mod latency;
mod load;
mod machine;
mod network;
mod peers;
mod process;
mod queue;
mod replacement;
mod scale;
mod servers;
mod shares;
mod statistics;
mod throughput;
mod what_if;
mod writes;

use clap::{Parser, Subcommand};

/// That of the program, as the core alone is measured in this one.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measurements of Bosun, servers and agents each a process of its own.
#[derive(Parser)]
#[command(version)]
struct Args {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// One pod of `true`, from submitting it to seeing it Finished.
    Latency {
        /// How many pods, one after another.
        #[arg(long, default_value_t = 200)]
        pods: usize,
    },
    /// One Job of many pods of `true`, beside the machine's own rate of spawning and waiting for `true`.
    Throughput {
        /// How many completions.
        #[arg(long, default_value_t = 5_000)]
        completions: i32,
        /// How many at once.
        #[arg(long, default_value_t = 64)]
        parallelism: i32,
    },
    /// Containers of an engine per second, beside `runc run` alone. Needs root, runc and a static busybox.
    Containers(containers::Settings),
    /// Memory of server and agent, idle, with pods that run, and after the load of `throughput`; size of the program.
    Footprint {
        /// How many completions the load has.
        #[arg(long, default_value_t = 5_000)]
        completions: i32,
    },
    /// Three servers: kill -9 of the leader to the first acknowledged write.
    Failover {
        /// How often.
        #[arg(long, default_value_t = 20)]
        trials: usize,
    },
    /// Three servers, three nodes: kill -9 of a node to its pods running elsewhere, alone and together with the leader.
    Replacement {
        /// How often, each of the two.
        #[arg(long, default_value_t = 20)]
        trials: usize,
    },
    /// Three servers: one comes back to a state that has grown, and catches up while others write.
    CatchUp {
        /// By how much it has grown.
        #[arg(long, default_value_t = 300)]
        megabytes: usize,
    },
    /// Three servers: durable replicated writes of 1 KiB, beside etcd where it is installed, and memory.
    Writes(writes::Settings),
    /// The Kubernetes API over HTTP/1.1: reads, tables, watches.
    KubernetesApi(kubernetes_api::Settings),
    /// Bosun beside Nomad and Kubernetes, where they are installed: idle memory, short tasks, binding of pods.
    Peers(peers::Settings),
    /// Large definitions and many custom objects, beside kube-apiserver with etcd where they are installed: writes, lists, memory.
    CustomResources(peers::custom::Settings),
    /// Services and the tunnel, on three nodes in network namespaces. Needs root, wireguard-go and wg.
    Network(network::Settings),
    /// The core alone, without disk, network and processes: its time per pod of a Job, for few and for many pods.
    Core(core::Settings),
    /// Fair shares in the core alone: pods per second with one namespace and with many, and how soon two teams have their shares.
    Shares(shares::Settings),
    /// The queue in the core alone: what a Job costs among few and many, and how busy mixed sizes keep the nodes.
    Queue,
    /// The preview of a node's death in the core alone, with 1,000 nodes and 30,000 pods.
    #[command(name = "what-if")]
    Preview,
    /// Up to thousands of nodes: their start, Jobs large and small, CronJobs that are due together, the death of the leader and of nodes.
    Scale(scale::Settings),
    /// Runs the agents of `scale`, which starts this by itself.
    #[command(hide = true)]
    Agents(scale::agents::Settings),
    /// All that one server and one agent do: latency, throughput, footprint.
    All,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    process::raise_open_files_limit()?;
    let what = Args::parse().what;
    // `scale` reads what its agents print.
    if !matches!(what, What::Agents(_)) {
        println!("machine: {}", machine::describe());
    }
    match what {
        What::Latency { pods } => latency::measure(pods).await,
        What::Throughput {
            completions,
            parallelism,
        } => throughput::measure(completions, parallelism).await,
        What::Containers(settings) => containers::measure(&settings).await,
        What::Footprint { completions } => footprint::measure(completions).await,
        What::Failover { trials } => failover::measure(trials).await,
        What::Replacement { trials } => replacement::measure(trials).await,
        What::CatchUp { megabytes } => catch_up::measure(megabytes).await,
        What::Writes(settings) => writes::measure(&settings).await,
        What::KubernetesApi(settings) => kubernetes_api::measure(&settings).await,
        What::Peers(settings) => peers::measure(&settings).await,
        What::CustomResources(settings) => peers::custom::measure(settings).await,
        What::Network(settings) => network::measure(&settings),
        What::Core(settings) => core::measure(&settings),
        What::Shares(settings) => shares::measure(&settings),
        What::Preview => what_if::measure(),
        What::Queue => queue::measure(),
        What::Scale(settings) => scale::measure(&settings).await,
        What::Agents(settings) => scale::agents::run(&settings).await,
        What::All => {
            latency::measure(200).await?;
            throughput::measure(5_000, 64).await?;
            footprint::measure(5_000).await
        }
    }
}
