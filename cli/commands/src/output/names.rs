//! How kinds and objects are named in output.

use bosun_proto::{Key, Kind, Object};

/// `job.batch/x`, `pod/x`: how an object is named in answers. `name` is that of its key.
pub(crate) fn reference(kind: Kind, name: &str) -> String {
    let (kind, name) = kind_and_name(&Key::new(kind, "", name));
    format!("{kind}/{name}")
}

/// The [`reference`](fn@reference) to an object.
pub(crate) fn reference_to(object: &Object) -> String {
    reference(object.kind(), &object.key().name)
}

/// The two parts of a reference. The version that a custom key may ask for is in neither.
pub(crate) fn kind_and_name(key: &Key) -> (String, String) {
    match (key.kind, key.name.split_once('/'), key.name.rsplit_once('/')) {
        (Kind::CustomObject, Some((kind, _)), Some((_, name))) => (kind.to_lowercase(), name.to_owned()),
        (kind, ..) => (qualified(kind), key.name.to_string()),
    }
}

/// `job.batch`, `pod`: a kind as a word that is unique over all groups.
pub(crate) fn qualified(kind: Kind) -> String {
    let info = kind.info();
    if info.group.is_empty() {
        info.singular.to_owned()
    } else {
        format!("{}.{}", info.singular, info.group)
    }
}
