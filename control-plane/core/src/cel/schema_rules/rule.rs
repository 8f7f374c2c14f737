//! One element of `x-kubernetes-validations`.

use serde_json::Value as Json;

use crate::cel::evaluation::MESSAGE_BYTES_MAX;
use crate::cel::lexer::{take_any, take_while};
use crate::cel::syntax::Expression;
use crate::cel::{Checker, Error, Scope, Type, message_problem};
use crate::field_error::{FieldError, FieldErrorKind};
use crate::validation::check::Check;

/// In steps, for one rule on all values that an object can have for it. Source: Kubernetes.
const ESTIMATED_COST_MAX: u64 = 10_000_000;
const REASONS: [FieldErrorKind; 4] = [
    FieldErrorKind::Duplicate,
    FieldErrorKind::Forbidden,
    FieldErrorKind::Invalid,
    FieldErrorKind::Required,
];

#[derive(Debug)]
pub(super) struct Rule {
    source: String,
    expression: Option<Expression>,
    message: String,
    message_expression: Option<Expression>,
    reason: FieldErrorKind,
    /// From the value to the field that gets the blame.
    field: String,
    pub(super) reads_old: bool,
    pub(super) has_optional_old: bool,
    pub(super) estimated_cost: u64,
}

/// The values that a rule is about.
pub(super) struct Subject<'a> {
    pub(super) schema: &'a Json,
    pub(super) declared: &'a Type,
    /// The most that one object can have.
    pub(super) count: u64,
    /// Whether a value can be found again in the old object.
    pub(super) is_correlatable: bool,
}

impl Rule {
    pub(super) fn compile(
        check: &mut Check,
        given: &Json,
        subject: &Subject<'_>,
        checker: &mut Checker,
    ) -> Self {
        let text = |field: &str| given[field].as_str().unwrap_or_default();
        let has_optional_old = given["optionalOldSelf"] == true;
        let own = subject.declared.clone();
        checker.declare("self", own.clone());
        checker.declare(
            "oldSelf",
            if has_optional_old {
                Type::Optional(own.into())
            } else {
                own
            },
        );
        let mut estimated_cost = 0_u64;
        let mut compile = |field: &str, result: &str, count: u64| {
            let checked = checker.compile(check, field, text(field), &[result])?;
            let cost = checked.cost.saturating_mul(count);
            check_cost(
                check,
                field,
                &format!("estimated {field} cost"),
                cost,
                ESTIMATED_COST_MAX,
            );
            estimated_cost = estimated_cost.saturating_add(cost);
            Some(checked.expression)
        };
        let expression = compile("rule", "bool", subject.count);
        let message_expression = match text("messageExpression") {
            "" => None,
            _ => compile("messageExpression", "string", 1),
        };
        let reads_old = expression.as_ref().is_some_and(|rule| rule.mentions("oldSelf"));
        if reads_old && !subject.is_correlatable {
            let message = "oldSelf cannot be used on the uncorrelatable portion of the schema: \
                           give each list around the rule x-kubernetes-list-type: map";
            check.invalid("rule", message);
        }
        if expression.is_some() && !reads_old && !given["optionalOldSelf"].is_null() {
            check.invalid(
                "optionalOldSelf",
                "the rule does not use oldSelf: remove this field",
            );
        }
        check.unless_empty("message", text("message"), message_problem);
        if text("message").is_empty() && text("rule").trim().contains(['\n', '\r']) {
            check.required("message", "a rule of several lines needs a message");
        }
        check.one_of_or_absent("reason", text("reason"), &REASONS.map(FieldErrorKind::reason));
        let field = field_path(text("fieldPath"), subject.schema);
        if field.is_none() {
            check.invalid(
                "fieldPath",
                "must lead to a field of the schema, as .a.b or .a['b.c'] do",
            );
        }
        let reason = REASONS.into_iter().find(|kind| kind.reason() == text("reason"));
        Self {
            source: format!("{:.MESSAGE_BYTES_MAX$}", text("rule").trim()),
            expression,
            message: format!("{:.MESSAGE_BYTES_MAX$}", text("message").trim()),
            message_expression,
            reason: reason.unwrap_or(FieldErrorKind::Invalid),
            field: field.unwrap_or_default(),
            reads_old,
            has_optional_old,
            estimated_cost,
        }
    }

    pub(super) fn name(&self) -> &str {
        if self.message.is_empty() {
            &self.source
        } else {
            &self.message
        }
    }

    pub(super) fn holds(&self, scope: &mut Scope<'_>) -> Result<bool, Error> {
        scope
            .evaluate(self.expression.as_ref().ok_or("rule compile error")?)?
            .is_true()
    }

    pub(super) fn violation(&self, scope: &mut Scope<'_>) -> FieldError {
        let message = match self
            .message_expression
            .as_ref()
            .and_then(|expression| scope.message(expression))
        {
            Some(message) => message,
            None if self.message.is_empty() => format!("failed rule: {}", self.source),
            None => self.message.clone(),
        };
        FieldError::new(self.reason, &self.field, message)
    }
}

pub(super) fn check_cost(check: &mut Check, field: &str, what: &str, cost: u64, most: u64) {
    if cost > most {
        let message = format!(
            "{what} exceeds budget: {cost} steps, but {most} at most; \
             set maxItems, maxProperties and maxLength in the schema, or simplify the rules"
        );
        check.forbidden(field, message);
    }
}

/// A `fieldPath` as errors show it.
fn field_path(mut rest: &str, mut schema: &Json) -> Option<String> {
    let mut path = String::new();
    while !rest.is_empty() {
        let name = if take_any(&mut rest, &[".", "['"])? == "." {
            take_while(&mut rest, |letter| !".[]".contains(letter)).to_owned()
        } else {
            let (name, tail) = rest.split_once("']")?;
            rest = tail;
            name.replace(r"\'", "'").replace(r"\\", r"\")
        };
        if let Some(properties) = schema.get("properties") {
            schema = properties.get(&name)?;
            path.extend([".", name.as_str()]);
        } else {
            schema = schema.get("additionalProperties")?;
            path.extend(["[", name.as_str(), "]"]);
        }
    }
    Some(path)
}
