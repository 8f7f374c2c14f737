//! Owns `-k`: gives the objects that `kustomize build` gives, or none. Bosun builds the common Kustomizations itself, without plugins
//! and without the network, and leaves the others to an installed Kustomize.
//!
//! Like Kustomize, all steps work on documents. Only the finished documents are checked against Bosun's kinds. The rules are those of
//! Kustomize 5.8, also where they surprise; `recorded_tests.rs` compares them with its answers.

mod document;
mod fields;
mod folded;
mod generators;
mod installed;
mod json_patch;
mod layer;
mod metadata;
mod notation;
mod order;
mod overrides;
mod patches;
mod pattern;
mod references;
mod renamed_steps;
mod resource;
mod shared_values;
mod strategic_merge;
mod target;

#[cfg(test)]
mod recorded_tests;
#[cfg(test)]
mod tests;

use self::document::Document;
use super::{Manifests, Namespace, Purpose, strict};
use crate::output::terminal::Terminal;
use anyhow::Result;
use std::path::Path;

/// Kustomize may be able to build the Kustomization, but Bosun cannot, or cannot be sure of the same result.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Unsupported(String);

/// The result of a Kustomization.
struct Output {
    documents: Vec<Document>,
    /// What Kustomize would have refused, although its meaning is clear.
    warnings: Vec<String>,
}

/// Reads the objects of the Kustomization in a folder, and prints warnings about it.
///
/// # Errors
/// The Kustomization cannot be read or built, or has no object.
pub(crate) fn load_kustomization(
    folder: &Path,
    namespace: Namespace<'_>,
    purpose: Purpose,
    terminal: Terminal,
) -> Result<Manifests> {
    let documents = match layer::build_top(folder) {
        Ok(output) => {
            for warning in &output.warnings {
                terminal.warning(warning);
            }
            output.documents
        }
        Err(error) if error.is::<Unsupported>() => installed::build(folder, &error)?,
        Err(error) => return Err(error),
    };
    let manifests = manifests(documents, namespace, purpose);
    for warning in renamed_steps::warnings(manifests.objects.iter().map(|found| &found.object)) {
        terminal.warning(&warning);
    }
    manifests.checked(purpose, || format!("{}: no object in it", folder.display()))
}

/// Checks finished documents like those of `-f`.
fn manifests(documents: Vec<Document>, namespace: Namespace<'_>, purpose: Purpose) -> Manifests {
    let nodes = documents.into_iter().map(Document::into_node);
    strict::read_nodes(nodes, namespace, purpose)
}
