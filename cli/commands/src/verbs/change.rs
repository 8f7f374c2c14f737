//! Changes an object as it is stored at the moment. If somebody else changes it meanwhile, the change is made again.

use anyhow::{Result, bail};
use bosun_client::{Client, PatchKind, Written};
use bosun_proto::{Key, Object};
use serde_json::Value;

/// How often a change is made again.
const ATTEMPTS_MAX: usize = 8;

/// Changes an object by the merge patch that `patch_for` makes for its present state. `None` if there is nothing to change.
pub(super) async fn change(
    client: &Client,
    key: &Key,
    dry_run: bool,
    patch_for: impl Fn(&Object) -> Result<Option<Value>>,
) -> Result<Option<Written>> {
    for _ in 0..ATTEMPTS_MAX {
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
    }
    bail!("{key} changes all the time; gave up after {ATTEMPTS_MAX} attempts")
}
