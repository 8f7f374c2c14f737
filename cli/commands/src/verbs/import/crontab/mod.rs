//! Owns `bosun import crontab`: prints CronJobs that do what cron would do.
//!
//! [`line`](mod@line) and [`schedule`] parse, and [`cron_jobs`] converts. Only [`machine`] reads files and asks for users, and
//! only [`own_node`] asks a cluster.

mod cron_jobs;
mod line;
mod machine;
mod own_node;
mod schedule;

use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, UsageError};
use crate::host_names::hostname;
use crate::output::terminal::print_bytes;
use crate::output::yaml;
use anyhow::{Context as _, Result, bail};
use bosun_core::cron::TimeZones;
use bosun_proto::pod_runtime::BACKGROUND_SECONDS;
use clap::Args as ClapArgs;
use cron_jobs::{BACKGROUND_SECONDS_DEFAULT, Converter, Crontab};
use line::Line;
use machine::Machine;
use serde_json::json;
use std::path::{Path, PathBuf};

#[derive(Debug, ClapArgs)]
pub(super) struct Options {
    /// Crontabs, folders such as /etc/cron.d, or - for standard input
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Each line names its user, as in /etc/crontab
    #[arg(long, conflicts_with = "user")]
    system: bool,
    /// The lines name no user, and run as this one [default: you]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// The time zone of lines without CRON_TZ [default: this machine's time zone]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// Run the commands only on this node [default: this machine's node; with --image, any node]
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Run the commands on any node, because they need no files of this machine
    #[arg(long, conflicts_with = "node")]
    any_node: bool,
    /// Run the commands in this image [default: none, for nodes that run host processes]
    #[arg(long)]
    image: Option<String>,
    /// What the names of the CronJobs begin with [default: the --node, and the name of the file or user]
    #[arg(long, value_name = "PREFIX")]
    name: Option<String>,
}

impl Options {
    /// Whether the commands run on this machine's node, because the user has chosen no other place.
    fn uses_own_node(&self) -> bool {
        self.node.is_none() && self.image.is_none() && !self.any_node
    }
}

/// Prints the CronJobs, and names each line that has none.
pub(super) async fn run(context: &CommandContext, options: &Options) -> Result<()> {
    let terminal = context.terminal;
    let zone = options.time_zone.clone().map_or_else(machine::time_zone, Ok)?;
    TimeZones::default()
        .find(Some(&zone))
        .context("name another --time-zone")?;
    let node = if options.uses_own_node() {
        Some(own_node::find(context).await?)
    } else {
        options.node.clone()
    };
    let machine = Machine::read();
    let mut crontabs = Vec::new();
    for path in machine.crontabs_in(&options.files, terminal)? {
        crontabs.push(read(&path, options, &machine)?);
        if options.name.is_none() && machine::full_path(&path).is_none() {
            terminal.note("A pipe counts as its user's one crontab. For a second one, add --name, or it may replace the first.");
        }
    }
    let mut converter = Converter::new(options, &machine, &zone, node.as_deref());
    let (mut printed, mut is_complete) = (0, true);
    for crontab in &crontabs {
        let (source, converted) = (&crontab.source, converter.convert(crontab));
        let count = converted.cron_jobs.len();
        for (number, mut cron_job) in converted.cron_jobs {
            if let Some(namespace) = &context.global.namespace {
                cron_job["metadata"]["namespace"] = json!(namespace);
            }
            let (source, text) = (source.escape_debug(), yaml::write(&cron_job));
            print_bytes(format!("---\n# {source}, line {number}\n{text}").as_bytes())?;
        }
        for (number, warning) in &converted.warnings {
            terminal.warning(&format!("{source}, line {number}: {warning}"));
        }
        for (number, why) in &converted.left_out {
            terminal.error(&format!("{source}, line {number} is left out: {why}"));
        }
        let user = crontab.owner.as_deref().unwrap_or("the user of each line");
        let plural = if count == 1 { "" } else { "s" };
        terminal.note(&format!(
            "{source}: {count} CronJob{plural}, run as {user}; the default time zone is {zone}"
        ));
        printed += count;
        is_complete &= converted.left_out.is_empty();
    }
    if printed > 0 {
        terminal.note(&differences(options));
    }
    if let Some(node) = node.filter(|_| printed > 0 && options.uses_own_node()) {
        terminal.note(&format!(
            "The commands run only on the node {node}. If they need no files of this machine, add --any-node."
        ));
    }
    if !is_complete {
        return Err(AlreadyReported.into());
    }
    if printed == 0 {
        bail!("nothing to import: no line has a schedule and a command");
    }
    Ok(())
}

/// What differs from cron for every line.
fn differences(options: &Options) -> String {
    let background = if options.image.is_some() {
        "In an image, background processes end with the command, unless the line itself starts them with &."
            .to_owned()
    } else {
        format!(
            "Background processes are killed {BACKGROUND_SECONDS_DEFAULT} s after their command, and the run fails; a line \
             {BACKGROUND_SECONDS}=N changes that time."
        )
    };
    format!("Unlike under cron, no mail is sent, and /etc/security/limits.conf does not apply. {background}")
}

fn read(path: &Path, options: &Options, machine: &Machine) -> Result<Crontab> {
    let is_stdin = path == Path::new("-");
    let source = if is_stdin {
        "standard input".to_owned()
    } else {
        path.display().to_string()
    };
    let bytes = machine::read_crontab(path).with_context(|| format!("cannot read {source}"))?;
    let lines = line::parse_file(&bytes).with_context(|| source.clone())?;
    let owner =
        owner(&std::path::absolute(path)?, &lines, options, machine).with_context(|| source.clone())?;
    let stem = path
        .file_stem()
        .filter(|_| !is_stdin && !path.starts_with("/dev"));
    let stem = stem
        .map(|stem| stem.to_string_lossy().into_owned())
        .or_else(|| owner.clone());
    let node = options.node.as_deref().and_then(|node| node.split('.').next());
    let name = format!("{}-{}", node.unwrap_or_default(), stem.unwrap_or_default());
    Ok(Crontab {
        source,
        origin: origin(path, owner.as_deref(), options),
        name: options.name.clone().unwrap_or(name),
        owner,
        lines,
    })
}

/// What tells a crontab from others.
fn origin(path: &Path, owner: Option<&str>, options: &Options) -> String {
    // `crontab -l` prints the user's file in the spool, so both are one source.
    let path = machine::full_path(path).filter(|path| !is_in_spool(path));
    // A CI job may import the crontab of a project on another machine each time.
    let is_of_project = options.name.is_some() || path.as_ref().is_some_and(|path| !path.starts_with("/etc"));
    // Otherwise the import on a second machine would move the CronJobs of the first one there.
    let is_of_machine = options.uses_own_node() || !is_of_project;
    let file = path.map_or_else(
        || format!("the crontab of {}", owner.unwrap_or("the system")),
        |path| path.display().to_string(),
    );
    match options.node.clone().or_else(|| is_of_machine.then(hostname)) {
        Some(machine) => format!("{file} on {machine}"),
        None => file,
    }
}

/// The user of all commands; `None` if each line names its own. cron knows this from the place of a file, which a copy has lost.
fn owner(
    path: &Path,
    lines: &[Result<Line>],
    options: &Options,
    machine: &Machine,
) -> Result<Option<String>> {
    let is_system_path =
        path.ends_with("etc/crontab") || path.parent().is_some_and(|folder| folder.ends_with("cron.d"));
    if options.system || options.user.is_some() || is_system_path {
        return Ok(options.user.clone());
    }
    if is_in_spool(path) {
        return Ok(path.file_name().map(|name| name.to_string_lossy().into_owned()));
    }
    let first_words: Vec<&str> = lines
        .iter()
        .flatten()
        .filter_map(|line| match line {
            Line::Entry { rest, .. } => Some(line::first_word(rest).0),
            Line::Blank | Line::Variable { .. } => None,
        })
        .collect();
    if first_words.contains(&"root") {
        return Ok(None);
    }
    // `backup`, `mail` and `sync` are users as well as programs.
    if let Some(word) = first_words.first()
        && first_words.iter().all(|word| machine.user(word).is_ok())
    {
        let message = format!(
            "{word:?} may be a user or a program; add --system if the lines name their users, or else --user NAME"
        );
        return Err(UsageError::new(message).into());
    }
    machine::own_name().map(Some)
}

/// Whether a crontab is where cron keeps those of users, each under the name of its user.
fn is_in_spool(path: &Path) -> bool {
    path.starts_with("/var/spool/cron")
        || path
            .parent()
            .is_some_and(|folder| folder.ends_with("etc/crontabs"))
}
