//! Namespaces: defaults, checks, columns.

use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::core_v1::{Namespace, NamespaceSpec, NamespaceStatus};
use bosun_proto::scalars::Time;

use super::check::Check;
use super::{Column, Rules, age, names, pod_security};
use crate::refusal::FieldError;

/// The label that carries a namespace's name, so that selectors can name it.
pub const NAME_LABEL: &str = "kubernetes.io/metadata.name";
/// The namespaces that nobody may delete: clients count on them. Source: Kubernetes, which lets `kube-node-lease` go.
pub(crate) const PERMANENT: [&str; 3] = ["default", "kube-public", "kube-system"];
/// The finalizer in `spec.finalizers` that stays until the namespace is empty.
pub const FINALIZER: &str = "kubernetes";

static NO_SPEC: LazyLock<NamespaceSpec> = LazyLock::new(NamespaceSpec::default);
static NO_STATUS: LazyLock<NamespaceStatus> = LazyLock::new(NamespaceStatus::default);

impl Rules for Namespace {
    fn name_problem(name: &str) -> Option<String> {
        names::dns_label(name)
    }

    fn fill_defaults(&mut self) {
        let metadata = self.metadata.get_or_insert_default();
        if !metadata.name.is_empty() {
            metadata.labels.insert(NAME_LABEL.into(), metadata.name.clone());
        }
        self.spec.get_or_insert_default();
    }

    fn prepare_create(&mut self, _now: Time) {
        // A generated name was not known yet when the defaults were filled in.
        self.fill_defaults();
        let finalizers = &mut self.spec.get_or_insert_default().finalizers;
        if !finalizers.iter().any(|finalizer| finalizer == FINALIZER) {
            finalizers.push(FINALIZER.into());
        }
        self.status = Some(NamespaceStatus {
            phase: "Active".into(),
            ..NamespaceStatus::default()
        });
    }

    fn keep_stored(&mut self, stored: &Self) {
        let finalizers = &mut self.spec.get_or_insert_default().finalizers;
        finalizers.clone_from(&spec(stored).finalizers);
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            pod_security::check_labels(check, &self.metadata().labels);
            check.each("spec.finalizers", &spec(self).finalizers, |check, finalizer| {
                check.text("", names::qualified_name(finalizer));
            });
        })
    }

    const SELECTABLE_FIELDS: &'static [&'static str] = &["status.phase"];

    fn selectable_field(&self, _path: &str) -> String {
        status(self).phase.clone()
    }

    const COLUMNS: &'static [Column] = &[Column::new("Status"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            status(self).phase.clone(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// The spec; an empty one when there is none.
pub fn spec(namespace: &Namespace) -> &NamespaceSpec {
    namespace.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(namespace: &Namespace) -> &NamespaceStatus {
    namespace.status.as_ref().unwrap_or(&NO_STATUS)
}
