//! A revision during a decision: its ReplicaSet as it is stored, and as the decision wants it.

use std::sync::Arc;

use bosun_core::kinds::deployment::revision::{
    DESIRED_ANNOTATION, EARLIER_REVISIONS_ANNOTATION, HASH_LABEL, MAX_ANNOTATION, REVISION_ANNOTATION,
    is_same, is_shared, number,
};
use bosun_core::kinds::deployment::{DeploymentBudget, spec};
use bosun_core::kinds::{self, replica_set};
use bosun_core::stamp::letters_of;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::apps_v1::{Deployment, ReplicaSet, ReplicaSetSpec, ReplicaSetStatus};
use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Kind, Object, Resource};

/// The most letters of earlier numbers that are kept. Source: Kubernetes.
const EARLIER_NUMBERS_MAX: usize = 2_000;
/// The longest name of a ReplicaSet without the letters that tell revisions apart. Source: the longest DNS name.
const BASE_MAX: usize = 240;

/// A revision during a decision.
pub(super) struct Revision<'a> {
    /// `None` if the decision creates it.
    stored: Option<&'a Arc<ReplicaSet>>,
    wanted: Arc<ReplicaSet>,
}

impl<'a> Revision<'a> {
    pub(super) fn stored(set: &'a Arc<ReplicaSet>) -> Self {
        Self {
            stored: Some(set),
            wanted: Arc::clone(set),
        }
    }

    /// The revision with the present template of a Deployment, without pods. Also gives how often its name was taken.
    ///
    /// Name and label follow from the template. So after a change of the leader, the same revision gets the same name.
    pub(super) fn create(snapshot: &Snapshot, deployment: &Deployment) -> (Self, i32) {
        let spec = spec(deployment);
        let owner = deployment.metadata();
        let mut template = spec.template.clone().unwrap_or_default();
        let mut collisions = kinds::deployment::status(deployment).collision_count.unwrap_or(0);
        let (name, hash) = loop {
            let hash = hash(&template, collisions);
            let name = format!("{}-{hash}", base(&owner.name));
            if snapshot.find::<ReplicaSet>(&owner.namespace, &name).is_none() {
                break (name, hash);
            }
            collisions = collisions.wrapping_add(1);
        };
        let labels = &mut template.metadata.get_or_insert_default().labels;
        labels.insert(HASH_LABEL.to_owned(), hash.clone());
        let metadata = ObjectMeta {
            name,
            namespace: owner.namespace.clone(),
            labels: labels.clone(),
            owner_references: vec![kinds::controller_reference(Kind::Deployment, owner)].into(),
            ..ObjectMeta::default()
        };
        let mut selector = spec.selector.clone().unwrap_or_default();
        selector.match_labels.insert(HASH_LABEL.to_owned(), hash);
        let set = ReplicaSet {
            metadata: Some(metadata),
            spec: Some(ReplicaSetSpec {
                replicas: Some(0),
                selector: Some(selector),
                template: Some(template),
                min_ready_seconds: spec.min_ready_seconds,
            }),
            status: Some(ReplicaSetStatus::default()),
        };
        let created = Self {
            stored: None,
            wanted: Arc::new(set),
        };
        (created, collisions)
    }

    /// The ReplicaSet as the decision wants it.
    pub(super) fn set(&self) -> &ReplicaSet {
        &self.wanted
    }

    pub(super) fn set_mut(&mut self) -> &mut ReplicaSet {
        Arc::make_mut(&mut self.wanted)
    }

    pub(super) fn metadata(&self) -> &ObjectMeta {
        self.wanted.metadata()
    }

    pub(super) fn status(&self) -> &ReplicaSetStatus {
        replica_set::status(&self.wanted)
    }

    pub(super) fn has_template(&self, template: &PodTemplateSpec) -> bool {
        let own = replica_set::spec(&self.wanted).template.as_ref();
        own.is_some_and(|own| is_same(own, template))
    }

    /// How many pods it shall have.
    pub(super) fn replicas(&self) -> i32 {
        replicas(&self.wanted)
    }

    /// How many pods it has or will have, whichever is more: surplus ones count until the ReplicaSet controller deletes
    /// them.
    pub(super) fn pods_max(&self) -> i32 {
        self.replicas().max(self.status().replicas)
    }

    /// How many of the pods that it shall have are available. Surplus ones will be deleted, the others first.
    pub(super) fn available(&self) -> i32 {
        self.status().available_replicas.min(self.replicas())
    }

    /// How many pods are being deleted and have not ended.
    pub(super) fn terminating(&self) -> i32 {
        self.status().terminating_replicas.unwrap_or(0)
    }

    /// Whether it has no pods, and the ReplicaSet controller has seen that it shall have none.
    pub(super) fn is_over(&self) -> bool {
        let status = self.status();
        self.replicas() == 0
            && status.replicas == 0
            && status.observed_generation >= self.metadata().generation
    }

    /// Sets how many pods it shall have, and notes the size of the Deployment.
    pub(super) fn scale(&mut self, replicas: i32, deployment: &Deployment) {
        if self.replicas() != replicas {
            self.set_mut().spec.get_or_insert_default().replicas = Some(replicas);
        }
        let (desired, max) = size(deployment);
        self.annotate(DESIRED_ANNOTATION, &desired.to_string());
        self.annotate(MAX_ANNOTATION, &max.to_string());
    }

    /// The number of pods that the Deployment had when it last set that of this revision.
    pub(super) fn desired_then(&self) -> Option<i32> {
        self.noted(DESIRED_ANNOTATION)
    }

    /// The same with the pods that an update could add.
    pub(super) fn max_then(&self) -> Option<i32> {
        self.noted(MAX_ANNOTATION)
    }

    /// Makes it the newest revision, after `before`, and gives it what ReplicaSets take over from their Deployment.
    pub(super) fn make_newest(&mut self, before: i64, deployment: &Deployment) {
        for (name, value) in &deployment.metadata().annotations {
            if is_shared(name) {
                self.annotate(name, value);
            }
        }
        let min_ready_seconds = spec(deployment).min_ready_seconds;
        if replica_set::spec(&self.wanted).min_ready_seconds != min_ready_seconds {
            self.set_mut().spec.get_or_insert_default().min_ready_seconds = min_ready_seconds;
        }
        let present = number(self.metadata());
        if present > before {
            return;
        }
        if present > 0 {
            // Somebody has gone back to it.
            let earlier = self.metadata().annotations.get(EARLIER_REVISIONS_ANNOTATION);
            let earlier = with_number(earlier.map_or("", String::as_str), present);
            self.annotate(EARLIER_REVISIONS_ANNOTATION, &earlier);
        }
        self.annotate(REVISION_ANNOTATION, &before.saturating_add(1).to_string());
    }

    /// How many pods it had and shall have, if the decision changes that.
    pub(super) fn scaling(&self) -> Option<(i32, i32)> {
        let (before, after) = (self.stored.map_or(0, |set| replicas(set)), self.replicas());
        (before != after).then_some((before, after))
    }

    /// The write that creates or changes the ReplicaSet; `None` if it stays as it is.
    pub(super) fn write(mut self) -> Option<Write> {
        let Some(stored) = self.stored else {
            return Some(Write::Create(self.wanted.into()));
        };
        if *stored == self.wanted {
            return None;
        }
        if stored.spec != self.wanted.spec {
            self.set_mut().metadata_mut().generation += 1;
        }
        Some(Write::replace(&Object::from(Arc::clone(stored)), self.wanted))
    }

    fn noted(&self, annotation: &str) -> Option<i32> {
        self.metadata().annotations.get(annotation)?.parse().ok()
    }

    fn annotate(&mut self, name: &str, value: &str) {
        if self.metadata().annotations.get(name).map(String::as_str) != Some(value) {
            let annotations = &mut self.set_mut().metadata_mut().annotations;
            annotations.insert(name.to_owned(), value.to_owned());
        }
    }
}

fn replicas(set: &ReplicaSet) -> i32 {
    replica_set::spec(set).replicas.unwrap_or(1)
}

/// How many pods the Deployment shall have, and how many it may have during an update.
fn size(deployment: &Deployment) -> (i32, i32) {
    let spec = spec(deployment);
    let replicas = spec.replicas.unwrap_or(1);
    (
        replicas,
        replicas.saturating_add(DeploymentBudget::of(spec).surge),
    )
}

/// Ten letters that follow from the template.
fn hash(template: &PodTemplateSpec, collisions: i32) -> String {
    let mut content = template.to_bytes();
    if collisions != 0 {
        content.extend(collisions.to_le_bytes());
    }
    letters_of(&content)
}

/// The beginning of the name, cut so that letters can follow.
fn base(name: &str) -> &str {
    let cut = name.get(..BASE_MAX).unwrap_or(name);
    cut.trim_end_matches(['-', '.'])
}

/// Adds a number to those before it, separated by commas. The first ones go if the text gets too long.
fn with_number(earlier: &str, number: i64) -> String {
    let mut numbers: Vec<String> = earlier
        .split(',')
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
        .collect();
    numbers.push(number.to_string());
    while numbers.iter().map(|text| text.len() + 1).sum::<usize>() > EARLIER_NUMBERS_MAX {
        numbers.remove(0);
    }
    numbers.join(",")
}
