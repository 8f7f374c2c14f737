//! Asks the servers for the node, the usage and the last backup of claims. That needs no right to read PersistentVolumes.

use crate::output::age;
use anyhow::Result;
use bosun_client::Client;
use bosun_core::volumes::ClaimFacts;
use bosun_core::volumes::bin::BinEntry;
use bosun_proto::Time;
use serde::Deserialize;

/// What the servers know of claims.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::verbs) struct Report {
    pub(in crate::verbs) items: Vec<ClaimFacts>,
    /// Servers of 0.6.0 have none.
    #[serde(default)]
    pub(super) bin: Vec<BinEntry>,
    /// The lines of the cluster's history, its own last.
    pub(super) lines: Vec<String>,
    pub(super) is_rehearsal: bool,
}

impl Report {
    pub(in crate::verbs) async fn of(client: &Client, namespace: &str) -> Result<Self> {
        let path = format!("/apis/bosun.dev/v1/namespaces/{namespace}/claims");
        Ok(serde_json::from_value(client.document(&path).await?)?)
    }

    pub(super) async fn of_cluster(client: &Client) -> Result<Self> {
        Ok(serde_json::from_value(
            client.document("/apis/bosun.dev/v1/claims").await?,
        )?)
    }

    /// `None` while the claim has no volume.
    pub(super) fn claim(&self, name: &str) -> Option<&ClaimFacts> {
        self.items.iter().find(|facts| facts.name == name)
    }
}

/// The facts of a claim. `None` while it has no volume.
pub(in crate::verbs) async fn of(
    client: &Client,
    namespace: &str,
    claim: &str,
) -> Result<Option<ClaimFacts>> {
    Ok(Report::of(client, namespace).await?.claim(claim).cloned())
}

/// The lines of the cluster's history, its own last.
pub(super) async fn lines_of_history(client: &Client, namespace: &str) -> Result<Vec<String>> {
    Ok(Report::of(client, namespace).await?.lines)
}

/// The only node that reaches the data of a claim, if that is known.
pub(super) async fn node_of(client: &Client, namespace: &str, claim: &str) -> Option<String> {
    of(client, namespace, claim).await.ok()??.node
}

/// The lines for `describe`.
pub(in crate::verbs) fn lines(facts: &ClaimFacts, now: Time) -> Vec<String> {
    let mut lines = vec![
        "Data:".to_owned(),
        format!(
            "  Node:         {}",
            facts.node.as_deref().unwrap_or("<not tied to one>")
        ),
        format!(
            "  Used:         {}",
            facts.used_bytes.map_or_else(|| "<not measured>".to_owned(), size)
        ),
        format!("  Last backup:  {}", last_backup(facts, now)),
    ];
    if facts.next_backup_is_live {
        lines.push("  Next backups: live, which corrupts a database".to_owned());
    }
    if let Some(newer) = &facts.newer_generation {
        lines.push(format!(
            "  Later data:   {} on node {}; see `bosun volume adopt --help`",
            newer.directory, newer.node
        ));
    }
    lines
}

/// The age of a claim's last backup, and its CronJob.
pub fn last_backup(facts: &ClaimFacts, now: Time) -> String {
    match (&facts.backup_cron_job, facts.last_backup_time) {
        (Some(name), Some(time)) => format!(
            "{} ago, by cronjob/{name}{}",
            age::short((now.seconds - time.seconds).max(0)),
            if facts.last_backup_is_live { ", live" } else { "" }
        ),
        (Some(name), None) => format!(
            "never; see `bosun describe cronjob {name} -n {}`",
            facts.namespace
        ),
        (None, _) => "never; see `bosun volume backup --help`".to_owned(),
    }
}

/// A number of bytes for people, such as `1.5 GiB`.
pub(super) fn size(bytes: u64) -> String {
    let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    let Some((unit, shift)) = units.into_iter().find(|(_, shift)| bytes >> shift > 0) else {
        return format!("{bytes} B");
    };
    let tenths = (u128::from(bytes) * 10) >> shift;
    format!("{}.{} {unit}", tenths / 10, tenths % 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_the_largest_unit_that_fits() {
        for (bytes, expected) in [
            (0, "0 B"),
            (1_023, "1023 B"),
            (1_024, "1.0 KiB"),
            (8_000_000, "7.6 MiB"),
            (3 << 29, "1.5 GiB"),
            (u64::MAX, "16777215.9 TiB"),
        ] {
            assert_eq!(size(bytes), expected);
        }
    }

    #[test]
    fn the_last_backup_has_an_age_or_a_hint() {
        let now = Time::default().plus_seconds(1_000);
        for (cron_job, age, is_live, expected) in [
            (Some("c"), Some(30), false, "30s ago, by cronjob/c"),
            (Some("c"), Some(-30), true, "0s ago, by cronjob/c, live"),
            (
                Some("c"),
                None,
                false,
                "never; see `bosun describe cronjob c -n shop`",
            ),
            (None, None, false, "never; see `bosun volume backup --help`"),
        ] {
            let facts = ClaimFacts {
                namespace: "shop".to_owned(),
                backup_cron_job: cron_job.map(str::to_owned),
                last_backup_time: age.map(|age: i64| now.plus_seconds(-age)),
                last_backup_is_live: is_live,
                ..ClaimFacts::default()
            };
            assert_eq!(last_backup(&facts, now), expected);
        }
    }
}
