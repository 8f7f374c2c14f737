//! The checks of `matchConditions`, and the variables that the expressions of webhooks and policies have.

use std::collections::BTreeSet;

use bosun_proto::admissionregistration_v1::MatchCondition;

use crate::cel::{Checker, Type};
use crate::validation::check::Check;
use crate::validation::names;

/// Source: Kubernetes.
const CONDITIONS_MAX: usize = 64;

pub(super) fn check(check: &mut Check, conditions: &[MatchCondition], checker: &mut Checker) {
    check.at_most("matchConditions", conditions, CONDITIONS_MAX);
    let mut seen = BTreeSet::new();
    check.each("matchConditions", conditions, |check, condition| {
        checker.compile(check, "expression", &condition.expression, &["bool"]);
        check.required_text(
            "name",
            &condition.name,
            names::qualified_name,
            "give the condition a name",
        );
        if !seen.insert(condition.name.clone()) {
            check.duplicate("name", "another condition has this name");
        }
    });
}

/// Knows all variables but `params` and `variables`.
pub(super) fn checker() -> Checker {
    let mut checker = Checker::default();
    checker.declare("object", Type::Dyn);
    checker.declare("oldObject", Type::Dyn);
    checker.declare("authorizer", Type::named("Authorizer"));
    checker.declare("request", request());
    checker.declare("namespaceObject", namespace());
    checker
}

fn request() -> Type {
    let groups = ("groups", Type::named("list(string)"));
    let user = object(&[
        ("username uid", text()),
        groups,
        ("extra", Type::named("map(list(string))")),
    ]);
    object(&[
        ("name namespace operation subResource requestSubResource", text()),
        ("kind requestKind", object(&[("group version kind", text())])),
        (
            "resource requestResource",
            object(&[("group version resource", text())]),
        ),
        ("userInfo", user),
        ("dryRun", Type::named("bool")),
        ("options", Type::Dyn),
    ])
}

fn namespace() -> Type {
    let metadata = object(&[
        ("name generateName namespace uid resourceVersion", text()),
        ("labels annotations", Type::named("map(string)")),
        ("finalizers", Type::named("list(string)")),
        (
            "generation creationTimestamp deletionTimestamp deletionGracePeriodSeconds",
            Type::Dyn,
        ),
    ]);
    let status = object(&[("phase", text()), ("conditions", Type::Dyn)]);
    object(&[("metadata", metadata), ("spec", Type::Dyn), ("status", status)])
}

fn text() -> Type {
    Type::named("string")
}

/// Each row names the fields of one type.
fn object(rows: &[(&str, Type)]) -> Type {
    let fields = rows
        .iter()
        .flat_map(|(names, declared)| names.split(' ').map(move |name| (name, declared.clone())));
    Type::object(&fields.collect::<Vec<_>>())
}
