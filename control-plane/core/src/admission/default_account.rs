//! The ServiceAccount `default` that every namespace has, and what a new pod gets from its account.
//!
//! In Kubernetes, a pod that names no account gets a token. Here somebody has to ask for it: most pods never use the API, and
//! a token costs each short task a signature and a volume.

use bosun_proto::core_v1::{Namespace, Pod, PodSpec, ServiceAccount};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Object, Resource as _};

use crate::kinds::pod::{self, token_volume};
use crate::kinds::template;
use crate::plan::PLAN_OBJECTS_MAX;
use crate::state::{Snapshot, Write};

pub(super) const NAME: &str = "default";
/// With the value `true` on the Namespace `kube-system`, all pods get a token unless they or their account refuse it.
pub const TOKENS_ANNOTATION: &str = "bosun.dev/default-tokens";

/// The next writes that give each namespace the account.
pub fn writes(snapshot: &Snapshot) -> Vec<Write> {
    let creates = snapshot.all::<Namespace>(None).filter_map(|namespace| {
        let namespace = namespace.metadata();
        let is_missing = snapshot.find::<ServiceAccount>(&namespace.name, NAME).is_none();
        (is_missing && namespace.deletion_timestamp.is_none()).then(|| {
            let mut account = ServiceAccount::default();
            let metadata = account.metadata_mut();
            (metadata.name, metadata.namespace) = (NAME.into(), namespace.name.clone());
            Write::Create(Object::from(account))
        })
    });
    // One namespace without room would fail the transaction for all.
    let fitting = creates.filter(|write| snapshot.exceeded_quota([write]).is_none());
    fitting.take(PLAN_OBJECTS_MAX).collect()
}

/// Gives a new pod the name of its account, the token's volume and the account's pull secrets. Idempotent.
pub(super) fn resolve(snapshot: &Snapshot, namespace: &str, spec: &mut PodSpec) {
    if names_none(spec) && wants_default_token(snapshot, namespace, spec) {
        set_name(spec, NAME);
    }
    if names_none(spec) {
        set_name(spec, NAME);
        spec.automount_service_account_token = Some(false);
    } else if spec.service_account_name.is_empty() {
        spec.service_account_name.clone_from(&spec.service_account);
    }
    let account = snapshot.find::<ServiceAccount>(namespace, &spec.service_account_name);
    let by_account = match account {
        Some(account) => account.automount_service_account_token != Some(false),
        // The leader is about to create `default`. Another account decides when it exists, and the pod needs no volume for that.
        None => spec.service_account_name == NAME,
    };
    if spec.automount_service_account_token.unwrap_or(by_account) {
        token_volume::add(spec);
    } else {
        // A webhook, or the author of a copied pod, may have refused the token.
        token_volume::remove(spec);
    }
    if let Some(account) = account.filter(|_| spec.image_pull_secrets.is_empty()) {
        spec.image_pull_secrets.clone_from(&account.image_pull_secrets);
    }
}

/// Hides from mutating webhooks that [`resolve`] has withheld the token of a new pod, so that the pod gets one if a webhook names its
/// account. `asked` is the client's pod, or the pod's owner. Returns whether a changed pod needs [`after_webhooks`].
pub fn before_webhooks(snapshot: &Snapshot, asked: &Object, object: &mut Object) -> bool {
    let asked = match asked {
        Object::Pod(asked) => asked.spec.as_deref(),
        _ => template(asked).and_then(|template| template.spec.as_deref()),
    };
    let (Some(asked), Some(new)) = (asked, Pod::from_object_mut(object)) else {
        return false;
    };
    let is_withheld = names_none(asked)
        && asked.automount_service_account_token.is_none()
        && refuses_default(pod::spec(new))
        && !wants_default_token(snapshot, &new.metadata().namespace, asked);
    if is_withheld {
        new.spec.get_or_insert_default().automount_service_account_token = None;
    }
    is_withheld
}

/// Takes back the name that [`resolve`] has filled in, which it would now take for a request for the token.
pub fn after_webhooks(object: &mut Object) {
    let spec = Pod::from_object_mut(object).and_then(|new| new.spec.as_deref_mut());
    if let Some(spec) = spec.filter(|spec| spec.service_account_name == NAME) {
        set_name(spec, "");
    }
}

/// The specs that stored pods of the same template may have, if they do not show what they got from their account.
pub fn earlier_specs(spec: &PodSpec) -> Vec<PodSpec> {
    let mut spec = spec.clone();
    token_volume::remove(&mut spec);
    let mut specs = vec![spec.clone()];
    if refuses_default(&spec) {
        set_name(&mut spec, "");
        specs.push(spec.clone());
        spec.automount_service_account_token = None;
        specs.push(spec);
    }
    for mut spec in specs.clone() {
        spec.image_pull_secrets.clear();
        specs.push(spec);
    }
    specs
}

/// Whether a pod that names no account gets a token. The pod decides, else the account, else the cluster.
fn wants_default_token(snapshot: &Snapshot, namespace: &str, spec: &PodSpec) -> bool {
    let by_account = || {
        snapshot
            .find::<ServiceAccount>(namespace, NAME)?
            .automount_service_account_token
    };
    let by_cluster = || {
        let settings = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE)?;
        Some(settings.metadata().annotations.get(TOKENS_ANNOTATION)? == "true")
    };
    let by_pod = spec.automount_service_account_token;
    by_pod.or_else(by_account).or_else(by_cluster) == Some(true)
}

fn refuses_default(spec: &PodSpec) -> bool {
    spec.service_account_name == NAME && spec.automount_service_account_token == Some(false)
}

fn names_none(spec: &PodSpec) -> bool {
    spec.service_account_name.is_empty() && spec.service_account.is_empty()
}

fn set_name(spec: &mut PodSpec, name: &str) {
    spec.service_account_name = name.into();
    spec.service_account = name.into();
}
