//! Two teams submit Jobs and Deployments of drawn sizes to one or two nodes. If the shape has quotas, priorities or gangs, the teams use
//! them. Some pods may never fit beside the Deployments, so the teams delete these at the end, once nothing moves any more.

use std::sync::Arc;
use std::time::Duration;

use bosun_client::{ApiError, Client, Query};
use bosun_core::kinds::pod;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Kind, Object, Resource};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::manifests::object;
use super::operator::Operator;
use super::settled::unsettled;
use super::{queue, quota};
use crate::dice::Dice;
use crate::evidence::Evidence;
use crate::settings::SETTLED;
use crate::shape::{Feature, Shape};
use crate::world::elapsed;

/// What the pods of the teams request, and how much of it each of their nodes has.
pub(crate) const RESOURCE: &str = "example.com/slot";
pub(crate) const PER_NODE: u8 = 10;
/// The namespace that has a quota if the shape has quotas.
pub(crate) const LIMITED: &str = "team-a";
const UNLIMITED: &str = "team-b";
pub(crate) const NAMESPACES: [&str; 2] = [LIMITED, UNLIMITED];
/// The beginning of the name of a gang.
pub(crate) const GANG: &str = "gang-";
/// The label of a pod with the number of its slots.
const SLOTS: &str = "slots";
const PRIORITY_CLASS: &str = "urgent";

/// The pause between two looks at the pods.
const LOOK: Duration = Duration::from_millis(250);
/// The scheduler counts as idle after this time without a change of a pod, if no pod is going to end.
const STANDSTILL: Duration = Duration::from_secs(3);

/// The nodes that have slots.
pub(crate) fn nodes(evidence: &Evidence) -> Vec<String> {
    let mut nodes = evidence.shape.node_names();
    nodes.truncate(Dice::new(evidence.seed, "nodes of teams").one_of(&[1, 1, 2]));
    nodes
}

/// How many slots a pod of a team requests.
pub(crate) fn slots(pod: &Pod) -> u8 {
    let slots = pod.metadata().labels.get(SLOTS);
    slots.map_or(0, |slots| slots.parse().expect("a number"))
}

pub(super) async fn run_teams(operator: &Operator) {
    let (dice, shape) = (operator.dice("teams"), operator.shape());
    set_up(operator).await;
    sleep(SETTLED.saturating_sub(elapsed()) + dice.up_to(shape.faults_end / 4)).await;
    let mut deployments = Vec::new();
    for number in 0..dice.within(5..=9) {
        let submitted = operator.create(&submission(&dice, shape, number)).await;
        if submitted.kind() == Kind::Deployment {
            deployments.push(submitted.key());
        }
        sleep(dice.milliseconds(0..=300)).await;
    }
    sleep(shape.faults_end.saturating_sub(elapsed())).await;
    let standstill = wait_for_standstill(operator).await;
    operator.evidence.notes().standstill = standstill;
    for deployment in &deployments {
        operator.delete(deployment, &DeleteOptions::default()).await;
    }
}

async fn set_up(operator: &Operator) {
    operator.create_namespace(UNLIMITED).await;
    if operator.shape().has(Feature::Quotas) {
        quota::create_limited_namespace(operator, LIMITED).await;
    } else {
        operator.create_namespace(LIMITED).await;
    }
    if operator.shape().has(Feature::Priorities) {
        let class = json!({
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": PRIORITY_CLASS},
            "value": 1_000,
        });
        operator.create(&object(class)).await;
    }
}

/// A Deployment of one small pod, a gang, or a Job of one pod.
fn submission(dice: &Dice, shape: &Shape, number: u64) -> Object {
    let is_deployment = dice.one_in(4);
    let (name, mut spec, slots) = if is_deployment {
        let name = format!("server-{number}");
        let spec = json!({"replicas": 1, "selector": {"matchLabels": {"app": name}}});
        (name, spec, dice.within(1..=3))
    } else if shape.has(Feature::Gangs) && dice.one_in(3) {
        (format!("{GANG}{number}"), queue::gang(), dice.within(2..=5))
    } else {
        (
            format!("batch-{number}"),
            json!({}),
            dice.one_of(&[2, 3, 3, 5, 9, 10]),
        )
    };
    let (api_version, kind, mut template) = if is_deployment {
        (
            "apps/v1",
            "Deployment",
            template(&name, slots, "Always", &["serve"]),
        )
    } else {
        spec["backoffLimit"] = json!(1_000);
        let command = ["work", dice.one_of(&["200", "600", "1500"]), "0"];
        ("batch/v1", "Job", template(&name, slots, "Never", &command))
    };
    if shape.has(Feature::Priorities) && dice.one_in(3) {
        template["spec"]["priorityClassName"] = json!(PRIORITY_CLASS);
    }
    spec["template"] = template;
    let metadata = json!({"name": name, "namespace": dice.one_of(&NAMESPACES)});
    object(json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}))
}

fn template(name: &str, slots: u64, restart_policy: &str, command: &[&str]) -> Value {
    let container = json!({
        "name": "main",
        "image": "played",
        "command": command,
        "resources": {"limits": {RESOURCE: slots.to_string()}},
    });
    json!({
        "metadata": {"labels": {"app": name, SLOTS: slots.to_string()}},
        "spec": {"restartPolicy": restart_policy, "containers": [container]},
    })
}

/// The unfinished pods of the teams, once they have not changed for [`STANDSTILL`]. Empty if no pod waits.
async fn wait_for_standstill(operator: &Operator) -> Vec<Arc<Pod>> {
    let (mut before, mut since) = (None, elapsed());
    loop {
        let pods = operator.until_done(pods_at_rest).await;
        if pods.is_none() || pods != before {
            (before, since) = (pods, elapsed());
        }
        match before {
            Some(pods) if !pods.iter().any(|pod| pod::needs_node(pod)) => return Vec::new(),
            Some(pods) if elapsed() >= since + STANDSTILL => return pods,
            Some(_) | None => sleep(LOOK).await,
        }
    }
}

/// The unfinished pods of the teams. `None` while a node is not ready, or a pod is going to free its slots.
async fn pods_at_rest(client: Client) -> Result<Option<Vec<Arc<Pod>>>, ApiError> {
    let mut pods = Vec::new();
    for namespace in NAMESPACES {
        pods.extend(client.list_as::<Pod>(Query::new(Kind::Pod, namespace)).await?);
    }
    pods.retain(|pod| !pod::is_finished(pod));
    if pods
        .iter()
        .any(|pod| pod::is_terminating(pod) || (!pod::needs_node(pod) && pod::ends_by_itself(pod)))
    {
        return Ok(None);
    }
    let nodes = client.list(&Query::new(Kind::Node, "")).await?;
    Ok(nodes
        .items
        .iter()
        .all(|node| unsettled(node).is_none())
        .then_some(pods))
}
