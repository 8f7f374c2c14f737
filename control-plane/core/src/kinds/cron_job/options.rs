//! Options of a CronJob in annotations, which Kubernetes does not have. Without them, a CronJob behaves as in
//! Kubernetes, except at a [clock change](ScheduleRules).

use bosun_proto::Resource;
use bosun_proto::batch_v1::CronJob;
use chrono::TimeDelta;

use super::{spec, triggers};
use crate::cron::{self, Schedule, ScheduleError, ScheduleRules};
use crate::kinds::job::{AFTER_ANNOTATION, step};
use crate::validation::check::Check;
use crate::validation::names;

/// Annotation: which missed starts to catch up on: `latest`, `all` or `none`.
const CATCH_UP_ANNOTATION: &str = "bosun.dev/catch-up";
/// Annotation: the span over which the starts of different CronJobs are spread: `30s`, `5m`.
const JITTER_ANNOTATION: &str = "bosun.dev/jitter";
/// Annotation: what to do at a due time while another Job runs and concurrencyPolicy is Forbid: `skip`, `queue` or
/// `queue=3`.
pub const ON_OVERLAP_ANNOTATION: &str = "bosun.dev/on-overlap";
/// Annotation: whose rules the schedule follows: `kubernetes` or `cron`.
pub const SCHEDULE_RULES_ANNOTATION: &str = "bosun.dev/schedule-rules";
/// Annotation: where a watchdog wants to hear of each run: an address, or the name of a Secret whose key `url` has it.
pub const PING_ANNOTATION: &str = "bosun.dev/ping";
/// Annotation: how long a run may take before it is a problem, such as `2h`, or `off`.
pub const EXPECTED_DURATION_ANNOTATION: &str = "bosun.dev/expected-duration";
/// The annotations of a step that hold for the whole run of its pipeline.
pub const RUN_OPTIONS: [&str; 4] = [
    CATCH_UP_ANNOTATION,
    JITTER_ANNOTATION,
    ON_OVERLAP_ANNOTATION,
    step::RUN_DEADLINE_ANNOTATION,
];

/// With `all`, at most this many missed starts are caught up on: the latest ones.
pub const CAUGHT_UP_MAX: usize = 100;
/// How many due times may wait: the maximum, and the default for `queue`.
const QUEUED_MAX: usize = 100;
const QUEUED: usize = 10;
/// The longest jitter.
const JITTER_SECONDS_MAX: i64 = 86_400;

/// Which missed starts to catch up on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatchUp {
    /// The latest one, as in Kubernetes.
    Latest,
    /// Each of the last [`CAUGHT_UP_MAX`], oldest first.
    All,
    /// None: late starts are skipped.
    None,
}

/// How long a run may take before it is a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// The earlier runs decide.
    Learned,
    /// This long.
    Seconds(i64),
    /// Any time.
    Off,
}

impl Expectation {
    /// That of a stored CronJob. An unreadable value has no effect.
    pub fn of(cron_job: &CronJob) -> Self {
        let text = cron_job.metadata().annotations.get(EXPECTED_DURATION_ANNOTATION);
        text.and_then(|text| Self::parse(text).ok())
            .unwrap_or(Self::Learned)
    }

    fn parse(text: &str) -> Result<Self, String> {
        match cron::duration(text).map(|span| span.num_seconds()) {
            _ if text == "off" => Ok(Self::Off),
            Ok(seconds @ 1..) => Ok(Self::Seconds(seconds)),
            Ok(_) | Err(_) => Err(format!(
                "{} is neither a time like 90s or 2h, nor off",
                names::quoted(text)
            )),
        }
    }
}

/// All options of a CronJob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Which missed starts are made up for.
    pub catch_up: CatchUp,
    /// How many due times may wait for the running Job; `None` means as in Kubernetes, where only the latest missed
    /// one starts afterwards.
    pub queue: Option<usize>,
    /// How much later than its due time each Job starts: less than the jitter, and always the same for a CronJob.
    pub delay: TimeDelta,
}

impl Options {
    /// The options of a stored CronJob. Unreadable values have no effect.
    pub fn of(cron_job: &CronJob) -> Self {
        let annotations = &cron_job.metadata().annotations;
        let text = |name: &str| annotations.get(name).map(String::as_str);
        let policy = spec(cron_job).concurrency_policy.as_str();
        let catch_up = text(CATCH_UP_ANNOTATION).and_then(|text| catch_up(text).ok());
        let queue = text(ON_OVERLAP_ANNOTATION).and_then(|text| queue(text).ok());
        let jitter = text(JITTER_ANNOTATION).and_then(|text| jitter(text).ok());
        Self {
            catch_up: match catch_up {
                // With Replace, each Job would be replaced by the next one at once.
                Some(CatchUp::All) if policy == "Replace" => CatchUp::Latest,
                catch_up => catch_up.unwrap_or(CatchUp::Latest),
            },
            queue: queue.filter(|_| policy == "Forbid"),
            delay: jitter.map_or(TimeDelta::zero(), |jitter| {
                share_of(&cron_job.metadata().uid, jitter)
            }),
        }
    }
}

/// The schedule of a CronJob, by the rules that it asks for.
pub fn schedule(cron_job: &CronJob) -> Result<Schedule, ScheduleError> {
    parse_schedule(cron_job, &spec(cron_job).schedule)
}

/// The present or an earlier schedule of a CronJob.
pub(super) fn parse_schedule(cron_job: &CronJob, schedule: &str) -> Result<Schedule, ScheduleError> {
    let text = cron_job.metadata().annotations.get(SCHEDULE_RULES_ANNOTATION);
    let rules = text.and_then(|text| schedule_rules(text).ok());
    Schedule::parse_by(schedule, rules.unwrap_or(ScheduleRules::Kubernetes))
}

fn schedule_rules(text: &str) -> Result<ScheduleRules, String> {
    match text {
        "kubernetes" => Ok(ScheduleRules::Kubernetes),
        "cron" => Ok(ScheduleRules::Cron),
        _ => Err(format!("{text:?} is not supported; use one of: kubernetes, cron")),
    }
}

/// A part of the jitter that follows from the uid, whose bits are random, in whole seconds.
fn share_of(uid: &str, jitter: TimeDelta) -> TimeDelta {
    let (_, bits) = uuid::Uuid::try_parse(uid).unwrap_or_default().as_u64_pair();
    let seconds = u64::try_from(jitter.num_seconds()).unwrap_or(0).max(1);
    TimeDelta::seconds(i64::try_from(bits % seconds).unwrap_or(0))
}

/// The errors in the annotations.
pub(super) fn check(check: &mut Check, cron_job: &CronJob) {
    let annotations = &cron_job.metadata().annotations;
    let mut one = |name: &str, problem: fn(&str) -> Option<String>| {
        let problem = annotations.get(name).and_then(|text| problem(text));
        check.text(&format!("metadata.annotations[{name}]"), problem);
    };
    one(CATCH_UP_ANNOTATION, |text| catch_up(text).err());
    one(JITTER_ANNOTATION, |text| jitter(text).err());
    one(ON_OVERLAP_ANNOTATION, |text| queue(text).err());
    one(SCHEDULE_RULES_ANNOTATION, |text| schedule_rules(text).err());
    one(PING_ANNOTATION, ping_problem);
    one(step::RUN_DEADLINE_ANNOTATION, |text| {
        step::deadline_seconds(text).err()
    });
    one(triggers::TRIGGER_ANNOTATION, |text| triggers::parse(text).err());
    one(triggers::PARAMETERS_ANNOTATION, |text| {
        triggers::parse_parameters(text).err()
    });
    one(EXPECTED_DURATION_ANNOTATION, |text| {
        Expectation::parse(text).err()
    });
}

/// Warnings about annotations that have no effect with the CronJob's spec.
pub(super) fn warnings(cron_job: &CronJob) -> Vec<String> {
    let annotations = &cron_job.metadata().annotations;
    let policy = &spec(cron_job).concurrency_policy;
    let mut warnings = Vec::new();
    if annotations.contains_key(AFTER_ANNOTATION) && super::predecessors(cron_job).is_empty() {
        warnings.push(format!(
            "metadata.annotations[{AFTER_ANNOTATION}] has no effect: move it to spec.jobTemplate.metadata.annotations"
        ));
    }
    if annotations.contains_key(ON_OVERLAP_ANNOTATION) && policy != "Forbid" {
        warnings.push(format!(
            "metadata.annotations[{ON_OVERLAP_ANNOTATION}] has no effect: runs wait only with spec.concurrencyPolicy Forbid"
        ));
    }
    if annotations
        .get(CATCH_UP_ANNOTATION)
        .is_some_and(|text| text == "all")
        && policy == "Replace"
    {
        warnings.push(format!(
            "metadata.annotations[{CATCH_UP_ANNOTATION}]: with spec.concurrencyPolicy Replace only the latest missed start is \
             made up for, as each would be replaced by the next"
        ));
    }
    warnings
}

fn catch_up(text: &str) -> Result<CatchUp, String> {
    match text {
        "latest" => Ok(CatchUp::Latest),
        "all" => Ok(CatchUp::All),
        "none" => Ok(CatchUp::None),
        _ => Err(format!(
            "{text:?} is not supported; use one of: latest, all, none"
        )),
    }
}

fn queue(text: &str) -> Result<usize, String> {
    match text.split_once('=') {
        None if text == "skip" => Ok(0),
        None if text == "queue" => Ok(QUEUED),
        Some(("queue", depth)) => match depth.parse() {
            Ok(depth @ 1..=QUEUED_MAX) => Ok(depth),
            _ => Err(format!(
                "{depth:?} runs cannot wait: give a number from 1 to {QUEUED_MAX}"
            )),
        },
        _ => Err(format!(
            "{text:?} is not supported; use one of: skip, queue, queue=N for at most N waiting runs"
        )),
    }
}

/// The message does not repeat the address, because who knows it can send pings.
fn ping_problem(text: &str) -> Option<String> {
    let Some((scheme, rest)) = text.split_once("://") else {
        return names::dns_subdomain(text);
    };
    let is_address =
        ["http", "https"].contains(&scheme) && !rest.is_empty() && !rest.contains(char::is_whitespace);
    let message =
        "must be an address that begins with https:// or http://, or the name of a Secret with the key url";
    (!is_address).then(|| message.to_owned())
}

fn jitter(text: &str) -> Result<TimeDelta, String> {
    let jitter = cron::duration(text).map_err(|problem| format!("{problem}; write it like 30s or 5m"))?;
    if jitter > TimeDelta::seconds(JITTER_SECONDS_MAX) {
        return Err(format!("{text} is too long: a day at most"));
    }
    Ok(jitter)
}
