//! Changes an object as it is stored at the moment. If somebody else changes it meanwhile, the change is made again.

use anyhow::{Result, bail};
use bosun_client::{Client, PatchKind, Written};
use bosun_proto::{Backoff, Key, Object};
use serde_json::Value;
use std::time::Duration;

/// For how long a change is made again. A controller changes its object without a pause while it starts the runs of a backfill.
const RETRY_TIMEOUT: Duration = Duration::from_mins(1);
/// The pauses between the attempts.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(200));

/// Changes an object by the merge patch that `patch_for` makes for its present state. `None` if there is nothing to change.
pub(super) async fn change(
    client: &Client,
    key: &Key,
    dry_run: bool,
    patch_for: impl Fn(&Object) -> Result<Option<Value>>,
) -> Result<Option<Written>> {
    let mut waited = Duration::ZERO;
    let mut pauses = PAUSES;
    while waited < RETRY_TIMEOUT {
        let current = client.get(key).await?;
        let Some(mut patch) = patch_for(&current)? else {
            return Ok(None);
        };
        let version = current.metadata().resource_version.clone();
        patch["metadata"]["resourceVersion"] = Value::String(version);
        match client.patch(key, PatchKind::Merge, &patch, dry_run).await {
            Ok(written) => return Ok(Some(written)),
            Err(error) if error.is_conflict() => {}
            Err(error) => return Err(error.into()),
        }
        let pause = pauses.next();
        tokio::time::sleep(pause).await;
        waited += pause;
    }
    bail!("{key} changes all the time; try again later")
}
