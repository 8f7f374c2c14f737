//! `bosun run`: carries out manifests from beginning to end, in a temporary cluster or an existing one, with progress,
//! output and a summary.
//!
//! This module has the arguments, chooses the cluster, and provides the temporary one. The modules `run` and `run_command` of
//! `bosun-commands` do the rest.

use crate::failure::is_complete;
use crate::setup::agent_shutdown::ShutdownLimit;
use crate::setup::embedded::{Embedded, Settings};
use crate::setup::images::RegistryOptions;
use crate::setup::local_users::LocalUsersOption;
use crate::setup::runtime::{self, RuntimeOption};
use crate::setup::traces;
use anyhow::{Context as _, Result, anyhow};
use bosun_client::Client;
use bosun_commands::command_context::CommandContext;
use bosun_commands::failure::{AlreadyReported, UsageError, render_until};
use bosun_commands::manifest::{self, Manifests, Purpose};
use bosun_commands::options::ClusterUse;
use bosun_commands::signals::Stop;
use bosun_commands::verbs::run::{RETRY_TIMEOUT, are_manifests, in_existing, in_temporary};
use bosun_commands::verbs::run_command::{self, CommandArgs};
use bosun_control_plane::OnFullDisk;
use bosun_host::Host;
use bosun_runtime::RuntimeKind;
use bosun_runtime::supervisor::Lifetime;
use clap::Args as ClapArgs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

/// How often the removal of the temporary directory is tried.
const REMOVALS_MAX: u32 = 10;
/// The pause between two of them.
const REMOVAL_PAUSE: Duration = Duration::from_millis(100);

/// The arguments of `run`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "The files run in a cluster that is made for them, unless --server or --context names another. BOSUN_SERVER is for \
                  other commands.\n\nEnds when every Job in the files has ended, with 0 only if all of them completed. A Deployment without a \
                  Job runs until Ctrl-C, even if other documents were refused.\n\nA COMMAND runs in the cluster that other commands use. \
                  It gets a temporary one with --runtime, or if none answers and this machine belongs to none, but never with --node or \
                  --each-node. Its exit code is passed on.\n\nExamples:\n  bosun run job.yaml\n  bosun run --server 127.0.0.1:7600 job.yaml\n  \
                  bosun run -- uname -a\n  bosun run -i -- psql <dump.sql\n  bosun run --array 100 -- ./render.sh\n  bosun run --each-node -l disk=ssd -- df -h"
)]
pub struct Args {
    /// Manifest files, folders of them, or - for standard input
    #[arg(value_name = "FILE", required_unless_present_any = ["more_files", "words"])]
    files: Vec<PathBuf>,
    /// The same, as kubectl writes it
    #[arg(short = 'f', long = "filename", value_name = "FILE")]
    more_files: Vec<PathBuf>,
    /// Also the folders inside folders
    #[arg(short = 'R', long)]
    recursive: bool,
    /// What runs containers: builtin (images), mixed (programs of this machine, and images for pods that could not run otherwise),
    /// process (no images), containerd, docker, or auto, which takes an engine if there is one, else builtin. An engine may be followed by
    /// =SOCKET [default: builtin]
    #[arg(long, value_name = "RUNTIME", value_parser = runtime::parse)]
    runtime: Option<RuntimeOption>,
    #[command(flatten)]
    registries: RegistryOptions,
    #[command(flatten)]
    local_users: LocalUsersOption,
    /// Keep the cluster's data when the run fails, and say where it is
    #[arg(long)]
    keep: bool,
    /// Go on after the Jobs have ended, until Ctrl-C
    #[arg(long)]
    until_interrupted: bool,
    #[command(flatten)]
    command: Box<CommandArgs>,
}

/// What a temporary cluster is for.
#[derive(Clone, Copy)]
enum Work<'a> {
    Manifests(&'a Manifests),
    Command,
}

/// Runs the manifests, or the command.
pub async fn run(context: &CommandContext, mut args: Args) -> Result<()> {
    let words: Vec<PathBuf> = args.command.words.iter().map(PathBuf::from).collect();
    let has_files =
        !args.files.is_empty() || !args.more_files.is_empty() || args.recursive || args.until_interrupted;
    if has_files && args.command.has_options() {
        let message = "options for a command do not go with manifests; write `bosun run OPTIONS -- COMMAND`, or `bosun run FILE`";
        return Err(UsageError::new(message).into());
    }
    if has_files || (!args.command.has_options() && are_manifests(&words)) {
        args.files.extend(words);
        args.files.append(&mut args.more_files);
        with_manifests(context, args).await
    } else {
        with_command(context.clone(), args).await
    }
}

async fn with_command(mut context: CommandContext, mut args: Args) -> Result<()> {
    if args.runtime.is_none() || context.global.server.is_some() || context.login.is_some() {
        context.choose_cluster(ClusterUse::Changed).await?;
        if context.has_cluster().await {
            return run_command::run(&context, &context.client()?, &args.command, &Stop::listen()).await;
        }
        refuse_fallback(&context, &args.command)?;
        context
            .terminal
            .note("no cluster was found; using a temporary one on this machine");
    } else if args.command.needs_cluster() {
        let message = "--runtime starts a temporary cluster, which lacks what --from, --node and --each-node need; remove --runtime";
        return Err(UsageError::new(message).into());
    }
    // A new cluster has no other namespace than the default.
    context.global.namespace = None;
    if args.command.pod.image.is_none() {
        args.command.pod.workdir.get_or_insert_with(|| ".".into());
    }
    in_new(&context, &args, Work::Command).await
}

/// Fails if the command is meant for a real cluster. In a temporary cluster, it would succeed on the wrong machine.
fn refuse_fallback(context: &CommandContext, command: &CommandArgs) -> Result<()> {
    let data_home = context.environment.data_home.as_deref();
    if let Some(file) = super::cluster::sign_of_membership(&*context.host.disk, data_home) {
        anyhow::bail!(
            "the command was not run: this machine belongs to a cluster, as {} shows, but no server answers here, and you have no login. \
             Start the server, or use `bosun login`. To run the command in a temporary cluster, add --runtime",
            file.display()
        );
    }
    anyhow::ensure!(
        !command.needs_cluster(),
        "the command was not run: --from, --node and --each-node need a cluster, and none was found. Start `bosun up`, use `bosun login`, or add \
         --server"
    );
    Ok(())
}

async fn with_manifests(context: &CommandContext, args: Args) -> Result<()> {
    let namespace = context.manifest_namespace();
    // Before anything is started, so that a file that cannot be run costs nothing.
    let manifests = manifest::load(&args.files, args.recursive, namespace, Purpose::Run)?;
    context.tell_refused(&manifests.refused);
    // Only the options count here: an address in the environment, or a login, is for the other verbs.
    let ended = if context.global.server.is_some() || context.login.is_some() {
        in_existing(context, &manifests, args.until_interrupted).await
    } else {
        if let Some(server) = &context.environment.server {
            context.terminal.note(&format!(
                "using a temporary cluster, not BOSUN_SERVER; --server {server} runs the files there"
            ));
        }
        in_new(context, &args, Work::Manifests(&manifests)).await
    };
    let count = manifests.refused.len();
    if count > 0 {
        // The lines at the beginning may be far above.
        let documents = if count == 1 {
            "document was"
        } else {
            "documents were"
        };
        context
            .terminal
            .error(&format!("{count} {documents} not run; the reasons are above"));
        ended?;
        return Err(AlreadyReported.into());
    }
    ended
}

async fn in_new(context: &CommandContext, args: &Args, work: Work<'_>) -> Result<()> {
    let stop = Stop::listen();
    let directory = temporary_directory(context)?;
    let result = in_directory(context, args, work, &directory, &stop).await;
    if args.keep && result.is_err() {
        context.terminal.note(&format!(
            "The cluster's data is kept in {}; `bosun up --data-dir {0}` shows it.",
            directory.display()
        ));
        return result;
    }
    let removed = remove(&context.host, &directory).await;
    result.and(removed.with_context(|| format!("cannot remove {}", directory.display())))
}

async fn in_directory(
    context: &CommandContext,
    args: &Args,
    work: Work<'_>,
    directory: &Path,
    stop: &Stop,
) -> Result<()> {
    let registries = args
        .registries
        .clone()
        .for_temporary_cluster(&context.environment);
    let settings = Settings {
        host_names: Vec::new(),
        allowed_origins: Vec::new(),
        resources: Vec::new(),
        data_directory: directory.to_owned(),
        listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        insecure_plaintext: false,
        local_users: args.local_users.chosen(),
        webhooks: None,
        traces: traces::settings(&context.environment, &*context.host.disk),
        on_full_disk: OnFullDisk::Fail,
        containers: Lifetime::WithAgent,
        runtime: args
            .runtime
            .clone()
            .unwrap_or(RuntimeOption::Kind(RuntimeKind::Builtin)),
        features: Vec::new(),
        images: registries.settings(&context.environment, &*context.host.disk, directory)?,
    };
    let mut cluster = tokio::select! {
        cluster = Embedded::start(&context.host, settings) => cluster?,
        () = stop.requested() => return Err(AlreadyReported.into()),
    };
    let address = cluster.address().to_string();
    let client = context.client_of(&[address])?.with_retry_timeout(RETRY_TIMEOUT);
    let result = in_cluster(context, args, work, &mut cluster, client, stop).await;
    // The pods have had their time, unless the run has failed.
    let limit = ShutdownLimit {
        shutdown_timeout: Some(std::time::Duration::from_secs(5)),
    };
    result.and(cluster.stop(limit, stop, context.terminal).await)
}

async fn in_cluster(
    context: &CommandContext,
    args: &Args,
    work: Work<'_>,
    cluster: &mut Embedded,
    client: Client,
    stop: &Stop,
) -> Result<()> {
    tokio::select! {
        ready = cluster.ready(&client, context.terminal) => ready?,
        () = stop.requested() => return Err(AlreadyReported.into()),
    }
    let manifests = match work {
        Work::Manifests(manifests) => manifests,
        Work::Command => return run_command::run(context, &client, &args.command, stop).await,
    };
    let lost = async { anyhow!(render_until(&cluster.failed().await, is_complete)) };
    in_temporary(
        context,
        client,
        manifests,
        args.until_interrupted,
        stop,
        pin!(lost),
    )
    .await
}

fn temporary_directory(context: &CommandContext) -> Result<PathBuf> {
    let parent = &context.environment.temporary;
    let name = format!("bosun-run-{}", context.host.entropy.uuid().simple());
    let directory = parent.join(name);
    let disk = &context.host.disk;
    // Listed first, because a directory that does not exist is rather a mistake than to be made.
    let made = disk.list(parent).and_then(|_| disk.create_directory(&directory));
    made.with_context(|| {
        format!(
            "cannot make a directory in {}; TMPDIR may name another place",
            parent.display()
        )
    })?;
    Ok(directory)
}

/// Removes a directory into which the last of the containers' output may still be written.
async fn remove(host: &Host, directory: &Path) -> std::io::Result<()> {
    let mut attempts = REMOVALS_MAX;
    loop {
        attempts -= 1;
        let (disk, directory) = (std::sync::Arc::clone(&host.disk), directory.to_owned());
        let removed = host
            .workers
            .run("remove", move || {
                disk.remove_directory(&directory)
                    .or_else(|error| bosun_runtime::images::retry_removal(&directory, error))
            })
            .await?;
        if removed.is_ok() || attempts == 0 {
            return removed;
        }
        tokio::time::sleep(REMOVAL_PAUSE).await;
    }
}
