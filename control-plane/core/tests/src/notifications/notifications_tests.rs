//! What Notifications tell, and when.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bosun_controllers::notifications::{PROBLEMS_MAX, WebhookRequest, news, outages, post};
use bosun_core::kinds::job;
use bosun_core::kinds::notification::status;
use bosun_core::node_health::NodeHealth;
use bosun_core::state::{Snapshot, Write, encode_snapshot};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::notifications_v1::Notification;
use bosun_proto::{Key, Kind, Resource};

use crate::Fixture;

#[path = "cron_job_tests.rs"]
mod cron_jobs;
#[path = "lost_run_tests.rs"]
mod lost_runs;
#[path = "machine_tests.rs"]
mod machines;
#[path = "outage_tests.rs"]
mod outage_tests;
#[path = "receiver_tests.rs"]
mod receivers;

const TEAM: &str =
    "{apiVersion: bosun.dev/v1, kind: Notification, metadata: {name: team}, spec: {secretName: chat}}";
const CENTRAL: &str = "
apiVersion: v1
kind: Namespace
metadata: {name: kube-system}
---
apiVersion: bosun.dev/v1
kind: Notification
metadata: {name: operators, namespace: kube-system}
spec: {secretName: chat}
";
const ALERTMANAGER: &str = "http://alertmanager:9093/api/v2/alerts";
const POD: &str = "{restartPolicy: Never, containers: [{name: main, image: busybox, command: [sh]}]}";

/// A cluster with a Notification whose first message was sent.
fn fixture(notification: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(notification);
    fixture.settle();
    let first = post_all(&mut fixture);
    assert!(
        first[0].starts_with("Bosun will tell you here about problems"),
        "{first:?}"
    );
    fixture
}

/// Posts what is due, as the leader does.
fn post_all(fixture: &mut Fixture) -> Vec<String> {
    let (snapshot, now) = (fixture.snapshot(), fixture.now());
    let notifications = snapshot.all::<Notification>(None);
    let due = notifications.filter(|found| post::due_at(found, now).is_some_and(|due| due <= now));
    due.map(|found| {
        let key = found.key();
        let post = post::prepare(&snapshot, &key, now).expect("it exists");
        let write = post::record_sent(&snapshot, &key, &post.message, now);
        record(fixture, write);
        post.message.text()
    })
    .collect()
}

/// Applies what the leader records. How many writes that were.
fn record(fixture: &mut Fixture, writes: impl IntoIterator<Item = Write>) -> usize {
    let writes: Vec<Write> = writes.into_iter().collect();
    let count = writes.len();
    fixture.execute(writes).expect("nothing came in between");
    count
}

/// The messages of the next minutes.
fn messages(fixture: &mut Fixture, minutes: i64) -> Vec<String> {
    messages_within(fixture, minutes * 60)
}

/// The messages of the next seconds, while the leader scans for outages.
fn messages_within(fixture: &mut Fixture, seconds: i64) -> Vec<String> {
    let mut messages = Vec::new();
    for second in 0..seconds {
        if second % 5 == 0 {
            fixture.settle();
            let snapshot = fixture.snapshot();
            let now = fixture.now();
            record(
                fixture,
                outages::record(&snapshot, &outages::scan(&snapshot, now), now),
            );
        }
        fixture.advance(1);
        messages.extend(post_all(fixture));
    }
    messages
}

fn start(fixture: &mut Fixture, job: &str) {
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {job}}}, spec: {{backoffLimit: 0, template: {{spec: {POD}}}}}}}"
    ));
    fixture.settle();
}

/// Ends the pods of a Job.
fn end(fixture: &mut Fixture, job: &str, exit_code: i32) {
    for pod in fixture.pods_of(Kind::Job, job) {
        fixture.finish(&pod.metadata().name, exit_code);
    }
}

/// A CronJob that is due each hour.
fn start_hourly(fixture: &mut Fixture, more: &str) {
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: hourly}}, spec: {{schedule: '0 * * * *', {more}, jobTemplate: {{spec: \
         {{backoffLimit: 0, template: {{spec: {POD}}}}}}}}}}}"
    ));
    fixture.settle();
}

/// Ends the Job that is active.
fn end_run(fixture: &mut Fixture, exit_code: i32) {
    let snapshot = fixture.snapshot();
    let mut jobs = snapshot.all::<Job>(None);
    let active = jobs.find(|found| job::outcome_of(found).is_none());
    let name = active.expect("a Job is active").metadata().name.clone();
    end(fixture, &name, exit_code);
}

/// The request for a message about a Job that has failed, to this address.
fn request_to(fixture: &mut Fixture, url: &str) -> WebhookRequest {
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Secret, metadata: {{name: chat}}, stringData: {{url: '{url}', authorization: Bearer x}}}}"
    ));
    let key = Key::new(Kind::Notification, "default", "team");
    let post = post::prepare(&fixture.snapshot(), &key, fixture.now()).expect("it exists");
    post.request.expect("there is an address")
}

fn json_to(fixture: &mut Fixture, url: &str) -> serde_json::Value {
    serde_json::from_str(&request_to(fixture, url).body).expect("JSON")
}

#[test]
fn a_burst_of_failures_gives_one_message() {
    let mut fixture = fixture(TEAM);
    for name in ["a", "b", "c"] {
        start(&mut fixture, name);
    }
    for name in ["a", "b", "c"] {
        end(&mut fixture, name, 1);
        fixture.advance(1);
    }
    let messages = messages(&mut fixture, 10);
    let [message] = messages.as_slice() else {
        panic!("{messages:?}")
    };
    let lines: Vec<&str> = message.lines().collect();
    assert_eq!(lines[0], "3 problems");
    assert_eq!(
        lines[1],
        "- Job default/a has failed. exit code 1 (BackoffLimitExceeded: 1 pod has failed, spec.backoffLimit allows 0). See: bosun logs job/a -n default"
    );
    assert_eq!(lines.len(), 4);
}

#[test]
fn many_failures_are_counted_and_not_all_described() {
    let mut fixture = fixture(TEAM);
    let names: Vec<String> = (0..PROBLEMS_MAX + 7).map(|n| format!("j{n}")).collect();
    for name in &names {
        start(&mut fixture, name);
    }
    for name in &names {
        end(&mut fixture, name, 1);
    }
    let messages = messages(&mut fixture, 1);
    assert_eq!(messages.len(), 1, "{messages:?}");
    assert!(messages[0].starts_with("57 problems\n"), "{}", messages[0]);
    let last = messages[0].lines().last().unwrap_or_default();
    assert!(
        last.ends_with("more. See: bosun describe notification team -n default"),
        "{last}"
    );
}

#[test]
fn a_retry_that_succeeds_ends_the_problem_of_its_job() {
    // The retries of the last one have shortened names.
    for length in [1, 49, 63] {
        let (mut fixture, first) = (fixture(TEAM), "a".repeat(length));
        start(&mut fixture, &first);
        let mut last = first.clone();
        for number in [1, 2] {
            end(&mut fixture, &last, 1);
            assert_eq!(messages(&mut fixture, 1).len(), usize::from(number == 1));
            let name = job::retry::retry_name(&last, number);
            fixture.create(job::retry::retry_of(&fixture.get::<Job>(&last), &name).0);
            fixture.settle();
            last = name;
        }
        end(&mut fixture, &last, 0);
        let ended = messages(&mut fixture, 1);
        assert!(
            ended.len() == 1 && ended[0].starts_with(&format!("Job default/{first} is well again\n")),
            "{ended:?}"
        );
    }
}

#[test]
fn a_problem_that_is_over_before_its_message_is_told_as_a_problem() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "suspend: false");
    fixture.let_time_pass(2 * 3_600 + 1_800);
    fixture.change_leader();
    fixture.advance(1);
    end_run(&mut fixture, 0);
    fixture.advance(2);
    let alerts = json_to(&mut fixture, ALERTMANAGER);
    assert_eq!(
        alerts[0]["endsAt"],
        fixture.now().plus_seconds(300).to_string(),
        "it has to fire"
    );
    let missed = messages(&mut fixture, 1);
    assert!(
        missed.len() == 1
            && missed[0].starts_with("CronJob default/hourly missed a run, but works now\nthe start at"),
        "{missed:?}"
    );
}

#[test]
fn a_rollout_that_hangs_is_told_and_so_is_its_end() {
    let mut fixture = fixture(TEAM);
    fixture.apply(
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {progressDeadlineSeconds: 60, selector: {matchLabels: {app: \
         web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: web}]}}}}",
    );
    fixture.settle();
    let hangs = messages(&mut fixture, 2);
    assert_eq!(hangs.len(), 1, "{hangs:?}");
    assert!(
        hangs[0].starts_with("Deployment default/web hangs\nReplicaSet web-")
            && hangs[0].ends_with("for 60 s. See: bosun describe deployment web -n default"),
        "{hangs:?}"
    );
    for pod in fixture.pods_of(Kind::Deployment, "web") {
        fixture.run(&pod.metadata().name);
    }
    let ended = messages(&mut fixture, 2);
    assert!(
        ended[0].starts_with("Deployment default/web is well again"),
        "{ended:?}"
    );
}

#[test]
fn a_new_leader_tells_what_is_still_to_be_told_and_nothing_twice() {
    let mut fixture = fixture(TEAM);
    start(&mut fixture, "a");
    end(&mut fixture, "a", 1);
    // Nobody has decided anything yet.
    fixture.change_leader();
    fixture.advance(1);
    fixture.change_leader();
    assert_eq!(messages(&mut fixture, 1).len(), 1);
    fixture.change_leader();
    assert_eq!(messages(&mut fixture, 1), [""; 0]);
}

#[test]
fn what_has_failed_before_the_history_began_is_found() {
    let mut fixture = fixture(TEAM);
    let mut known = status(&fixture.get::<Notification>("team")).clone();
    start(&mut fixture, "a");
    end(&mut fixture, "a", 1);
    fixture.settle();
    let mut bytes = Vec::new();
    encode_snapshot(&fixture.snapshot(), &mut bytes).expect("a vector takes all");
    let restarted = Snapshot::decode(&mut bytes.as_slice()).expect("it was just encoded");
    assert_eq!(news::since(&restarted, None, &known).len(), 1);
    // Somebody has only changed a Job that had failed long before.
    known.observed_time = Some(fixture.now().plus_seconds(3_600));
    assert_eq!(news::since(&restarted, None, &known), []);
}

#[test]
fn what_changes_while_a_message_is_sent_is_told_later() {
    let mut fixture = fixture(TEAM);
    start(&mut fixture, "a");
    end(&mut fixture, "a", 1);
    fixture.advance(5);
    let key = Key::new(Kind::Notification, "default", "team");
    let sent = post::prepare(&fixture.snapshot(), &key, fixture.now()).expect("it exists");
    fixture.delete(&Key::new(Kind::Job, "default", "a"), Some("Background"));
    fixture.settle();
    fixture.stop_ending();
    start(&mut fixture, "a");
    end(&mut fixture, "a", 0);
    fixture.advance(2);
    let write = post::record_sent(&fixture.snapshot(), &key, &sent.message, fixture.now());
    record(&mut fixture, write);
    let ended = messages(&mut fixture, 1);
    assert!(
        ended.len() == 1 && ended[0].starts_with("Job default/a is well again"),
        "{ended:?}"
    );
}

#[test]
fn a_message_can_start_a_job_whose_failure_is_no_news() {
    let mut fixture = Fixture::with_node();
    fixture.apply(&format!(
        "
apiVersion: batch/v1
kind: CronJob
metadata: {{name: mail}}
spec: {{schedule: '@yearly', suspend: true, jobTemplate: {{spec: {{backoffLimit: 0, template: {{spec: {POD}}}}}}}}}
---
apiVersion: bosun.dev/v1
kind: Notification
metadata: {{name: mail}}
spec: {{cronJobName: mail}}
"
    ));
    fixture.settle();
    let pods = fixture.pods();
    let pod = bosun_core::kinds::pod::spec(&pods[0]);
    let variables = &pod.containers[0].env;
    let title = variables.iter().find(|variable| variable.name == "BOSUN_TITLE");
    let title = title.map(|title| title.value.as_str()).unwrap_or_default();
    assert_eq!(
        title,
        "Bosun will tell you here about problems in the namespace default"
    );
    fixture.fail(&pods[0].metadata().name);
    fixture.advance(600);
    assert_eq!(fixture.pods().len(), 1);
    start(&mut fixture, "a");
    end(&mut fixture, "a", 1);
    fixture.advance(10);
    let snapshot = fixture.snapshot();
    let jobs = snapshot.all::<Job>(None);
    let sent = jobs.filter(|job| job.metadata().name.starts_with("mail-"));
    assert_eq!(sent.count(), 2);
}

#[test]
fn a_job_that_can_never_start_is_told_once_and_its_later_failure_too() {
    // The first quota has no room for any pod, and the second refuses pods without requests.
    for hard in ["pods: 0", "requests.cpu: 1"] {
        let mut fixture = fixture(TEAM);
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: ResourceQuota, metadata: {{name: q}}, spec: {{hard: {{{hard}}}}}}}"
        ));
        start(&mut fixture, "a");
        let told = messages(&mut fixture, 1);
        assert!(
            told.len() == 1 && told[0].starts_with("Job default/a cannot start\n"),
            "{told:?}"
        );
        fixture.delete(&Key::new(Kind::ResourceQuota, "default", "q"), None);
        fixture.advance(10);
        end(&mut fixture, "a", 1);
        let told = messages(&mut fixture, 1);
        assert!(
            told.len() == 1 && told[0].starts_with("Job default/a has failed\n"),
            "{told:?}"
        );
    }
}

#[test]
fn a_job_without_its_image_is_told_until_it_succeeds() {
    let mut fixture = fixture(TEAM);
    start(&mut fixture, "a");
    let waiting = serde_json::json!([{"name": "main", "state": {"waiting": {"reason": "ErrImagePull"}}}]);
    let pod = fixture.pod_names().remove(0);
    fixture.report(&pod, false, |_, status| {
        status.container_statuses = serde_json::from_value(waiting).unwrap();
    });
    assert!(messages(&mut fixture, 1)[0].starts_with("Job default/a cannot start\nErrImagePull"));
    end(&mut fixture, "a", 0);
    assert!(messages(&mut fixture, 1)[0].starts_with("Job default/a is well again"));
}
