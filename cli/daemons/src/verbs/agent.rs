//! Owns `bosun agent`: the agent of one node, with the containers of that machine.

use crate::setup::agent_shutdown::{ShutdownLimit, stop_pods};
use crate::setup::embedded::check_directory;
use crate::setup::images::RegistryOptions;
use crate::setup::node_key;
use crate::setup::runtime::{self, RuntimeOption};
use anyhow::{Context as _, Result};
use bosun_commands::command_context::CommandContext;
use bosun_commands::contexts::with_tls;
use bosun_commands::failure::UsageError;
use bosun_commands::host_names;
use bosun_commands::options::{ParsedInvitation, invitation_parser};
use bosun_commands::signals::Stop;
use bosun_node_agent::{
    Config, KUBELET_DIRECTORY_DEFAULT, NetworkMode, PODS_DEFAULT, ResourceOption, ShutdownMode,
};
use bosun_proto::core_v1::Taint;
use bosun_proto::network::TUNNEL_PORT;
use bosun_runtime::supervisor::Lifetime;
use clap::{Args as ClapArgs, ValueEnum};
use rustix::process::getuid;
use std::net::IpAddr;
use std::path::PathBuf;

/// More than this the kernel takes for a mistake.
const PIDS_LIMIT_MAX: u64 = 4 << 20;
/// How long systemd may take to say whether the machine shuts down.
const SYSTEMD_ANSWER_MAX: std::time::Duration = std::time::Duration::from_secs(10);

/// The arguments of `agent`. The servers are those of --server.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// Join the cluster from which `bosun invite node` has printed this text. Needed once. Other users of the machine can see arguments,
    /// so a variable is better [env: BOSUN_INVITATION]
    #[arg(long, value_name = "INVITATION", value_parser = invitation_parser())]
    invitation: Option<ParsedInvitation>,
    /// The node's name [default: the hostname]
    #[arg(long, value_name = "NAME")]
    node_name: Option<String>,
    /// Where records and output are kept [default: $XDG_DATA_HOME/bosun/agent or ~/.local/share/bosun/agent]
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// The directory that the agent shares with CSI drivers, which need root. Each agent or kubelet on a machine needs its own
    #[arg(long, value_name = "DIRECTORY", default_value = KUBELET_DIRECTORY_DEFAULT)]
    kubelet_dir: PathBuf,
    /// What runs containers: builtin (images), mixed (programs of this machine, and images for pods that could not run otherwise),
    /// process (no images), containerd, docker, or auto, which takes an engine if there is one, else builtin. An engine may be followed by
    /// =SOCKET
    #[arg(long, value_name = "RUNTIME", default_value = "auto", value_parser = runtime::parse)]
    runtime: RuntimeOption,
    /// A feature that `bosun up` or `bosun chaos` declares for this node
    #[arg(long, value_name = "FEATURE", hide = true)]
    declare: Vec<String>,
    #[command(flatten)]
    registries: RegistryOptions,
    /// The node's address as others see it [default: that from which the agent reaches the servers]
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// How pods reach Services
    #[arg(long, value_name = "MODE", default_value = "auto")]
    network: Network,
    /// The UDP port on which the other nodes reach this node's pods
    #[arg(long, value_name = "PORT", default_value_t = TUNNEL_PORT, value_parser = clap::value_parser!(u16).range(1..))]
    wireguard_port: u16,
    /// The MTU of pods, the same on all nodes [default: 80 less than the node's, and at most 1420]
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(576..=65_000))]
    mtu: Option<u32>,
    /// Join the network of pods although a wider route, such as to 10.0.0.0/8, contains its ranges
    #[arg(long)]
    allow_wider_routes: bool,
    /// Talk to servers on other machines although connections are not encrypted
    #[arg(long)]
    insecure_plaintext: bool,
    /// A label that the node gets when it first joins; may be given several times. `kubectl label node` changes it later
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_label)]
    label: Vec<(String, String)>,
    /// A taint that the node gets when it first joins; may be given several times. `kubectl taint node` changes it later
    #[arg(long, value_name = "KEY[=VALUE]:EFFECT", value_parser = parse_taint)]
    taint: Vec<Taint>,
    /// Devices for containers, as a count or as a list of names or paths, such as nvidia.com/gpu=2; may be given several times
    /// [default: NVIDIA's GPUs and the devices of CDI specifications]
    #[arg(long, value_name = "NAME=DEVICES")]
    resource: Vec<ResourceOption>,
    /// How many pods the node takes
    #[arg(long, value_name = "PODS", default_value_t = PODS_DEFAULT, value_parser = clap::value_parser!(u32).range(1..))]
    max_pods: u32,
    /// How many processes and threads each container may have at once [default: with an image half of what the machine can have, else no
    /// limit]
    #[arg(long, value_name = "PROCESSES", value_parser = clap::value_parser!(u64).range(1..=PIDS_LIMIT_MAX))]
    pids_limit: Option<u64>,
    /// Leave the pods running when the agent is stopped, as for an upgrade: the next agent with this data directory goes on
    /// with them. They are still stopped when systemd shuts the machine down. Without it SIGTERM and Ctrl-C stop the pods too. An agent
    /// that dies in another way always leaves them
    #[arg(long)]
    keep_pods: bool,
    /// Always keep links to the output of containers in /var/log/pods and /var/log/containers, which needs root [default: once a pod
    /// mounts /var/log or /var/log/pods]
    #[arg(long)]
    link_logs: bool,
    /// Let this device, such as /dev/watchdog, reset the machine if the node is cut off and cannot release its volumes. Pods with a
    /// single-writer claim on shared storage can then move to another node by themselves
    #[arg(long, value_name = "DEVICE", value_parser = parse_device)]
    watchdog: Option<String>,
    #[command(flatten)]
    limit: ShutdownLimit,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Network {
    /// By routes, nftables and WireGuard once the cluster needs them; like relay if the agent may not change routes
    Auto,
    /// By hosts files and relays, without encryption. Routes and firewall stay as they are
    Relay,
    /// Not at all
    Off,
}

/// Runs the agent until SIGINT or SIGTERM.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let data_home = context.environment.data_home.as_ref();
    let data_directory = check_directory(args.data_dir, data_home.map(|home| home.join("agent")))?;
    let node_name = args.node_name.map_or_else(hostname, Ok)?;
    let invitation = match (args.invitation, &context.environment.invitation) {
        (Some(invitation), _) => Some(invitation.context("--invitation")?),
        (None, Some(invitation)) => Some(invitation.clone().context("BOSUN_INVITATION")?),
        (None, None) => None,
    };
    let connection = node_key::prepare(&*context.host.disk, &data_directory, invitation.as_ref())?;
    let mut config = Config::new(node_name, context.addresses()?, data_directory.clone());
    let mut host = context.host.clone();
    if let Some(connection) = connection {
        if !context.names_servers() {
            config.servers = connection.servers;
        }
        // Only for the connections to servers. The runtime has a host of its own, and containerd speaks plain text.
        host = with_tls(&host, &connection.tls)?;
        config.has_tls = true;
        config.invitation = connection.proof;
    }
    config.insecure_plaintext = args.insecure_plaintext;
    config.address = args.address;
    config.kubelet_directory = getuid()
        .is_root()
        .then_some(std::path::absolute(args.kubelet_dir)?);
    config.always_links_logs = args.link_logs;
    config.allows_wider_routes = args.allow_wider_routes;
    config.network = match args.network {
        Network::Auto => NetworkMode::Routed {
            port: args.wireguard_port,
            mtu: args.mtu,
        },
        Network::Relay => NetworkMode::Relay,
        Network::Off => NetworkMode::Off,
    };
    config.labels = args.label.into_iter().collect();
    config.taints = args.taint;
    config.resources = args.resource;
    config.pods_max = args.max_pods;
    config.pids_limit = args.pids_limit;
    let shutdown = config.shutdown.clone();
    let images = args
        .registries
        .settings(&context.environment, &*context.host.disk, &data_directory)?;
    let is_default = args.runtime == RuntimeOption::Auto;
    let kind = runtime::resolve(&context.host, &data_directory, args.runtime).await?;
    config.features = args.declare;
    config
        .features
        .extend(runtime::feature_of_default(&kind).filter(|_| is_default));
    let runtime = runtime::supervised(&context.host, &data_directory, &kind, Lifetime::TheirOwn, images);
    let stop = Stop::listen();
    let agent = bosun_node_agent::run_supervised(config, host, runtime.with_watchdog(args.watchdog));
    let stopping = async {
        stop.requested().await;
        if args.keep_pods && !machine_shuts_down().await {
            shutdown.request(ShutdownMode::KeepPods);
            return std::future::pending().await;
        }
        stop_pods(&shutdown, args.limit, &stop, |progress| {
            tracing::info!(progress, "stopping pods");
        })
        .await
    };
    tokio::select! {
        ended = agent => Ok(ended?),
        error = stopping => Err(error),
    }
}

/// Whether systemd is shutting the machine down, and not only this service. False on a machine without systemd.
async fn machine_shuts_down() -> bool {
    let mut systemctl = tokio::process::Command::new("systemctl");
    let asking = systemctl.arg("is-system-running").kill_on_drop(true).output();
    let answer = tokio::time::timeout(SYSTEMD_ANSWER_MAX, asking).await;
    matches!(answer, Ok(Ok(answer)) if answer.stdout.trim_ascii() == b"stopping")
}

fn hostname() -> Result<String> {
    let name = host_names::hostname();
    if name.is_empty() {
        return Err(UsageError::new("the machine has no name; give one with --node-name").into());
    }
    Ok(name)
}

fn parse_device(text: &str) -> Result<String, String> {
    if text.starts_with('/') {
        Ok(text.to_owned())
    } else {
        Err("write an absolute path, for example /dev/watchdog".to_owned())
    }
}

fn parse_label(text: &str) -> Result<(String, String), String> {
    let (key, value) = text
        .split_once('=')
        .ok_or("write KEY=VALUE, for example zone=a")?;
    if key.is_empty() {
        Err("the key is missing; write KEY=VALUE".to_owned())
    } else {
        Ok((key.to_owned(), value.to_owned()))
    }
}

fn parse_taint(text: &str) -> Result<Taint, String> {
    const EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];
    let wrong = || format!("write KEY[=VALUE]:EFFECT, where EFFECT is {}", EFFECTS.join(", "));
    let (what, effect) = text.rsplit_once(':').ok_or_else(wrong)?;
    let (key, value) = what.split_once('=').unwrap_or((what, ""));
    if key.is_empty() || !EFFECTS.contains(&effect) {
        return Err(wrong());
    }
    Ok(Taint {
        key: key.to_owned(),
        value: value.to_owned(),
        effect: effect.to_owned(),
        ..Taint::default()
    })
}

#[cfg(test)]
mod tests {
    use super::{parse_label, parse_taint};

    #[test]
    fn labels_and_taints() {
        assert_eq!(parse_label("a=b=c").unwrap(), ("a".to_owned(), "b=c".to_owned()));
        assert!(parse_label("a").is_err() && parse_label("=b").is_err());
        let taint = parse_taint("dedicated=gpu:NoSchedule").unwrap();
        assert_eq!(
            (taint.key.as_str(), taint.value.as_str(), taint.effect.as_str()),
            ("dedicated", "gpu", "NoSchedule")
        );
        assert_eq!(parse_taint("x:NoExecute").unwrap().value, "");
        for wrong in ["x", "x:Never", ":NoExecute", "x=y"] {
            assert!(parse_taint(wrong).unwrap_err().contains("NoSchedule"), "{wrong}");
        }
    }
}
