//! Finds the CronJob that backs up a claim, and reads the options back from it. So an option that a command leaves out stays as it is.

use anyhow::{Result, ensure};
use bosun_client::Client;
use bosun_core::volumes::{BACKUP_OF, FREEZE_SECONDS};
use bosun_proto::{Key, Kind};
use ring::digest::{SHA256, digest};
use serde_json::Value;

/// The longest name of a CronJob. Source: Kubernetes.
const NAME_LENGTH_MAX: usize = 52;

/// The JSON of a claim's CronJob, or null if it has none.
pub(super) struct StoredCronJob(Value);

/// The name of the CronJob for a claim. A long name is cut, and ends with a digest.
pub(super) fn name_for(claim: &str) -> String {
    let name = format!("{claim}-backup");
    if name.len() <= NAME_LENGTH_MAX {
        return name;
    }
    let sum = digest(&SHA256, claim.as_bytes());
    let sum = sum.as_ref()[..4]
        .iter()
        .fold(0, |sum, byte| sum << 8 | u32::from(*byte));
    let end = format!("{sum:08x}-backup");
    claim
        .chars()
        .take(NAME_LENGTH_MAX - end.len())
        .chain(end.chars())
        .collect()
}

impl StoredCronJob {
    /// Ignores another CronJob with the same name, which must not prevent a restore.
    pub(super) async fn find(client: &Client, namespace: &str, claim: &str) -> Result<Self> {
        let stored = Self::read(client, namespace, claim).await?;
        Ok(if stored.is_for(claim) {
            stored
        } else {
            Self(Value::Null)
        })
    }

    /// Fails if another CronJob has the name, because the caller would overwrite that CronJob.
    pub(super) async fn find_to_replace(client: &Client, namespace: &str, claim: &str) -> Result<Self> {
        let stored = Self::read(client, namespace, claim).await?;
        ensure!(
            !stored.exists() || stored.is_for(claim),
            "cronjob/{} exists, but `bosun volume backup` has not written it; give it another name",
            name_for(claim)
        );
        Ok(stored)
    }

    async fn read(client: &Client, namespace: &str, claim: &str) -> Result<Self> {
        let name = name_for(claim);
        match client.get(&Key::new(Kind::CronJob, namespace, &name)).await {
            Err(error) if error.is_not_found() => Ok(Self(Value::Null)),
            found => Ok(Self(found?.to_json())),
        }
    }

    fn is_for(&self, claim: &str) -> bool {
        self.0["metadata"]["annotations"][BACKUP_OF] == claim && self.keep().is_some()
    }

    pub(super) fn exists(&self) -> bool {
        !self.0.is_null()
    }

    pub(super) fn secret(&self) -> Option<&str> {
        self.container()["envFrom"][0]["secretRef"]["name"].as_str()
    }

    pub(super) fn image(&self) -> Option<&str> {
        self.container()["image"].as_str()
    }

    pub(super) fn user(&self) -> Option<i64> {
        self.container()["securityContext"]["runAsUser"].as_i64()
    }

    pub(super) fn resources(&self) -> Option<&Value> {
        let resources = &self.container()["resources"];
        (!resources.as_object()?.is_empty()).then_some(resources)
    }

    /// The options for `restic forget`.
    pub(super) fn keep(&self) -> Option<&str> {
        let mut variables = self.container()["env"].as_array()?.iter();
        variables.find(|variable| variable["name"] == "BOSUN_KEEP")?["value"].as_str()
    }

    pub(super) fn timeout_seconds(&self) -> Option<u64> {
        self.job_spec()["activeDeadlineSeconds"].as_u64()
    }

    pub(super) fn is_live(&self) -> bool {
        self.data()["persistentVolumeClaim"].is_object()
    }

    pub(super) fn freeze_seconds(&self) -> Option<u64> {
        let annotations = &self.data()["ephemeral"]["volumeClaimTemplate"]["metadata"]["annotations"];
        annotations[FREEZE_SECONDS].as_str()?.parse().ok()
    }

    fn job_spec(&self) -> &Value {
        &self.0["spec"]["jobTemplate"]["spec"]
    }

    fn container(&self) -> &Value {
        &self.job_spec()["template"]["spec"]["containers"][0]
    }

    fn data(&self) -> &Value {
        &self.job_spec()["template"]["spec"]["volumes"][0]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_claims_of_one_stateful_set_get_different_names() {
        let [first, second] = [0, 1].map(|index| name_for(&format!("{}-{index}", "a".repeat(60))));
        assert_ne!(first, second);
        assert_eq!(first.len(), NAME_LENGTH_MAX);
    }
}
