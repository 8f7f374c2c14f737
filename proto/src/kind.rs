//! [`Kind`]: what kinds there are and what they are called, from the kind table in `kinds.rs`. What a kind means is not known in this
//! crate.

use std::fmt;

use crate::api;

/// What a kind is called and where it lives.
#[derive(Debug, PartialEq, Eq)]
pub struct KindInfo {
    /// The API group; empty for the core group.
    pub group: &'static str,
    /// The version within the group.
    pub version: &'static str,
    /// The name in manifests: `CronJob`.
    pub kind: &'static str,
    /// The name in paths and on the command line: `cronjobs`.
    pub plural: &'static str,
    /// `cronjob`.
    pub singular: &'static str,
    /// `cj`.
    pub short_names: &'static [&'static str],
    /// Whether objects of the kind live in namespaces.
    pub namespaced: bool,
    /// Words that stand for several kinds: `all`.
    pub categories: &'static [&'static str],
    /// Whether objects of the kind have a status, apart from what is wanted of them.
    pub has_status: bool,
    /// The first format of log entries that may hold the kind. A server that does not read it would stop at such an entry.
    pub entry_format: u32,
}

macro_rules! define_kinds {
    ($($number:literal $kind:ident $field:ident $package:ident::$version:ident $parts:ident
        [$group:tt $plural:literal $singular:literal [$($short:literal)*] $scope:ident [$($category:literal)*] $entry_format:literal];)*) => {
        /// A kind of object. Order and numbers are those of the table.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind {
            $(
                #[doc = concat!("`", stringify!($kind), "` of group \"", $group, "\".")]
                $kind = $number,
            )*
        }

        impl Kind {
            /// Every row of the table, in order: [`Kind::ALL`] and [`Kind::CustomObject`]. For code that visits the whole state.
            pub const STORED: &'static [Self] = &[$(Self::$kind),*];

            /// What the kind is called and where it lives.
            pub const fn info(self) -> &'static KindInfo {
                match self {
                    $(Self::$kind => &KindInfo {
                        group: $group,
                        version: stringify!($version),
                        kind: crate::kinds::kind_name!($kind),
                        plural: $plural,
                        singular: $singular,
                        short_names: &[$($short),*],
                        namespaced: is_namespaced!($scope),
                        categories: &[$($category),*],
                        has_status: has_status!($parts),
                        entry_format: $entry_format,
                    },)*
                }
            }

            /// What `apiVersion` says in manifests of the kind: `batch/v1`, `v1`.
            pub const fn api_version(self) -> &'static str {
                match self {
                    $(Self::$kind => api_version!($group, $version),)*
                }
            }
        }

        impl From<Kind> for api::Kind {
            fn from(kind: Kind) -> Self {
                match kind {
                    $(Kind::$kind => Self::$kind,)*
                }
            }
        }

        impl TryFrom<api::Kind> for Kind {
            type Error = UnknownKind;

            fn try_from(kind: api::Kind) -> Result<Self, UnknownKind> {
                match kind {
                    api::Kind::Unspecified => Err(UnknownKind),
                    $(api::Kind::$kind => Ok(Self::$kind),)*
                }
            }
        }
    };
}

macro_rules! is_namespaced {
    (namespaced) => {
        true
    };
    (cluster) => {
        false
    };
}

pub(crate) use is_namespaced;

macro_rules! has_status {
    (spec_and_status) => {
        true
    };
    (custom) => {
        true
    };
    (plain) => {
        false
    };
}

macro_rules! api_version {
    ("", $version:ident) => {
        stringify!($version)
    };
    ($group:literal, $version:ident) => {
        concat!($group, "/", stringify!($version))
    };
}

crate::for_each_kind!(define_kinds);

/// A message names no kind, or one that only a newer version knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no kind, or a kind that this version does not know")]
pub struct UnknownKind;

impl Kind {
    /// Every built-in kind, in order. Each can be listed by itself, so [`Kind::CustomObject`] is not among them.
    pub const ALL: &'static [Self] = &{
        let mut all = [Self::Namespace; Self::STORED.len() - 1];
        let mut position = 0;
        while position < all.len() {
            let is_behind = Self::STORED[position] as u32 >= Self::CustomObject as u32;
            all[position] = Self::STORED[if is_behind { position + 1 } else { position }];
            position += 1;
        }
        all
    };

    /// The kind that a word on the command line or in a path means, in any case: a kind, plural, singular or short name, if
    /// need be with its group (`cronjobs.batch`) or version and group (`cronjobs.v1.batch`).
    pub fn parse_word(word: &str) -> Option<Self> {
        let word = word.to_lowercase();
        let (name, suffix) = word.split_once('.').unwrap_or((&word, ""));
        Self::ALL.iter().copied().find(|kind| {
            let info = kind.info();
            let named = [info.plural, info.singular].contains(&name) || info.short_names.contains(&name);
            let versioned = suffix
                .strip_prefix(info.version)
                .and_then(|rest| rest.strip_prefix('.'));
            named && (suffix.is_empty() || suffix == info.group || versioned == Some(info.group))
        })
    }

    /// The kinds that a category word means; empty when it is none.
    pub fn in_category(word: &str) -> Vec<Self> {
        Self::ALL
            .iter()
            .copied()
            .filter(|kind| kind.info().categories.contains(&word))
            .collect()
    }

    /// The kind that a manifest's `apiVersion` and `kind` mean.
    pub fn from_api(api_version: &str, kind: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .copied()
            .find(|known| known.info().kind == kind && known.api_version() == api_version)
    }

    /// All kinds for a message: `Namespace (v1), Job (batch/v1)`.
    pub(crate) fn supported() -> String {
        let name = |kind: &Self| format!("{kind} ({})", kind.api_version());
        Self::ALL.iter().map(name).collect::<Vec<_>>().join(", ")
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.info().kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_mean_kinds() {
        let cases = [
            ("cj", Some(Kind::CronJob)),
            ("cronjobs", Some(Kind::CronJob)),
            ("CronJob", Some(Kind::CronJob)),
            ("cronjobs.batch", Some(Kind::CronJob)),
            ("cronjobs.v1.batch", Some(Kind::CronJob)),
            ("rs", Some(Kind::ReplicaSet)),
            ("replicaset.apps", Some(Kind::ReplicaSet)),
            ("sts", Some(Kind::StatefulSet)),
            ("ds", Some(Kind::DaemonSet)),
            ("PO", Some(Kind::Pod)),
            ("cronjobs.apps", None),
            ("cronjobs.v2.batch", None),
            ("pods.core", None),
            ("", None),
            ("deploy", Some(Kind::Deployment)),
            ("hpa", Some(Kind::HorizontalPodAutoscaler)),
            ("csr", None),
            ("customobjects", None),
        ];
        for (word, kind) in cases {
            assert_eq!(Kind::parse_word(word), kind, "{word:?}");
        }
        assert_eq!(Kind::from_api("batch/v1", "Job"), Some(Kind::Job));
        assert_eq!(Kind::from_api("v1", "Job"), None);
        assert_eq!(Kind::from_api("v1", "pod"), None);
        assert_eq!(
            Kind::in_category("all"),
            [
                Kind::Pod,
                Kind::ReplicaSet,
                Kind::Job,
                Kind::CronJob,
                Kind::Deployment,
                Kind::StatefulSet,
                Kind::DaemonSet,
                Kind::Service,
                Kind::HorizontalPodAutoscaler,
                Kind::ReplicationController
            ]
        );
    }

    #[test]
    fn no_word_means_two_kinds() {
        let words = |kind: &Kind| {
            let mut words = vec![kind.info().plural, kind.info().singular];
            // The plural of Endpoints is also its singular.
            words.dedup();
            [&words, kind.info().short_names].concat()
        };
        let mut all: Vec<_> = Kind::ALL.iter().flat_map(words).collect();
        all.sort_unstable();
        let count = all.len();
        all.dedup();
        assert_eq!(all.len(), count);
        for kind in Kind::ALL {
            assert_eq!(kind.info().singular, kind.info().kind.to_lowercase());
            for word in words(kind) {
                assert_eq!(Kind::parse_word(word), Some(*kind));
            }
        }
    }

    #[test]
    fn kinds_keep_their_numbers() {
        assert!(Kind::ALL.is_sorted_by_key(|kind| *kind as i32));
        for kind in Kind::STORED {
            assert_eq!(Kind::ALL.contains(kind), *kind != Kind::CustomObject);
            assert_eq!(api::Kind::from(*kind) as i32, *kind as i32);
            assert_eq!(Kind::try_from(api::Kind::from(*kind)), Ok(*kind));
        }
        assert_eq!(Kind::try_from(api::Kind::Unspecified), Err(UnknownKind));
        // These are in raft logs and snapshots that must stay readable. Later kinds need not be added here.
        let in_logs = [
            "Namespace",
            "Node",
            "Pod",
            "ReplicaSet",
            "Job",
            "CronJob",
            "Event",
            "ConfigMap",
            "Secret",
            "PriorityClass",
            "PodDisruptionBudget",
            "Lease",
        ];
        for (number, name) in (1..).zip(in_logs) {
            let kind = Kind::ALL.iter().find(|kind| **kind as i32 == number);
            assert_eq!(kind.map(Kind::to_string).as_deref(), Some(name));
        }
    }
}
