//! Pod Security levels: how much the pods of a namespace may do. Labels of the namespace name the level, and say what
//! happens to pods that do more.
//!
//! The rules and the words of the messages are those of Kubernetes' Pod Security Standards, because people search for
//! them.

mod baseline;
mod controls;
mod restricted;
mod setters;

use std::collections::BTreeMap;
use std::fmt;

use bosun_proto::Resource;
use bosun_proto::core_v1::Namespace;

pub(super) use baseline::APP_ARMOR_ANNOTATION;
pub use controls::{Violation, violations};

use crate::validation::check::Check;
use crate::validation::names;

/// The release of Kubernetes whose rules these are.
pub const RULES_RELEASE: &str = "v1.37";

/// The label of a Namespace that names the enforced level.
pub const ENFORCE_LABEL: &str = "pod-security.kubernetes.io/enforce";

/// How much pods may do. Each level allows less than the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PodSecurityLevel {
    /// Everything.
    Privileged,
    /// What pods usually do, but nothing that gives them power over their node.
    Baseline,
    /// Only what pods need that follow the best practices: they are not root and have no privileges.
    Restricted,
}

impl PodSecurityLevel {
    const ALL: [Self; 3] = [Self::Privileged, Self::Baseline, Self::Restricted];

    fn name(self) -> &'static str {
        match self {
            Self::Privileged => "privileged",
            Self::Baseline => "baseline",
            Self::Restricted => "restricted",
        }
    }

    fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.name() == name)
    }
}

impl fmt::Display for PodSecurityLevel {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// What happens to pods that do more than a level allows. Each has its own label, and so its own level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodSecurityMode {
    /// They are refused.
    Enforce,
    /// Their author gets a warning.
    Warn,
    /// The audit log says so.
    Audit,
}

impl PodSecurityMode {
    const ALL: [Self; 3] = [Self::Enforce, Self::Warn, Self::Audit];

    /// The label that names the level.
    const fn label(self) -> &'static str {
        match self {
            Self::Enforce => ENFORCE_LABEL,
            Self::Warn => "pod-security.kubernetes.io/warn",
            Self::Audit => "pod-security.kubernetes.io/audit",
        }
    }

    /// The label that names the release of Kubernetes whose rules are meant.
    const fn version_label(self) -> &'static str {
        match self {
            Self::Enforce => "pod-security.kubernetes.io/enforce-version",
            Self::Warn => "pod-security.kubernetes.io/warn-version",
            Self::Audit => "pod-security.kubernetes.io/audit-version",
        }
    }
}

/// The level of a namespace. Older versions of Bosun accepted any text. As in Kubernetes, an unknown level then enforces
/// `restricted`, and gives no warnings.
pub fn level(namespace: &Namespace, mode: PodSecurityMode) -> PodSecurityLevel {
    let Some(name) = namespace.metadata().labels.get(mode.label()) else {
        return PodSecurityLevel::Privileged;
    };
    let unknown = match mode {
        PodSecurityMode::Enforce => PodSecurityLevel::Restricted,
        PodSecurityMode::Warn | PodSecurityMode::Audit => PodSecurityLevel::Privileged,
    };
    PodSecurityLevel::parse(name).unwrap_or(unknown)
}

/// Whether the pods of a namespace may run only on nodes that isolate pods, see [`super::node::isolates_pods`]. On other
/// nodes, a pod can do much that its level forbids, whatever its spec says.
pub fn needs_isolation(namespace: &Namespace) -> bool {
    level(namespace, PodSecurityMode::Enforce) > PodSecurityLevel::Privileged
}

/// Checks the labels of a namespace.
pub(super) fn check_labels(check: &mut Check, labels: &BTreeMap<String, String>) {
    let mut check_label = |label: &str, is_valid: fn(&str) -> bool, valid: &str| {
        if let Some(value) = labels.get(label).filter(|value| !is_valid(value)) {
            let message = format!("{}: must be {valid}", names::quoted(value));
            check.invalid(&format!("metadata.labels[{label}]"), message);
        }
    };
    for mode in PodSecurityMode::ALL {
        check_label(
            mode.label(),
            |name| PodSecurityLevel::parse(name).is_some(),
            "one of privileged, baseline, restricted",
        );
        check_label(mode.version_label(), is_version, "\"latest\" or \"v1.x\"");
    }
}

fn is_version(text: &str) -> bool {
    let minor = text.strip_prefix("v1.").unwrap_or_default();
    let is_number = !minor.is_empty() && minor.bytes().all(|digit| digit.is_ascii_digit());
    text == "latest" || (is_number && (minor == "0" || !minor.starts_with('0')))
}

/// Warnings about labels that ask for the rules of another release.
pub fn version_warnings(namespace: &Namespace) -> Vec<String> {
    let labels = &namespace.metadata().labels;
    let versions = PodSecurityMode::ALL.into_iter().filter_map(|mode| {
        let label = mode.version_label();
        Some((label, labels.get(label)?))
    });
    versions
        .filter(|(_, version)| !["latest", RULES_RELEASE].contains(&version.as_str()))
        .map(|(label, _)| {
            format!("metadata.labels[{label}] is ignored: the rules of Kubernetes {RULES_RELEASE} apply")
        })
        .collect()
}

#[cfg(test)]
mod controls_tests;
