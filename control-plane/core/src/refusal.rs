//! Why a request is refused, in the terms of the Kubernetes API.

use bosun_proto::Key;
use bosun_proto::json::ReadJson;
use bosun_proto::meta_v1::{Status, StatusCause, StatusDetails};

use crate::field_error::FieldError;
use crate::kinds::namespace;
use crate::state::{Reason, Rejection};

/// Something that nobody has allowed somebody to do. Kubernetes names it like an object, also if there are no such objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Denial {
    /// The API group; empty for the core group.
    pub group: String,
    /// The plural name: `pods`. Empty for a path that names no kind of object.
    pub resource: String,
    /// Empty if the request names no object.
    pub name: String,
    /// Who may not do what, and what they can do instead.
    pub message: String,
}

impl std::fmt::Display for Denial {
    /// In the words of Kubernetes, which people search for.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            group,
            resource,
            name,
            message,
        } = self;
        if !resource.is_empty() {
            let dot = if group.is_empty() { "" } else { "." };
            write!(f, "{resource}{dot}{group} ")?;
            if !name.is_empty() {
                write!(f, "{name:?} ")?;
            }
            f.write_str("is ")?;
        }
        write!(f, "forbidden: {message}")
    }
}

/// A field that another manager has set to another value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagedField {
    /// The manager, in quotes, and the operation by which it set the field.
    pub manager: String,
    /// Where: `.spec.containers[name="c"].image`.
    pub field: String,
}

/// The Status that an admission webhook or policy has chosen, or that says why the review has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReviewRefusal {
    /// From 400 to 599.
    pub code: u16,
    /// May be empty.
    pub reason: String,
    /// The whole message.
    pub message: String,
    /// StatusDetails, or null.
    pub details: serde_json::Value,
}

impl ReviewRefusal {
    /// A refusal without details.
    pub fn new(code: u16, reason: &str, message: String) -> Self {
        Self {
            code,
            reason: reason.to_owned(),
            message,
            details: serde_json::Value::Null,
        }
    }

    fn to_status(&self) -> Status {
        Status {
            status: "Failure".into(),
            message: self.message.clone(),
            reason: self.reason.clone(),
            details: Option::<StatusDetails>::read(self.details.clone(), &mut Vec::new()).unwrap_or_default(),
            code: self.code.into(),
            ..Status::default()
        }
    }
}

impl From<ReviewRefusal> for Refusal {
    fn from(refusal: ReviewRefusal) -> Self {
        Self::Reviewed(Box::new(refusal))
    }
}

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// No such object.
    NotFound(Key),
    /// An object of that name exists.
    AlreadyExists(Key),
    /// The object has changed since it was read, or is not the one that the client meant.
    Conflict(Key, String),
    /// Server-side apply would change fields that other managers have set. Sorted by manager.
    Managed(Vec<ManagedField>),
    /// Fields are wrong.
    Invalid(Key, Vec<FieldError>),
    /// The request is not allowed.
    Forbidden(Key, String),
    /// The object cannot be created, because its namespace is being deleted.
    NamespaceTerminating(Key),
    /// No role allows it to the one who asks.
    Denied(Denial),
    /// An admission webhook or policy has refused it, or has failed.
    Reviewed(Box<ReviewRefusal>),
    /// A PodDisruptionBudget forbids the eviction for now.
    Blocked {
        /// The pod that was to go.
        pod: Key,
        /// The name of the budget.
        budget: String,
        /// What the budget needs, after its name.
        why: String,
    },
    /// The request is malformed.
    BadRequest(String),
    /// One field of the request is malformed: its name, and its problem.
    BadField(&'static str, String),
    /// A gRPC request names a kind that this server does not know. The client may be newer than the server.
    UnknownKind(String),
    /// The version is too old to watch or page from.
    Expired(String),
    /// The server has not reached the requested version, and did not within the time that a read waits.
    TooNew {
        /// What was asked for.
        asked: u64,
        /// What the server has.
        known: u64,
    },
    /// The leader has more writes to store than it can keep up with. Nothing was done. The client tries again later.
    Overloaded(String),
    /// The server cannot answer at present: a part that it needs does not respond, or it is shutting down.
    Unavailable(String),
    /// Only the leader can do it, and this server does not lead. Nothing was done, so the request can be sent to the
    /// leader.
    NotLed(String),
    /// It may have been done or not: check before repeating it.
    Undecided(String),
}

impl Refusal {
    /// The HTTP status code of this refusal in the Kubernetes API.
    pub fn code(&self) -> u16 {
        match self {
            Self::BadRequest(_) | Self::BadField(..) | Self::UnknownKind(_) => 400,
            Self::Forbidden(..) | Self::NamespaceTerminating(_) | Self::Denied(_) => 403,
            Self::Reviewed(refusal) => refusal.code,
            Self::NotFound(_) => 404,
            Self::AlreadyExists(_) | Self::Conflict(..) | Self::Managed(_) => 409,
            Self::Expired(_) => 410,
            Self::Invalid(..) => 422,
            Self::Blocked { .. } | Self::Overloaded(_) => 429,
            Self::Unavailable(_) | Self::NotLed(_) => 503,
            Self::Undecided(_) | Self::TooNew { .. } => 504,
        }
    }

    /// The one-word reason of this refusal in the Kubernetes API.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::BadRequest(_) | Self::BadField(..) | Self::UnknownKind(_) => "BadRequest",
            Self::Reviewed(refusal) if refusal.code >= 500 => "InternalError",
            Self::Forbidden(..) | Self::NamespaceTerminating(_) | Self::Denied(_) | Self::Reviewed(_) => {
                "Forbidden"
            }
            Self::NotFound(_) => "NotFound",
            Self::AlreadyExists(_) => "AlreadyExists",
            Self::Conflict(..) | Self::Managed(_) => "Conflict",
            Self::Expired(_) => "Expired",
            Self::Invalid(..) => "Invalid",
            Self::Blocked { .. } | Self::Overloaded(_) => "TooManyRequests",
            Self::Unavailable(_) | Self::NotLed(_) => "ServiceUnavailable",
            Self::Undecided(_) | Self::TooNew { .. } => "Timeout",
        }
    }

    /// The Status object clients get.
    pub fn to_status(&self) -> Status {
        if let Self::Reviewed(refusal) = self {
            return refusal.to_status();
        }
        let mut details = self.key().map(details_of).unwrap_or_default();
        if let Self::Denied(denial) = self {
            details.name.clone_from(&denial.name);
            details.group.clone_from(&denial.group);
            details.kind.clone_from(&denial.resource);
        }
        if let Self::Invalid(key, errors) = self {
            // Other refusals have the resource here. Source: apimachinery's errors; kubectl prints it.
            details.kind = key.kind_name().into();
            details.causes = errors.iter().map(cause).collect();
        }
        if let Self::BadField(field, problem) = self {
            details.causes.push(StatusCause {
                reason: "FieldValueInvalid".into(),
                message: problem.clone(),
                field: (*field).into(),
            });
        }
        if let Self::UnknownKind(message) = self {
            details.causes.push(StatusCause {
                reason: "UnknownKind".into(),
                message: message.clone(),
                field: String::new(),
            });
        }
        if let Self::NamespaceTerminating(_) = self {
            details.causes.push(StatusCause {
                reason: "NamespaceTerminating".into(),
                message: NAMESPACE_TERMINATING.into(),
                field: "metadata.namespace".into(),
            });
        }
        if let Self::Blocked { budget, why, .. } = self {
            details.causes.push(StatusCause {
                reason: "DisruptionBudget".into(),
                message: format!("The disruption budget {budget} {why}"),
                field: String::new(),
            });
        }
        if let Self::Managed(fields) = self {
            details.causes = fields.iter().map(managed_cause).collect();
        }
        if let Self::Overloaded(_) = self {
            details.retry_after_seconds = 1;
        }
        if let Self::TooNew { .. } = self {
            // Clients of Kubernetes recognise it by this.
            details.retry_after_seconds = 1;
            details.causes.push(StatusCause {
                reason: "ResourceVersionTooLarge".into(),
                message: "Too large resource version".into(),
                field: String::new(),
            });
        }
        Status {
            status: "Failure".into(),
            message: self.to_string(),
            reason: self.reason().into(),
            details: Some(details),
            code: self.code().into(),
            ..Status::default()
        }
    }

    /// The Status for a request about a custom kind with this plural, by which Kubernetes names the object.
    pub fn to_status_of_resource(&self, plural: &str) -> Status {
        let mut status = self.to_status();
        if let Some(key) = self
            .key()
            .filter(|key| key.kind == bosun_proto::Kind::CustomObject)
            && !matches!(self, Self::Invalid(..))
        {
            status.message = status.message.replacen(key.kind_name(), plural, 1);
            status.details.get_or_insert_default().kind = plural.into();
        }
        status
    }

    fn key(&self) -> Option<&Key> {
        match self {
            Self::NotFound(key)
            | Self::AlreadyExists(key)
            | Self::Conflict(key, _)
            | Self::Invalid(key, _)
            | Self::Forbidden(key, _)
            | Self::NamespaceTerminating(key)
            | Self::Blocked { pod: key, .. } => Some(key),
            Self::Managed(_)
            | Self::Denied(_)
            | Self::Reviewed(_)
            | Self::BadRequest(_)
            | Self::BadField(..)
            | Self::UnknownKind(_)
            | Self::Expired(_)
            | Self::TooNew { .. }
            | Self::Overloaded(_)
            | Self::Unavailable(_)
            | Self::NotLed(_)
            | Self::Undecided(_) => None,
        }
    }
}

/// The phrase of Kubernetes by which programs recognise an outdated write.
pub(crate) const MODIFIED: &str =
    "the object has been modified; please apply your changes to the latest version and try again";

const NAMESPACE_TERMINATING: &str = "its namespace takes nothing new because it is being terminated: create it in another one, or wait and recreate the namespace";

impl From<Rejection> for Refusal {
    fn from(rejection: Rejection) -> Self {
        let Rejection { key, reason } = rejection;
        match reason {
            Reason::AlreadyExists => Self::AlreadyExists(key),
            Reason::NotFound => Self::NotFound(key),
            Reason::Conflict { current } => {
                let message = format!("{MODIFIED}: it is at version {current} now");
                Self::Conflict(key, message)
            }
            // Nobody can delete it, so the first leader is about to create it.
            Reason::NamespaceMissing if namespace::PERMANENT.contains(&&*key.namespace) => {
                Self::Unavailable(format!(
                    "the cluster is so new that namespace {:?} is not there yet: try again",
                    key.namespace
                ))
            }
            Reason::NamespaceMissing => {
                Self::NotFound(Key::new(bosun_proto::Kind::Namespace, "", &key.namespace))
            }
            Reason::NamespaceTerminating => Self::NamespaceTerminating(key),
            Reason::NotBindable => Self::Conflict(
                key,
                "the pod has a node already, has finished, or is being deleted".into(),
            ),
            Reason::NodeUnavailable => Self::Conflict(key, "the node does not exist or takes no pods".into()),
            Reason::NoRoom { resource } => {
                Self::Conflict(key, format!("the node has not enough {resource} left"))
            }
            Reason::NotAllocatable { what } => Self::Conflict(key, format!("{what} is not available")),
            Reason::OverQuota { why } => Self::Forbidden(key, why),
            Reason::DoneBefore => Self::Conflict(key, "the request was carried out before".into()),
        }
    }
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotFound(key) => write!(f, "{} not found", named(key)),
            Self::AlreadyExists(key) => write!(f, "{} already exists", named(key)),
            Self::Conflict(key, message) => {
                write!(f, "Operation cannot be fulfilled on {}: {message}", named(key))
            }
            Self::Forbidden(key, message) => write!(f, "{} is forbidden: {message}", named(key)),
            Self::NamespaceTerminating(key) => {
                write!(f, "{} is forbidden: {NAMESPACE_TERMINATING}", named(key))
            }
            Self::Reviewed(refusal) => f.write_str(&refusal.message),
            Self::Denied(denial) => write!(f, "{denial}"),
            Self::Invalid(key, errors) => {
                write!(f, "{} is invalid: ", named_by(key.kind_name(), key))?;
                for (position, error) in errors.iter().enumerate() {
                    let comma = if position == 0 { "" } else { "; " };
                    write!(f, "{comma}{error}")?;
                }
                Ok(())
            }
            Self::Managed(fields) => write_managed(f, fields),
            Self::Blocked { pod, budget, why } => write!(
                f,
                "{} cannot be evicted now: its disruption budget \"{budget}\" {why}; try again later",
                named(pod)
            ),
            Self::TooNew { asked, known } => write!(
                f,
                "Too large resource version: {asked}, current: {known}; use one that this cluster gave, or try again"
            ),
            Self::BadField(field, problem) => write!(f, "{field}: {problem}"),
            Self::BadRequest(message)
            | Self::UnknownKind(message)
            | Self::Expired(message)
            | Self::Overloaded(message)
            | Self::Unavailable(message)
            | Self::NotLed(message)
            | Self::Undecided(message) => f.write_str(message),
        }
    }
}

impl std::error::Error for Refusal {}

/// In the words of Kubernetes, which kubectl explains to its user.
fn write_managed(f: &mut std::fmt::Formatter<'_>, fields: &[ManagedField]) -> std::fmt::Result {
    if let [ManagedField { manager, field }] = fields {
        return write!(
            f,
            "Apply failed with 1 conflict: conflict with {manager}: {field}"
        );
    }
    write!(f, "Apply failed with {} conflicts: ", fields.len())?;
    let mut last = None;
    for ManagedField { manager, field } in fields {
        if last != Some(manager) {
            let line = if last.is_some() { "\n" } else { "" };
            write!(f, "{line}conflicts with {manager}:")?;
            last = Some(manager);
        }
        write!(f, "\n- {field}")?;
    }
    Ok(())
}

fn managed_cause(owned: &ManagedField) -> StatusCause {
    StatusCause {
        reason: "FieldManagerConflict".into(),
        message: format!("conflict with {}", owned.manager),
        field: owned.field.clone(),
    }
}

/// As kubectl prints it: `jobs.batch "x"`.
fn named(key: &Key) -> String {
    named_by(resource_of(key), key)
}

/// The plural. The key of a custom object has only the kind.
fn resource_of(key: &Key) -> &str {
    match key.kind {
        bosun_proto::Kind::CustomObject => key.kind_name(),
        kind => kind.info().plural,
    }
}

/// With another word for the kind.
fn named_by(word: &str, key: &Key) -> String {
    let group = key.group();
    let dot = if group.is_empty() { "" } else { "." };
    format!("{word}{dot}{group} \"{}\"", key.object_name())
}

fn details_of(key: &Key) -> StatusDetails {
    StatusDetails {
        name: key.object_name().to_owned(),
        group: key.group().into(),
        kind: resource_of(key).into(),
        ..StatusDetails::default()
    }
}

fn cause(error: &FieldError) -> StatusCause {
    StatusCause {
        reason: error.kind.reason().into(),
        message: format!("{}: {}", error.kind.words(), error.message),
        field: error.field.clone(),
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::Kind;

    use super::*;
    use crate::field_error::FieldErrorKind;

    /// The expected values are those of apimachinery's constructors of errors, by which Go programs tell refusals apart.
    #[test]
    fn refusals_say_what_apimachinery_says() {
        let key = || Key::new(Kind::CronJob, "default", "x");
        let why = || String::from("why");
        for (refusal, code, reason, kind, message) in [
            (
                Refusal::NotFound(key()),
                404,
                "NotFound",
                "cronjobs",
                r#"cronjobs.batch "x" not found"#,
            ),
            (
                Refusal::AlreadyExists(key()),
                409,
                "AlreadyExists",
                "cronjobs",
                r#"cronjobs.batch "x" already exists"#,
            ),
            (
                Refusal::Conflict(key(), why()),
                409,
                "Conflict",
                "cronjobs",
                r#"Operation cannot be fulfilled on cronjobs.batch "x": why"#,
            ),
            (
                Refusal::Forbidden(key(), why()),
                403,
                "Forbidden",
                "cronjobs",
                r#"cronjobs.batch "x" is forbidden: why"#,
            ),
            (
                Refusal::Invalid(key(), Vec::new()),
                422,
                "Invalid",
                "CronJob",
                r#"CronJob.batch "x" is invalid: "#,
            ),
        ] {
            let status = refusal.to_status();
            let details = status.details.unwrap_or_default();
            assert_eq!((status.code, &*status.reason), (code, reason));
            assert_eq!(
                (&*details.kind, &*details.group, &*details.name),
                (kind, "batch", "x")
            );
            assert!(status.message.starts_with(message), "{}", status.message);
        }
    }

    #[test]
    fn causes_have_the_types_of_apimachinery() {
        let kinds = [
            (FieldErrorKind::Required, "FieldValueRequired"),
            (FieldErrorKind::Invalid, "FieldValueInvalid"),
            (FieldErrorKind::NotSupported, "FieldValueNotSupported"),
            (FieldErrorKind::Forbidden, "FieldValueForbidden"),
            (FieldErrorKind::Duplicate, "FieldValueDuplicate"),
            (FieldErrorKind::TooLong, "FieldValueTooLong"),
            (FieldErrorKind::TooMany, "FieldValueTooMany"),
        ];
        let errors = kinds.map(|(kind, _)| FieldError::new(kind, "f", "m")).to_vec();
        let status = Refusal::Invalid(Key::new(Kind::Pod, "default", "x"), errors).to_status();
        let causes = status.details.unwrap_or_default().causes;
        let reasons: Vec<&str> = causes.iter().map(|cause| &*cause.reason).collect();
        assert_eq!(reasons, kinds.map(|(_, reason)| reason));
    }
}
