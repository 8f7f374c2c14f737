//! `bosun logs KIND/NAME --all`: the output of all pods of an owner in the order of time, including deleted pods and
//! earlier runs.

use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, UsageError, render_api};
use crate::output::line_prefix::Prefixer;
use crate::output::names::reference;
use crate::output::terminal::{Colour, print_bytes};
use anyhow::{Result, bail};
use bosun_client::{ApiError, Client, LogOptions, Query};
use bosun_core::kinds;
use bosun_host::WallTime;
use bosun_proto::api::Tail;
use bosun_proto::core_v1::{ContainerStatus, Pod};
use bosun_proto::{Key, Kind, Object, Resource as _};
use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt as _, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::search::Search;
use super::{Args, past_run};
use crate::verbs::ownership::{parse_pod_or_owner, pod_controllers, pods_of};

/// How many containers are read at once.
const READERS_MAX: usize = 32;
/// How many runs are read from the archive at once. They share its link, and the server holds each in memory.
const ARCHIVE_READERS_MAX: usize = 4;
/// A read that lasts this long in vain shows that the archive hangs. The server waits 8 s for it, and then sends the last lines.
const ARCHIVE_STALL: Duration = Duration::from_secs(7);
/// How many cut runs the warning names.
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

impl From<(String, String, Bytes)> for Output {
    fn from((pod, container, lines): (String, String, Bytes)) -> Self {
        Self {
            pod,
            container,
            lines,
        }
    }
}

/// Shows it.
pub(super) async fn show(context: &CommandContext, client: &Client, args: &Args) -> Result<()> {
    let key = parse_pod_or_owner(context, args.what.as_deref().unwrap_or_default())?;
    if key.kind == Kind::Pod {
        let message = "--all needs one owner of pods as KIND/NAME, such as job/hello";
        return Err(UsageError::new(message).into());
    }
    let owners = match client.get(&key).await {
        Ok(owner) => pod_controllers(client, owner).await?,
        Err(error) if error.is_not_found() => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    let past = past_run::deleted_jobs(client, &key, &owners).await;
    let kept = kept(context, client, &key, &owners, past).await?;
    let pods = if owners.is_empty() {
        Vec::new()
    } else {
        let pods = Query::new(Kind::Pod, context.namespace());
        pods_of(&owners, client.list_as::<Pod>(pods).await?)
    };
    if kept.is_empty() && pods.is_empty() {
        bail!(
            "{} has no pods, and nothing is kept of any",
            reference(key.kind, &key.name)
        );
    }
    let (outputs, failures) = gather(context, client, kept, &pods, args).await?;
    for failure in &failures {
        context.terminal.error(failure);
    }
    for why in pods.iter().flat_map(|pod| never_started(pod, args)) {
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
async fn kept(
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
        let kept = client.retained_logs(&key, &uid).await?;
        if kept.more {
            context
                .terminal
                .warning("more is kept of older pods than fits into an answer: it is left out");
        }
        retained_logs.extend(kept.tails);
    }
    Ok(retained_logs)
}

/// What is kept, and from the nodes what is not, or not in full. Second: what could not be had.
async fn gather(
    context: &CommandContext,
    client: &Client,
    kept: Vec<Tail>,
    pods: &[Arc<Pod>],
    args: &Args,
) -> Result<(Vec<Output>, Vec<String>)> {
    let is_wanted = |container: &str| args.container.as_deref().is_none_or(|wanted| wanted == container);
    let kept = kept.into_iter().filter(|tail| is_wanted(&tail.container));
    let mut kept: BTreeMap<Run, Tail> = kept
        .map(|tail| ((tail.pod_uid.clone(), tail.container.clone(), tail.run), tail))
        .collect();
    let runs = pods
        .iter()
        .flat_map(|pod| last_runs(pod).map(move |run| (pod, run)));
    let known: BTreeSet<Run> = pods
        .iter()
        .flat_map(|pod| last_runs(pod))
        .chain(kept.keys().cloned())
        .collect();
    let missing: Vec<(Run, LogOptions)> = runs
        .filter(|(_, run)| is_wanted(&run.1) && kept.get(run).is_none_or(|tail| tail.cut))
        .map(|(pod, run)| {
            let options = LogOptions {
                timestamps: true,
                tail_lines: None,
                ..args.options(pod, &run.1)
            };
            (run, options)
        })
        .collect();
    let reading = missing.into_iter().map(|(run, options)| async move {
        let pod = options.pod.clone();
        (run, pod, read(client, options).await)
    });
    let mut reading = stream::iter(reading).buffer_unordered(READERS_MAX);
    let (mut outputs, mut failures, mut bytes) = (Vec::<Output>::new(), Vec::new(), 0);
    while let Some((run, pod, lines)) = reading.next().await {
        match lines {
            Ok(lines) => {
                bytes += lines.len();
                if bytes > BYTES_MAX {
                    bail!(
                        "there is more than {} MiB of output: choose some of it with --since, or single pods",
                        BYTES_MAX >> 20
                    );
                }
                kept.remove(&run);
                outputs.push((pod, run.1, lines).into());
            }
            // The servers have retained its last lines.
            Err(_) if kept.contains_key(&run) => {}
            Err(error) => failures.push(format!("{pod}: {}", render_api(&error))),
        }
    }
    let now = context.host.clock.wall();
    let (cut, mut kept): (Vec<Tail>, Vec<Tail>) = kept
        .into_values()
        .partition(|tail| lacks_wanted_lines(tail, args.since, now));
    kept.extend(complete(context, client, cut, &known, BYTES_MAX - bytes).await);
    outputs.extend(
        kept.into_iter()
            .map(|tail| Output::from((tail.pod, tail.container, tail.lines))),
    );
    // Lines of one moment stay in this order.
    outputs.sort_by(|a, b| (&a.pod, &a.container).cmp(&(&b.pod, &b.container)));
    Ok((outputs, failures))
}

/// Whether lines were cut off a run that may be younger than `since`.
fn lacks_wanted_lines(tail: &Tail, since: Option<Duration>, now: WallTime) -> bool {
    let first_word = tail.lines.split(u8::is_ascii_whitespace).next();
    let begin = first_word.and_then(|word| std::str::from_utf8(word).ok()?.parse::<WallTime>().ok());
    let age = begin.and_then(|begin| (now - begin).to_std().ok());
    tail.cut && since.is_none_or(|since| age.unwrap_or_default() <= since)
}

/// Reads cut runs again, up to `room` bytes in all, and warns if any stay cut. The call for logs waits for a slow archive,
/// while the call for retained logs does not.
async fn complete(
    context: &CommandContext,
    client: &Client,
    mut tails: Vec<Tail>,
    known: &BTreeSet<Run>,
    room: usize,
) -> Vec<Tail> {
    let requests: Vec<_> = tails.iter().map(|tail| options_for_run(tail, known)).collect();
    let reading = stream::iter(requests).map(|options| async move {
        let began = context.host.clock.instant();
        let lines = match options {
            Some(options) => read(client, options).await.unwrap_or_default(),
            None => Bytes::new(),
        };
        (lines, context.host.clock.instant() - began)
    });
    fill_in(&mut tails, reading.buffered(ARCHIVE_READERS_MAX), room).await;
    if let Some(warning) = cut_warning(&tails) {
        context.terminal.warning(&warning);
    }
    tails
}

/// Gives each run its whole output, until one does not fit or the archive hangs. `reads` has the lines and the duration of each read.
async fn fill_in(
    tails: &mut [Tail],
    mut reads: impl Stream<Item = (Bytes, Duration)> + Unpin,
    mut room: usize,
) {
    for tail in tails {
        let (lines, duration) = reads.next().await.unwrap_or_default();
        let is_whole = extends(&lines, tail);
        if is_whole && lines.len() <= room {
            room -= lines.len();
            (tail.lines, tail.cut) = (lines, false);
        } else if is_whole || duration >= ARCHIVE_STALL {
            break;
        }
    }
}

/// One warning for all runs that are cut, because a wide Job has thousands.
fn cut_warning(tails: &[Tail]) -> Option<String> {
    let cut = tails.iter().filter(|tail| tail.cut);
    let more = cut.clone().count().saturating_sub(RUNS_NAMED_MAX);
    let mut names: Vec<String> = cut
        .take(RUNS_NAMED_MAX)
        .map(|tail| format!("{}/{} run {}", tail.pod, tail.container, tail.run))
        .collect();
    names.extend((more > 0).then(|| format!("and {more} more")));
    (!names.is_empty()).then(|| {
        format!(
            "only the last lines are included of {}: the rest was not archived, is too large or did not arrive",
            names.join(", ")
        )
    })
}

/// The request for the whole output of a run. Only the last two runs of a container can be requested.
fn options_for_run(tail: &Tail, known: &BTreeSet<Run>) -> Option<LogOptions> {
    let run = |number: u32| (tail.pod_uid.clone(), tail.container.clone(), number);
    let later_runs = known
        .range(run(tail.run.saturating_add(1))..=run(u32::MAX))
        .count();
    (later_runs <= 1).then(|| LogOptions {
        previous: later_runs == 1,
        timestamps: true,
        ..LogOptions::of(&tail.namespace, &tail.pod, &tail.container)
    })
}

/// Whether `lines` are more of the same run. A request names no uid, so a newer pod of that name may have answered.
fn extends(lines: &[u8], tail: &Tail) -> bool {
    lines.len() > tail.lines.len() && lines.ends_with(&tail.lines)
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
        let state = container.state.clone().unwrap_or_default();
        let has_ended = state.terminated.as_ref().is_some_and(kinds::pod::has_run);
        has_ended || state.running.is_some() || container.restart_count > 0
    };
    let begun = kinds::pod::container_statuses(pod).filter(has_begun);
    begun.map(move |container| {
        let run = u32::try_from(container.restart_count).unwrap_or(0);
        (pod.metadata().uid.clone(), container.name.clone(), run)
    })
}

async fn read(client: &Client, options: LogOptions) -> Result<Bytes, ApiError> {
    let mut output = client.logs(options).await?;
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
    fn a_cut_run_is_requested_again_and_only_its_own_output_is_accepted() {
        let tail = |run| Tail {
            pod_uid: "u".into(),
            run,
            lines: "2026-01-01T00:00:00Z end\n".into(),
            cut: true,
            ..Tail::default()
        };
        let now: WallTime = "2026-01-01T00:00:10Z".parse().unwrap();
        let lacks = |since: Option<u64>| lacks_wanted_lines(&tail(0), since.map(Duration::from_secs), now);
        assert_eq!([None, Some(11), Some(9)].map(lacks), [true, true, false]);
        let runs = [("u", 0), ("u", 1), ("u", 2), ("v", 3)];
        let known = BTreeSet::from(runs.map(|(uid, run)| (uid.to_owned(), String::new(), run)));
        let previous = |run| options_for_run(&tail(run), &known).map(|options| options.previous);
        assert_eq!([0, 1, 2].map(previous), [None, Some(true), Some(false)]);
        assert!(extends(b"more\n2026-01-01T00:00:00Z end\n", &tail(0)));
        assert!(!extends(b"more\n2026-01-02T00:00:00Z end\n", &tail(0)));
        assert!(!extends(&tail(0).lines, &tail(0)));
    }

    #[tokio::test]
    async fn reading_ends_at_a_run_that_does_not_fit_or_hangs() {
        for last in [("more than there is room for, end", 0), ("end", 8)] {
            let mut tails = [0, 1, 2, 3, 4].map(|run| Tail {
                pod: "p".into(),
                container: "c".into(),
                run,
                lines: "end".into(),
                cut: true,
                ..Tail::default()
            });
            // Neither a run that was not archived nor a slow download ends the reading.
            let reads = [("end", 0), ("the end", 60), last, ("the end", 0), ("the end", 0)];
            let reads = reads.map(|(lines, seconds)| (Bytes::from(lines), Duration::from_secs(seconds)));
            let mut reads = stream::iter(reads);
            fill_in(&mut tails, &mut reads, 30).await;
            assert_eq!(reads.count().await, 2, "{last:?}");
            let warning = cut_warning(&tails).unwrap();
            assert!(
                warning.contains("of p/c run 0, p/c run 2, p/c run 3, and 1 more:"),
                "{warning}"
            );
            assert_eq!(cut_warning(&tails[1..2]), None);
        }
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
