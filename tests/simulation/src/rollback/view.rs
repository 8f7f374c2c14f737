//! What the person reads from the API before each step.

use std::sync::Arc;

use bosun_client::{ApiError, Client, Query};
use bosun_core::kinds::{node, persistent_volume_claim};
use bosun_core::volumes::generations::{self, Generation};
use bosun_core::volumes::{doubts, unclaimed};
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim};
use bosun_proto::{Kind, Resource};

/// The StatefulSet of the database, its pod, and its claim.
pub(super) const DATABASE: &str = "db";
pub(super) const DATABASE_POD: &str = "db-0";
pub(super) const CLAIM: &str = "data-db-0";
/// The incoming claim, and the pod that fills it.
pub(super) const INCOMING: &str = "data-db-0.incoming";

/// The claim of the database, and the objects around it.
pub(super) struct View {
    pub(super) claim: Arc<PersistentVolumeClaim>,
    pub(super) incoming: Option<Arc<PersistentVolumeClaim>>,
    /// The claims that keep the old volumes of swaps and adoptions.
    pub(super) old_claims: Vec<Arc<PersistentVolumeClaim>>,
    pub(super) volume: Option<Arc<PersistentVolume>>,
    pub(super) nodes: Vec<Arc<Node>>,
}

impl View {
    /// `None` until the StatefulSet has created a claim that the backup lacks.
    pub(super) async fn read(client: Client) -> Result<Option<Self>, ApiError> {
        let mut claims: Vec<Arc<PersistentVolumeClaim>> = client
            .list_as(Query::new(Kind::PersistentVolumeClaim, "default"))
            .await?;
        let mut take = |name: &str| {
            claims
                .extract_if(.., |claim| claim.metadata().name == name)
                .next()
        };
        let Some(claim) = take(CLAIM) else {
            return Ok(None);
        };
        let incoming = take(INCOMING);
        let volume = match persistent_volume_claim::spec(&claim).volume_name.as_str() {
            "" => None,
            name => match client.get_as("", name).await {
                Err(error) if error.is_not_found() => None,
                found => Some(found?).filter(|volume: &Arc<PersistentVolume>| !unclaimed::is_found(volume)),
            },
        };
        Ok(Some(Self {
            claim,
            incoming,
            old_claims: claims,
            volume,
            nodes: client.list_as(Query::new(Kind::Node, "")).await?,
        }))
    }

    /// The name of the claim's volume, or the name that its first volume gets.
    pub(super) fn volume_name(&self) -> String {
        match &self.volume {
            Some(volume) => volume.metadata().name.clone(),
            None => format!("pvc-{}", self.claim.metadata().uid),
        }
    }

    /// The directory with later data that a node has reported.
    pub(super) fn newer(&self) -> Option<Generation> {
        generations::newer(self.volume.as_ref()?)
    }

    /// The reason for which the claim waits for a choice, although no node has reported later data.
    pub(super) fn doubt(&self) -> Option<&str> {
        let doubt = doubts::first(&self.claim).filter(|doubt| doubt.status == "True")?;
        Some(&doubt.reason)
    }

    pub(super) fn ready_nodes(&self) -> Vec<String> {
        let ready = self.nodes.iter().filter(|found| node::is_ready(found));
        ready.map(|found| found.metadata().name.clone()).collect()
    }
}
