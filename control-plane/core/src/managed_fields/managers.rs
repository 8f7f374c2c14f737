//! `metadata.managedFields`, read and written.

use bosun_proto::Time;
use bosun_proto::meta_v1::{FieldsV1, ManagedFieldsEntry};
use bytes::Bytes;

use super::field_set::FieldSet;
use super::{FieldManager, string_data};

/// How many managers that update an object are told apart. Source: Kubernetes.
const UPDATERS_MAX: usize = 10;
/// The name for the oldest of too many managers together. Source: Kubernetes.
const ANCIENT: &str = "ancient-changes";

const FIELDS_TYPE: &str = "FieldsV1";

/// How a manager has set its fields. Applying comes first in lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    /// By server-side apply: fields that the manager no longer applies are removed.
    Apply,
    /// By any other write.
    Update,
}

/// The fields that one manager has set in one way.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Share {
    pub(super) operation: Operation,
    pub(super) manager: FieldManager,
    pub(super) api_version: String,
    /// When the manager last changed something.
    pub(super) time: Option<Time>,
    pub(super) fields: FieldSet,
}

impl Share {
    pub(super) fn is(&self, manager: &FieldManager, operation: Operation) -> bool {
        self.operation == operation && self.manager == *manager
    }

    /// As conflicts name it. Source: Kubernetes.
    pub(super) fn shown(&self) -> String {
        let FieldManager { name, subresource } = &self.manager;
        let at = match subresource.as_str() {
            "" => String::new(),
            part => format!(" with subresource {part:?}"),
        };
        match self.operation {
            Operation::Apply => format!("{name:?}{at}"),
            Operation::Update => format!("{name:?}{at} using {}", self.api_version),
        }
    }
}

/// Reads the entries. `None` when there are none, or one is unreadable.
pub(super) fn read(entries: &[ManagedFieldsEntry]) -> Option<Vec<Share>> {
    let shares: Option<Vec<_>> = entries.iter().map(read_entry).collect();
    shares.filter(|shares| !shares.is_empty())
}

fn read_entry(entry: &ManagedFieldsEntry) -> Option<Share> {
    let operation = match entry.operation.as_str() {
        "Apply" => Operation::Apply,
        "Update" => Operation::Update,
        _ => return None,
    };
    let fields = entry.fields_v1.as_ref()?;
    let mut fields = FieldSet::from_json(&serde_json::from_slice(&fields.raw).ok()?);
    // A custom kind may have a field `stringData` that stays one.
    if !entry.api_version.contains('/') {
        string_data::fields_as_data(&mut fields);
    }
    Some(Share {
        operation,
        manager: FieldManager {
            name: entry.manager.clone(),
            subresource: entry.subresource.clone(),
        },
        api_version: entry.api_version.clone(),
        time: entry.time,
        fields,
    })
}

/// Writes the entries, in Kubernetes' order. Empty ones are left out.
pub(super) fn write(mut shares: Vec<Share>) -> Vec<ManagedFieldsEntry> {
    shares.retain(|share| !share.fields.is_empty());
    shares.sort_by(|one, two| {
        let key = |share: &Share| (share.operation, share.time, share.manager.clone());
        key(one).cmp(&key(two))
    });
    merge_ancient(&mut shares);
    shares.into_iter().map(write_entry).collect()
}

/// Merges the oldest updating managers into one when there are too many. They are at the end of the list, the oldest
/// first.
fn merge_ancient(shares: &mut Vec<Share>) {
    let first = shares.partition_point(|share| share.operation == Operation::Apply);
    let surplus = (shares.len() - first).saturating_sub(UPDATERS_MAX);
    if surplus == 0 {
        return;
    }
    let younger = shares.split_off(first + surplus + 1);
    let mut ancient = Share {
        manager: FieldManager::new(ANCIENT),
        ..shares[first + surplus].clone()
    };
    shares
        .drain(first..)
        .for_each(|share| ancient.fields.add(&share.fields));
    shares.push(ancient);
    shares.extend(younger);
}

fn write_entry(share: Share) -> ManagedFieldsEntry {
    ManagedFieldsEntry {
        manager: share.manager.name,
        operation: match share.operation {
            Operation::Apply => "Apply",
            Operation::Update => "Update",
        }
        .into(),
        api_version: share.api_version,
        time: share.time,
        fields_type: FIELDS_TYPE.into(),
        fields_v1: Some(FieldsV1 {
            raw: Bytes::from(share.fields.to_json().to_string()),
        }),
        subresource: share.manager.subresource,
    }
}
