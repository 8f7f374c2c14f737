//! A policy can put its parameters into a message, so its author must be allowed to read them. Source: Kubernetes.

use bosun_proto::admissionregistration_v1::{ParamKind, ParamRef, ValidatingAdmissionPolicy};
use bosun_proto::custom::split_api_version;
use bosun_proto::{Kind, Object};

use super::{AccessRequest, AccessTarget, AccessedObject, Subject, Verdict, decide};
use crate::field_error::FieldError;
use crate::refusal::Refusal;
use crate::state::Snapshot;

/// Checks the write of a ValidatingAdmissionPolicy or its binding, if it changes which objects are the parameters.
pub(super) fn check_parameters(
    snapshot: &Snapshot,
    subject: &Subject,
    old: Option<&Object>,
    new: &Object,
) -> Result<(), Refusal> {
    let before = old.and_then(|old| parameters(snapshot, old));
    let Some((_, kind, reference)) = parameters(snapshot, new).filter(|now| Some(*now) != before) else {
        return Ok(());
    };
    // A policy or kind that does not exist yet may turn out to be anything.
    let group = kind.map_or("*", |kind| split_api_version(&kind.api_version).0);
    let resource = kind.and_then(
        |ParamKind { api_version, kind }| match Kind::from_api(api_version, kind) {
            Some(built_in) => Some(built_in.info().plural),
            None => Some(snapshot.definition_of_kind(group, kind)?.names().plural.as_str()),
        },
    );
    let request = AccessRequest {
        verb: if reference.is_some_and(|reference| reference.name.is_empty()) {
            "list"
        } else {
            "get"
        },
        target: AccessTarget::Object(AccessedObject {
            group,
            resource: resource.unwrap_or("*"),
            subresource: "",
            namespace: reference.map_or("", |reference| &reference.namespace),
            name: reference.map_or("", |reference| &reference.name),
        }),
    };
    if decide(snapshot, subject, &request) != Verdict::Denied {
        return Ok(());
    }
    let field = reference.map_or("spec.paramKind", |_| "spec.paramRef");
    let message = format!(
        "user {:?} may not read these parameters: ask somebody who may {request}",
        subject.name
    );
    Err(Refusal::Invalid(
        new.key(),
        vec![FieldError::forbidden(field, message)],
    ))
}

/// The name of the policy, the kind of its parameters, and for a binding which of them. `None` if the object names no parameters.
fn parameters<'a>(
    snapshot: &'a Snapshot,
    object: &'a Object,
) -> Option<(&'a str, Option<&'a ParamKind>, Option<&'a ParamRef>)> {
    match object {
        Object::ValidatingAdmissionPolicy(policy) => {
            let kind = policy.spec.as_ref()?.param_kind.as_ref()?;
            Some((object.metadata().name.as_str(), Some(kind), None))
        }
        Object::ValidatingAdmissionPolicyBinding(binding) => {
            let spec = binding.spec.as_ref()?;
            let policy = snapshot.find::<ValidatingAdmissionPolicy>("", &spec.policy_name);
            let kind = policy.and_then(|policy| policy.spec.as_ref()?.param_kind.as_ref());
            Some((spec.policy_name.as_str(), kind, Some(spec.param_ref.as_ref()?)))
        }
        _ => None,
    }
}
