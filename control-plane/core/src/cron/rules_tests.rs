//! [`ScheduleRules::Cron`] against Debian's cron 3.0pl1-162, which ran these schedules under libfaketime in Europe/Berlin.

use chrono::{DateTime, TimeDelta, Utc};

use super::{Schedule, ScheduleRules, TimeZones};

/// 01:55 on the two Sundays when the clock changes, and for how many minutes cron ran.
const NIGHTS: [(&str, i64); 2] = [("2027-03-28T00:55:00Z", 45), ("2027-10-30T23:55:00Z", 135)];

/// After how many minutes of each night cron started the command.
const RECORDED: &[(&str, [&[i64]; 2])] = &[
    ("30 2 * * *", [&[5], &[35]]),
    // In spring, cron started two runs at once. A due time has only one Job.
    ("15,45 2 * * *", [&[5], &[20, 50]]),
    ("30 * * * *", [&[35], &[35, 95]]),
    ("*/30 2 * * *", [&[], &[5, 35, 65, 95]]),
    ("@hourly", [&[5], &[5, 65, 125]]),
    ("5 3 */2 * 0", [&[], &[130]]),
    ("5 3 */2 * 1", [&[], &[]]),
    ("5 3 1-31/2 * 0", [&[10], &[130]]),
    ("5 3 1,* * 1", [&[10], &[130]]),
    ("5 3 1 * */2", [&[], &[]]),
];

#[test]
fn the_rules_of_cron_take_a_list_of_all_hours_for_fixed_times() {
    let zone = TimeZones::default().find(Some("Europe/Berlin")).unwrap();
    let schedule = Schedule::parse_by("30 0-23 * * *", ScheduleRules::Cron).unwrap();
    let first: DateTime<Utc> = "2027-10-31T00:30:00Z".parse().unwrap();
    assert_eq!(
        schedule.next_after(first, &zone),
        Some(first + TimeDelta::hours(2))
    );
}

#[test]
fn schedules_fire_when_cron_ran_them() {
    let zone = TimeZones::default().find(Some("Europe/Berlin")).unwrap();
    for (text, recorded) in RECORDED {
        let schedule = Schedule::parse_by(text, ScheduleRules::Cron).unwrap();
        for ((start, length), runs) in NIGHTS.into_iter().zip(recorded) {
            let start: DateTime<Utc> = start.parse().unwrap();
            // A new leader may begin its search at any time.
            for from in (0..length).step_by(5) {
                let next = schedule
                    .next_after(start + TimeDelta::minutes(from), &zone)
                    .unwrap();
                let next = Some((next - start).num_minutes()).filter(|next| *next < length);
                assert_eq!(
                    next,
                    runs.iter().copied().find(|run| *run > from),
                    "{text}, {from} minutes after {start}"
                );
            }
        }
    }
}
