//! The annotation that holds back a Job, or the rollout of a Deployment, until other objects of its namespace are ready for it.

use bosun_proto::meta_v1::ObjectMeta;

use crate::validation::check::Check;
use crate::validation::names;

/// Names what has to come first: `job/migrate, deployment/db`.
pub const DEPENDS_ON_ANNOTATION: &str = "bosun.dev/depends-on";
/// With the value `true`, says that a claim has the data that its pods need.
pub const FILLED_ANNOTATION: &str = "bosun.dev/filled";
/// A waiting object checks each of them every second.
const DEPENDENCIES_MAX: usize = 100;

/// What is waited for, with the name of the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dependency<'a> {
    /// The Job has succeeded.
    Job(&'a str),
    /// All pods of the Deployment are up to date and available.
    Available(&'a str),
    /// The Deployment has a running pod, and no outdated one.
    Started(&'a str),
    /// The claim has [`FILLED_ANNOTATION`].
    Filled(&'a str),
}

/// What [`DEPENDS_ON_ANNOTATION`] names. The error says what is wrong with it.
pub fn dependencies(metadata: &ObjectMeta) -> Result<Vec<Dependency<'_>>, String> {
    let Some(text) = metadata.annotations.get(DEPENDS_ON_ANNOTATION) else {
        return Ok(Vec::new());
    };
    if text.split(',').count() > DEPENDENCIES_MAX {
        return Err(format!("names more than {DEPENDENCIES_MAX} objects: name fewer"));
    }
    text.split(',').map(|entry| dependency(entry.trim())).collect()
}

fn dependency(entry: &str) -> Result<Dependency<'_>, String> {
    let (object, state) = entry.split_once('=').unwrap_or((entry, ""));
    let (kind, name) = object.split_once('/').unwrap_or_default();
    let found = match (kind, state) {
        ("job", "") => Some(Dependency::Job(name)),
        ("deployment", "") => Some(Dependency::Available(name)),
        ("deployment", "started") => Some(Dependency::Started(name)),
        ("pvc", "") => Some(Dependency::Filled(name)),
        _ => None,
    };
    found.filter(|_| names::dns_subdomain(name).is_none()).ok_or_else(|| {
        let entry = names::quoted(entry);
        format!("cannot wait for {entry}: write job/NAME, deployment/NAME, deployment/NAME=started or pvc/NAME")
    })
}

/// Checks the annotation, at the place of the metadata.
pub(super) fn check(check: &mut Check, metadata: &ObjectMeta) {
    if let Err(problem) = dependencies(metadata) {
        check.invalid(&format!("annotations[{DEPENDS_ON_ANNOTATION}]"), problem);
    }
}
