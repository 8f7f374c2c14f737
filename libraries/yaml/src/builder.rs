//! Owns the building of a tree from the parser's events, within limits. No recursion on the way in, so no input can exhaust the
//! stack.

use crate::DuplicateField;
use crate::likely_cause::only_looks_like_space;
use crate::scalar;
use crate::tree::{YamlContent, YamlField, YamlNode, YamlStyle};
use granit_parser::{Event, ScalarStyle, StructureStyle, Tag};
use std::collections::{BTreeMap, BTreeSet};

/// How deep mappings and lists may be nested. The deepest Kubernetes field lies at about 20.
const DEPTH_MAX: usize = 64;
/// How many values one file may hold after aliases are expanded.
pub(crate) const VALUES_MAX: usize = 1_000_000;
/// How many bytes of text the anchors and aliases of one file may copy. More than ten of the largest objects.
const COPIED_BYTES_MAX: usize = 16 << 20;

/// A mapping in a list counts as this many values: decoded, it may be a container, which takes 1 KB however little it says.
const ELEMENT_VALUES: usize = 4;

/// How much a value holds.
#[derive(Clone, Copy, Default)]
struct Size {
    /// With field names.
    values: usize,
    /// Of text.
    bytes: usize,
}

/// A mapping or list that has begun and not ended.
struct OpenNode {
    anchor: usize,
    line: usize,
    style: YamlStyle,
    kind: OpenNodeKind,
}

enum OpenNodeKind {
    Sequence(Vec<YamlNode>),
    Mapping {
        fields: Vec<YamlField>,
        names: BTreeSet<String>,
        key: Option<(String, usize)>,
        merges: Vec<YamlNode>,
    },
}

/// Why a document cannot be built. The reader adds the line.
pub(crate) struct BuildError {
    pub(crate) message: String,
    pub(crate) duplicate: Option<DuplicateField>,
}

impl From<String> for BuildError {
    fn from(message: String) -> Self {
        Self {
            message,
            duplicate: None,
        }
    }
}

impl From<&str> for BuildError {
    fn from(message: &str) -> Self {
        Self::from(message.to_owned())
    }
}

/// The document under construction.
#[derive(Default)]
pub(crate) struct Builder {
    open: Vec<OpenNode>,
    anchors: BTreeMap<usize, (YamlNode, Size)>,
    document: Option<YamlNode>,
    values: usize,
    values_max: usize,
    copied_bytes: usize,
}

impl Builder {
    /// For a file that may hold this many values.
    pub(crate) fn new(values_max: usize) -> Self {
        Self {
            values_max,
            ..Self::default()
        }
    }

    /// Takes in the next event.
    pub(crate) fn event(&mut self, event: Event<'_>, line: usize) -> Result<(), BuildError> {
        match event {
            // An alias may only name an anchor of its own document.
            Event::DocumentStart(..) => {
                self.anchors.clear();
                Ok(())
            }
            Event::Alias(anchor) => {
                let Some(size) = self.anchors.get(&anchor).map(|(_, size)| *size) else {
                    return Err(
                        "an alias (*name) stands inside the value it names; write the value out".into(),
                    );
                };
                // Counted before it is copied, so that the copy is bounded too.
                self.count_copy(size)?;
                let named = self.anchors.get(&anchor).map(|(node, _)| node.clone());
                let copy = named.unwrap_or_else(|| YamlNode::new(line, YamlContent::Null));
                self.value(YamlNode { line, ..copy }, 0)
            }
            Event::Scalar(text, style, anchor, tag) => {
                let node = self.scalar(&text, style, tag.as_deref(), line)?;
                self.value(node, anchor)
            }
            Event::SequenceStart(_, anchor, tag) => {
                check_tag(tag.as_deref(), "seq")?;
                self.begin(OpenNode {
                    anchor,
                    line,
                    style: YamlStyle::Plain,
                    kind: OpenNodeKind::Sequence(Vec::new()),
                })
            }
            Event::MappingStart(style, anchor, tag) => {
                check_tag(tag.as_deref(), "map")?;
                let kind = OpenNodeKind::Mapping {
                    fields: Vec::new(),
                    names: BTreeSet::new(),
                    key: None,
                    merges: Vec::new(),
                };
                let style = match style {
                    StructureStyle::Block => YamlStyle::Plain,
                    StructureStyle::Flow => YamlStyle::Braces,
                };
                self.begin(OpenNode {
                    anchor,
                    line,
                    style,
                    kind,
                })
            }
            Event::SequenceEnd | Event::MappingEnd => self.end(),
            // The beginning and end of documents and of the stream; comments, which nobody has asked for.
            _ => Ok(()),
        }
    }

    fn scalar(
        &mut self,
        text: &str,
        style: ScalarStyle,
        tag: Option<&Tag>,
        line: usize,
    ) -> Result<YamlNode, String> {
        self.count(1)?;
        // Nobody sees that such a field is another one than without the character.
        if style == ScalarStyle::Plain && self.expects_name() && text.starts_with(only_looks_like_space) {
            return Err(format!(
                "the field name {text:?} begins with a character that only looks like a space"
            ));
        }
        let mut node = YamlNode::new(line, scalar_content(text, style, tag)?);
        if matches!(node.content, YamlContent::Bool(_) | YamlContent::Number(_)) {
            node.written = Some(text.into());
        }
        if style == ScalarStyle::Folded {
            node.style = YamlStyle::Folded;
        } else if style != ScalarStyle::Plain {
            node.style = YamlStyle::Quoted;
        } else if text.is_empty() {
            node.style = YamlStyle::Omitted;
        }
        Ok(node)
    }

    /// The document that has ended; `None` when it held nothing at all.
    pub(crate) fn take_document(&mut self) -> Option<YamlNode> {
        self.document.take()
    }

    /// Forgets what there is of a document that cannot be read.
    pub(crate) fn abandon(&mut self) {
        self.open.clear();
        self.anchors.clear();
        self.document = None;
    }

    /// Whether the file has reached its limit, so that no further document of it can be read.
    pub(crate) fn is_full(&self) -> bool {
        self.values > self.values_max || self.copied_bytes > COPIED_BYTES_MAX
    }

    fn count_copy(&mut self, size: Size) -> Result<(), String> {
        self.copied_bytes = self.copied_bytes.saturating_add(size.bytes);
        if self.copied_bytes > COPIED_BYTES_MAX {
            return Err(format!(
                "the anchors (&name) and aliases (*name) of the file copy more than {COPIED_BYTES_MAX} bytes; split the file"
            ));
        }
        self.count(size.values)
    }

    fn count(&mut self, values: usize) -> Result<(), String> {
        self.values = self.values.saturating_add(values);
        let limit = self.values_max;
        if self.values > limit {
            return Err(format!(
                "the file holds more than {limit} values once its aliases (*name) are expanded; split the file or write the values out"
            ));
        }
        Ok(())
    }

    /// Whether what comes next is the name of a field.
    fn expects_name(&self) -> bool {
        let open = self.open.last().map(|open| &open.kind);
        matches!(open, Some(OpenNodeKind::Mapping { key: None, .. }))
    }

    fn begin(&mut self, open: OpenNode) -> Result<(), BuildError> {
        self.count(1)?;
        if self.open.len() >= DEPTH_MAX {
            return Err(too_deep().into());
        }
        if self.expects_name() {
            return Err("a field name must be text, not a list or a mapping".into());
        }
        self.open.push(open);
        Ok(())
    }

    fn end(&mut self) -> Result<(), BuildError> {
        let open = self
            .open
            .pop()
            .ok_or("a list or mapping ends that did not begin")?;
        let content = match open.kind {
            OpenNodeKind::Sequence(items) => YamlContent::Sequence(items),
            OpenNodeKind::Mapping {
                mut fields,
                mut names,
                merges,
                ..
            } => {
                for field in merges.iter().flat_map(YamlNode::fields) {
                    if names.insert(field.name.clone()) {
                        fields.push(field.clone());
                    }
                }
                YamlContent::Mapping(fields)
            }
        };
        let mut node = YamlNode::new(open.line, content);
        node.style = open.style;
        self.value(node, open.anchor)
    }

    /// Puts a finished value where it belongs: a key, a field, a list item or the document itself.
    fn value(&mut self, node: YamlNode, anchor: usize) -> Result<(), BuildError> {
        if anchor != 0 {
            // An anchor keeps a copy, and so does each anchor around it.
            let size = size(&node);
            self.count_copy(size)?;
            self.anchors.insert(anchor, (node.clone(), size));
        }
        let open = self.open.last().map(|open| &open.kind);
        if matches!(open, Some(OpenNodeKind::Sequence(_))) {
            self.count(as_element(&node).values)?;
        }
        let depth = self.open.len() + depth(&node);
        if depth > DEPTH_MAX {
            return Err(
                format!("nested deeper than {DEPTH_MAX} levels once aliases (*name) are expanded").into(),
            );
        }
        let Some(open) = self.open.last_mut() else {
            self.document = Some(node);
            return Ok(());
        };
        match &mut open.kind {
            OpenNodeKind::Sequence(items) => items.push(node),
            OpenNodeKind::Mapping {
                fields,
                names,
                key,
                merges,
            } => match key.take() {
                None => {
                    let name = key_text(&node)?;
                    // Checked before the value is read, which may end many lines further down.
                    if name != "<<" && !names.insert(name.clone()) {
                        let first = fields.iter().find(|field| field.name == name);
                        let first = first.map_or(node.line, |field| field.line);
                        let duplicate = DuplicateField { name };
                        return Err(BuildError {
                            message: format!("{duplicate} (first in line {first}); remove one"),
                            duplicate: Some(duplicate),
                        });
                    }
                    *key = Some((name, node.line));
                }
                Some((name, _)) if name == "<<" => merges.extend(merge_sources(node)?),
                Some((name, line)) => fields.push(YamlField {
                    name,
                    line,
                    value: node,
                }),
            },
        }
        Ok(())
    }
}

/// What is said of a document with too many levels.
pub(crate) fn too_deep() -> String {
    format!("nested deeper than {DEPTH_MAX} levels; no Kubernetes object is")
}

/// What a value counts for besides its [`size`] when it is in a list.
fn as_element(node: &YamlNode) -> Size {
    let is_mapping = matches!(node.content, YamlContent::Mapping(_));
    Size {
        values: if is_mapping { ELEMENT_VALUES - 1 } else { 0 },
        bytes: 0,
    }
}

fn size(node: &YamlNode) -> Size {
    let single = |bytes| Size { values: 1, bytes };
    let sum = |left: Size, right: Size| Size {
        values: left.values + right.values,
        bytes: left.bytes + right.bytes,
    };
    match &node.content {
        YamlContent::Sequence(items) => items
            .iter()
            .flat_map(|item| [size(item), as_element(item)])
            .fold(single(0), sum),
        YamlContent::Mapping(fields) => fields
            .iter()
            .flat_map(|field| [single(field.name.len()), size(&field.value)])
            .fold(single(0), sum),
        YamlContent::Text(text) => single(text.len()),
        YamlContent::Null | YamlContent::Bool(_) | YamlContent::Number(_) => {
            single(node.written.as_deref().map_or(0, str::len))
        }
    }
}

/// How many levels of lists and mappings a value has; bounded, because the parts were checked before.
fn depth(node: &YamlNode) -> usize {
    match &node.content {
        YamlContent::Sequence(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        YamlContent::Mapping(fields) => 1 + fields.iter().map(|field| depth(&field.value)).max().unwrap_or(0),
        YamlContent::Null | YamlContent::Bool(_) | YamlContent::Number(_) | YamlContent::Text(_) => 0,
    }
}

fn scalar_content(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<YamlContent, String> {
    match tag {
        None if style == ScalarStyle::Plain => scalar::plain(text),
        None => Ok(YamlContent::Text(text.to_owned())),
        Some(tag) if tag.is_yaml_core_schema() => match tag.core_suffix().unwrap_or_default() {
            "str" => Ok(YamlContent::Text(text.to_owned())),
            "int" | "float" | "bool" | "null" => scalar::plain(text),
            _ => Err(unknown_tag(tag)),
        },
        // A lone `!` means: take it as written.
        Some(tag) if tag.handle().is_empty() && tag.suffix() == "!" => Ok(YamlContent::Text(text.to_owned())),
        Some(tag) => Err(unknown_tag(tag)),
    }
}

fn check_tag(tag: Option<&Tag>, expected: &str) -> Result<(), String> {
    match tag {
        Some(tag) if !(tag.is_yaml_core_schema_tag(expected)) => Err(unknown_tag(tag)),
        Some(_) | None => Ok(()),
    }
}

fn unknown_tag(tag: &Tag) -> String {
    format!("the YAML tag {tag} has no meaning in a manifest; remove it")
}

fn key_text(node: &YamlNode) -> Result<String, String> {
    match &node.content {
        YamlContent::Text(text) => Ok(text.clone()),
        YamlContent::Number(number) => Ok(number.to_string()),
        YamlContent::Bool(value) => Ok(value.to_string()),
        YamlContent::Null => Err("a field has no name before its colon".to_owned()),
        YamlContent::Sequence(_) | YamlContent::Mapping(_) => {
            Err("a field name must be text, not a list or a mapping".to_owned())
        }
    }
}

/// What a merge key (`<<`) takes fields from: one mapping or a list of them.
fn merge_sources(node: YamlNode) -> Result<Vec<YamlNode>, String> {
    let sources = match node.content {
        YamlContent::Sequence(items) => items,
        content => vec![YamlNode::new(node.line, content)],
    };
    if sources
        .iter()
        .all(|source| matches!(source.content, YamlContent::Mapping(_)))
    {
        Ok(sources)
    } else {
        Err("the merge key << needs a mapping or a list of mappings".to_owned())
    }
}
