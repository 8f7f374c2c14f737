//! Which deletions of controllers need a review, and which of them a decision may contain.

use bosun_proto::{Kind, Object};

use super::{Operation, Request, concerns};
use crate::kinds::pod;
use crate::state::{Snapshot, Write};

/// The stored object that a write removes or marks as being deleted.
pub fn deleted_by<'a>(snapshot: &'a Snapshot, write: &Write) -> Option<&'a Object> {
    let deletes = matches!(write, Write::Delete { .. })
        || matches!(write, Write::Replace { object, .. } if object.metadata().deletion_timestamp.is_some());
    if deletes { snapshot.get(&write.key()) } else { None }
}

/// The request by which a controller deletes an object, without user and document. `None` if the deletion needs no review.
pub fn deletion_request(snapshot: &Snapshot, stored: &Object) -> Option<Request> {
    let is_exempt = match stored {
        // A failover never waits for a webhook, and an eviction was reviewed already.
        Object::Pod(found) => pod::is_lost(found) || pod::evicted_at(found).is_some(),
        Object::CustomObject(custom) => snapshot.definition_serving(custom).is_none(),
        // A refusal causes an Event itself, and access has to end on time.
        _ => matches!(stored.kind(), Kind::Event | Kind::Credential | Kind::Invitation),
    };
    if is_exempt || stored.metadata().deletion_timestamp.is_some() {
        return None;
    }
    let key = stored.key();
    let in_version = |api_version: &str| {
        let request = Request::named(Operation::Delete, &key, api_version, stored.plural());
        concerns(snapshot, &request).then_some(request)
    };
    // The stored version needs no conversion. A rule with `matchPolicy: Exact` may name only the preferred version.
    in_version(stored.api_version())
        .or_else(|| in_version(&snapshot.definition_of(&key)?.preferred_version()?.api_version()))
}

/// False if the decision has to leave this object, because no review has allowed its deletion.
pub fn may_delete(snapshot: &Snapshot, stored: &Object) -> bool {
    snapshot
        .deletion_limit()
        .is_none_or(|limit| limit.allows(stored) || deletion_request(snapshot, stored).is_none())
}
