//! Asks the servers for the node, the usage and the last backup of claims. That needs no right to read PersistentVolumes.

use crate::output::age;
use anyhow::Result;
use bosun_client::Client;
use bosun_core::volumes::ClaimFacts;
use bosun_proto::Time;

/// The facts of a claim. `None` while it has no volume. Servers of 0.4.0 answer with NotFound.
pub(in crate::verbs) async fn of(
    client: &Client,
    namespace: &str,
    claim: &str,
) -> Result<Option<ClaimFacts>> {
    let mut report = client
        .document(&format!("/apis/bosun.dev/v1/namespaces/{namespace}/claims"))
        .await?;
    let claims: Vec<ClaimFacts> = serde_json::from_value(report["items"].take())?;
    Ok(claims.into_iter().find(|facts| facts.name == claim))
}

/// The only node that reaches the data of a claim, if that is known.
pub(super) async fn node_of(client: &Client, namespace: &str, claim: &str) -> Option<String> {
    of(client, namespace, claim).await.ok()??.node
}

/// The lines for `describe`.
pub(in crate::verbs) fn lines(facts: &ClaimFacts, now: Time) -> [String; 4] {
    [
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
    ]
}

/// The age of a claim's last backup, and its CronJob.
pub fn last_backup(facts: &ClaimFacts, now: Time) -> String {
    match (&facts.backup_cron_job, facts.last_backup_time) {
        (Some(name), Some(time)) => format!(
            "{} ago, by cronjob/{name}",
            age::short((now.seconds - time.seconds).max(0))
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
