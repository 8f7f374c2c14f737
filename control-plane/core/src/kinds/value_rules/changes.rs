//! Updates that Kubernetes refuses.

use bosun_proto::Object;
use bosun_proto::core_v1::{Node, PersistentVolumeClaim};

use crate::field_error::FieldError;
use crate::kinds::persistent_volume::STORAGE;
use crate::kinds::{namespace, node, persistent_volume_claim as claim, pod};

pub(super) fn error(stored: &Object, object: &Object) -> Option<FieldError> {
    const FIXED: &str = "it may not be changed";
    let external_id = |of: &Node| node::spec(of).external_id.clone();
    let (field, problem) = match (stored, object) {
        (Object::PersistentVolumeClaim(old), Object::PersistentVolumeClaim(new))
            if is_resized_too_freely(old, new) =>
        {
            (
                "spec.resources",
                "only the request for storage may be changed, and only when the claim is bound",
            )
        }
        (Object::Pod(old), Object::Pod(new))
            if !["", pod::status(old).qos_class.as_str()].contains(&pod::status(new).qos_class.as_str()) =>
        {
            ("status.qosClass", FIXED)
        }
        (Object::Node(old), Object::Node(new)) if external_id(old) != external_id(new) => {
            ("spec.externalID", FIXED)
        }
        (Object::Namespace(old), Object::Namespace(new))
            if !["Active", namespace::status(old).phase.as_str()]
                .contains(&namespace::status(new).phase.as_str())
                && object.metadata().deletion_timestamp.is_none() =>
        {
            ("status.phase", "a namespace is Active until it is deleted")
        }
        _ => return None,
    };
    Some(FieldError::forbidden(field, problem))
}

fn is_resized_too_freely(old: &PersistentVolumeClaim, new: &PersistentVolumeClaim) -> bool {
    let fixed = |of: &PersistentVolumeClaim| {
        let mut resources = claim::spec(of).resources.clone().unwrap_or_default();
        if claim::is_bound(old) {
            resources.requests.remove(STORAGE);
        }
        resources
    };
    fixed(old) != fixed(new)
}
