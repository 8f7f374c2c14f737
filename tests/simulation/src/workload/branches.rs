//! A pipeline with a drawn graph, whose steps take different times and sometimes fail.

use serde_json::{Value, json};
use tokio::time::sleep;

use super::manifests::object;
use super::operator::Operator;
use crate::dice::Dice;
use crate::settings::TRIGGERED_TIME;
use crate::world::STEP;

pub(crate) const NAMESPACE: &str = "branches";

/// Creates the steps, and triggers one run.
pub(super) async fn run_branches(operator: &Operator) {
    let dice = operator.dice("branches");
    operator.create_namespace(NAMESPACE).await;
    sleep(dice.up_to(operator.shape().faults_end / 2)).await;
    // The first step comes last, so that the run has all steps.
    for index in (0..4 + dice.index(3)).rev() {
        let earlier = earlier_steps(&dice, index);
        let mut step = step(&dice, &name(index), &earlier);
        if index == 0 {
            step["metadata"]["annotations"] = json!({"bosun.dev/trigger": format!("{TRIGGERED_TIME}/extra")});
        }
        operator.evidence.notes().steps.insert(name(index), earlier);
        operator.create(&object(step)).await;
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
