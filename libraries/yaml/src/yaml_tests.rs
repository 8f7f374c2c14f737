//! What the YAML reader takes, refuses, and how it bounds hostile input.

use super::{documents, each_document, with_final_newline};
use serde_json::{Value, json};

fn read(text: &str) -> Vec<Value> {
    documents(text)
        .unwrap()
        .iter()
        .map(super::YamlNode::to_json)
        .collect()
}

fn refused(text: &str) -> (usize, String) {
    let error = documents(text).unwrap_err();
    (error.line, error.message)
}

#[test]
fn a_value_knows_its_style() {
    use super::YamlStyle::{Braces, Omitted, Plain, Quoted};
    let text = "a:\nb: ~\nc: &x ~\nd: &y\ne: *y\nf: 'ä'\ng: |\n  x\nh: {}\ni: ~\nj:";
    let document = &documents(text).unwrap()[0];
    let styles: Vec<_> = document.fields().iter().map(|field| field.value.style).collect();
    assert_eq!(
        styles,
        [
            Omitted, Plain, Plain, Omitted, Omitted, Quoted, Quoted, Braces, Plain, Omitted
        ]
    );
}

#[test]
fn several_documents_and_empty_ones() {
    let text = "---\na: 1\n---\n# nothing here\n---\nb: [x, {y: z}]\n...\n";
    assert_eq!(read(text), [json!({"a": 1}), json!({"b": ["x", {"y": "z"}]})]);
    assert!(read("").is_empty());
    assert!(read("# only a comment\n").is_empty());
}

#[test]
fn json_is_read_by_the_same_reader() {
    let text = "{\n\t\"a\": \"x\\/y\",\n\t\"b\": [1, 2.5, null, true],\n\t\"c\": {}\n}\n";
    assert_eq!(
        read(text),
        [json!({"a": "x/y", "b": [1, 2.5, null, true], "c": {}})]
    );
}

#[test]
fn json_values_may_follow_each_other() {
    let expected = [json!({"a": 1}), json!({"b": {"c": 2}}), json!({"d": 3})];
    for text in [
        "{\"a\": 1}\n{\"b\": {\"c\": 2}}\n{\"d\": 3}\n",
        "{\"a\": 1}{\"b\": {\"c\": 2}} {\"d\": 3}",
        "{\"a\": 1}\n\n---\n{\n\"b\": {\"c\": 2}\n}\n{\"d\": 3}\n",
    ] {
        assert_eq!(read(text), expected, "{text}");
    }
    let second = &documents("{\n\"a\": 1\n}\n{\n\"b\": 1\n}").unwrap()[1];
    assert_eq!(second.line_of("b"), 5);
    // A comma is missing here, and not a document.
    assert_eq!(refused("{\"a\": {\"b\": 1}\n{\"c\": 2}}").0, 2);
}

#[test]
fn what_people_and_editors_write() {
    let list = json!({"args": ["a", "b"], "env": {"c": "d"}});
    for (text, expected) in [
        (
            "- args: [\n    a,\n    b,\n  ]\n  env: {\n    c: d\n  }\n",
            json!([list]),
        ),
        ("args: [\n  a,\n  b\n]\nenv: {\n  c: d\n}\n", list.clone()),
        ("args:\t[a, b]\nenv:\t{c:\td}\n", list),
        ("a: 1\r\nb: |\r\n  x\r\n  y\r\n", json!({"a": 1, "b": "x\ny\n"})),
    ] {
        assert_eq!(read(text), [expected], "{text}");
    }
    let joined = "\u{feff}a: 1\n---\n\u{feff}b: 2\n\u{feff}---\nc: 3\n";
    assert_eq!(read(joined), [json!({"a": 1}), json!({"b": 2}), json!({"c": 3})]);
}

/// The values that YAML 1.2 gives: lines of spaces at the end are empty lines, which only `+` keeps.
#[test]
fn block_scalars_end_with_their_text() {
    for (text, expected) in [
        ("a: |\n  x\n", "x\n"),
        ("a: |\n  x\n  ", "x\n"),
        ("a: |\n  x\n  \n", "x\n"),
        ("a: |\n  x\n\n  \n ", "x\n"),
        ("a: >\n  x\n  y\n  ", "x y\n"),
        ("a: |-\n  x\n  ", "x"),
        ("a: |+\n  x\n  \n", "x\n\n"),
    ] {
        assert_eq!(read(text), [json!({"a": expected})], "{text:?}");
    }
}

/// The answers of Kustomize, and of `kubectl apply -f`.
#[test]
fn only_kubectl_completes_the_last_line_of_a_block() {
    for (text, as_written, completed) in [
        ("a: |\n  x", "x", "x\n"),
        ("a: >\r\n  x\r\n  y", "x y", "x y\n"),
        ("a: |\n  x\n   ", "x\n ", "x\n \n"),
        ("a: |+\n  x\n ", "x\n", "x\n\n"),
        ("a: |+\n  x\n", "x\n", "x\n"),
    ] {
        assert_eq!(read(text), [json!({"a": as_written})], "{text:?}");
        assert_eq!(
            read(&with_final_newline(text)),
            [json!({"a": completed})],
            "{text:?}"
        );
    }
}

#[test]
fn a_document_that_cannot_be_read_does_not_keep_the_others_back() {
    let text = "a: 1\n---\nb: [1\n---\nc: 1\nc: 2\nd: 3\n---\ne: 5\n";
    let found: Vec<_> = each_document(text)
        .into_iter()
        .map(|found| found.map(|node| node.to_json()).map_err(|error| error.line))
        .collect();
    assert_eq!(found, [Ok(json!({"a": 1})), Err(3), Err(6), Ok(json!({"e": 5}))]);
    // The lines before a mistake in the indentation are a part of a document, and none of their own.
    let found = each_document("  a: 1\nb: 2\n---\nc: 3\n");
    assert_eq!(found.len(), 2);
    assert!(
        found[0].as_ref().unwrap_err().message.contains("---"),
        "{found:?}"
    );
    assert_eq!(each_document(&"[}\n---\n".repeat(1_000)).len(), super::ERRORS_MAX);
}

#[test]
fn the_cause_is_named_instead_of_what_it_leads_to() {
    for (text, line, expected) in [
        (
            "{{- if .Values.on }}\na: 1\n{{- end }}\n",
            1,
            "{{- if .Values.on }} belongs to a template",
        ),
        (
            "a: 1\nname: {{ .Values.name }}\nb: 1\n",
            2,
            "{{ .Values.name }} belongs to a template",
        ),
        (
            "a: 1\nname: {{ .Values.name }}-x\nb: 1\n",
            2,
            "{{ .Values.name }} belongs to a template",
        ),
        (
            "a:\n  {{- toYaml .Values.a | nindent 2 }}\n",
            2,
            "{{- toYaml .Values.a | nindent 2 }} belongs",
        ),
        ("{% if on %}\na: 1\n", 1, "{% if on %} belongs"),
        ("a:\n\u{a0}\u{a0}b: 1\n", 2, "column 1 has a non-breaking space"),
        (
            "a:\n  b: 1\n \u{a0}c: 1\n",
            3,
            "column 2 has a non-breaking space",
        ),
    ] {
        let (found, message) = refused(text);
        assert!(message.starts_with(expected), "{text}{message}");
        assert_eq!(found, line, "{text}");
    }
}

#[test]
fn quoted_and_block_scalars_stay_text() {
    let text = "a: \"1\"\nb: 'true'\nc: |\n  one\n  two\nd: >-\n  folded\n  line\n";
    assert_eq!(
        read(text),
        [json!({"a": "1", "b": "true", "c": "one\ntwo\n", "d": "folded line"})]
    );
}

#[test]
fn anchors_aliases_and_merge_keys() {
    let text = "base: &base {x: 1, y: 2}\ncopy: *base\nmerged:\n  <<: *base\n  y: 3\n";
    let expected = json!({"base": {"x": 1, "y": 2}, "copy": {"x": 1, "y": 2}, "merged": {"y": 3, "x": 1}});
    assert_eq!(read(text), [expected]);
}

#[test]
fn tags() {
    assert_eq!(read("a: !!str 5\nb: !!int \"7\"\n"), [json!({"a": "5", "b": 7})]);
    assert_eq!(read("a: ! 5\n"), [json!({"a": "5"})]);
    assert!(refused("a: !secret x\n").1.contains("tag"));
    assert!(refused("a: !!binary aGk=\n").1.contains("tag"));
}

#[test]
fn a_duplicate_field_names_itself_and_its_line() {
    let (line, message) = refused("a: 1\nb:\n  c: 1\n  d: 2\n  c:\n    e: 3\n    f: 4\n");
    assert_eq!(line, 5);
    assert!(
        message.contains("\"c\" is given twice (first in line 3)"),
        "{message}"
    );
}

#[test]
fn only_the_error_of_a_duplicate_field_carries_the_field() {
    let error = documents("a: 1\na: 2\n").unwrap_err();
    let duplicate = error.duplicate.unwrap();
    assert_eq!(duplicate.name, "a");
    assert!(error.message.starts_with(&duplicate.to_string()));
    assert_eq!(documents("a: !secret x\n").unwrap_err().duplicate, None);
}

#[test]
fn syntax_errors_have_a_line_and_a_hint() {
    let (line, message) = refused("a: 1\nb: [1, 2\nc: 3\n");
    assert!(line >= 2, "{line}");
    assert!(message.starts_with("not valid YAML"), "{message}");
    let (line, message) = refused("a:\n\tb: 1\n");
    assert_eq!(line, 2);
    assert!(message.contains("tab"), "{message}");
}

#[test]
fn field_names_must_be_text() {
    assert!(refused("? [a, b]\n: 1\n").1.contains("field name"));
    assert!(refused("~: 1\n").1.contains("no name"));
    assert_eq!(read("1: x\ntrue: y\n"), [json!({"1": "x", "true": "y"})]);
    assert_eq!(read("\"\u{a0}\": 1\n"), [json!({"\u{a0}": 1})]);
}

#[test]
fn an_alias_bomb_is_bounded() {
    let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..20 {
        let below = level - 1;
        let items = vec![format!("*a{below}"); 10].join(", ");
        text += &[
            "a",
            &level.to_string(),
            ": &a",
            &level.to_string(),
            " [",
            &items,
            "]\n",
        ]
        .concat();
    }
    assert!(refused(&text).1.contains("aliases"));
}

#[test]
fn copies_of_long_text_are_bounded_by_their_bytes() {
    let long = "x".repeat(100_000);
    let repeated =
        |first: &str, item: &str, count| format!("- &a {first}\n{}", format!("- {item}\n").repeat(count));
    assert_eq!(read(&repeated(&long, "*a", 100))[0][100], long);
    let nested_anchors = format!("{}{}{}", "&a [".repeat(50), long.repeat(4), "]".repeat(50));
    for text in [
        repeated(&long, "*a", 200),
        repeated(&long, "{*a : 1}", 200),
        repeated(&format!("{{? {long} : 1}}"), "{<<: *a}", 200),
        repeated(&format!("1.{}", "0".repeat(100_000)), "*a", 200),
        nested_anchors,
    ] {
        let message = refused(&text).1;
        assert!(message.contains("copy more than"), "{message}");
    }
}

#[test]
fn an_alias_inside_its_own_value_is_refused() {
    assert!(refused("a: &a [1, *a]\n").1.contains("alias"));
}

#[test]
fn deep_nesting_is_refused_however_it_is_written() {
    let flow = format!("a: {}1{}", "[".repeat(100_000), "]".repeat(100_000));
    let block = format!("{}x\n", "- ".repeat(100_000));
    let mappings: Vec<String> = (0..500)
        .map(|level| format!("{}a:\n", " ".repeat(level)))
        .collect();
    let mappings = mappings.concat();
    let json = format!("{}1{}", "{\"a\":".repeat(100_000), "}".repeat(100_000));
    for text in [flow, block, mappings, json] {
        let message = refused(&text).1;
        assert!(message.contains("nested deeper"), "{message}");
    }
}

#[test]
fn lines_are_found_by_field_path() {
    let text = "kind: Job\nmetadata:\n  labels:\n    app.example.org/name: x\nspec:\n  containers:\n  - name: a\n    image: b\n  - name: c\n    imagee: d\n";
    let tree = documents(text).unwrap().remove(0);
    assert_eq!(tree.line_of("spec.containers[1].imagee"), 10);
    assert_eq!(tree.line_of("metadata.labels.app.example.org/name"), 4);
    assert_eq!(tree.line_of("metadata.labels[app.example.org/name]"), 4);
    assert_eq!(tree.line_of("spec.containers[1].missing"), 9);
    assert_eq!(tree.line_of("spec.containers[7]"), 6);
    assert_eq!(tree.line_of(""), 1);
}
