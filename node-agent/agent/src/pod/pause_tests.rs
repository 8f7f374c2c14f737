//! What a pod does while it is paused, and afterwards.

use bosun_proto::core_v1::NodeLossPolicy;
use bosun_proto::node_loss::NODE_LOST;
use bosun_runtime::{LEASE_EXPIRED, RunState, RuntimeEvent};

use super::*;
use crate::pod::probes::{ProbeKind, ProbeVerdict};
use crate::pod::testing::{Life, at, container, ended, life};
use crate::pod::{Phase, lifecycle, new_record};

const PROBED: &str =
    r#"{"name": "a", "image": "i", "command": ["run"], "livenessProbe": {"exec": {"command": ["true"]}}}"#;

/// A pod with the containers a and b, both paused since second 10.
fn paused(more_spec: &str) -> Life {
    let mut life = life("Always", &[], &[PROBED.to_owned(), container("b")], more_spec);
    life.record.pod.status.get_or_insert_default().on_node_loss = Some(NodeLossPolicy {
        action: "pause".into(),
        pause_limit_seconds: 3600,
        ..NodeLossPolicy::default()
    });
    life.step();
    assert_eq!(life.started("a"), "Liveness a/0, start b/0");
    life.started("b");
    for name in ["a", "b"] {
        let event = RuntimeEvent::Paused {
            id: life.id(name),
            started_at: at(0),
            at: at(10),
        };
        assert_eq!(life.record.observe(&event, at(10)), None);
    }
    assert_eq!(life.at(10).step(), "");
    life
}

fn resumed(life: &mut Life, name: &str) -> Option<String> {
    let event = RuntimeEvent::Started {
        id: life.id(name),
        at: at(0),
    };
    life.record.observe(&event, at(life.now)).map(|note| note.message)
}

#[test]
fn a_pod_goes_on_where_it_was_and_says_how_long_it_was_paused() {
    let mut life = paused("");
    assert_eq!(
        life.at(20).probed("a", ProbeKind::Liveness, ProbeVerdict::Fails),
        ""
    );
    life.record.after_pause = AfterPause::Resume;
    assert_eq!(life.at(615).step(), "resume a/0, resume b/0");
    assert_eq!(resumed(&mut life, "a"), None);
    assert_eq!((life.step().as_str(), life.requeue_at), ("resume b/0", Some(616)));
    let message = resumed(&mut life, "b").unwrap();
    assert!(message.contains("paused for 10 min 5 s"), "{message}");
    assert_eq!(life.step(), "Liveness a/0");
    assert_eq!(life.told("a"), "running x0");
    assert!(
        life.status()
            .conditions
            .iter()
            .any(|condition| condition.message == message)
    );
}

#[test]
fn a_pause_is_told_if_the_exit_overtakes_the_news_of_its_end() {
    for (exit_code, has_resumed) in [(0, true), (1, true), (143, true), (137, false)] {
        let mut life = paused("");
        life.record.after_pause = AfterPause::Resume;
        let notes = ["a", "b"].map(|name| {
            let (id, ended) = (life.id(name), ended(exit_code, "Error"));
            life.record
                .observe(&RuntimeEvent::Ended { id, ended }, at(20))
                .is_some()
        });
        assert_eq!(notes, [false, has_resumed], "{exit_code}");
        assert_eq!(life.record.last_pause.is_some(), has_resumed);
    }
}

#[test]
fn a_deadline_counts_the_pause_and_kills_without_letting_the_pod_run() {
    let mut life = paused(r#", "activeDeadlineSeconds": 60, "terminationGracePeriodSeconds": 5"#);
    assert_eq!((life.at(60).step().as_str(), life.requeue_at), ("", Some(65)));
    assert_eq!(life.at(65).step(), "kill b/0, kill a/0");
    life.ended("a", 137);
    life.ended("b", 137);
    assert_eq!(life.status().reason, "DeadlineExceeded");
}

#[test]
fn a_pod_that_was_deleted_during_its_pause_goes_on_to_clean_up() {
    let mut life = paused("");
    life.record.after_pause = AfterPause::Resume;
    assert_eq!(life.at(100).delete(30), "resume a/0, resume b/0");
    resumed(&mut life, "a");
    resumed(&mut life, "b");
    assert_eq!(life.step(), "term b/0, term a/0");
}

#[test]
fn a_pod_that_was_or_may_have_been_replaced_never_runs_again() {
    let replaced = |life: &mut Life| {
        life.record.after_pause = AfterPause::Resume;
        lifecycle::remove_surplus(&mut life.record, at(10));
    };
    let restored = |life: &mut Life| life.record.after_pause = AfterPause::Kill;
    for learn in [replaced as fn(&mut Life), restored] {
        let mut life = paused("");
        learn(&mut life);
        assert_eq!(life.step(), "kill b/0, kill a/0");
    }
}

#[test]
fn a_pod_is_lost_as_a_whole_if_the_runtime_kills_one_container_for_the_lease() {
    let mut life = paused("");
    life.record.after_pause = AfterPause::Resume;
    let event = RuntimeEvent::Ended {
        id: life.id("a"),
        ended: ended(137, LEASE_EXPIRED),
    };
    life.record.observe(&event, at(10));
    assert_eq!(life.step(), "kill b/0");
    life.ended("b", 137);
    assert_eq!(
        (life.phase(), life.status().reason.as_str()),
        ((Phase::Failed, true), NODE_LOST)
    );
}

#[test]
fn the_next_agent_finds_the_pause() {
    let mut life = paused("");
    let found = [(
        life.id("a"),
        RunState::Paused {
            started_at: at(0),
            at: at(10),
        },
    )];
    life.record = new_record(life.record.pod.clone(), &found, at(50));
    assert_eq!(
        life.at(50).step(),
        "",
        "b does not start beside a paused container"
    );
    life.record.after_pause = AfterPause::Resume;
    assert_eq!(life.step(), "resume a/0");
    assert!(resumed(&mut life, "a").unwrap().contains("0 min 40 s"));
}

#[test]
fn a_surplus_copy_of_a_pod_that_may_run_twice_gets_its_grace_period() {
    let mut life = life("Always", &[], &[container("a")], "");
    let annotations = &mut life.record.pod.metadata.get_or_insert_default().annotations;
    annotations.insert("bosun.dev/on-node-loss".into(), "keep".into());
    life.step();
    life.started("a");
    lifecycle::remove_surplus(&mut life.record, at(5));
    assert_eq!(life.at(5).step(), "term a/0");
    lifecycle::remove_surplus(&mut life.record, at(20));
    assert_eq!((life.at(20).step().as_str(), life.requeue_at), ("", Some(35)));
    assert_eq!(life.at(35).step(), "kill a/0");
}
