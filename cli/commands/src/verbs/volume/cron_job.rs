//! Finds the CronJob that backs up a claim, and reads the options back from it. So an option that a command leaves out stays as it is.

use anyhow::{Result, ensure};
use bosun_client::Client;
use bosun_core::kinds::cron_job;
use bosun_core::volumes::backups::{self, KEEP_VARIABLE};
use bosun_core::volumes::{BACKUP_OF, FREEZE_SECONDS};
use bosun_proto::Resource;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::{Container, PodSpec, ResourceRequirements};
use ring::digest::{SHA256, digest};
use std::sync::Arc;

/// The longest name of a CronJob. Source: Kubernetes.
const NAME_LENGTH_MAX: usize = 52;

/// A claim's CronJob, if it has one.
pub(super) struct StoredCronJob(pub(super) Option<Arc<CronJob>>);

/// The name of the CronJob for a claim. A long name is cut, and ends with a digest.
pub(super) fn name_for(claim: &str) -> String {
    let name = format!("{claim}-backup");
    if name.len() <= NAME_LENGTH_MAX {
        return name;
    }
    let end = format!("{}-backup", short_digest(claim.as_bytes()));
    claim
        .chars()
        .take(NAME_LENGTH_MAX - end.len())
        .chain(end.chars())
        .collect()
}

/// Eight hexadecimal digits that stand for these bytes in a name.
pub(super) fn short_digest(bytes: &[u8]) -> String {
    let sum = digest(&SHA256, bytes);
    let sum = sum.as_ref()[..4]
        .iter()
        .fold(0, |sum, byte| sum << 8 | u32::from(*byte));
    format!("{sum:08x}")
}

impl StoredCronJob {
    /// Ignores another CronJob with the same name, which must not prevent a restore.
    pub(super) async fn find(client: &Client, namespace: &str, claim: &str) -> Result<Self> {
        let stored = Self::read(client, namespace, claim).await?;
        Ok(if stored.is_for(claim) { stored } else { Self(None) })
    }

    /// Fails if another CronJob has the name, because the caller would overwrite that CronJob.
    pub(super) async fn find_to_replace(client: &Client, namespace: &str, claim: &str) -> Result<Self> {
        let stored = Self::read(client, namespace, claim).await?;
        ensure!(
            stored.0.is_none() || stored.is_for(claim),
            "cronjob/{} exists, but `bosun volume backup` has not written it; give it another name",
            name_for(claim)
        );
        Ok(stored)
    }

    async fn read(client: &Client, namespace: &str, claim: &str) -> Result<Self> {
        match client.get_as(namespace, &name_for(claim)).await {
            Err(error) if error.is_not_found() => Ok(Self(None)),
            found => Ok(Self(Some(found?))),
        }
    }

    fn is_for(&self, claim: &str) -> bool {
        let named = self
            .0
            .as_ref()
            .and_then(|stored| stored.metadata().annotations.get(BACKUP_OF));
        named.is_some_and(|named| named == claim) && self.keep().is_some()
    }

    pub(super) fn secret(&self) -> Option<&str> {
        backups::secret_of(self.0.as_ref()?)
    }

    pub(super) fn image(&self) -> Option<&str> {
        Some(&self.container()?.image)
    }

    pub(super) fn user(&self) -> Option<i64> {
        self.container()?.security_context.as_ref()?.run_as_user
    }

    pub(super) fn resources(&self) -> Option<&ResourceRequirements> {
        let resources = self.container()?.resources.as_ref();
        resources.filter(|resources| **resources != ResourceRequirements::default())
    }

    /// The options for `restic forget`.
    pub(super) fn keep(&self) -> Option<&str> {
        backups::variable(self.container()?, KEEP_VARIABLE)
    }

    pub(super) fn timeout_seconds(&self) -> Option<i64> {
        let template = cron_job::spec(self.0.as_ref()?).job_template.as_ref()?;
        template.spec.as_ref()?.active_deadline_seconds
    }

    pub(super) fn is_live(&self) -> bool {
        self.pod_spec().is_some_and(backups::reads_claim)
    }

    pub(super) fn freeze_seconds(&self) -> Option<u64> {
        let clone = backups::data_source(self.pod_spec()?)?.ephemeral.as_ref()?;
        let metadata = clone.volume_claim_template.as_ref()?.metadata.as_ref()?;
        metadata.annotations.get(FREEZE_SECONDS)?.parse().ok()
    }

    fn pod_spec(&self) -> Option<&PodSpec> {
        backups::pod_spec_of(self.0.as_ref()?)
    }

    fn container(&self) -> Option<&Container> {
        self.pod_spec()?.containers.first()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The commands find the CronJobs of earlier releases by their names.
    #[test]
    fn the_digest_is_the_beginning_of_sha_256() {
        assert_eq!(short_digest(b"abc"), "ba7816bf");
        let longest = "a".repeat(NAME_LENGTH_MAX - "-backup".len());
        assert_eq!(name_for(&longest), format!("{longest}-backup"));
    }

    #[test]
    fn long_claims_of_one_stateful_set_get_different_names() {
        let [first, second] = [0, 1].map(|index| name_for(&format!("{}-{index}", "a".repeat(60))));
        assert_ne!(first, second);
        assert_eq!(first.len(), NAME_LENGTH_MAX);
    }
}
