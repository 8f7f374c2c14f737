//! Evaluates the expressions of one policy or webhook for a request.

use std::sync::Arc;

use bosun_proto::admissionregistration_v1::{
    MatchCondition, ParamRef, ValidatingAdmissionPolicySpec, Validation,
};
use bosun_proto::{Key, Kind, Object};

use super::parameters::parameters;
use crate::access::rbac::{self, AccessRequest, AccessTarget, AccessedObject, Subject, Verdict};
use crate::admission::review::Request;
use crate::admission::review::documents::shown;
use crate::cel::{AccessCheck, Error, Scope, Type, Value, parse};
use crate::state::Snapshot;

/// The most failures, and the most values of annotations, that one binding reports.
const FINDINGS_MAX: usize = 32;
/// Longer values are cut. Source: Kubernetes.
const ANNOTATION_LENGTH_MAX: usize = 10 * 1024;

/// What a policy says about a request, with all parameters of one binding.
#[derive(Default)]
pub(super) struct Judgement {
    /// The binding's `validationActions` say what follows from these.
    pub(super) failures: Vec<Failure>,
    /// Denies the request whatever the actions are, as in Kubernetes.
    pub(super) misconfiguration: Option<Failure>,
    pub(super) annotations: Vec<(String, String)>,
}

pub(super) struct Failure {
    /// Of the validation.
    pub(super) index: usize,
    pub(super) message: String,
    pub(super) reason: Option<String>,
}

impl Failure {
    fn new(index: usize, message: String) -> Self {
        Self {
            index,
            message,
            reason: None,
        }
    }
}

/// Whether all conditions of a webhook hold. A false condition wins over the errors of the others.
pub fn conditions_match(
    snapshot: &Snapshot,
    conditions: &[MatchCondition],
    request: &Request,
) -> Result<bool, String> {
    if conditions.is_empty() {
        return Ok(true);
    }
    let authorize = |check: &AccessCheck| authorize(snapshot, &request.user, check);
    let mut scope = scope(snapshot, request);
    scope.authorize = Some(&authorize);
    all_hold(&mut scope, conditions)
}

pub(super) fn judge(
    snapshot: &Snapshot,
    policy: &ValidatingAdmissionPolicySpec,
    reference: Option<&ParamRef>,
    request: &Request,
) -> Judgement {
    let authorize = |check: &AccessCheck| authorize(snapshot, &request.user, check);
    let mut scope = scope(snapshot, request);
    scope.authorize = Some(&authorize);
    let mut judgement = Judgement::default();
    let errors_count = policy.failure_policy.as_deref() != Some("Ignore");
    let all = parameters(
        snapshot,
        policy.param_kind.as_ref(),
        reference,
        &request.namespace,
    )
    .unwrap_or_else(|why| {
        judgement.misconfiguration = Some(Failure::new(0, format!("failed to configure binding: {why}")));
        Vec::new()
    });
    for parameter in all {
        scope.set("params", document(parameter));
        match all_hold(&mut scope, &policy.match_conditions) {
            Ok(true) => {
                set_variables(&mut scope, policy);
                for (index, validation) in policy.validations.iter().enumerate() {
                    let failure = failure(&mut scope, index, validation)
                        .unwrap_or_else(|why| errors_count.then(|| Failure::new(index, why)));
                    judgement.failures.extend(failure);
                }
                annotate(&mut scope, policy, &mut judgement);
            }
            Err(why) if errors_count => judgement.failures.push(Failure::new(0, why)),
            Ok(false) | Err(_) => {}
        }
        judgement.failures.truncate(FINDINGS_MAX);
        judgement.annotations.truncate(FINDINGS_MAX);
    }
    judgement.misconfiguration.take_if(|_| !errors_count);
    judgement
}

fn scope<'a>(snapshot: &Snapshot, request: &Request) -> Scope<'a> {
    let mut scope = Scope::default();
    scope.set("object", Value::from_json(&shown(&request.object), &Type::Dyn));
    scope.set(
        "oldObject",
        Value::from_json(&shown(&request.old_object), &Type::Dyn),
    );
    scope.set("request", Value::from_json(&request.attributes(), &Type::Dyn));
    let namespace = snapshot.get(&Key::new(Kind::Namespace, "", &request.namespace));
    scope.set(
        "namespaceObject",
        document(namespace.filter(|_| request.is_namespaced())),
    );
    let requested = AccessCheck {
        group: request.group().into(),
        resource: request.resource.as_str().into(),
        subresource: request.subresource.as_str().into(),
        namespace: request.namespace.as_str().into(),
        name: request.name.as_str().into(),
        ..AccessCheck::default()
    };
    scope.set("authorizer", Value::Authorizer(Arc::new(requested)));
    scope
}

fn document(object: Option<&Object>) -> Value {
    object.map_or(Value::Null, |object| {
        Value::from_json(&object.to_json(), &Type::Dyn)
    })
}

fn authorize(snapshot: &Snapshot, user: &Subject, check: &AccessCheck) -> Option<String> {
    let account = check
        .service_account
        .as_ref()
        .map(|(namespace, name)| Subject::of_service_account(namespace, name));
    let object = AccessTarget::Object(AccessedObject {
        group: &check.group,
        resource: &check.resource,
        subresource: &check.subresource,
        namespace: &check.namespace,
        name: &check.name,
    });
    let request = AccessRequest {
        verb: &check.verb,
        target: check.path.as_deref().map_or(object, AccessTarget::Path),
    };
    match rbac::decide(snapshot, account.as_ref().unwrap_or(user), &request) {
        Verdict::Allowed { reason } => Some(reason),
        Verdict::Denied => None,
    }
}

fn value(scope: &mut Scope<'_>, source: &str) -> Result<Value, Error> {
    if scope.budget.is_spent() {
        return Err(Error::TooCostly);
    }
    scope.evaluate(&parse(source).map_err(Error::Failed)?)
}

fn holds(scope: &mut Scope<'_>, source: &str) -> Result<bool, String> {
    value(scope, source)
        .and_then(|value| value.is_true())
        .map_err(|error| explained(source, &error))
}

fn explained(source: &str, error: &Error) -> String {
    format!("expression '{source:.300}' resulted in error: {error}")
}

fn all_hold(scope: &mut Scope<'_>, conditions: &[MatchCondition]) -> Result<bool, String> {
    let mut result = Ok(true);
    for condition in conditions {
        match holds(scope, &condition.expression) {
            Ok(false) => return Ok(false),
            other => result = result.and(other),
        }
    }
    result
}

/// In order instead of on first use, so that a chain of variables takes no stack. An error counts only where it is read.
fn set_variables(scope: &mut Scope<'_>, policy: &ValidatingAdmissionPolicySpec) {
    let mut values = Vec::new();
    for variable in &policy.variables {
        let value = value(scope, &variable.expression).unwrap_or_else(|error| Value::Failed(error.into()));
        values.push((variable.name.as_str(), value));
        scope.set("variables", Value::map(&values));
    }
}

fn failure(scope: &mut Scope<'_>, index: usize, validation: &Validation) -> Result<Option<Failure>, String> {
    if holds(scope, &validation.expression)? {
        return Ok(None);
    }
    let message = match parse(&validation.message_expression)
        .ok()
        .and_then(|expression| scope.message(&expression))
    {
        Some(message) => message,
        None if validation.message.is_empty() => {
            format!("failed expression: {}", validation.expression.trim())
        }
        None => validation.message.trim().to_owned(),
    };
    Ok(Some(Failure {
        index,
        message,
        reason: validation.reason.clone(),
    }))
}

fn annotate(scope: &mut Scope<'_>, policy: &ValidatingAdmissionPolicySpec, judgement: &mut Judgement) {
    for annotation in &policy.audit_annotations {
        match value(scope, &annotation.value_expression) {
            Ok(Value::Text(text)) if !text.trim().is_empty() => {
                judgement.annotations.push((
                    annotation.key.clone(),
                    format!("{:.ANNOTATION_LENGTH_MAX$}", text.trim()),
                ));
            }
            Ok(_) => {}
            Err(error) => {
                judgement.misconfiguration =
                    Some(Failure::new(0, explained(&annotation.value_expression, &error)));
            }
        }
    }
}
