//! A pipeline with a drawn graph, whose steps take different times and sometimes fail. Its run may be stopped, and retried.

use std::sync::Arc;
use std::time::Duration;

use bosun_client::{Client, PatchKind, Query};
use bosun_core::kinds::job;
use bosun_core::kinds::job::retry::retry_from;
use bosun_core::kinds::job::step::{STOP_ANNOTATION, is_cleanup, run_end};
use bosun_proto::batch_v1::Job;
use bosun_proto::records_v1::LostPod;
use bosun_proto::{Kind, Object, Resource};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::manifests::object;
use super::operator::Operator;
use crate::dice::Dice;
use crate::rare_paths::RarePath;
use crate::world::{STEP, elapsed};

pub(crate) const NAMESPACE: &str = "branches";
/// The pause between two lists of the Jobs.
const LOOK: Duration = Duration::from_millis(500);

/// Creates the steps, triggers one run, and waits for its end.
pub(super) async fn run_branches(operator: &Operator) {
    tokio::select! {
        biased;
        () = Box::pin(run(operator)) => {}
        () = resolve_unknown(operator) => {}
    }
}

/// Later steps wait for a person if a node has lost the evidence.
async fn resolve_unknown(operator: &Operator) {
    loop {
        sleep(LOOK).await;
        let list = |client: Client| async move { client.list(&Query::new(Kind::LostPod, NAMESPACE)).await };
        for lost in operator
            .until_done(list)
            .await
            .items
            .iter()
            .filter_map(LostPod::from_object)
        {
            if lost.end == job::lost_work::UNKNOWN && lost.resolved.is_empty() {
                operator.merge(&lost.key(), &json!({"resolved": "Failed"})).await;
            }
        }
    }
}

async fn run(operator: &Operator) {
    let dice = operator.dice("branches");
    operator.create_namespace(NAMESPACE).await;
    sleep(dice.up_to(operator.shape().faults_end / 2)).await;
    // The first step comes last, so that the run has all steps.
    for index in (0..4 + dice.index(3)).rev() {
        let earlier = earlier_steps(&dice, index);
        let step = step(&dice, &name(index), &earlier);
        operator.evidence.notes().steps.insert(name(index), earlier);
        let step = operator.create(&object(step)).await;
        if index == 0 {
            super::pipeline::trigger(operator, &step).await;
        }
    }
    if dice.one_in(3) {
        let jobs = jobs_once(operator, |jobs| !jobs.is_empty()).await;
        sleep(dice.milliseconds(0..=1_500)).await;
        for job in jobs.iter().rev().filter(|job| !is_cleanup(job.metadata())) {
            let (key, patch) = (
                &job.key(),
                &json!({"metadata": {"annotations": {STOP_ANNOTATION: "true"}}}),
            );
            let stop =
                |client: Client| async move { client.patch(key, PatchKind::Merge, patch, false).await };
            operator.until_done(stop).await;
        }
    }
    if dice.one_in(2) {
        let jobs = jobs_once(operator, have_results).await;
        let from = name(dice.index(jobs.len()));
        operator.evidence.notes().retried = Some(elapsed());
        let request = Object::from(retry_from(&jobs[0], &from, &format!("{from}-extra-retry-1")));
        operator.create(&request).await;
        operator.reach(RarePath::RetriedRun);
    }
    jobs_once(operator, have_results).await;
}

fn have_results(jobs: &[Arc<Job>]) -> bool {
    !jobs.is_empty()
        && jobs
            .iter()
            .all(|found| run_end(found).is_some() && job::lost_work::settled_outcome(found).is_some())
}

/// The Jobs of the run in the order of their steps, as soon as they meet the condition.
async fn jobs_once(operator: &Operator, condition: fn(&[Arc<Job>]) -> bool) -> Vec<Arc<Job>> {
    loop {
        let list = |client: Client| async move { client.list(&Query::new(Kind::Job, NAMESPACE)).await };
        let listed = operator.until_done(list).await.items;
        let jobs: Vec<Arc<Job>> = listed.iter().filter_map(Job::from_object).cloned().collect();
        if condition(&jobs) {
            return jobs;
        }
        sleep(LOOK).await;
    }
}

fn name(index: usize) -> String {
    format!("step-{index}")
}

/// One or two of the steps with smaller indexes.
fn earlier_steps(dice: &Dice, index: usize) -> Vec<String> {
    if index == 0 {
        return Vec::new();
    }
    let mut earlier = vec![
        name(dice.index(index)),
        name(dice.one_of(&[index - 1, dice.index(index)])),
    ];
    earlier.dedup();
    earlier
}

fn step(dice: &Dice, name: &str, earlier: &[String]) -> Value {
    let conditions = ["", "", "", "=finished", "=finished", "=failed"];
    let after = earlier
        .iter()
        .map(|step| format!("{step}{}", dice.one_of(&conditions)));
    let after = after.collect::<Vec<_>>().join(", ");
    let annotations = if earlier.is_empty() {
        json!({})
    } else {
        json!({"bosun.dev/after": after})
    };
    let fails = !earlier.is_empty() && dice.one_in(3);
    let container = json!({
        "name": "main",
        "image": "played",
        "command": ["work", dice.one_of(&["50", "300", "1500"]), u8::from(fails).to_string()],
        "env": [{"name": STEP, "value": name}],
    });
    json!({
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {
            "schedule": "0 3 * * *",
            "suspend": true,
            "jobTemplate": {
                "metadata": {"annotations": annotations},
                "spec": {
                    "backoffLimit": if fails { 0 } else { 1_000 },
                    "template": {"spec": {"restartPolicy": "Never", "containers": [container]}},
                },
            },
        },
    })
}
