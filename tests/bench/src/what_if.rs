//! The preview of a node's death in the core alone, in a cluster full of Deployments.

use std::time::Duration;

use bosun_controllers::what_if::WhatIf;
use bosun_proto::Object;
use serde_json::json;

use crate::core::{create, prepare, report, started};
use crate::core_leader::{Leader, busy, busy_since};

const NODES: usize = 1_000;
const DEPLOYMENTS: usize = 3_000;
const REPLICAS: usize = 10;
/// The time that `bosun status` gets for all nodes.
const EACH_NODE_TIME: Duration = Duration::from_secs(2);

pub(crate) fn measure() -> anyhow::Result<()> {
    let mut leader = Leader::default();
    prepare(&mut leader, NODES)?;
    for number in 0..DEPLOYMENTS {
        let labels = json!({"app": format!("app-{number}")});
        let container = json!({"name": "main", "image": "busybox", "resources": {"requests": {"cpu": "1"}}});
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": labels["app"], "namespace": "default"},
            "spec": {"replicas": REPLICAS, "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}}}});
        create(&mut leader, Object::from_any_json(deployment)?.0)?;
        leader.decide();
        let bound = std::mem::take(&mut leader.bound);
        report(&mut leader, &bound, started)?;
    }
    leader.decide();
    let begin = busy();
    let question = WhatIf {
        snapshot: &leader.snapshot,
        now: leader.now.plus_seconds(60),
        not_ready_after: Duration::from_secs(3),
        lost_after: Duration::from_secs(10),
        voters: &[],
        shows: &|_, _| true,
        has_time: &|| busy_since(begin) < EACH_NODE_TIME,
    };
    let one = question
        .these_die(&["node-00500".to_owned()])
        .map_err(|refusal| anyhow::anyhow!("{refusal}"))?;
    let (time, effects) = (busy_since(begin), &one.losses[0].effects);
    anyhow::ensure!(
        effects.iter().all(|effect| effect.outcome == "Moves"),
        "{effects:#?}"
    );
    println!(
        "{NODES} nodes, {} pods: one node with {} workloads in {time:.0?}",
        DEPLOYMENTS * REPLICAS,
        effects.len()
    );
    let begin = busy();
    let each = WhatIf {
        has_time: &|| busy_since(begin) < EACH_NODE_TIME,
        ..question
    }
    .each_dies();
    println!(
        "each node in turn: {} nodes in {EACH_NODE_TIME:?}",
        each.checked_nodes.unwrap_or(0)
    );
    Ok(())
}
