//! Keeps the content of Secrets, the secrets of invitations, data keys and backups out of logs and messages: the Debug forms do not
//! have them, and errors do not repeat values.

use std::fmt;

use crate::api::{BackupPart, DataKey, InvitationProof};
use crate::core_v1::Secret;
use crate::json::SchemaError;
use crate::kind::Kind;
use crate::log::BackupHead;
use crate::node::{CsiVolume, ProjectedToken};

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Annotations are left out as well: the one with the last applied manifest repeats the content.
        let metadata = self.metadata.clone().unwrap_or_default();
        let data = self.data.iter().map(|(key, value)| (key, value.len()));
        let texts = self.string_data.iter().map(|(key, value)| (key, value.len()));
        formatter
            .debug_struct("Secret")
            .field("namespace", &metadata.namespace)
            .field("name", &metadata.name)
            .field("uid", &metadata.uid)
            .field("resource_version", &metadata.resource_version)
            .field("type", &self.r#type)
            .field("bytes_by_key", &data.chain(texts).collect::<Vec<_>>())
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for InvitationProof {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("InvitationProof")
            .field("invitation", &self.invitation)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for CsiVolume {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("CsiVolume")
            .field("obstacle", &self.obstacle)
            .field("attachment_uid", &self.attachment_uid)
            .field("expand_to_bytes", &self.expand_to_bytes)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("DataKey")
            .field("number", &self.number)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for BackupPart {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("BackupPart")
            .field("bytes", &self.content.len())
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for BackupHead {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("BackupHead")
            .field("version", &self.version)
            .field("entry_format", &self.entry_format)
            .field("time", &self.time)
            .field("applied_index", &self.applied_index)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for ProjectedToken {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("ProjectedToken")
            .field("audience", &self.audience)
            .finish_non_exhaustive()
    }
}

/// The error, without the wrong value if that may be part of a Secret's content.
pub(crate) fn without_content(kind: Kind, error: SchemaError) -> SchemaError {
    let message = if kind != Kind::Secret {
        return error;
    } else if error.path.starts_with("data") {
        "expected text in base64 (plain text belongs into stringData); what was found is not repeated here"
    } else if error.path.starts_with("stringData") {
        "expected a text, in quotes if it looks like a number; what was found is not repeated here"
    } else {
        return error;
    };
    SchemaError::at(error.path, message)
}
