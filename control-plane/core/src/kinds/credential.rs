//! Credentials: the name is the hash of a public key, and the owner reference says whose key it is.

use bosun_proto::access_v1::Credential;
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Resource};

use super::{Column, Rules, age, or_none};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The kinds whose objects have keys.
const OWNERS: [Kind; 2] = [Kind::User, Kind::Node];

impl Rules for Credential {
    fn name_problem(name: &str) -> Option<String> {
        names::sha256(name)
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            if owner(self).is_none() {
                let message = "say whose key it is: exactly one owner, which is a User or a Node";
                check.required("metadata.ownerReferences", message);
            }
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            let (before, after) = (owner(old), owner(self));
            let way_out = "delete the Credential, and invite its new owner";
            check.unchanged("metadata.ownerReferences", &before, &after, way_out);
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Owner"),
        Column::new("Machine"),
        Column::new("Invitation"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let owner = owner(self).map(|owner| format!("{}/{}", owner.kind.to_lowercase(), owner.name));
        vec![
            or_none(&owner.unwrap_or_default()),
            or_none(&self.machine),
            or_none(&self.invitation),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// Whose key it is. `None` if it does not have exactly one owner of the right kind; then nobody may use it.
pub fn owner(credential: &Credential) -> Option<&OwnerReference> {
    let [owner] = &credential.metadata().owner_references[..] else {
        return None;
    };
    let kind = Kind::from_api(&owner.api_version, &owner.kind)?;
    OWNERS.contains(&kind).then_some(owner)
}
