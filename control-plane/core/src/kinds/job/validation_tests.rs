//! Jobs: every rule, by the exact path it complains about, in tables of changes to a good manifest.

use super::job_tests::GOOD;
use crate::kinds::fixtures::{changed, check, check_status_update, check_update, created, errors, object};

const INDEXED: &str = "
apiVersion: batch/v1
kind: Job
metadata: {name: j, namespace: default}
spec:
  completionMode: Indexed
  completions: 5
  parallelism: 2
  template:
    spec:
      restartPolicy: Never
      containers: [{name: a, image: busybox, command: [sh]}]
";

#[test]
fn numbers_and_modes() {
    check(
        GOOD,
        r#"
        spec.parallelism = 0 => fine
        spec.parallelism = -1 => spec.parallelism: 0 or more
        spec.completions = -1 => spec.completions: 0 or more
        spec.completions = 2147483647 => fine
        spec.backoffLimit = -1 => spec.backoffLimit: 0 or more
        spec.activeDeadlineSeconds = -5 => spec.activeDeadlineSeconds: 0 or more
        spec.ttlSecondsAfterFinished = -1 => spec.ttlSecondsAfterFinished: 0 or more
        spec.completionMode = "Random" => spec.completionMode: Indexed
        spec.backoffLimitPerIndex = 1 => spec.backoffLimitPerIndex: Indexed
        spec.podReplacementPolicy = "Now" => spec.podReplacementPolicy: TerminatingOrFailed
        spec.managedBy = "example.com/x" => fine
        spec.managedBy = "x" => spec.managedBy: domain
        spec.managedBy = "example.com/a23456789-123456789-123456789-123456789-123456789-1" => fine
        spec.managedBy = "example.com/a23456789-123456789-123456789-123456789-123456789-12" => spec.managedBy: 63 at most
        spec.successPolicy.rules = [{"succeededCount":1}] => spec.successPolicy: Indexed
        spec.template = - => spec.template: describe the pods
        spec.template.spec = - => spec.template.spec: describe the pods
        spec.template.spec.restartPolicy = - => spec.template.spec.restartPolicy: Never or OnFailure
        spec.template.spec.restartPolicy = "Always" => spec.template.spec.restartPolicy: Never or OnFailure
        metadata.labels = {"a":"b"}; spec.template.spec.containers[0].name = "A" => spec.template.spec.containers[0].name: lower-case
        metadata.labels = {"a":"b"}; spec.template.metadata.labels = {"a":"-"} => spec.template.metadata.labels[a]: label value
        "#,
    );
}

#[test]
fn indexed_jobs() {
    check(
        INDEXED,
        r#"
        spec.completions = - => spec.completions: how many indexes
        spec.parallelism = 100000 => fine
        spec.parallelism = 100001 => spec.parallelism: 100000
        spec.backoffLimitPerIndex = -1 => spec.backoffLimitPerIndex: 0 or more
        spec.backoffLimitPerIndex = 1; spec.maxFailedIndexes = 5 => fine
        spec.backoffLimitPerIndex = 1; spec.maxFailedIndexes = -1 => spec.maxFailedIndexes: 0 or more
        spec.backoffLimitPerIndex = 1; spec.template.spec.restartPolicy = "OnFailure" => spec.template.spec.restartPolicy: must be Never
        spec.maxFailedIndexes = 5 => spec.backoffLimitPerIndex: maxFailedIndexes needs it
        spec.backoffLimitPerIndex = 1; spec.maxFailedIndexes = 6 => spec.maxFailedIndexes: more than there are
        spec.completions = 100001 => fine
        spec.backoffLimitPerIndex = 1; spec.completions = 100001 => spec.maxFailedIndexes: needed
        spec.backoffLimitPerIndex = 1; spec.completions = 100001; spec.maxFailedIndexes = 10000; spec.parallelism = 10000 => fine
        spec.backoffLimitPerIndex = 1; spec.completions = 100001; spec.maxFailedIndexes = 10001 => spec.maxFailedIndexes: 10000 at most
        spec.backoffLimitPerIndex = 1; spec.completions = 100001; spec.maxFailedIndexes = 1; spec.parallelism = 10001 => spec.parallelism: 10000 at most
        "#,
    );
}

#[test]
fn the_last_index_of_an_indexed_job_makes_a_host_name() {
    check(
        INDEXED,
        r#"
        spec.completions = 1000000000; metadata.name = "a23456789-123456789-123456789-123456789-123456789-123" => fine
        spec.completions = 1000000001; metadata.name = "a23456789-123456789-123456789-123456789-123456789-123" => metadata.name: host name
        metadata.name = "a.b" => metadata.name: host name
        metadata.name = "a.b"; spec.completions = 0 => fine
        "#,
    );
    check(GOOD, "metadata.name = \"a.b\" => fine");
}

#[test]
fn some_indexes_alone() {
    let annotation = "metadata.annotations = {\"bosun.dev/only-indexes\":";
    let path = "metadata.annotations[bosun.dev/only-indexes]";
    check(
        INDEXED,
        &format!(
            r#"
            {annotation}"3,1"}} => {path}: 1,3-5,7
            {annotation}"1,3"}} => fine
            {annotation}""}} => {path}: names no index
            {annotation}"5"}} => {path}: no index 5
            "#
        ),
    );
    check(GOOD, &format!("{annotation}\"0\"}} => {path}: Indexed"));
}

#[test]
fn success_policies() {
    let many = vec![r#"{"succeededCount":1}"#; 21].join(",");
    check(
        INDEXED,
        &r#"
        RULES = [{"succeededIndexes":"0-2","succeededCount":2}] => fine
        RULES = [{"succeededIndexes":""}] => fine
        RULES = [] => RULES: at least one
        RULES = [MANY] => RULES: 20 at most
        RULES = [{}] => RULES[0]: at least one of
        RULES = [{"succeededIndexes":"3-5"}] => RULES[0].succeededIndexes: no index 5
        RULES = [{"succeededIndexes":"2-1"}] => RULES[0].succeededIndexes: 1,3-5,7
        RULES = [{"succeededIndexes":"LONG"}] => RULES[0].succeededIndexes: 65536 at most
        RULES = [{"succeededCount":5}] => fine
        RULES = [{"succeededCount":0}] => RULES[0].succeededCount: 1 or more
        RULES = [{"succeededCount":6}] => RULES[0].succeededCount: more than the 5
        RULES = [{"succeededIndexes":"1","succeededCount":2}] => RULES[0].succeededCount: more than the 1
        "#
        .replace("RULES", "spec.successPolicy.rules")
        .replace("LONG", &"1".repeat((64 << 10) + 1))
        .replace("MANY", &many),
    );
}

#[test]
fn failure_policies() {
    let rule = r#"{"action":"Count","onPodConditions":[{"type":"A"}]}"#;
    let conditions = vec![r#"{"type":"A"}"#; 21].join(",");
    let codes: Vec<String> = (1..=256).map(|code| code.to_string()).collect();
    check(
        GOOD,
        &r#"
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[1,2]}}] => fine
        RULES = [{"action":"Ignore","onPodConditions":[{"type":"DisruptionTarget"}]}] => fine
        RULES = [MANY] => RULES: 20 at most
        RULES = [{"action":"Ignore"}] => RULES[0]: say when
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[1]},"onPodConditions":[{"type":"A"}]}] => RULES[0]: not both
        RULES = [{CODES{"operator":"In","values":[1]}}] => RULES[0].action: FailJob
        RULES = [{"action":"Stop","onPodConditions":[{"type":"A"}]}] => RULES[0].action: FailJob
        RULES = [{"action":"FailIndex","onPodConditions":[{"type":"A"}]}] => RULES[0].action: backoffLimitPerIndex
        RULES = [{"action":"Ignore","onPodConditions":[CONDITIONS]}] => RULES[0].onPodConditions: 20 at most
        RULES = [{"action":"Ignore","onPodConditions":[{"type":"a b"}]}] => RULES[0].onPodConditions[0].type: is not a key
        RULES = [{"action":"Ignore","onPodConditions":[{"type":"A","status":"true"}]}] => RULES[0].onPodConditions[0].status: True, False
        RULES = [{"action":"Ignore",CODES{"operator":"NotIn","values":[0]}}] => fine
        RULES = [{"action":"Ignore",CODES{"operator":"Is","values":[1]}}] => RULES[0].onExitCodes.operator: In, NotIn
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[0,1]}}] => RULES[0].onExitCodes.values[0]: success
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[2,1]}}] => RULES[0].onExitCodes.values: ascending
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[1,1]}}] => RULES[0].onExitCodes.values[1]: once
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[]}}] => RULES[0].onExitCodes.values: at least one
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[NUMBERS]}}] => RULES[0].onExitCodes.values: 255 at most
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[1],"containerName":"z"}}] => RULES[0].onExitCodes.containerName: no container "z"
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[1]}}]; spec.podReplacementPolicy = "TerminatingOrFailed" => spec.podReplacementPolicy: must be Failed
        RULES = [{"action":"Ignore",CODES{"operator":"In","values":[1]}}]; spec.template.spec.restartPolicy = "OnFailure" => spec.template.spec.restartPolicy: podFailurePolicy
        "#
        .replace("RULES", "spec.podFailurePolicy.rules")
        .replace("CODES", "\"onExitCodes\":")
        .replace("NUMBERS", &codes.join(","))
        .replace("CONDITIONS", &conditions)
        .replace("MANY", &vec![rule; 21].join(",")),
    );
}

#[test]
fn selectors() {
    check(
        GOOD,
        r#"
        spec.selector.matchLabels = {"a":"b"} => spec.selector: manualSelector
        spec.template.metadata.labels = {"job-name":"other"} => spec.template.metadata.labels[job-name]: must be "j"
        spec.template.metadata.labels = {"controller-uid":"other"} => spec.template.metadata.labels[controller-uid]: set by the server
        spec.template.metadata.labels = {"job-name":"j"} => fine
        spec.selector.matchLabels = {"job-name":"j"}; spec.template.metadata.labels = {"job-name":"j"} => fine
        spec.selector.matchExpressions = [{"key":"job-name","operator":"Exists"}] => fine
        spec.selector.matchLabels = {"job-name":"other"} => spec.selector: manualSelector
        spec.selector.matchLabels = {"a":"b"}; spec.template.metadata.labels = {"a":"b"} => spec.selector: manualSelector
        spec.manualSelector = true => spec.selector: which pods
        spec.manualSelector = true; spec.selector.matchLabels = {"a":"b"} => spec.template.metadata.labels: must match
        spec.manualSelector = true; spec.selector = {} => spec.selector: every pod
        spec.manualSelector = true; spec.selector.matchLabels = {"a":"b"}; spec.template.metadata.labels = {"a":"b"} => fine
        "#,
    );
}

#[test]
fn what_may_change() {
    let job = created(object(INDEXED));
    check_update(
        &job,
        r#"
        spec.parallelism = 4 => fine
        spec.backoffLimit = 1 => fine
        spec.activeDeadlineSeconds = 1 => fine
        spec.ttlSecondsAfterFinished = 1 => fine
        spec.suspend = true => fine
        spec.completions = 4 => spec.completions: together with parallelism
        spec.completions = 4; spec.parallelism = 4 => fine
        spec.completionMode = "NonIndexed" => spec.completionMode: recreate
        spec.selector.matchLabels = {} => spec.selector: recreate
        spec.backoffLimitPerIndex = 1 => spec.backoffLimitPerIndex: recreate
        spec.successPolicy.rules = [{"succeededCount":1}] => spec.successPolicy: recreate
        spec.managedBy = "a.b/c" => spec.managedBy: recreate
        spec.template.spec.containers[0].command = ["true"] => spec.template.spec.containers[0].command[0]: recreate
        spec.template.spec.nodeSelector = {"a":"b"} => spec.template.spec.nodeSelector: suspended
        spec.template.spec.containers[0].resources.requests = {"cpu":"1"} => spec.template.spec.containers[0].resources.requests: suspended
        "#,
    );
    check_update(
        &created(object(GOOD)),
        r#"
        spec.completions = 2; spec.parallelism = 2 => spec.completions: recreate
        spec.podReplacementPolicy = "Failed"; spec.podFailurePolicy.rules = [{"action":"Count","onPodConditions":[{"type":"A"}]}] => spec.podFailurePolicy: recreate
        "#,
    );
}

#[test]
fn a_suspended_job_that_runs_nothing_may_change_its_placement_and_resources() {
    let job = created(changed(&object(GOOD), "spec.suspend = true"));
    check_update(
        &job,
        r#"
        spec.template.spec.nodeSelector = {"a":"b"} => fine
        spec.template.metadata.labels.c = "d" => fine
        spec.template.metadata.annotations = {"c":"d"} => fine
        spec.template.spec.tolerations = [{"operator":"Exists"}] => fine
        spec.template.spec.schedulingGates = [{"name":"a"}] => fine
        spec.template.spec.affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution = [] => fine
        spec.template.spec.containers[0].resources.requests = {"cpu":"1"} => fine
        spec.template.spec.containers[0].image = "x" => spec.template.spec.containers[0].image: recreate
        spec.template.spec.affinity.podAffinity = {} => spec.template.spec.affinity: recreate
        "#,
    );
    let started = changed(&job, "status.startTime = \"2027-01-15T08:00:00Z\"");
    check_update(
        &started,
        r#"
        spec.template.spec.nodeSelector = {"a":"b"} => spec.template.spec.nodeSelector: suspended
        "#,
    );
    let stopping = changed(&job, "status.active = 1");
    check_update(
        &stopping,
        r#"
        spec.template.spec.containers[0].resources.requests = {"cpu":"1"} => spec.template.spec.containers[0].resources.requests: suspended
        "#,
    );
}

#[test]
fn the_labels_by_which_a_job_finds_its_pods_cannot_be_taken_from_the_template() {
    let job = created(changed(&object(GOOD), "spec.suspend = true"));
    let wrong = errors(&changed(&job, "spec.template.metadata.labels = {\"c\":\"d\"}"));
    assert_eq!(wrong.len(), 1, "{wrong:?}");
    assert_eq!(wrong[0].field, "spec.template.metadata.labels");
}

#[test]
fn status_only_goes_forward() {
    let job = changed(
        &created(object(GOOD)),
        "status.startTime = \"2027-01-15T08:00:00Z\"\nstatus.failed = 2",
    );
    check_status_update(
        &job,
        &r#"
        status.failed = 3 => fine
        status.conditions = [HOLDS"example.com/mine"}] => fine
        status.failed = 1 => status.failed: counted already
        status.active = -1 => status.active: 0 or more
        status.succeeded = -1 => status.succeeded: 0 or more
        status.terminating = -1 => status.terminating: 0 or more
        status.ready = -1 => status.ready: 0 or more
        status.ready = 1 => status.ready: more than active
        status.startTime = "2027-01-15T08:00:01Z" => status.startTime: suspended
        status.completedIndexes = "1-" => status.completedIndexes: 1,3-5,7
        status.completedIndexes = "0" => status.completedIndexes: Indexed
        status.failedIndexes = "" => status.failedIndexes: backoffLimitPerIndex
        status.completionTime = "2027-01-15T08:00:00Z" => status.completionTime: Complete
        status.conditions = [HOLDS"FailureTarget"},HOLDS"Failed"}] => fine
        status.conditions = [HOLDS"Failed"}] => status.conditions: FailureTarget must
        status.conditions = [HOLDS"FailureTarget"},HOLDS"SuccessCriteriaMet"}] => status.conditions: cannot both
        status.conditions = [HOLDS"FailureTarget"},HOLDS"Failed"}]; status.active = 1 => status.active: finished
        status.conditions = [HOLDS"FailureTarget"},HOLDS"Failed"}]; status.terminating = 1 => status.terminating: finished
        status.conditions = [HOLDS"FailureTarget"},HOLDS"Failed"}]; status.uncountedTerminatedPods.failed = ["x"] => status.uncountedTerminatedPods: finished
        status.conditions = [HOLDS"SuccessCriteriaMet"},HOLDS"Complete"}] => status.completionTime: since when
        status.conditions = [HOLDS"SuccessCriteriaMet"},HOLDS"Complete"}]; status.completionTime = "2027-01-15T08:00:01Z" => fine
        status.conditions = [HOLDS"SuccessCriteriaMet"},HOLDS"Complete"}]; status.completionTime = "2027-01-15T07:00:00Z" => status.completionTime: before
        status.conditions = [HOLDS"Complete"}]; status.completionTime = "2027-01-15T08:00:01Z" => status.conditions: SuccessCriteriaMet must
        "#
        .replace("HOLDS", "{\"status\":\"True\",\"type\":"),
    );
}

#[test]
fn a_status_that_says_the_job_has_finished_says_when_it_started() {
    check_status_update(
        &created(object(GOOD)),
        r#"
        status.conditions = [{"status":"True","type":"FailureTarget"},{"status":"True","type":"Failed"}] => status.startTime: when it started
        "#,
    );
}

#[test]
fn a_finished_job_stays_finished() {
    let complete = changed(
        &created(object(GOOD)),
        r#"status.conditions = [{"type":"SuccessCriteriaMet","status":"True"},{"type":"Complete","status":"True"}]
           status.startTime = "2027-01-15T08:00:00Z"
           status.completionTime = "2027-01-15T08:00:00Z""#,
    );
    check_status_update(
        &complete,
        r#"
        status.completionTime = "2027-01-15T08:00:01Z" => status.completionTime: once it is set
        "#,
    );
    check_status_update(
        &changed(&complete, "status.completionTime = -"),
        r#"
        status.conditions = [{"type":"SuccessCriteriaMet","status":"True"}] => status.conditions: keeps it
        "#,
    );
}

#[test]
fn indexes_in_the_status_are_those_the_job_has() {
    let job = created(changed(&object(INDEXED), "spec.backoffLimitPerIndex = 1"));
    check_status_update(
        &job,
        r#"
        status.completedIndexes = "0-2"; status.failedIndexes = "4" => fine
        status.completedIndexes = "5" => status.completedIndexes: highest index is 4
        status.failedIndexes = "5" => status.failedIndexes: highest index is 4
        status.failedIndexes = "2-1" => status.failedIndexes: 1,3-5,7
        status.completedIndexes = "0-2"; status.failedIndexes = "2" => status.failedIndexes: too
        "#,
    );
}

#[test]
fn annotations_that_say_when_a_job_starts() {
    let many: Vec<String> = (0..21).map(|number| format!("a{number}")).collect();
    check(
        GOOD,
        &r#"
        AFTER "a" => fine
        AFTER "a=succeeded, b.c = failed,d=finished" => fine
        AFTER "" => PATH: load, check=failed
        AFTER "a," => PATH: load, check=failed
        AFTER "a b" => PATH: load, check=failed
        AFTER "a=done" => PATH: succeeded, failed or finished
        AFTER "a,j=failed" => PATH: after itself
        AFTER "a,a=failed" => PATH: named twice
        AFTER "MANY" => PATH: 20 at most
        metadata.annotations = {"bosun.dev/start-deadline":"1h30m"} => fine
        metadata.annotations = {"bosun.dev/start-deadline":"10"} => metadata.annotations[bosun.dev/start-deadline]: for example 10m
        metadata.annotations = {"bosun.dev/start-deadline":"0"} => metadata.annotations[bosun.dev/start-deadline]: 1s at least
        "#
        .replace("MANY", &many.join(","))
        .replace("PATH", "metadata.annotations[bosun.dev/after]")
        .lines()
        .map(|line| match line.trim().strip_prefix("AFTER ") {
            Some(rest) => format!("metadata.annotations = {{\"bosun.dev/after\":{}\n", rest.replacen(" =>", "} =>", 1)),
            None => format!("{line}\n"),
        })
        .collect::<String>(),
    );
}
