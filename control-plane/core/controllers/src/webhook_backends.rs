//! Remembers the specs of the pods that serve admission webhooks, so that a dead webhook does not block its own replacement.
//!
//! Labels would not do, because anybody can copy them into a pod with another spec. The record is a ConfigMap in `kube-system`: for the
//! uid of each owner, fingerprints of specs that were admitted.

use std::collections::BTreeMap;

use bosun_core::admission::{default_account, review};
use bosun_core::kinds::{controller_of, pod};
use bosun_core::plan::Plan;
use bosun_core::stamp::fingerprint;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_proto::core_v1::{ConfigMap, Pod, PodSpec, Service};
use bosun_proto::{Key, Kind, Object, Resource, Time};

use crate::attempt;
use crate::controller::Controller;

/// The most owners in the record.
const OWNERS_MAX: usize = 1_000;
/// The most specs of one owner. The oldest is forgotten first.
const SPECS_MAX: usize = 16;
/// So many pods of an owner are recorded. Fewer than [`SPECS_MAX`], so that they do not push each other out.
const PODS_MAX: usize = 8;

type Record = BTreeMap<String, String>;

/// Records the pods behind the Services of webhooks. Its only key is that of the record.
pub(crate) struct WebhookBackendController;

impl Controller for WebhookBackendController {
    fn name(&self) -> &'static str {
        "webhook-backend-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        Vec::from_iter((review::is_configured(snapshot) || snapshot.get(&key()).is_some()).then(key))
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        Vec::from_iter(review::may_change_answers(change, snapshot).then(key))
    }

    fn reconcile(&self, snapshot: &Snapshot, _: &Key, _: Time) -> Plan {
        let services = review::webhook_services(snapshot);
        let mut record = stored(snapshot).cloned().unwrap_or_default();
        record.retain(|owner, _| !services.is_empty() && snapshot.by_uid(owner).is_some());
        let services = services
            .iter()
            .filter_map(|key| snapshot.find_key::<Service>(key));
        let pods = services.flat_map(|service| snapshot.pods_selected_by(service));
        add(snapshot, &mut record, pods.map(AsRef::as_ref).collect());
        Plan {
            writes: Vec::from_iter(write(snapshot, record)),
            ..Plan::default()
        }
    }
}

/// Whether a controller's new object is a pod that will serve a webhook, with a spec that was admitted for its owner before.
pub fn is_replacement(snapshot: &Snapshot, object: &Object) -> bool {
    let known = || {
        let new = Pod::from_object(object)?;
        let specs = stored(snapshot)?.get(&controller_of(new.metadata())?.uid)?;
        let is_recorded = |spec: &PodSpec| specs.contains(&spec_fingerprint(spec));
        let spec = pod::spec(new);
        let was_admitted = is_recorded(spec) || default_account::earlier_specs(spec).iter().any(is_recorded);
        Some(was_admitted && serves_webhook(snapshot, new))
    };
    known().unwrap_or(false)
}

/// Records the admitted pods of a plan as they were before webhooks changed them, because that is what their replacements look like.
pub fn record_originals(snapshot: &Snapshot, originals: &[&Object]) -> Option<Write> {
    let pods = originals
        .iter()
        .copied()
        .filter_map(Pod::from_object)
        .take(PODS_MAX);
    let pods: Vec<&Pod> = pods
        .filter(|new| serves_webhook(snapshot, new))
        .map(AsRef::as_ref)
        .collect();
    if pods.is_empty() {
        return None;
    }
    let mut record = stored(snapshot).cloned().unwrap_or_default();
    add(snapshot, &mut record, pods);
    write(snapshot, record).filter(|write| snapshot.exceeded_quota([write]).is_none())
}

fn key() -> Key {
    Key::new(Kind::ConfigMap, "kube-system", "bosun-webhook-backends")
}

fn stored(snapshot: &Snapshot) -> Option<&Record> {
    Some(&snapshot.find_key::<ConfigMap>(&key())?.data)
}

/// Whether the Service of a webhook selects the pod.
pub fn serves_webhook(snapshot: &Snapshot, new: &Pod) -> bool {
    let services = review::webhook_services(snapshot);
    snapshot
        .services_selecting(new)
        .any(|service| services.contains(&service))
}

fn add(snapshot: &Snapshot, record: &mut Record, pods: Vec<&Pod>) {
    let mut counts = BTreeMap::new();
    for backend in pods {
        let Some(owner) = controller_of(backend.metadata()).map(|owner| &owner.uid) else {
            continue;
        };
        let count = counts.entry(owner).or_insert(0);
        *count += 1;
        let has_room = record.len() < OWNERS_MAX || record.contains_key(owner);
        if *count > PODS_MAX || !has_room || snapshot.by_uid(owner).is_none() {
            continue;
        }
        let (specs, spec) = (
            record.entry(owner.clone()).or_default(),
            spec_fingerprint(pod::spec(backend)),
        );
        if !specs.contains(&spec) {
            let all = std::iter::once(spec.as_str()).chain(specs.split_whitespace());
            *specs = all.take(SPECS_MAX).collect::<Vec<_>>().join(" ");
        }
    }
}

/// Leaves out what the scheduler and the controllers set anew for each pod.
fn spec_fingerprint(spec: &PodSpec) -> String {
    let mut spec = spec.clone();
    spec.node_name.clear();
    for container in spec.containers.iter_mut().chain(&mut spec.init_containers) {
        container
            .env
            .retain(|variable| variable.name != attempt::VARIABLE || variable.value.parse::<u64>().is_err());
    }
    fingerprint("", &serde_json::to_string(&spec).unwrap_or_default())
}

fn write(snapshot: &Snapshot, record: Record) -> Option<Write> {
    let key = key();
    let old = snapshot.get(&key);
    if record.is_empty() {
        return old.map(Write::delete);
    }
    if stored(snapshot) == Some(&record) {
        return None;
    }
    let mut new = snapshot
        .find_key::<ConfigMap>(&key)
        .map(|old| ConfigMap::clone(old))
        .unwrap_or_default();
    new.data = record;
    let metadata = new.metadata.get_or_insert_default();
    (metadata.namespace, metadata.name) = (key.namespace.to_string(), key.name.to_string());
    Some(match old {
        Some(old) => Write::replace(old, new),
        None => Write::Create(new.into()),
    })
}
