//! What is wrong with one field of an object. The rules of the kinds find such errors, and a refusal lists them.

/// Begins with the phrase of Kubernetes on which operators recreate an object.
pub(crate) const IMMUTABLE: &str = "field is immutable and may not be changed";

/// What is wrong with one field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldError {
    /// Where: `spec.template.spec.containers[0].name`.
    pub field: String,
    /// The kind of error; becomes the cause's reason.
    pub kind: FieldErrorKind,
    /// What is wrong and what would be right.
    pub message: String,
}

/// The kinds of field errors, as Kubernetes names them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldErrorKind {
    /// A value is missing.
    Required,
    /// The value is malformed or out of range.
    Invalid,
    /// The value has another type than the schema of a custom kind says.
    TypeInvalid,
    /// The value is none of the allowed ones.
    NotSupported,
    /// The field may not be set here.
    Forbidden,
    /// The value is there twice.
    Duplicate,
    /// The value is too long.
    TooLong,
    /// There are too many.
    TooMany,
}

impl FieldErrorKind {
    /// The reason of a cause in a Status.
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Self::Required => "FieldValueRequired",
            Self::Invalid => "FieldValueInvalid",
            Self::TypeInvalid => "FieldValueTypeInvalid",
            Self::NotSupported => "FieldValueNotSupported",
            Self::Forbidden => "FieldValueForbidden",
            Self::Duplicate => "FieldValueDuplicate",
            Self::TooLong => "FieldValueTooLong",
            Self::TooMany => "FieldValueTooMany",
        }
    }

    /// The words that start the message.
    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::Required => "Required value",
            Self::Invalid | Self::TypeInvalid => "Invalid value",
            Self::NotSupported => "Unsupported value",
            Self::Forbidden => "Forbidden",
            Self::Duplicate => "Duplicate value",
            Self::TooLong => "Too long",
            Self::TooMany => "Too many",
        }
    }
}

impl FieldError {
    /// A field error; `field` is the path from the object's root.
    pub fn new(kind: FieldErrorKind, field: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            field: field.into(),
            kind,
            message: message.into(),
        }
    }

    /// A missing value.
    pub fn required(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self::new(FieldErrorKind::Required, field, message)
    }

    /// A malformed value, or one out of range.
    pub fn invalid(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self::new(FieldErrorKind::Invalid, field, message)
    }

    /// A field that may not be set, or not be changed.
    pub fn forbidden(field: impl Into<String>, message: impl Into<String>) -> Self {
        Self::new(FieldErrorKind::Forbidden, field, message)
    }

    /// A value that is none of the allowed ones.
    pub fn not_supported(field: impl Into<String>, value: &str, allowed: &[&str]) -> Self {
        let message = format!("\"{value}\" is not supported; use one of: {}", allowed.join(", "));
        Self::new(FieldErrorKind::NotSupported, field, message)
    }
}

impl std::fmt::Display for FieldError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}: {}", self.field, self.kind.words(), self.message)
    }
}
