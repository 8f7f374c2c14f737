//! Namespaces: defaults, checks, columns.

use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::core_v1::{Namespace, NamespaceSpec, NamespaceStatus};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::scalars::Time;

use super::pod::node_loss_times::DELAY;
use super::{Column, Rules, age, pod_security};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The label that carries a namespace's name, so that selectors can name it.
pub const NAME_LABEL: &str = "kubernetes.io/metadata.name";
/// The namespaces that nobody may delete: clients count on them. Source: Kubernetes, which lets `kube-node-lease` go.
pub(crate) const PERMANENT: [&str; 3] = ["default", "kube-public", "kube-system"];
/// The finalizer in `spec.finalizers` that stays until the namespace is empty.
pub const FINALIZER: &str = "kubernetes";
/// The annotation of `kube-system` that says against which pods a priority without a class counts: `namespace` or `cluster`. A cluster
/// without it has `cluster`.
pub const PRIORITY_SCOPE_ANNOTATION: &str = "bosun.dev/priority-scope";
/// The annotation by which a namespace gets a larger share of the cluster.
pub const WEIGHT_ANNOTATION: &str = "bosun.dev/weight";
/// The annotation of the settings' namespace with the lines of history that restores have begun, the oldest first.
pub(crate) const LINES_ANNOTATION: &str = "bosun.dev/lines";
/// The annotation of the settings' namespace with the id of the key for daily backups. They are off if it is empty or missing.
pub const BACKUP_KEY_ANNOTATION: &str = "bosun.dev/backup-key-id";
/// The annotation of the settings' namespace with the URL to which servers copy their daily backups.
pub const BACKUP_DESTINATION_ANNOTATION: &str = "bosun.dev/backups-to";
/// The annotation of the settings' namespace that makes the cluster a rehearsal. It lists the namespaces whose pods may start.
pub(crate) const REHEARSAL_ANNOTATION: &str = "bosun.dev/rehearsal";
/// The annotation of the settings' namespace whose value `off` leaves LoadBalancers without a class to another program.
pub const LOAD_BALANCER_ANNOTATION: &str = "bosun.dev/load-balancer";
/// The annotation of the settings' namespace with the issuer of new tokens.
pub(crate) const TOKEN_ISSUER_ANNOTATION: &str = "bosun.dev/token-issuer";
/// The annotation of the settings' namespace with the number of the last migration of stored objects.
pub const MIGRATION_ANNOTATION: &str = "bosun.dev/migration";
/// The annotation of a namespace that a migration has labelled `privileged`. An administrator removes it to agree.
pub(crate) const LABELLED_BY_UPGRADE: &str = "bosun.dev/labelled-by-upgrade";
/// With the value [`ACCEPT`], this label lets the pods of a namespace run without isolation that they ask for.
pub(crate) const UNENFORCED_LABEL: &str = "bosun.dev/unenforced";
/// The value of [`UNENFORCED_LABEL`].
pub(crate) const ACCEPT: &str = "accept";
/// The API of this cluster, as the audience of a token. Also the issuer of tokens without a public key.
pub const TOKEN_AUDIENCE: &str = "https://bosun.internal";
/// The highest weight.
const WEIGHT_MAX: u16 = 1_000;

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
            check_settings(check, self);
            if let Some(value) = self.metadata().labels.get(UNENFORCED_LABEL) {
                check.one_of(&format!("metadata.labels[{UNENFORCED_LABEL}]"), value, &[ACCEPT]);
            }
            check.at("metadata.annotations", |check| {
                DELAY.check(check, &self.metadata().annotations);
            });
            if self.metadata().annotations.contains_key(WEIGHT_ANNOTATION) && weight(self).is_none() {
                check.invalid(
                    &format!("metadata.annotations[{WEIGHT_ANNOTATION}]"),
                    format!("must be a whole number from 1 to {WEIGHT_MAX}"),
                );
            }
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

fn check_settings(check: &mut Check, namespace: &Namespace) {
    let metadata = namespace.metadata();
    for name in [
        PRIORITY_SCOPE_ANNOTATION,
        LOAD_BALANCER_ANNOTATION,
        TOKEN_ISSUER_ANNOTATION,
    ] {
        let Some(value) = metadata.annotations.get(name) else {
            continue;
        };
        let field = format!("metadata.annotations[{name}]");
        match name {
            _ if metadata.name != SETTINGS_NAMESPACE => check.forbidden(
                &field,
                format!("is a setting of the whole cluster: put it on {SETTINGS_NAMESPACE}"),
            ),
            PRIORITY_SCOPE_ANNOTATION => check.one_of(&field, value, &["namespace", "cluster"]),
            LOAD_BALANCER_ANNOTATION => check.one_of(&field, value, &["on", "off"]),
            _ if is_issuer(value) => {}
            _ => check.invalid(
                &field,
                "must be an https URL without a query, such as https://oidc.example.com/bosun",
            ),
        }
    }
}

/// Source: OpenID Connect Discovery. [`TOKEN_AUDIENCE`] marks the tokens without a public key.
fn is_issuer(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"?#".contains(&byte);
    let rest = text
        .strip_prefix("https://")
        .filter(|rest| !rest.is_empty() && !rest.starts_with('/'));
    text != TOKEN_AUDIENCE && rest.is_some_and(|rest| rest.bytes().all(is_plain))
}

/// The weight of the namespace in fair shares, if it has a valid one.
pub fn weight(namespace: &Namespace) -> Option<u16> {
    let weight = namespace
        .metadata()
        .annotations
        .get(WEIGHT_ANNOTATION)?
        .parse()
        .ok()?;
    (1..=WEIGHT_MAX).contains(&weight).then_some(weight)
}

/// The spec; an empty one when there is none.
pub fn spec(namespace: &Namespace) -> &NamespaceSpec {
    namespace.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(namespace: &Namespace) -> &NamespaceStatus {
    namespace.status.as_ref().unwrap_or(&NO_STATUS)
}
