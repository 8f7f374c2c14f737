//! Owns the way from the files people write to objects that can be sent: read, parse, check strictly, and tell what is wrong
//! with its file, document, line and field. A document that is refused does not keep the others back. What the server alone can
//! judge (defaults, validity) is left to it.

mod explain;
mod field_suggestion;
mod kustomization;
mod rejected_document;
mod server_fields;
mod source;
mod strict;

pub(crate) use kustomization::load_kustomization;
pub use rejected_document::RejectedDocument;
pub(crate) use server_fields::authored;
pub use strict::ManifestObject;

use crate::failure::UsageError;
use anyhow::{Result, bail};
use bosun_proto::Kind;
use std::path::PathBuf;

/// What a command reads manifests for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// `apply`.
    Apply,
    /// `create`.
    Create,
    /// `delete`, for which only kind, namespace and name count.
    Delete,
    /// `delete --ignore-not-found`. Documents of kinds that Bosun does not have name nothing.
    DeleteIfFound,
    /// `run`.
    Run,
}

impl Purpose {
    /// What has not happened to a refused document.
    fn participle(self) -> &'static str {
        match self {
            Self::Apply => "applied",
            Self::Create => "created",
            Self::Delete | Self::DeleteIfFound => "deleted",
            Self::Run => "run",
        }
    }

    /// Whether objects are only named.
    fn deletes(self) -> bool {
        match self {
            Self::Delete | Self::DeleteIfFound => true,
            Self::Apply | Self::Create | Self::Run => false,
        }
    }
}

/// What files hold.
#[derive(Debug)]
pub struct Manifests {
    /// The objects that can be sent, in order; at least one, except for [`Purpose::DeleteIfFound`].
    pub objects: Vec<ManifestObject>,
    /// The documents that cannot.
    pub refused: Vec<RejectedDocument>,
}

/// Reads all objects of the given files, in order. `namespace` is that of objects which name none; when it was given on the
/// command line (`explicit`), objects of other namespaces are refused.
///
/// # Errors
/// A file that does not exist. When no object remains, one error that tells why.
pub fn load(
    paths: &[PathBuf],
    recursive: bool,
    namespace: Namespace<'_>,
    purpose: Purpose,
) -> Result<Manifests> {
    if paths.is_empty() {
        return Err(UsageError::new("name at least one manifest with -f FILE; - is standard input").into());
    }
    let texts = source::read_all(paths, recursive)?;
    let manifests = strict::read(&texts, namespace, purpose);
    manifests.checked(purpose, || {
        let sources: Vec<&str> = texts.iter().map(|text| text.source.as_str()).collect();
        format!(
            "{}: no object in it; a manifest has at least apiVersion, kind and metadata.name",
            sources.join(", ")
        )
    })
}

impl Manifests {
    /// The same manifests if a command can go on with them. Definitions come first, or last if they are deleted.
    ///
    /// # Errors
    /// No object remains: the reasons, or the text of `nothing_found` if no document was refused.
    fn checked(mut self, purpose: Purpose, nothing_found: impl FnOnce() -> String) -> Result<Self> {
        self.objects.sort_by_key(|manifest| {
            (manifest.object.kind() == Kind::CustomResourceDefinition) == purpose.deletes()
        });
        let may_be_empty = purpose == Purpose::DeleteIfFound && self.refused.is_empty();
        if !self.objects.is_empty() || may_be_empty {
            return Ok(self);
        }
        if self.refused.is_empty() {
            bail!(nothing_found());
        }
        let lines: Vec<String> = self.refused.iter().map(ToString::to_string).collect();
        bail!(lines.join("\n"))
    }
}

/// The namespace a command works in.
#[derive(Clone, Copy, Debug)]
pub struct Namespace<'a> {
    /// Its name.
    pub name: &'a str,
    /// It was given on the command line.
    pub explicit: bool,
}

#[cfg(test)]
#[path = "manifest_tests.rs"]
mod tests;
