//! What Notifications tell about runs whose node was lost.

use super::*;
use crate::controllers::job::results_tests::{add_node, answer, cluster, lose_node, start_all, submit};
use bosun_controllers::notifications::last_lines;

fn lost(spec: &str) -> Fixture {
    let mut fixture = cluster();
    fixture.apply(TEAM);
    submit(&mut fixture, spec);
    post_all(&mut fixture);
    start_all(&mut fixture);
    lose_node(&mut fixture);
    fixture
}

#[track_caller]
fn check(fixture: &mut Fixture, expected: &[&str]) {
    let told = messages(fixture, 2);
    assert!(
        told.len() == 1 && expected.iter().all(|part| told[0].contains(part)),
        "{told:?}"
    );
}

#[test]
fn an_unknown_result_and_its_correction_are_told_once_also_without_the_job() {
    for is_deleted in [false, true] {
        let mut fixture = lost("backoffLimit: 0");
        check(
            &mut fixture,
            &["Job default/x has an unknown result", "bosun resolve job/x"],
        );
        if is_deleted {
            fixture.delete(&Key::new(Kind::Job, "default", "x"), Some("Background"));
        }
        assert_eq!(messages(&mut fixture, 1), [""; 0]);
        answer(&mut fixture, Some(0));
        check(
            &mut fixture,
            &["has a corrected result", "had succeeded on node a"],
        );
        assert_eq!(messages(&mut fixture, 2), [""; 0]);
    }
}

#[test]
fn work_that_was_done_twice_is_told() {
    let mut fixture = lost("backoffLimit: 1");
    add_node(&mut fixture, "b");
    messages(&mut fixture, 1);
    answer(&mut fixture, Some(0));
    check(&mut fixture, &["Job default/x has done work twice"]);
}

#[test]
fn the_output_of_a_job_mentions_nobody_and_makes_no_link() {
    let mut fixture = fixture(&TEAM.replace("chat", "chat, includeOutput: true"));
    start(&mut fixture, "x");
    let output = "@everyone <at>all</at> [pay](https://evil.example) www.evil.example";
    end(&mut fixture, "x", 1);
    fixture.advance(2);
    let snapshot = fixture.snapshot();
    record(
        &mut fixture,
        last_lines::record(
            &snapshot,
            &last_lines::wanted(&snapshot, snapshot.time())[0],
            output,
        ),
    );
    fixture.advance(20);
    for url in [
        "https://hooks.slack.com/services/x",
        "https://discord.com/api/webhooks/1/x",
        "https://a.logic.azure.com/workflows/x",
        "https://chat.example/hooks/x",
    ] {
        let mut body = json_to(&mut fixture, url);
        // These fields are for programs.
        body.as_object_mut()
            .unwrap()
            .retain(|field, _| !["alerts", "commonAnnotations"].contains(&field.as_str()));
        let text = body.to_string();
        assert!(text.contains("evil.example"), "{text}");
        assert!(
            ["@everyone", "<at>", "](", "://evil", "www.evil"]
                .iter()
                .all(|markup| !text.contains(markup)),
            "{text}"
        );
    }
}
