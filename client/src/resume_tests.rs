//! What a client repeats and resumes, and what it does not, with a scripted server.

use crate::scripted_server::{ScriptedAnswer, client, pod};
use crate::{ApiError, Query, RetryTimeout, Step};
use bosun_proto::{Key, Kind, Object};
use std::time::Duration;
use tonic::Status;

fn pods() -> Query {
    Query::new(Kind::Pod, "default")
}

fn name(object: &Object) -> String {
    object.metadata().name.clone()
}

#[tokio::test(start_paused = true)]
async fn a_watch_resumes_after_the_last_change_it_delivered() {
    let (client, script) = client(vec![
        ScriptedAnswer::Events(vec![("a", "5")], Some(Status::unavailable("going down"))),
        ScriptedAnswer::Refused(Status::unavailable("no leader")),
        ScriptedAnswer::Events(vec![("b", "6")], None),
        ScriptedAnswer::Events(vec![("c", "8")], None),
    ]);
    let mut watch = client.watch(pods(), "3");
    for expected in ["a", "b", "c"] {
        assert_eq!(name(&watch.next().await.unwrap().object), expected);
    }
    assert_eq!(watch.resource_version(), "8");
    assert_eq!(script.take_asked(), "watch 3, watch 5, watch 5, watch 6");
}

#[tokio::test(start_paused = true)]
async fn a_watch_that_is_too_old_says_so_at_once() {
    let (client, script) = client(vec![ScriptedAnswer::Refused(Status::out_of_range("compacted"))]);
    let error = client.watch(pods(), "3").next().await.unwrap_err();
    assert!(matches!(error, ApiError::TooOld { resource_version } if resource_version == "3"));
    assert_eq!(script.take_asked(), "watch 3");
}

#[tokio::test(start_paused = true)]
async fn following_lists_again_when_the_watch_is_too_old() {
    let (client, script) = client(vec![
        ScriptedAnswer::Page(vec![("a", "1"), ("b", "2")], ""),
        ScriptedAnswer::Refused(Status::out_of_range("compacted")),
        ScriptedAnswer::Page(vec![("b", "7"), ("c", "8")], ""),
        ScriptedAnswer::Events(vec![("c", "10")], None),
    ]);
    let mut follow = client.follow(pods());
    let mut told = Vec::new();
    for _ in 0..7 {
        told.push(match follow.next().await.unwrap() {
            Step::CaughtUp => "caught up".to_owned(),
            Step::Change(change) => format!("{:?} {}", change.kind, name(&change.object)),
        });
    }
    assert_eq!(
        told.join(", "),
        "Added a, Added b, caught up, Deleted a, Modified b, Added c, Modified c"
    );
    assert_eq!(script.take_asked(), "list \"\", watch 9, list \"\", watch 9");
}

#[tokio::test(start_paused = true)]
async fn pages_are_joined_and_an_outdated_page_restarts_the_list() {
    let (client, script) = client(vec![
        ScriptedAnswer::Page(vec![("a", "1")], "next"),
        ScriptedAnswer::Refused(Status::out_of_range("compacted")),
        ScriptedAnswer::Page(vec![("a", "1")], "other"),
        ScriptedAnswer::Page(vec![("b", "2")], ""),
    ]);
    let list = client.list(&pods()).await.unwrap();
    assert_eq!(list.items.iter().map(name).collect::<String>(), "ab");
    assert_eq!(
        script.take_asked(),
        "list \"\", list \"next\", list \"\", list \"other\""
    );
}

#[tokio::test(start_paused = true)]
async fn reads_are_repeated_and_writes_too_each_under_an_id_of_its_own() {
    let (client, script) = client(vec![
        ScriptedAnswer::Refused(Status::deadline_exceeded("slow")),
        ScriptedAnswer::Object(pod("a", "1")),
        ScriptedAnswer::Refused(Status::unavailable("no leader")),
        ScriptedAnswer::Refused(Status::deadline_exceeded("slow")),
        ScriptedAnswer::Object(pod("b", "2")),
        ScriptedAnswer::Object(pod("c", "3")),
    ]);
    let found = client.get(&Key::new(Kind::Pod, "default", "a")).await.unwrap();
    assert_eq!(name(&found), "a");
    assert_eq!(script.take_asked(), "get a, get a");
    client.create(&pod("b", ""), false).await.unwrap();
    client.create(&pod("c", ""), false).await.unwrap();
    assert_eq!(script.take_asked(), "create, create, create, create");
    let ids = script.ids.lock().unwrap().clone();
    assert!(
        ids[0] == ids[1] && ids[1] == ids[2] && ids[2] != ids[3],
        "{ids:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_watch_cut_within_the_present_state_starts_again() {
    let (client, script) = client(vec![
        // Only two of three objects arrived. The second one has the latest version of all.
        ScriptedAnswer::Events(
            vec![("a", ""), ("b", "")],
            Some(Status::unavailable("going down")),
        ),
        ScriptedAnswer::Events(vec![("a", ""), ("b", ""), ("c", "9")], None),
        ScriptedAnswer::Events(vec![("d", "10")], None),
    ]);
    let mut watch = client.watch(pods(), "");
    for expected in ["a", "b", "a", "b", "c", "d"] {
        assert_eq!(name(&watch.next().await.unwrap().object), expected);
    }
    assert_eq!(script.take_asked(), "watch , watch , watch 9");
}

#[tokio::test(start_paused = true)]
async fn the_retry_timeout_ends() {
    let refusals = (0..100).map(|_| ScriptedAnswer::Refused(Status::unavailable("no leader")));
    let (client, script) = client(refusals.collect());
    let error = client
        .get(&Key::new(Kind::Pod, "default", "a"))
        .await
        .unwrap_err();
    assert!(error.is_transient(), "{error:?}");
    assert!(script.take_asked().matches("get a").count() < 10);
}

#[tokio::test(start_paused = true)]
async fn the_program_learns_once_why_a_request_takes_long() {
    // The pauses after three refusals are 350 ms together, those after seven 3.55 s.
    let answers = [3, 7, 7].into_iter().flat_map(|refusals| {
        let refused = (0..refusals).map(|_| ScriptedAnswer::Refused(Status::unavailable("no leader")));
        refused.chain([ScriptedAnswer::Object(pod("a", "1"))])
    });
    let (client, _) = client(answers.collect());
    let (sender, told) = std::sync::mpsc::channel();
    let client = client
        .with_retry_timeout(RetryTimeout(Duration::from_secs(8)))
        .with_delay_notice(move |error| sender.send(error.to_string()).unwrap());
    for times in [0, 1, 1] {
        client.get(&Key::new(Kind::Pod, "default", "a")).await.unwrap();
        let reasons: Vec<String> = told.try_iter().collect();
        assert_eq!(reasons, vec!["no leader"; times]);
    }
}
