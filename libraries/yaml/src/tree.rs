//! Owns the tree a manifest is read into: plain JSON data in which every value still knows its line. Turning text into this
//! tree is `yaml`'s part, giving it a meaning is `strict`'s.

use serde_json::{Map, Number, Value};

/// A value and the line it began on.
#[derive(Clone, Debug)]
pub struct YamlNode {
    /// The line in the file, from 1.
    pub line: usize,
    /// What stands there.
    pub content: YamlContent,
    /// A number or truth value as it is written in the file, where 81111e1 stands for 811110.0.
    pub written: Option<Box<str>>,
    /// How the value is written.
    pub style: YamlStyle,
}

/// The notation of a value. It means nothing in YAML, but it changes what Kustomize prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum YamlStyle {
    /// None of the others.
    Plain,
    /// A text in quotes, or in a block after `|`.
    Quoted,
    /// A text in a block after `>`.
    Folded,
    /// A null without any text, as in `env:`.
    Omitted,
    /// A mapping in braces.
    Braces,
}

/// The data of a node.
#[derive(Clone, Debug)]
pub enum YamlContent {
    /// Nothing: `null`, `~` or no text.
    Null,
    /// A truth value.
    Bool(bool),
    /// A whole or fractional number.
    Number(Number),
    /// Text.
    Text(String),
    /// A list.
    Sequence(Vec<YamlNode>),
    /// Named fields in the order written; names are unique.
    Mapping(Vec<YamlField>),
}

/// One named field of a mapping.
#[derive(Clone, Debug)]
pub struct YamlField {
    /// The field's name.
    pub name: String,
    /// The line the name stands on, from 1.
    pub line: usize,
    /// The field's value.
    pub value: YamlNode,
}

impl YamlNode {
    /// A value of which no more is known.
    pub(crate) fn new(line: usize, content: YamlContent) -> Self {
        Self {
            line,
            content,
            written: None,
            style: YamlStyle::Plain,
        }
    }

    /// The value of a field, when this is a mapping that has it.
    pub fn field(&self, name: &str) -> Option<&YamlNode> {
        self.fields()
            .iter()
            .find(|field| field.name == name)
            .map(|field| &field.value)
    }

    /// The fields of a mapping; none for anything else.
    pub fn fields(&self) -> &[YamlField] {
        match &self.content {
            YamlContent::Mapping(fields) => fields,
            YamlContent::Null
            | YamlContent::Bool(_)
            | YamlContent::Number(_)
            | YamlContent::Text(_)
            | YamlContent::Sequence(_) => &[],
        }
    }

    /// The text, when this is text.
    pub fn text(&self) -> Option<&str> {
        match &self.content {
            YamlContent::Text(text) => Some(text),
            YamlContent::Null
            | YamlContent::Bool(_)
            | YamlContent::Number(_)
            | YamlContent::Sequence(_)
            | YamlContent::Mapping(_) => None,
        }
    }

    /// The same data without lines.
    pub fn to_json(&self) -> Value {
        match &self.content {
            YamlContent::Null => Value::Null,
            YamlContent::Bool(value) => Value::Bool(*value),
            YamlContent::Number(number) => Value::Number(number.clone()),
            YamlContent::Text(text) => Value::String(text.clone()),
            YamlContent::Sequence(items) => Value::Array(items.iter().map(YamlNode::to_json).collect()),
            YamlContent::Mapping(fields) => {
                let fields = fields
                    .iter()
                    .map(|field| (field.name.clone(), field.value.to_json()));
                Value::Object(fields.collect::<Map<_, _>>())
            }
        }
    }

    /// The line of the field at `path` (`spec.template.spec.containers[0].image`), or of its nearest enclosing value that
    /// exists. A map key that contains dots (a label) is found too, because each step takes the longest name that fits.
    pub fn line_of(&self, path: &str) -> usize {
        self.nearest(path).0
    }

    /// The value at `path`, or its nearest enclosing one that exists.
    pub fn value_at(&self, path: &str) -> &YamlNode {
        self.nearest(path).1
    }

    fn nearest(&self, path: &str) -> (usize, &YamlNode) {
        let mut node = self;
        let mut line = self.line;
        let mut rest = path.trim_start_matches('.');
        while !rest.is_empty() {
            let Some((next_line, next, after)) = node.step(rest) else {
                break;
            };
            line = next_line;
            node = next;
            rest = after.trim_start_matches('.');
        }
        (line, node)
    }

    /// Follows the first step of `path`: the line of what it leads to, its value, and the path that remains.
    fn step<'tree, 'path>(&'tree self, path: &'path str) -> Option<(usize, &'tree YamlNode, &'path str)> {
        match &self.content {
            YamlContent::Sequence(items) => {
                let (inside, after) = path.strip_prefix('[')?.split_once(']')?;
                let item = items.get(inside.parse::<usize>().ok()?)?;
                Some((item.line, item, after))
            }
            YamlContent::Mapping(fields) => {
                let bracketed = path.strip_prefix('[').and_then(|inside| inside.split_once(']'));
                let fitting = fields.iter().filter_map(|field| {
                    if let Some((inside, after)) = bracketed {
                        return (inside.trim_matches(['"', '\'']) == field.name).then_some((field, after));
                    }
                    let after = path.strip_prefix(field.name.as_str())?;
                    (after.is_empty() || after.starts_with(['.', '['])).then_some((field, after))
                });
                let (field, after) = fitting.max_by_key(|(field, _)| field.name.len())?;
                Some((field.line, &field.value, after))
            }
            YamlContent::Null | YamlContent::Bool(_) | YamlContent::Number(_) | YamlContent::Text(_) => None,
        }
    }
}
