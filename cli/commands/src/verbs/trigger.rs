//! Owns `bosun trigger`: asks for runs of a CronJob or a pipeline, now or for past due times. The CronJob controller starts them.

use super::change::change;
use super::pipeline_runs;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::names::reference;
use crate::output::terminal::print_line;
use crate::target::{self, Target};
use crate::verbs::shared_options::DryRun;
use anyhow::{Result, bail};
use bosun_client::{Client, Query};
use bosun_core::cron::{TimeZones, Zone};
use bosun_core::kinds::cron_job::parameters::{self, Parameters};
use bosun_core::kinds::cron_job::triggers::{self, TRIGGERS_MAX, Trigger};
use bosun_core::kinds::cron_job::{self, SCHEDULED_ANNOTATION};
use bosun_core::kinds::is_controlled_by;
use bosun_core::kinds::job::retry::retry_number;
use bosun_core::kinds::job::{self, step};
use bosun_core::pipelines::{RunState, StepState};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Key, Kind, Object, Resource as _, Time};
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Utc};
use clap::Args as ClapArgs;
use serde_json::{Value, json};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The arguments of `trigger`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "If the CronJob is a step of a pipeline, all steps run. Runs start oldest first, also while the CronJob is suspended. With \
                  concurrencyPolicy Forbid or Replace, each waits for the one before. Containers find the time in BOSUN_DUE_TIME.\n\nExamples:\n  \
                  bosun trigger cronjob/nightly\n  bosun trigger cronjob/invoices -e CUSTOMER=42\n  bosun trigger cronjob/nightly --from 2026-01-01 --to 2026-01-07\n  bosun annotate \
                  cronjob/nightly bosun.dev/trigger-      # drop the runs that have not started"
)]
pub struct Args {
    /// cronjob/NAME, or pipeline/NAME with the name of any step
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    /// Run each due time from TIME on that has had no run: 2026-01-31 or 2026-01-31T03:00 in the CronJob's time zone, or RFC 3339
    #[arg(long, value_name = "TIME", value_parser = Bound::parse)]
    from: Option<Bound>,
    /// The last day or time of the range; now if left out
    #[arg(long, value_name = "TIME", value_parser = Bound::parse, requires = "from")]
    to: Option<Bound>,
    /// Also run the due times of the range that have had a run
    #[arg(long, requires = "from")]
    again: bool,
    /// Run only the due times of the range whose latest run has failed or was stopped. They keep the parameters of that run
    #[arg(long, requires = "from", conflicts_with = "again")]
    failed: bool,
    /// Give a variable of the template this value in these runs; may be given several times
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = super::command_pod::pair)]
    env: Vec<(String, String)>,
    #[command(flatten)]
    dry_run: DryRun,
}

/// Adds the runs to those that wait.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let name = cron_job_name(&args.words)?;
    let client = context.client()?;
    let cron_job = client.get_as::<CronJob>(context.namespace(), &name).await?;
    let (spec, key, now) = (cron_job::spec(&cron_job), cron_job.key(), context.now());
    let zone = TimeZones::default().find(spec.time_zone.as_deref())?;
    let mut times = match args.from {
        Some(from) => due_times(&cron_job, &zone, from, args.to, now)?,
        None => vec![now.whole_seconds()],
    };
    crate::minimum_version::require(&client).await?;
    let had = if args.from.is_some() {
        select(context, &client, &key, &args, &mut times).await?
    } else {
        BTreeMap::new()
    };
    let numbered = times.iter().zip(DateTime::<Utc>::from(now).timestamp_micros()..);
    let new: Vec<Trigger> = numbered
        .map(|(due, number)| Trigger {
            due: *due,
            suffix: (args.from.is_none() || had.contains_key(due)).then(|| suffix(number)),
            parameters: had
                .get(due)
                .cloned()
                .into_iter()
                .flatten()
                .chain(args.env.clone())
                .collect(),
        })
        .collect();
    let written = change(&client, &key, args.dry_run.on(), |current| {
        let waiting = CronJob::from_object(current)
            .map(|current| triggers::of(current))
            .unwrap_or_default();
        let added = new
            .iter()
            .filter(|trigger| !waiting.iter().any(|other| other.is_same_run(trigger)));
        let all: Vec<Trigger> = waiting.iter().chain(added).cloned().collect();
        let annotations = Value::from_iter(triggers::annotations(&all));
        Ok((all.len() > waiting.len()).then(|| json!({"metadata": {"annotations": annotations}})))
    })
    .await?;
    let name = reference(Kind::CronJob, &name);
    if let Some(written) = written {
        context.warn_all(&name, &written.warnings);
    }
    for due in times {
        let due = zone.render(due.into());
        print_line(&format!("{name} triggered for {due}{}", args.dry_run.suffix()))?;
    }
    Ok(())
}

fn cron_job_name(words: &[String]) -> Result<String, UsageError> {
    if let Some(name) = pipeline_runs::named(words) {
        return Ok(name.to_owned());
    }
    match words {
        [name] if !name.contains('/') && Kind::parse_word(name).is_none() => Ok(name.clone()),
        _ => match target::parse(words)?.as_slice() {
            [Target::Named(Kind::CronJob, name)] => Ok(name.clone()),
            _ => Err(UsageError::new(
                "name one CronJob to trigger, for example cronjob/nightly",
            )),
        },
    }
}

/// The due times whose latest run has failed or was stopped, with the parameters of that run.
async fn failed_times(client: &Client, key: &Key) -> Result<BTreeMap<Time, Parameters>> {
    let records = pipeline_runs::records_of(client, &key.namespace, &key.name).await?;
    let jobs = client.list(&Query::new(Kind::Job, &key.namespace)).await?.items;
    let mut attempts = attempts_without_pipeline(&records, &jobs, &key.name);
    for run in pipeline_runs::find(client, &key.namespace, &key.name).await? {
        attempts.push(Attempt {
            end: run.end(),
            due: run.due().to_owned(),
            has_failed: matches!(run.state(), RunState::Failed | RunState::Stopped),
            parameters: run.parameters().clone(),
        });
    }
    // Times have whole seconds. Of two attempts in one second, the one that has not failed counts.
    attempts.sort_by_key(|attempt| {
        (
            attempt.end.is_none() && !attempt.has_failed,
            attempt.end,
            !attempt.has_failed,
        )
    });
    let latest: BTreeMap<Time, Attempt> = attempts
        .into_iter()
        .filter_map(|attempt| Some((attempt.due.parse().ok()?, attempt)))
        .collect();
    Ok(latest
        .into_iter()
        .filter_map(|(due, attempt)| attempt.has_failed.then_some((due, attempt.parameters)))
        .collect())
}

/// A run of a pipeline, or a Job of a CronJob that runs by itself.
struct Attempt {
    due: String,
    end: Option<Time>,
    has_failed: bool,
    parameters: Parameters,
}

fn attempts_without_pipeline(records: &[JobRecord], jobs: &[Object], name: &str) -> Vec<Attempt> {
    // The record of a retry has no due time, but its name has the suffix of the Job that it retries.
    fn suffix_of(record: &JobRecord) -> Option<&str> {
        let name = record.metadata.as_ref()?.name.as_str();
        name.rsplit('-').nth(if retry_number(name) > 0 { 2 } else { 0 })
    }
    let dated = records.iter().filter(|record| !record.due_time.is_empty());
    let due_times: BTreeMap<_, _> = dated
        .map(|record| (suffix_of(record), record.due_time.as_str()))
        .collect();
    let single = records
        .iter()
        .filter(|record| record.metadata.as_ref().and_then(step::run_of).is_none());
    let ended = single.filter_map(|record| {
        Some(Attempt {
            due: (*due_times.get(&suffix_of(record))?).to_owned(),
            end: record.end_time,
            has_failed: StepState::of_record(record).needs_retry(),
            parameters: record.parameters.clone(),
        })
    });
    let own = jobs.iter().filter_map(Job::from_object).filter(|found| {
        cron_job::owner_name(found.metadata()) == Some(name) && step::run_of(found.metadata()).is_none()
    });
    let present = own.filter_map(|found| {
        Some(Attempt {
            due: cron_job::due_time(found.metadata())?,
            end: job::finished_at(job::status(found)),
            has_failed: StepState::of_job(found).needs_retry(),
            parameters: parameters::of_job(found.metadata()),
        })
    });
    ended.chain(present).collect()
}

/// Leaves those due times of a range that the options ask for, and says why the others do not run. Returns those that have had a run,
/// each with the parameters that its next run keeps.
async fn select(
    context: &CommandContext,
    client: &Client,
    key: &Key,
    args: &Args,
    times: &mut Vec<Time>,
) -> Result<BTreeMap<Time, Parameters>> {
    let (waiting, started) = times_with_run(client, key).await?;
    let had: BTreeMap<_, _> = started
        .union(&waiting)
        .map(|due| (*due, Parameters::new()))
        .collect();
    if args.again {
        return Ok(had);
    }
    let mut failed = failed_times(client, key).await?;
    failed.retain(|due, _| times.contains(due) && !waiting.contains(due));
    let (count, failures) = (times.len(), failed.len());
    if args.failed {
        times.retain(|due| failed.contains_key(due));
        context
            .terminal
            .note(&format!("{failures} of {count} due times have failed."));
        return Ok(failed);
    }
    times.retain(|due| !had.contains_key(due));
    if times.len() < count {
        let left_out = count - times.len();
        context.terminal.note(&format!(
            "{left_out} of {count} due times have a run already; --again runs them once more."
        ));
    }
    if failures > 0 {
        context.terminal.warning(&format!(
            "{failures} of those runs have failed; --failed runs only those once more"
        ));
    }
    Ok(had)
}

/// The due times whose run waits, and those with a Job or a record, in any step. A run moves through them in this order, so none is overlooked.
async fn times_with_run(client: &Client, key: &Key) -> Result<(BTreeSet<Time>, BTreeSet<Time>)> {
    let cron_jobs = client
        .list(&Query::new(Kind::CronJob, &key.namespace))
        .await?
        .items;
    let jobs = client.list(&Query::new(Kind::Job, &key.namespace)).await?.items;
    let (mut waiting, mut times) = (BTreeSet::new(), BTreeSet::new());
    for step in linked(&cron_jobs, &key.name) {
        let records = pipeline_runs::records_of(client, &key.namespace, &step.metadata().name).await?;
        let own = jobs
            .iter()
            .map(Object::metadata)
            .filter(|job| is_controlled_by(job, step.metadata()));
        let of_jobs = own.filter_map(|job| job.annotations.get(SCHEDULED_ANNOTATION));
        let started = of_jobs.chain(records.iter().map(|record| &record.due_time));
        times.extend(started.filter_map(|time| time.parse::<Time>().ok()));
        waiting.extend(triggers::of(step).into_iter().map(|trigger| trigger.due));
    }
    Ok((waiting, times))
}

/// The CronJob of this name, and those that `bosun.dev/after` links with it.
fn linked<'a>(cron_jobs: &'a [Object], name: &str) -> Vec<&'a Arc<CronJob>> {
    let waits_for = |later: &CronJob, earlier: &CronJob| {
        cron_job::predecessors(later)
            .iter()
            .any(|named| named.job == earlier.metadata().name)
    };
    let all = cron_jobs.iter().filter_map(CronJob::from_object);
    let (mut to_visit, mut rest): (Vec<_>, Vec<_>) = all.partition(|step| step.metadata().name == name);
    let mut found = Vec::new();
    while let Some(step) = to_visit.pop() {
        to_visit.extend(rest.extract_if(.., |other| waits_for(step, other) || waits_for(other, step)));
        found.push(step);
    }
    found
}

/// The end of the Jobs' names in an additional run. The letter tells it from the minute of a due time.
fn suffix(number: i64) -> String {
    format!("t{:08x}", number & 0xffff_ffff)
}

/// The due times of a range, with both of its ends.
fn due_times(
    cron_job: &CronJob,
    zone: &Zone,
    from: Bound,
    to: Option<Bound>,
    now: Time,
) -> Result<Vec<Time>> {
    let schedule = &cron_job::spec(cron_job).schedule;
    if schedule.starts_with("@every") {
        bail!(
            "the schedule {schedule:?} counts from its last run, so it has no fixed due times; leave out --from to run it now"
        );
    }
    let parsed = cron_job::schedule(cron_job)?;
    let next = |after: &DateTime<Utc>| parsed.next_after(*after, zone);
    let times: Vec<Time> = std::iter::successors(next(&from.shortly_before()), next)
        .skip_while(|due| from.compare(zone.local(*due)).is_gt())
        .take_while(|due| Time::from(*due) <= now && to.is_none_or(|to| to.compare(zone.local(*due)).is_ge()))
        .take(TRIGGERS_MAX + 1)
        .map(Time::from)
        .collect();
    match times.len() {
        0 => bail!("the schedule {schedule:?} has no past due time in this range; check --from and --to"),
        1..=TRIGGERS_MAX => Ok(times),
        _ => bail!(
            "the range has more than {TRIGGERS_MAX} due times; trigger it in parts, with --from and --to"
        ),
    }
}

/// One end of a range.
#[derive(Clone, Copy, Debug)]
enum Bound {
    Day(NaiveDate),
    Local(NaiveDateTime),
    Instant(DateTime<FixedOffset>),
}

impl Bound {
    fn parse(text: &str) -> Result<Self, String> {
        let text = text.replace(' ', "T");
        let local = |format| NaiveDateTime::parse_from_str(&text, format).map(Self::Local);
        let bound = text
            .parse()
            .map(Self::Day)
            .or_else(|_| local("%Y-%m-%dT%H:%M"))
            .or_else(|_| local("%Y-%m-%dT%H:%M:%S"));
        let bound = bound.or_else(|_| DateTime::parse_from_rfc3339(&text).map(Self::Instant));
        // The parser also takes years such as 26 and -9999.
        let has_year = text.find('-') == Some(4) && text.as_str() >= "1971";
        bound
            .ok()
            .filter(|_| has_year)
            .ok_or_else(|| "write it like 2026-01-31, 2026-01-31T03:00 or 2026-01-31T03:00:00Z".to_owned())
    }

    /// An instant that is earlier in every time zone.
    fn shortly_before(self) -> DateTime<Utc> {
        let local = match self {
            Self::Day(day) => day.and_time(NaiveTime::MIN),
            Self::Local(time) => time,
            Self::Instant(time) => time.naive_utc(),
        };
        local.and_utc() - TimeDelta::days(1)
    }

    fn compare(self, due: DateTime<FixedOffset>) -> Ordering {
        match self {
            Self::Day(day) => day.cmp(&due.date_naive()),
            Self::Local(time) => time.cmp(&due.naive_local()),
            Self::Instant(time) => time.cmp(&due),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_has_both_ends_in_the_zone_of_the_cron_job() {
        let zone = TimeZones::default().find(Some("Europe/Berlin")).unwrap();
        let mut nightly = CronJob::default();
        nightly.spec.get_or_insert_default().schedule = "30 0 * * *".into();
        let now = "2026-04-01T12:00:00Z".parse().unwrap();
        for (from, to, expected) in [
            (
                "2026-03-29",
                "2026-03-30",
                "2026-03-28T23:30:00Z 2026-03-29T22:30:00Z",
            ),
            ("2026-03-29 00:31", "2026-03-30T00:30", "2026-03-29T22:30:00Z"),
            ("2026-03-31T22:30:00Z", "2027-01-01", "2026-03-31T22:30:00Z"),
            ("2026-03-30", "2026-03-29", "check --from and --to"),
            (
                "2020-01-01",
                "2026-01-01",
                "trigger it in parts, with --from and --to",
            ),
        ] {
            let found = match due_times(
                &nightly,
                &zone,
                Bound::parse(from).unwrap(),
                Bound::parse(to).ok(),
                now,
            ) {
                Ok(times) => times
                    .iter()
                    .map(ToString::to_string)
                    .collect::<Vec<_>>()
                    .join(" "),
                Err(error) => error.to_string(),
            };
            assert_eq!(found.rsplit("; ").next(), Some(expected));
        }
        for wrong in ["yesterday", "26-01-31", "2026-02-30", "-9999-01-01"] {
            assert!(Bound::parse(wrong).is_err(), "{wrong}");
        }
    }
}
