//! A decision about a Deployment: finds its revisions, changes how many pods each shall have, and counts them.

use std::sync::Arc;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::kinds::controller_reference;
use bosun_core::kinds::deployment::conditions::PROGRESSING;
use bosun_core::kinds::deployment::revision::{REVISION_ANNOTATION, number};
use bosun_core::kinds::deployment::{self, spec};
use bosun_core::plan::{PLAN_OBJECTS_MAX, Plan};
use bosun_core::state::{Snapshot, Write};
use bosun_core::volumes::one_writer;
use bosun_proto::apps_v1::{Deployment, DeploymentStatus, ReplicaSet};
use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Object, Resource};

use super::revision::Revision;
use super::{adoption, awaited, conditions, scaling, status, update};
use crate::ownership;

/// The plan that brings a Deployment closer to its spec.
pub(super) fn reconcile(snapshot: &Snapshot, deployment: &Arc<Deployment>, now: Time) -> Plan {
    let mut rollout = Rollout::begin(snapshot, deployment, now);
    let has_to_progress = ownership::is_in_charge(snapshot, deployment.metadata()) && rollout.advance();
    status::count(&mut rollout);
    if has_to_progress {
        conditions::estimate_progress(&mut rollout);
    }
    rollout.finish()
}

/// A decision about a Deployment.
pub(super) struct Rollout<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) deployment: &'a Arc<Deployment>,
    pub(super) now: Time,
    /// The revision with the present template.
    pub(super) current: Option<Revision<'a>>,
    /// The others, oldest first.
    pub(super) old: Vec<Revision<'a>>,
    /// The new status.
    pub(super) status: DeploymentStatus,
    pub(super) plan: Plan,
    /// ReplicaSets whose labels no longer match.
    unmatched: Vec<&'a Arc<ReplicaSet>>,
}

impl<'a> Rollout<'a> {
    fn begin(snapshot: &'a Snapshot, deployment: &'a Arc<Deployment>, now: Time) -> Self {
        let (sets, unmatched): (Vec<_>, Vec<_>) = snapshot
            .controlled_by::<ReplicaSet>(&deployment.metadata().uid)
            .partition(|set| adoption::matches(deployment, set));
        let mut rollout = Self {
            snapshot,
            deployment,
            now,
            current: None,
            old: sets.into_iter().map(Revision::stored).collect(),
            status: deployment::status(deployment).clone(),
            plan: Plan::default(),
            unmatched,
        };
        rollout.find_current();
        rollout
    }

    /// Finds the revision with the present template. If there are several, the oldest counts. Source: Kubernetes.
    fn find_current(&mut self) {
        let none = PodTemplateSpec::default();
        let template = spec(self.deployment).template.as_ref().unwrap_or(&none);
        self.old.extend(self.current.take());
        self.old.sort_by_cached_key(|revision| {
            let metadata = revision.metadata();
            (metadata.creation_timestamp, metadata.name.clone())
        });
        let current = self
            .old
            .iter()
            .position(|revision| revision.has_template(template));
        self.current = current.map(|current| self.old.remove(current));
    }

    /// Changes how many pods each revision shall have. False if that is no rollout, so nobody has to expect progress.
    fn advance(&mut self) -> bool {
        self.adopt_and_release();
        self.number_current();
        conditions::follow_pause(self);
        let spec = spec(self.deployment);
        // Once the new pod exists beside the old one, stopping the old one may stop the only pod that works.
        let has_new_pods = self
            .current
            .as_ref()
            .is_some_and(|current| current.replicas() > 0);
        let recreates = deployment::recreates(self.deployment)
            || (!has_new_pods && one_writer::is_needed(self.snapshot, self.deployment));
        if spec.paused {
            scaling::scale(self);
            self.remove_old();
            return false;
        }
        if !recreates && scaling::is_due(self) {
            scaling::scale(self);
            return false;
        }
        let unmet = awaited::unmet(self);
        if !unmet.is_empty() {
            if scaling::is_due(self) {
                scaling::scale(self);
            }
            conditions::wait(self, &unmet);
            return false;
        }
        if recreates {
            update::recreate(self);
        } else {
            update::roll(self);
        }
        if deployment::is_complete(self.deployment, deployment::status(self.deployment)) {
            self.remove_old();
        }
        true
    }

    /// Releases ReplicaSets whose labels no longer match. The first decision about a Deployment also adopts all that do.
    fn adopt_and_release(&mut self) {
        for set in std::mem::take(&mut self.unmatched) {
            self.plan.writes.push(ownership::release_of(set, self.deployment));
        }
        if deployment::status(self.deployment).observed_generation > 0 {
            return;
        }
        let key = self.deployment.key();
        let sets = self
            .snapshot
            .all::<ReplicaSet>(Some(&self.deployment.metadata().namespace));
        let orphans = sets
            .filter(|set| adoption::adopter(self.snapshot, set).is_some_and(|adopter| adopter.key() == key))
            .map(|set| {
                let mut adopted = Revision::stored(set);
                let owner = controller_reference(Kind::Deployment, self.deployment.metadata());
                ownership::adopt(adopted.set_mut().metadata_mut(), owner);
                adopted
            });
        let orphans: Vec<_> = orphans.collect();
        if !orphans.is_empty() {
            self.old.extend(orphans);
            self.find_current();
        }
    }

    /// Makes the revision with the present template the newest, if there is one.
    fn number_current(&mut self) {
        let before = self.newest_old();
        if let Some(current) = &mut self.current {
            current.make_newest(before, self.deployment);
            let is_news = number(current.metadata()) != number(self.deployment.metadata());
            let name = current.metadata().name.clone();
            if is_news || deployment::condition(&self.status, PROGRESSING).is_none() {
                conditions::begin_progress(self, "FoundNewReplicaSet", &format!("Found ReplicaSet {name}"));
            }
        }
    }

    /// The revision with the present template, which is created if there is none.
    pub(super) fn current_or_new(&mut self) -> &mut Revision<'a> {
        if self.current.is_none() {
            let (mut created, collisions) = Revision::create(self.snapshot, self.deployment);
            if collisions != 0 {
                self.status.collision_count = Some(collisions);
            }
            created.make_newest(self.newest_old(), self.deployment);
            let message = format!("Created ReplicaSet {}", created.metadata().name);
            conditions::begin_progress(self, "NewReplicaSetCreated", &message);
            self.current = Some(created);
        }
        self.current.as_mut().expect("it was set above")
    }

    fn newest_old(&self) -> i64 {
        let numbers = self.old.iter().map(|revision| number(revision.metadata()));
        numbers.max().unwrap_or(0)
    }

    /// All revisions.
    pub(super) fn revisions(&self) -> impl Iterator<Item = &Revision<'a>> {
        self.old.iter().chain(&self.current)
    }

    /// Deletes the oldest revisions beyond `revisionHistoryLimit`, unless they have pods.
    fn remove_old(&mut self) {
        let limit = spec(self.deployment).revision_history_limit.unwrap_or(i32::MAX);
        let limit = usize::try_from(limit).unwrap_or(0);
        let (mut surplus, ending): (Vec<_>, Vec<_>) = std::mem::take(&mut self.old)
            .into_iter()
            .partition(|revision| revision.metadata().deletion_timestamp.is_none());
        surplus.sort_by_cached_key(|revision| number(revision.metadata()));
        let kept = surplus.split_off(surplus.len().saturating_sub(limit));
        self.old = ending;
        self.old.extend(kept);
        for revision in surplus {
            let stored = self.snapshot.get(&revision.set().key());
            match stored.filter(|_| revision.is_over()) {
                Some(stored) => {
                    let write = deletion::begin(stored, Propagation::Background, None, self.now);
                    self.plan.writes.extend(write);
                }
                None => self.old.push(revision),
            }
        }
    }

    /// Adds the changed ReplicaSets and the status. The plan fails if the Deployment is no longer at the version it was
    /// decided on.
    fn finish(mut self) -> Plan {
        let mut changed = self.deployment.as_ref().clone();
        changed.status = Some(std::mem::take(&mut self.status));
        let revision = self.current.as_ref().map(|current| number(current.metadata()));
        if let Some(revision) = revision.filter(|revision| *revision != number(changed.metadata())) {
            let annotations = &mut changed.metadata_mut().annotations;
            annotations.insert(REVISION_ANNOTATION.to_owned(), revision.to_string());
        }
        self.note_scaling();
        let revisions = self.old.drain(..).chain(self.current.take());
        let mut writes: Vec<Write> = revisions.filter_map(Revision::write).collect();
        self.plan.writes.append(&mut writes);
        // Later decisions go on with what does not fit.
        self.plan.writes.truncate(PLAN_OBJECTS_MAX - 1);
        let stored = Object::from(self.deployment.clone());
        self.plan.conclude(self.snapshot, &stored, changed.into());
        self.plan
    }

    fn note_scaling(&mut self) {
        let (key, uid) = (self.deployment.key(), &self.deployment.metadata().uid);
        let scaled: Vec<String> = self
            .revisions()
            .filter_map(|revision| {
                let (before, after) = revision.scaling()?;
                let direction = if after > before { "up" } else { "down" };
                let name = &revision.metadata().name;
                Some(format!(
                    "Scaled {direction} replica set {name} from {before} to {after}"
                ))
            })
            .collect();
        for message in scaled {
            self.plan.note(&key, uid, "ScalingReplicaSet", message);
        }
    }
}
