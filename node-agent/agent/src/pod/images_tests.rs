//! Preparing containers: images, pulls, and what follows from their results.

use std::time::Duration;

use bosun_runtime::{Ended, RuntimeEvent, StopSignal};

use super::*;
use crate::pod::lifecycle::advance;
use crate::pod::status::status;
use crate::pod::testing::{at, node, pod};
use crate::pod::{Phase, new_record};

fn engine() -> NodeFacts {
    NodeFacts {
        has_images: true,
        ..node()
    }
}

fn record(container: &str, spec: &str) -> PodRecord {
    let pod = pod(&format!(
        r#"{{"metadata": {{"name": "p", "namespace": "n", "uid": "u"}},
            "spec": {{{spec} "containers": [{{"name": "a", {container}}}]}}}}"#
    ));
    new_record(pod, &[], at(0))
}

fn preparation(record: &mut PodRecord, seconds: i64) -> Option<Preparation> {
    let steps = advance(record, &engine(), at(seconds)).steps;
    steps.into_iter().find_map(|step| match step {
        Step::Prepare(preparation) => Some(*preparation),
        _ => None,
    })
}

fn reason(record: &mut PodRecord, seconds: i64) -> String {
    let status = status(record, &engine(), at(seconds));
    let state = status.container_statuses[0].state.clone().unwrap();
    state.waiting.map(|waiting| waiting.reason).unwrap_or_default()
}

#[test]
fn a_container_starts_with_its_image_and_knows_its_pods_address() {
    let mut record = record(
        r#""image": "i:1", "imagePullPolicy": "Always",
           "env": [{"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}],
           "ports": [{"containerPort": 80, "hostPort": 8080}, {"containerPort": 81}]"#,
        "",
    );
    let wanted = preparation(&mut record, 0).unwrap();
    assert_eq!((wanted.image.as_str(), wanted.pull), ("i:1", PullPolicy::Always));
    assert_eq!(wanted.sandbox.ports.len(), 1);
    assert!(preparation(&mut record, 1).is_none(), "it was asked for");
    assert_eq!(reason(&mut record, 1), "ContainerCreating");
    assert_eq!(record.pulling(&wanted.id).unwrap().reason, "Pulling");
    let prepared = Prepared {
        address: Some("172.17.0.2".to_owned()),
        image_id: "sha256:1".to_owned(),
        pulled_in: Some(Duration::from_secs(1)),
        ..Prepared::default()
    };
    let note = record.prepared(&wanted.id, Ok(prepared), at(2)).unwrap();
    assert_eq!(note.reason, "Pulled");
    assert_eq!(record.pulling(&wanted.id), None);
    let steps = advance(&mut record, &engine(), at(2)).steps;
    let [Step::Start(spec)] = steps.as_slice() else {
        panic!("{steps:?}")
    };
    assert!(spec.image_entrypoint && spec.command.is_empty());
    assert_eq!(spec.environment[0].1, "172.17.0.2");
    let status = status(&mut record, &engine(), at(2));
    assert_eq!(
        (status.pod_ip.as_str(), status.host_ip.as_str()),
        ("172.17.0.2", "10.0.0.1")
    );
    assert_eq!(status.container_statuses[0].image_id, "sha256:1");
}

#[test]
fn a_failed_pull_is_retried_with_growing_pauses() {
    let mut record = record(r#""image": "i""#, "");
    let mut now = 0;
    for wait in [10, 20, 40, 80, 160, 300, 300] {
        let id = preparation(&mut record, now).unwrap().id;
        let failed = Err(PrepareError::Pull("no route".to_owned()));
        record.prepared(&id, failed, at(now));
        assert!(preparation(&mut record, now).is_none());
        assert_eq!(reason(&mut record, now), "ErrImagePull");
        assert!(preparation(&mut record, now + 3).is_none());
        assert_eq!(reason(&mut record, now + 3), "ImagePullBackOff");
        assert!(preparation(&mut record, now + wait - 1).is_none());
        now += wait;
    }
    assert_eq!(record.phase, Phase::Pending);
}

#[test]
fn an_invalid_image_name_is_not_requested() {
    let mut record = record(r#""image": "Not An Image""#, "");
    assert!(preparation(&mut record, 0).is_none());
    assert_eq!(reason(&mut record, 0), "InvalidImageName");
}

#[test]
fn a_container_waits_for_an_image_that_must_not_be_pulled() {
    let mut record = record(r#""image": "i", "imagePullPolicy": "Never""#, "");
    let id = preparation(&mut record, 0).unwrap().id;
    let note = record.prepared(&id, Err(PrepareError::NoImage), at(0)).unwrap();
    assert!(note.message.contains("not on the node"), "{}", note.message);
    assert_eq!(reason(&mut record, 0), "ErrImageNeverPull");
    assert!(preparation(&mut record, 10).is_some());
}

#[test]
fn a_pod_that_is_stopped_during_a_pull_starts_nothing() {
    let mut record = record(r#""image": "i""#, "");
    let id = preparation(&mut record, 0).unwrap().id;
    crate::pod::lifecycle::remove(&mut record, at(1));
    assert!(advance(&mut record, &engine(), at(1)).steps.is_empty());
    assert!(record.stopped);
    record.prepared(&id, Ok(Prepared::default()), at(2));
    assert!(advance(&mut record, &engine(), at(2)).steps.is_empty());
}

#[test]
fn the_user_of_an_image_must_not_be_root_where_that_is_forbidden() {
    for (user, starts) in [
        ("", false),
        ("0", false),
        ("root", false),
        ("0:5", false),
        ("7", true),
        ("7:0", true),
        ("web", false),
    ] {
        let mut record = record(r#""image": "i", "securityContext": {"runAsNonRoot": true}"#, "");
        let id = preparation(&mut record, 0).unwrap().id;
        let prepared = Prepared {
            image_user: user.to_owned(),
            ..Prepared::default()
        };
        record.prepared(&id, Ok(prepared), at(0));
        let steps = advance(&mut record, &engine(), at(0)).steps;
        assert_eq!(matches!(steps.as_slice(), [Step::Start(_)]), starts, "{user}");
    }
}

#[test]
fn a_container_is_restarted_if_its_image_changes() {
    let mut record = record(r#""image": "i:1""#, r#""restartPolicy": "Never","#);
    let image = |id: &str| {
        Ok(Prepared {
            image_id: id.to_owned(),
            ..Prepared::default()
        })
    };
    let change = |record: &mut PodRecord, image: &str| {
        let mut pod = record.pod.clone();
        let mut spec = (*pod.spec.unwrap()).clone();
        spec.containers[0].image = image.to_owned();
        pod.spec = Some(spec.into());
        record.update(pod);
    };
    // The image can be changed at any time: before the start, and while the container runs.
    let first = preparation(&mut record, 0).unwrap();
    change(&mut record, "i:2");
    record.prepared(&first.id, image("sha256:1"), at(1));
    let second = preparation(&mut record, 1).unwrap();
    assert_eq!(second.image, "i:2");
    record.prepared(&second.id, image("sha256:2"), at(2));
    assert!(matches!(
        advance(&mut record, &engine(), at(2)).steps[..],
        [Step::Start(_)]
    ));
    let id = second.id;
    record.observe(
        &RuntimeEvent::Started {
            id: id.clone(),
            at: at(2),
        },
        at(0),
    );
    change(&mut record, "i:3");
    let steps = advance(&mut record, &engine(), at(3)).steps;
    assert_eq!(steps, [Step::Signal(id.clone(), StopSignal::Terminate)]);
    let told = status(&mut record, &engine(), at(3)).container_statuses[0].clone();
    assert_eq!(
        (told.image.as_str(), told.image_id.as_str()),
        ("i:2", "sha256:2"),
        "what really runs"
    );
    let ended = Ended {
        exit_code: 0,
        signal: 0,
        reason: "Completed".to_owned(),
        message: String::new(),
        started_at: Some(at(2)),
        finished_at: at(4),
        silent: false,
        usage: None,
    };
    record.observe(&RuntimeEvent::Ended { id, ended }, at(0));
    let third = preparation(&mut record, 4).unwrap();
    assert_eq!((third.image.as_str(), third.id.run), ("i:3", 1));
}
