//! DaemonSets: what is refused and by which path, defaults, rows, and on how many nodes an update goes on at a time.

use super::*;
use crate::kinds::fixtures::{
    NOW, changed, check, check_rows, check_status_update, check_update, created, object,
};

const GOOD: &str = "
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: logs, namespace: default}
spec:
  selector: {matchLabels: {app: logs}}
  template:
    metadata: {labels: {app: logs}}
    spec: {nodeSelector: {disk: ssd}, containers: [{name: a, image: busybox, command: [sh]}]}
";

#[test]
fn what_is_refused() {
    check(
        GOOD,
        r#"
        spec.selector = - => spec.selector: name the labels
        spec.template = - => spec.template: describe the pods
        spec.template.spec.restartPolicy = "Never" => spec.template.spec.restartPolicy: Always
        spec.minReadySeconds = -1 => spec.minReadySeconds: 0 or more
        spec.revisionHistoryLimit = -1 => spec.revisionHistoryLimit: 0 or more
        spec.updateStrategy.type = "Recreate" => spec.updateStrategy.type: OnDelete
        spec.updateStrategy.type = "OnDelete" => fine
        spec.updateStrategy.rollingUpdate.maxUnavailable = "10%" => fine
        spec.updateStrategy.rollingUpdate.maxUnavailable = "some" => spec.updateStrategy.rollingUpdate.maxUnavailable: percentage
        spec.updateStrategy.rollingUpdate.maxUnavailable = 0 => spec.updateStrategy.rollingUpdate.maxUnavailable: may not be 0
        spec.updateStrategy.rollingUpdate.maxSurge = 1 => spec.updateStrategy.rollingUpdate.maxSurge: maxUnavailable
        spec.updateStrategy.rollingUpdate = {"maxSurge":"10%","maxUnavailable":0} => fine
        "#,
    );
}

#[test]
fn changes_and_row() {
    let stored = created(object(GOOD));
    check_update(
        &stored,
        r#"
        spec.template.spec.containers[0].image = "z" => fine
        spec.selector.matchLabels = {"tier":"y"} => spec.selector: recreate
        "#,
    );
    check_status_update(
        &stored,
        "
        status.numberReady = 2 => fine
        status.numberMisscheduled = -1 => status.numberMisscheduled: 0 or more
        ",
    );
    check_rows(
        &stored,
        NOW.plus_seconds(5),
        "
        nothing => 0 | 0 | 0 | 0 | 0 | disk=ssd | 5s | a | busybox | app=logs
        status.desiredNumberScheduled = 3; status.numberReady = 2 => 3 | 0 | 2
        spec.template.spec.nodeSelector = - => 0 | 0 | 0 | 0 | 0 | <none>
        ",
    );
}

#[test]
fn budgets() {
    let stored = created(object(GOOD));
    for (changes, nodes, budget) in [
        ("", 5, DaemonSetBudget::Unavailable(1)),
        (
            r#"spec.updateStrategy.rollingUpdate.maxUnavailable = "30%""#,
            5,
            DaemonSetBudget::Unavailable(2),
        ),
        (
            r#"spec.updateStrategy.rollingUpdate = {"maxSurge":"10%","maxUnavailable":0}"#,
            5,
            DaemonSetBudget::Surge(1),
        ),
        (
            r#"spec.updateStrategy = {"type":"OnDelete"}"#,
            5,
            DaemonSetBudget::OnDelete,
        ),
        ("", 0, DaemonSetBudget::Unavailable(1)),
    ] {
        let object = changed(&stored, changes);
        let set = DaemonSet::from_object(&object).expect("it is one");
        assert_eq!(update_budget(spec(set), nodes), budget, "{changes}");
    }
}
