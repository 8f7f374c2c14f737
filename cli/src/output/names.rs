//! How kinds and objects are named in output.

use bosun_proto::Kind;

/// `job.batch/x`, `pod/x`: how an object is named in answers.
pub(crate) fn reference(kind: Kind, name: &str) -> String {
    format!("{}/{name}", qualified(kind))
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
