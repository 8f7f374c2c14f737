//! Owns the strict reading of documents as objects: every field must be known and of its type, every object must have a
//! name, no two the same. Goes on after a mistake, so that one run tells them all.

use super::field_suggestion::Schema;
use super::rejected_document::{DocumentPosition, Mistake, RejectedDocument};
use super::source::Text;
use super::{Manifests, Namespace, Purpose, server_fields};
use crate::output::names::kind_and_name;
use crate::spelling::nearest;
use bosun_core::kinds::horizontal_pod_autoscaler::version_1;
use bosun_proto::absent_kinds::AbsentKind;
use bosun_proto::json::SchemaError;
use bosun_proto::{Key, Kind, Object};
use bosun_yaml::{YamlContent, YamlError, YamlNode};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// One object of a manifest.
#[derive(Clone, Debug)]
pub struct ManifestObject {
    /// The object, its namespace filled in, without what only a server writes.
    pub object: Object,
    /// The same as it was written, for apply: with the fields that the author has given, and no others.
    pub(crate) json: Value,
    /// What was written, with its lines.
    tree: YamlNode,
    position: DocumentPosition,
}

impl ManifestObject {
    /// `job.batch/x`.
    pub fn reference(&self) -> String {
        let metadata = self.object.metadata();
        let name = if metadata.name.is_empty() {
            &metadata.generate_name
        } else {
            &metadata.name
        };
        format!("{}/{name}", kind_and_name(&self.object.key()).0)
    }

    /// Whether it was made from an existing object, as `get -o yaml` prints it.
    pub(crate) fn is_copy(&self) -> bool {
        let metadata = self.object.metadata();
        !metadata.uid.is_empty()
            || !metadata.resource_version.is_empty()
            || !metadata.owner_references.is_empty()
    }

    /// The same, not bound to the object it was made from.
    pub(crate) fn without_identity(&self) -> Self {
        let mut new = self.clone();
        let metadata = new.object.metadata_mut();
        metadata.uid.clear();
        metadata.resource_version.clear();
        if let Some(Value::Object(metadata)) = new.json.get_mut("metadata") {
            metadata.remove("uid");
            metadata.remove("resourceVersion");
        }
        new
    }

    /// Removes an owner from its metadata.
    pub(crate) fn remove_owner(&mut self, uid: &str) {
        let metadata = self.object.metadata_mut();
        metadata.owner_references.retain(|owner| owner.uid != uid);
        if let Some(Value::Array(owners)) = self.json.pointer_mut("/metadata/ownerReferences") {
            owners.retain(|owner| owner["uid"] != uid);
        }
    }

    /// File and line of one of its fields.
    pub(super) fn location_of(&self, path: &str) -> String {
        self.position.at(self.tree.line_of(path)).to_string()
    }

    /// The text of one of its fields.
    pub(super) fn text_of(&self, path: &str) -> Option<&str> {
        self.tree.value_at(path).text()
    }

    /// File, line and name, to put in front of what went wrong with it.
    pub(crate) fn location(&self) -> String {
        format!("{}: {}", self.position, self.reference())
    }
}

/// Reads all documents of all texts.
pub(super) fn read(texts: &[Text], namespace: Namespace<'_>, purpose: Purpose) -> Manifests {
    let mut reader = Reader::new(namespace, purpose);
    for Text { source, text } in texts {
        reader.text = text.as_deref().unwrap_or_default();
        let documents = match text {
            Ok(text) => bosun_yaml::each_document(&bosun_yaml::with_final_newline(text)),
            Err(error) => vec![Err(error.clone())],
        };
        let several = documents.len() > 1;
        for (index, document) in documents.iter().enumerate() {
            let position = |line| DocumentPosition {
                source: source.clone(),
                document: several.then_some(index + 1),
                line,
            };
            match document {
                Ok(node) => reader.document(node, &position(node.line)),
                Err(YamlError { line, message, .. }) => {
                    reader.refuse(&position(*line), "", vec![mistake(*line, message.clone())]);
                }
            }
        }
    }
    reader.refuse_doubles();
    reader.found
}

/// Reads documents that a Kustomization has made.
pub(super) fn read_nodes(
    nodes: impl Iterator<Item = (YamlNode, DocumentPosition)>,
    namespace: Namespace<'_>,
    purpose: Purpose,
) -> Manifests {
    let mut reader = Reader::new(namespace, purpose);
    for (node, position) in nodes {
        reader.document(&node, &position);
    }
    reader.refuse_doubles();
    reader.found
}

struct Reader<'a> {
    namespace: Namespace<'a>,
    purpose: Purpose,
    schema: Schema,
    /// The file that is being read.
    text: &'a str,
    found: Manifests,
}

fn mistake(line: usize, message: impl Into<String>) -> Mistake {
    Mistake {
        line,
        message: message.into(),
    }
}

impl<'a> Reader<'a> {
    fn new(namespace: Namespace<'a>, purpose: Purpose) -> Self {
        Self {
            namespace,
            purpose,
            schema: Schema::load(),
            text: "",
            found: Manifests {
                objects: Vec::new(),
                refused: Vec::new(),
            },
        }
    }

    fn refuse(&mut self, position: &DocumentPosition, what: &str, mistakes: Vec<Mistake>) {
        self.found.refused.push(RejectedDocument {
            purpose: self.purpose,
            position: position.clone(),
            what: what.to_owned(),
            mistakes,
        });
    }

    /// One document: an object, or a List of them.
    fn document(&mut self, node: &YamlNode, position: &DocumentPosition) {
        if !matches!(node.content, YamlContent::Mapping(_)) {
            let message = "expected an object with apiVersion, kind and metadata; is this a manifest?";
            return self.refuse(position, "", vec![mistake(node.line, message)]);
        }
        let kind = node.field("kind").and_then(YamlNode::text).unwrap_or_default();
        if kind.is_empty() && (node.field("services").is_some() || node.field("include").is_some()) {
            let message = "this is a Compose file; `bosun import compose FILE` turns it into manifests";
            return self.refuse(position, "", vec![mistake(node.line, message)]);
        }
        let is_list = kind == "List"
            || kind.strip_suffix("List").is_some_and(|item| {
                if is_custom(node) {
                    node.field("items").is_some()
                } else {
                    Kind::parse_word(item).is_some()
                }
            });
        if !is_list {
            if self.purpose == Purpose::DeleteIfFound
                && !is_custom(node)
                && AbsentKind::parse_word(kind).is_some()
            {
                return;
            }
            return match self.object(node, position) {
                Ok(object) => self.found.objects.push(object),
                Err(mistakes) => self.refuse(position, &named(node), mistakes),
            };
        }
        match node.field("items").map(|items| &items.content) {
            Some(YamlContent::Sequence(items)) => {
                for item in items {
                    self.document(item, &position.at(item.line));
                }
            }
            Some(YamlContent::Null) | None => {
                self.refuse(position, kind, vec![mistake(node.line, "items: missing")]);
            }
            Some(
                YamlContent::Bool(_)
                | YamlContent::Number(_)
                | YamlContent::Text(_)
                | YamlContent::Mapping(_),
            ) => {
                let message = "items: expected a list of objects";
                self.refuse(position, kind, vec![mistake(node.line_of("items"), message)]);
            }
        }
    }

    fn object(&self, node: &YamlNode, position: &DocumentPosition) -> Result<ManifestObject, Vec<Mistake>> {
        if let Some(mistake) = unknown_kind(node) {
            return Err(vec![mistake]);
        }
        let mut json = version_1::stored(node.to_json());
        if self.purpose.deletes() {
            json = identity(&json);
        }
        server_fields::remove(&mut json);
        let (mut object, unknown) =
            Object::from_any_json(json.clone()).map_err(|error| vec![self.explained(node, &error)])?;
        let mut mistakes = Vec::new();
        for path in unknown {
            let hint = self.schema.suggest(object.kind(), &path);
            let hint = hint.map_or_else(String::new, |hint| format!("; did you mean {hint:?}?"));
            mistakes.push(mistake(
                node.line_of(&path),
                format!("{path}: unknown field{hint}"),
            ));
        }
        if let Err((path, message)) = place_in_namespace(self.namespace, &mut object, &mut json) {
            mistakes.push(mistake(node.line_of(path), message));
        }
        let metadata = object.metadata();
        let may_be_generated = !self.purpose.deletes() && !metadata.generate_name.is_empty();
        if metadata.name.is_empty() && !may_be_generated {
            let message = format!(
                "metadata.name: missing; every {} needs a name",
                object.kind_name()
            );
            mistakes.push(mistake(node.line_of("metadata"), message));
        }
        if mistakes.is_empty() {
            Ok(ManifestObject {
                object,
                json,
                tree: node.clone(),
                position: position.clone(),
            })
        } else {
            Err(mistakes)
        }
    }

    /// A value of the wrong type, as it is written in the file, and what it should have been.
    fn explained(&self, node: &YamlNode, error: &SchemaError) -> Mistake {
        let SchemaError { path, expected, .. } = error;
        let (line, value) = (node.line_of(path), node.value_at(path));
        if let Some((line, cause)) = self.cause_in(value) {
            return mistake(line, format!("{path}: {cause}"));
        }
        let (Some(written), Some(expected)) = (&value.written, expected) else {
            return mistake(line, error.to_string());
        };
        let is_number = matches!(value.content, YamlContent::Number(_));
        let sort = if is_number { "number" } else { "truth value" };
        let way_out = if expected == "a string" {
            format!("; write it in quotes: \"{written}\"")
        } else {
            String::new()
        };
        mistake(
            line,
            format!("{path}: expected {expected}, found the {sort} {written}{way_out}"),
        )
    }

    /// What in a text is probably the cause that it stands where something else belongs, and on which line.
    fn cause_in(&self, value: &YamlNode) -> Option<(usize, String)> {
        let text = value.text()?;
        let cause = text.lines().find_map(bosun_yaml::likely_cause)?;
        // Columns are those of the file.
        let lines = (1..).zip(self.text.lines()).skip(value.line - 1);
        let mut causes = lines
            .take(text.lines().count())
            .filter_map(|(line, text)| Some((line, bosun_yaml::likely_cause(text)?)));
        Some(causes.next().unwrap_or((value.line, cause)))
    }

    /// Two objects of one name would overwrite each other, so neither is sent; the same object twice counts once.
    fn refuse_doubles(&mut self) {
        let mut by_key: BTreeMap<Key, Vec<ManifestObject>> = BTreeMap::new();
        let mut order = Vec::new();
        for object in std::mem::take(&mut self.found.objects) {
            let key = object.object.key();
            let same = by_key.entry(key.clone()).or_default();
            if key.object_name().is_empty() || same.iter().all(|other| other.json != object.json) {
                same.push(object);
                order.push(key);
            }
        }
        for key in order {
            let same = by_key.get_mut(&key).map(std::mem::take).unwrap_or_default();
            if key.object_name().is_empty() || same.len() < 2 {
                self.found.objects.extend(same);
                continue;
            }
            for (index, object) in same.iter().enumerate() {
                let path = "metadata.name";
                let other = &same[usize::from(index == 0)];
                let message = format!(
                    "{path}: another {key}, with other content, stands at {}; rename or remove one",
                    other.location_of(path)
                );
                let mistakes = vec![mistake(object.tree.line_of(path), message)];
                self.refuse(&object.position, &named(&object.tree), mistakes);
            }
        }
    }
}

/// Fills in the namespace an object is meant for; refuses one that contradicts the command line.
fn place_in_namespace(
    namespace: Namespace<'_>,
    object: &mut Object,
    json: &mut Value,
) -> Result<(), (&'static str, String)> {
    if !object.kind().info().namespaced {
        // Charts give one to every object.
        object.metadata_mut().namespace.clear();
        if let Some(metadata) = json.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("namespace");
        }
        return Ok(());
    }
    let written = object.metadata().namespace.clone();
    if written.is_empty() {
        namespace.name.clone_into(&mut object.metadata_mut().namespace);
        if let Some(metadata) = json.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.insert("namespace".to_owned(), namespace.name.into());
        }
        return Ok(());
    }
    if namespace.explicit && written != namespace.name {
        let message = format!(
            "metadata.namespace: is {written:?}, but the command says --namespace {}; change one of them",
            namespace.name
        );
        return Err(("metadata.namespace", message));
    }
    Ok(())
}

/// The file of a Kustomization has a group like that of a custom object.
fn is_custom(node: &YamlNode) -> bool {
    let api_version = node.field("apiVersion").and_then(YamlNode::text);
    server_fields::is_custom(api_version.filter(|text| !text.starts_with("kustomize.config.k8s.io/")))
}

/// What a document calls itself: `Job hello`.
fn named(node: &YamlNode) -> String {
    let name = node.field("metadata").and_then(|metadata| metadata.field("name"));
    let words = [node.field("kind"), name]
        .into_iter()
        .flatten()
        .filter_map(YamlNode::text);
    words.collect::<Vec<_>>().join(" ")
}

/// The mistake of a document whose kind Bosun lacks, whatever its version.
fn unknown_kind(node: &YamlNode) -> Option<Mistake> {
    let kind = node.field("kind").and_then(YamlNode::text)?;
    let mut known = Kind::ALL.iter().map(|kind| kind.info().kind);
    if kind.is_empty() || is_custom(node) || known.clone().any(|known| known == kind) {
        return None;
    }
    if let Some(absent) = AbsentKind::parse_word(kind) {
        return Some(mistake(
            node.line_of("kind"),
            format!("kind: {}", absent.advice()),
        ));
    }
    if kind == "Kustomization" {
        let message = "kind: a Kustomization is no object; `bosun apply -k FOLDER` applies its folder";
        return Some(mistake(node.line_of("kind"), message));
    }
    if kind == "PodSecurityPolicy" {
        let message = "kind: Kubernetes has removed PodSecurityPolicy; leave it out, and give the namespace the label \
                       pod-security.kubernetes.io/enforce";
        return Some(mistake(node.line_of("kind"), message));
    }
    // Short kinds of other programs are near to ours by chance: a Mode is no Node.
    let is_typing_error = |known: &&str| {
        let mut letters = known.chars().zip(kind.chars());
        letters
            .next()
            .is_some_and(|(one, other)| one.eq_ignore_ascii_case(&other))
    };
    // People also write what the command line takes: pod, jobs, cm.
    let hint = match Kind::parse_word(kind) {
        Some(kind) => Some(kind.info().kind),
        None => nearest(kind, &mut known).filter(is_typing_error),
    };
    let hint = hint.map_or_else(String::new, |hint| format!("; did you mean {hint:?}?"));
    let message = format!("kind: Bosun has no kind {kind:?}{hint}");
    Some(mistake(node.line_of("kind"), message))
}

/// Kind and name of an object, and nothing else of it.
fn identity(object: &Value) -> Value {
    let metadata = &object["metadata"];
    json!({
        "apiVersion": object["apiVersion"],
        "kind": object["kind"],
        "metadata": {"name": metadata["name"], "namespace": metadata["namespace"]},
    })
}
