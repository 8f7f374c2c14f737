//! The verdict on Jobs, CronJobs and pipelines.

use super::*;

#[test]
fn a_job_needs_exactly_its_count() {
    let mut history = history();
    show(
        &mut history,
        "Job",
        "j",
        None,
        json!({"spec": {"completions": 1}}),
    );
    check(&history, &[], "job/j", Status::Broken, "not finished");
    pod(&mut history, "a", ("Job", "j"), "Running");
    run(&mut history, "a");
    strike(&mut history, Fault::PauseNode);
    pod(&mut history, "a", ("Job", "j"), "Succeeded");
    show(&mut history, "Job", "j", None, complete(1));
    check(
        &history,
        &[],
        "job/j",
        Status::Held,
        "complete with 1 of 1; pods lost: 0, failed: 0; hit by 1 of 1 fault",
    );
    pod(&mut history, "b", ("Job", "j"), "Succeeded");
    check(
        &history,
        &[],
        "job/j",
        Status::Broken,
        "2 succeeded pods instead of 1",
    );
}

#[test]
fn a_cron_job_needs_one_job_for_each_due_time() {
    for (minutes, status, text) in [
        ("123", Status::Held, "3 of 3 due times ran, each once"),
        ("1234", Status::Held, "3 of 3"),
        (
            "13",
            Status::Broken,
            "1 missed, the first at 2027-01-01T00:02:00Z",
        ),
        ("1223", Status::Broken, "2 Jobs for 2027-01-01T00:02:00Z"),
    ] {
        let mut history = history();
        show(
            &mut history,
            "CronJob",
            "c",
            None,
            json!({"spec": {"schedule": "* * * * *"}}),
        );
        for (number, minute) in minutes.char_indices() {
            let mut job = complete(1);
            job["metadata"]["annotations"]["batch.kubernetes.io/cronjob-scheduled-timestamp"] =
                format!("2027-01-01T00:0{minute}:00Z").into();
            show(
                &mut history,
                "Job",
                &format!("j{number}"),
                Some(("CronJob", "c")),
                job,
            );
        }
        strike(&mut history, Fault::KillLeader);
        check(&history, &[], "cronjob/c", status, text);
    }
}

#[test]
fn the_settings_of_one_step_explain_the_missing_runs_of_another() {
    for (setting, value, status, text) in [
        ("concurrencyPolicy", json!("Allow"), Status::Broken, "2 missed"),
        ("concurrencyPolicy", json!("Forbid"), Status::Held, "2 skipped"),
        ("suspend", json!(true), Status::Untested, "never due"),
    ] {
        let history = &mut history();
        show(
            history,
            "CronJob",
            "a",
            None,
            json!({"spec": {"schedule": "* * * * *", setting: value}}),
        );
        let template = json!({"metadata": {"annotations": {"bosun.dev/after": "a"}}});
        show(
            history,
            "CronJob",
            "b",
            None,
            json!({"spec": {"schedule": "* * * * *", "jobTemplate": template}}),
        );
        let mut job = complete(1);
        job["metadata"]["annotations"]["batch.kubernetes.io/cronjob-scheduled-timestamp"] =
            "2027-01-01T00:01:00Z".into();
        job["status"]["conditions"][0]["lastTransitionTime"] = END.into();
        show(history, "Job", "j", Some(("CronJob", "b")), job.clone());
        strike(history, Fault::KillLeader);
        check(history, &[], "cronjob/b", status, text);
        if status == Status::Held {
            job["status"]["conditions"][0] =
                json!({"type": "Failed", "status": "True", "reason": "Skipped", "lastTransitionTime": END});
            show(history, "Job", "j", Some(("CronJob", "b")), job);
            check(
                history,
                &[],
                "cronjob/b",
                Status::Untested,
                "skipped or suspended",
            );
        }
    }
}

#[test]
fn the_records_must_agree_with_the_journals() {
    for (finished, result, twice, status, text) in [
        ("a", "Complete", 0, Status::Held, "1 execution finished, 0 twice"),
        (
            "ab",
            "Complete",
            1,
            Status::Held,
            "2 executions finished, 1 twice",
        ),
        ("ab", "Complete", 0, Status::Broken, "has finished 2 times"),
        ("a", "Failed", 0, Status::Broken, "recorded as Failed"),
        ("x", "Complete", 0, Status::Broken, "has finished 0 times"),
    ] {
        let mut history = history();
        for name in ["a", "b"] {
            let rest = json!({"spec": {"containers": [{"name": "c"}]}});
            show(&mut history, "Pod", name, Some(("Job", "j")), rest);
        }
        history.successes = finished.chars().map(|uid| (uid.into(), "c".into())).collect();
        let record = json!({"metadata": {"name": "j", "uid": "j"}, "result": result, "completions": 1, "lostWork": {"twice": twice}});
        let found = findings(
            &history,
            &[serde_json::from_value(record).unwrap()],
            &[],
            END.parse().unwrap(),
        );
        let found = found.iter().find(|found| found.subject == "executions").unwrap();
        assert!(found.status == status && found.text.contains(text), "{found:?}");
    }
}
