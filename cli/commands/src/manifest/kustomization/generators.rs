//! ConfigMaps and Secrets that a Kustomization makes from files, env files and literals. Their names get a hash of their content, so that a
//! change makes new objects, and the objects that use them change, too. Source of the rules and of the hash: kustomize.

use super::super::source;
use super::Unsupported;
use super::document::Document;
use super::fields::{self, Kustomization};
use super::layer::Layer;
use super::notation::Notation;
use super::resource::{History, Resource, mapping};
use super::shared_values::SharedValues;
use anyhow::{Context as _, Result, bail};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bosun_identity::sha256;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

/// In front of UTF-8 text by some editors.
const BYTE_ORDER_MARK: &str = "\u{feff}";
/// kustomize breaks longer values in base64 into lines of this length, and they count for the hash.
const BASE64_LINE: usize = 70;
/// How many digits of the hash a name gets.
const HASH_DIGITS: usize = 10;

const ENTRY_FIELDS: [&str; 9] = [
    "name",
    "namespace",
    "behavior",
    "files",
    "literals",
    "envs",
    "env",
    "options",
    "type",
];

/// Carries out `configMapGenerator` and `secretGenerator`.
pub(super) fn generate(kustomization: &Kustomization, layer: &mut Layer) -> Result<()> {
    let of_all = Options::read(kustomization.value("generatorOptions"))?;
    for (field, kind) in [("configMapGenerator", "ConfigMap"), ("secretGenerator", "Secret")] {
        for entry in kustomization.list(field)? {
            fields::object(entry, field, &ENTRY_FIELDS)?;
            let name = fields::text(&entry["name"], &format!("{field}.name"))?;
            if name.is_empty() {
                bail!("{field}: each needs a name");
            }
            let context = || format!("{field}: {name}");
            let options = Options::read(&entry["options"])
                .with_context(context)?
                .or(&of_all);
            let data = data(kustomization, entry).with_context(context)?;
            let object = object(kind, entry, &options, &data).with_context(context)?;
            let resource = Resource {
                document: Document::generated(&kustomization.file, object),
                history: History {
                    is_generated: true,
                    needs_hash: !options.has_plain_name,
                    ..History::default()
                },
                shared: SharedValues::default(),
                notation: Notation::default(),
            };
            let behavior = fields::text(&entry["behavior"], "behavior").with_context(context)?;
            add(resource, &behavior, layer).with_context(context)?;
        }
    }
    Ok(())
}

/// What holds for all generators, or one of them.
#[derive(Clone, Default)]
struct Options {
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    is_immutable: bool,
    /// Its name gets no hash.
    has_plain_name: bool,
}

impl Options {
    fn read(options: &Value) -> Result<Self> {
        if options.is_null() {
            return Ok(Self::default());
        }
        let known = ["labels", "annotations", "immutable", "disableNameSuffixHash"];
        fields::object(options, "options", &known)?;
        Ok(Self {
            labels: fields::pairs(&options["labels"], "labels")?,
            annotations: fields::pairs(&options["annotations"], "annotations")?,
            is_immutable: fields::flag(&options["immutable"], "immutable")?,
            has_plain_name: fields::flag(&options["disableNameSuffixHash"], "disableNameSuffixHash")?,
        })
    }

    /// Adds what holds for all generators and is not set here.
    fn or(mut self, of_all: &Self) -> Self {
        for (own, others) in [
            (&mut self.labels, &of_all.labels),
            (&mut self.annotations, &of_all.annotations),
        ] {
            for (name, value) in others {
                own.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
        self.is_immutable |= of_all.is_immutable;
        self.has_plain_name |= of_all.has_plain_name;
        self
    }
}

type Data = BTreeMap<String, Vec<u8>>;

/// The content of a ConfigMap or Secret.
fn data(kustomization: &Kustomization, entry: &Value) -> Result<Data> {
    let mut found = Vec::new();
    let mut env_files = fields::texts(&entry["envs"], "envs")?;
    env_files.extend(entry["env"].as_str().map(str::to_owned));
    for name in env_files {
        let content = source::read_bytes(&kustomization.own_file(&name)?)?;
        let content = String::from_utf8(content).with_context(|| format!("{name} is not UTF-8"))?;
        for line in content.trim_start_matches(BYTE_ORDER_MARK).split('\n') {
            let line = line.strip_suffix('\r').unwrap_or(line).trim_start();
            if line.is_empty() || line.starts_with(['#', '=']) {
                continue;
            }
            let Some((key, value)) = line.split_once('=') else {
                bail!(Unsupported(format!("{name}: {line}: write NAME=VALUE")));
            };
            found.push((key.to_owned(), value.as_bytes().to_vec()));
        }
    }
    for literal in fields::texts(&entry["literals"], "literals")? {
        let Some((key, value)) = literal.split_once('=') else {
            bail!("literals: {literal}: write NAME=VALUE");
        };
        found.push((key.to_owned(), without_quotes(value).as_bytes().to_vec()));
    }
    for file in fields::texts(&entry["files"], "files")? {
        let (key, path) = match file.split_once('=') {
            Some((_, path)) if path.contains('=') => {
                bail!("files: {file}: write PATH or NAME=PATH, with one =")
            }
            Some((key, path)) => (key.to_owned(), path),
            None => (file_name(&file), file.as_str()),
        };
        found.push((key, source::read_bytes(&kustomization.own_file(path)?)?));
    }
    let mut data = Data::new();
    for (key, value) in found {
        if key.is_empty() {
            bail!("a value has no name");
        }
        if data.insert(key.clone(), value).is_some() {
            bail!("{key} is given twice");
        }
    }
    Ok(data)
}

fn file_name(path: &str) -> String {
    let name = Path::new(path).file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// A value without the quotes around it, as a shell would pass it on.
fn without_quotes(value: &str) -> &str {
    let inner = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
    inner('"').or_else(|| inner('\'')).unwrap_or(value)
}

fn object(kind: &str, entry: &Value, options: &Options, data: &Data) -> Result<Value> {
    let mut object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": entry["name"]}});
    let namespace = fields::text(&entry["namespace"], "namespace")?;
    if !namespace.is_empty() {
        object["metadata"]["namespace"] = namespace.into();
    }
    for (field, pairs) in [("labels", &options.labels), ("annotations", &options.annotations)] {
        if !pairs.is_empty() {
            object["metadata"][field] = json!(pairs);
        }
    }
    if options.is_immutable {
        object["immutable"] = true.into();
    }
    let stated_type = fields::text(&entry["type"], "type")?;
    if kind == "Secret" {
        let kind_of_secret = if stated_type.is_empty() {
            "Opaque"
        } else {
            &stated_type
        };
        object["type"] = kind_of_secret.into();
        object["data"] = json!({});
    } else if !stated_type.is_empty() {
        bail!("type: only Secrets have one");
    }
    for (key, value) in data {
        match std::str::from_utf8(value) {
            Ok(text) if kind == "ConfigMap" => object["data"][key] = text.into(),
            _ => {
                let field = if kind == "Secret" { "data" } else { "binaryData" };
                object[field][key] = base64_lines(value).into();
            }
        }
    }
    Ok(object)
}

/// Adds a generated object, or changes the one of that name.
fn add(new: Resource, behavior: &str, layer: &mut Layer) -> Result<()> {
    if !["", "create", "merge", "replace"].contains(&behavior) {
        bail!(Unsupported(format!(
            "behavior: {behavior:?} is none of create, merge and replace"
        )));
    }
    let mut existing = layer
        .resources
        .iter_mut()
        .filter(|resource| resource.is_named_by(&new.document));
    match (behavior, existing.next(), existing.next()) {
        (_, Some(one), Some(other)) => bail!("the name may mean {one} or {other}; use a current name"),
        ("" | "create", None, _) => layer.resources.push(new),
        ("" | "create", Some(_), _) => {
            bail!("there is one already; with behavior: merge or replace, the generator changes it")
        }
        (_, None, _) => bail!(
            "behavior is {behavior}, but there is no such {}; check its name and namespace",
            new.kind()
        ),
        (_, Some(old), _) => {
            // All other fields of the old object are lost, such as `type`, `immutable` and `stringData`.
            let mut json = new.document.json;
            let before = &old.document.json;
            for field in ["labels", "annotations"] {
                inherit(&mut json["metadata"], &before["metadata"], field)?;
            }
            if behavior == "merge" {
                super::folded::refuse_changes(&old.document)?;
                inherit(&mut json, before, "data")?;
                inherit(&mut json, before, "binaryData")?;
            }
            let metadata = mapping(&mut json["metadata"]);
            for field in ["name", "namespace"] {
                match old.document.metadata_text(field) {
                    "" => metadata.remove(field),
                    text => metadata.insert(field.to_owned(), text.into()),
                };
            }
            old.document.json = json;
            old.history.is_generated = true;
            old.history.needs_hash &= new.history.needs_hash;
        }
    }
    Ok(())
}

/// Adds the entries of a field of `old` that `new` does not have.
fn inherit(new: &mut Value, old: &Value, field: &str) -> Result<()> {
    let entries = mapping(&mut new[field]);
    for (name, value) in old[field].as_object().into_iter().flatten() {
        if !value.is_string() {
            bail!(Unsupported(format!(
                "{field}.{name}: expected text, found {value}; write it in quotes"
            )));
        }
        entries.entry(name).or_insert_with(|| value.clone());
    }
    if entries.is_empty() {
        mapping(new).remove(field);
    }
    Ok(())
}

/// The name of a ConfigMap or Secret with the hash of its content.
pub(super) fn hashed_name(object: &Value) -> String {
    let or_empty = |field: &str| object.get(field).cloned().unwrap_or_else(|| "".into());
    // The keys of each object are sorted.
    let mut hashed = BTreeMap::from([
        ("kind", or_empty("kind")),
        ("name", "".into()),
        ("data", or_empty("data")),
    ]);
    let optional = if object["kind"] == "Secret" {
        hashed.insert("type", or_empty("type"));
        "stringData"
    } else {
        "binaryData"
    };
    if object[optional].is_object() {
        hashed.insert(optional, object[optional].clone());
    }
    let text = json!(hashed).to_string();
    // As Go writes JSON.
    let text = [
        ('<', "\\u003c"),
        ('>', "\\u003e"),
        ('&', "\\u0026"),
        ('\u{2028}', "\\u2028"),
        ('\u{2029}', "\\u2029"),
    ]
    .into_iter()
    .fold(text, |text, (sign, escaped)| text.replace(sign, escaped));
    let digits: String = sha256(text.as_bytes())
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .take(HASH_DIGITS)
        .map(|digit| char::from(b"gh2k456789mbcdtf"[usize::from(digit)]))
        .collect();
    format!(
        "{}-{digits}",
        object["metadata"]["name"].as_str().unwrap_or_default()
    )
}

fn base64_lines(bytes: &[u8]) -> String {
    let text = BASE64_STANDARD.encode(bytes);
    if text.len() < BASE64_LINE {
        return text;
    }
    let mut lines = String::with_capacity(text.len() + text.len() / BASE64_LINE + 1);
    let mut rest = text.as_str();
    while !rest.is_empty() {
        let (line, after) = rest.split_at_checked(BASE64_LINE).unwrap_or((rest, ""));
        lines.push_str(line);
        lines.push('\n');
        rest = after;
    }
    lines
}
