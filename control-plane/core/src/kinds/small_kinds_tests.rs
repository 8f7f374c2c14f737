//! ConfigMaps, Secrets, PriorityClasses, PodDisruptionBudgets, Leases, ServiceAccounts and Notifications.

use bosun_proto::core_v1::Secret;
use bosun_proto::{Object, Resource};

use super::fixtures::{
    NOW, changed, check, check_rows, check_status_update, check_update, created, errors, object,
};
use super::warnings;

const CONFIG_MAP: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: c, namespace: default}
data: {a: x, .b: y}
binaryData: {c: AAEC}
";
const SECRET: &str = "
apiVersion: v1
kind: Secret
metadata: {name: s, namespace: default}
data: {a: aHVudGVyMg==}
";
const CLASS: &str =
    "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 1000}";
const BUDGET: &str = "
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: b, namespace: default}
spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}
";
const LEASE: &str = "
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: l, namespace: default}
spec: {holderIdentity: me, leaseDurationSeconds: 15, renewTime: '2027-01-15T08:00:00.000001Z'}
";

#[test]
fn config_maps() {
    check(
        CONFIG_MAP,
        r#"
        data = {"a/b":"x"} => data[a/b]: is not a key
        binaryData = {"..":""} => binaryData[..]: is not a key
        binaryData = {"a":""} => data[a]: binaryData has this key
        data = - => fine
        "#,
    );
    let stored = created(object(CONFIG_MAP));
    check_rows(&stored, NOW, "nothing => 3 | 0s");
    check_update(&stored, "data = {} => fine");
    let frozen = changed(&stored, "immutable = true");
    check_update(
        &frozen,
        r#"
        metadata.labels = {"a":"b"} => fine
        data.a = "z" => data: immutable
        binaryData = - => binaryData: immutable
        immutable = false => immutable: immutable
        "#,
    );
}

#[test]
fn the_content_of_a_config_map_is_bounded() {
    let with = |bytes: usize| {
        let text = "x".repeat(bytes);
        let changes = format!("data = {{\"a\":\"{text}\"}}\nbinaryData = -");
        let errors = errors(&changed(&object(CONFIG_MAP), &changes)).into_iter();
        errors.map(|error| error.field).collect::<Vec<_>>()
    };
    assert_eq!(with(1 << 20), [""; 0]);
    assert_eq!(with((1 << 20) + 1), ["data"]);
}

#[test]
fn secrets() {
    check(
        SECRET,
        r#"
        data = {"a b":""} => data[a b]: is not a key
        type = "example.com/own" => fine
        type = "kubernetes.io/ssh-auth" => data[ssh-privatekey]: has this key
        type = "kubernetes.io/tls"; stringData = {"tls.crt":"x"} => data[tls.key]: has this key
        type = "kubernetes.io/dockercfg" => data[.dockercfg]: has this key
        type = "kubernetes.io/basic-auth" => data: username
        type = "kubernetes.io/basic-auth"; stringData = {"username":"me"} => fine
        type = "kubernetes.io/dockerconfigjson"; stringData = {".dockerconfigjson":"hunter2"} => data[.dockerconfigjson]: must be JSON
        type = "kubernetes.io/dockerconfigjson"; stringData = {".dockerconfigjson":"{}"} => fine
        type = "kubernetes.io/service-account-token" => metadata.annotations[kubernetes.io/service-account.name]: name
        "#,
    );
    let stored = created(changed(&object(SECRET), r#"stringData = {"a":"new","b":"2"}"#));
    let secret = Secret::from_object(&stored).expect("a Secret");
    assert_eq!((&*secret.data["a"], &*secret.data["b"]), (&b"new"[..], &b"2"[..]));
    assert!(secret.string_data.is_empty());
    check_rows(&stored, NOW, "nothing => Opaque | 2 | 0s");
    check_update(&stored, r#"type = "other" => type: recreate it"#);
    check_update(
        &changed(&stored, "immutable = true"),
        r#"
        metadata.labels = {"a":"b"} => fine
        stringData = {"a":"changed"} => data: immutable
        "#,
    );
    assert_eq!(warnings(&stored), [""; 0]);
}

#[test]
fn priority_classes() {
    check(
        CLASS,
        r#"
        value = 1000000001 => value: 1000000000
        value = -5 => fine
        metadata.name = "system-mine" => metadata.name: kept for the system
        metadata.name = "system-node-critical" => metadata.name: kept for the system
        metadata.name = "system-node-critical"; value = 2000001000 => fine
        preemptionPolicy = "Always" => preemptionPolicy: Never
        "#,
    );
    let stored = created(object(CLASS));
    check_rows(
        &stored,
        NOW,
        "nothing => 1000 | false | 0s | PreemptLowerPriority",
    );
    check_update(
        &stored,
        r#"
        description = "x" => fine
        globalDefault = true => fine
        value = 1 => value: recreate it
        preemptionPolicy = "Never" => preemptionPolicy: recreate it
        "#,
    );
}

#[test]
fn pod_disruption_budgets() {
    check(
        BUDGET,
        &r#"
        spec.maxUnavailable = 1 => spec: exclude each other
        spec.minAvailable = -1 => spec.minAvailable: 0 or more
        spec.minAvailable = "50%" => fine
        spec.minAvailable = "101%" => spec.minAvailable: from 0 to 100
        spec.minAvailable = "half" => spec.minAvailable: percentage
        spec = {"maxUnavailable":-1} => spec.maxUnavailable: 0 or more
        spec.selector.matchLabels = {"a b":""} => spec.selector.matchLabels: is not a key
        spec.selector.matchLabels = {"a":"-"} => spec.selector.matchLabels[a]: label value
        EXPRESSION = {"key":"a b","operator":"Exists"} => EXPRESSION.key: is not a key
        EXPRESSION = {"key":"a","operator":"Gt"} => EXPRESSION.operator: DoesNotExist
        EXPRESSION = {"key":"a","operator":"In"} => EXPRESSION.values: at least one
        EXPRESSION = {"key":"a","operator":"Exists","values":["b"]} => EXPRESSION.values: no values
        EXPRESSION = {"key":"a","operator":"In","values":["b","-"]} => EXPRESSION.values[1]: label value
        spec.unhealthyPodEvictionPolicy = "Never" => spec.unhealthyPodEvictionPolicy: AlwaysAllow
        "#
        .replace("EXPRESSION", "spec.selector.matchExpressions[0]"),
    );
    let stored = created(object(BUDGET));
    check_rows(
        &stored,
        NOW,
        r#"
        nothing => 1 | N/A | 0 | 0s
        spec = {"maxUnavailable":"30%"}; status.disruptionsAllowed = 2 => N/A | 30% | 2 | 0s
        "#,
    );
    check_status_update(
        &stored,
        "
        status.disruptionsAllowed = -1 => status.disruptionsAllowed: 0 or more
        status.currentHealthy = -1 => status.currentHealthy: 0 or more
        status.desiredHealthy = -1 => status.desiredHealthy: 0 or more
        status.expectedPods = -1 => status.expectedPods: 0 or more
        ",
    );
}

#[test]
fn service_accounts() {
    let account = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: robot, namespace: default}}";
    let stored = created(object(account));
    check_rows(
        &stored,
        NOW,
        r#"
        nothing => 0 | 0s
        secrets = [{"name":"a"}] => 1 | 0s
        "#,
    );
    assert_eq!(warnings(&stored), [""; 0]);
    let demanding = changed(
        &stored,
        "automountServiceAccountToken = true\nimagePullSecrets = [{\"name\":\"a\"}]",
    );
    assert_eq!(warnings(&demanding), [""; 0]);
}

#[test]
fn leases() {
    check(
        LEASE,
        r#"
        spec.leaseDurationSeconds = 0 => spec.leaseDurationSeconds: 1 or more
        spec.leaseTransitions = -1 => spec.leaseTransitions: 0 or more
        spec.preferredHolder = "you" => fine
        spec.strategy = "a b" => fine
        spec.preferredHolder = "you"; spec.strategy = "OldestEmulationVersion" => fine
        spec = - => fine
        "#,
    );
    let stored = created(object(LEASE));
    check_rows(&stored, NOW, "nothing => me | 0s");
    let again = Object::from_json(stored.to_json()).map(|(lease, _)| lease);
    assert_eq!(again, Ok(stored), "microseconds survive");
}

#[test]
fn notifications() {
    let notification = "{apiVersion: bosun.dev/v1, kind: Notification, metadata: {name: n, namespace: default}, spec: {secretName: chat}}";
    check(
        notification,
        r#"
        spec = - => spec.secretName: name a Secret
        spec.secretName = "https://x" => spec.secretName: put it into a Secret
        spec.secretName = "a b" => spec.secretName: is not a DNS name
        spec.cronJobName = "mail" => spec: exclude each other
        spec = {"cronJobName":"mail"} => fine
        spec = {"cronJobName":"mail","format":"Slack"} => spec.format: no effect
        spec.format = "Pager" => spec.format: Alertmanager
        spec.format = "Teams" => fine
        "#,
    );
    check_rows(
        &created(object(notification)),
        NOW,
        r#"
        nothing => secret/chat | 0 | <none> | <none> | 0s | <none>
        status = {"lastMessageTime":"2027-01-15T07:59:00Z","problems":[{},{"toldTime":"2027-01-15T07:59:00Z"},{"toldTime":"2027-01-15T07:59:00Z","endTime":"2027-01-15T07:59:00Z"}]} => secret/chat | 1 | 60s | yes
        status.lastError = "no answer" => secret/chat | 0 | <none> | no | 0s | no answer
        spec = {"cronJobName":"mail"} => cronjob/mail
        "#,
    );
}
