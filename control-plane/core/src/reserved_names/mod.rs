//! The names that begin with `bosun.dev/`, and what a client's request may do to those in an object's metadata.
//!
//! Controllers and agents do not write through this admission. The values are checked by the rules of each kind.

mod table;

use std::collections::BTreeMap;

use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Kind, Object};
use serde_json::Value;

pub use self::table::NAMES;
use crate::kinds::metadata::LAST_APPLIED;
use crate::kinds::volume_holder;

const PREFIX: &str = "bosun.dev/";

/// One row of the table.
#[derive(Debug)]
pub struct ReservedName {
    /// The whole name. A `*` at the end stands for any text.
    pub name: &'static str,
    /// Where the name has a meaning. In any other place, it is a user's own name.
    pub place: Place,
    /// Who may write it.
    pub writer: Writer,
    /// What it says, in Markdown.
    pub meaning: &'static str,
}

/// Where a name stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// An annotation of objects of these kinds.
    Annotation(&'static [Kind]),
    /// An annotation of the namespace with the cluster's settings.
    Setting,
    /// A label of objects of this kind.
    Label(Kind),
    /// A finalizer of objects of this kind.
    Finalizer(Kind),
    /// The type of a condition of these kinds.
    Condition(&'static [Kind]),
    /// An entry in `status.declaredFeatures` of a Node.
    Feature,
    /// No key of a stored object, but what the text says.
    Other(&'static str),
}

/// Who may write a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// Clients, as with any other name.
    Users,
    /// Clients and servers. The name is in nobody's manifest, so only a request that is based on the stored object removes it.
    Commands,
    /// Clients, by a patch or an edit, and servers. The value asks for work once, so a manifest that has it is an outdated export.
    Requests,
    /// Clients may set and change the value. Only the servers remove it.
    Administrators,
    /// The client that creates the object, and later only the servers.
    Creator,
    /// Admission, which derives the value from the rest of the object.
    Admission,
    /// `access::confinement`, which needs the caller and so enforces its own rule.
    Confinement,
    /// Only the servers.
    Servers,
    /// Only the agent of a node.
    Agents,
}

/// Removes the records of servers and agents from a client's new object, so that the output of `get -o yaml` can be created again.
pub(crate) fn drop_records(object: &mut Object) {
    let forged: Vec<_> = keys_of(object)
        .filter(|(row, _)| matches!(row.writer, Writer::Requests | Writer::Servers | Writer::Agents))
        .map(|(row, key)| (row, key.clone()))
        .collect();
    for (row, key) in forged {
        row.map_mut(object.metadata_mut()).remove(&key);
    }
}

/// Undoes the changes that a client may not make. `sent` still has the uid and the version that the client has sent.
pub(crate) fn keep_stored(stored: &Object, sent: &mut Object) {
    for (key, row) in forbidden_changes(stored, sent) {
        let map = row.map_mut(sent.metadata_mut());
        match row.map(stored.metadata()).get(&key) {
            Some(value) => map.insert(key, value.clone()),
            None => map.remove(&key),
        };
    }
    for finalizer in &stored.metadata().finalizers {
        let is_lost = is_manifest(sent) && !sent.metadata().finalizers.contains(finalizer);
        if is_lost && find(finalizer, |place| place == Place::Finalizer(stored.kind())).is_some() {
            sent.metadata_mut().finalizers.push(finalizer.clone());
        }
    }
}

/// The warnings about what [`keep_stored`] undoes. A manifest that leaves a name out gets none.
pub(crate) fn warnings(stored: &Object, sent: &Object) -> Vec<String> {
    let warning = |(key, row): (String, &ReservedName)| {
        let is_omitted = !row.map(sent.metadata()).contains_key(&key);
        let field = if row.is_label() { "labels" } else { "annotations" };
        let change = if is_omitted { "removal" } else { "change" };
        (!is_omitted || !is_manifest(sent)).then(|| {
            format!("metadata.{field}[{key}]: the {change} is ignored, because Bosun maintains this value")
        })
    };
    let changes = forbidden_changes(stored, sent).into_iter();
    changes.filter_map(warning).collect()
}

fn forbidden_changes(stored: &Object, sent: &Object) -> BTreeMap<String, &'static ReservedName> {
    let is_forbidden = |(row, key): &(&ReservedName, &String)| {
        let value = row.map(sent.metadata()).get(*key);
        value != row.map(stored.metadata()).get(*key)
            && match row.writer {
                Writer::Users | Writer::Confinement => false,
                Writer::Commands => value.is_none() && is_manifest(sent),
                Writer::Requests => is_manifest(sent) || is_applied_by_client(stored, sent, key),
                Writer::Administrators => value.is_none(),
                Writer::Creator | Writer::Admission | Writer::Servers | Writer::Agents => {
                    *key != volume_holder::ANNOTATION || !volume_holder::is_given_up(stored, sent)
                }
            }
    };
    let keys = keys_of(stored).chain(keys_of(sent)).filter(is_forbidden);
    keys.map(|(row, key)| (key.clone(), row)).collect()
}

/// Whether the client has not read the stored object, and so cannot mean to remove what it leaves out. `kubectl replace` adds only the
/// version to a manifest. The result of a patch, an apply or an edit also has the uid.
fn is_manifest(sent: &Object) -> bool {
    sent.metadata().uid.is_empty() || sent.metadata().resource_version.is_empty()
}

/// Whether `kubectl apply` has changed an annotation. It sends a patch, and records its manifest in the object.
fn is_applied_by_client(stored: &Object, sent: &Object, key: &str) -> bool {
    let in_manifest = |object: &Object| {
        let manifest: Value = serde_json::from_str(object.metadata().annotations.get(LAST_APPLIED)?).ok()?;
        Some(manifest["metadata"]["annotations"][key].as_str()?.to_owned())
    };
    match sent.metadata().annotations.get(key) {
        Some(value) => in_manifest(sent).as_ref() == Some(value),
        None => in_manifest(stored).is_some() && in_manifest(sent).is_none(),
    }
}

/// Removes the names of [`Writer::Requests`] from a manifest for server-side apply, so that its manager never owns them.
pub(crate) fn drop_requests(kind: Kind, manifest: &mut Value) {
    if let Some(Value::Object(annotations)) = manifest.pointer_mut("/metadata/annotations") {
        let is_here = |place| matches!(place, Place::Annotation(kinds) if kinds.contains(&kind));
        annotations.retain(|key, _| find(key, is_here).is_none_or(|row| row.writer != Writer::Requests));
    }
}

/// The annotations by which users have chosen something for this object.
pub(crate) fn chosen_by_users(object: &Object) -> BTreeMap<String, String> {
    let chosen = keys_of(object).filter(|(row, _)| row.writer == Writer::Users && !row.is_label());
    chosen
        .map(|(_, key)| (key.clone(), object.metadata().annotations[key].clone()))
        .collect()
}

/// The annotations and labels of an object that have a row.
fn keys_of(object: &Object) -> impl Iterator<Item = (&'static ReservedName, &String)> {
    let kind = object.kind();
    let metadata = object.metadata();
    let is_annotation = move |place| {
        matches!(place, Place::Annotation(kinds) if kinds.contains(&kind))
            || (place == Place::Setting && kind == Kind::Namespace && metadata.name == SETTINGS_NAMESPACE)
    };
    let is_label = move |place| place == Place::Label(kind);
    let annotations = metadata.annotations.keys();
    let labels = metadata.labels.keys();
    annotations
        .filter_map(move |key| Some((find(key, is_annotation)?, key)))
        .chain(labels.filter_map(move |key| Some((find(key, is_label)?, key))))
}

fn find(key: &str, is_here: impl Fn(Place) -> bool) -> Option<&'static ReservedName> {
    if !key.starts_with(PREFIX) {
        return None;
    }
    let has_name = |name: &str| {
        name.strip_suffix('*')
            .map_or(key == name, |start| key.starts_with(start))
    };
    NAMES.iter().find(|row| is_here(row.place) && has_name(row.name))
}

impl ReservedName {
    fn is_label(&self) -> bool {
        matches!(self.place, Place::Label(_))
    }

    fn map<'a>(&self, metadata: &'a ObjectMeta) -> &'a BTreeMap<String, String> {
        if self.is_label() {
            &metadata.labels
        } else {
            &metadata.annotations
        }
    }

    fn map_mut<'a>(&self, metadata: &'a mut ObjectMeta) -> &'a mut BTreeMap<String, String> {
        if self.is_label() {
            &mut metadata.labels
        } else {
            &mut metadata.annotations
        }
    }
}
