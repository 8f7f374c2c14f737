//! No pod, Job or deletion gets past its webhooks, and no pod is mutated twice, whichever leader dies during a review.

use bosun_core::kinds::pod;
use bosun_proto::{Kind, Object};

use crate::evidence::{Evidence, Notes};
use crate::workload::webhooks::{INJECTED, NAMESPACE};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    if let Some(uid) = notes.emptied.difference(&notes.approved).next() {
        return Err(format!(
            "the validating webhook has not allowed the deletion of {uid}"
        ));
    }
    let objects = notes.seen.iter().map(|seen| &seen.object);
    for object in objects.filter(|object| object.metadata().namespace == NAMESPACE) {
        if matches!(object.kind(), Kind::Pod | Kind::Job) && !notes.approved.contains(&object.metadata().uid)
        {
            return Err(format!("the validating webhook has not allowed {}", object.key()));
        }
        if let Object::Pod(found) = object {
            let variables = pod::spec(found).containers[0].env.iter();
            let count = variables.filter(|variable| variable.name == INJECTED).count();
            if count != 1 {
                return Err(format!("{} was mutated {count} times", object.key()));
            }
        }
    }
    Ok(())
}
