//! Creates new objects from manifests that `get -o yaml` has printed, here or in another namespace.

use crate::manifest::ManifestObject;
use anyhow::Result;
use bosun_client::Client;
use bosun_proto::custom::{is_custom_group, split_api_version};
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::{Key, Kind};

/// The manifest without the identity of the object it was made from, and without owners that are gone: the server would delete the
/// new object for want of them. Also gives what is worth telling about that.
pub(super) async fn as_new(
    client: &Client,
    manifest: &ManifestObject,
) -> Result<(ManifestObject, Vec<String>)> {
    let mut new = manifest.without_identity();
    let mut warnings = Vec::new();
    for owner in &manifest.object.metadata().owner_references {
        if is_gone(client, &manifest.object.metadata().namespace, owner).await? {
            new.remove_owner(&owner.uid);
            warnings.push(format!(
                "its owner, {} {}, does not exist here: it is created without that owner",
                owner.kind, owner.name
            ));
        }
    }
    Ok((new, warnings))
}

/// Whether there is no such owner. Of kinds that the cluster lacks nobody can tell.
async fn is_gone(client: &Client, namespace: &str, owner: &OwnerReference) -> Result<bool> {
    let (group, _) = split_api_version(&owner.api_version);
    let key = match Kind::from_api(&owner.api_version, &owner.kind) {
        Some(kind) => Key::new(kind, namespace, &owner.name),
        None if is_custom_group(group) => Key::custom(group, &owner.kind, namespace, &owner.name),
        None => return Ok(false),
    };
    match client.get(&key).await {
        Ok(found) => Ok(found.metadata().uid != owner.uid),
        Err(error) if error.is_not_found() => Ok(true),
        Err(error) if error.is_unknown_kind() => Ok(false),
        Err(error) => Err(error.into()),
    }
}
