//! What Notifications tell, and when.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bosun_proto::batch_v1::{CronJob, Job};

use super::*;
use crate::kinds::job;
use crate::liveness::NodeHealth;
use crate::state::encode_snapshot;
use crate::testing::Fixture;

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
    let mut messages = Vec::new();
    for _ in 0..minutes * 60 {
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
        "- Job default/a has failed. BackoffLimitExceeded: 1 pod has failed, spec.backoffLimit allows 0 (exit code 1). See: bosun logs job/a -n default"
    );
    assert_eq!(lines.len(), 4);
}

#[test]
fn many_failures_are_counted_and_not_all_described() {
    let mut fixture = fixture(TEAM);
    let names: Vec<String> = (0..problems::PROBLEMS_MAX + 7).map(|n| format!("j{n}")).collect();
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
fn a_later_run_ends_the_problem_of_its_cron_job() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "suspend: false");
    fixture.advance(3_600);
    end_run(&mut fixture, 1);
    let failed = messages(&mut fixture, 1);
    assert!(
        failed.len() == 1 && failed[0].starts_with("CronJob default/hourly has failed\n"),
        "{failed:?}"
    );
    // The same again is no news for some hours.
    fixture.advance(3_600);
    end_run(&mut fixture, 1);
    assert_eq!(messages(&mut fixture, 1), [""; 0]);
    fixture.advance(3_600);
    end_run(&mut fixture, 0);
    let ended = messages(&mut fixture, 1);
    assert!(
        ended.len() == 1 && ended[0].starts_with("CronJob default/hourly is well again\n"),
        "{ended:?}"
    );
    assert_eq!(status(&fixture.get::<Notification>("team")).problems, []);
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
fn a_run_that_is_replaced_is_a_problem_until_a_run_succeeds() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "concurrencyPolicy: Replace");
    fixture.advance(3 * 3_600);
    let replaced = messages(&mut fixture, 1);
    assert!(
        replaced.len() == 1
            && replaced[0].starts_with("CronJob default/hourly has not finished a run\nA run was stopped")
            && replaced[0].contains("(2 times since"),
        "{replaced:?}"
    );
    end_run(&mut fixture, 0);
    assert!(messages(&mut fixture, 1)[0].starts_with("CronJob default/hourly is well again\n"));
    fixture.advance(3_600);
    assert_eq!(messages(&mut fixture, 1), [""; 0], "the last run had finished");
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
fn a_missed_run_is_told() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "startingDeadlineSeconds: 600");
    // Nobody led for a while.
    fixture.let_time_pass(3_600 + 1_800);
    fixture.change_leader();
    let missed = messages(&mut fixture, 1);
    assert!(
        missed.len() == 1
            && missed[0].starts_with("CronJob default/hourly has missed a run\nmissed the start at"),
        "{missed:?}"
    );
    // With the next run, an Event names the missed one again.
    fixture.advance(3_600);
    assert_eq!(status(&fixture.get::<Notification>("team")).problems[0].count, 1);
}

#[test]
fn each_run_that_is_not_made_up_for_is_told() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "suspend: false");
    // Nobody leads when three runs are due. Only the last one starts afterwards.
    fixture.let_time_pass(3 * 3_600 + 1_800);
    fixture.change_leader();
    let missed = messages(&mut fixture, 1);
    assert!(
        missed.len() == 1
            && missed[0].starts_with("CronJob default/hourly has missed a run\nthe start at")
            && missed[0].contains("(2 times since"),
        "{missed:?}"
    );
}

#[test]
fn what_was_due_while_a_cron_job_was_suspended_is_no_problem() {
    for more in ["suspend: true", "suspend: true, startingDeadlineSeconds: 600"] {
        let mut fixture = fixture(TEAM);
        start_hourly(&mut fixture, more);
        // More than a hundred runs are due, which has an Event of its own.
        fixture.advance(120 * 3_600 + 3_000);
        fixture.update::<CronJob>("hourly", |cron_job| {
            cron_job.spec.get_or_insert_default().suspend = Some(false);
        });
        // Until after the next run is due.
        assert_eq!(messages(&mut fixture, 11), [""; 0], "{more}");
        end_run(&mut fixture, 0);
        assert_eq!(messages(&mut fixture, 1), [""; 0], "{more}");
    }
}

#[test]
fn runs_that_wait_for_a_long_one_are_no_problem() {
    let mut fixture = fixture(TEAM);
    start_hourly(
        &mut fixture,
        "concurrencyPolicy: Forbid, startingDeadlineSeconds: 600",
    );
    fixture.advance(20 * 3_600 + 1_800);
    end_run(&mut fixture, 0);
    fixture.advance(3_600);
    assert_eq!(post_all(&mut fixture), [""; 0]);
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
fn lost_nodes_and_servers_are_told_in_the_central_namespace() {
    let mut fixture = fixture(CENTRAL);
    fixture.apply(TEAM);
    fixture.settle();
    post_all(&mut fixture);
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    fixture.advance(20);
    assert_eq!(post_all(&mut fixture), [""; 0], "it may only restart");
    let lost = messages(&mut fixture, 1);
    assert!(
        lost.len() == 1 && lost[0].starts_with("Node n1 is not ready\n"),
        "{lost:?}"
    );
    fixture.set_node_health("n1", NodeHealth::Reachable);
    let mut silences = BTreeMap::from([
        ("s1".to_owned(), Duration::ZERO),
        ("s2".to_owned(), Duration::from_mins(1)),
    ]);
    let hear = |fixture: &mut Fixture, silences: &BTreeMap<String, Duration>| {
        let writes = servers::record(&fixture.snapshot(), silences, &BTreeSet::new(), fixture.now());
        record(fixture, writes)
    };
    assert_eq!(hear(&mut fixture, &silences), 1);
    assert_eq!(hear(&mut fixture, &silences), 0, "it is known");
    let mixed = messages(&mut fixture, 1);
    assert!(
        mixed.len() == 1 && mixed[0].starts_with("Problems: 1 new, 1 over\n"),
        "{mixed:?}"
    );
    silences.insert("s2".to_owned(), Duration::ZERO);
    assert_eq!(hear(&mut fixture, &silences), 1);
    let over = messages(&mut fixture, 1);
    assert!(
        over.len() == 1 && over[0].starts_with("Server s2 is well again\n"),
        "{over:?}"
    );
}

#[test]
fn a_server_that_differs_is_news_even_if_it_was_told_as_lost() {
    let mut fixture = fixture(CENTRAL);
    post_all(&mut fixture);
    let silences = BTreeMap::from([("s2".to_owned(), Duration::from_mins(1))]);
    let differing = BTreeSet::from(["s2".to_owned()]);
    for (differing, expected) in [
        (&BTreeSet::new(), Some("Server s2 does not answer")),
        (&differing, Some("Server s2 differs from the others")),
        (&differing, None),
    ] {
        let writes = servers::record(&fixture.snapshot(), &silences, differing, fixture.now());
        record(&mut fixture, writes);
        let told = messages(&mut fixture, 1);
        assert_eq!(told.first().and_then(|text| text.lines().next()), expected);
    }
}

#[test]
fn many_lost_nodes_are_told_once() {
    let mut fixture = fixture(CENTRAL);
    let nodes: Vec<String> = (0..problems::PROBLEMS_MAX + 7)
        .map(|n| format!("lost{n}"))
        .collect();
    for node in &nodes {
        fixture.add_node(node, &[]);
        fixture.set_node_health(node, NodeHealth::Unreachable);
    }
    let lost = messages(&mut fixture, 5);
    assert!(
        lost.len() == 1 && lost[0].starts_with("57 problems\n"),
        "{lost:?}"
    );
    // Another problem takes the place of one in the full list, which is no reason to tell that again.
    fixture.set_node_health("n1", NodeHealth::Unreachable);
    let lost = messages(&mut fixture, 5);
    assert!(
        lost.len() == 1 && lost[0].starts_with("Node n1 is not ready\n"),
        "{lost:?}"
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
    let pod = crate::kinds::pod::spec(&pods[0]);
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
fn a_notification_without_its_secret_says_so() {
    let mut fixture = fixture(TEAM);
    let key = Key::new(Kind::Notification, "default", "team");
    let post = post::prepare(&fixture.snapshot(), &key, fixture.now()).expect("it exists");
    let why = post.request.expect_err("there is no Secret");
    assert_eq!(why, "there is no Secret chat in the namespace default");
    for expected in [1, 0] {
        let write = post::record_failure(&fixture.snapshot(), &key, &why);
        assert_eq!(
            record(&mut fixture, write),
            expected,
            "the same reason is written once"
        );
    }
    assert_eq!(status(&fixture.get::<Notification>("team")).last_error, why);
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

#[test]
fn each_receiver_gets_the_body_that_it_takes() {
    let mut fixture = fixture(TEAM);
    start(&mut fixture, "a");
    end(&mut fixture, "a", 1);
    fixture.advance(5);
    let text = "Job default/a has failed\nBackoffLimitExceeded: 1 pod has failed, spec.backoffLimit allows 0 (exit code 1). See: bosun logs job/a -n default";
    let mut body = |url: &str| {
        let request = request_to(&mut fixture, url);
        assert_eq!(
            (request.url.as_str(), request.authorization.as_deref()),
            (url, Some("Bearer x"))
        );
        let shown = format!("{request:?}");
        assert!(!shown.contains(url) && !shown.contains("Bearer"), "{shown}");
        serde_json::from_str(&request.body).unwrap_or(serde_json::Value::String(request.body))
    };
    assert_eq!(body("https://ntfy.sh/topic"), text);
    let slack = body("https://hooks.slack.com/services/T/B/x");
    assert_eq!(slack, serde_json::json!({"text": text}));
    let teams = body("https://x.webhook.office.com/webhookb2/y");
    let card = &teams["attachments"][0]["content"];
    assert_eq!(card["body"][0]["text"], "Job default/a has failed");
    let alerts = body("http://alertmanager:9093/api/v2/alerts");
    assert_eq!(alerts[0]["labels"]["alertname"], "JobFailed");
    assert_eq!(
        alerts[0]["endsAt"], "2026-01-08T00:00:05Z",
        "it lasts until all is well"
    );
    let webhook = body("http://example.org/hook?key=secret");
    assert_eq!(webhook["status"], "firing");
    assert_eq!(webhook["text"], text);
    assert_eq!(webhook["alerts"][0]["labels"], alerts[0]["labels"]);
}

const ALERTMANAGER: &str = "http://alertmanager:9093/api/v2/alerts";

fn json_to(fixture: &mut Fixture, url: &str) -> serde_json::Value {
    serde_json::from_str(&request_to(fixture, url).body).expect("JSON")
}

/// A Notification that has not told yet of this many failed Jobs.
fn after_failures(count: usize) -> Fixture {
    let mut fixture = fixture(TEAM);
    for number in 0..count {
        let name = format!("nightly-export-customers-{number}");
        start(&mut fixture, &name);
        end(&mut fixture, &name, 1);
    }
    fixture.advance(10);
    fixture
}

#[test]
fn a_text_for_discord_has_at_most_2000_characters() {
    let mut fixture = after_failures(20);
    let body = json_to(
        &mut fixture,
        "https://discord.com/api/webhooks/1/t/slack?wait=true",
    );
    let text = body["text"].as_str().expect("a text");
    assert!((1_800..=2_000).contains(&text.len()), "{text}");
    assert!(
        text.ends_with("more. See: bosun describe notification team -n default"),
        "{text}"
    );
    let key = Key::new(Kind::Notification, "default", "team");
    let post = post::prepare(&fixture.snapshot(), &key, fixture.now()).expect("it exists");
    assert_eq!(
        post.short_request.expect("there is an address").body,
        r#"{"text":"20 problems\nSee: bosun describe notification team -n default"}"#
    );
}

#[test]
fn alertmanager_hears_of_problems_that_found_no_room() {
    let mut fixture = after_failures(problems::PROBLEMS_MAX + 7);
    let alerts = json_to(&mut fixture, ALERTMANAGER);
    let last = &alerts[problems::PROBLEMS_MAX];
    assert_eq!(last["annotations"]["summary"], "Further problems: 7");
}

#[test]
fn problems_that_find_no_room_while_a_message_is_sent_are_told_later() {
    let mut fixture = after_failures(problems::PROBLEMS_MAX);
    let key = Key::new(Kind::Notification, "default", "team");
    let sent = post::prepare(&fixture.snapshot(), &key, fixture.now()).expect("it exists");
    start(&mut fixture, "late");
    end(&mut fixture, "late", 1);
    fixture.advance(10);
    let write = post::record_sent(&fixture.snapshot(), &key, &sent.message, fixture.now());
    record(&mut fixture, write);
    assert_eq!(
        messages(&mut fixture, 1),
        ["Further problems: 1\nSee: bosun describe notification team -n default"]
    );
}

#[test]
fn only_alertmanager_gets_repetitions() {
    let mut fixture = after_failures(1);
    post_all(&mut fixture);
    for (url, is_repeated) in [(ALERTMANAGER, true), ("http://example.org/hook", false)] {
        request_to(&mut fixture, url);
        let team = fixture.get::<Notification>("team");
        let repetition = post::repetition(&fixture.snapshot(), &team, fixture.now());
        let has_alert = repetition.map(|request| request.body.contains("JobFailed"));
        assert_eq!(has_alert, is_repeated.then_some(true), "{url}");
    }
}

#[test]
fn a_watchdog_hears_of_each_run() {
    let mut fixture = Fixture::with_node();
    start_hourly(&mut fixture, "suspend: false");
    fixture.update::<CronJob>("hourly", |cron_job| {
        let address = "https://hc-ping.com/check/?a=b".to_owned();
        let annotations = &mut cron_job.metadata_mut().annotations;
        annotations.insert("bosun.dev/ping".to_owned(), address);
    });
    let mut heard = Vec::new();
    for exit_code in [0, 1] {
        let mut version = fixture.snapshot().version();
        let mut hear = |fixture: &Fixture| {
            let snapshot = fixture.snapshot();
            let pings = pings::since(&snapshot, Some(version), fixture.now());
            version = snapshot.version();
            heard.extend(pings.iter().filter_map(|ping| ping.request(&snapshot)));
        };
        fixture.advance(3_600);
        hear(&fixture);
        end_run(&mut fixture, exit_code);
        fixture.settle();
        hear(&fixture);
    }
    let requests = heard
        .into_iter()
        .map(|request| request.expect("it has an address"));
    let heard: Vec<(String, String)> = requests
        .map(|request| {
            let (address, uid) = request.url.split_once("a=b&rid=").expect("the uid of the Job");
            assert_eq!(uid.len(), 36);
            (address.to_owned(), request.body)
        })
        .collect();
    let expected = [
        ("https://hc-ping.com/check/start?", ""),
        ("https://hc-ping.com/check?", ""),
        ("https://hc-ping.com/check/start?", ""),
        (
            "https://hc-ping.com/check/fail?",
            "BackoffLimitExceeded: 1 pod has failed, spec.backoffLimit allows 0 (exit code 1)",
        ),
    ];
    assert_eq!(
        heard,
        expected.map(|(address, text)| (address.to_owned(), text.to_owned()))
    );
    // A new leader does not know what the previous one has sent.
    let snapshot = fixture.snapshot();
    assert_eq!(pings::since(&snapshot, None, fixture.now()).len(), 1);
    assert_eq!(pings::since(&snapshot, None, fixture.now().plus_seconds(60)), []);
}
