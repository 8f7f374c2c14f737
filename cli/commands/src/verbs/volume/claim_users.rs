//! The pods that use a claim which is restored or moved: whether they can be stopped, and on which nodes they can run afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;

use anyhow::{Result, ensure};
use bosun_client::Query;
use bosun_core::kinds::{controller_of, pod};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Resource};
use serde_json::{Value, json};

use super::facts;
use super::swap::Swap;

/// The unfinished pods with the claim, except those that copy it.
pub(super) struct ClaimUsers {
    pods: Vec<Arc<Pod>>,
    /// The node of the claim and of each other claim of these pods, if it has one.
    nodes: BTreeMap<String, String>,
}

impl ClaimUsers {
    /// Waits while a pod is on a silent node. Fails if a pod would not come back after its eviction.
    pub(super) async fn find(swap: &Swap<'_>) -> Result<Self> {
        let namespace = swap.context.namespace();
        swap.wait(async || {
            let pods = list(swap).await?;
            let silent = pods.iter().find(|user| pod::is_node_silent(user));
            Ok(silent.map_or(Break(()), |user| {
                let node = &pod::spec(user).node_name;
                Continue(format!(
                    "pod/{} on the silent node {node} is not given up yet; that happens some seconds after `bosun declare-off {node}`, \
                     which is safe only if the machine is off",
                    user.metadata().name
                ))
            }))
        })
        .await?;
        let pods = list(swap).await?;
        let mut claims = BTreeSet::from([swap.name.to_owned()]);
        for user in &pods {
            check_replaceable(user, swap.name)?;
            claims.extend(lasting_claims(user));
        }
        let mut nodes = BTreeMap::new();
        for claim in claims {
            if let Some(node) = facts::node_of(&swap.client, namespace, &claim).await {
                nodes.insert(claim, node);
            }
        }
        Ok(Self { pods, nodes })
    }

    /// Restricts the pod that fills the new volume to nodes on which the newest user may run, and to `node` if there is one. The
    /// nodes that have the users' data now are preferred.
    pub(super) fn place(&self, filler: &mut Value, node: Option<&str>) {
        let is_named = |node: &str| json!({"key": "metadata.name", "operator": "In", "values": [node]});
        let user = self.newest_spec();
        filler["tolerations"] = if user.is_null() && node.is_some() {
            json!([{"operator": "Exists", "effect": "NoSchedule"}])
        } else {
            user["tolerations"].clone()
        };
        filler["nodeSelector"] = user["nodeSelector"].clone();
        let mut required =
            user["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"].clone();
        if let Some(node) = node {
            let mut terms = required["nodeSelectorTerms"]
                .as_array()
                .cloned()
                .unwrap_or_else(|| vec![json!({})]);
            for term in &mut terms {
                let fields = term["matchFields"].as_array().cloned().unwrap_or_default();
                term["matchFields"] = fields.into_iter().chain([is_named(node)]).collect();
            }
            required = json!({"nodeSelectorTerms": terms});
        }
        let preferred = self
            .nodes
            .values()
            .map(|node| json!({"weight": 100, "preference": {"matchFields": [is_named(node)]}}));
        filler["affinity"] = json!({"nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": required,
            "preferredDuringSchedulingIgnoredDuringExecution": preferred.collect::<Value>(),
        }});
    }

    /// Gives a pod that copies without root the groups of the newest user, because it can create files only in its own groups.
    pub(super) fn set_groups(&self, spec: &mut Value, group: Option<u32>) {
        let own_user = spec["containers"][0].pointer("/securityContext/runAsUser");
        if own_user.is_none_or(|own_user| *own_user == 0) {
            return;
        }
        let user = self.newest_spec();
        let of_pod = &user["securityContext"];
        let of_container = user["containers"][0]["securityContext"]["runAsGroup"].as_i64();
        spec["securityContext"] = json!({
            "runAsGroup": group.map(i64::from).or(of_container).or(of_pod["runAsGroup"].as_i64()),
            "fsGroup": of_pod["fsGroup"],
            "supplementalGroups": of_pod["supplementalGroups"],
        });
    }

    /// Null if the claim has no users.
    fn newest_spec(&self) -> Value {
        let newest = self
            .pods
            .iter()
            .max_by_key(|user| user.metadata().creation_timestamp);
        json!(newest.map(|user| pod::spec(user)))
    }

    /// Warns of the users' other claims that are not on the claim's new node.
    pub(super) fn warn_of_other_claims(&self, swap: &Swap<'_>, new_node: &str) {
        for (claim, node) in &self.nodes {
            if claim != swap.name && node != new_node {
                swap.context.terminal.warning(&format!(
                    "pods that also use pvc/{claim} cannot start, because it is on node {node}: move or restore it with --to {new_node}"
                ));
            }
        }
    }
}

async fn list(swap: &Swap<'_>) -> Result<Vec<Arc<Pod>>> {
    let mut pods = swap
        .client
        .list_as::<Pod>(Query::new(Kind::Pod, swap.context.namespace()))
        .await?;
    pods.retain(|user| {
        !pod::is_finished(user)
            && lasting_claims(user).any(|claim| claim == swap.name)
            && controller_of(user.metadata())
                .is_none_or(|owner| owner.kind != Kind::PersistentVolumeClaim.info().kind)
    });
    Ok(pods)
}

fn lasting_claims(user: &Pod) -> impl Iterator<Item = String> {
    let claims = bosun_proto::volumes::claims_of(user);
    claims
        .filter(|claim| !claim.is_ephemeral)
        .map(|claim| claim.name.into_owned())
}

fn check_replaceable(user: &Pod, claim: &str) -> Result<()> {
    let name = &user.metadata().name;
    let node = &pod::spec(user).node_name;
    ensure!(
        node.is_empty() || pod::is_terminating(user) || controller_of(user.metadata()).is_some(),
        "pod/{name} uses pvc/{claim} and has to stop, but no controller would create it again: delete the pod first"
    );
    Ok(())
}
