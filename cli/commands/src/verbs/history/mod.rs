//! Owns `bosun history`: the past runs of CronJobs and Jobs, also those whose Jobs are deleted.

mod rows;

use super::pipeline_runs::{self, PipelineRun};
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::format::{self, Format};
use crate::output::names::reference;
use crate::output::table::Table;
use crate::output::terminal::{print_line, print_lines};
use crate::target::{self, Target};
use anyhow::Result;
use bosun_client::{ApiError, Client};
use bosun_core::job_records;
use bosun_core::kinds::age;
use bosun_core::kinds::cron_job::parameters;
use bosun_core::kinds::job::lost_work::UNKNOWN;
use bosun_core::kinds::job::step;
use bosun_core::pipelines::RunState;
use bosun_proto::api::{FindJobRecordsRequest, FindJobRecordsResponse};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Key, Kind, Time};
use chrono::NaiveDate;
use clap::Args as ClapArgs;
use rows::Layout;
use std::cmp::Reverse;

/// How many runs are shown, unless a period is given.
const RUNS_SHOWN: u32 = 20;

/// The arguments of `history`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun history cronjob/nightly\n  bosun history pipeline/extract\n  \
                  bosun history --failed --since 12h -A\n  bosun history cronjob/nightly --due-times --since 2026-01-01\n  bosun history cronjob/nightly -o json\n  bosun logs job/nightly-29453880"
)]
pub struct Args {
    /// cronjob/NAME, pipeline/NAME or job/NAME; everything in the namespace if left out
    #[arg(value_name = "WHAT")]
    words: Vec<String>,
    /// Only runs that have failed or whose result is unknown, and runs of CronJobs that were replaced or deleted before they ended
    #[arg(long)]
    failed: bool,
    /// Show what became of each due time: also the skipped, missed, suspended and waiting ones, and why
    #[arg(long, conflicts_with = "failed")]
    due_times: bool,
    /// Only what has ended since: a span before now such as 12h, a day in UTC such as 2026-01-31, or RFC 3339
    #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
    since: Option<Moment>,
    /// Only what was due until this time; a day counts as a whole
    #[arg(long, value_name = "TIME", value_parser = Moment::parse)]
    until: Option<Moment>,
    /// Show at most COUNT runs, the latest ones; 0 for all [default: 20, or all with --since]
    #[arg(long, value_name = "COUNT")]
    limit: Option<u32>,
    /// wide, yaml, json, name or jsonpath=TEMPLATE
    #[arg(short, long, value_name = "FORM", value_parser = format::parse)]
    output: Option<Format>,
    /// In all namespaces
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    all_namespaces: bool,
    /// Leave out the headings
    #[arg(long)]
    no_headers: bool,
}

impl Args {
    fn limit(&self) -> u32 {
        self.limit
            .unwrap_or(if self.since.is_some() { 0 } else { RUNS_SHOWN })
    }

    /// The first and the last instant of the period.
    fn period(&self, now: Time) -> (Option<Time>, Option<Time>) {
        (
            self.since.map(|since| since.span(now).0),
            self.until.map(|until| until.span(now).1),
        )
    }

    /// Whether a run that was due and has ended at these times is in the period.
    fn includes(&self, due: &str, end: Option<Time>, now: Time) -> bool {
        let (since, until) = self.period(now);
        end.is_none_or(|end| Some(end) >= since) && until.is_none_or(|until| due.parse().ok() <= Some(until))
    }
}

/// One end of a period.
#[derive(Clone, Copy, Debug)]
enum Moment {
    SecondsAgo(i64),
    Day(Time),
    Instant(Time),
}

impl Moment {
    fn parse(text: &str) -> Result<Self, String> {
        let ago = crate::duration::parse(text)
            .ok()
            .and_then(|span| i32::try_from(span.as_secs()).ok());
        let day = || text.parse::<NaiveDate>().ok()?.and_hms_opt(0, 0, 0);
        ago.map(|seconds| Self::SecondsAgo(seconds.into()))
            .or_else(|| Some(Self::Day(day()?.and_utc().into())))
            .or_else(|| text.parse().ok().map(Self::Instant))
            .ok_or_else(|| "write it like 12h, 7d, 2026-01-31 or 2026-01-31T03:00:00Z".to_owned())
    }

    /// Its first and its last second.
    fn span(self, now: Time) -> (Time, Time) {
        match self {
            Self::SecondsAgo(seconds) => [now.whole_seconds().plus_seconds(-seconds); 2].into(),
            Self::Day(midnight) => (midnight, midnight.plus_seconds(86_399)),
            Self::Instant(time) => (time, time),
        }
    }
}

/// Shows the past runs, the latest first.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let owner = match pipeline_runs::named(&args.words) {
        // All steps have the same due times.
        Some(name) if args.due_times => Some((Kind::CronJob, name.to_owned())),
        Some(name) => return show_pipeline(context, &args, name).await,
        None => owner(&args.words)?,
    };
    let client = context.client()?;
    let now = context.now();
    let (since, until) = args.period(now);
    let mut request = FindJobRecordsRequest {
        limit: args.limit(),
        since,
        until,
        with_due_times: args.due_times,
        ..FindJobRecordsRequest::default()
    };
    if !args.all_namespaces {
        context.namespace().clone_into(&mut request.namespace);
    }
    match &owner {
        Some((Kind::CronJob, name)) => request.cron_job.clone_from(name),
        Some((_, name)) => request.job.clone_from(name),
        None => {}
    }
    if args.due_times || args.since.is_some() || args.until.is_some() {
        crate::minimum_version::require(&client).await?;
    }
    let found = if args.failed {
        failed_runs(&client, request).await
    } else {
        records(&client, request).await
    };
    let mut found = found?;
    if !args.due_times {
        // The servers order a corrected record by the time of its correction.
        found.records.sort_by_key(|record| Reverse(record.end_time));
    }
    if found.records.is_empty()
        && let Some((kind, name)) = &owner
        && !args.all_namespaces
    {
        // A name that does not exist is an error.
        client.get(&Key::new(*kind, context.namespace(), name)).await?;
    }
    show(context, &client, &args, &found).await?;
    for record in found
        .records
        .iter()
        .filter(|_| args.output.is_none())
        .take(RUNS_SHOWN as usize)
    {
        if let Some(work) = record
            .lost_work
            .as_ref()
            .filter(|work| work.twice > 0 || !work.result.is_empty())
        {
            context
                .terminal
                .note(&format!("job/{}: {}", metadata(record).name, work.message));
        }
    }
    let latest = found.records.first().and_then(|record| record.metadata.as_ref());
    if let Some(name) = latest
        .and_then(step::pipeline_of)
        .filter(|_| owner.is_some() && args.output.is_none())
    {
        context.terminal.note(&format!(
            "This is one step of a pipeline; `bosun history pipeline/{name}` shows whole runs."
        ));
    }
    Ok(())
}

/// Shows one line for each run, also for those that have not ended.
async fn show_pipeline(context: &CommandContext, args: &Args, name: &str) -> Result<()> {
    if args.all_namespaces {
        return Err(UsageError::new("a pipeline is in one namespace; give -n instead of -A").into());
    }
    let client = context.client()?;
    let mut runs = pipeline_runs::find(&client, context.namespace(), name).await?;
    if runs.is_empty() {
        client
            .get(&Key::new(Kind::CronJob, context.namespace(), name))
            .await?;
    }
    runs.retain(|run| {
        !args.failed
            || matches!(
                run.state(),
                RunState::Failed | RunState::Unknown | RunState::Stopped
            )
    });
    runs.retain(|run| args.includes(run.due(), run.end(), context.now()));
    let count = runs.len();
    if args.limit() != 0 {
        runs.truncate(args.limit() as usize);
    }
    let format = args.output.clone().unwrap_or_default();
    match &format {
        Format::Table | Format::Wide if runs.is_empty() => {
            context.terminal.note(&format!(
                "No run of a pipeline has the step {name} yet, or none that fits."
            ));
        }
        Format::Table | Format::Wide => {
            print_lines(runs_table(&runs, context.now()).lines(!args.no_headers))?;
        }
        Format::Name => runs.iter().try_for_each(|run| print_line(&run.name))?,
        Format::Yaml | Format::Json | Format::Values(_) => {
            format.print_document(&format::list(runs.iter().map(PipelineRun::document).collect()))?;
        }
    }
    if runs.len() < count {
        context
            .terminal
            .note("There are older ones; --limit shows more of them.");
    }
    Ok(())
}

fn runs_table(runs: &[PipelineRun], now: Time) -> Table {
    let has_parameters = runs.iter().any(|run| !run.parameters().is_empty());
    let headings = ["Run", "Due", "Started", "Duration", "Result", "Retries", "Steps"];
    let mut table = Table::new(
        headings
            .into_iter()
            .chain(has_parameters.then_some(job_records::PARAMETERS_COLUMN)),
    );
    for run in runs {
        let mut row = vec![
            run.name.clone(),
            run.due().to_owned(),
            format!("{} ago", age::since(run.start(), now)),
            age::since(run.start(), run.end().unwrap_or(now)),
            run.state().word().to_owned(),
            run.retries().to_string(),
            run.summary(),
        ];
        row.extend(has_parameters.then(|| parameters::in_words(run.parameters())));
        table.push(row);
    }
    table
}

async fn records(
    client: &Client,
    request: FindJobRecordsRequest,
) -> Result<FindJobRecordsResponse, ApiError> {
    if request.limit == 0 {
        client.all_job_records(request).await
    } else {
        client.job_records(request).await
    }
}

/// A record does not say who has deleted a Job, so each deleted run of a CronJob counts as replaced. Other deleted Jobs were cancelled.
async fn failed_runs(
    client: &Client,
    request: FindJobRecordsRequest,
) -> Result<FindJobRecordsResponse, ApiError> {
    let with_result = |result: &str, limit: u32| FindJobRecordsRequest {
        result: result.to_owned(),
        limit,
        ..request.clone()
    };
    let mut found = records(client, with_result("Failed", request.limit)).await?;
    let unknown = records(client, with_result(UNKNOWN, request.limit)).await?;
    found.records.extend(unknown.records);
    // Without a limit, because the server cannot leave out the cancelled Jobs.
    let deleted = records(client, with_result("Deleted", 0)).await?;
    let replaced = deleted
        .records
        .into_iter()
        .filter(|record| !record.cron_job.is_empty());
    found.records.extend(replaced);
    found
        .records
        .sort_by_key(|record| Reverse(job_records::version_of(record)));
    found.more |= deleted.more || unknown.more;
    let limit = request.limit as usize;
    if limit != 0 && found.records.len() > limit {
        found.records.truncate(limit);
        found.more = true;
    }
    Ok(found)
}

/// The CronJob or Job whose runs are wanted. A name alone is that of a CronJob.
fn owner(words: &[String]) -> Result<Option<(Kind, String)>, UsageError> {
    let targets = match words {
        [] => return Ok(None),
        [name] if !name.contains('/') && Kind::parse_word(name).is_none() => {
            return Ok(Some((Kind::CronJob, name.clone())));
        }
        words => target::parse(words)?,
    };
    match targets.as_slice() {
        [Target::Named(kind @ (Kind::CronJob | Kind::Job), name)] => Ok(Some((*kind, name.clone()))),
        _ => Err(UsageError::new(
            "only CronJobs and Jobs have a history; name one, as in cronjob/nightly, or none for all in the namespace",
        )),
    }
}

async fn show(
    context: &CommandContext,
    client: &Client,
    args: &Args,
    found: &FindJobRecordsResponse,
) -> Result<()> {
    let format = args.output.clone().unwrap_or_default();
    match &format {
        Format::Table | Format::Wide if found.records.is_empty() => {
            context.terminal.note("No run has ended yet, or none that fits.");
        }
        Format::Table | Format::Wide => {
            let layout = Layout {
                is_wide: matches!(format, Format::Wide),
                has_namespaces: args.all_namespaces,
            };
            let table = if args.due_times {
                rows::due_times(&found.records, layout)
            } else {
                let quoted = if args.failed { &found.records[..] } else { &[] };
                rows::runs(
                    &found.records,
                    &rows::last_lines(client, quoted).await,
                    layout,
                    context.now(),
                )
            };
            print_lines(table.lines(!args.no_headers))?;
        }
        Format::Name => {
            for record in found.records.iter().filter(|record| record.due_times.is_none()) {
                print_line(&reference(Kind::Job, &metadata(record).name))?;
            }
        }
        Format::Yaml | Format::Json | Format::Values(_) => {
            let documents = found.records.iter().map(job_records::document).collect();
            format.print_document(&format::list(documents))?;
        }
    }
    if found.more {
        // On standard error, so that programs that read the output do not see it.
        context.terminal.note(if args.limit() == 0 {
            "There are older ones, but they do not fit into an answer. Name a CronJob or a Job to see more of its runs."
        } else {
            "There are older ones; --limit shows more of them."
        });
    }
    Ok(())
}

fn metadata(record: &JobRecord) -> ObjectMeta {
    record.metadata.clone().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_alone_is_that_of_a_cron_job() {
        for (line, expected) in [
            ("", Some("")),
            ("nightly", Some("CronJob nightly")),
            ("cronjob/nightly", Some("CronJob nightly")),
            ("cj nightly", Some("CronJob nightly")),
            ("job/once", Some("Job once")),
            ("jobs", None),
            ("pod/x", None),
            ("job/a job/b", None),
        ] {
            let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            let found = owner(&words).map(|owner| match owner {
                Some((kind, name)) => format!("{kind} {name}"),
                None => String::new(),
            });
            assert_eq!(found.ok().as_deref(), expected, "{line}");
        }
    }

    #[test]
    fn runs_in_a_table() {
        let record = JobRecord {
            metadata: Some(ObjectMeta {
                name: "nightly-29453761".to_owned(),
                namespace: "shop".to_owned(),
                ..ObjectMeta::default()
            }),
            due_time: "2026-01-01T03:00:00+01:00".to_owned(),
            start_time: Some(Time::from_seconds(0)),
            end_time: Some(Time::from_seconds(75)),
            result: "Failed".to_owned(),
            exit_code: Some(3),
            node: "n1".to_owned(),
            ..JobRecord::default()
        };
        let layout = Layout {
            is_wide: false,
            has_namespaces: true,
        };
        let lines = rows::runs(&[record], &[], layout, Time::from_seconds(600)).lines(true);
        assert_eq!(
            lines,
            [
                "NAMESPACE   JOB                DUE                         STARTED   DURATION   RESULT   EXIT CODE   NODE   ATTEMPTS   MEMORY   CAUSE",
                "shop        nightly-29453761   2026-01-01T03:00:00+01:00   10m ago   75s        Failed   3           n1     <none>     <none>   <none>",
            ]
        );
    }
}
