//! Owns `bosun up`: runs the embedded cluster or a cluster of processes until a signal arrives. The cluster keeps its objects for the next
//! start.

use crate::setup::agent_shutdown::ShutdownLimit;
use crate::setup::embedded::{self, Embedded, Settings};
use crate::setup::images::RegistryOptions;
use crate::setup::local_nodes;
use crate::setup::local_users::LocalUsersOption;
use crate::setup::runtime::{self, RuntimeOption};
use crate::setup::traces;
use crate::setup::webhooks::WebhooksOption;
use anyhow::Result;
use bosun_commands::command_context::{CommandContext, DEFAULT_SERVER};
use bosun_commands::failure::UsageError;
use bosun_commands::host_names::{self, parse_host_name, parse_origin};
use bosun_commands::output::terminal::print_line;
use bosun_commands::signals::Stop;
use bosun_control_plane::OnFullDisk;
use bosun_local_cluster::Layout;
use bosun_node_agent::ResourceOption;
use bosun_runtime::RuntimeKind;
use bosun_runtime::supervisor::Lifetime;
use clap::Args as ClapArgs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// The options that a cluster of several processes does not have. It is for trying things out on one machine.
const ONLY_EMBEDDED: [&str; 4] = [
    "allow_hosts",
    "allow_origins",
    "insecure_plaintext",
    "local_users",
];

/// The arguments of `up`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// Where everything is kept [default: $XDG_DATA_HOME/bosun or ~/.local/share/bosun]
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// Where to listen; port 0 takes a free one
    #[arg(long, value_name = "IP:PORT", default_value = DEFAULT_SERVER, value_parser = embedded::parse_listen)]
    listen: SocketAddr,
    /// Run this many servers, each a process of its own that you can kill. They listen at consecutive ports
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=7), conflicts_with_all = ONLY_EMBEDDED)]
    servers: Option<u8>,
    /// Run this many nodes, likewise
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=99), conflicts_with_all = ONLY_EMBEDDED)]
    nodes: Option<u8>,
    /// What runs containers: builtin (images), mixed (programs of this machine, and images for pods that could not run otherwise),
    /// process (no images), containerd, docker, or auto, which takes an engine if there is one, else builtin. An engine may be followed by
    /// =SOCKET [default: builtin, unless the data directory has used mixed or process]
    #[arg(long, value_name = "RUNTIME", value_parser = runtime::parse)]
    runtime: Option<RuntimeOption>,
    #[command(flatten)]
    registries: RegistryOptions,
    /// Devices for containers, as a count or as a list of names or paths, such as nvidia.com/gpu=2; may be given several times
    /// [default: NVIDIA's GPUs and the devices of CDI specifications]
    #[arg(long, value_name = "NAME=DEVICES")]
    resource: Vec<ResourceOption>,
    /// A name under which clients reach this machine, beside localhost and its own names. May be given several times. Requests to other
    /// names are refused, since web pages could send them
    #[arg(long = "allow-host", value_name = "NAME", value_delimiter = ',', value_parser = parse_host_name)]
    allow_hosts: Vec<String>,
    /// Trust requests from the pages of a dashboard, such as `https://example.org`. May be given several times
    #[arg(long = "allow-origin", value_name = "ORIGIN", value_delimiter = ',', value_parser = parse_origin)]
    allow_origins: Vec<String>,
    /// Serve other machines in plain text as well, and without asking who they are
    #[arg(long)]
    insecure_plaintext: bool,
    #[command(flatten)]
    local_users: LocalUsersOption,
    #[command(flatten)]
    webhooks: WebhooksOption,
    #[command(flatten)]
    limit: ShutdownLimit,
}

/// Runs the cluster until SIGINT or SIGTERM.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let data_directory =
        embedded::check_directory(args.data_dir.clone(), context.environment.data_home.clone())?;
    let is_embedded = args.servers.or(args.nodes).is_none();
    // The directory may not exist yet. The cluster's start reports other errors.
    let entries = context.host.disk.list(&data_directory).unwrap_or_default();
    if let Some(note) = other_cluster_note(&entries, is_embedded) {
        context.terminal.note(note);
    }
    if is_embedded {
        return run_embedded(context, args, data_directory).await;
    }
    let program = std::env::current_exe()?;
    let mut layout = Layout::new(program, &data_directory.join("machines"));
    (layout.servers, layout.nodes, layout.listen) =
        (args.servers.unwrap_or(1), args.nodes.unwrap_or(1), args.listen);
    let first_node = layout.directory.join("node-1/data");
    let (runtime, features) = choose_runtime(context, args.runtime, &first_node);
    let RuntimeOption::Kind(kind @ (RuntimeKind::Process | RuntimeKind::Mixed | RuntimeKind::Builtin)) =
        runtime
    else {
        let message = "--runtime: a cluster of --servers or --nodes cannot use an engine; choose builtin, mixed or process";
        return Err(UsageError::new(message).into());
    };
    // The nodes share one store, so each image is pulled once.
    let mut registries = args.registries.for_cluster_at(args.listen);
    let images = registries.settings(&context.environment, &*context.host.disk, &layout.directory)?;
    registries.image_dir = Some(images.directory);
    local_nodes::configure(&mut layout, &kind, &registries, &context.environment);
    layout
        .agent_options
        .extend(features.iter().map(|feature| format!("--declare={feature}")));
    layout.server_options = args.webhooks.words();
    let limit = args.limit.shutdown_timeout;
    layout
        .agent_options
        .extend(limit.map(|limit| format!("--shutdown-timeout={}ms", limit.as_millis())));
    let resources = args.resource.iter().map(|option| format!("--resource={option}"));
    layout.agent_options.extend(resources);
    super::up_processes::run(context, layout).await
}

/// A note if the entries of the data directory include a cluster of the other layout, whose objects would seem lost.
fn other_cluster_note(entries: &[String], is_embedded: bool) -> Option<&'static str> {
    let (other, note) = if is_embedded {
        (
            "machines",
            "The data directory has a separate cluster in machines/. To start that one, add its --nodes and --servers.",
        )
    } else {
        (
            "server",
            "The data directory has a separate cluster in server/. To start that one, leave out --nodes and --servers.",
        )
    };
    entries
        .iter()
        .any(|entry| entry.as_str() == other)
        .then_some(note)
}

async fn run_embedded(context: &CommandContext, args: Args, data_directory: PathBuf) -> Result<()> {
    let own_names = host_names::names(&*context.host.disk, args.insecure_plaintext);
    let agent_directory = data_directory.join(embedded::AGENT_DIRECTORY);
    let registries = args.registries.for_cluster_at(args.listen);
    let (runtime, features) = choose_runtime(context, args.runtime, &agent_directory);
    let settings = Settings {
        data_directory: data_directory.clone(),
        listen: args.listen,
        host_names: [args.allow_hosts, own_names].concat(),
        allowed_origins: args.allow_origins,
        insecure_plaintext: args.insecure_plaintext,
        local_users: args.local_users.chosen(),
        webhooks: Some(args.webhooks.client(&context.environment)),
        traces: traces::settings(&context.environment, &*context.host.disk),
        on_full_disk: OnFullDisk::Wait,
        containers: Lifetime::TheirOwn,
        runtime,
        features,
        images: registries.settings(&context.environment, &*context.host.disk, &agent_directory)?,
        resources: args.resource,
    };
    let stop = Stop::listen();
    let mut cluster = tokio::select! {
        cluster = Embedded::start(&context.host, settings) => cluster?,
        () = stop.requested() => return Ok(()),
    };
    let address = cluster.address().to_string();
    let client = context.client_of(std::slice::from_ref(&address))?;
    let result = tokio::select! {
        ready = cluster.ready(&client, context.terminal) => ready,
        () = stop.requested() => return cluster.stop(args.limit, &stop, context.terminal).await,
    };
    if let Err(error) = result {
        // Why it is not ready matters more than how it ends.
        drop(cluster.stop(args.limit, &stop, context.terminal).await);
        return Err(error);
    }
    print_line(&format!(
        "A cluster of one node is running at {address}; its data is in {}.",
        data_directory.display()
    ))?;
    if address == DEFAULT_SERVER {
        print_line("In other terminals: bosun get nodes, bosun apply -f FILE. Ctrl-C stops it.")?;
    } else {
        print_line(&format!(
            "In other terminals: export BOSUN_SERVER={address}. Ctrl-C stops it."
        ))?;
    }
    print_line(&format!("In a browser: http://{address}/ui"))?;
    print_line(&format!(
        "For kubectl: bosun kubeconfig{} > bosun.kubeconfig; export KUBECONFIG=$PWD/bosun.kubeconfig",
        if address == DEFAULT_SERVER {
            String::new()
        } else {
            format!(" --server {address}")
        }
    ))?;
    tokio::select! {
        why = cluster.failed() => {
            drop(cluster.stop(args.limit, &stop, context.terminal).await);
            Err(why)
        }
        () = stop.requested() => {
            context.terminal.note("Stopping. What is stored is there again at the next start.");
            cluster.stop(args.limit, &stop, context.terminal).await
        }
    }
}

/// The runtime, and what the nodes declare because of that choice.
fn choose_runtime(
    context: &CommandContext,
    asked: Option<RuntimeOption>,
    agent_directory: &Path,
) -> (RuntimeOption, Vec<String>) {
    if let Some(asked) = asked {
        return (asked, Vec::new());
    }
    let kind = runtime::without_engine(&context.host, agent_directory);
    if kind != RuntimeKind::Builtin {
        context.terminal.note(&format!(
            "This cluster keeps the runtime {kind}, which runs pods on the host although they name an image; --runtime builtin runs the images."
        ));
    }
    let features = Vec::from_iter(runtime::feature_of_default(&kind));
    (RuntimeOption::Kind(kind), features)
}

#[cfg(test)]
mod tests {
    use super::other_cluster_note;

    #[test]
    fn only_a_cluster_of_the_other_layout_is_mentioned() {
        for (entry, is_embedded) in [("machines", true), ("server", false)] {
            let entries = [entry.to_owned()];
            let note = other_cluster_note(&entries, is_embedded);
            assert!(note.is_some_and(|note| note.contains(&format!("{entry}/"))));
            assert_eq!(other_cluster_note(&entries, !is_embedded), None);
            assert_eq!(other_cluster_note(&[], is_embedded), None);
        }
    }
}
