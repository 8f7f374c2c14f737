//! Checks after a restore of the cluster whether a claim may have later data: on a node that has not reported, or in its repository.
//!
//! A key is a claim. `bosun_core::volumes::doubts` has the conditions, and the controller of volume swaps carries out a person's choice.

use std::sync::Arc;

use bosun_core::admission::deletion::{self, Propagation};
use bosun_core::kinds::node::unknown_pods;
use bosun_core::kinds::{self, controller_reference, is_controlled_by, job, persistent_volume_claim, pod};
use bosun_core::plan::Plan;
use bosun_core::stamp::derived_uid;
use bosun_core::state::{Change, Snapshot, Write};
use bosun_core::volumes::backups::{self, LatestGeneration};
use bosun_core::volumes::doubts::{self, LATER_SNAPSHOT, MAY_BE_OUTDATED, reason};
use bosun_core::volumes::{generations, volume_of};
use bosun_proto::batch_v1::{Job, JobSpec};
use bosun_proto::core_v1::{Node, PersistentVolumeClaim, Pod, PodTemplateSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Key, Kind, Object, Resource, Time};

use crate::controller::Controller;

/// How long pods wait for the repository.
const READING_SECONDS: i64 = 120;

/// Ends or explains the doubts of claims.
pub(crate) struct RestoredClaimController;

impl Controller for RestoredClaimController {
    fn name(&self) -> &'static str {
        "restored-claim-controller"
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot
            .list(Kind::PersistentVolumeClaim, None)
            .map(Object::key)
            .collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        let mut versions = change.old.iter().chain(&change.new);
        let has_doubt = |claim: &Arc<PersistentVolumeClaim>| doubts::first(claim).is_some();
        let unknown = |object: Option<&Object>| {
            let node = object.and_then(Node::from_object);
            node.map_or([false; 2], |node| {
                [
                    unknown_pods::is_set(node),
                    unknown_pods::has_unknown_directories(node),
                ]
            })
        };
        match change.key.kind {
            Kind::PersistentVolumeClaim
                if versions
                    .clone()
                    .filter_map(PersistentVolumeClaim::from_object)
                    .any(has_doubt) =>
            {
                vec![change.key.clone()]
            }
            Kind::Node if unknown(change.old.as_ref()) != unknown(change.new.as_ref()) => self.keys(snapshot),
            Kind::Namespace if &*change.key.name == SETTINGS_NAMESPACE => {
                let claims = snapshot.all::<PersistentVolumeClaim>(None);
                claims
                    .filter(|claim| has_doubt(claim))
                    .map(|claim| claim.key())
                    .collect()
            }
            Kind::Job => {
                let owner =
                    versions.find_map(|job| snapshot.controller::<PersistentVolumeClaim>(job.metadata()));
                owner.map(|claim| claim.key()).into_iter().collect()
            }
            _ => Vec::new(),
        }
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let Some(claim) = snapshot.find_key::<PersistentVolumeClaim>(key) else {
            return plan;
        };
        let reader = snapshot.find::<Job>(&key.namespace, &reader_name(claim));
        let reader = reader.filter(|job| is_controlled_by(job.metadata(), claim.metadata()));
        let is_reading = doubts::get(claim, LATER_SNAPSHOT)
            .is_some_and(|doubt| [reason::READING, reason::UNREACHABLE].contains(&doubt.reason.as_str()));
        // A Job that the backup has would answer for an earlier time.
        if let Some(reader) = reader.filter(|job| !is_reading && job.metadata().deletion_timestamp.is_none())
        {
            plan.writes.extend(deletion::begin(
                &reader.clone().into(),
                Propagation::Background,
                None,
                now,
            ));
            return plan;
        }
        if doubts::first(claim).is_none() {
            return plan;
        }
        let mut wanted = claim.as_ref().clone();
        if !doubts::apply_to(snapshot, claim) {
            doubts::end(&mut wanted);
        } else if !snapshot.has_nodes_with_unknown_pods() {
            check_nodes(snapshot, &mut wanted, now);
            check_repository(snapshot, &mut wanted, reader, now, &mut plan);
            if let Some(volume) = volume_of(snapshot, claim)
                .filter(|volume| doubts::first(&wanted).is_none() && generations::newer(volume).is_none())
            {
                let mut continued = volume.as_ref().clone();
                generations::continue_after_restore(snapshot, &mut continued, now);
                plan.writes
                    .push(Write::replace(&volume.clone().into(), continued));
            }
        }
        plan.conclude(snapshot, &claim.clone().into(), wanted.into());
        plan
    }
}

fn check_nodes(snapshot: &Snapshot, claim: &mut PersistentVolumeClaim, now: Time) {
    let is_open = |name: &str| [reason::UNCHECKED, reason::SILENT_NODE].contains(&name);
    if doubts::get(claim, MAY_BE_OUTDATED).is_some_and(|doubt| is_open(&doubt.reason)) {
        match doubts::of_nodes(snapshot, claim) {
            Some((reason, known)) => doubts::set(claim, MAY_BE_OUTDATED, reason, &known, now),
            None => doubts::end_of_nodes(snapshot, claim, now),
        }
    }
}

fn check_repository(
    snapshot: &Snapshot,
    claim: &mut PersistentVolumeClaim,
    reader: Option<&Arc<Job>>,
    now: Time,
    plan: &mut Plan,
) {
    let Some(doubt) = doubts::get(claim, LATER_SNAPSHOT)
        .filter(|doubt| doubt.reason != reason::FOUND)
        .cloned()
    else {
        return;
    };
    let Some(template) =
        backups::cron_jobs_of(snapshot, claim).find_map(|backup| backups::reading_template(backup))
    else {
        return persistent_volume_claim::remove_condition(claim, LATER_SNAPSHOT);
    };
    let names = format!("{} -n {}", claim.metadata().name, claim.metadata().namespace);
    let job = format!("job/{}", reader_name(claim));
    let deadline = doubt
        .last_transition_time
        .unwrap_or(now)
        .plus_seconds(READING_SECONDS);
    if doubt.reason == reason::UNCHECKED {
        let known = format!(
            "the cluster was restored, and {job} looks for a snapshot with later data, for at most {READING_SECONDS} s"
        );
        return doubts::set(claim, LATER_SNAPSHOT, reason::READING, &known, now);
    }
    if let Some(latest) = reader.and_then(|reader| answer_of(snapshot, reader)) {
        let own = generations::among_claims(claim, volume_of(snapshot, claim).map(AsRef::as_ref));
        let Some(LatestGeneration { id, .. }) = latest.filter(|latest| latest.generation > own) else {
            return persistent_volume_claim::remove_condition(claim, LATER_SNAPSHOT);
        };
        let known = format!(
            "snapshot {id} has later data of the claim than the restored cluster knows. If the node that had those data cannot come back, \
             run `bosun volume restore {names} --snapshot {id} --force`"
        );
        return doubts::set(claim, LATER_SNAPSHOT, reason::FOUND, &known, now);
    }
    if doubt.reason == reason::READING {
        // This write goes alone, because a quota or a webhook may refuse the Job for ever.
        if now >= deadline {
            let known = format!(
                "{job} cannot read the claim's repository, which may have later data than the restored cluster knows. Pods no longer wait for \
                 it, but backups do; see `bosun logs {job} -n {}`",
                claim.metadata().namespace
            );
            return doubts::set(claim, LATER_SNAPSHOT, reason::UNREACHABLE, &known, now);
        }
        plan.requeue_at(deadline);
    }
    match reader {
        None => plan
            .writes
            .push(Write::Create(new_reader(snapshot, claim, template, now))),
        // Its pod is gone with the answer.
        Some(reader) if job::outcome_of(reader).is_some() => {
            plan.writes.extend(deletion::begin(
                &reader.clone().into(),
                Propagation::Background,
                None,
                now,
            ));
        }
        Some(_) => {}
    }
}

fn reader_name(claim: &PersistentVolumeClaim) -> String {
    format!("bosun-snapshots-{:.8}", claim.metadata().uid)
}

/// What the Job has read, once it has. The inner value is `None` if no snapshot has a generation.
#[expect(clippy::option_option, reason = "the answer itself is optional")]
fn answer_of(snapshot: &Snapshot, reader: &Job) -> Option<Option<LatestGeneration>> {
    let mut pods = snapshot.controlled_by::<Pod>(&reader.metadata().uid);
    let succeeded = pods.find(|found| pod::status(found).phase == pod::phase::SUCCEEDED)?;
    let end =
        pod::container_statuses(succeeded).find_map(|status| status.state.as_ref()?.terminated.as_ref())?;
    serde_json::from_str(&end.message).ok()
}

/// A Job that tries until it succeeds.
fn new_reader(
    snapshot: &Snapshot,
    claim: &PersistentVolumeClaim,
    template: PodTemplateSpec,
    now: Time,
) -> Object {
    let name = reader_name(claim);
    let metadata = ObjectMeta {
        uid: derived_uid(&claim.metadata().uid, &name, snapshot.version()),
        name,
        namespace: claim.metadata().namespace.clone(),
        creation_timestamp: Some(now),
        owner_references: vec![controller_reference(
            Kind::PersistentVolumeClaim,
            claim.metadata(),
        )]
        .into(),
        ..ObjectMeta::default()
    };
    let spec = JobSpec {
        backoff_limit: Some(i32::MAX),
        template: Some(template),
        ..JobSpec::default()
    };
    let mut job = Object::from(Job {
        metadata: Some(metadata),
        spec: Some(spec.into()),
        status: None,
    });
    kinds::fill_defaults(&mut job);
    kinds::prepare_create(&mut job, now);
    job
}
