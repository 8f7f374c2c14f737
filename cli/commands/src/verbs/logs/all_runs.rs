//! `bosun logs KIND/NAME --all`: the output of all pods of an owner in the order of time, including deleted pods and
//! earlier runs.

use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, render_api};
use crate::output::line_prefix::Prefixer;
use crate::output::terminal::{Colour, print_bytes};
use anyhow::{Result, bail};
use bosun_client::{ApiError, Client, LogOptions, Query};
use bosun_core::kinds;
use bosun_host::WallTime;
use bosun_proto::api::{RunLogsRequest, Tail};
use bosun_proto::core_v1::{ContainerStatus, Pod};
use bosun_proto::{Key, Kind, Object, Resource as _};
use bytes::{Bytes, BytesMut};
use futures::{StreamExt as _, stream};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::search::Search;
use super::{Args, gaps, owners, past_run};
use crate::verbs::ownership::{pod_controllers, pods_of};

/// How many runs are read at once. The server holds each one that comes from the archive in memory.
const READERS_MAX: usize = 8;
/// After this many failed reads, the last lines have to do where the servers have them. Each read of a hanging archive takes seconds.
const FAILURES_MAX: usize = 8;
/// How many runs a warning names.
const RUNS_NAMED_MAX: usize = 3;
/// How much output can be put in order, in bytes.
const BYTES_MAX: usize = 512 << 20;
/// How much is printed at once, in bytes.
const PRINT_BYTES: usize = 64 << 10;

/// One run of one container: uid of the pod, container, run.
type Run = (String, String, u32);

/// What a run has written, each line with its time.
struct Output {
    pod: String,
    container: String,
    lines: Bytes,
}

/// What is known of a run before it is read.
#[derive(Default)]
struct Known<'a> {
    /// The pod, if this is the present run of one of its containers.
    pod: Option<&'a Pod>,
    tail: Option<Tail>,
}

impl Known<'_> {
    fn pod_name(&self) -> &str {
        let present = self.pod.map(|pod| &pod.metadata().name);
        present
            .or(self.tail.as_ref().map(|tail| &tail.pod))
            .map_or("", String::as_str)
    }
}

/// Shows it.
pub(super) async fn show(context: &CommandContext, client: &Client, args: &Args) -> Result<()> {
    let keys = owners::named(context, client, args).await?;
    let (mut kept, mut controllers) = (Vec::new(), Vec::new());
    let reading = keys.iter().map(async |key| {
        let owners = match client.get(key).await {
            Ok(owner) => pod_controllers(client, owner).await?,
            Err(error) if error.is_not_found() => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        let past = past_run::deleted_jobs(context, client, key, &owners).await;
        anyhow::Ok((retained(context, client, key, &owners, past).await?, owners))
    });
    let mut reading = stream::iter(reading).buffered(READERS_MAX);
    while let Some(read) = reading.next().await {
        let (tails, owners) = read?;
        kept.extend(tails);
        controllers.extend(owners);
    }
    let mut pods = Vec::new();
    if !controllers.is_empty() {
        pods = client
            .list_as::<Pod>(Query::new(Kind::Pod, context.namespace()))
            .await?;
    }
    if let Some(what) = &args.what {
        pods = pods_of(&controllers, pods);
        if kept.is_empty() && pods.is_empty() {
            bail!("{what} has no pods, and nothing is kept of any");
        }
    }
    let (outputs, failures) = gather(context, client, kept, &pods, args).await?;
    for failure in &failures {
        context.terminal.error(failure);
    }
    for why in pods
        .iter()
        .filter(|_| args.what.is_some())
        .flat_map(|pod| never_started(pod, args))
    {
        context.terminal.note(&why);
    }
    print(context, args, &outputs)?;
    if failures.is_empty() {
        Ok(())
    } else {
        Err(AlreadyReported.into())
    }
}

/// What the servers keep of the pods of these and of past runs, or of the one with this key that is gone.
async fn retained(
    context: &CommandContext,
    client: &Client,
    key: &Key,
    owners: &[Object],
    past: Vec<(Key, String)>,
) -> Result<Vec<Tail>> {
    let present = owners
        .iter()
        .map(|owner| (owner.key(), owner.metadata().uid.clone()));
    let gone = owners.is_empty().then(|| (key.clone(), String::new()));
    let mut retained_logs = Vec::new();
    for (key, uid) in present.chain(gone).chain(past) {
        let kept = client.retained_runs(&key, &uid).await?;
        if kept.more {
            context
                .terminal
                .warning("more is kept of older pods than fits into an answer: it is left out");
        }
        retained_logs.extend(kept.tails);
    }
    Ok(retained_logs)
}

/// Reads each run once, and warns of gaps. Second: the failures.
async fn gather(
    context: &CommandContext,
    client: &Client,
    kept: Vec<Tail>,
    pods: &[Arc<Pod>],
    args: &Args,
) -> Result<(Vec<Output>, Vec<String>)> {
    let failed = &AtomicUsize::new(0);
    let reading = known_runs(kept, pods, args)
        .into_iter()
        .map(|(run, known)| async move {
            let is_enough = |tail: &Tail| !needs_reading(tail, failed.load(Ordering::Relaxed));
            let lines = if known.tail.as_ref().is_some_and(is_enough) {
                Ok(None)
            } else {
                read(context, client, &run, &known, args).await.map(Some)
            };
            (run, known, lines)
        });
    let mut reading = stream::iter(reading).buffer_unordered(READERS_MAX);
    let (mut outputs, mut failures, mut bytes) = (Vec::new(), Vec::new(), 0);
    let mut runs_by_reason = BTreeMap::<String, Vec<String>>::new();
    while let Some(((_, container, run), known, lines)) = reading.next().await {
        let pod = known.pod_name().to_owned();
        let lines = lines.unwrap_or_else(|error| {
            failed.fetch_add(1, Ordering::Relaxed);
            failures.push(format!("{pod}: {}", render_api(&error)));
            None
        });
        let tail = known.tail.unwrap_or_default();
        let cut = (lines.is_none() && tail.cut).then(|| "only the last lines could be read".to_owned());
        let (lines, reasons) = gaps::split_off(&lines.unwrap_or(tail.lines));
        if let Some(reason) = reasons.into_iter().next().or(cut) {
            runs_by_reason
                .entry(reason)
                .or_default()
                .push(format!("{pod}/{container} run {run}"));
        }
        // Memory then depends on the matches. But --tail counts all lines.
        let lines = if args.tail.is_none() {
            Search::new(&args.grep).keep(lines)
        } else {
            lines
        };
        bytes += lines.len();
        check_size(bytes)?;
        outputs.push(Output {
            pod,
            container,
            lines,
        });
    }
    for (reason, runs) in runs_by_reason {
        context.terminal.warning(&gap_warning(runs, &reason));
    }
    // Lines of one moment stay in this order.
    outputs.sort_by(|a, b| (&a.pod, &a.container).cmp(&(&b.pod, &b.container)));
    Ok((outputs, failures))
}

/// Whether to ask for more of a run than its retained lines, after this many failed reads.
fn needs_reading(tail: &Tail, failures: usize) -> bool {
    tail.cut && failures < FAILURES_MAX
}

fn check_size(bytes: usize) -> Result<()> {
    if bytes > BYTES_MAX {
        bail!(
            "there is more than {} MiB of output: choose some of it with --since, or single pods",
            BYTES_MAX >> 20
        );
    }
    Ok(())
}

/// The wanted runs that are retained, or that are the present ones of these pods.
fn known_runs<'a>(kept: Vec<Tail>, pods: &'a [Arc<Pod>], args: &Args) -> BTreeMap<Run, Known<'a>> {
    let mut runs = BTreeMap::<Run, Known<'a>>::new();
    for tail in kept {
        let run = (tail.pod_uid.clone(), tail.container.clone(), tail.run);
        runs.entry(run).or_default().tail = Some(tail);
    }
    for pod in pods {
        for run in last_runs(pod) {
            runs.entry(run).or_default().pod = Some(&**pod);
        }
    }
    runs.retain(|run, _| args.container.as_ref().is_none_or(|wanted| *wanted == run.1));
    runs
}

/// One warning for many runs, because a wide Job has thousands.
fn gap_warning(mut runs: Vec<String>, reason: &str) -> String {
    let more = runs.len().saturating_sub(RUNS_NAMED_MAX);
    runs.sort();
    runs.truncate(RUNS_NAMED_MAX);
    runs.extend((more > 0).then(|| format!("and {more} more")));
    format!("{}: the output is incomplete: {reason}", runs.join(", "))
}

/// Why there is no output of some of a pod's containers.
fn never_started(pod: &Pod, args: &Args) -> Vec<String> {
    let spec = kinds::pod::spec(pod);
    let containers = spec.init_containers.iter().chain(&spec.containers);
    let wanted = containers.filter(|container| {
        let chosen = args.container.as_ref();
        chosen.is_none_or(|chosen| *chosen == container.name)
    });
    wanted
        .filter_map(|container| kinds::pod::why_no_output(pod, &container.name, false))
        .collect()
}

/// The present runs of a pod's containers, as far as they have begun.
fn last_runs(pod: &Pod) -> impl Iterator<Item = Run> {
    let has_begun = |container: &&ContainerStatus| {
        let last = container
            .last_state
            .as_ref()
            .and_then(|last| last.terminated.as_ref());
        let has_ended = kinds::pod::reported_end(container)
            .or(last)
            .is_some_and(kinds::pod::has_run);
        has_ended || kinds::pod::is_reported_running(container) || container.restart_count > 0
    };
    let begun = kinds::pod::container_statuses(pod).filter(has_begun);
    begun.map(move |container| {
        let run = u32::try_from(container.restart_count).unwrap_or(0);
        (pod.metadata().uid.clone(), container.name.clone(), run)
    })
}

/// The output of a run.
async fn read(
    context: &CommandContext,
    client: &Client,
    (uid, container, run): &Run,
    known: &Known<'_>,
    args: &Args,
) -> Result<Bytes, ApiError> {
    let options = LogOptions {
        timestamps: true,
        since_seconds: args.since_seconds(),
        ..LogOptions::of(context.namespace(), known.pod_name(), container)
    };
    let request = RunLogsRequest {
        logs: Some(options.into()),
        pod_uid: uid.clone(),
        run: *run,
        pod_created_at: known.pod.and_then(|pod| pod.metadata().creation_timestamp),
    };
    let mut output = client.run_logs(request).await?;
    let mut lines = BytesMut::new();
    while let Some(piece) = output.next().await? {
        lines.extend_from_slice(&piece);
    }
    Ok(lines.freeze())
}

/// A line, and which output it is from.
struct Line<'a> {
    time: WallTime,
    output: &'a Output,
    /// With its time as it was written.
    whole: &'a [u8],
    text: &'a [u8],
}

/// All lines by their times. One without a time, which is the end of a line that was too long, has that of the line before.
fn in_order(outputs: &[Output]) -> Vec<Line<'_>> {
    let mut lines = Vec::new();
    for output in outputs {
        let mut last = WallTime::UNIX_EPOCH;
        for whole in output.lines.split_inclusive(|byte| *byte == b'\n') {
            let space = whole
                .iter()
                .position(u8::is_ascii_whitespace)
                .unwrap_or(whole.len());
            let time = std::str::from_utf8(&whole[..space])
                .ok()
                .and_then(|time| time.parse().ok());
            last = time.unwrap_or(last);
            let text = match time {
                Some(_) => whole.get(space + 1..).unwrap_or_default(),
                None => whole,
            };
            lines.push(Line {
                time: last,
                output,
                whole,
                text,
            });
        }
    }
    lines.sort_by_key(|line| line.time);
    lines
}

fn print(context: &CommandContext, args: &Args, outputs: &[Output]) -> Result<()> {
    let mut lines = in_order(outputs);
    if let Some(since) = args.since {
        let now = context.host.clock.wall();
        lines.retain(|line| (now - line.time).to_std().unwrap_or_default() <= since);
    }
    if let Some(count) = args.tail.and_then(|count| usize::try_from(count).ok()) {
        lines.drain(..lines.len().saturating_sub(count));
    }
    let search = Search::new(&args.grep);
    lines.retain(|line| search.finds(line.text));
    if lines.is_empty() && !args.grep.is_empty() {
        context.terminal.note("No line has this text.");
    }
    let first = outputs.first().map(|output| &output.container);
    let several = outputs.iter().any(|output| Some(&output.container) != first);
    let mut prefixer = Prefixer::default();
    let mut text = Vec::new();
    for Line {
        output,
        whole,
        text: shown,
        ..
    } in lines
    {
        let name = if several {
            format!("{}/{}", output.pod, output.container)
        } else {
            output.pod.clone()
        };
        let prefix = context.terminal.paint(Colour::Cyan, &format!("{name} | "));
        text.append(&mut prefixer.lines(&prefix, if args.timestamps { whole } else { shown }));
        if text.len() > PRINT_BYTES {
            print_bytes(&std::mem::take(&mut text))?;
        }
    }
    Ok(print_bytes(&text)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reading_ends_when_the_archive_keeps_failing_or_the_output_does_not_fit() {
        let cut = Tail {
            cut: true,
            ..Tail::default()
        };
        assert!(!needs_reading(&Tail::default(), 0));
        assert!(needs_reading(&cut, FAILURES_MAX - 1));
        assert!(!needs_reading(&cut, FAILURES_MAX));
        check_size(BYTES_MAX).unwrap();
        let error = check_size(BYTES_MAX + 1).unwrap_err().to_string();
        assert!(error.contains("--since"), "{error}");
    }

    #[test]
    fn one_warning_names_the_first_runs() {
        let runs = ["d", "c", "b", "a"].map(str::to_owned).to_vec();
        assert_eq!(
            gap_warning(runs, "why"),
            "a, b, c, and 1 more: the output is incomplete: why"
        );
    }

    #[test]
    fn lines_of_several_pods_are_put_in_the_order_of_their_times() {
        let output = |pod: &str, lines: &'static str| Output {
            pod: pod.into(),
            container: "main".into(),
            lines: lines.into(),
        };
        let outputs = [
            output(
                "a",
                "rest of a long line\n2026-01-01T00:00:01.5Z one\n2026-01-01T00:00:03Z  three\n",
            ),
            output("b", "2026-01-01T00:00:02.000000001Z two\n2026-01-01T00:00:03Z\n"),
        ];
        let lines = in_order(&outputs).into_iter();
        let lines: Vec<_> = lines
            .map(|line| format!("{}:{}", line.output.pod, std::str::from_utf8(line.text).unwrap()))
            .collect();
        assert_eq!(
            lines,
            [
                "a:rest of a long line\n",
                "a:one\n",
                "b:two\n",
                "a: three\n",
                "b:"
            ]
        );
    }
}
