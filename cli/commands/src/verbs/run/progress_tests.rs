//! The progress of a run over the life of Jobs, pods and their owners.

use super::*;
use bosun_client::ChangeKind;
use serde_json::{Value, json};

fn object(value: Value) -> Object {
    Object::from_json(value).unwrap().0
}

fn job(uid: &str, owner: Option<&str>, status: Value) -> Object {
    object(
        json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata(uid, "CronJob", owner), "status": status}),
    )
}

fn pod(uid: &str, owner: Option<&str>, status: Value) -> Object {
    let spec = json!({"restartPolicy": "Never", "containers": [{"name": "main"}]});
    object(
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata(uid, "Job", owner), "spec": spec, "status": status}),
    )
}

fn metadata(uid: &str, owner_kind: &str, owner: Option<&str>) -> Value {
    let owners: Vec<Value> = owner
        .map(|uid| json!({"apiVersion": "batch/v1", "kind": owner_kind, "name": uid, "uid": uid, "controller": true}))
        .into_iter()
        .collect();
    json!({"name": uid, "namespace": "default", "uid": uid, "ownerReferences": owners})
}

fn change(progress: &mut Progress, object: Object) {
    progress.observe(&Change {
        kind: ChangeKind::Modified,
        object,
    });
}

fn names(pods: &[&Arc<Pod>]) -> String {
    pods.iter()
        .map(|pod| pod.metadata().name.as_str())
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn pods_belong_to_roots_through_their_owners_in_whatever_order_they_are_seen() {
    let mut progress = Progress::default();
    let cron =
        object(json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata("cron", "", None)}));
    progress.add_root(&cron);
    change(&mut progress, pod("p1", Some("j1"), json!({})));
    assert_eq!(names(&progress.pods_of(&cron)), "");
    change(&mut progress, job("j1", Some("cron"), json!({})));
    change(&mut progress, pod("foreign", Some("other"), json!({})));
    assert_eq!(names(&progress.pods_of(&cron)), "p1");
    assert!(!progress.is_done(), "a CronJob has no end");
}

#[test]
fn done_when_every_job_has_ended() {
    let mut progress = Progress::default();
    for name in ["a", "b"] {
        progress.add_root(&job(name, None, json!({})));
    }
    change(
        &mut progress,
        job(
            "a",
            None,
            json!({"conditions": [{"type": "Complete", "status": "True"}]}),
        ),
    );
    assert!(!progress.is_done());
    change(
        &mut progress,
        job(
            "b",
            None,
            json!({"conditions": [{"type": "FailureTarget", "status": "True"}, {"type": "Failed", "status": "False"}]}),
        ),
    );
    assert!(!progress.is_done());
    let failed = json!({"conditions": [{"type": "Failed", "status": "True", "reason": "BackoffLimitExceeded", "message": "too often"}]});
    change(&mut progress, job("b", None, failed));
    assert!(progress.is_done() && !progress.has_succeeded());
    let outcomes: Vec<_> = progress
        .work()
        .map(|object| progress.outcome(object).unwrap())
        .collect();
    assert_eq!(
        outcomes,
        [
            WorkOutcome::Succeeded,
            WorkOutcome::Failed("BackoffLimitExceeded: too often".into())
        ]
    );
}

#[test]
fn a_finished_job_that_is_removed_counts_as_it_ended_an_unfinished_one_as_failed() {
    for (status, succeeded) in [
        (
            json!({"conditions": [{"type": "Complete", "status": "True"}]}),
            true,
        ),
        (json!({}), false),
    ] {
        let mut progress = Progress::default();
        progress.add_root(&job("a", None, json!({})));
        progress.observe(&Change {
            kind: ChangeKind::Deleted,
            object: job("a", None, status),
        });
        assert!(progress.is_done());
        assert_eq!(progress.has_succeeded(), succeeded);
    }
}

#[test]
fn a_bare_pod_that_ends_is_work() {
    let mut progress = Progress::default();
    progress.add_root(&pod("p", None, json!({"phase": "Running"})));
    assert!(!progress.is_done());
    let container = json!({"name": "main", "state": {"terminated": {"exitCode": 3, "reason": "Error"}}});
    change(
        &mut progress,
        pod(
            "p",
            None,
            json!({"phase": "Failed", "containerStatuses": [container]}),
        ),
    );
    let outcome = progress.work().find_map(|object| progress.outcome(object));
    assert_eq!(
        outcome,
        Some(WorkOutcome::Failed("container main: Error, exit code 3".into()))
    );
}

#[test]
fn after_a_refusal_nothing_is_waited_for_that_has_no_end() {
    let root = |version: &str, kind: &str| {
        object(json!({"apiVersion": version, "kind": kind, "metadata": metadata("root", "", None)}))
    };
    let (data, set) = (root("v1", "ConfigMap"), root("apps/v1", "ReplicaSet"));
    let is_done = |root: &Object, missing_work: Option<bool>| {
        let mut progress = Progress::default();
        progress.add_root(root);
        if let Some(is_work) = missing_work {
            progress.add_missing(is_work);
            assert!(!progress.has_succeeded());
        }
        progress.is_done()
    };
    assert!(
        !is_done(&data, None) && !is_done(&set, None),
        "nothing was refused"
    );
    assert!(is_done(&data, Some(false)), "nothing runs");
    assert!(!is_done(&set, Some(false)), "its pods run");
    assert!(is_done(&set, Some(true)), "only the refused Job would have ended");
    let accepted = job("j", None, json!({}));
    assert!(!is_done(&accepted, Some(true)), "the accepted Job still runs");
}

#[test]
fn each_run_of_a_container_is_shown_once() {
    let mut progress = Progress::default();
    progress.add_root(&job("j", None, json!({})));
    let status = |state: &str, restarts: i32| json!({"containerStatuses": [{"name": "main", "restartCount": restarts, "state": {state: {}}}]});
    let mut shown = |object: Object| {
        let sources = progress.observe(&Change {
            kind: ChangeKind::Modified,
            object,
        });
        sources
            .iter()
            .map(|source| format!("{}{}", source.run, if source.previous { "p" } else { "" }))
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(shown(pod("p", Some("j"), status("waiting", 0))), "");
    assert_eq!(shown(pod("p", Some("j"), status("running", 0))), "0");
    assert_eq!(shown(pod("p", Some("j"), status("terminated", 0))), "");
    assert_eq!(shown(pod("p", Some("j"), status("waiting", 1))), "");
    assert_eq!(shown(pod("p", Some("j"), status("running", 1))), "1");
    // Two restarts between two looks: the last run is read, and the one before it.
    assert_eq!(shown(pod("p", Some("j"), status("running", 3))), "2p 3");
    assert_eq!(shown(pod("p", Some("j"), status("running", 6))), "4p 5p 6");
    assert_eq!(shown(pod("other", None, status("running", 0))), "");
}

#[test]
fn what_grows_without_end_is_forgotten_when_it_is_gone() {
    let mut progress = Progress::default();
    let cron =
        object(json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata("cron", "", None)}));
    progress.add_root(&cron);
    progress.add_root(&job("work", None, json!({})));
    let mut forgets = |object: Object| {
        progress.observe(&Change {
            kind: ChangeKind::Modified,
            object: object.clone(),
        });
        progress.observe(&Change {
            kind: ChangeKind::Deleted,
            object: object.clone(),
        });
        progress.forget(&object)
    };
    assert!(
        !forgets(pod("of-work", Some("work"), json!({}))),
        "its failure may have to be told"
    );
    assert!(!forgets(cron));
    assert!(forgets(job("cron-1", Some("cron"), json!({}))));
    assert!(forgets(pod("foreign", Some("other"), json!({}))));
}

#[test]
fn a_gap_fails_the_run_unless_its_pod_has_to_be_replaced() {
    for (phase, kind, fails) in [
        ("Running", ChangeKind::Modified, true),
        ("Succeeded", ChangeKind::Deleted, true),
        ("Failed", ChangeKind::Modified, false),
        ("Running", ChangeKind::Deleted, false),
    ] {
        let mut progress = Progress::default();
        let object = pod("p", None, json!({"phase": phase}));
        progress.add_gap(&object.metadata().uid);
        progress.observe(&Change {
            kind,
            object: object.clone(),
        });
        progress.forget(&object);
        assert_eq!(progress.lacks_output(), fails, "{phase}");
    }
}
