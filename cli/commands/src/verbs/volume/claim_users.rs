//! The pods that use a claim which is restored or moved: whether they can be stopped, and on which nodes they can run afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use bosun_client::{Client, Query};
use bosun_core::kinds::{controller_of, pod};
use bosun_core::volumes::holders::writes_to;
use bosun_proto::core_v1::{Pod, PodSecurityContext, PodSpec};
use bosun_proto::volumes::{claim_of, claims_of};
use bosun_proto::{Key, Kind, Resource};
use bosun_scheduler::DataPlacement;

use super::swap::Swap;
use super::{facts, pod_specs};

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

    /// Restricts the pod that fills the new volume to the node that the scheduler would give the users, which must be `to` if there is one.
    pub(super) async fn place(&self, swap: &Swap<'_>, filler: &mut PodSpec, to: Option<&str>) -> Result<()> {
        self.set_tolerations(filler, to);
        let name = swap.name;
        // The nodes that have the users' data come first.
        let present = self.nodes.get(name).into_iter().chain(self.nodes.values());
        let candidates: Vec<_> = match to {
            Some(_) => vec![to],
            None => present.map(|node| Some(node.as_str())).chain([None]).collect(),
        };
        let mut reason = String::new();
        for candidate in candidates {
            match ask_scheduler(swap, candidate).await? {
                DataPlacement::Node(node) => {
                    pod_specs::require_node(filler, &node);
                    return Ok(());
                }
                DataPlacement::Anywhere => {
                    self.place_without_scheduler(filler, to);
                    return Ok(());
                }
                DataPlacement::Unschedulable(why) => reason = why,
            }
        }
        let place = to.map_or("any node".to_owned(), |to| format!("node {to}"));
        bail!(
            "pvc/{name} is unchanged, because its pod could not run on {place}: {reason} Make a node fit, or scale the workload to 0 and \
             choose one with --to"
        )
    }

    /// Without a user, the data goes to a tainted node only if a person names that node.
    fn set_tolerations(&self, filler: &mut PodSpec, to: Option<&str>) {
        match self.newest_spec() {
            Some(user) => filler.tolerations.clone_from(&user.tolerations),
            None if to.is_some() => pod_specs::tolerate(filler, "NoSchedule"),
            None => {}
        }
    }

    /// For a claim without pods.
    fn place_without_scheduler(&self, filler: &mut PodSpec, to: Option<&str>) {
        if let Some(user) = self.newest_spec() {
            filler.node_selector.clone_from(&user.node_selector);
            filler.affinity.get_or_insert_default().node_affinity = user
                .affinity
                .as_ref()
                .and_then(|affinity| affinity.node_affinity.clone());
        }
        if let Some(to) = to {
            pod_specs::require_node(filler, to);
        }
        for node in self.nodes.values() {
            pod_specs::prefer_node(filler, node);
        }
    }

    /// Gives a pod that copies without root the groups of the newest user, because it can create files only in its own groups.
    pub(super) fn set_groups(&self, spec: &mut PodSpec, group: Option<u32>) {
        let own_user = spec.containers[0]
            .security_context
            .as_ref()
            .and_then(|context| context.run_as_user);
        if own_user.is_none_or(|own_user| own_user == 0) {
            return;
        }
        let user = self.newest_spec();
        let of_pod = user
            .and_then(|user| user.security_context.as_deref())
            .cloned()
            .unwrap_or_default();
        let of_container =
            user.and_then(|user| user.containers.first()?.security_context.as_ref()?.run_as_group);
        let context = PodSecurityContext {
            run_as_group: group.map(i64::from).or(of_container).or(of_pod.run_as_group),
            fs_group: of_pod.fs_group,
            supplemental_groups: of_pod.supplemental_groups,
            ..PodSecurityContext::default()
        };
        spec.security_context = Some(context.into());
    }

    fn newest_spec(&self) -> Option<&PodSpec> {
        let newest = self
            .pods
            .iter()
            .max_by_key(|user| user.metadata().creation_timestamp)?;
        Some(pod::spec(newest))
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

/// Where the claim's pod would run.
async fn ask_scheduler(swap: &Swap<'_>, node: Option<&str>) -> Result<DataPlacement> {
    let query = url::form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("claim", swap.name), ("node", node.unwrap_or_default())])
        .finish();
    let path = format!(
        "/apis/bosun.dev/v1/namespaces/{}/placement?{query}",
        swap.context.namespace()
    );
    Ok(serde_json::from_value(swap.client.document(&path).await?)?)
}

/// The other claims that the writers of a claim write to, as far as the user may read pods.
pub(super) async fn other_written_claims(client: &Client, claim: &Key) -> BTreeSet<String> {
    let pods = client
        .list_as::<Pod>(Query::new(Kind::Pod, &claim.namespace))
        .await
        .unwrap_or_default();
    let mut others = BTreeSet::new();
    for user in pods.iter().filter(|user| !pod::is_finished(user)) {
        let spec = pod::spec(user);
        let written = spec
            .volumes
            .iter()
            .filter(|volume| writes_to(spec, volume))
            .filter_map(|volume| claim_of(user, volume));
        let mut names: BTreeSet<String> = written
            .filter(|named| !named.is_ephemeral)
            .map(|named| named.name.into_owned())
            .collect();
        if names.remove(&*claim.name) {
            others.append(&mut names);
        }
    }
    others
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
    let claims = claims_of(user);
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json, to_value};

    use super::*;

    /// At most one pod with this spec uses a claim on the node `old`.
    fn users(spec: Option<Value>) -> ClaimUsers {
        let pod = spec.map(|spec| from_value(json!({"spec": spec})).unwrap());
        ClaimUsers {
            pods: pod.into_iter().map(Arc::new).collect(),
            nodes: [("data".to_owned(), "old".to_owned())].into(),
        }
    }

    #[test]
    fn the_copy_tolerates_what_the_user_does_or_a_named_node() {
        let of_user = json!([{"key": "db", "operator": "Exists"}]);
        let user = json!({"tolerations": of_user});
        for (user, to, expected) in [
            (Some(user), Some("new"), of_user),
            (
                None,
                Some("new"),
                json!([{"operator": "Exists", "effect": "NoSchedule"}]),
            ),
            (None, None, json!([])),
        ] {
            let mut filler = PodSpec::default();
            users(user).set_tolerations(&mut filler, to);
            assert_eq!(to_value(&filler.tolerations[..]).unwrap(), expected, "{to:?}");
        }
    }

    #[test]
    fn without_the_scheduler_the_copy_follows_the_user_and_prefers_its_data() {
        let named =
            |node| json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
        let mut filler = PodSpec::default();
        users(Some(json!({"nodeSelector": {"disk": "ssd"}})))
            .place_without_scheduler(&mut filler, Some("new"));
        let filler = to_value(&filler).unwrap();
        assert_eq!(filler["nodeSelector"], json!({"disk": "ssd"}));
        assert_eq!(
            filler["affinity"]["nodeAffinity"],
            json!({
                "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [named("new")]},
                "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": named("old")}],
            })
        );
    }

    #[test]
    fn a_copy_without_root_gets_the_groups_of_the_user() {
        let groups = |main| json!({"runAsGroup": main, "fsGroup": 2, "supplementalGroups": [3]});
        let user =
            json!({"securityContext": groups(1), "containers": [{"securityContext": {"runAsGroup": 4}}]});
        for (own_user, option, expected) in [
            (None, Some(5), Value::Null),
            (Some(0), None, Value::Null),
            (Some(999), None, groups(4)),
            (Some(999), Some(5), groups(5)),
        ] {
            let mut filler: PodSpec =
                from_value(json!({"containers": [{"securityContext": {"runAsUser": own_user}}]})).unwrap();
            users(Some(user.clone())).set_groups(&mut filler, option);
            assert_eq!(
                to_value(&filler).unwrap()["securityContext"],
                expected,
                "{own_user:?}"
            );
        }
    }

    #[test]
    fn a_running_pod_must_have_a_controller() {
        let owned = json!({"ownerReferences": [{"controller": true}]});
        for (metadata, node, is_replaceable) in [
            (json!({}), "n", false),
            (json!({}), "", true),
            (owned, "n", true),
            (json!({"deletionTimestamp": "2026-01-01T00:00:00Z"}), "n", true),
        ] {
            let user = from_value(json!({"metadata": metadata, "spec": {"nodeName": node}})).unwrap();
            assert_eq!(
                check_replaceable(&user, "data").is_ok(),
                is_replaceable,
                "{metadata}"
            );
        }
    }
}
