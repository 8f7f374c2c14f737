//! The rule for runs that take too long, on generated histories: how often it is wrong, and how late it is right.

use bosun_core::cron::TimeZones;
use bosun_core::kinds::cron_job::EXPECTED_DURATION_ANNOTATION;
use bosun_core::kinds::cron_job::longest_runs::LongestRuns;
use bosun_core::problems::too_long_since;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::{Resource, Time};

use crate::fixture::next_random;

const HOUR: i64 = 3_600;
const DAY: i64 = 24 * HOUR;
/// A Monday at midnight.
const BEGIN: Time = Time::from_seconds(1_767_571_200);

fn cron_job(schedule: &str) -> CronJob {
    let mut cron_job = CronJob::default();
    cron_job.spec.get_or_insert_default().schedule = schedule.into();
    cron_job
}

/// A factor with a log-normal distribution. One in twenty is below 0.55 or above 1.8.
fn noise(random: &mut u64) -> f64 {
    let uniform = |_| f64::from(u32::try_from(next_random(random) >> 32).unwrap()) / f64::from(u32::MAX);
    (0.3 * ((0..12).map(uniform).sum::<f64>() - 6.0)).exp()
}

/// Plays a CronJob with `Forbid` whose runs double within a year. Returns how many good runs were too long.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    reason = "seconds of a few years"
)]
fn false_alarms(schedule: &str, period: i64, usual: i64, on_sundays: i64, runs: usize) -> usize {
    let (time_zones, mut random) = (TimeZones::default(), (period + usual).cast_unsigned());
    let (mut cron_job, mut known) = (cron_job(schedule), LongestRuns::default());
    let (mut good, mut elapsed, mut alarms) = (Vec::<(Time, i64)>::new(), 0, 0);
    for _ in 0..runs {
        let start = BEGIN.plus_seconds(elapsed);
        let weekday = if elapsed / DAY % 7 == 6 { on_sundays } else { 1 };
        let growth = 1.0 + elapsed as f64 / (365 * DAY) as f64;
        let seconds = ((usual * weekday) as f64 * growth * noise(&mut random)) as i64;
        let end = start.plus_seconds(seconds);
        cron_job.status.get_or_insert_default().last_schedule_time = Some(start);
        alarms += usize::from(too_long_since(&cron_job, start, Some(&time_zones), end).is_some());

        // If this run hung instead.
        good.retain(|(ended, _)| start < ended.plus_seconds(35 * DAY));
        if let Some(longest) = good.iter().map(|(_, seconds)| *seconds).max() {
            let second_due_time = start.plus_seconds((longest / period + 2) * period);
            assert!(too_long_since(&cron_job, start, Some(&time_zones), second_due_time).is_some());
        }
        good.push((end, seconds));
        known.add(end, seconds, end);
        known.store(&mut cron_job);
        elapsed += (seconds / period + 1) * period;
    }
    assert!(
        cron_job
            .metadata()
            .annotations
            .values()
            .all(|text| text.len() < 1_200)
    );
    alarms
}

#[test]
fn at_most_one_good_run_in_a_thousand_is_too_long_and_no_hang_is_late() {
    const RUNS: usize = 3_000;
    for (schedule, period, usual, on_sundays) in [
        ("* * * * *", 60, 4, 1),
        ("*/5 * * * *", 300, 20, 10),
        ("0 * * * *", HOUR, 4, 10),
        ("0 * * * *", HOUR, 300, 10),
        ("0 * * * *", HOUR, 2_400, 1),
        ("0 0 * * *", DAY, 600, 1),
        ("0 0 * * *", DAY, 600, 10),
        ("0 0 * * 1", 7 * DAY, HOUR, 1),
    ] {
        let alarms = false_alarms(schedule, period, usual, on_sundays, RUNS);
        assert!(
            alarms <= RUNS / 1_000,
            "{alarms} with {schedule}, {usual} s, {on_sundays} times on Sundays"
        );
    }
}

#[test]
fn the_limit_of_a_run_follows_from_the_earlier_ones_or_the_annotation() {
    let time_zones = TimeZones::default();
    // The earlier runs are pairs of days before the start, and minutes.
    for (earlier, annotation, holds_back, minutes) in [
        (&[] as &[(i64, i64)], None, true, Some(180)),
        (&[], None, false, Some(1_205)),
        (&[(1, 10)], None, false, Some(205)),
        (&[(9, 10), (1, 1)], None, false, Some(45)),
        (&[(40, 100), (9, 10)], None, false, Some(45)),
        (&[(400, 10)], None, false, Some(45)),
        (&[(9, 70)], None, true, Some(180)),
        (&[(9, 10)], Some("8h"), true, Some(480)),
        (&[(9, 10)], Some("off"), true, None),
    ] {
        let (mut cron_job, mut known) = (cron_job("0 * * * *"), LongestRuns::default());
        for (days, minutes) in earlier {
            known.add(BEGIN.plus_seconds(-days * DAY), minutes * 60, BEGIN);
        }
        known.store(&mut cron_job);
        let annotation = annotation.map(|text| (EXPECTED_DURATION_ANNOTATION.to_owned(), text.to_owned()));
        cron_job.metadata_mut().annotations.extend(annotation);
        let at = |seconds| {
            too_long_since(
                &cron_job,
                BEGIN,
                holds_back.then_some(&time_zones),
                BEGIN.plus_seconds(seconds),
            )
        };
        let limit = (0..1_500).find(|minute| at(minute * 60).is_some());
        assert_eq!(limit, minutes, "{earlier:?} {holds_back}");
    }
}
