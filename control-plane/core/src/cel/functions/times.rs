//! Timestamps and durations.

use chrono::{DateTime, Datelike, FixedOffset, Timelike};

use super::malformed;
use crate::cel::budget::{Budget, Error, STEP};
use crate::cel::lexer::take_while;
use crate::cel::value::Value::{self, Duration, Int, Text, Timestamp};
use crate::cron::{self, TimeZones};

pub(super) const SIGNATURES: &[&str] = &[
    "duration string|duration -> duration",
    "timestamp string|int|timestamp -> timestamp",
    ".getFullYear|.getMonth|.getDate|.getDayOfMonth|.getDayOfWeek|.getDayOfYear timestamp -> int",
    ".getFullYear|.getMonth|.getDate|.getDayOfMonth|.getDayOfWeek|.getDayOfYear timestamp string -> int",
    ".getHours|.getMinutes|.getSeconds|.getMilliseconds timestamp|duration -> int",
    ".getHours|.getMinutes|.getSeconds|.getMilliseconds timestamp string -> int",
];

const SECOND: i64 = 1_000_000_000;
/// The rules of a time zone are parsed for each call.
const TIME_ZONE_COST: usize = 100 * STEP;
/// The units of `format: duration`: abbreviations, the beginning of the full word, and nanoseconds.
const UNITS: [(&[&str], &str, i64); 8] = [
    (&["ns"], "nano", 1),
    (&["us", "µs"], "micro", 1_000),
    (&["ms"], "milli", 1_000_000),
    (&["s"], "sec", SECOND),
    (&["m"], "min", 60 * SECOND),
    (&["h", "hr"], "hour", 3_600 * SECOND),
    (&["d"], "day", 86_400 * SECOND),
    (&["w", "wk"], "week", 604_800 * SECOND),
];

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    budget.read(arguments)?;
    Ok(match (name, arguments) {
        ("duration", [same @ Duration(_)]) | ("timestamp", [same @ Timestamp(_)]) => same.clone(),
        ("duration", [Text(text)]) => Duration(duration(text).ok_or_else(|| malformed(text, name))?),
        ("timestamp", [Text(text)]) => in_range(Some(
            DateTime::parse_from_rfc3339(text).map_err(|_| malformed(text, name))?,
        ))?,
        ("timestamp", [Int(seconds)]) => {
            in_range(DateTime::from_timestamp(*seconds, 0).map(|time| time.fixed_offset()))?
        }
        (".getHours", [Duration(span)]) => Int(span / (3_600 * SECOND)),
        (".getMinutes", [Duration(span)]) => Int(span / (60 * SECOND)),
        (".getSeconds", [Duration(span)]) => Int(span / SECOND),
        (".getMilliseconds", [Duration(span)]) => Int(span / 1_000_000),
        (_, [Timestamp(time)]) => part(name, time.to_utc().fixed_offset())?,
        (_, [Timestamp(time), Text(zone)]) => {
            budget.charge(TIME_ZONE_COST)?;
            part(
                name,
                in_zone(time, zone).ok_or_else(|| malformed(zone, "time zone"))?,
            )?
        }
        _ => return Err(Error::NoOverload),
    })
}

fn part(name: &str, time: DateTime<FixedOffset>) -> Result<Value, Error> {
    let part = match name {
        ".getFullYear" => time.year().unsigned_abs(),
        ".getMonth" => time.month0(),
        ".getDate" => time.day(),
        ".getDayOfMonth" => time.day0(),
        ".getDayOfWeek" => time.weekday().num_days_from_sunday(),
        ".getDayOfYear" => time.ordinal0(),
        ".getHours" => time.hour(),
        ".getMinutes" => time.minute(),
        ".getSeconds" => time.second(),
        ".getMilliseconds" => time.timestamp_subsec_millis(),
        _ => return Err(Error::NoOverload),
    };
    Ok(Int(part.into()))
}

/// `zone` is a name, or an offset such as `-01:30`.
fn in_zone(time: &DateTime<FixedOffset>, zone: &str) -> Option<DateTime<FixedOffset>> {
    if zone.contains(':') {
        let offset: FixedOffset = zone.parse().or_else(|_| format!("+{zone}").parse()).ok()?;
        return Some(time.with_timezone(&offset));
    }
    Some(TimeZones::default().find(Some(zone)).ok()?.local(time.to_utc()))
}

pub(super) fn in_range(time: Option<DateTime<FixedOffset>>) -> Result<Value, Error> {
    let time = time.filter(|time| (1..=9999).contains(&time.to_utc().year()));
    Ok(Timestamp(time.ok_or("timestamp overflow")?))
}

/// RFC 3339, without trailing zeros in the fraction.
pub(super) fn render(time: &DateTime<FixedOffset>) -> String {
    let local = time.format("%Y-%m-%dT%H:%M:%S%.9f").to_string();
    let offset = time.offset().to_string().replace("+00:00", "Z");
    format!("{}{offset}", local.trim_end_matches('0').trim_end_matches('.'))
}

/// Nanoseconds of a duration as Go writes it.
fn duration(text: &str) -> Option<i64> {
    let (sign, size) = text.strip_prefix('-').map_or((1, text), |size| (-1, size));
    Some(sign * cron::duration(size).ok()?.num_nanoseconds()?)
}

/// Nanoseconds of a field with `format: duration`, which may also be `2 days`.
pub(crate) fn duration_of_field(mut text: &str) -> Option<i64> {
    if let Some(nanoseconds) = duration(text) {
        return Some(nanoseconds);
    }
    let mut total = None;
    while !text.is_empty() {
        take_while(&mut text, |letter| !letter.is_ascii_digit());
        let count = take_while(&mut text, |letter| letter.is_ascii_digit());
        text = text.trim_start();
        let unit = take_while(&mut text, char::is_alphabetic).to_lowercase();
        if let Some((_, _, length)) = UNITS
            .iter()
            .find(|(short, word, _)| short.contains(&unit.as_str()) || unit.starts_with(word))
        {
            total = Some(
                length
                    .checked_mul(count.parse().ok()?)?
                    .checked_add(total.unwrap_or(0))?,
            );
        }
    }
    total
}

/// A field with `format: date` or `format: date-time`.
pub(crate) fn timestamp_of_field(text: &str) -> Option<DateTime<FixedOffset>> {
    ["", "Z", "T00:00:00Z"]
        .iter()
        .find_map(|end| DateTime::parse_from_rfc3339(&format!("{text}{end}")).ok())
}
