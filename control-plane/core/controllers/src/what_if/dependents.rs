//! What has become of Services and CronJobs in a trial. They have no pods of their own on the dead nodes.

use bosun_core::admission::pod_template;
use bosun_core::kinds::{cron_job, pod};
use bosun_core::state::Snapshot;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::{Pod, Service};
use bosun_proto::previews_v1::NodeLossEffect;
use bosun_proto::{Key, Kind, Resource};
use bosun_scheduler::SuitableNodes;

use super::trial::Trial;
use super::{Outcome, WhatIf};

/// A Service that has lost a ready backend.
#[derive(Clone, Copy, Default)]
pub(super) enum ServiceState {
    /// It has always had another one.
    #[default]
    Served,
    Unserved,
    /// It has had a backend again so many seconds after the death.
    ServedAgain(i32),
}

impl ServiceState {
    pub(super) fn take_stock(&mut self, trial: &Trial<'_>, snapshot: &Snapshot, key: &Key, seconds: i32) {
        let mut pods = snapshot
            .find_key::<Service>(key)
            .into_iter()
            .flat_map(|service| snapshot.pods_selected_by(service));
        if !pods.any(|found| pod::is_ready(found) && trial.is_placed(found)) {
            *self = Self::Unserved;
        } else if matches!(self, Self::Unserved) {
            *self = Self::ServedAgain(seconds);
        }
    }
}

/// The effects on the Services that are without a backend, for a time or for good.
pub(super) fn services(question: &WhatIf<'_>, trial: &Trial<'_>) -> Vec<NodeLossEffect> {
    let shown = trial
        .services
        .iter()
        .filter(|(key, _)| (question.shows)(key.kind, &key.namespace));
    let effect = |(key, state): (&Key, &ServiceState)| match *state {
        ServiceState::Served => None,
        ServiceState::Unserved => Some(Outcome::NoBackend.effect_on(key, "no ready pod is left for it")),
        ServiceState::ServedAgain(seconds) => Some(NodeLossEffect {
            seconds: Some(seconds),
            ..Outcome::Interrupted.effect_on(key, "it has no backend until a replacement is ready")
        }),
    };
    shown.filter_map(effect).collect()
}

/// A pod for each CronJob that is not suspended, and that some node suits before the loss.
pub(super) struct CronJobPods(Vec<(Key, Pod)>);

impl CronJobPods {
    pub(super) fn of(question: &WhatIf<'_>) -> Self {
        let snapshot = question.snapshot;
        let sample = |found: &CronJob| {
            let (spec, namespace) = (cron_job::spec(found), &found.metadata().namespace);
            let is_wanted = spec.suspend != Some(true) && (question.shows)(Kind::CronJob, namespace);
            let template = spec
                .job_template
                .as_ref()
                .filter(|_| is_wanted)?
                .spec
                .as_ref()?
                .template
                .as_ref()?;
            let template = pod_template::admit(snapshot, namespace, template).ok()?;
            let mut sample = pod::from_template(&template, "", namespace, question.now);
            let spec = sample.spec.get_or_insert_default();
            // Only a stored pod has the claims of its ephemeral volumes.
            spec.volumes.retain(|volume| {
                volume
                    .volume_source
                    .as_ref()
                    .is_none_or(|source| source.ephemeral.is_none())
            });
            Some((found.key(), sample))
        };
        let samples: Vec<_> = snapshot
            .all::<CronJob>(None)
            .filter_map(|found| sample(found))
            .collect();
        let mut suitable = SuitableNodes::new(snapshot);
        let is_suited: Vec<bool> = samples
            .iter()
            .map(|(_, sample)| suitable.exist_for(sample))
            .collect();
        Self(
            samples
                .into_iter()
                .zip(is_suited)
                .filter_map(|(sample, is_suited)| is_suited.then_some(sample))
                .collect(),
        )
    }

    pub(super) fn effects(&self, trial: &Trial<'_>) -> Vec<NodeLossEffect> {
        let after = trial.snapshot();
        let mut suitable = SuitableNodes::new(&after);
        let stranded = self.0.iter().filter(|(_, sample)| {
            trial.dead.contains(&*pod::spec(sample).node_name) || !suitable.exist_for(sample)
        });
        let message = "no other node suits its pods, so its runs cannot start";
        stranded
            .map(|(key, _)| Outcome::NoSuitableNode.effect_on(key, message))
            .collect()
    }
}
