//! Rules against the recorded verdicts of kube-apiserver, rules in updates, and the limits.

use serde_json::{Value, json};

use super::SchemaRules;

const RULES: &str = "x-kubernetes-validations";

/// The first error of the schema, or else of the object; empty if there is none.
fn first_error(schema: &Value, object: &Value, old: Option<&Value>) -> String {
    let mut errors = SchemaRules::check(schema, "schema");
    if errors.is_empty() {
        errors = SchemaRules::compile(schema).validate(object, old);
    }
    errors.first().map(ToString::to_string).unwrap_or_default()
}

/// The error of a rule about the fields of recorded/fields.json.
fn error_of(rule: &str) -> String {
    let fields: Value = serde_json::from_str(include_str!("../recorded/fields.json")).unwrap();
    let (mut schema, mut object) = (json!({"type": "object", RULES: [{"rule": rule}]}), json!({}));
    for (name, field) in fields.as_object().unwrap() {
        schema["properties"][name] = field[0].clone();
        if let Some(value) = field.get(1) {
            object[name] = value.clone();
        }
    }
    first_error(&schema, &object, None)
}

fn recorded() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("../recorded/rules.table").lines();
    lines
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split_once(' '))
}

#[test]
fn rules_get_the_verdicts_of_kube_apiserver() {
    let mut wrong = Vec::new();
    for (expected, rule) in recorded() {
        let error = error_of(rule);
        let verdict = match error.as_str() {
            "" => "true",
            error if error.contains("exceeds budget") => "costly",
            error if error.starts_with("schema") => "invalid",
            error if error.contains("failed rule") => "false",
            _ => "error",
        };
        if verdict != expected {
            wrong.push(format!("{rule}\n  is {verdict}, not {expected}: {error}"));
        }
    }
    assert!(recorded().count() > 100);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn deep_and_costly_rules_end_with_an_error() {
    let repeated =
        |start: &str, part: &str, count: usize, end: &str| format!("{start}{}{end}", part.repeat(count));
    let wrapping = format!(".map(x, dyn({}x{}))", "[".repeat(20), "]".repeat(20));
    let large = repeated("['a']", ".map(x, x + x)", 20, "");
    for (rule, expected) in [
        (repeated("", " ", 100_000, "true"), "more than 100000 bytes"),
        (repeated("", "(", 9_000, ""), "levels deep"),
        (repeated("", "a.all(x, ", 900, ""), "levels deep"),
        (repeated("", "!", 9_000, "true"), "levels deep"),
        (repeated("", "a?b:", 9_000, "c"), "levels deep"),
        (repeated("1", "+1", 9_000, ""), "levels deep"),
        (repeated("self", ".a", 9_000, ""), "levels deep"),
        (
            repeated("", "[1].all(x, ", 60, "false") + &")".repeat(60),
            "failed rule",
        ),
        (repeated("", "false || ", 900, "false"), "failed rule"),
        (repeated("[1]", &wrapping, 20, " == []"), "nested too deeply"),
        (
            repeated("['a']", ".map(x, x + x)", 50, " == [] || true"),
            "call cost exceeds limit",
        ),
        (
            repeated("[[1]]", ".map(x, x + x)", 50, " == []"),
            "call cost exceeds limit",
        ),
        (
            repeated(&large, ".map(x, [x, x])", 30, ".all(x, x == x)"),
            "call cost exceeds limit",
        ),
        (
            format!("{large}.all(x, 'abcdefghij'.replace('', x) == '')"),
            "call cost exceeds limit",
        ),
        (
            format!("{large}.all(x, 'abcdefghij'.split('').join(x) == '')"),
            "call cost exceeds limit",
        ),
        (
            "self.s.matches('((a{1000}){1000}){1000}')".to_owned(),
            "too much memory",
        ),
    ] {
        let error = error_of(&rule);
        assert!(error.contains(expected), "{rule:.80}: {error:.200}");
    }
}

/// A schema whose field `a` is a list of objects with the fields `k` and `v`, and with this rule.
fn list_schema(list_type: &str, rule: &Value) -> Value {
    let number = json!({"type": "integer"});
    json!({"type": "object", "properties": {"a": {
        "type": "array", "maxItems": 9, "x-kubernetes-list-type": list_type, "x-kubernetes-list-map-keys": ["k"],
        "items": {"type": "object", "properties": {"k": number, "v": number}, RULES: [rule]},
    }}})
}

#[test]
fn an_update_compares_each_item_with_the_old_item_of_its_key() {
    let object = |items: &[(i32, i32)]| json!({"a": items.iter().map(|(k, v)| json!({"k": k, "v": v})).collect::<Value>()});
    let old = object(&[(1, 5), (2, 7)]);
    let grows = json!({"rule": "self.v > oldSelf.v"});
    let known = json!({"rule": "oldSelf.hasValue()", "optionalOldSelf": true});
    let small = json!({"rule": "self.v < 6"});
    for (list_type, rule, new, field) in [
        ("map", &grows, [(2, 8), (1, 6)], ""),
        ("map", &grows, [(3, 0), (1, 5)], "a[1]"),
        ("map", &known, [(2, 0), (3, 0)], "a[1]"),
        ("map", &small, [(2, 7), (1, 0)], ""),
        ("map", &small, [(2, 8), (1, 5)], "a[0]"),
        ("atomic", &small, [(1, 5), (2, 7)], ""),
        ("atomic", &small, [(1, 0), (2, 7)], "a[1]"),
    ] {
        let error = first_error(&list_schema(list_type, rule), &object(&new), Some(&old));
        assert_eq!(error.split(':').next(), Some(field), "{rule} {new:?}: {error}");
    }
}

#[test]
fn the_fields_beside_a_rule_are_checked_and_shape_its_error() {
    for (mut rule, expected) in [
        (json!({"message": "no"}), "a[0]: Invalid value: no"),
        (
            json!({"messageExpression": "'k=%d'.format([self.k])"}),
            "value: k=1",
        ),
        (
            json!({"messageExpression": "string(self.v)", "message": "no"}),
            "value: no",
        ),
        (
            json!({"reason": "FieldValueRequired", "fieldPath": "['v']"}),
            "a[0].v: Required value",
        ),
        (json!({"messageExpression": "1"}), "messageExpression: Invalid"),
        (json!({"message": "a\nb"}), "message: Invalid"),
        (json!({"reason": "Other"}), "reason: Unsupported"),
        (json!({"fieldPath": ".z"}), "fieldPath: Invalid"),
        (json!({"optionalOldSelf": true}), "optionalOldSelf: Invalid"),
        (json!({"rule": "self == oldSelf"}), "uncorrelatable"),
        (
            json!({"rule": " "}),
            "schema.properties[a].items.x-kubernetes-validations[0].rule: Required",
        ),
    ] {
        rule.as_object_mut()
            .unwrap()
            .entry("rule")
            .or_insert("false".into());
        let error = first_error(&list_schema("atomic", &rule), &json!({"a": [{"k": 1}]}), None);
        assert!(error.contains(expected), "{rule}: {error}");
    }
}

#[test]
fn a_default_has_to_pass_the_rules() {
    for rule in [
        json!({"rule": "self.k > oldSelf.k"}),
        json!({"rule": "oldSelf.hasValue()", "optionalOldSelf": true}),
    ] {
        let mut schema = list_schema("map", &rule);
        schema["properties"]["a"]["default"] = json!([{"k": 0}]);
        assert!(first_error(&schema, &json!({}), None).starts_with("schema.properties[a].default[0]: "));
    }
}
