//! The daily backups of the cluster: their settings, when a server makes one, and which ones it keeps. Each server makes its own.

use std::collections::{BTreeMap, BTreeSet};

use bosun_proto::core_v1::Namespace;
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Resource, Time};
use chrono::{DateTime, NaiveDate, Timelike, Utc};
use serde::{Deserialize, Serialize};

pub use crate::kinds::namespace::{BACKUP_DESTINATION_ANNOTATION, BACKUP_KEY_ANNOTATION};
use crate::state::Snapshot;

/// The annotation of the settings' namespace with the time of the last good backup.
pub const LAST_ANNOTATION: &str = "bosun.dev/last-backup";
/// With a server's id after it, the annotation of the settings' namespace that says why that server's latest attempt has failed. It is
/// empty after a success. A server without this annotation makes a backup at once.
pub const RESULT_PREFIX: &str = "bosun.dev/backup-on-server-";
/// The Secret in the settings' namespace with the [`STORE_VARIABLES`] for the destination.
pub const STORE_SECRET: &str = "bosun-backups";
/// Other variables of AWS name files, which a server would send to an address that the Secret chooses.
pub const STORE_VARIABLES: [&str; 9] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_ENDPOINT",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
    "AWS_ALLOW_HTTP",
];

/// Backups begin at this hour in UTC, because many CronJobs are due at midnight.
const HOUR: u32 = 2;
/// Two backups may be 26 hours apart, if the first is made at midnight. The rest is time for retries.
const OVERDUE_SECONDS: i64 = 30 * 3_600;
/// The backups of this many days stay.
const DAYS_KEPT: usize = 7;
const EXTENSION: &str = ".backup";

/// The settings and the latest result, while daily backups are on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DailyBackups {
    /// Tells the key from others, and reveals nothing about it.
    pub key_id: String,
    /// The URL of the bucket or directory that gets a copy.
    pub destination: Option<String>,
    /// When a server has last finished a backup with these settings, including its upload.
    pub last_time: Option<Time>,
    /// Why the latest attempt of a server has failed.
    pub failure: Option<String>,
}

impl DailyBackups {
    /// `None` if daily backups are off.
    pub fn of(snapshot: &Snapshot) -> Option<Self> {
        Self::in_namespace(snapshot.find::<Namespace>("", SETTINGS_NAMESPACE)?)
    }

    /// `None` if daily backups are off, and for other namespaces than that of the settings.
    pub fn in_namespace(namespace: &Namespace) -> Option<Self> {
        let metadata = namespace.metadata();
        if metadata.name != SETTINGS_NAMESPACE {
            return None;
        }
        let value = |name| metadata.annotations.get(name).filter(|value| !value.is_empty());
        Some(Self {
            key_id: value(BACKUP_KEY_ANNOTATION)?.clone(),
            destination: value(BACKUP_DESTINATION_ANNOTATION).cloned(),
            last_time: value(LAST_ANNOTATION).and_then(|time| time.parse().ok()),
            failure: results(namespace).into_values().find(|why| !why.is_empty()),
        })
    }

    /// Whether the last good backup is too old, or missing. A wrong clock may have put it into the future.
    pub fn is_overdue(&self, now: Time) -> bool {
        self.last_time
            .is_none_or(|last| (now.seconds - last.seconds).abs() >= OVERDUE_SECONDS)
    }

    /// Whether a server with these files makes a backup now. `line` is the cluster's line of history.
    pub fn is_due(&self, files: &[String], line: &str, now: Time) -> bool {
        let time = DateTime::<Utc>::from(now);
        let days: BTreeSet<NaiveDate> = files.iter().filter_map(|file| day_of(file, line)).collect();
        self.is_overdue(now) || days.is_empty() || (time.hour() >= HOUR && !days.contains(&time.date_naive()))
    }
}

/// The values of the annotations with [`RESULT_PREFIX`], by the id of the server.
pub fn results(namespace: &Namespace) -> BTreeMap<u64, String> {
    let annotations = namespace.metadata().annotations.iter();
    annotations
        .filter_map(|(name, why)| Some((name.strip_prefix(RESULT_PREFIX)?.parse().ok()?, why.clone())))
        .collect()
}

/// The name of a server's backup of today. Clusters can share a directory, because the name has the line of history.
pub fn file_name(line: &str, server: &str, now: Time) -> String {
    let day = DateTime::<Utc>::from(now).date_naive();
    format!("{day}_{line}_{server}{EXTENSION}")
}

/// The files that are no longer kept. These are only backups of this line, because another cluster may need the others.
pub fn expired<'a>(files: &'a [String], line: &str, now: Time) -> Vec<&'a String> {
    let today = DateTime::<Utc>::from(now).date_naive();
    let days = files.iter().filter_map(|file| day_of(file, line));
    // The backups of a wrong clock must not displace the others.
    let days: BTreeSet<NaiveDate> = days.filter(|day| *day <= today).collect();
    let oldest_kept = days.into_iter().nth_back(DAYS_KEPT - 1);
    let is_expired = |file: &&String| day_of(file, line).is_some_and(|day| Some(day) < oldest_kept);
    files.iter().filter(is_expired).collect()
}

/// `None` for a file that is no backup of this line.
fn day_of(file: &str, line: &str) -> Option<NaiveDate> {
    let (day, rest) = file.strip_suffix(EXTENSION)?.split_once('_')?;
    day.parse().ok().filter(|_| rest.split('_').next() == Some(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(day: u32, hour: u32) -> Time {
        format!("2030-01-{day:02}T{hour:02}:00:00Z").parse().unwrap()
    }

    fn files(line: &str, days: &[u32]) -> Vec<String> {
        days.iter()
            .map(|day| file_name(line, "a_1", time(*day, 2)))
            .collect()
    }

    #[test]
    fn each_server_makes_one_backup_a_day_and_makes_up_for_a_missing_one() {
        for (last, days, now, expected) in [
            (Some(time(1, 2)), &[1][..], time(1, 23), false),
            (Some(time(1, 0)), &[1], time(2, 1), false),
            (Some(time(1, 2)), &[1], time(2, 2), true),
            // Another server was faster.
            (Some(time(2, 2)), &[1], time(2, 2), true),
            (Some(time(2, 0)), &[], time(2, 0), true),
            // The upload has failed, or the settings are new.
            (Some(time(1, 2)), &[1, 2], time(2, 7), false),
            (Some(time(1, 2)), &[1, 2], time(2, 8), true),
            (None, &[2], time(2, 3), true),
            (Some(time(20, 2)), &[2], time(2, 3), true),
        ] {
            let backups = DailyBackups {
                key_id: "1".into(),
                destination: None,
                last_time: last,
                failure: None,
            };
            let all = [files("ours", days), files("theirs", &[1, 2])].concat();
            assert_eq!(
                backups.is_due(&all, "ours", now),
                expected,
                "{last:?} {days:?} {now}"
            );
        }
    }

    #[test]
    fn seven_days_of_the_own_line_stay() {
        let others = [files("theirs", &[1, 2]), vec!["2030-01-01_ours_a.txt".into()]].concat();
        for (days, expected) in [
            (&[1, 2, 3][..], &[][..]),
            (&[1, 2, 3, 4, 5, 6, 20], &[]),
            (&[1, 1, 2, 3, 4, 5, 6, 7, 20, 20], &[1, 1]),
            (&[1, 2, 20, 21, 22, 23, 24, 25, 26, 27], &[]),
        ] {
            let all = [files("ours", days), others.clone()].concat();
            let found: Vec<String> = expired(&all, "ours", time(20, 2)).into_iter().cloned().collect();
            assert_eq!(found, files("ours", expected), "{days:?}");
        }
    }
}
