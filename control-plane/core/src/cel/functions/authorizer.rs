//! Builds questions to RBAC: `authorizer.group('').resource('pods').check('create').allowed()`. The scope answers `check`.

use std::sync::Arc;

use crate::cel::budget::{Budget, Error, STEP};
use crate::cel::value::Value::{self, Authorizer, Bool, Decision, Text};

pub(super) const SIGNATURES: &[&str] = &[
    ".serviceAccount Authorizer string string -> Authorizer",
    ".path Authorizer string -> PathCheck",
    ".group Authorizer string -> GroupCheck",
    ".resource GroupCheck string -> ResourceCheck",
    ".subresource|.namespace|.name|.fieldSelector|.labelSelector ResourceCheck string -> ResourceCheck",
    ".check PathCheck|ResourceCheck string -> Decision",
    ".allowed|.errored Decision -> bool",
    ".reason|.error Decision -> string",
];

/// A question to RBAC. In the variable `authorizer`, it names the object of the request.
#[derive(Clone, Debug, Default)]
pub(crate) struct AccessCheck {
    /// Namespace and name. `None` asks about the sender of the request.
    pub(crate) service_account: Option<(Arc<str>, Arc<str>)>,
    pub(crate) verb: Arc<str>,
    /// If set, the fields below are empty.
    pub(crate) path: Option<Arc<str>>,
    pub(crate) group: Arc<str>,
    pub(crate) resource: Arc<str>,
    pub(crate) subresource: Arc<str>,
    pub(crate) namespace: Arc<str>,
    pub(crate) name: Arc<str>,
}

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    let (before, text, rest) = match (name, arguments) {
        (".allowed", [Decision(reason)]) => return Ok(Bool(reason.is_some())),
        (".reason", [Decision(reason)]) => return Ok(Text(reason.clone().unwrap_or_default())),
        // RBAC reads a snapshot, so it cannot fail.
        (".errored", [Decision(_)]) => return Ok(Bool(false)),
        (".error", [Decision(_)]) => return Ok(Value::text("")),
        (_, [Authorizer(check), Text(text), rest @ ..]) => (check, text.clone(), rest),
        _ => return Err(Error::NoOverload),
    };
    budget.charge(STEP)?;
    let mut check = match name {
        ".path" | ".group" => AccessCheck {
            service_account: before.service_account.clone(),
            ..AccessCheck::default()
        },
        _ => AccessCheck::clone(before),
    };
    match (name, rest) {
        (".serviceAccount", [Text(account)]) => check.service_account = Some((text, account.clone())),
        (".path", []) => check.path = Some(text),
        (".group", []) => check.group = text,
        (".resource", []) => check.resource = text,
        (".subresource", []) => check.subresource = text,
        (".namespace", []) => check.namespace = text,
        (".name", []) => check.name = text,
        // No rule of RBAC depends on a selector.
        (".fieldSelector" | ".labelSelector", []) => {}
        _ => return Err(Error::NoOverload),
    }
    Ok(Authorizer(Arc::new(check)))
}
