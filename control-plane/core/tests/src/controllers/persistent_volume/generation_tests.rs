//! A cluster goes back to a backup from any step of a move or a restore, and the disks outrank its state.

use bosun_core::admission::{self, node_pressure, volume_report};
use bosun_core::kinds::persistent_volume_claim;
use bosun_core::node_health::NodeHealth;
use bosun_core::volumes::generations::{self, ADOPT};
use bosun_core::volumes::maintenance::{self, DEADLINE_SECONDS, RENEW};
use bosun_core::volumes::{self, UnclaimedDirectory, lines};
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::node::{NodeUsage, VolumeDirectory};
use bosun_proto::{Kind, Resource};
use serde_json::json;

use super::claim_tests::{add_claim, add_pod, cluster, node_of, volume_of};
use super::swap_tests::{INCOMING, MOVE, RESTORE, data_node, database, key, take, uid};
use crate::Fixture;

/// The directory of the claim `data`, as its agent would report it after a pod has used it.
pub(super) fn directory(fixture: &Fixture) -> VolumeDirectory {
    let volume = volume_of(fixture, "data");
    let name = volume.metadata().name.clone();
    let first = name.trim_start_matches("pvc-").to_owned();
    VolumeDirectory {
        path: format!("/{name}"),
        name,
        claim_uid: uid(fixture, "data"),
        namespace: "default".into(),
        claim: "data".into(),
        former_claim_uids: Vec::from_iter((first != uid(fixture, "data")).then_some(first)),
        generation: generations::of(&volume),
        has_label: true,
        ..VolumeDirectory::default()
    }
}

pub(super) fn report(fixture: &mut Fixture, node: &str, directories: &[&VolumeDirectory]) {
    for directory in directories {
        for decide in [volume_report::directory, volume_report::doubts] {
            let plan = decide(&fixture.snapshot(), node, directory, fixture.now());
            fixture.must(plan.writes);
        }
    }
    fixture.must(node_pressure::surplus_stopped(&fixture.snapshot(), node));
    fixture.advance(2);
}

/// Why no container starts with the claim.
pub(super) fn obstacle(fixture: &Fixture, claim: &str) -> String {
    let volume = volume_of(fixture, claim);
    generations::obstacle(&fixture.snapshot(), &fixture.get(claim), &volume).unwrap_or_default()
}

pub(super) fn annotate(fixture: &mut Fixture, claim: &str, name: &str, value: &str) {
    let patch = json!({"metadata": {"annotations": {name: value}}});
    fixture.try_patch(&key(claim), &patch, admission::update).unwrap();
    fixture.advance(2);
}

fn unclaimed(fixture: &Fixture, node: &str, directory: &VolumeDirectory) -> Vec<UnclaimedDirectory> {
    let usage = NodeUsage {
        directories: vec![directory.clone()],
        ..NodeUsage::default()
    };
    let mut all = UnclaimedDirectory::all(&fixture.snapshot(), &[(node.to_owned(), usage.into())].into());
    all.retain(|found| found.generation.node == node);
    all
}

/// A restored cluster whose backup was made after `done` of the steps, with the directories on n1 and n2.
pub(super) fn restored(
    steps: &[fn(&mut Fixture)],
    done: usize,
) -> (Fixture, VolumeDirectory, VolumeDirectory) {
    let mut fixture = database();
    let old = directory(&fixture);
    take(&mut fixture, &steps[..done]);
    let backup = fixture.backup();
    take(&mut fixture, &steps[done..]);
    let new = directory(&fixture);
    assert!(new.generation > old.generation);
    fixture.restore(&backup);
    fixture.advance(2);
    (fixture, old, new)
}

#[test]
fn no_pod_starts_on_older_data_until_a_person_chooses() {
    for steps in [RESTORE, MOVE] {
        for done in 0..steps.len() {
            for node in ["n1", "n2"] {
                let (mut fixture, old, new) = restored(steps, done);
                report(&mut fixture, "n1", &[&old]);
                assert!(
                    obstacle(&fixture, "data").contains("has not reported"),
                    "after step {done}"
                );
                report(&mut fixture, "n2", &[&new]);
                fixture.stop_all();
                fixture.advance(2 * DEADLINE_SECONDS);
                assert_eq!(data_node(&fixture), "n1", "after step {done}");
                assert!(
                    obstacle(&fixture, "data").contains("bosun volume adopt data"),
                    "after step {done}"
                );
                let claim = fixture.get::<PersistentVolumeClaim>("data");
                let mut conditions = persistent_volume_claim::status(&claim).conditions.iter();
                assert!(conditions.any(|condition| condition.r#type == generations::CONDITION));
                let listed = unclaimed(&fixture, "n2", &new);
                assert_eq!(
                    (listed.len(), listed[0].claim.as_deref()),
                    (1, Some("default/data"))
                );
                assert_eq!(unclaimed(&fixture, "n1", &old), []);

                let chosen = if node == "n1" { &old } else { &new };
                annotate(&mut fixture, "data", ADOPT, &chosen.name);
                fixture.stop_all();
                fixture.advance(5);
                assert_eq!(data_node(&fixture), node, "after step {done}");
                assert!(generations::of(&volume_of(&fixture, "data")) > new.generation);
                // A later session reports the same directories, which changes nothing.
                report(&mut fixture, "n1", &[&old]);
                report(&mut fixture, "n2", &[&new]);
                assert_eq!(obstacle(&fixture, "data"), "");
                for node in ["n1", "n2"] {
                    assert_eq!(volumes::removals(&fixture.snapshot(), node), []);
                }
                if node == "n2" {
                    assert_eq!(node_of(&fixture, "db-0"), "n2", "after step {done}");
                    assert!(
                        fixture
                            .snapshot()
                            .find::<PersistentVolume>("", &old.name)
                            .is_some()
                    );
                }
            }
        }
    }
}

/// The lost cluster may have started a pod of the backup with either directory.
#[test]
fn no_pod_outlasts_a_choice() {
    for keeps in [true, false] {
        let (mut fixture, old, new) = restored(MOVE, 0);
        report(&mut fixture, "n1", &[&old]);
        report(&mut fixture, "n2", &[&new]);
        let pod_uid = fixture.get::<Pod>("db-0").metadata().uid.clone();
        let chosen = if keeps { &old } else { &new };
        annotate(&mut fixture, "data", ADOPT, &chosen.name);
        assert!(generations::newer(&volume_of(&fixture, "data")).is_some());
        fixture.stop_all();
        fixture.advance(5);
        assert_eq!(obstacle(&fixture, "data"), "");
        assert!(fixture.snapshot().by_uid(&pod_uid).is_none(), "{keeps}");
    }
}

#[test]
fn a_choice_waits_until_the_dead_node_of_a_pod_is_declared_off() {
    for keeps in [true, false] {
        let (mut fixture, old, new) = restored(MOVE, 0);
        report(&mut fixture, "n1", &[&old]);
        report(&mut fixture, "n2", &[&new]);
        fixture.set_node_health("n1", NodeHealth::Lost);
        let chosen = if keeps { &old } else { &new };
        annotate(&mut fixture, "data", ADOPT, &chosen.name);
        fixture.advance(120);
        let claim = fixture.get::<PersistentVolumeClaim>("data");
        let message = &maintenance::condition(&claim).unwrap().message;
        assert!(message.contains("bosun declare-off n1"), "{message}");

        fixture.declare_off("n1");
        fixture.set_node_health("n1", NodeHealth::Lost);
        fixture.advance(30);
        assert_eq!(obstacle(&fixture, "data"), "");
        assert_eq!(volume_of(&fixture, "data").metadata().name, chosen.name);
    }
}

#[test]
fn a_claim_cannot_adopt_a_directory_that_is_not_its_newer_generation() {
    let (mut fixture, old, new) = restored(MOVE, 0);
    let foreign = VolumeDirectory {
        name: "pvc-foreign".into(),
        claim_uid: "foreign".into(),
        generation: u64::MAX,
        ..new.clone()
    };
    report(&mut fixture, "n1", &[&old]);
    report(&mut fixture, "n2", &[&foreign, &new]);
    annotate(&mut fixture, "data", ADOPT, &foreign.name);
    fixture.stop_all();
    fixture.advance(5);
    assert_eq!(data_node(&fixture), "n1");
    assert!(
        !fixture
            .get::<PersistentVolumeClaim>("data")
            .metadata()
            .annotations
            .contains_key(ADOPT)
    );
}

#[test]
fn no_choice_is_carried_out_before_all_nodes_have_reported() {
    let (mut fixture, _, new) = restored(MOVE, 0);
    report(&mut fixture, "n2", &[&new]);
    annotate(&mut fixture, "data", ADOPT, &new.name);
    fixture.stop_all();
    fixture.advance(5);
    assert_eq!(data_node(&fixture), "n1");
    report(&mut fixture, "n1", &[]);
    assert_eq!(data_node(&fixture), "n2");
}

#[test]
fn a_directory_that_the_lost_cluster_has_kept_outranks_an_earlier_report() {
    let (mut fixture, old, new) = restored(MOVE, 0);
    let kept = VolumeDirectory {
        generation: new.generation + 1,
        ..old
    };
    report(&mut fixture, "n2", &[&new]);
    report(&mut fixture, "n1", &[&kept]);
    assert_eq!(obstacle(&fixture, "data"), "");
}

#[test]
fn a_choice_from_a_backup_is_not_carried_out() {
    let (mut fixture, old, new) = restored(MOVE, 0);
    report(&mut fixture, "n2", &[&new]);
    annotate(&mut fixture, "data", ADOPT, &old.name);
    let backup = fixture.backup();
    fixture.restore(&backup);
    report(&mut fixture, "n1", &[&old]);
    report(&mut fixture, "n2", &[&new]);
    assert!(obstacle(&fixture, "data").contains("bosun volume adopt data"));
}

#[test]
fn after_a_restore_only_a_directory_that_exists_is_the_newer_generation() {
    let (mut fixture, old, deleted) = restored(MOVE, 0);
    report(&mut fixture, "n2", &[&deleted]);
    let backup = fixture.backup();
    for (name, generation) in [
        ("pvc-before", deleted.generation - 1),
        ("pvc-after", deleted.generation + 1),
    ] {
        fixture.restore(&backup);
        report(&mut fixture, "n2", &[]);
        assert_eq!(generations::newer(&volume_of(&fixture, "data")), None);
        assert!(obstacle(&fixture, "data").contains("has not reported"));
        let found = VolumeDirectory {
            name: name.into(),
            generation,
            ..deleted.clone()
        };
        report(&mut fixture, "n1", &[&old, &found]);
        let newer = generations::newer(&volume_of(&fixture, "data"));
        assert_eq!(newer.unwrap().directory, name);
    }
}

#[test]
fn a_restored_command_waits_for_a_person() {
    let mut fixture = database();
    take(&mut fixture, &RESTORE[..4]);
    annotate(&mut fixture, INCOMING, RENEW, "true");
    let backup = fixture.backup();
    fixture.restore(&backup);
    report(&mut fixture, "n1", &[]);
    report(&mut fixture, "n2", &[]);
    fixture.stop_all();
    fixture.advance(2 * DEADLINE_SECONDS);
    assert_eq!(data_node(&fixture), "n1");
    assert!(obstacle(&fixture, INCOMING).contains("--abort"));
}

#[test]
fn undoing_a_restored_move_keeps_a_copy_that_no_pod_has_used() {
    for done in 1..MOVE.len() {
        let (mut fixture, _, new) = restored(MOVE, done);
        let unused = VolumeDirectory {
            claim_uid: uid(&fixture, INCOMING),
            claim: INCOMING.into(),
            former_claim_uids: Vec::new(),
            generation: 0,
            ..new
        };
        report(&mut fixture, "n1", &[]);
        report(&mut fixture, "n2", &[&unused]);
        fixture.delete(&key(INCOMING), Some("Foreground"));
        fixture.advance(2);
        fixture.stop_all();
        fixture.advance(5);
        let snapshot = fixture.snapshot();
        assert!(snapshot.get(&key(INCOMING)).is_none(), "after step {done}");
        assert!(
            snapshot.find::<PersistentVolume>("", &unused.name).is_some(),
            "after step {done}"
        );
        assert_eq!(volumes::removals(&snapshot, "n2"), [], "after step {done}");
    }
}

#[test]
fn a_move_is_undone_when_its_command_stops_renewing() {
    let mut fixture = database();
    take(&mut fixture, &MOVE[..5]);
    fixture.advance(2 * DEADLINE_SECONDS);
    for _ in 0..3 {
        annotate(&mut fixture, INCOMING, RENEW, "true");
        fixture.advance(DEADLINE_SECONDS - 10);
        assert_eq!(node_of(&fixture, "db-0"), "");
    }
    fixture.advance(10);
    fixture.stop_all();
    fixture.advance(2);
    assert_eq!(node_of(&fixture, "db-0"), "n1");
    assert!(fixture.snapshot().get(&key(INCOMING)).is_none());
}

#[test]
fn a_claim_that_got_its_volume_after_the_backup_finds_it_on_any_node() {
    let mut fixture = cluster();
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    let backup = fixture.backup();
    add_pod(&mut fixture, "first", "data");
    let found = directory(&fixture);
    for node in ["n1", "n2"] {
        fixture.restore(&backup);
        assert_eq!(add_pod(&mut fixture, "second", "data"), "");
        report(&mut fixture, node, &[&found]);
        assert_eq!(node_of(&fixture, "second"), node);
        assert_eq!(fixture.snapshot().count(Kind::PersistentVolume), 1);
    }
}

#[test]
fn each_restore_begins_a_line() {
    let mut fixture = Fixture::default();
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
    let first = lines::all(&fixture.snapshot());
    let third = lines::begin(&lines::begin(&fixture.snapshot(), "22222222-2"), "33333333-3");
    assert_eq!(lines::all(&third), [&first[0], "22222222", "33333333"]);
}

#[test]
fn a_restore_retains_the_volume_of_an_incoming_claim_but_not_of_a_claim_with_such_a_name() {
    let mut fixture = database();
    take(&mut fixture, &MOVE[..4]);
    add_claim(&mut fixture, "mail.incoming", "ReadWriteOnce", "1Gi");
    add_pod(&mut fixture, "mail", "mail.incoming");
    fixture.settle();
    fixture.restore(&fixture.backup());
    for (claim, policy) in [(INCOMING, "Retain"), ("mail.incoming", "Delete")] {
        let spec = volume_of(&fixture, claim).spec.unwrap();
        assert_eq!(spec.persistent_volume_reclaim_policy, policy, "{claim}");
    }
}
