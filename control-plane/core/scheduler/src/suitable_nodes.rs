//! Tells a pod that waits for its turn from a pod that no node would take, even if all other pods ended.

use bosun_core::kinds::{persistent_volume_claim, pod};
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::Snapshot;
use bosun_core::volumes::TakenStorage;
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};

use super::filters;
use super::pod_requirements::PodRequirements;

/// How many answers are remembered. A long queue has few sorts of pods, and each answer may read all nodes.
const ANSWERS_MAX: usize = 256;

/// Says for pods of one snapshot whether any node suits them.
pub struct SuitableNodes<'a> {
    snapshot: &'a Snapshot,
    taken: TakenStorage,
    answers: Vec<(PodRequirements<'a>, bool)>,
}

impl<'a> SuitableNodes<'a> {
    /// Reads nothing until the first question.
    pub fn new(snapshot: &'a Snapshot) -> Self {
        Self {
            snapshot,
            taken: TakenStorage::default(),
            answers: Vec::new(),
        }
    }

    /// Whether some node would take the pod if the node were empty. Rules about other pods, such as affinity, count as met.
    pub fn exist_for(&mut self, pod: &'a Pod) -> bool {
        let requirements = PodRequirements::of(self.snapshot, pod, Vec::new(), &self.taken);
        if requirements.volumes.problem().is_some() {
            return self.waits_for_claim(pod);
        }
        if let Some((_, answer)) = self.answers.iter().find(|(known, _)| *known == requirements) {
            return *answer;
        }
        let answer = self.snapshot.node_offers().any(|(_, offer)| {
            ResourceAmounts::default().leaves_room(&offer.allocatable, &requirements.requests)
                && filters::explain_lasting(&requirements, &offer.node).is_none()
        });
        if self.answers.len() < ANSWERS_MAX {
            self.answers.push((requirements, answer));
        }
        answer
    }

    /// Whether another pod has its turn at a claim that is for one pod at a time.
    fn waits_for_claim(&self, pod: &Pod) -> bool {
        pod::claims_named_by(pod).into_iter().any(|key| {
            let claim = self.snapshot.find_key::<PersistentVolumeClaim>(&key);
            claim.is_some_and(|claim| persistent_volume_claim::is_for_one_pod(claim))
                && self
                    .snapshot
                    .pods_with_claim(&key)
                    .any(|user| !pod::spec(user).node_name.is_empty() || pod::nominated_node(user).is_some())
        })
    }
}
