//! Each class of bad manifest, and what is said about it.

use super::source::Text;
use super::{ManifestObject, Manifests, Namespace, Purpose, RejectedDocument, strict};

const DEFAULT: Namespace<'static> = Namespace {
    name: "default",
    explicit: false,
};

fn read_as(text: &str, namespace: Namespace<'_>, purpose: Purpose) -> Manifests {
    let texts = [Text {
        source: "x.yaml".into(),
        text: Ok(text.into()),
    }];
    strict::read(&texts, namespace, purpose)
}

/// The objects of a text in which nothing is refused.
pub(super) fn objects(text: &str) -> Vec<ManifestObject> {
    let Manifests { objects, refused } = read_as(text, DEFAULT, Purpose::Apply);
    assert_eq!(lines(&refused), "", "{text}");
    objects
}

fn lines(refused: &[RejectedDocument]) -> String {
    refused
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("\n")
}

fn refused(text: &str) -> String {
    lines(&read_as(text, DEFAULT, Purpose::Apply).refused)
}

fn names_of(objects: &[ManifestObject]) -> String {
    let name =
        |object: &ManifestObject| format!("{}@{}", object.reference(), object.object.metadata().namespace);
    objects.iter().map(name).collect::<Vec<_>>().join(" ")
}

fn names(text: &str) -> String {
    names_of(&objects(text))
}

fn check(text: &str, expected: &str) {
    assert_eq!(refused(text), expected, "{text}");
}

const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: a\n";

#[test]
fn objects_in_documents_and_lists() {
    let text = format!(
        "{POD}---\napiVersion: v1\nkind: List\nitems:\n- apiVersion: batch/v1\n  kind: Job\n  metadata: {{name: b, namespace: other}}\n- {{apiVersion: v1, kind: Namespace, metadata: {{name: c}}}}\n---\napiVersion: v1\nkind: PodList\nitems:\n- {{apiVersion: v1, kind: Pod, metadata: {{generateName: d-}}}}\n"
    );
    assert_eq!(
        names(&text),
        "pod/a@default job.batch/b@other namespace/c@ pod/d-@default"
    );
}

#[test]
fn unknown_fields_have_line_path_and_hint() {
    let text = format!(
        "{POD}spec:\n  containers:\n  - name: x\n    imagee: y\n    zzz: 1\n  restartpolicy: Never\n"
    );
    check(
        &text,
        "x.yaml:8: Pod a not applied: spec.containers[0].imagee: unknown field; did you mean \"image\"?; \
         line 9: spec.containers[0].zzz: unknown field; \
         line 10: spec.restartpolicy: unknown field; did you mean \"restartPolicy\"?",
    );
}

#[test]
fn wrong_types_have_line_and_path() {
    let job =
        |spec: &str| format!("apiVersion: batch/v1\nkind: Job\nmetadata:\n  name: a\nspec:\n  {spec}\n");
    let pod = |line: &str| format!("{POD}{line}\n");
    for (text, expected) in [
        (
            job("parallelism: \"two\""),
            "6: Job a not applied: spec.parallelism: expected ",
        ),
        (
            job("parallelism: 1e1"),
            "6: Job a not applied: spec.parallelism: expected a whole number of 32 bits, found the number 1e1",
        ),
        (pod("spec: [1]"), "5: Pod a not applied: spec: expected an object"),
        (
            pod("  labels: {commit: 81111e1}"),
            "5: Pod a not applied: metadata.labels[commit]: expected a string, found the number 81111e1; write it in quotes: \"81111e1\"",
        ),
        (
            pod("  labels: {on: True}"),
            "5: Pod a not applied: metadata.labels[on]: expected a string, found the truth value True; write it in quotes: \"True\"",
        ),
    ] {
        let told = refused(&text);
        assert!(told.starts_with(&format!("x.yaml:{expected}")), "{text}{told}");
    }
}

#[test]
fn causes_that_nobody_sees_are_named() {
    for (text, expected) in [
        (
            "apiVersion: v1\nkind: Pod\nmetadata:\n  name:\u{a0}x\n",
            "x.yaml:4: Pod not applied: metadata: column 8 has a non-breaking space (U+00A0) where an ordinary space belongs; replace it",
        ),
        (
            "apiVersion: v1\nkind: Pod\nmetadata:\n\u{a0} name: x\n",
            "x.yaml:4: not applied: column 1 has a non-breaking space (U+00A0) where an ordinary space belongs; replace it",
        ),
        (
            "apiVersion: batch/v1\nkind: Job\nmetadata: {name: a}\nspec:\n  completions: \"{{ .Values.n }}\"\n",
            "x.yaml:5: Job a not applied: spec.completions: {{ .Values.n }} belongs to a template, not to a manifest; render it first",
        ),
    ] {
        assert!(refused(text).starts_with(expected), "{text}{}", refused(text));
    }
}

#[test]
fn kinds_that_do_not_exist() {
    for (text, expected) in [
        (
            "kind: Pod\nmetadata: {name: a}\n",
            "x.yaml:1: Pod a not applied: apiVersion: missing",
        ),
        (
            "apiVersion: v1\nmetadata: {name: a}\n",
            "x.yaml:1: a not applied: kind: missing",
        ),
        ("apiVersion: batch/v1beta1\nkind: CronJob\n", "write \"batch/v1\""),
        (
            "apiVersion: v1\nkind: ComponentStatus\nmetadata: {name: web}\n",
            "x.yaml:2: ComponentStatus web not applied: kind: Bosun has no objects of the kind ComponentStatus: leave it out, because it is about the servers of Kubernetes",
        ),
        (
            "kind: ComponentStatus\n",
            "of the kind ComponentStatus: leave it out, because it is about the servers of Kubernetes",
        ),
        (
            "apiVersion: policy/v1beta1\nkind: PodSecurityPolicy\n",
            "give the namespace the label",
        ),
        ("kind: ConfigMap\n", "apiVersion: missing; write \"v1\""),
        ("apiVersion: v1\nkind: configmap\n", "did you mean \"ConfigMap\"?"),
        ("apiVersion: v1\nkind: po\n", "did you mean \"Pod\"?"),
        ("apiVersion: batch/v1\nkind: jobs\n", "did you mean \"Job\"?"),
        ("apiVersion: v1\nkind: Mode\n", "Bosun has no kind \"Mode\""),
        (
            "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n",
            "`bosun apply -k FOLDER` applies its folder",
        ),
        ("apiVersion: batch/v1\nkind: Jbo\n", "did you mean \"Job\"?"),
        (
            "apiVersion: 1\nkind: Pod\n",
            "x.yaml:1: Pod not applied: apiVersion: expected a string",
        ),
    ] {
        let told = refused(text);
        assert!(told.contains(expected), "{text}: {told}");
    }
}

#[test]
fn what_is_no_object_at_all() {
    let expected =
        "x.yaml:1: not applied: expected an object with apiVersion, kind and metadata; is this a manifest?";
    check("just text\n", expected);
    check("- a\n- b\n", expected);
    check(
        "apiVersion: v1\nkind: List\n",
        "x.yaml:1: List not applied: items: missing",
    );
    check(
        "apiVersion: v1\nkind: List\nitems: {a: b}\n",
        "x.yaml:3: List not applied: items: expected a list of objects",
    );
}

#[test]
fn a_refused_document_does_not_keep_the_others_back() {
    let text = format!(
        "{POD}---\napiVersion: v1\nkind: ComponentStatus\nmetadata: {{name: s}}\n---\nkind: [\n---\napiVersion: v1\nkind: Namespace\nmetadata: {{name: n}}\n---\n{POD}x: 1\n"
    );
    let Manifests { objects, refused } = read_as(&text, DEFAULT, Purpose::Apply);
    assert_eq!(names_of(&objects), "pod/a@default namespace/n@");
    let told = lines(&refused);
    let lines: Vec<&str> = told.lines().collect();
    assert_eq!(lines.len(), 3, "{told}");
    assert_eq!(
        lines[0],
        "x.yaml:7 (document 2): ComponentStatus s not applied: kind: Bosun has no objects of the kind ComponentStatus: leave it out, because it is about the servers of Kubernetes"
    );
    assert!(
        lines[1].contains("(document 3): not applied: not valid YAML"),
        "{told}"
    );
    assert!(
        lines[2].contains("(document 5): Pod a not applied: x: unknown field"),
        "{told}"
    );
}

#[test]
fn a_refused_document_may_be_work_unless_its_kind_says_otherwise() {
    for (text, expected) in [
        ("apiVersion: batch/v1\nkind: Job\nmetadata: {nmae: a}\n", true),
        ("apiVersion: batch/v1\nkind: Jbo\nmetadata: {name: a}\n", true),
        ("kind: [\n", true),
        (
            "apiVersion: v1\nkind: ComponentStatus\nmetadata: {name: a}\n",
            false,
        ),
        ("apiVersion: v1\nkind: ConfigMap\nmetadata: {nmae: a}\n", false),
    ] {
        let refused = read_as(text, DEFAULT, Purpose::Run).refused;
        assert_eq!(refused[0].may_be_work(), expected, "{text}");
    }
}

#[test]
fn to_be_deleted_an_object_needs_no_more_than_its_name() {
    let text = format!(
        "{POD}spec: {{nonsense: 1}}\n---\napiVersion: v1\nkind: Pod\nmetadata: {{generateName: a-}}\n"
    );
    let Manifests { objects, refused } = read_as(&text, DEFAULT, Purpose::Delete);
    assert_eq!(names_of(&objects), "pod/a@default");
    assert_eq!(
        lines(&refused),
        "x.yaml:9 (document 2): Pod not deleted: metadata.name: missing; every Pod needs a name"
    );
}

#[test]
fn an_absent_kind_has_nothing_to_delete() {
    let text = format!("apiVersion: v1\nkind: ComponentStatus\nmetadata: {{name: s}}\n---\n{POD}");
    let Manifests { objects, refused } = read_as(&text, DEFAULT, Purpose::DeleteIfFound);
    assert_eq!(
        (names_of(&objects), lines(&refused)),
        ("pod/a@default".into(), String::new())
    );
}

#[test]
fn names_are_needed_and_unique() {
    check(
        "apiVersion: v1\nkind: Pod\nmetadata:\n  labels: {a: b}\n",
        "x.yaml:3: Pod not applied: metadata.name: missing; every Pod needs a name",
    );
    check(
        "apiVersion: v1\nkind: Pod\n",
        "x.yaml:1: Pod not applied: metadata.name: missing; every Pod needs a name",
    );
    check(
        &format!("{POD}---\n{POD}  labels: {{a: b}}\n"),
        "x.yaml:4 (document 1): Pod a not applied: metadata.name: another Pod default/a, with other content, stands at x.yaml:9 (document 2); rename or remove one\n\
         x.yaml:9 (document 2): Pod a not applied: metadata.name: another Pod default/a, with other content, stands at x.yaml:4 (document 1); rename or remove one",
    );
    // The same name in another namespace or kind is another object; the same object twice is one.
    assert_eq!(
        names(&format!("{POD}---\n{POD}---\n{POD}  namespace: other\n")),
        "pod/a@default pod/a@other"
    );
}

#[test]
fn the_command_lines_namespace_counts() {
    let explicit = Namespace {
        name: "mine",
        explicit: true,
    };
    let read = |text: &str| read_as(text, explicit, Purpose::Create);
    let object = read(POD).objects.remove(0);
    assert_eq!(object.object.metadata().namespace, "mine");
    assert_eq!(object.json["metadata"]["namespace"], "mine");
    let told = lines(&read(&format!("{POD}  namespace: other\n")).refused);
    assert!(
        told.starts_with("x.yaml:5: Pod a not created: metadata.namespace: is \"other\""),
        "{told}"
    );
}

#[test]
fn only_so_many_mistakes_of_a_document_are_told() {
    let fields: Vec<String> = (0..50).map(|number| format!("field{number}: 1\n")).collect();
    let told = refused(&format!("{POD}{}", fields.concat()));
    assert_eq!(told.lines().count(), 1);
    assert!(told.ends_with("; and 45 more"), "{told}");
}
