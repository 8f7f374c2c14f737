//! Preempts the user of a ReadWriteOncePod claim. As in Kubernetes, that happens only if the new pod can run on the user's node.
//!
//! The new pod stays nominated until the user has ended and the node has released the volume. The nomination keeps both the room and the
//! claim. Otherwise the replacements of the victims could take these in turn, for ever.

use bosun_core::kinds::pod;

use super::Batch;
use crate::budgets::Budgets;
use crate::preemption::Victims;
use crate::preemption_preview::PreemptionPreview;
use crate::priority::Priority;
use crate::{filters, node_info};

impl<'a> Batch<'a> {
    /// The node on which a pod of the group takes over its claims, and the pods that still have to be preempted there.
    pub(super) fn victims_of_handover(
        &self,
        group: usize,
        nominated: Option<usize>,
        may_end_others: bool,
    ) -> Option<(usize, Victims<'a>)> {
        let group = &self.groups[group];
        let requirements = &group.requirements;
        let handover = requirements
            .volumes
            .handover()
            .filter(|_| requirements.may_preempt)?;
        let node_index = match handover.users.first() {
            Some(user) => node_info::find(&self.node_infos, &pod::spec(user).node_name)?,
            None => nominated?,
        };
        let node_info = &self.node_infos[node_index];
        let mut users = handover.users.iter().map(|user| pod::spec(user));
        if users.any(|user| {
            user.node_name != node_info.name() || Priority::of(self.snapshot, user) >= requirements.priority
        }) {
            return None;
        }
        let mut afterwards = requirements.clone();
        afterwards.volumes.assume_handover();
        if filters::explain_lasting(&afterwards, node_info.node).is_some() {
            return None;
        }
        let others = PreemptionPreview::new(
            self.snapshot,
            &self.anti_affinity,
            group,
            (node_index, node_info.node),
        );
        let victims = Victims::on(node_info, requirements, &Budgets::of(self.snapshot), others)?;
        // Of several pods that want a claim, only the one that preempts the user gets room.
        let is_next =
            nominated == Some(node_index) || victims.pods.iter().any(|victim| handover.waits_for(victim));
        let is_allowed = victims.pods.is_empty() || (may_end_others && !handover.awaits_proof);
        (is_next && is_allowed).then_some((node_index, victims))
    }
}
