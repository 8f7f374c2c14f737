//! The choice of a client between an error, a warning and silence for fields that the schema does not have.

/// What becomes of fields that the kind does not have. Source: Kubernetes' parameter `fieldValidation`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UnknownFields {
    /// The request is refused.
    #[default]
    Refuse,
    /// They are left out, and a warning names each.
    Warn,
    /// They are left out.
    Drop,
}

impl UnknownFields {
    /// The warnings about fields that were left out, by their paths; or why the request cannot be done.
    pub fn warnings_or_error(self, unknown: &[String]) -> Result<Vec<String>, String> {
        let named = unknown.iter().map(|path| format!("unknown field \"{path}\""));
        match self {
            Self::Refuse if !unknown.is_empty() => {
                // Kubernetes' words, which clients look for.
                let all: Vec<_> = named.collect();
                Err(format!("strict decoding error: {}", all.join(", ")))
            }
            Self::Warn => Ok(named.collect()),
            Self::Refuse | Self::Drop => Ok(Vec::new()),
        }
    }
}
