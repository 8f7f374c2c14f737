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
