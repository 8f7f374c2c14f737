//! Requests of users: each function passes through admission, as a request does.

use std::collections::BTreeMap;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::admission::{self, Admitted, DeleteRequest, Patch, PatchType};
use bosun_core::refusal::Refusal;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::core_v1::{Node, NodeCondition, NodeStatus};
use bosun_proto::meta_v1::{DeleteOptions, ObjectMeta};
use bosun_proto::network::{Ranges, TUNNEL_KEY_ANNOTATION};
use bosun_proto::scalars::{Quantity, Time};
use bosun_proto::{Key, Kind, Object, Resource};
use serde_json::Value;

use super::fixture::{Fixture, NAMESPACE};
use super::objects_from_yaml;

/// How a change is admitted: [`admission::update`] or [`admission::update_status`].
pub(crate) type Admit = fn(&Snapshot, Object, Time) -> Result<Admitted, Refusal>;

impl Fixture {
    /// A ready node.
    pub(crate) fn add_node(&mut self, name: &str, allocatable: &[(&str, &str)]) {
        let offers = |(resource, amount): &(&str, &str)| ((*resource).to_owned(), Quantity::from(*amount));
        let allocatable: BTreeMap<_, _> = allocatable.iter().map(offers).collect();
        let ready = NodeCondition {
            r#type: "Ready".into(),
            status: "True".into(),
            last_transition_time: Some(self.now),
            ..NodeCondition::default()
        };
        let labels = [("kubernetes.io/hostname".to_owned(), name.to_owned())].into();
        let mut node = Object::from(Node {
            metadata: Some(ObjectMeta {
                name: name.into(),
                labels,
                ..ObjectMeta::default()
            }),
            status: Some(NodeStatus {
                capacity: allocatable.clone(),
                allocatable,
                conditions: vec![ready],
                ..NodeStatus::default()
            }),
            ..Node::default()
        });
        self.stamp(|stamp| stamp.complete(&mut node));
        self.must(vec![Write::Create(node)]);
    }

    /// A ready node with this `containerRuntimeVersion` and these features. With `bosun.dev/image-addresses`, it is in the pod network.
    pub(crate) fn add_node_with(&mut self, name: &str, runtime: &str, features: &[&str]) {
        let node = format!(
            "{{apiVersion: v1, kind: Node, metadata: {{name: {name}, annotations: {{{TUNNEL_KEY_ANNOTATION}: k}}}}, spec: {{podCIDR: 10.244.{}.0/24}}, \
             status: {{allocatable: {{pods: 9}}, declaredFeatures: {features:?}, conditions: [{{type: Ready, status: 'True'}}], \
             nodeInfo: {{containerRuntimeVersion: '{runtime}://1'}}}}}}",
            self.snapshot().count(Kind::Node)
        );
        let mut node = objects_from_yaml(&node).unwrap().remove(0);
        self.stamp(|stamp| stamp.complete(&mut node));
        self.must(vec![Write::Create(node)]);
    }

    /// Creates, as a client does: with defaults and checks.
    pub(crate) fn try_create(&mut self, object: impl Into<Object>) -> Result<Object, Refusal> {
        let object = object.into();
        if object.kind() == Kind::Service && self.snapshot().ranges().is_none() {
            self.record_ranges(Ranges::DEFAULT);
        }
        let snapshot = self.snapshot();
        let admitted = self.stamp(|stamp| admission::create(&snapshot, object, stamp))?;
        self.try_execute(admitted.writes)?;
        Ok(admitted.object)
    }

    /// Records the ranges as the leader does, but without the Service of the API.
    pub(crate) fn record_ranges(&mut self, ranges: Ranges) {
        self.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
        let mut writes = bosun_core::network::writes(&self.snapshot(), ranges, &[]);
        writes.retain(|write| write.kind() == Kind::Namespace);
        self.must(writes);
    }

    /// Creates an object that must be accepted.
    pub(crate) fn create(&mut self, object: impl Into<Object>) -> Object {
        self.try_create(object)
            .unwrap_or_else(|refusal| panic!("cannot create: {refusal}"))
    }

    /// Creates each object of a YAML text, or replaces it when it is there already, as `apply` does.
    pub(crate) fn try_apply(&mut self, yaml: &str) -> Result<Vec<Key>, String> {
        let mut keys = Vec::new();
        for mut object in objects_from_yaml(yaml)? {
            if object.kind().info().namespaced && object.metadata().namespace.is_empty() {
                object.metadata_mut().namespace = NAMESPACE.into();
            }
            keys.push(object.key());
            let snapshot = self.snapshot();
            let done = if snapshot.get(&object.key()).is_some() {
                admission::update(&snapshot, object, self.now)
                    .and_then(|admitted| self.try_execute(admitted.writes))
            } else {
                self.try_create(object).map(drop)
            };
            done.map_err(|refusal| refusal.to_string())?;
        }
        Ok(keys)
    }

    /// Applies objects that must be accepted.
    pub(crate) fn apply(&mut self, yaml: &str) {
        self.try_apply(yaml)
            .unwrap_or_else(|message| panic!("cannot apply: {message}"));
    }

    /// Changes a stored object as a client does.
    pub(crate) fn update<R: Resource + Clone + Into<Object>>(
        &mut self,
        name: &str,
        change: impl FnOnce(&mut R),
    ) {
        let snapshot = self.snapshot();
        let namespace = if R::KIND.info().namespaced { NAMESPACE } else { "" };
        let stored = snapshot
            .find::<R>(namespace, name)
            .unwrap_or_else(|| panic!("no {:?} {name}", R::KIND));
        let mut changed = stored.as_ref().clone();
        change(&mut changed);
        let admitted = admission::update(&snapshot, changed.into(), self.now)
            .unwrap_or_else(|refusal| panic!("cannot update: {refusal}"));
        self.must(admitted.writes);
    }

    /// Applies a merge patch as a client does.
    pub(crate) fn try_patch(&mut self, key: &Key, patch: &Value, admit: Admit) -> Result<(), String> {
        let snapshot = self.snapshot();
        let stored = snapshot
            .get(key)
            .ok_or_else(|| format!("there is no {}", key.name))?;
        let patch = patch.to_string();
        admission::patched(stored, &Patch::new(PatchType::Merge, patch.as_bytes()))
            .and_then(|(changed, _)| admit(&snapshot, changed, self.now))
            .and_then(|admitted| self.try_execute(admitted.writes))
            .map_err(|refusal| refusal.to_string())
    }

    /// Deletes as a client does. `propagation` is Background, Foreground or Orphan; without it the kind chooses.
    pub(crate) fn delete(&mut self, key: &Key, propagation: Option<&str>) {
        // Everything here is in namespace `default`, which no client may delete. A test that deletes it means any
        // namespace.
        if key.kind == Kind::Namespace
            && let Some(stored) = self.snapshot().get(key).cloned()
        {
            let write = deletion::begin(&stored, Propagation::Background, None, self.now);
            return self.must(write.into_iter().collect());
        }
        let propagation_policy = propagation.map(str::to_owned);
        let options = DeleteOptions {
            propagation_policy,
            ..DeleteOptions::default()
        };
        let request = DeleteRequest {
            key: key.clone(),
            options,
        };
        let admitted = admission::delete(&self.snapshot(), &request, self.now)
            .unwrap_or_else(|refusal| panic!("cannot delete: {refusal}"));
        self.must(admitted.writes);
    }

    /// Does what `bosun declare-off` does.
    pub(crate) fn declare_off(&mut self, node: &str) {
        let stored = self.get::<Node>(node);
        let mut changed = stored.clone();
        changed
            .spec
            .get_or_insert_default()
            .taints
            .push(bosun_core::kinds::node::taints::declared_off());
        self.must(vec![Write::replace(&stored.into(), changed)]);
    }

    /// Evicts a pod as a client does.
    pub(crate) fn try_evict(&mut self, name: &str) -> Result<(), Refusal> {
        let request = DeleteRequest {
            key: Key::new(Kind::Pod, NAMESPACE, name),
            options: DeleteOptions::default(),
        };
        let admitted = admission::evict(&self.snapshot(), &request, self.now)?;
        self.try_execute(admitted.writes)
    }

    fn try_execute(&mut self, writes: Vec<Write>) -> Result<(), Refusal> {
        self.execute(writes).map(drop).map_err(Refusal::from)
    }
}
