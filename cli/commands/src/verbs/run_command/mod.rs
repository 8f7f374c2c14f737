//! Owns `bosun run -- COMMAND`: the Jobs for a command, and its exit code. [`follow`] runs one of these Jobs. The caller chooses
//! the cluster.

mod follow;
mod gaps;
mod interactive;
mod service;
pub(super) mod start_failure;

use super::command_pod::CommandPod;
use crate::command_context::CommandContext;
use crate::failure::{ExitWith, UsageError, render};
use crate::raw_terminal::RawTerminal;
use crate::signals::Stop;
use anyhow::{Result, bail, ensure};
use bosun_client::{Client, Query};
use bosun_core::kinds;
use bosun_proto::core_v1::Node;
use bosun_proto::pod_runtime::TETHER;
use bosun_proto::{Kind, Resource as _};
use clap::Args as ClapArgs;
pub(super) use follow::Follower;
use futures::StreamExt as _;
use serde_json::{Value, json};
use std::ffi::OsString;
use std::io::IsTerminal as _;

/// The largest array. Source: Kubernetes' limit for the parallelism of an Indexed Job.
const ARRAY_MAX: i64 = 100_000;
/// On how many nodes a command runs at once, unless the user says otherwise.
const PARALLEL_NODES: u32 = 64;
/// How long one node may take to start the command. Without a limit, a node that dies would hold up the run for ever.
const NODE_START_DEADLINE: &str = "5m";
/// How long a finished Job stays, for `bosun retry`. Its record and its output stay longer.
const KEPT_SECONDS: u32 = 3_600;
/// An array stays over a weekend, because only `bosun retry` can leave out the indexes that have succeeded.
const ARRAY_KEPT_SECONDS: u32 = 3 * 86_400;

/// A command, and how it runs.
#[derive(Debug, Default, PartialEq, Eq, ClapArgs)]
#[command(next_help_heading = "Options for a command")]
pub struct CommandArgs {
    /// Pass standard input on, and keep standard error apart, as ssh does. The output is not logged
    #[arg(short = 'i', long, conflicts_with_all = ["many", "retries"])]
    stdin: bool,
    /// With -i: give it this terminal. The container needs `cat`
    #[arg(short, long, requires = "stdin")]
    tty: bool,
    /// Run it with the image, variables, user and volumes of deploy/NAME or cronjob/NAME
    #[arg(long, value_name = "KIND/NAME", conflicts_with = "each_node")]
    from: Option<String>,
    /// Run it N times, with JOB_COMPLETION_INDEX from 0 to N-1. For three days, `bosun retry` can repeat the runs that failed
    #[arg(long, value_name = "N", group = "many", value_parser = clap::value_parser!(u32).range(1..=ARRAY_MAX))]
    array: Option<u32>,
    /// Run it once on each node
    #[arg(long, group = "many", conflicts_with = "node")]
    each_node: bool,
    /// With --each-node: only nodes with these labels, for example disk=ssd
    #[arg(short = 'l', long, value_name = "LABELS", requires = "each_node", conflicts_with_all = ["array", "node"])]
    selector: Option<String>,
    /// At most N at once [default: the whole array, or 64 nodes]
    #[arg(long, value_name = "N", requires = "many", value_parser = clap::value_parser!(u32).range(1..=ARRAY_MAX))]
    parallel: Option<u32>,
    /// Where and how the command runs.
    #[command(flatten)]
    pub pod: CommandPod,
    /// A program and its arguments, after --
    #[arg(last = true, value_name = "COMMAND", help_heading = None::<&str>)]
    pub words: Vec<OsString>,
}

impl CommandArgs {
    /// Whether the user has given an option that only a command can have.
    pub fn has_options(&self) -> bool {
        *self
            != Self {
                words: self.words.clone(),
                ..Self::default()
            }
    }

    /// Whether the command needs nodes or objects that a temporary cluster lacks.
    pub fn needs_cluster(&self) -> bool {
        self.from.is_some() || self.each_node || self.pod.node.is_some()
    }

    fn has_terminal(&self) -> bool {
        self.tty && RawTerminal::is_there()
    }

    /// `service` is the pod template that `--from` names.
    fn job_spec(&self, node: Option<&String>, service: Option<Value>) -> Result<Value> {
        let words = self.words.iter().map(|word| word.to_str().map(str::to_owned));
        let words: Option<Vec<String>> = words.collect();
        let words =
            words.ok_or_else(|| UsageError::new("the command is not UTF-8 text; put it into a script"))?;
        // The command of a terminal is started beside this one, which ends with its input.
        let words = if self.has_terminal() {
            vec!["cat".to_owned()]
        } else {
            words
        };
        let pod = CommandPod {
            node: node.cloned(),
            image: self.pod.image.clone().or_else(|| {
                Some(
                    service.as_ref()?["spec"]["containers"][0]["image"]
                        .as_str()?
                        .to_owned(),
                )
            }),
            ..self.pod.clone()
        };
        let mut spec = pod.job_spec(&words)?;
        if self.stdin
            && let Some(command) = spec["template"]["spec"]["containers"][0]["command"].as_array_mut()
        {
            command.insert(0, json!(TETHER));
        }
        if let Some(service) = service {
            spec["template"] = service::merge(service, &spec["template"]["spec"]);
        }
        spec["ttlSecondsAfterFinished"] = json!(KEPT_SECONDS);
        if let Some(count) = self.array {
            spec["ttlSecondsAfterFinished"] = json!(ARRAY_KEPT_SECONDS);
            spec["completionMode"] = json!("Indexed");
            spec["completions"] = json!(count);
            spec["parallelism"] = json!(self.parallel.unwrap_or(count));
            // The failure of one index does not stop the others.
            spec["backoffLimitPerIndex"] = json!(pod.retries);
            spec["backoffLimit"] = json!(i32::MAX);
        }
        Ok(spec)
    }
}

/// Runs the command, and fails with the highest of its exit codes.
pub async fn run(context: &CommandContext, client: &Client, args: &CommandArgs, stop: &Stop) -> Result<()> {
    let follower = Follower {
        is_interactive: args.stdin,
        on_terminal: args.has_terminal().then_some(&args.words),
        names_image: args.pod.image.is_some(),
        ..Follower::new(context, client, stop)
    };
    let may_drop_input = !args.stdin && !warn_of_input(context);
    let code = if args.each_node {
        on_each_node(follower, args).await?
    } else {
        // With a misspelt name, the pod would wait for ever.
        if let Some(why) = args.pod.absent_node(client).await {
            bail!(why);
        }
        let service = match &args.from {
            Some(word) => Some(service::template(context, client, word).await?),
            None => None,
        };
        follower
            .run(json!({"spec": args.job_spec(args.pod.node.as_ref(), service)?}))
            .await?
    };
    if may_drop_input {
        // The writer of a pipe may have been slow.
        warn_of_input(context);
    }
    if code == 0 {
        Ok(())
    } else {
        Err(ExitWith(code).into())
    }
}

/// Warns and returns true if standard input has data. Reads none, because the data may be for a loop around this program.
fn warn_of_input(context: &CommandContext) -> bool {
    let stdin = std::io::stdin();
    let has_data = !stdin.is_terminal() && rustix::io::ioctl_fionread(&stdin).is_ok_and(|bytes| bytes > 0);
    if has_data {
        context
            .terminal
            .warning("the command does not get your standard input; add -i to pass it on, or </dev/null");
    }
    has_data
}

async fn on_each_node(follower: Follower<'_>, args: &CommandArgs) -> Result<u8> {
    let query = Query::new(Kind::Node, "").labels(args.selector.as_deref().unwrap_or_default());
    let nodes = follower.client.list_as::<Node>(query).await?;
    ensure!(
        !nodes.is_empty(),
        "no node was found; `bosun get nodes --show-labels` lists them"
    );
    let runs = nodes.iter().map(|node| async move {
        on_node(follower, args, node).await.unwrap_or_else(|error| {
            let error = error.context(format!("node {}", node.metadata().name));
            follower.context.terminal.error(&render(&error));
            1
        })
    });
    let parallel = usize::try_from(args.parallel.unwrap_or(PARALLEL_NODES))?;
    let codes: Vec<u8> = futures::stream::iter(runs)
        .buffer_unordered(parallel)
        .collect()
        .await;
    Ok(codes.into_iter().max().unwrap_or(0))
}

async fn on_node(follower: Follower<'_>, args: &CommandArgs, node: &Node) -> Result<u8> {
    ensure!(
        kinds::node::is_ready(node),
        "the command was not run, because the node is not ready"
    );
    ensure!(
        args.pod.image.is_some() || kinds::node::runs_processes(node),
        "the command was not run, because the node runs only images; add --image"
    );
    ensure!(
        !kinds::node::spec(node).unschedulable,
        "the command was not run, because the node is cordoned"
    );
    let name = &node.metadata().name;
    let mut spec = args.job_spec(Some(name), None)?;
    // Nodes that a taint reserves are meant too.
    spec["template"]["spec"]["tolerations"] = json!([{"operator": "Exists", "effect": "NoSchedule"}]);
    let metadata = json!({"annotations": {"bosun.dev/start-deadline": NODE_START_DEADLINE}});
    let follower = Follower {
        node: Some(name),
        ..follower
    };
    follower.run(json!({"metadata": metadata, "spec": spec})).await
}
