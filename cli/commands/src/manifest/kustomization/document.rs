//! Reads YAML as Kustomize does, and keeps the lines of each document for messages about the finished object.
//!
//! Kustomize has two YAML readers, and both read some scalars without quotes differently from Bosun.

use super::super::rejected_document::DocumentPosition;
use super::super::source;
use super::Unsupported;
use anyhow::{Result, anyhow, bail};
use bosun_yaml::{YamlContent, YamlError, YamlField, YamlNode, YamlStyle};
use serde_json::Value;
use std::path::Path;
use std::rc::Rc;

/// The words that YAML 1.1 reads as booleans, in addition to `true` and `false`.
const TRUE_WORDS: [&str; 8] = ["y", "Y", "yes", "Yes", "YES", "on", "On", "ON"];
const FALSE_WORDS: [&str; 8] = ["n", "N", "no", "No", "NO", "off", "Off", "OFF"];

/// A document of a file, or a generated one.
#[derive(Clone)]
pub(super) struct Document {
    /// The current content. The steps of a Kustomization change it.
    pub(super) json: Value,
    /// The content as it was written.
    pub(super) tree: YamlNode,
    pub(super) position: DocumentPosition,
    /// Whether it is an item of a List.
    pub(super) is_item: bool,
    /// The lines of the whole file.
    lines: Rc<[String]>,
}

/// All documents of a file.
pub(super) fn read(path: &Path) -> Result<Vec<Document>> {
    let mut documents = Vec::new();
    for source::Text { source, text } in source::read_all(&[path.to_owned()], false)? {
        documents.extend(parse(&source, &text.map_err(|error| located(&source, &error))?)?);
    }
    Ok(documents)
}

/// All documents of a text, with the items of a List in place of the List. `source` names the text in messages.
pub(super) fn parse(source: &str, text: &str) -> Result<Vec<Document>> {
    let nodes = bosun_yaml::documents(text).map_err(|error| located(source, &error))?;
    let lines: Rc<[String]> = text.lines().map(str::to_owned).collect();
    check_separators(source, &lines, &nodes)?;
    let mut documents = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        documents.extend(items(node).into_iter().map(|item| Document {
            json: item.to_json(),
            tree: item.clone(),
            position: DocumentPosition {
                source: source.to_owned(),
                document: (nodes.len() > 1).then_some(index + 1),
                line: item.line,
            },
            is_item: !std::ptr::eq(item, node),
            lines: Rc::clone(&lines),
        }));
    }
    Ok(documents)
}

/// Kustomize splits a file at each line `---`, and reads only the first document of each part.
fn check_separators(source: &str, lines: &[String], nodes: &[YamlNode]) -> Result<()> {
    let has_content = |line: &String| {
        let rest = line.strip_prefix("---").unwrap_or_default().trim();
        !rest.is_empty() && !rest.starts_with('#')
    };
    let shares_line = (2..)
        .zip(lines.iter().skip(1))
        .find(|(_, line)| has_content(line));
    let is_joined = |pair: &&[YamlNode]| {
        let between = lines.get(pair[0].line..pair[1].line).unwrap_or_default();
        !between.iter().any(|line| line.starts_with("---"))
    };
    let joined = nodes.windows(2).find(is_joined).map(|pair| pair[1].line);
    if let Some(line) = shares_line.map(|(number, _)| number).or(joined) {
        bail!(Unsupported(format!(
            "{source}:{line}: Kustomize refuses or skips this document; put a line with only --- before it"
        )));
    }
    Ok(())
}

fn located(source: &str, error: &YamlError) -> anyhow::Error {
    anyhow!("{source}:{}: {}", error.line, error.message)
}

fn items(node: &YamlNode) -> Vec<&YamlNode> {
    let kind = node.field("kind").and_then(YamlNode::text).unwrap_or_default();
    match node.field("items").map(|list| &list.content) {
        Some(YamlContent::Sequence(list)) if kind.ends_with("List") => list.iter().flat_map(items).collect(),
        _ => vec![node],
    }
}

impl Document {
    /// A document that the Kustomization in `file` has generated.
    pub(super) fn generated(file: &str, json: Value) -> Self {
        Self {
            tree: with_lines(&json, None, 1),
            json,
            position: DocumentPosition {
                source: file.to_owned(),
                document: None,
                line: 1,
            },
            is_item: false,
            lines: Rc::default(),
        }
    }

    pub(super) fn api_version(&self) -> &str {
        self.json["apiVersion"].as_str().unwrap_or_default()
    }

    pub(super) fn kind(&self) -> &str {
        self.json["kind"].as_str().unwrap_or_default()
    }

    /// A text in the metadata; empty if it is absent.
    pub(super) fn metadata_text(&self, field: &str) -> &str {
        self.json["metadata"][field].as_str().unwrap_or_default()
    }

    /// The current content, with the lines of the fields that were written.
    pub(super) fn into_node(self) -> (YamlNode, DocumentPosition) {
        let node = with_lines(&self.json, Some(&self.tree), self.tree.line);
        (node, self.position)
    }

    /// The written content by the rules of YAML 1.1, which Kustomize uses for kustomization files and JSON patches.
    pub(super) fn as_yaml_1_1(&self) -> Value {
        self.node_as_yaml_1_1(&self.tree)
    }

    fn node_as_yaml_1_1(&self, node: &YamlNode) -> Value {
        let boolean = |text: &str, line: usize| {
            let is_word = TRUE_WORDS.contains(&text) || FALSE_WORDS.contains(&text);
            // If the line has the word in both forms, text is the safe choice: a field for a boolean refuses it.
            let is_quoted = || {
                ['"', '\'']
                    .iter()
                    .any(|quote| self.line(line).contains(&format!("{quote}{text}{quote}")))
            };
            (is_word && self.is_unquoted(text, line) && !is_quoted()).then(|| TRUE_WORDS.contains(&text))
        };
        let entry = |field: &YamlField| {
            let name = boolean(&field.name, field.line).map_or(field.name.clone(), |flag| flag.to_string());
            (name, self.node_as_yaml_1_1(&field.value))
        };
        match &node.content {
            YamlContent::Text(text) => boolean(text, node.line).map_or_else(|| node.to_json(), Value::Bool),
            YamlContent::Sequence(items) => items.iter().map(|item| self.node_as_yaml_1_1(item)).collect(),
            YamlContent::Mapping(fields) => fields.iter().map(entry).collect(),
            YamlContent::Null | YamlContent::Bool(_) | YamlContent::Number(_) => node.to_json(),
        }
    }

    /// Refuses a manifest with a value whose type Kustomize changes: it prints `2024-01-01` as `2024-01-01T00:00:00Z`, and `{a: }` as
    /// `{a: ""}`.
    pub(super) fn check_scalars(&self) -> Result<()> {
        // Kustomize takes the annotations of the object itself as they are written.
        let metadata = self.tree.field("metadata");
        let annotations = metadata.and_then(|metadata| metadata.field("annotations"));
        let mut pending = vec![&self.tree];
        while let Some(node) = pending.pop() {
            if let YamlContent::Sequence(items) = &node.content {
                pending.extend(items);
            } else if annotations.is_none_or(|annotations| !std::ptr::eq(annotations, node)) {
                pending.extend(node.fields().iter().map(|field| &field.value));
                let omitted = node
                    .fields()
                    .iter()
                    .find(|field| field.value.style == YamlStyle::Omitted);
                if let Some(YamlField { name, line, .. }) =
                    omitted.filter(|_| node.style == YamlStyle::Braces)
                {
                    bail!(Unsupported(format!(
                        "{}: {name}: Kustomize reads a missing value in braces as text; write null or \"\"",
                        self.position.at(*line)
                    )));
                }
            }
            if let Some(text) = node.text()
                && is_time_or_number(text)
                && node.style == YamlStyle::Plain
            {
                bail!(Unsupported(format!(
                    "{}: Kustomize does not read {text} as text; write it in quotes",
                    self.position.at(node.line)
                )));
            }
        }
        Ok(())
    }

    /// Replaces the values of `labels` or `annotations` by their text in the file: the number `1.50` becomes `"1.50"`.
    pub(super) fn spell_out(&mut self, field: &str) -> Result<()> {
        let pairs = self
            .tree
            .field("metadata")
            .and_then(|metadata| metadata.field(field));
        for YamlField { name, line, value } in pairs.map_or(&[][..], YamlNode::fields) {
            let text = match value.text().or(value.written.as_deref()) {
                Some(text) => text,
                None if value.style == YamlStyle::Omitted && !self.is_item => "",
                None => bail!(Unsupported(format!(
                    "{}: metadata.{field}.{name}: Kustomize turns this value into text; write it in quotes, or remove the entry with \
                     a JSON patch",
                    self.position.at(*line)
                ))),
            };
            self.json["metadata"][field][name] = text.into();
        }
        Ok(())
    }

    /// Whether the file has a JSON patch that begins like JSON, but is YAML.
    pub(super) fn is_false_json(&self) -> bool {
        let text = self.lines.join("\n");
        text.trim_start().starts_with('[') && serde_json::from_str::<Value>(&text).is_err()
    }

    /// The tree does not say how the name of a field was written, so this looks at the line.
    fn is_unquoted(&self, text: &str, line: usize) -> bool {
        let line = self.line(line);
        line.match_indices(text).any(|(start, _)| {
            let (before, after) = (&line[..start], &line[start + text.len()..]);
            (before.is_empty() || before.ends_with([' ', '[', '{', ',']))
                && (after.is_empty() || after.starts_with([' ', ']', '}', ',', ':']))
        })
    }

    fn line(&self, number: usize) -> &str {
        self.lines
            .get(number.saturating_sub(1))
            .map_or("", String::as_str)
    }
}

/// `2024-01-01`, `2024-01-01 10:00:00`, `1_000` or `089`. Kustomize leaves a time like `2024-01-01T10:00:00Z` as it is.
fn is_time_or_number(text: &str) -> bool {
    let has_parts = |text: &str, separator: char| {
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        text.split(separator).count() == 3 && text.split(separator).all(is_digits)
    };
    let (date, time) = text.split_once(' ').unwrap_or((text, "0:0:0"));
    let is_time = date.find('-') == Some(4) && has_parts(date, '-') && has_parts(time, ':');
    let is_number = text.starts_with(|first: char| first.is_ascii_digit())
        && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'_');
    is_time || is_number
}

/// A value as a tree. Each part gets the line of the same part of `written`, or else the line of its parent.
fn with_lines(value: &Value, written: Option<&YamlNode>, parent_line: usize) -> YamlNode {
    let line = written.map_or(parent_line, |node| node.line);
    let item = |(index, item): (usize, &Value)| match written.map(|node| &node.content) {
        Some(YamlContent::Sequence(items)) => with_lines(item, items.get(index), line),
        _ => with_lines(item, None, line),
    };
    let field = |(name, value): (&String, &Value)| {
        let old = written.and_then(|node| node.fields().iter().find(|field| field.name == *name));
        YamlField {
            name: name.clone(),
            line: old.map_or(line, |field| field.line),
            value: with_lines(value, old.map(|field| &field.value), line),
        }
    };
    let content = match value {
        Value::Null => YamlContent::Null,
        Value::Bool(flag) => YamlContent::Bool(*flag),
        Value::Number(number) => YamlContent::Number(number.clone()),
        Value::String(text) => YamlContent::Text(text.clone()),
        Value::Array(items) => YamlContent::Sequence(items.iter().enumerate().map(item).collect()),
        Value::Object(fields) => YamlContent::Mapping(fields.iter().map(field).collect()),
    };
    let unchanged = written.filter(|node| node.written.is_some() && node.to_json() == *value);
    YamlNode {
        line,
        content,
        written: unchanged.and_then(|node| node.written.clone()),
        style: YamlStyle::Plain,
    }
}
