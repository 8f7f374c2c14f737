//! ServiceAccounts: defaults, columns and user names.

use bosun_proto::Resource;
use bosun_proto::core_v1::{ObjectReference, ServiceAccount};
use bosun_proto::scalars::Time;

use super::{Column, Rules, age};

/// How the names begin by which roles know ServiceAccounts. Source: Kubernetes.
const USER_PREFIX: &str = "system:serviceaccount:";

/// The name by which roles know the programs with a token of this ServiceAccount.
pub(crate) fn user_name(namespace: &str, name: &str) -> String {
    format!("{USER_PREFIX}{namespace}:{name}")
}

/// Namespace and name of the ServiceAccount that roles know by this name; `None` if it is somebody else's.
pub(crate) fn of_user(user: &str) -> Option<(&str, &str)> {
    user.strip_prefix(USER_PREFIX)?.split_once(':')
}

impl Rules for ServiceAccount {
    /// Only the name of a Secret counts. Source: Kubernetes.
    fn fill_defaults(&mut self) {
        for secret in &mut self.secrets {
            *secret = ObjectReference {
                name: std::mem::take(&mut secret.name),
                ..ObjectReference::default()
            };
        }
    }

    const COLUMNS: &'static [Column] = &[Column::new("Secrets"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            self.secrets.len().to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}
