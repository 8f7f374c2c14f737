//! After a restore of the cluster, no pod starts on older or empty data without a choice, and `status` says why.

use bosun_core::admission;
use bosun_core::kinds::pod;
use bosun_core::node_health::NodeHealth;
use bosun_core::problems::ProblemReport;
use bosun_core::volumes::generations::{self, ADOPT, Generation};
use bosun_core::volumes::{self, VolumeBackups, backups};
use bosun_proto::core_v1::{PersistentVolumeClaim, Pod};
use bosun_proto::node::VolumeDirectory;
use bosun_proto::{Key, Kind, Resource};
use bosun_scheduler::DataPlacement;
use serde_json::json;

use super::bin_tests::{add_backup, attention};
use super::claim_tests::{node_of, volume_of};
use super::generation_tests::{annotate, directory, obstacle, report, restored};
use super::swap_tests::{MOVE, database, key, take};
use crate::Fixture;

pub(super) fn declare_off(fixture: &mut Fixture, node: &str) {
    fixture.set_node_health(node, NodeHealth::Lost);
    fixture.declare_off(node);
    fixture.set_node_health(node, NodeHealth::Lost);
    fixture.advance(2);
}

pub(super) fn restore(fixture: &mut Fixture) {
    let backup = fixture.backup();
    fixture.advance(10);
    fixture.restore(&backup);
    fixture.advance(2);
}

#[test]
fn declaring_a_node_off_chooses_no_data() {
    for way_out in ["the node returns", "keep", "delete the node"] {
        let mut fixture = database();
        fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
        let own = directory(&fixture);
        restore(&mut fixture);
        report(&mut fixture, "n1", &[&own]);
        declare_off(&mut fixture, "n2");
        assert!(obstacle(&fixture, "data").contains("node n2 has been off"));
        assert!(attention(&fixture).contains("bosun volume adopt data -n default --keep"));
        if way_out == "delete the node" {
            fixture.delete(&Key::new(Kind::Node, "", "n2"), None);
            fixture.advance(2);
            assert!(attention(&fixture).contains("LostNode"));
            restore(&mut fixture);
            report(
                &mut fixture,
                "n1",
                &[&VolumeDirectory {
                    is_in_use: true,
                    ..own.clone()
                }],
            );
            assert!(attention(&fixture).contains("LostNode"));
        }
        if way_out == "the node returns" {
            report(&mut fixture, "n2", &[]);
        } else {
            annotate(&mut fixture, "data", ADOPT, &own.name);
        }
        assert_eq!(
            (obstacle(&fixture, "data"), attention(&fixture)),
            Default::default(),
            "{way_out}"
        );
        assert!(generations::of(&volume_of(&fixture, "data")) > own.generation);
        // The next restore begins without the marks of this one.
        restore(&mut fixture);
        report(&mut fixture, "n1", &[&own]);
        report(&mut fixture, "n2", &[]);
        assert_eq!(obstacle(&fixture, "data"), "", "{way_out}");
    }
}

#[test]
fn a_running_container_proves_its_data_and_a_label_doubts_it() {
    for (is_in_use, is_leaving, is_n2_off, expected) in [
        (true, false, true, ""),
        (true, true, false, ""),
        (false, false, false, ""),
        (false, true, false, "was moving or restoring"),
    ] {
        let mut fixture = database();
        let own = VolumeDirectory {
            is_in_use,
            is_leaving,
            ..directory(&fixture)
        };
        restore(&mut fixture);
        // A person has not seen the reports yet.
        annotate(&mut fixture, "data", ADOPT, &own.name);
        report(&mut fixture, "n1", &[&own]);
        if is_n2_off {
            declare_off(&mut fixture, "n2");
        } else {
            report(&mut fixture, "n2", &[]);
        }
        let found = obstacle(&fixture, "data");
        assert!(
            found.contains(expected) && found.is_empty() == expected.is_empty(),
            "{own:?}: {found}"
        );
    }
}

#[test]
fn later_data_that_turns_up_while_the_pod_runs_needs_attention_at_once() {
    let (mut fixture, old, new) = restored(MOVE, 0);
    report(&mut fixture, "n1", &[&old]);
    report(&mut fixture, "n2", &[]);
    assert_eq!(attention(&fixture), "");
    assert!(generations::of(&volume_of(&fixture, "data")) > new.generation);
    report(&mut fixture, "n2", &[&new]);
    assert!(attention(&fixture).contains("NewerGeneration: node n2 has later data"));
}

/// A restored cluster with a backup of `data`, in which all nodes have reported. Returns the pod that reads the repository.
fn reading(fixture: &mut Fixture) -> String {
    add_backup(fixture);
    let own = directory(fixture);
    restore(fixture);
    report(fixture, "n1", &[&own]);
    report(fixture, "n2", &[]);
    assert!(obstacle(fixture, "data").contains("looks for a snapshot"));
    assert_eq!(attention(fixture), "");
    let reader = fixture
        .pod_names()
        .into_iter()
        .find(|name| name.starts_with("bosun-snapshots-"))
        .unwrap();
    assert!(pod::claims_named_by(&fixture.get::<Pod>(&reader)).is_empty());
    reader
}

#[test]
fn a_claim_waits_if_its_repository_has_a_later_generation() {
    for (ahead, is_late) in [
        (None, false),
        (Some(0), false),
        (Some(1), false),
        (Some(1), true),
        (Some(0), true),
    ] {
        let mut fixture = database();
        let own = generations::among_claims(&fixture.get("data"), Some(&volume_of(&fixture, "data")));
        let reader = reading(&mut fixture);
        fixture.run(&reader);
        if is_late {
            fixture.advance(121);
            assert_eq!(obstacle(&fixture, "data"), "");
            assert!(attention(&fixture).contains("RepositoryUnreachable"));
            assert!(
                volumes::ClaimFacts::all(&fixture.snapshot(), None, &[].into())[0]
                    .clone_obstacle
                    .is_some()
            );
        }
        let answer = json!(ahead.map(|ahead| json!({"id": "ab12", "generation": own + ahead})));
        fixture.succeed_with(&reader, &answer.to_string());
        fixture.advance(2);
        assert_eq!(fixture.snapshot().count(Kind::Job), 0);
        for said in [obstacle(&fixture, "data"), attention(&fixture)] {
            assert_eq!(said.contains("--snapshot ab12"), ahead == Some(1), "{said}");
            assert_eq!(said.is_empty(), ahead != Some(1), "{said}");
        }
    }
}

#[test]
fn a_directory_of_a_later_claim_with_the_same_name_stops_the_claim() {
    for is_later in [false, true] {
        let mut fixture = database();
        let own = directory(&fixture);
        let created = fixture
            .get::<PersistentVolumeClaim>("data")
            .metadata()
            .creation_timestamp
            .unwrap();
        let other = VolumeDirectory {
            name: "pvc-other".into(),
            claim_uid: "other".into(),
            label_seconds: created.seconds.unsigned_abs() + u64::from(is_later),
            ..own.clone()
        };
        restore(&mut fixture);
        report(&mut fixture, "n1", &[&own, &other]);
        report(&mut fixture, "n2", &[]);
        assert!(attention(&fixture).contains("UnclaimedDirectory"));
        assert_eq!(obstacle(&fixture, "data").contains("has later data"), is_later);
        // The directory may be that of another team, which has had a namespace of this name.
        for is_offered in [false, true] {
            if is_offered {
                let mut volume = volume_of(&fixture, "data");
                let newer = generations::newer(&volume).unwrap_or_else(|| Generation::of("n1", &other));
                generations::set_newer(
                    &mut volume,
                    &Generation {
                        is_of_other_claim: false,
                        ..newer
                    },
                );
                fixture.must(
                    admission::update(&fixture.snapshot(), volume.into(), fixture.now())
                        .unwrap()
                        .writes,
                );
            }
            annotate(&mut fixture, "data", ADOPT, &other.name);
            fixture.stop_all();
            fixture.advance(5);
            assert_eq!(
                volume_of(&fixture, "data").metadata().name == other.name,
                is_offered
            );
        }
        assert!(!attention(&fixture).contains("UnclaimedDirectory"));
        assert_eq!(
            volumes::directory_owner(&volume_of(&fixture, "data")) == "other",
            is_later
        );
    }
}

#[test]
fn status_lists_claims_without_a_backup_and_an_overdue_backup() {
    let mut fixture = database();
    add_backup(&mut fixture);
    assert_eq!(
        VolumeBackups::of(&fixture.snapshot(), None).without_backup,
        ["default/data"]
    );
    let backup = Key::new(Kind::CronJob, "default", "backup");
    let hourly = json!({"spec": {"schedule": "0 * * * *"}});
    fixture.try_patch(&backup, &hourly, admission::update).unwrap();
    // A cordon must not keep the last backup of a machine from running.
    let node = Key::new(Kind::Node, "", "n1");
    fixture
        .try_patch(
            &node,
            &json!({"spec": {"unschedulable": true}}),
            admission::update,
        )
        .unwrap();
    fixture.delete(&Key::new(Kind::StatefulSet, "default", "db"), Some("Background"));
    fixture.settle();
    fixture.stop_all();
    fixture.advance(3_600);
    let run = fixture
        .pod_names()
        .into_iter()
        .find(|name| name.starts_with("backup-"))
        .unwrap();
    assert_eq!(node_of(&fixture, &run), "n1");
    let later = ProblemReport::of(
        &fixture.snapshot(),
        None,
        |_| true,
        fixture.now().plus_seconds(3 * 3_600),
    );
    assert!(
        later
            .items
            .iter()
            .all(|item| !item.problem.message.contains("is missing"))
    );
    let tags = backups::variable(
        &pod::spec(&fixture.get::<Pod>(&run)).containers[0],
        backups::TAGS_VARIABLE,
    )
    .unwrap()
    .to_owned();
    assert!(tags.contains(",generation="), "{tags}");
    fixture.finish(&run, 0);
    fixture.settle();
    let summary = VolumeBackups::of(&fixture.snapshot(), None);
    assert_eq!(
        (summary.claims, summary.backed_up, summary.without_backup.len()),
        (1, 1, 0)
    );

    let window = json!({"until": fixture.now().plus_seconds(5 * 3_600), "reason": "a"}).to_string();
    let pause = json!({"metadata": {"annotations": {"bosun.dev/maintenance": window}}});
    fixture
        .try_patch(
            &Key::new(Kind::Namespace, "", "default"),
            &pause,
            admission::update,
        )
        .unwrap();
    fixture.advance(3_600);
    assert_eq!(attention(&fixture), "");
    fixture.advance(3_601);
    assert!(attention(&fixture).contains("is missing; make one with `bosun volume backup data"));
}

#[test]
fn an_old_claim_gets_no_doubt_and_no_generation() {
    let mut fixture = database();
    let old = directory(&fixture);
    take(&mut fixture, MOVE);
    let new = directory(&fixture);
    restore(&mut fixture);
    report(&mut fixture, "n1", &[&old]);
    report(&mut fixture, "n2", &[&new]);
    assert_eq!(generations::of(&fixture.get(&old.name)), old.generation);
}

#[test]
fn a_pod_that_has_started_after_the_restore_proves_nothing() {
    let mut fixture = database();
    let own = VolumeDirectory {
        is_in_use: true,
        ..directory(&fixture)
    };
    reading(&mut fixture);
    fixture.advance(121);
    report(&mut fixture, "n1", &[&own]);
    assert!(attention(&fixture).contains("RepositoryUnreachable"));

    let mut clone = volume_of(&fixture, "data");
    clone
        .metadata_mut()
        .annotations
        .insert("bosun.dev/clone-of".into(), own.name);
    let waits = generations::obstacle(&fixture.snapshot(), &PersistentVolumeClaim::default(), &clone);
    assert!(waits.is_some_and(|why| why.contains("but backups do")));
}

#[test]
fn adopting_later_data_is_no_choice_against_still_later_data() {
    for is_leaving in [false, true] {
        let (mut fixture, old, new) = restored(MOVE, 0);
        if !is_leaving {
            fixture.add_node("n3", &[]);
            restore(&mut fixture);
            declare_off(&mut fixture, "n3");
        }
        report(&mut fixture, "n1", &[&old]);
        report(
            &mut fixture,
            "n2",
            &[&VolumeDirectory {
                is_leaving,
                ..new.clone()
            }],
        );
        annotate(&mut fixture, "data", ADOPT, &new.name);
        fixture.stop_all();
        fixture.advance(5);
        let adopted = volume_of(&fixture, "data");
        assert!(adopted.metadata().name == new.name && !adopted.metadata().uid.is_empty());
        assert!(obstacle(&fixture, "data").contains("may have later data"));
        let latest = VolumeDirectory {
            name: "pvc-latest".into(),
            generation: new.generation + 1,
            ..new
        };
        report(&mut fixture, "n1", &[&latest]);
        assert!(obstacle(&fixture, "data").contains("node n1 has later data"));
    }
}

#[test]
fn a_rehearsal_reads_no_repository_and_asks_nothing() {
    let mut fixture = database();
    add_backup(&mut fixture);
    restore(&mut fixture);
    let rehearsal = bosun_core::rehearsal::begin(&fixture.snapshot(), &["default".into()]).unwrap();
    for (snapshot, expected) in [(fixture.snapshot(), true), (rehearsal, false)] {
        assert_eq!(
            volumes::doubts::apply_to(&snapshot, &fixture.get("data")),
            expected
        );
    }
}

#[test]
fn no_unclaimed_directory_holds_a_move_back() {
    let mut fixture = database();
    let own = directory(&fixture);
    for claim in ["data", "data.incoming"] {
        let found = VolumeDirectory {
            name: format!("pvc-{claim}"),
            claim_uid: claim.into(),
            claim: claim.into(),
            ..own.clone()
        };
        report(&mut fixture, "n2", &[&found]);
    }
    let placement = DataPlacement::of(&fixture.snapshot(), &key("data"), Some("n2"), fixture.now());
    assert_eq!(placement, DataPlacement::Node("n2".into()));
    take(&mut fixture, MOVE);
    assert_ne!(volume_of(&fixture, "data").metadata().name, own.name);
}
