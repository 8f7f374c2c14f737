//! Judges a request by the ValidatingAdmissionPolicies that are bound to it. Source of the messages: Kubernetes.
//!
//! Expressions are parsed for each request that they match, so nothing has to be kept in step with the state.

mod expressions;
mod parameters;

use std::collections::{BTreeMap, BTreeSet};

use bosun_proto::Resource;
use bosun_proto::admissionregistration_v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding};
use serde_json::json;

pub use self::expressions::conditions_match;
use self::expressions::{Failure, Judgement, judge};
use super::review::{MESSAGE_BYTES_MAX, Request, WARNING_BYTES_MAX};
use crate::refusal::{Denial, Refusal, ReviewRefusal};
use crate::state::Snapshot;

/// The annotation of the audit log for the action `Audit`.
const AUDITED_FAILURES: &str = "validation.policy.admission.k8s.io/validation_failure";

/// What the policies say about a request.
#[derive(Debug, Default)]
pub struct Findings {
    /// The first denial.
    pub refusal: Option<Refusal>,
    /// For the client.
    pub warnings: Vec<String>,
    /// For the request's line in the audit log, even if the request is refused.
    pub audit_annotations: BTreeMap<String, String>,
}

/// Applies each binding that selects the request, in the order of their names. A binding without its policy does nothing.
pub fn evaluate(snapshot: &Snapshot, request: &Request) -> Findings {
    let (mut findings, mut audited) = (Findings::default(), Vec::new());
    let mut annotations: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for binding in snapshot.all::<ValidatingAdmissionPolicyBinding>(None) {
        let Some((spec, judgement)) = binding.spec.as_ref().zip(judge_by(snapshot, binding, request)) else {
            continue;
        };
        let (policy, binding, actions) = (
            &spec.policy_name,
            &binding.metadata().name,
            &spec.validation_actions,
        );
        let names = format!("ValidatingAdmissionPolicy '{policy}' with binding '{binding}'");
        let has = |action: &str| actions.iter().any(|own| own == action);
        let denied = judgement.failures.first().filter(|_| has("Deny"));
        if let Some(failure) = denied.or(judgement.misconfiguration.as_ref()) {
            findings
                .refusal
                .get_or_insert_with(|| refusal(request, &names, failure));
        }
        for Failure { index, message, .. } in &judgement.failures {
            if has("Warn") {
                findings.warnings.push(one_line(
                    &format!("Validation failed for {names}: {message}"),
                    WARNING_BYTES_MAX,
                ));
            }
            if has("Audit") {
                audited.push(json!({
                    "message": one_line(message, MESSAGE_BYTES_MAX), "policy": policy, "binding": binding,
                    "expressionIndex": index, "validationActions": actions,
                }));
            }
        }
        for (key, value) in judgement.annotations {
            annotations
                .entry(format!("{policy}/{key}"))
                .or_default()
                .insert(value);
        }
    }
    for (key, values) in annotations {
        findings
            .audit_annotations
            .insert(key, values.into_iter().collect::<Vec<_>>().join(", "));
    }
    if !audited.is_empty() {
        findings
            .audit_annotations
            .insert(AUDITED_FAILURES.to_owned(), json!(audited).to_string());
    }
    findings
}

/// `None` if the binding or its policy does not select the request.
fn judge_by(
    snapshot: &Snapshot,
    binding: &ValidatingAdmissionPolicyBinding,
    request: &Request,
) -> Option<Judgement> {
    let binding = binding.spec.as_ref()?;
    let policy = snapshot
        .find::<ValidatingAdmissionPolicy>("", &binding.policy_name)?
        .spec
        .as_ref()?;
    if let Some(resources) = &binding.match_resources {
        request.matching(snapshot, resources)?;
    }
    let request = request.matching(snapshot, policy.match_constraints.as_ref()?)?;
    Some(judge(snapshot, policy, binding.param_ref.as_ref(), request))
}

fn one_line(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].replace(char::is_control, " ")
}

fn refusal(request: &Request, names: &str, failure: &Failure) -> Refusal {
    let denial = Denial {
        group: request.group().to_owned(),
        resource: request.resource.clone(),
        name: request.name.clone(),
        message: one_line(
            &format!("{names} denied request: {}", failure.message),
            MESSAGE_BYTES_MAX,
        ),
    };
    let reason = failure.reason.as_deref().unwrap_or("Invalid");
    let code = match reason {
        "Forbidden" => 403,
        "RequestEntityTooLarge" => 413,
        _ => 422,
    };
    let mut refusal = ReviewRefusal::new(code, reason, denial.to_string());
    // For an invalid object, kubectl prints only the causes.
    refusal.details = json!({
        "group": denial.group, "kind": denial.resource, "name": denial.name, "causes": [{"message": denial.message}],
    });
    refusal.into()
}
