//! A Job, a ReplicaSet and a StatefulSet whose pods name their node, and NoExecute taints that come and go.

use bosun_client::Client;
use bosun_proto::core_v1::{Node, Taint};
use bosun_proto::{Key, Kind, Resource};
use serde_json::json;
use tokio::time::sleep;

use super::manifests;
use super::operator::Operator;
use crate::evidence::Submitted;
use crate::world::elapsed;

/// The beginning of the names of these workloads. Each wants one pod.
pub(crate) const PREFIX: &str = "named-";
const TAINT: &str = "example.com/maintenance";
/// With this time, the Job has the default policy for a lost node.
const WORK_MS: u64 = 4_007;

pub(super) async fn name_and_taint_nodes(operator: &Operator) {
    let dice = operator.dice("node names");
    let shape = operator.shape();
    let job = format!("{PREFIX}job");
    let submitted = Submitted {
        completions: 1,
        parallelism: 1,
        indexed: dice.one_in(2),
    };
    let workloads = [
        manifests::job(&job, &submitted, WORK_MS, false),
        manifests::replica_set(&format!("{PREFIX}replica"), 1),
        manifests::stateful_set(&format!("{PREFIX}member"), 1),
    ];
    operator.evidence.notes().jobs.insert(job, submitted);
    let mut nodes = Vec::new();
    for workload in workloads {
        let node = &Key::new(Kind::Node, "", dice.one_of(&shape.node_names()));
        // A pod fails if its node does not join in time.
        operator
            .until_done(|client| async move { client.get(node).await })
            .await;
        let mut manifest = workload.to_json();
        if workload.kind() == Kind::Job {
            // Otherwise an evicted pod may run beside its replacement.
            manifest["spec"]["podReplacementPolicy"] = json!("Failed");
        }
        let spec = &mut manifest["spec"]["template"]["spec"];
        spec["nodeName"] = json!(&*node.name);
        if dice.one_in(3) {
            spec["tolerations"] =
                json!([{"key": TAINT, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 0}]);
        }
        operator.create(&manifests::object(manifest)).await;
        nodes.push(node.clone());
    }
    let taint = Taint {
        key: TAINT.into(),
        effect: "NoExecute".into(),
        ..Taint::default()
    };
    for _ in 0..dice.within(0..=2) {
        let node = dice.one_of(&nodes);
        let pause = || sleep(dice.up_to(shape.faults_end.saturating_sub(elapsed())));
        pause().await;
        operator.evidence.notes().taints += 1;
        set_taint(operator, &node, Some(&taint)).await;
        pause().await;
        set_taint(operator, &node, None).await;
    }
}

/// The update has the version that was read, so a delayed attempt cannot bring the taint back.
async fn set_taint(operator: &Operator, key: &Key, taint: Option<&Taint>) {
    let update = |client: Client| async move {
        let stored = client.get(key).await?;
        let mut node = Node::from_object(&stored).expect("a Node").as_ref().clone();
        let taints = &mut node.spec.get_or_insert_default().taints;
        taints.retain(|present| present.key != TAINT);
        taints.extend(taint.cloned());
        client.update(&node.into(), false).await
    };
    operator.until_done(update).await;
}
