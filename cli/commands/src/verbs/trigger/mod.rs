//! Owns `bosun trigger`: asks for runs of a CronJob or a pipeline, now or for past due times. The CronJob controller starts them.

mod backfill;
mod past_runs;

use super::change::change;
use super::{pipeline_runs, resolve};
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::names::reference;
use crate::output::terminal::print_line;
use crate::target::{self, Target};
use crate::verbs::shared_options::DryRun;
use anyhow::{Result, bail};
use backfill::{Backfill, Repeat};
use bosun_client::Client;
use bosun_core::cron::{TimeZones, Zone};
use bosun_core::kinds::cron_job;
use bosun_core::kinds::cron_job::triggers::{self, TRIGGERS_MAX, Trigger};
use bosun_proto::batch_v1::CronJob;
use bosun_proto::{Kind, Resource as _, Time};
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Utc};
use clap::Args as ClapArgs;
use past_runs::PastRuns;
use serde_json::{Value, json};
use std::cmp::Ordering;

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
    /// Also run the due times whose work may have been done: their result is unknown, their records are gone, or they ran under another
    /// schedule or with other parameters
    #[arg(long, requires = "from", conflicts_with = "again")]
    unknown: bool,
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
    crate::minimum_version::require(&client).await?;
    let number = DateTime::<Utc>::from(now).timestamp_micros();
    let new = match args.from {
        Some(from) => backfill(context, &client, &cron_job, &zone, (from, number), &args).await?,
        None => vec![Trigger {
            due: now.whole_seconds(),
            suffix: Some(suffix(number)),
            parameters: args.env.iter().cloned().collect(),
        }],
    };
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
    for trigger in new {
        let due = zone.render(trigger.due.into());
        print_line(&format!("{name} triggered for {due}{}", args.dry_run.suffix()))?;
    }
    Ok(())
}

/// The runs for a range that begins at `from`. `number` makes the suffixes of additional runs.
async fn backfill(
    context: &CommandContext,
    client: &Client,
    cron_job: &CronJob,
    zone: &Zone,
    (from, number): (Bound, i64),
    args: &Args,
) -> Result<Vec<Trigger>> {
    let (schedule, now) = (cron_job::schedule(cron_job)?, context.now());
    let past = PastRuns::read(client, &cron_job.key()).await?;
    let backfill = Backfill {
        times: due_times(cron_job, zone, from, args.to, now)?,
        is_in_range: &|due| {
            let local = zone.local(due.into());
            from.compare(local).is_le() && args.to.is_none_or(|to| to.compare(local).is_ge())
        },
        next_after: &|time| schedule.next_after(time.into(), zone).map(Time::from),
        parameters: args.env.iter().cloned().collect(),
        repeat: match () {
            () if args.again => Repeat::All,
            () if args.failed => Repeat::Failed,
            () => Repeat::Nothing,
        },
        takes_risk: args.unknown,
        now,
    };
    let choice = backfill.choose(&past)?;
    choice.notes.iter().for_each(|note| context.terminal.note(note));
    choice
        .warnings
        .iter()
        .for_each(|warning| context.terminal.warning(warning));
    let is_repeated = |due: Time| choice.runs.iter().any(|run| run.0 == due);
    if !args.dry_run.on() && past.with_lost_pods.iter().any(|due| is_repeated(*due)) {
        resolve::note_repetition(client, context.namespace(), |lost| {
            past.steps.contains(&lost.cron_job) && lost.due_time.parse().is_ok_and(is_repeated)
        })
        .await?;
    }
    let runs = choice.runs.into_iter().zip(number..);
    Ok(runs
        .map(|((due, parameters), number)| Trigger {
            due,
            suffix: past.has_run(due).then(|| suffix(number)),
            parameters,
        })
        .collect())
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
