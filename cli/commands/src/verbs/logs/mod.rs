//! Owns `bosun logs`: the output of one container, or of all containers of several pods with their names in front.

mod all_runs;
mod deleted_pod;
mod gaps;
mod owners;
mod past_run;
mod search;

use super::ownership::{parse_pod_or_owner, pod_controllers, pods_of};
use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, UsageError, render_api};
use crate::output::line_prefix::Prefixer;
use crate::output::names::reference;
use crate::output::terminal::{Colour, print_bytes};
use anyhow::{Result, bail};
use bosun_client::{ApiError, ChangeKind, Client, LogOptions, Query, Step};
use bosun_core::kinds;
use bosun_proto::core_v1::{EphemeralContainer, Pod};
use bosun_proto::{Key, Kind, Object, Resource as _};
use bytes::Bytes;
use clap::Args as ClapArgs;
use search::Search;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// How many chunks of output may wait to be printed.
const CHUNKS_WAITING_MAX: usize = 256;
/// How many containers are read at once.
const STREAMS_MAX: usize = 100;
/// Lines per container when pods are chosen by a label, unless --tail says otherwise.
const TAIL_BY_LABEL: i64 = 10;
/// How long `-f` waits for an owner's first pod.
const FIRST_POD_TIMEOUT: Duration = Duration::from_secs(20);
/// The annotation with the default container.
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The arguments of `logs`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun logs hello-x7k2p\n  bosun logs -f job/hello\n  bosun logs cronjob/nightly\n  bosun logs -l app=web --tail=20\n  bosun logs job/hello --all\n  bosun logs cronjob/nightly --grep timeout --since=7d\n  bosun logs pipeline/extract\n  bosun logs --grep 'order 4711'"
)]
pub struct Args {
    /// A pod, or KIND/NAME of what owns pods: job/x, cronjob/x or pipeline/x for its last run, deploy/x
    #[arg(
        value_name = "POD",
        required_unless_present_any = ["selector", "grep"],
        conflicts_with = "selector"
    )]
    what: Option<String>,
    /// The container
    #[arg(short, long, value_name = "NAME")]
    container: Option<String>,
    /// All containers of the pods
    #[arg(long, conflicts_with = "container")]
    all_containers: bool,
    /// All pods of the owner, with names in front
    #[arg(long)]
    all_pods: bool,
    /// What all pods of the owner have written, in the order of time, also those that are gone and runs before a restart
    #[arg(long, conflicts_with_all = ["selector", "all_pods", "all_containers", "follow", "previous"])]
    all: bool,
    /// All pods with these labels, with names in front
    #[arg(short = 'l', long, value_name = "LABELS")]
    selector: Option<String>,
    /// Stay and show what is written
    #[arg(short, long)]
    follow: bool,
    /// The output of the run before the last restart
    #[arg(short, long)]
    previous: bool,
    /// Only the last lines; -1 for all
    #[arg(long, value_name = "LINES", allow_negative_numbers = true)]
    tail: Option<i64>,
    /// Put each line's time in front
    #[arg(long)]
    timestamps: bool,
    /// Only what is younger than this
    #[arg(long, value_name = "SPAN", value_parser = crate::duration::parse)]
    since: Option<Duration>,
    /// Only lines with this text, in any case unless it has capital letters; may be given several times. For the owner of pods, it
    /// searches what --all shows. Without a pod or owner, it searches the namespace
    #[arg(long, value_name = "TEXT")]
    grep: Vec<String>,
    /// Put the pod's and container's name in front of each line
    #[arg(long)]
    prefix: bool,
}

/// Shows the output asked for.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    if args.what.is_none() && args.selector.is_none() && (args.follow || args.previous) {
        return Err(UsageError::new("-f and -p need a pod, an owner of pods or -l").into());
    }
    if args.wants_all_runs() {
        return all_runs::show(context, &client, &args).await;
    }
    let pods = pods(context, &client, &args).await?;
    let several = pods.len() > 1 || args.all_pods || args.selector.is_some();
    let mut sources = Vec::new();
    for pod in &pods {
        for container in containers(context, pod, &args, several)? {
            sources.push(args.options(pod, &container));
        }
    }
    if sources.len() > STREAMS_MAX {
        let count = sources.len();
        return Err(UsageError::new(format!(
            "{count} containers fit, more than the {STREAMS_MAX} read at once; choose fewer by -l"
        ))
        .into());
    }
    let prefixed = several || args.prefix || sources.len() > 1;
    show(context, &client, sources, prefixed, &args).await
}

impl Args {
    /// A search in the output of an owner looks through all of it, unless an option asks for a part.
    fn wants_all_runs(&self) -> bool {
        let kind = self.what.as_deref().and_then(|what| what.split_once('/'));
        let is_owner = kind.is_some_and(|(kind, _)| Kind::parse_word(kind) != Some(Kind::Pod));
        let asks_for_part = self.all_pods || self.all_containers || self.follow || self.previous;
        let is_namespace = self.what.is_none() && self.selector.is_none();
        self.all
            || is_namespace
            || owners::pipeline(self).is_some()
            || (is_owner && !self.grep.is_empty() && !asks_for_part)
    }

    fn since_seconds(&self) -> Option<i64> {
        self.since
            .map(|since| i64::try_from(since.as_secs().max(1)).unwrap_or(i64::MAX))
    }

    fn options(&self, pod: &Pod, container: &str) -> LogOptions {
        let by_label = (self.selector.is_some() && self.grep.is_empty()).then_some(TAIL_BY_LABEL);
        let metadata = pod.metadata();
        LogOptions {
            follow: self.follow,
            previous: self.previous,
            tail_lines: self.tail.or(by_label).filter(|lines| *lines >= 0),
            timestamps: self.timestamps,
            since_seconds: self.since_seconds(),
            ..LogOptions::of(&metadata.namespace, &metadata.name, container)
        }
    }
}

/// The pods whose output is wanted.
async fn pods(context: &CommandContext, client: &Client, args: &Args) -> Result<Vec<Arc<Pod>>> {
    let all = || Query::new(Kind::Pod, context.namespace());
    if let Some(selector) = &args.selector {
        let found = client.list_as::<Pod>(all().labels(selector)).await?;
        if found.is_empty() {
            bail!(
                "no pod in namespace {} has the labels {selector}",
                context.namespace()
            );
        }
        return Ok(found);
    }
    let key = parse_pod_or_owner(context, args.what.as_deref().unwrap_or_default())?;
    if key.kind != Kind::Pod {
        return pods_of_owner(context, client, args, &key).await;
    }
    match client.get_as::<Pod>(&key.namespace, &key.name).await {
        Err(error) if error.is_not_found() => {
            let pod = deleted_pod::pod(context, client, &key.name).await?;
            Ok(vec![Arc::new(pod.ok_or(error)?)])
        }
        pod => Ok(vec![pod?]),
    }
}

/// The latest pod of an owner, the pod that has made its Job fail, or all pods if they are wanted. Of deleted ones, the servers have
/// retained the output.
async fn pods_of_owner(
    context: &CommandContext,
    client: &Client,
    args: &Args,
    owner: &Key,
) -> Result<Vec<Arc<Pod>>> {
    let (owners, missing) = match client.get(owner).await {
        Ok(found) => (pod_controllers(client, found).await?, None),
        Err(error) if error.is_not_found() => (Vec::new(), Some(error)),
        Err(error) => return Err(error.into()),
    };
    let follows = args.follow && missing.is_none();
    let deleted = if follows {
        None
    } else {
        past_run::deleted_controller(client, owner, &owners).await
    };
    let failed = past_run::failed_pod(client, owner, &owners).await;
    let mut pods = Vec::new();
    if deleted.is_none() {
        let all = || Query::new(Kind::Pod, &owner.namespace);
        pods = pods_of(&owners, client.list_as::<Pod>(all()).await?);
        if pods.is_empty() && follows {
            pods.extend(first_pod(client, all(), &owners).await?);
        }
    }
    if pods.is_empty() {
        let latest = owners
            .iter()
            .max_by_key(|owner| owner.metadata().creation_timestamp);
        let past = match deleted.or_else(|| latest.map(Object::key)) {
            Some(controller) => past_run::pods(context, client, &controller, failed.as_ref()).await?,
            None => None,
        };
        match (past, missing) {
            (Some(past), _) if past.is_empty() => return Ok(past),
            (Some(past), _) => pods = past,
            (None, Some(missing)) => return Err(missing.into()),
            (None, None) => {
                let owner = reference(owner.kind, &owner.name);
                bail!("{owner} has no pods, and no output of earlier ones is kept");
            }
        }
    }
    // People mostly want the latest pod. But in a failed array, the latest pod may well have succeeded.
    pods.sort_by_key(|pod| {
        let metadata = pod.metadata();
        std::cmp::Reverse((
            failed.as_ref() == Some(&metadata.name),
            metadata.creation_timestamp,
        ))
    });
    if pods.len() > 1 && !args.all_pods {
        let (count, chosen) = (pods.len(), &pods[0].metadata().name);
        context
            .terminal
            .note(&format!("{count} pods, showing {chosen}; --all-pods shows all"));
        pods.truncate(1);
    }
    Ok(pods)
}

/// The first pod of an owner that has none yet, if one appears soon.
async fn first_pod(client: &Client, pods: Query, owners: &[Object]) -> Result<Option<Arc<Pod>>, ApiError> {
    let appears = async {
        let mut follow = client.follow(pods);
        loop {
            follow.next().await?;
            let known = follow
                .known()
                .values()
                .filter_map(Pod::from_object)
                .cloned()
                .collect();
            if let Some(first) = pods_of(owners, known).pop() {
                return Ok(first);
            }
        }
    };
    tokio::time::timeout(FIRST_POD_TIMEOUT, appears)
        .await
        .ok()
        .transpose()
}

/// The containers of a pod whose output is wanted.
fn containers(context: &CommandContext, pod: &Pod, args: &Args, quiet: bool) -> Result<Vec<String>> {
    let spec = kinds::pod::spec(pod);
    let name = &pod.metadata().name;
    let main: Vec<&str> = spec
        .containers
        .iter()
        .map(|container| container.name.as_str())
        .collect();
    let all = || {
        spec.init_containers
            .iter()
            .map(|container| container.name.as_str())
            .chain(main.iter().copied())
            .chain(spec.ephemeral_containers.iter().map(EphemeralContainer::name))
    };
    if args.all_containers {
        return Ok(all().map(str::to_owned).collect());
    }
    if let Some(wanted) = &args.container {
        if all().any(|container| container == wanted) {
            return Ok(vec![wanted.clone()]);
        }
        let known: Vec<&str> = all().collect();
        bail!(
            "pod {name} has no container {wanted:?}; it has {}",
            known.join(", ")
        );
    }
    let marked = pod
        .metadata()
        .annotations
        .get(DEFAULT_CONTAINER)
        .map(String::as_str);
    let Some(chosen) = marked
        .filter(|marked| main.contains(marked))
        .or_else(|| main.first().copied())
    else {
        bail!("pod {name} has no containers");
    };
    if main.len() > 1 && marked.is_none() && !quiet {
        context.terminal.note(&format!(
            "pod {name} has {}; showing {chosen}, choose with -c",
            main.join(", ")
        ));
    }
    Ok(vec![chosen.to_owned()])
}

/// Reads all sources at once and prints what comes, whole lines.
async fn show(
    context: &CommandContext,
    client: &Client,
    sources: Vec<LogOptions>,
    prefixed: bool,
    args: &Args,
) -> Result<()> {
    let (sender, mut receiver) = mpsc::channel::<(String, Result<Bytes, ApiError>)>(CHUNKS_WAITING_MAX);
    for source in sources {
        let name = if args.all_containers {
            format!("{}/{}", source.pod, source.container)
        } else {
            source.pod.clone()
        };
        bosun_host::spawn(read(client.clone(), source, name, sender.clone()));
    }
    drop(sender);
    let mut prefixer = Prefixer::default();
    let mut failed = false;
    let search = Search::new(&args.grep);
    while let Some((name, chunk)) = receiver.recv().await {
        let chunk = chunk.map(|bytes| {
            let (lines, reasons) = gaps::split_off(&bytes);
            for reason in reasons {
                context
                    .terminal
                    .warning(&format!("{name}: the output is incomplete: {reason}"));
            }
            search.keep(lines)
        });
        match chunk {
            Ok(bytes) if bytes.is_empty() => {}
            Ok(bytes) if prefixed => {
                let prefix = context.terminal.paint(Colour::Cyan, &format!("{name} | "));
                print_bytes(&prefixer.lines(&prefix, &bytes))?;
            }
            Ok(bytes) => print_bytes(&bytes)?,
            Err(error) => {
                let error = context.refusal_after(&error).await.unwrap_or(error);
                context.terminal.error(&format!("{name}: {}", render_api(&error)));
                failed = true;
            }
        }
    }
    if failed {
        Err(AlreadyReported.into())
    } else {
        Ok(())
    }
}

async fn read(
    client: Client,
    source: LogOptions,
    name: String,
    sender: mpsc::Sender<(String, Result<Bytes, ApiError>)>,
) {
    let result = copy(&client, source, &name, &sender).await;
    if let Err(error) = result {
        // After the command has ended, nothing receives the output.
        drop(sender.send((name, Err(error))).await);
    }
}

async fn copy(
    client: &Client,
    source: LogOptions,
    name: &str,
    sender: &mpsc::Sender<(String, Result<Bytes, ApiError>)>,
) -> Result<(), ApiError> {
    if source.follow && !source.previous {
        started(client, &source).await?;
    }
    let mut stream = client.logs(source).await?;
    while let Some(bytes) = stream.next().await? {
        if sender.send((name.to_owned(), Ok(bytes))).await.is_err() {
            break;
        }
    }
    Ok(())
}

/// Waits until the container has been started once, so that following may begin before there is output.
async fn started(client: &Client, source: &LogOptions) -> Result<(), ApiError> {
    let mut follow = client.follow(Query::new(Kind::Pod, &source.namespace).named(&source.pod));
    loop {
        let step = follow.next().await?;
        let gone = matches!(&step, Step::CaughtUp if follow.known().is_empty())
            || matches!(&step, Step::Change(change) if change.kind == ChangeKind::Deleted);
        let has_started = follow
            .known()
            .values()
            .filter_map(Pod::from_object)
            .any(|pod| kinds::pod::is_past_waiting(pod, &source.container));
        if gone || has_started {
            return Ok(());
        }
    }
}
