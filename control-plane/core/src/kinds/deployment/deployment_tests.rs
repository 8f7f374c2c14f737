//! Deployments: what is refused and by which path, what may change, defaults, rows, budgets.

use bosun_proto::Resource;
use bosun_proto::apps_v1::Deployment;
use serde_json::json;

use super::{DeploymentBudget, revision, spec};
use crate::kinds;
use crate::kinds::fixtures::{
    NOW, changed, check, check_rows, check_status_update, check_update, created, object,
};

const GOOD: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: d, namespace: default}
spec:
  selector: {matchLabels: {app: x}}
  template:
    metadata: {labels: {app: x, tier: y}}
    spec:
      containers: [{name: a, image: busybox, command: [sh]}]
";

#[test]
fn what_is_refused() {
    check(
        GOOD,
        r#"
        spec.replicas = 0 => fine
        spec.replicas = -1 => spec.replicas: 0 or more
        spec.minReadySeconds = -1 => spec.minReadySeconds: 0 or more
        spec.minReadySeconds = 600 => spec.progressDeadlineSeconds: more than minReadySeconds
        spec.revisionHistoryLimit = -1 => spec.revisionHistoryLimit: 0 or more
        spec.selector = - => spec.selector: name the labels
        spec.selector.matchLabels = {"app":"z"} => spec.template.metadata.labels: must match
        spec.template = - => spec.template: describe the pods
        spec.template.spec.restartPolicy = "Never" => spec.template.spec.restartPolicy: a Deployment's pods run for ever
        spec.strategy = {"type":"Recreate"} => fine
        spec.strategy = {"type":"Replace"} => spec.strategy.type: RollingUpdate
        spec.strategy = {"type":"Recreate","rollingUpdate":{"maxSurge":1}} => spec.strategy.rollingUpdate: set it to null
        spec.strategy = {"rollingUpdate":{"maxSurge":"150%","maxUnavailable":"100%"}} => fine
        spec.strategy = {"rollingUpdate":{"maxUnavailable":"101%"}} => spec.strategy.rollingUpdate.maxUnavailable: out of range
        spec.strategy = {"rollingUpdate":{"maxSurge":"some"}} => spec.strategy.rollingUpdate.maxSurge: a percentage
        spec.strategy = {"rollingUpdate":{"maxSurge":0,"maxUnavailable":"0%"}} => spec.strategy.rollingUpdate.maxUnavailable: may not be 0
        "#,
    );
}

#[test]
fn changes() {
    let deployment = created(object(GOOD));
    check_update(
        &deployment,
        r#"
        spec.replicas = 7 => fine
        spec.template.spec.containers[0].image = "z" => fine
        spec.selector.matchLabels = {"tier":"y"} => spec.selector: recreate
        "#,
    );
    check_status_update(
        &changed(&deployment, "status.collisionCount = 1"),
        "
        status.replicas = 2; status.readyReplicas = 2; status.availableReplicas = 1 => fine
        status.updatedReplicas = 1 => status.updatedReplicas: more than replicas
        status.replicas = 2; status.availableReplicas = 1 => status.availableReplicas: readyReplicas
        status.collisionCount = 0 => status.collisionCount: 1 or more
        ",
    );
}

#[test]
fn defaults_and_row() {
    let deployment = created(object(GOOD));
    let json = deployment.to_json();
    for (path, expected) in [
        ("/spec/strategy/rollingUpdate/maxSurge", "25%"),
        ("/spec/strategy/type", "RollingUpdate"),
        ("/spec/template/spec/restartPolicy", "Always"),
    ] {
        assert_eq!(json.pointer(path).unwrap(), expected);
    }
    let mut recreates = changed(&deployment, r#"spec.strategy.type = "Recreate""#);
    kinds::fill_defaults(&mut recreates);
    let recreates = recreates.to_json();
    assert_eq!(recreates["spec"]["strategy"], json!({"type": "Recreate"}));
    check_rows(
        &deployment,
        NOW.plus_seconds(5),
        "status.readyReplicas = 2; status.updatedReplicas = 1; status.availableReplicas = 3 => 2/1 | 1 | 3 | 5s | a | busybox | app=x",
    );
}

#[test]
fn budgets_of_updates() {
    for (replicas, strategy, expected, without_surplus) in [
        (3, "{}", (1, 0), 1),
        (1, "{}", (1, 0), 1),
        (0, "{}", (0, 0), 0),
        (10, "{}", (3, 2), 2),
        (2, r#"{"maxSurge":0,"maxUnavailable":"1%"}"#, (0, 1), 1),
        (3, r#"{"maxUnavailable":0}"#, (1, 0), 0),
        (3, r#"{"maxUnavailable":"0%"}"#, (1, 0), 0),
        (3, r#"{"maxUnavailable":9}"#, (1, 3), 3),
    ] {
        let change = format!("spec.replicas = {replicas}\nspec.strategy.rollingUpdate = {strategy}");
        let deployment = created(changed(&object(GOOD), &change));
        let spec = spec(Deployment::from_object(&deployment).unwrap());
        let budget = DeploymentBudget::of(spec);
        assert_eq!((budget.surge, budget.unavailable), expected, "{change}");
        assert_eq!(
            DeploymentBudget::without_surplus(spec).unavailable,
            without_surplus,
            "{change}"
        );
    }
    let recreated = created(changed(&object(GOOD), r#"spec.strategy = {"type":"Recreate"}"#));
    let budget = DeploymentBudget::without_surplus(spec(Deployment::from_object(&recreated).unwrap()));
    assert_eq!((budget.surge, budget.unavailable), (0, 0));
}

#[test]
fn revisions_are_compared_without_their_hash() {
    let template = |change: &str| {
        let object = created(changed(&object(GOOD), change));
        spec(Deployment::from_object(&object).unwrap())
            .template
            .clone()
            .unwrap()
    };
    let own = template("");
    let hashed = template(r#"spec.template.metadata.labels.pod-template-hash = "abc""#);
    assert!(own != hashed && revision::is_same(&own, &hashed));
    let other = template(r#"spec.template.metadata.labels.tier = "z""#);
    assert!(!revision::is_same(&own, &other));
}
