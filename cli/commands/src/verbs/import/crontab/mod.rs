//! Owns `bosun import crontab`: prints CronJobs that do what cron would do.
//!
//! [`line`](mod@line) and [`schedule`] parse, and [`cron_jobs`] converts. Only [`machine`] reads files and asks for users, and
//! only [`cluster`] asks a cluster.

mod cluster;
mod cron_jobs;
mod docker;
mod line;
mod machine;
mod names;
mod schedule;

use super::compose::digest;
use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, UsageError};
use crate::host_names::hostname;
use crate::output::terminal::print_bytes;
use crate::output::yaml;
use anyhow::{Context as _, Result, bail};
use bosun_core::cron::TimeZones;
use bosun_core::kinds::cron_job::SCHEDULE_RULES_ANNOTATION;
use bosun_core::kinds::cron_job::crontab::{LABEL, SOURCE_ANNOTATION};
use bosun_proto::pod_runtime::BACKGROUND_SECONDS;
use clap::Args as ClapArgs;
use cron_jobs::{BACKGROUND_SECONDS_DEFAULT, CONTAINER, Converted, Converter, Crontab};
use line::Line;
use machine::Machine;
use serde_json::{Value, json};
use std::collections::BTreeSet;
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
        Some(cluster::find(context).await?)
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
    let namespace = context.global.namespace.as_deref();
    let converter = Converter {
        options,
        machine: &machine,
        zone: &zone,
        node: node.as_deref(),
        namespace,
        program: own_command(context)?,
    };
    let stored = cluster::imported(context).await;
    let (mut printed, mut is_complete, mut taken) = (0, true, BTreeSet::new());
    for crontab in &crontabs {
        let (source, mut converted) = (&crontab.source, converter.convert(crontab));
        let count = converted.cron_jobs.len();
        print(context, crontab, &mut converted, &stored, &mut taken)?;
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

/// The words with which a command of this machine reaches the same cluster.
fn own_command(context: &CommandContext) -> Result<Vec<String>> {
    let CommandContext {
        global, environment, ..
    } = context;
    let server = global.server.as_ref().or(environment.server.as_ref());
    let mut words = vec![machine::own_program()?];
    words.extend(server.map(|server| format!("--server={server}")));
    words.extend(global.context.as_ref().map(|name| format!("--context={name}")));
    Ok(words)
}

/// Names and prints the CronJobs of a crontab, with their Secrets. `stored` are the imported CronJobs of the cluster.
fn print(
    context: &CommandContext,
    crontab: &Crontab,
    converted: &mut Converted,
    stored: &[Value],
    taken: &mut BTreeSet<String>,
) -> Result<()> {
    let print_object = |mut object: Value, remark: &str| {
        if let Some(namespace) = &context.global.namespace {
            object["metadata"]["namespace"] = json!(namespace);
        }
        print_bytes(
            format!(
                "---\n# {}, {remark}\n{}",
                crontab.source.escape_debug(),
                yaml::write(&object)
            )
            .as_bytes(),
        )
    };
    let prefix = cron_jobs::prefix(&crontab.name);
    let is_own = |old: &&Value| {
        old["metadata"]["labels"][LABEL] == prefix.as_str()
            && old["metadata"]["annotations"][SOURCE_ANNOTATION] == crontab.origin.as_str()
    };
    let stored: Vec<Value> = stored.iter().filter(is_own).cloned().collect();
    let mut cron_jobs: Vec<&mut Value> = converted
        .cron_jobs
        .iter_mut()
        .map(|(_, cron_job, _)| cron_job)
        .collect();
    let gone = names::assign(&mut cron_jobs, &stored, taken);
    for (number, mut cron_job, secret) in converted.cron_jobs.drain(..) {
        if !secret.is_empty() {
            // The digest keeps the import of another crontab from overwriting it.
            let name = format!("{}-{}", names::name_of(&cron_job), digest(&json!(crontab.origin)));
            cron_job
                .pointer_mut(CONTAINER)
                .context("a CronJob has no container")?["envFrom"] = json!([{"secretRef": {"name": name}}]);
            let metadata = json!({"name": name, "labels": {LABEL: prefix}});
            print_object(
                json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": secret}),
                &format!("line {number}"),
            )?;
        }
        print_object(cron_job, &format!("line {number}"))?;
    }
    for old in gone.into_iter().filter(|old| old["spec"]["suspend"] != true) {
        let name = names::name_of(old);
        context.terminal.warning(&format!("no line matches cronjob/{name} any more, so these manifests suspend it; `bosun delete cronjob {name}` removes it"));
        let metadata = json!({"name": name, "labels": {LABEL: prefix}, "annotations": {SOURCE_ANNOTATION: crontab.origin, SCHEDULE_RULES_ANNOTATION: "cron"}});
        let mut suspended =
            json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": old["spec"]});
        suspended["spec"]["suspend"] = json!(true);
        print_object(suspended, "a line that is gone")?;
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
