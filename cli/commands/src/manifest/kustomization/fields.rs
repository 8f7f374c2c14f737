//! Reads the fields of a kustomization file strictly: a field that is unknown or of the wrong type would otherwise be ignored, and its
//! change would be missing.

use super::super::source;
use super::{Unsupported, document};
use anyhow::{Context as _, Result, bail};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// What the file in the folder may be called. Source: kustomize.
const FILE_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// The fields that are carried out, or mean nothing here: `crds` matters only to custom objects.
const FIELDS: [&str; 23] = [
    "apiVersion",
    "bases",
    "commonAnnotations",
    "commonLabels",
    "components",
    "configMapGenerator",
    "crds",
    "generatorOptions",
    "imageTags",
    "images",
    "kind",
    "labels",
    "metadata",
    "namePrefix",
    "nameSuffix",
    "namespace",
    "patches",
    "patchesJson6902",
    "patchesStrategicMerge",
    "replicas",
    "resources",
    "secretGenerator",
    "sortOptions",
];

/// A kustomization file.
pub(super) struct Kustomization {
    pub(super) folder: PathBuf,
    /// Its name for messages.
    pub(super) file: String,
    content: Value,
}

impl Kustomization {
    /// Reads the kustomization file in a folder.
    pub(super) fn read(folder: &Path) -> Result<Self> {
        let paths = FILE_NAMES.map(|name| folder.join(name));
        let paths: Vec<&PathBuf> = paths.iter().filter(|path| source::exists(path)).collect();
        let file = match paths[..] {
            [path] => path,
            [] => {
                refuse_remote(&folder.to_string_lossy())?;
                bail!("{} holds no {}", folder.display(), FILE_NAMES[0])
            }
            [one, other, ..] => bail!("both {} and {} exist; remove one", one.display(), other.display()),
        };
        let documents = document::read(file)?;
        let file = file.display().to_string();
        let document = match &documents[..] {
            [document] if document.json.is_object() => document,
            [] | [_] => bail!("{file}: expected an object with fields such as resources"),
            [..] => bail!(Unsupported(format!("{file}: expected one document"))),
        };
        let mut fields = document.tree.fields().iter();
        if let Some(other) = fields.find(|field| !FIELDS.contains(&field.name.as_str())) {
            bail!(Unsupported(format!(
                "{file}:{}: {}: Bosun does not know this field",
                other.line, other.name
            )));
        }
        Ok(Self {
            folder: folder.to_owned(),
            file,
            content: document.as_yaml_1_1(),
        })
    }

    /// Whether it changes the resources of the Kustomization that names it.
    pub(super) fn is_component(&self) -> bool {
        self.content["kind"] == "Component"
    }

    /// Whether `apiVersion` and `kind` are absent, or those that Kustomize expects.
    pub(super) fn has_known_type(&self) -> bool {
        let is = |field: &str, text: &str| self.content[field].as_str().is_none_or(|stated| stated == text);
        if self.is_component() {
            is("apiVersion", "kustomize.config.k8s.io/v1alpha1")
        } else {
            is("apiVersion", "kustomize.config.k8s.io/v1beta1") && is("kind", "Kustomization")
        }
    }

    /// The value of a field; null if it is absent.
    pub(super) fn value(&self, field: &str) -> &Value {
        &self.content[field]
    }

    /// Its value as text; empty if it is absent.
    pub(super) fn text(&self, field: &str) -> Result<String> {
        text(self.value(field), field)
    }

    /// The elements of a list.
    pub(super) fn list(&self, field: &str) -> Result<&[Value]> {
        list(self.value(field), field)
    }

    /// The path of a file or folder that the Kustomization names. Fails if nothing is there.
    pub(super) fn path(&self, name: &str) -> Result<PathBuf> {
        let path = self.folder.join(name);
        if name.is_empty() || !source::exists(&path) {
            refuse_remote(name)?;
            bail!("{name:?} is neither a file nor a folder");
        }
        Ok(path)
    }

    /// The path of a file that a generator reads. As with kubectl, it has to be in the folder: otherwise a Kustomization from somebody else
    /// could send the user's private files to the cluster.
    pub(super) fn own_file(&self, name: &str) -> Result<PathBuf> {
        let path = self.path(name)?;
        if !source::is_below(&path, &self.folder) {
            bail!(
                "{} is not in the folder of the Kustomization; copy it there",
                path.display()
            );
        }
        Ok(path)
    }
}

/// Kustomize fetches URLs and Git repositories.
fn refuse_remote(name: &str) -> Result<()> {
    let host = name.split(['/', ':']).next().unwrap_or_default();
    if name.contains("://") || host.contains('@') || host.eq_ignore_ascii_case("github.com") {
        bail!(Unsupported(format!(
            "{name}: Bosun fetches nothing over the network"
        )));
    }
    Ok(())
}

/// The value as an object that has only these fields. `what` names the value in errors.
pub(super) fn object<'v>(value: &'v Value, what: &str, known: &[&str]) -> Result<&'v Map<String, Value>> {
    let fields = value
        .as_object()
        .with_context(|| format!("{what}: expected an object"))?;
    match fields.keys().find(|name| !known.contains(&name.as_str())) {
        Some(other) => bail!(Unsupported(format!(
            "{what}: Bosun does not know the field {other}"
        ))),
        None => Ok(fields),
    }
}

fn list<'v>(value: &'v Value, what: &str) -> Result<&'v [Value]> {
    match value {
        Value::Null => Ok(&[]),
        Value::Array(items) => Ok(items),
        _ => bail!("{what}: expected a list"),
    }
}

pub(super) fn texts(value: &Value, what: &str) -> Result<Vec<String>> {
    list(value, what)?.iter().map(|item| text(item, what)).collect()
}

pub(super) fn text(value: &Value, what: &str) -> Result<String> {
    match value {
        Value::Null => Ok(String::new()),
        Value::String(text) => Ok(text.clone()),
        other => bail!("{what}: expected text, found {other}; write it in quotes"),
    }
}

pub(super) fn flag(value: &Value, what: &str) -> Result<bool> {
    match value {
        Value::Null => Ok(false),
        Value::Bool(flag) => Ok(*flag),
        _ => bail!("{what}: expected true or false"),
    }
}

/// Labels or annotations.
pub(super) fn pairs(value: &Value, what: &str) -> Result<BTreeMap<String, String>> {
    let Value::Object(fields) = value else {
        return match value {
            Value::Null => Ok(BTreeMap::new()),
            _ => bail!("{what}: expected an object"),
        };
    };
    let pair = |(name, value): (&String, &Value)| {
        let value = text(value, &format!("{what}.{name}"))?;
        Ok::<_, anyhow::Error>((name.clone(), value))
    };
    fields.iter().map(pair).collect()
}
