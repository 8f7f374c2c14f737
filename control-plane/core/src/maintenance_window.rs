//! Maintenance windows: for a time, the CronJobs of a namespace, or of all namespaces, start no runs. A window is an annotation of a
//! Namespace, so it leaves `spec.suspend` alone, and ends without any write.

use std::fmt;

use bosun_proto::core_v1::Namespace;
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::scalars::Time;
use bosun_proto::{Object, Resource};
use serde::{Deserialize, Serialize};

use crate::field_error::FieldError;
use crate::state::Snapshot;

/// The annotation of a Namespace with its window, in JSON.
pub const WINDOW_ANNOTATION: &str = "bosun.dev/maintenance";
/// The annotation of the settings' namespace with the window of all namespaces.
pub const CLUSTER_WINDOW_ANNOTATION: &str = "bosun.dev/cluster-maintenance";
const ANNOTATIONS: [&str; 2] = [WINDOW_ANNOTATION, CLUSTER_WINDOW_ANNOTATION];
/// The longest reason, which goes into the record of each CronJob.
const REASON_BYTES_MAX: usize = 200;

/// One window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceWindow {
    /// The namespace that it holds; empty for all. The annotation leaves it out.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// When it ends.
    pub until: Time,
    /// Why it was set.
    pub reason: String,
    /// Who has set it. The server writes this.
    #[serde(default)]
    pub by: String,
}

impl MaintenanceWindow {
    /// The window that holds the CronJobs of a namespace now. Of two, the one that ends later.
    pub fn holding(snapshot: &Snapshot, namespace: &str, now: Time) -> Option<Self> {
        let windows = Self::list(snapshot, Some(namespace), now);
        windows.into_iter().max_by_key(|window| window.until)
    }

    /// The open windows that hold this namespace, or with `None` any namespace.
    pub fn list(snapshot: &Snapshot, namespace: Option<&str>, now: Time) -> Vec<Self> {
        let settings = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE);
        let of_all = settings.and_then(|settings| Self::stored(settings, CLUSTER_WINDOW_ANNOTATION));
        let own = |found: &Namespace| Self::stored(found, WINDOW_ANNOTATION);
        let mut windows = Vec::from_iter(of_all);
        match namespace {
            Some(name) => windows.extend(snapshot.find::<Namespace>("", name).and_then(|found| own(found))),
            None => windows.extend(snapshot.all::<Namespace>(None).filter_map(|found| own(found))),
        }
        windows.retain(|window| now < window.until);
        windows
    }

    /// The window in one of the two annotations, even if it has ended.
    pub fn stored(namespace: &Namespace, annotation: &str) -> Option<Self> {
        let metadata = namespace.metadata();
        let mut window: Self = serde_json::from_str(metadata.annotations.get(annotation)?).ok()?;
        window.namespace = if annotation == WINDOW_ANNOTATION {
            metadata.name.clone()
        } else {
            String::new()
        };
        Some(window)
    }

    /// The value of its annotation.
    pub fn to_annotation(&self) -> String {
        let stored = Self {
            namespace: String::new(),
            ..self.clone()
        };
        serde_json::to_string(&stored).expect("it has only texts")
    }
}

impl fmt::Display for MaintenanceWindow {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            until, reason, by, ..
        } = self;
        match self.namespace.as_str() {
            "" => write!(formatter, "all CronJobs")?,
            name => write!(formatter, "the CronJobs in {name}")?,
        }
        write!(formatter, " are paused until {until} by {by}: {reason}")
    }
}

/// The annotations with windows that differ between two versions of a Namespace.
pub fn changed<'a>(
    old: Option<&'a Object>,
    new: Option<&'a Object>,
) -> impl Iterator<Item = &'static str> + use<'a> {
    let text = |version: Option<&'a Object>, name| {
        Namespace::from_object(version?)?.metadata().annotations.get(name)
    };
    ANNOTATIONS
        .into_iter()
        .filter(move |name| text(old, *name) != text(new, *name))
}

/// Writes the requester's name into each window that a request sets.
pub fn sign(snapshot: &Snapshot, object: &mut Object, user: impl Fn() -> String) {
    if !matches!(object, Object::Namespace(_)) {
        return;
    }
    for name in changed(snapshot.get(&object.key()), Some(object)).collect::<Vec<_>>() {
        if let Some(mut window) =
            Namespace::from_object(object).and_then(|new| MaintenanceWindow::stored(new, name))
        {
            window.by = user();
            let annotations = &mut object.metadata_mut().annotations;
            annotations.insert(name.to_owned(), window.to_annotation());
        }
    }
}

/// The error in a window that a request sets.
pub(crate) fn error(snapshot: &Snapshot, object: &Object) -> Option<FieldError> {
    let new = Namespace::from_object(object)?;
    let mut names = changed(snapshot.get(&object.key()), Some(object));
    names.find_map(|name| {
        new.metadata().annotations.get(name)?;
        let why = match MaintenanceWindow::stored(new, name) {
            None => "must be JSON with until and reason; `bosun pause` writes it".to_owned(),
            Some(window) if !(1..=REASON_BYTES_MAX).contains(&window.reason.len()) => {
                format!("the reason must have 1 to {REASON_BYTES_MAX} bytes")
            }
            Some(window) if window.reason.contains(char::is_control) => {
                "the reason must be one line without control characters".to_owned()
            }
            Some(_) if name == CLUSTER_WINDOW_ANNOTATION && new.metadata().name != SETTINGS_NAMESPACE => {
                format!("is a setting of the whole cluster: put it on {SETTINGS_NAMESPACE}")
            }
            Some(_) => return None,
        };
        Some(FieldError::invalid(format!("metadata.annotations[{name}]"), why))
    })
}
