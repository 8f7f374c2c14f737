//! Rewrites the time fields of a crontab in the grammar of Kubernetes, and changes as little as it can. Pure.
//!
//! Where the same text has another meaning in cron, [`ScheduleRules::Cron`] keeps that meaning.

use anyhow::{Context as _, Result, bail, ensure};
use bosun_core::cron::{Schedule, ScheduleRules};

/// The lowest and the highest value of each field.
const BOUNDS: [(usize, usize); 5] = [(0, 59), (0, 23), (1, 31), (1, 12), (0, 7)];
const WEEKDAY_FIELD: usize = 4;
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

/// The `spec.schedule` for five fields or one `@` word. `command` seeds cronie's random values, so that each import picks the same.
pub(super) fn translate(fields: &[&str], command: &str) -> Result<String> {
    let text = match fields {
        ["@reboot"] => {
            bail!("a CronJob cannot run at @reboot; use a Deployment or DaemonSet to keep a program running")
        }
        ["@every"] => bail!("cron has no @every; write five time fields"),
        [word] => (*word).to_owned(),
        _ => {
            let seeds = bosun_identity::sha256(command.as_bytes());
            let mut translated = Vec::new();
            for (index, field) in fields.iter().enumerate() {
                let items = field
                    .split(',')
                    .map(|text| item(text, index, seeds[index].into()));
                translated.push(items.collect::<Result<Vec<_>>>()?.join(","));
            }
            translated.join(" ")
        }
    };
    let schedule = Schedule::parse_by(&text, ScheduleRules::Cron)?;
    ensure!(
        !schedule.never_fires(),
        "it never runs, because no year has such a day"
    );
    Ok(text)
}

/// One item of a list. Refuses what only Kubernetes accepts: cron has never run such a line.
fn item(text: &str, field: usize, seed: usize) -> Result<String> {
    let (low, high) = BOUNDS[field];
    ensure!(
        !text.is_empty(),
        "a list has an empty item; write it like 1,15 without blanks"
    );
    ensure!(!text.contains('?'), "cron has no `?`; write `*`");
    if let Some((first, last)) = text.split_once('~') {
        let bound = |text: &str, default: usize| {
            if text.is_empty() {
                Some(default)
            } else {
                text.parse().ok()
            }
        };
        let (first, last) = bound(first, low)
            .zip(bound(last, high))
            .filter(|&(first, last)| low <= first && first <= last && last <= high)
            .with_context(|| format!("`{text}` is not a random range within {low}~{high}"))?;
        return item(&(first + seed % (last - first + 1)).to_string(), field, seed);
    }
    let (range, step) = text.split_once('/').unwrap_or((text, "1"));
    if range != text && range.parse::<usize>().is_ok() {
        bail!("cron needs a range before the step in `{text}`; write `{range}-{high}/{step}`");
    }
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    let last = if wraps_to_sunday(text) { "7" } else { last };
    match (field, weekday(first), weekday(last), step.parse::<usize>()) {
        (WEEKDAY_FIELD, Some(first @ 0..=7), Some(7), Ok(step @ 1..)) => {
            let days: Vec<_> = (first..=7)
                .step_by(step)
                .map(|day| (day % 7).to_string())
                .collect();
            Ok(days.join(","))
        }
        _ => Ok(text.to_owned()),
    }
}

/// Whether the days of the week have a range such as `sat-sun`. Debian's cron takes that for no day at all.
pub(super) fn has_range_to_sunday(fields: &[&str]) -> bool {
    fields
        .get(WEEKDAY_FIELD)
        .is_some_and(|field| field.split(',').any(wraps_to_sunday))
}

/// cronie reads Sunday as 7 at the end of a range without a step.
fn wraps_to_sunday(item: &str) -> bool {
    item.split_once('-')
        .is_some_and(|(first, last)| matches!((weekday(first), weekday(last)), (Some(1..), Some(0))))
}

fn weekday(text: &str) -> Option<usize> {
    let named = WEEKDAYS.iter().position(|name| name.eq_ignore_ascii_case(text));
    named.or_else(|| text.parse().ok())
}
