//! Owns `bosun server`: one server of the control plane.

use crate::setup::embedded::{check_directory, parse_listen, server_failure};
use crate::setup::local_users::LocalUsersOption;
use crate::setup::traces;
use crate::setup::webhooks::WebhooksOption;
use crate::verbs::backup::key_file_of;
use anyhow::Result;
use bosun_client::endpoint;
use bosun_commands::command_context::{CommandContext, DEFAULT_SERVER};
use bosun_commands::host_names::{self, parse_host_name, parse_origin};
use bosun_commands::signals::Stop;
use bosun_commands::version::VERSION;
use bosun_control_plane::{
    Config, Keys, OnFullDisk, RestartingServer, RestoreFrom, Retention, StoredServer, TimeoutSettings,
};
use bosun_core::network::RangeSettings;
use bosun_host::Disk;
use bosun_identity::Keyring;
use bosun_proto::network::Ipv4Net;
use bosun_proto::scalars::Amount;
use bosun_runtime::linux::oom_score;
use clap::Args as ClapArgs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use url::Url;

/// How often a server that waits for its data looks again.
const DATA_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The arguments of `server`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// Where log and snapshots are kept [default: $XDG_DATA_HOME/bosun/server or ~/.local/share/bosun/server]
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// Where to listen; port 0 takes a free one
    #[arg(long, value_name = "IP:PORT", default_value = DEFAULT_SERVER, value_parser = parse_listen)]
    listen: SocketAddr,
    /// The server's name, unique in the cluster [default: the name in the data directory, or server-1]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Where the other servers reach this one [default: the address it listens on]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    advertise: Option<String>,
    /// Where all servers of the cluster are, the same list for each; with an empty data directory the server joins their
    /// cluster, or helps to form one [default: a cluster of this server alone]
    #[arg(long, value_name = "ADDRESSES", value_parser = parse_servers)]
    servers: Option<Servers>,
    /// A name under which clients reach this server, beside localhost, the machine's own names and those in --servers and --advertise. May
    /// be given several times. Requests to names that the server does not know are refused, since web pages could send them. The server's
    /// certificate has these names, too
    #[arg(long = "allow-host", visible_alias = "tls-san", value_name = "NAME", value_delimiter = ',', value_parser = parse_host_name)]
    allow_hosts: Vec<String>,
    /// Trust requests from the pages of a dashboard, such as `https://example.org`. May be given several times
    #[arg(long = "allow-origin", value_name = "ORIGIN", value_delimiter = ',', value_parser = parse_origin)]
    allow_origins: Vec<String>,
    /// The keys of the cluster, as `bosun keys new FILE` makes them, the same for each server. The server copies them into its data directory
    /// [default: those in the data directory; a server without others makes its own]
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// Form a cluster with this backup, in an empty data directory. The other servers join it later. Does nothing once that is done, so the
    /// option may stay
    #[arg(long, value_name = "FILE")]
    restore: Option<PathBuf>,
    /// The key of the backup [default: the file of the backup with .key behind its name]
    #[arg(long, value_name = "KEYFILE", requires = "restore")]
    key: Option<PathBuf>,
    /// Restore a copy that cannot harm the original, and starts pods only in these namespaces
    #[arg(long, value_name = "NAMESPACES", value_delimiter = ',', num_args = 0..=1, requires = "restore", conflicts_with_all = ["keys", "archive_logs"])]
    rehearsal: Option<Vec<String>>,
    /// Serve other machines in plain text as well, and without asking who they are
    #[arg(long)]
    insecure_plaintext: bool,
    #[command(flatten)]
    local_users: LocalUsersOption,
    #[command(flatten)]
    ranges: RangeOptions,
    /// How long the last lines of ended containers are kept, also when their pods and nodes are gone
    #[arg(long, value_name = "SPAN", default_value = "7d", value_parser = bosun_commands::duration::parse)]
    keep_logs: Duration,
    /// How much of them is kept at most, such as 256Mi; 0 keeps nothing
    #[arg(long, value_name = "BYTES", default_value = "256Mi", value_parser = parse_bytes)]
    keep_logs_size: u64,
    /// Where the whole output of ended containers is kept, beyond pods and nodes: a folder that all servers share, or s3://BUCKET/FOLDER with
    /// the variables and profiles of the AWS tools. Nothing is removed there
    #[arg(long, value_name = "URL", value_parser = crate::setup::archive::parse)]
    archive_logs: Option<Url>,
    #[command(flatten)]
    webhooks: WebhooksOption,
    /// How often agents send heartbeats [default: 500ms, up to 2s with over 1,000 nodes]
    #[arg(long, value_name = "SPAN", value_parser = bosun_commands::duration::parse)]
    heartbeat_interval: Option<Duration>,
    /// How long a node may be silent before it is not ready [default: 3s, up to 10s with over 1,000 nodes]
    #[arg(long, value_name = "SPAN", value_parser = bosun_commands::duration::parse)]
    not_ready_after: Option<Duration>,
    /// How long an agent without an answer may run pods that must not exist twice [default: 8s, up to 22s with over 1,000 nodes]
    #[arg(long, value_name = "SPAN", value_parser = bosun_commands::duration::parse)]
    lease: Option<Duration>,
    /// How long a node may be silent before such pods are replaced [default: 10s, up to 25s with over 1,000 nodes]
    #[arg(long, value_name = "SPAN", value_parser = bosun_commands::duration::parse)]
    lost_after: Option<Duration>,
}

/// The address ranges of a cluster.
#[derive(Debug, ClapArgs)]
pub(super) struct RangeOptions {
    /// The addresses of pods, of which each node gets a /24. The same for each server. A change waits until no pod has an address in the old
    /// range [default: as the cluster has it, or 10.192.0.0/11]
    #[arg(long, value_name = "CIDR", value_parser = parse_range)]
    pod_cidr: Option<Ipv4Net>,
    /// The addresses of Services. The same for each server. A change waits until no Service has an address in the old range [default: as the
    /// cluster has it, or 10.96.0.0/16]
    #[arg(long, value_name = "CIDR", value_parser = parse_range)]
    service_cidr: Option<Ipv4Net>,
}

impl RangeOptions {
    pub(super) fn settings(&self) -> RangeSettings {
        RangeSettings {
            pods: self.pod_cidr,
            services: self.service_cidr,
        }
    }
}

/// A list of addresses, as one argument.
#[derive(Clone, Debug, Default)]
pub(super) struct Servers(pub(super) Vec<String>);

pub(super) fn parse_servers(text: &str) -> Result<Servers, String> {
    let servers = endpoint::parse_addresses(text).map_err(|error| error.to_string())?;
    let mut seen = std::collections::BTreeSet::new();
    match servers.iter().find(|server| !seen.insert(server.as_str())) {
        Some(twice) => Err(format!("{twice} is named twice")),
        None => Ok(Servers(servers)),
    }
}

fn parse_address(text: &str) -> Result<String, String> {
    match endpoint::parse_addresses(text) {
        Ok(mut addresses) if addresses.len() == 1 => Ok(addresses.remove(0)),
        Ok(_) => Err("name one address".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

fn parse_range(text: &str) -> Result<Ipv4Net, String> {
    text.parse()
        .map_err(|_| format!("{text:?} is not a range of IPv4 addresses; write it like 10.96.0.0/16"))
}

/// Reads a size as manifests write it.
fn parse_bytes(text: &str) -> Result<u64, String> {
    let bytes = text
        .parse::<Amount>()
        .ok()
        .and_then(|amount| u64::try_from(amount.value()).ok());
    bytes.ok_or_else(|| format!("{text:?} is not a size; write it like 256Mi or 1Gi"))
}

/// Runs the server until SIGINT or SIGTERM.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    oom_score::protect_this_process(&*context.host.disk);
    let default = context
        .environment
        .data_home
        .as_ref()
        .map(|home| home.join("server"));
    let archive = args.archive_logs.as_ref();
    let archive =
        archive.map(|url| crate::setup::archive::open(url, &context.environment, &*context.host.disk));
    let own_names = host_names::names(&*context.host.disk, args.insecure_plaintext);
    let config = Config {
        version: VERSION.to_owned(),
        host_names: [args.allow_hosts, own_names].concat(),
        allowed_origins: args.allow_origins,
        name: args.name,
        advertise: args.advertise,
        servers: args.servers.unwrap_or_default().0,
        keys: args.keys.map_or(Keys::DataDirectory, Keys::File),
        restore: args.restore.map(|backup| RestoreFrom {
            key: key_file_of(&backup, args.key),
            backup,
            rehearsal: args.rehearsal,
        }),
        may_found: !context.environment.is_member,
        open_store: Some(crate::setup::archive::open_for_backups),
        insecure_plaintext: args.insecure_plaintext,
        local_users: args.local_users.chosen(),
        retained_logs: Retention {
            age: args.keep_logs,
            bytes: args.keep_logs_size,
        },
        archive: archive.transpose()?,
        webhooks: Some(args.webhooks.client(&context.environment)),
        traces: traces::settings(&context.environment, &*context.host.disk),
        nodes: TimeoutSettings {
            heartbeat_interval: args.heartbeat_interval,
            not_ready_after: args.not_ready_after,
            lease: args.lease,
            lost_after: args.lost_after,
        },
        ranges: args.ranges.settings(),
        ..Config::new(check_directory(args.data_dir, default)?, args.listen)
    };
    let stop = Stop::listen();
    let host = context.host.clone().with_urgent_threads()?;
    let mut server = RestartingServer::new(config.clone(), host, OnFullDisk::Wait);
    tokio::select! {
        failed = async {
            wait_for_data(&*context.host.disk, &config).await;
            serve(&mut server).await
        } => failed,
        () = stop.requested() => {
            server.stop().await;
            Ok(())
        }
    }
}

/// Waits while a server of `bosun cluster` cannot start until a person acts. If it exited, systemd would start it each second.
async fn wait_for_data(disk: &dyn Disk, config: &Config) {
    let directory = &config.data_directory;
    let obstacle = || {
        if config.may_found || config.restore.is_some() || config.keys != Keys::DataDirectory {
            None
        } else if matches!(Keyring::read(disk, &directory.join("keyring")), Ok(None)) {
            Some(
                "its keyring is missing, and it never forms a second cluster. If all servers are lost, use `bosun cluster init --restore`",
            )
        } else {
            let stored = StoredServer::read(disk, directory).ok()??;
            stored
                .is_removed
                .then_some("its cluster has removed it. To clean the machine, run `bosun cluster leave`")
        }
    };
    if let Some(why) = obstacle() {
        tracing::error!(
            why,
            directory = %directory.display(),
            "this server waits; to let it join again, pipe another server's keyring into `bosun cluster join --control-plane ADDRESS`"
        );
    }
    while obstacle().is_some() {
        tokio::time::sleep(DATA_CHECK_INTERVAL).await;
    }
}

/// Returns only if the server cannot go on.
async fn serve(server: &mut RestartingServer) -> Result<()> {
    loop {
        let address = server.start().await?;
        // Standard output may be a file on the full disk.
        drop(bosun_commands::output::terminal::print_line(&format!(
            "listening on {address}"
        )));
        server.restart_needed().await.map_err(server_failure)?;
    }
}
