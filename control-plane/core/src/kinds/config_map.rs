//! ConfigMaps: checks, columns; and the rules for entries that they share with Secrets.

use bosun_proto::Resource;
use bosun_proto::core_v1::ConfigMap;
use bosun_proto::scalars::Time;

use super::{Column, Rules, age};
use crate::field_error::{FieldError, FieldErrorKind};
use crate::validation::check::Check;
use crate::validation::names;

/// The most that the values of a ConfigMap or a Secret may hold together, in bytes. Source: Kubernetes.
pub const DATA_BYTES_MAX: usize = 1 << 20;

impl Rules for ConfigMap {
    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check_entries(check, "data", self.data.keys());
            check_entries(check, "binaryData", self.binary_data.keys());
            for key in self.data.keys().filter(|key| self.binary_data.contains_key(*key)) {
                check.duplicate(
                    &format!("data[{key}]"),
                    "binaryData has this key, too: choose one",
                );
            }
            let texts = self.data.values().map(String::len);
            check_size(
                check,
                texts.chain(self.binary_data.values().map(|value| value.as_ref().len())),
            );
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check_immutable(check, old.immutable, self.immutable, |check| {
                check.unchanged("data", &old.data, &self.data, WAY_OUT);
                check.unchanged("binaryData", &old.binary_data, &self.binary_data, WAY_OUT);
            });
        })
    }

    const COLUMNS: &'static [Column] = &[Column::new("Data"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            (self.data.len() + self.binary_data.len()).to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

const WAY_OUT: &str = "delete it and recreate it, or use another name";

/// Checks the keys, which become names of files and variables.
pub(super) fn check_entries<'a>(check: &mut Check, field: &str, keys: impl Iterator<Item = &'a String>) {
    for key in keys {
        check.text(&format!("{field}[{key}]"), names::data_key(key));
    }
}

/// Checks the size of all values together.
pub(super) fn check_size(check: &mut Check, sizes: impl Iterator<Item = usize>) {
    let bytes: usize = sizes.sum();
    if bytes > DATA_BYTES_MAX {
        let message = format!("the values hold {bytes} bytes: at most {DATA_BYTES_MAX} are allowed");
        check.error(FieldErrorKind::TooLong, "data", message);
    }
}

/// An immutable object stays immutable; `content` checks that its entries do not change.
pub(super) fn check_immutable(
    check: &mut Check,
    old: Option<bool>,
    new: Option<bool>,
    content: impl FnOnce(&mut Check),
) {
    if old == Some(true) {
        check.unchanged("immutable", &old, &new, WAY_OUT);
        content(check);
    }
}
