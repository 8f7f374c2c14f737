//! Jobs: counted exactly, kept until deleted, deleted with what they own.

use std::path::Path;

use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{WAIT, job};
use crate::program::spin;

#[test]
fn successes_and_failures_are_counted_and_finished_pods_stay() {
    let cluster = Cluster::up();
    let marks = cluster.place.path("marks");
    std::fs::create_dir(&marks).expect("a directory");
    // Each index fails once: the directory is the memory that its next pod finds.
    let script = format!(
        "echo try $JOB_COMPLETION_INDEX; ! mkdir {}/$JOB_COMPLETION_INDEX",
        marks.display()
    );
    let mut manifest = job("counted", &script);
    manifest["spec"]["completions"] = json!(2);
    manifest["spec"]["parallelism"] = json!(2);
    manifest["spec"]["completionMode"] = json!("Indexed");
    manifest["spec"]["backoffLimit"] = json!(2);
    // Each index then has its own back-off of 10 s. Two failures of the whole Job would wait for 20 s.
    manifest["spec"]["backoffLimitPerIndex"] = json!(1);
    cluster.apply(&manifest);
    cluster.wait("job/counted", "condition=Complete");
    let job = cluster.get("job/counted");
    let status = &job["status"];
    assert_eq!(
        (&status["succeeded"], &status["failed"]),
        (&json!(2), &json!(2)),
        "{status}"
    );
    assert_eq!(status["completedIndexes"], "0,1");
    let pods = cluster.get("pods -l job-name=counted");
    let phases = pods["items"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|pod| &pod["status"]["phase"]);
    let (succeeded, failed): (Vec<_>, Vec<_>) = phases.partition(|phase| **phase == "Succeeded");
    assert_eq!((succeeded.len(), failed.len()), (2, 2));
    let output = cluster.ok("logs job/counted --all-pods");
    assert_eq!(output.matches("try 0").count(), 2, "{output}");
    let never = cluster.bosun("wait job/counted --for=condition=Failed --timeout=60s");
    never.refused(&["job.batch/counted", "never"]);
    only_what_failed_runs_again(&cluster, &marks);
}

/// One of three indexes fails until something is mended.
fn only_what_failed_runs_again(cluster: &Cluster, marks: &Path) {
    let script = format!(
        "[ $JOB_COMPLETION_INDEX != 1 ] || [ -e {}/mended ]",
        marks.display()
    );
    let mut manifest = job("partly", &script);
    manifest["spec"]["completions"] = json!(3);
    manifest["spec"]["completionMode"] = json!("Indexed");
    manifest["spec"]["backoffLimitPerIndex"] = json!(0);
    manifest["spec"]
        .as_object_mut()
        .expect("a spec")
        .remove("backoffLimit");
    cluster.apply(&manifest);
    cluster.wait("job/partly", "condition=Failed");
    std::fs::create_dir(marks.join("mended")).expect("a directory");
    let told = cluster.ok("retry job/partly");
    assert_eq!(told, "job.batch/partly-retry-1 created: runs index 1 of 3\n");
    cluster.wait("job/partly-retry-1", "condition=Complete");
    assert_eq!(cluster.names("pods -l job-name=partly-retry-1").len(), 1);
    cluster
        .bosun("retry job/partly")
        .refused(&["job.batch/partly-retry-1 has completed job.batch/partly already"]);
    cluster.ok("create job whole --from=job/partly");
    cluster.wait("job/whole", "condition=Complete");
}

#[test]
fn deleting_a_job_deletes_its_pods_unless_they_shall_stay() {
    let cluster = Cluster::up();
    for name in ["gone", "orphaning"] {
        cluster.apply(job(name, "echo kept"));
        cluster.wait(&format!("job/{name}"), "condition=Complete");
    }
    let gone = cluster.name("pods -l job-name=gone");
    let kept = cluster.name("pods -l job-name=orphaning");
    cluster.ok("delete job gone --cascade=foreground");
    cluster.bosun(&format!("get pod {gone}")).refused(&["not found"]);
    cluster.ok("delete job orphaning --cascade=orphan");
    cluster.wait("job/orphaning", "delete");
    let pod = cluster.get(&format!("pod/{kept}"));
    assert_eq!(
        pod["metadata"]["ownerReferences"].as_array().map_or(0, Vec::len),
        0
    );
    assert_eq!(cluster.ok(&format!("logs {kept}")), "kept\n");
}

#[test]
fn a_job_deleted_in_the_middle_stops_its_pods() {
    let cluster = Cluster::up();
    cluster.apply(job("long", &format!("trap 'exit 0' TERM; echo begun; {WAIT}")));
    cluster.wait_field("job/long", ".status.ready", "1");
    let pod = cluster.name("pods -l job-name=long");
    cluster.ok("delete job long");
    cluster.wait(&format!("pod/{pod}"), "delete");
}

#[test]
fn a_deadline_ends_a_job_and_its_pods() {
    let cluster = Cluster::up();
    let mut manifest = job("late", &format!("trap 'exit 0' TERM; {WAIT}"));
    manifest["spec"]["activeDeadlineSeconds"] = json!(1);
    cluster.apply(&manifest);
    cluster.wait("job/late", "condition=Failed");
    let job = cluster.get("job/late");
    assert!(
        job["status"]["conditions"]
            .to_string()
            .contains("DeadlineExceeded")
    );
    assert!(job["status"]["succeeded"].is_null(), "{}", job["status"]);
}

#[test]
fn a_finished_job_with_a_time_to_live_goes_away() {
    let cluster = Cluster::up();
    let mut manifest = job("brief", "true");
    manifest["spec"]["ttlSecondsAfterFinished"] = json!(0);
    let mut watch = cluster.begin("get jobs -w -o name");
    cluster.apply(&manifest);
    watch.until("job.batch/brief");
    cluster.wait("job/brief", "delete");
    assert_eq!(cluster.names("pods -l job-name=brief"), [""; 0]);
}

#[test]
fn what_pods_said_is_there_when_they_are_gone() {
    let cluster = Cluster::up();
    let mark = cluster.place.path("mark");
    // The first pod fails, the second one finds the mark.
    let mark = mark.display();
    let script = format!("echo try; [ -e {mark} ] || {{ mkdir {mark}; exit 3; }}; echo done");
    let mut manifest = job("told", &script);
    manifest["spec"]["backoffLimit"] = json!(1);
    cluster.apply(&manifest);
    cluster.wait("job/told", "condition=Complete");
    let failed = cluster.name("pods --field-selector status.phase=Failed");
    cluster.ok(&format!("delete pod {failed}"));
    // The node delivers the output of a pod only after it has reported its end.
    spin("the server has the output of the deleted pod", || {
        cluster.bosun(&format!("logs {failed}")).code == Some(0)
    });
    let gone = cluster.bosun(&format!("logs {failed}"));
    assert_eq!(gone.stdout, "try\n");
    assert!(gone.stderr.contains("exit code 3"), "{}", gone.stderr);
    let tries = |output: String| -> Vec<String> {
        let lines = output
            .lines()
            .map(|line| line.split(" | ").nth(1).unwrap_or_default().to_owned());
        lines.collect()
    };
    let all = cluster.ok("logs job/told --all");
    assert!(all.starts_with(&failed), "in the order of time: {all}");
    assert_eq!(tries(all), ["try", "try", "done"]);
    let found = cluster.ok("logs job/told --grep done --since=1h");
    assert_eq!(tries(found), ["done"]);
    cluster.ok("delete job told --cascade=foreground");
    spin("the server has the output of both pods", || {
        tries(cluster.ok("logs job/told --all --tail=2")) == ["try", "done"]
    });
    cluster
        .bosun("logs job/never --all")
        .refused(&["job/never", "nothing is kept"]);
}

#[test]
fn a_job_over_its_quota_says_so_and_runs_when_the_quota_is_raised() {
    let cluster = Cluster::up();
    cluster.apply(include_str!("../../../examples/team.yaml").replace("\"50\"", "\"0\""));
    cluster.apply(job("held", "true"));
    cluster.wait("job/held", "condition=bosun.dev/OverQuota");
    assert!(cluster.ok("get jobs").contains("OverQuota"));
    cluster.apply(include_str!("../../../examples/team.yaml"));
    cluster.wait("job/held", "condition=Complete");
    spin("the quota counts the Job", || {
        let described = cluster.ok("describe quota team");
        described
            .lines()
            .any(|line| line.split_whitespace().eq(["count/jobs.batch", "1", "1k"]))
    });
}
