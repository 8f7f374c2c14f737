//! What Kubernetes' own tests ask of Jobs, with real processes: the same situations as in tests/scripts/conformance/, where agents
//! are played and time is moved by hand.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{WAIT, job};

/// A Job, by the name that Kubernetes' test has, and how it has to end.
struct Case {
    /// Without "Job should".
    test: &'static str,
    /// What it has beside the defaults of a Job.
    spec: Value,
    restart_policy: &'static str,
    /// `MARKS` is a directory of its own, `SELF` the name of the Job.
    script: String,
    condition: &'static str,
    /// Parts of its status.
    status: Value,
    pods: usize,
}

fn case(test: &'static str, spec: Value, script: &str) -> Case {
    Case {
        test,
        spec,
        restart_policy: "Never",
        script: script.to_owned(),
        condition: "Complete",
        status: json!({}),
        pods: 1,
    }
}

fn on_code(action: &str) -> Value {
    json!({"rules": [{"action": action, "onExitCodes": {"operator": "In", "values": [42]}}]})
}

/// Fails with code 42 when it is run for the first time.
const FAILS_ONCE: &str = "mkdir MARKS/once 2>/dev/null && exit 42; exit 0";

#[expect(clippy::too_many_lines, reason = "it is a table")]
fn cases() -> Vec<Case> {
    let indexed = |completions: u32, more: Value| {
        let spec =
            json!({"completionMode": "Indexed", "completions": completions, "parallelism": completions});
        let fields = [spec, more]
            .into_iter()
            .filter_map(|part| part.as_object().cloned());
        Value::Object(fields.flatten().collect())
    };
    vec![
        Case {
            status: json!({"succeeded": 4}),
            pods: 4,
            ..case(
                "run a job to completion when tasks succeed",
                json!({"completions": 4, "parallelism": 2}),
                "true",
            )
        },
        Case {
            restart_policy: "OnFailure",
            status: json!({"succeeded": 2}),
            pods: 2,
            ..case(
                "run a job to completion when tasks sometimes fail and are locally restarted",
                json!({"completions": 2, "parallelism": 2, "backoffLimit": 6}),
                "mkdir MARKS/$HOSTNAME 2>/dev/null && exit 1; exit 0",
            )
        },
        Case {
            status: json!({"succeeded": 3, "completedIndexes": "0-2"}),
            pods: 3,
            ..case(
                "create pods for an Indexed job with completion indexes and specified hostname",
                indexed(3, json!({})),
                "[ $HOSTNAME = SELF-$JOB_COMPLETION_INDEX ]",
            )
        },
        Case {
            condition: "Failed/PodFailurePolicy",
            status: json!({"failed": 1}),
            ..case(
                "allow to use the pod failure policy on exit code to fail the job early",
                json!({"backoffLimit": 3, "podFailurePolicy": on_code("FailJob")}),
                "exit 42",
            )
        },
        Case {
            status: json!({"succeeded": 1}),
            pods: 2,
            ..case(
                "allow to use a pod failure policy to ignore failure matching on exit code",
                json!({"backoffLimit": 0, "podFailurePolicy": on_code("Ignore")}),
                FAILS_ONCE,
            )
        },
        Case {
            condition: "Failed/FailedIndexes",
            status: json!({"succeeded": 2, "failed": 4, "completedIndexes": "0,2", "failedIndexes": "1,3"}),
            pods: 6,
            ..case(
                "execute all indexes despite some failing when using backoffLimitPerIndex",
                indexed(4, json!({"backoffLimit": null, "backoffLimitPerIndex": 1})),
                "exit $((JOB_COMPLETION_INDEX % 2))",
            )
        },
        Case {
            condition: "Failed/FailedIndexes",
            status: json!({"succeeded": 1, "failed": 1, "completedIndexes": "0", "failedIndexes": "1"}),
            pods: 2,
            ..case(
                "mark indexes as failed when the FailIndex action is matched in podFailurePolicy",
                indexed(
                    2,
                    json!({"backoffLimit": null, "backoffLimitPerIndex": 1, "podFailurePolicy": on_code("FailIndex")}),
                ),
                "exit $((JOB_COMPLETION_INDEX * 42))",
            )
        },
        Case {
            condition: "Failed/MaxFailedIndexesExceeded",
            status: json!({"failed": 1, "failedIndexes": "0"}),
            ..case(
                "terminate job execution when the number of failed indexes exceeds maxFailedIndexes",
                indexed(
                    4,
                    json!({"parallelism": 1, "backoffLimit": null, "backoffLimitPerIndex": 0, "maxFailedIndexes": 0}),
                ),
                "exit 1",
            )
        },
        Case {
            condition: "Complete/SuccessPolicy",
            status: json!({"succeeded": 2, "completedIndexes": "0,1"}),
            pods: 2,
            ..case(
                "with successPolicy succeeded when all indexes succeeded",
                indexed(2, json!({"successPolicy": {"rules": [{"succeededCount": 2}]}})),
                "true",
            )
        },
        Case {
            condition: "Complete/SuccessPolicy",
            status: json!({"succeeded": 1, "completedIndexes": "0"}),
            ..case(
                "with successPolicy succeededIndexes rule succeeded even when some indexes remain pending",
                indexed(
                    3,
                    json!({"successPolicy": {"rules": [{"succeededIndexes": "0"}]}}),
                ),
                &format!("[ $JOB_COMPLETION_INDEX = 0 ] && exit 0; trap 'exit 1' TERM; {WAIT}"),
            )
        },
        Case {
            condition: "Failed/BackoffLimitExceeded",
            status: json!({"failed": 2}),
            pods: 2,
            ..case(
                "fail to exceed backoffLimit",
                json!({"backoffLimit": 1}),
                "exit 1",
            )
        },
        Case {
            status: json!({"succeeded": 1}),
            ..case(
                "containers restarted by container restart policy should not trigger PodFailurePolicy",
                json!({"podFailurePolicy": on_code("FailJob")}),
                FAILS_ONCE,
            )
        },
    ]
}

/// Puts the fields of one object into another; `null` takes one away.
fn merge(into: &mut Value, more: Value) {
    let (Value::Object(into), Value::Object(more)) = (into, more) else {
        panic!("both have to be objects");
    };
    for (field, value) in more {
        if value.is_null() {
            into.remove(&field);
        } else {
            into.insert(field, value);
        }
    }
}

#[test]
fn jobs_end_as_in_the_tests_of_kubernetes() {
    let cluster = Cluster::up();
    let cases = cases();
    for (number, case) in cases.iter().enumerate() {
        let (name, marks) = (
            format!("job-{number}"),
            cluster.place.path(&format!("marks-{number}")),
        );
        std::fs::create_dir(&marks).expect("a directory");
        let script = case.script.replace("MARKS", &marks.display().to_string());
        let mut manifest = job(&name, &script.replace("SELF", &name));
        merge(&mut manifest["spec"], case.spec.clone());
        let pod = &mut manifest["spec"]["template"]["spec"];
        pod["restartPolicy"] = json!(case.restart_policy);
        if case.test.contains("container restart policy") {
            let again = json!([{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]);
            merge(
                &mut pod["containers"][0],
                json!({"restartPolicy": "Never", "restartPolicyRules": again}),
            );
        }
        cluster.apply(&manifest);
    }
    for (number, case) in cases.iter().enumerate() {
        let (condition, reason) = case.condition.split_once('/').unwrap_or((case.condition, ""));
        cluster.wait(&format!("job/job-{number}"), &format!("condition={condition}"));
        let status = &cluster.get(&format!("job/job-{number}"))["status"];
        let conditions = status["conditions"].as_array().expect("conditions");
        let ended = conditions
            .iter()
            .find(|it| it["type"] == condition)
            .expect("it has ended");
        assert!(
            reason.is_empty() || ended["reason"] == reason,
            "{}: {status}",
            case.test
        );
        for (field, expected) in case.status.as_object().expect("an object") {
            assert_eq!(&status[field], expected, "{}, {field}: {status}", case.test);
        }
        let pods = cluster.names(&format!("pods -l job-name=job-{number}"));
        assert_eq!(pods.len(), case.pods, "{}: {pods:?}", case.test);
    }
}

/// "Job should not create pods when created in suspend state", "Job should delete pods when suspended".
#[test]
fn a_suspended_job_has_no_pods() {
    let cluster = Cluster::up();
    let mut manifest = job("paused", &format!("trap 'exit 1' TERM; {WAIT}"));
    manifest["spec"]["suspend"] = json!(true);
    cluster.apply(&manifest);
    cluster.wait("job/paused", "condition=Suspended");
    assert_eq!(cluster.names("pods"), [""; 0]);
    manifest["spec"]["suspend"] = json!(false);
    cluster.apply(&manifest);
    let pod = cluster.wait_pod_of("paused");
    manifest["spec"]["suspend"] = json!(true);
    cluster.apply(&manifest);
    cluster.wait(&format!("pod/{pod}"), "delete");
    cluster.wait("job/paused", "condition=Suspended");
    assert_eq!(cluster.names("pods"), [""; 0]);
}
