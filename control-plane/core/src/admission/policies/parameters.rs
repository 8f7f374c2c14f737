//! Finds the objects that a binding gives its policy as `params`.

use bosun_proto::admissionregistration_v1::{ParamKind, ParamRef};
use bosun_proto::selector::LabelSelector;
use bosun_proto::{Kind, Object};

use crate::state::Snapshot;

/// The most objects that a `paramRef` may select. Each is converted for each request.
const PARAMETERS_MAX: usize = 256;

/// The policy is evaluated once for each element. `namespace` is that of the request.
pub(super) fn parameters<'a>(
    snapshot: &'a Snapshot,
    kind: Option<&ParamKind>,
    reference: Option<&ParamRef>,
    namespace: &str,
) -> Result<Vec<Option<&'a Object>>, String> {
    let Some(ParamKind { api_version, kind }) = kind else {
        return Ok(vec![None]);
    };
    let unknown =
        || format!("the cluster has no kind {kind} in {api_version}: correct paramKind, or define the kind");
    let is_namespaced = snapshot.has_namespaces(api_version, kind).ok_or_else(unknown)?;
    let Some(reference) = reference else {
        return Ok(vec![None]);
    };
    let namespace = match (is_namespaced, reference.namespace.as_str()) {
        (true, "") if namespace.is_empty() => {
            return Err("the request has no namespace: set paramRef.namespace".to_owned());
        }
        (true, "") => Some(namespace),
        (true, given) => Some(given),
        (false, "") => None,
        (false, _) => return Err(format!("a {kind} has no namespace: remove paramRef.namespace")),
    };
    let key = snapshot
        .key_of(api_version, kind, namespace.unwrap_or_default(), &reference.name)
        .ok_or_else(unknown)?;
    let mut found: Vec<&Object> = match (&reference.selector, key.kind) {
        (None, _) => snapshot.get(&key).into_iter().collect(),
        (Some(_), Kind::CustomObject) => snapshot.custom_objects(key.group(), kind, namespace).collect(),
        (Some(_), built_in) => snapshot.list(built_in, namespace).collect(),
    };
    if let Some(selector) = &reference.selector {
        let selector = LabelSelector::try_from(selector).map_err(|error| error.to_string())?;
        found.retain(|object| selector.matches(&object.metadata().labels));
    }
    if found.len() > PARAMETERS_MAX {
        return Err(format!(
            "paramRef selects more than {PARAMETERS_MAX} objects: narrow its selector"
        ));
    }
    if found.is_empty() && reference.parameter_not_found_action.as_deref() == Some("Deny") {
        return Err("no params found for policy binding with `Deny` parameterNotFoundAction".to_owned());
    }
    let conversion = snapshot
        .definition_of(&key)
        .and_then(|definition| definition.spec().conversion.as_ref());
    if conversion.is_some_and(|conversion| conversion.strategy == "Webhook")
        && let Some(other) = found.iter().find(|object| object.api_version() != api_version)
    {
        return Err(format!(
            "{} is stored as {}, and parameters are not converted: use that version in paramKind",
            other.key(),
            other.api_version()
        ));
    }
    Ok(found.into_iter().map(Some).collect())
}
