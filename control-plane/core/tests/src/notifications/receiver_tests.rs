//! What each kind of receiver gets, and within which limits.

use super::*;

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

#[test]
fn each_receiver_gets_the_body_that_it_takes() {
    let mut fixture = fixture(TEAM);
    start(&mut fixture, "a");
    end(&mut fixture, "a", 1);
    fixture.advance(5);
    let text = "Job default/a has failed\nexit code 1 (BackoffLimitExceeded: 1 pod has failed, spec.backoffLimit allows 0). See: bosun logs job/a -n default";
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
    let mut fixture = after_failures(PROBLEMS_MAX + 7);
    let alerts = json_to(&mut fixture, ALERTMANAGER);
    let last = &alerts[PROBLEMS_MAX];
    assert_eq!(last["annotations"]["summary"], "Further problems: 7");
}

#[test]
fn problems_that_find_no_room_while_a_message_is_sent_are_told_later() {
    let mut fixture = after_failures(PROBLEMS_MAX);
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
fn the_deletion_of_a_failed_job_ends_its_alert_and_is_no_news_in_a_chat() {
    for (url, messages_after) in [(ALERTMANAGER, 1), ("http://example.org/hook", 0)] {
        let mut fixture = after_failures(1);
        request_to(&mut fixture, url);
        post_all(&mut fixture);
        fixture.delete(
            &Key::new(Kind::Job, "default", "nightly-export-customers-0"),
            Some("Background"),
        );
        let told = messages(&mut fixture, 1);
        assert!(
            told.len() == messages_after && told.iter().all(|text| text.contains("was deleted")),
            "{told:?}"
        );
        assert_eq!(status(&fixture.get::<Notification>("team")).problems, []);
    }
}
