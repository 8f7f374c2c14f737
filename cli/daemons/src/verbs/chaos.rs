//! Owns `bosun chaos`: runs manifests on a temporary cluster while faults hit it, and prints the verdict. bosun-chaos makes the faults
//! and judges.

use super::chaos_images;
use crate::setup::images::RegistryOptions;
use crate::setup::local_nodes;
use anyhow::{Context as _, Result, anyhow, ensure};
use bosun_chaos::trial::{CHOICES, Choice, Finding, Moment, Plan, Report, Status, Trial};
use bosun_commands::command_context::CommandContext;
use bosun_commands::duration;
use bosun_commands::failure::{AlreadyReported, ExitWith, UsageError};
use bosun_commands::manifest::{ManifestObject, Manifests, Purpose};
use bosun_commands::output::terminal::{Colour, Terminal, print_line};
use bosun_commands::signals::{Stop, hung_up};
use bosun_commands::verbs::apply::{self, Conflicts};
use bosun_commands::verbs::kubeconfig::kubeconfig;
use bosun_commands::verbs::shared_options::ManifestFiles;
use bosun_local_cluster::{Cluster, Layout, Needs, Network, Process, remove_directory};
use bosun_runtime::RuntimeKind;
use bosun_runtime::images::Store;
use clap::Args as ClapArgs;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use std::net::Ipv4Addr;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The exit code if the trial could not be carried out. 1 means that something did not hold.
pub const FAILURE: u8 = 2;
/// The exit code after Ctrl-C, as shells report it.
const INTERRUPTED: u8 = 130;
/// How long the servers may take to accept a manifest.
const APPLY_MAX: Duration = Duration::from_secs(30);
/// How the name of a cluster's directory begins.
const DIRECTORY_PREFIX: &str = "bosun-chaos-";

/// The arguments of `chaos`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Three servers and three nodes run as processes. Images are pulled before the first fault. The exit code is 0 if \
                  nothing broke, 1 if something did, and 2 if the test could not start.\n\nExamples:\n  bosun chaos app.yaml\n  bosun chaos app.yaml --faults \
                  kill-node,kill-both --duration 5m\n  bosun chaos app.yaml --check './verify.sh' --html report.html"
)]
pub struct Args {
    /// Manifest files, folders of them, or - for standard input
    #[arg(value_name = "FILE", required_unless_present_any = ["kustomize", "filename", "clean_up"])]
    files: Vec<PathBuf>,
    /// The same, as other commands take them
    #[arg(short, long, value_name = "FILE", hide = true)]
    filename: Vec<PathBuf>,
    /// The folder of a Kustomization
    #[arg(short, long, value_name = "FOLDER", conflicts_with_all = ["files", "filename"])]
    kustomize: Option<PathBuf>,
    /// What to break, separated by commas. Cutting links needs root, and pods then reach nothing outside of the cluster [default: all that
    /// are possible]
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', value_parser = fault_parser())]
    faults: Vec<Choice>,
    /// For how long to go on with faults [default: until each kind has hit each workload]
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    duration: Option<Duration>,
    /// How long workloads may take to start, to move, and to finish or recover after the last fault
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = duration::parse)]
    settle: Duration,
    /// Decides the order, the lengths and the victims of the faults [default: a new one]
    #[arg(long, value_name = "NUMBER")]
    seed: Option<u64>,
    /// Your own test, which a shell runs at the end, with BOSUN_SERVER and KUBECONFIG set. It holds if its exit code is 0. May be given several
    /// times
    #[arg(long, value_name = "COMMAND")]
    check: Vec<String>,
    /// Also exit with 1 if something is untested, or came back only with its node
    #[arg(long)]
    strict: bool,
    /// Write the report as JSON
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write the report as a web page, with the timeline drawn
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// What runs containers: builtin (images), mixed (programs of this machine, and images for pods that could not run otherwise), or
    /// process (no images)
    #[arg(long, value_name = "RUNTIME", default_value = "builtin", hide_possible_values = true, value_parser = runtime_parser())]
    runtime: RuntimeKind,
    /// Remove the cluster in this folder when standard input ends; a trial starts this by itself
    #[arg(long, value_name = "FOLDER", hide = true)]
    clean_up: Option<PathBuf>,
    #[command(flatten)]
    registries: RegistryOptions,
}

/// The containers of an engine would survive the death of their node.
fn runtime_parser() -> impl TypedValueParser<Value = RuntimeKind> {
    PossibleValuesParser::new(["builtin", "mixed", "process"]).try_map(|name| name.parse::<RuntimeKind>())
}

fn fault_parser() -> impl TypedValueParser<Value = Choice> {
    let find = |name: String| {
        CHOICES
            .into_iter()
            .find(|choice| choice.name == name)
            .expect("clap has checked it")
    };
    PossibleValuesParser::new(CHOICES.map(|choice| choice.name)).map(find)
}

/// Carries out a trial.
pub async fn run(context: &CommandContext, mut args: Args) -> Result<()> {
    if let Some(directory) = &args.clean_up {
        return clean_up(directory);
    }
    let files = ManifestFiles {
        files: [args.files.clone(), args.filename.clone()].concat(),
        recursive: false,
        kustomize: args.kustomize.clone(),
    };
    let Manifests { objects, refused } = files.load(context, Purpose::Create)?;
    context.tell_refused(&refused);
    if !refused.is_empty() {
        return Err(AlreadyReported.into());
    }
    for file in args.json.iter().chain(&args.html) {
        let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
        let listed = context.host.disk.list(folder.unwrap_or(Path::new(".")));
        listed.with_context(|| format!("cannot write a report to {}", file.display()))?;
    }
    let (context, stop) = (context.clone(), Stop::listen());
    let registries = args
        .registries
        .clone()
        .for_temporary_cluster(&context.environment);
    let settings = registries.settings(&context.environment, &*context.host.disk, Path::new("."))?;
    let store = registries
        .image_dir
        .is_some()
        .then(|| Store::new(context.host.clone(), settings));
    let images = tokio::select! {
        images = chaos_images::pull(&context, store.as_ref(), &objects, &args.runtime) => images?,
        () = stop.requested() => return Err(ExitWith(INTERRUPTED).into()),
    };
    args.registries = RegistryOptions {
        registry_mirror: vec!["none".parse().expect("it is a mirror")],
        image_dir: store.map(|store| store.directory().to_owned()),
        local_images: registries.local_images,
        ..RegistryOptions::default()
    };
    let has_images = !images.is_empty();
    // The thread may go into the network of the cluster, and takes the threads of its runtime with it.
    let (sender, result) = tokio::sync::oneshot::channel();
    let trial = move || drop(sender.send(in_own_thread(&context, &args, &objects, has_images, &stop)));
    #[expect(
        clippy::disallowed_methods,
        reason = "no worker may change its network namespace"
    )]
    std::thread::spawn(trial);
    result
        .await
        .map_err(|_| anyhow!("the trial has ended by a defect"))?
}

fn in_own_thread(
    context: &CommandContext,
    args: &Args,
    objects: &[ManifestObject],
    has_images: bool,
    stop: &Stop,
) -> Result<()> {
    let (faults, network) = choose_faults(&args.faults, context.terminal)?;
    let plan = Plan {
        faults,
        duration: args.duration,
        settle: args.settle,
        seed: args
            .seed
            .unwrap_or_else(|| context.host.entropy.next_u64() % 1_000_000),
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let directory = std::env::temp_dir().join(format!(
        "{DIRECTORY_PREFIX}{:08x}",
        context.host.entropy.next_u64() >> 32
    ));
    // Containers that run as other users have to reach their files.
    let made = std::fs::DirBuilder::new().mode(0o711).create(&directory);
    made.with_context(|| format!("cannot create {}", directory.display()))?;
    let _cleaner = start_cleaner(&directory)?;
    let report = runtime.block_on(async {
        let trial = async {
            let mut layout = Layout::new(std::env::current_exe()?, &directory);
            layout.loopback_base = loopback_base(context.host.entropy.next_u64());
            local_nodes::configure(&mut layout, &args.runtime, &args.registries, &context.environment);
            if has_images && network.is_some() {
                // Relays do not reach the addresses of pods in the network namespace of another node.
                layout.pod_network = "auto";
            }
            let mut cluster = layout.start(network)?;
            let mut report = try_out(context, &mut cluster, objects, &plan).await?;
            for command in &args.check {
                let finding = check(context, &cluster, &directory, &report, command).await?;
                report.add(finding);
            }
            report.command = command_line(args, &plan);
            anyhow::Ok(report)
        };
        tokio::select! {
            biased;
            () = hung_up() => Err(ExitWith(INTERRUPTED).into()),
            () = stop.requested() => Err(interrupted(&plan, context.terminal)),
            report = trial => report,
        }
    });
    if let Err(error) = remove(&directory) {
        context
            .terminal
            .warning(&format!("cannot remove {}: {error:#}", directory.display()));
    }
    conclude(&report?, args, context.terminal)
}

/// Random addresses keep the pods and probes of a trial away from other clusters on this machine. The range lies between the
/// nodes of `bosun up`, in 127.0.0.0/16, and the relays of agents, from 127.64.0.0 on.
fn loopback_base(random: u64) -> Ipv4Addr {
    let [second, third, fourth, ..] = random.to_le_bytes();
    Ipv4Addr::new(127, 1 + second % 62, third, fourth)
}

/// The files and options that decide a trial. The options about registries are left out, because they may hold passwords.
fn command_line(args: &Args, plan: &Plan) -> String {
    let mut words = vec!["bosun chaos".to_owned()];
    words.extend(
        args.files
            .iter()
            .chain(&args.filename)
            .map(|file| file.display().to_string()),
    );
    words.extend(
        args.kustomize
            .iter()
            .map(|folder| format!("-k {}", folder.display())),
    );
    let faults: Vec<&str> = plan.faults.iter().map(|choice| choice.name).collect();
    words.push(format!(
        "--runtime {} --faults {}",
        args.runtime,
        faults.join(",")
    ));
    words.extend(
        plan.duration
            .map(|duration| format!("--duration {}s", duration.as_secs())),
    );
    words.push(format!(
        "--settle {}s --seed {}",
        plan.settle.as_secs(),
        plan.seed
    ));
    words.join(" ")
}

/// Starts a process that removes the cluster if this one gets SIGKILL. It has its own process group, because timeouts kill whole groups.
fn start_cleaner(directory: &Path) -> Result<Process> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["chaos", "--clean-up"]).arg(directory);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .process_group(0);
    Process::spawn(&mut command).context("cannot start the process that cleans up after the trial")
}

/// Waits until the trial's process has died, which closes standard input, and removes its cluster.
fn clean_up(directory: &Path) -> Result<()> {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    ensure!(
        name.starts_with(DIRECTORY_PREFIX),
        "{} is not the folder of a trial",
        directory.display()
    );
    std::io::copy(&mut std::io::stdin(), &mut std::io::sink())?;
    Layout::new(std::env::current_exe()?, directory).power_off_abandoned()?;
    remove(directory)
}

/// Removes the cluster's directory, also the files that containers have written as other users.
fn remove(directory: &std::path::Path) -> anyhow::Result<()> {
    let retry = |error| bosun_runtime::images::retry_removal(directory, error);
    remove_directory(directory).or_else(|error| Ok(retry(error.downcast()?)?))
}

/// Writes the reports and prints the verdict. Fails if something broke or, with `--strict`, is untested.
#[expect(clippy::disallowed_methods, reason = "the user has named these files")]
fn conclude(report: &Report, args: &Args, terminal: Terminal) -> Result<()> {
    let json = serde_json::to_string_pretty(report)? + "\n";
    let written = [(&args.json, json), (&args.html, report.html())].map(|(file, text)| {
        let write = |file: &PathBuf| {
            std::fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))
        };
        file.as_ref().map_or(Ok(()), write)
    });
    print_verdict(report, terminal)?;
    written.into_iter().collect::<Result<()>>()?;
    match report.status {
        Status::Held => Ok(()),
        Status::Untested if !args.strict => Ok(()),
        Status::Untested | Status::Broken => Err(ExitWith(1).into()),
    }
}

/// Tells the user that the trial ends early, and returns the error that sets the exit code.
fn interrupted(plan: &Plan, terminal: Terminal) -> anyhow::Error {
    terminal.note(&format!(
        "The trial was interrupted, so there is no verdict. --seed {} repeats these faults.",
        plan.seed
    ));
    ExitWith(INTERRUPTED).into()
}

/// The faults of the trial, and a network of its own if some of them cut links.
fn choose_faults(wanted: &[Choice], terminal: Terminal) -> Result<(Vec<Choice>, Option<Network>)> {
    let cuts = |choice: &Choice| choice.fault.needs() == Needs::Network;
    let mut faults = if wanted.is_empty() {
        CHOICES.to_vec()
    } else {
        wanted.to_vec()
    };
    match faults.iter().any(cuts).then(Network::make).transpose() {
        Ok(network) => {
            if network.is_some() {
                terminal.note("pods reach nothing outside of the cluster, so that links can be cut; --faults without cut-node and cut-leader changes that");
            }
            Ok((faults, network))
        }
        Err(why) if wanted.is_empty() => {
            terminal.note(&format!("no links are cut: {why:#}"));
            faults.retain(|choice| !cuts(choice));
            Ok((faults, None))
        }
        Err(why) => Err(UsageError::new(format!(
            "--faults: links cannot be cut: {why:#}; leave out cut-node and cut-leader"
        ))
        .into()),
    }
}

async fn try_out(
    context: &CommandContext,
    cluster: &mut Cluster,
    objects: &[ManifestObject],
    plan: &Plan,
) -> Result<Report> {
    cluster.ready().await?;
    print_line(&format!(
        "Three servers and three nodes are up. Seed {}.",
        plan.seed
    ))?;
    let terminal = context.terminal;
    // If nobody reads, the verdict fails to be printed too.
    let trial = Trial::watch(cluster, move |moment| {
        drop(print_line(&timeline_line(moment, terminal)));
    })?;
    let client = cluster.client(APPLY_MAX);
    for manifest in objects {
        let warnings = if manifest.object.metadata().name.is_empty() {
            client
                .create(&manifest.object, false)
                .await
                .map(|written| written.warnings)
                .map_err(Into::into)
        } else {
            apply::apply(&client, manifest, Conflicts::Overwrite, false)
                .await
                .map(|applied| applied.warnings)
        };
        context.warn_all(
            &manifest.reference(),
            &warnings.map_err(|error| manifest.explain(error))?,
        );
    }
    trial.run(cluster, plan).await
}

/// Runs a test of the user's. Its output goes where ours does.
async fn check(
    context: &CommandContext,
    cluster: &Cluster,
    directory: &Path,
    report: &Report,
    command: &str,
) -> Result<Finding> {
    let config = directory.join("kubeconfig");
    let content = kubeconfig(&cluster.addresses, context.namespace()).to_string();
    context.host.disk.write_secret(&config, content.as_bytes())?;
    let mut shell = tokio::process::Command::new("sh");
    shell.args(["-c", command]).kill_on_drop(true);
    shell
        .env("BOSUN_SERVER", cluster.addresses.join(","))
        .env("KUBECONFIG", config);
    let ended = shell.status().await.context("--check: cannot start sh")?;
    let (status, remark) = match (ended.success(), report.has_hit) {
        (true, true) => (Status::Held, ""),
        (true, false) => (Status::Untested, "; no fault hit any workload"),
        (false, _) => (Status::Broken, ""),
    };
    Ok(Finding::new(
        "check".into(),
        status,
        format!("{command}: {ended}{remark}"),
    ))
}

fn timeline_line(moment: &Moment, terminal: Terminal) -> String {
    let fault = terminal.paint(
        Colour::Yellow,
        &format!("{:<13}", moment.fault.unwrap_or_default()),
    );
    format!("{:>6.1} s  {fault}  {}", moment.seconds, moment.text)
}

fn print_verdict(report: &Report, terminal: Terminal) -> Result<()> {
    let width = report
        .findings
        .iter()
        .map(|finding| finding.subject.len())
        .max()
        .unwrap_or(0);
    print_line("")?;
    for Finding {
        subject,
        status,
        text,
    } in &report.findings
    {
        let colour = match status {
            Status::Held => Colour::Green,
            Status::Broken => Colour::Red,
            Status::Untested => Colour::Yellow,
        };
        let word = terminal.paint(colour, &format!("{:<8}", status.word()));
        print_line(&format!(
            "{word}  {subject:<width$}  {}",
            text.replace(char::is_control, " ")
        ))?;
    }
    let verdict = report.status.headline();
    Ok(print_line(&format!(
        "{verdict}. --seed {} repeats these faults.",
        report.seed
    ))?)
}
