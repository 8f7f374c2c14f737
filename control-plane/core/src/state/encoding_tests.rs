//! Snapshots, backups and log entries contain the same state that they were made of.

use bosun_proto::log::{Count, Entry};
use bosun_proto::{Kind, Object, Resource};

use super::codec::LoggedCommand;
use super::machine_tests::{command, key, machine_with, must, node, pod, stored};
use super::*;

#[test]
fn a_restored_state_equals_the_one_it_was_made_of_and_encodes_to_the_same_bytes() {
    let mut bound = pod("a", "500m");
    bound.spec.get_or_insert_default().node_name = "n1".into();
    let machine = machine_with(vec![node("n1", "2"), bound.into(), pod("b", "1").into()]);
    let bytes_of = |state: &Snapshot| {
        let mut bytes = Vec::new();
        encode_snapshot(state, &mut bytes).expect("a vector takes all");
        bytes
    };
    let bytes = bytes_of(&machine.snapshot());
    let restored = Snapshot::decode(&mut bytes.as_slice()).expect("it was just encoded");
    assert_eq!(bytes_of(&restored), bytes);
    assert_eq!(restored.version(), machine.snapshot().version());
    assert_eq!(restored.usage("n1").get("cpu"), 500);
    assert_eq!(
        restored
            .unassigned_pods()
            .map(|pod| pod.key())
            .collect::<Vec<_>>(),
        [key("b")]
    );
    assert!(restored.history().since(restored.version() - 1).is_err());
    for cut in 0..bytes.len() {
        assert!(
            Snapshot::decode(&mut &bytes[..cut]).is_err(),
            "cut at {cut} of {}",
            bytes.len()
        );
    }
}

/// Otherwise clients of the lost cluster would keep what they know, and a uid that follows from a version could be that of a pod
/// that ran after the backup.
#[test]
fn a_state_from_a_backup_has_higher_versions_than_the_lost_cluster_can_have_given() {
    let machine = machine_with(vec![pod("a", "1").into(), pod("b", "1").into()]);
    let lost = machine.snapshot();
    let mut bytes = Vec::new();
    encode_snapshot(&lost, &mut bytes).expect("a vector takes all");
    let restored = Snapshot::decode_backup(&mut bytes.as_slice()).expect("it was just encoded");
    let seen_later = lost.version() + 1_000_000;
    assert!(restored.history().since(seen_later).is_err());
    assert!(restored.version_of(&key("a")) > seen_later);
    assert!(restored.version_of(&key("a")) < restored.version_of(&key("b")));
    assert_eq!(restored.version_of(&key("b")), restored.version());
    let restores = [lost.version(), restored.version()].map(Snapshot::restores_at);
    assert_eq!(restores, [0, 1]);
    let mut machine = Machine::new(restored);
    let versions = must(&mut machine, vec![Write::Create(pod("c", "1").into())]);
    assert_eq!(versions, [machine.snapshot().version()]);
}

#[test]
fn what_a_node_gives_is_the_same_for_a_replayed_log_and_a_restored_snapshot_however_much_is_asked() {
    let huge = |name: &str| {
        let mut pod = pod(name, "8Ei");
        pod.spec.get_or_insert_default().node_name = "n1".into();
        Object::from(pod)
    };
    let mut machine = machine_with(vec![node("n1", "2"), huge("a"), huge("b")]);
    let stored = stored(&machine, &key("a"));
    must(&mut machine, vec![Write::delete(&stored)]);
    let mut bytes = Vec::new();
    encode_snapshot(&machine.snapshot(), &mut bytes).expect("a vector takes all");
    let restored = Snapshot::decode(&mut bytes.as_slice()).expect("it was just encoded");
    assert_eq!(machine.snapshot().usage("n1"), restored.usage("n1"));
}

#[test]
fn a_command_comes_back_from_the_log_as_it_went_in() {
    let write = command(vec![
        Write::Create(pod("a", "1").into()),
        Write::Replace {
            object: pod("b", "1").into(),
            expected_version: 4,
        },
        Write::Delete {
            key: key("c"),
            uid: "u".into(),
            expected_version: 5,
        },
        Write::Bind {
            pod: key("d"),
            expected_version: 6,
            node: "n1".into(),
            on_node_loss: None,
        },
        Write::Count(Count {
            namespace: "default".into(),
            job: "j".into(),
            ..Count::default()
        }),
        Write::Expect {
            key: key("e"),
            version: 0,
        },
    ]);
    let state = Snapshot::default();
    let wire = write.clone().into_wire(ENTRY_FORMAT, &state);
    let read = LoggedCommand::from_wire(wire, ENTRY_FORMAT).expect("it was just written");
    assert_eq!(read.complete(&state), write);
}

/// Otherwise the leader would refuse its objects for ever.
#[test]
fn the_newest_format_has_every_kind() {
    for kind in Kind::STORED {
        assert!(kind.info().entry_format <= ENTRY_FORMAT, "{kind}");
    }
}

#[test]
fn an_entry_of_a_newer_version_is_no_outcome() {
    let mut machine = machine_with(vec![]);
    let unreadable = bosun_proto::log::Command {
        request_id: vec![1; 16].into(),
        ..Default::default()
    };
    let entry = |commands, format| Entry { commands, format };
    let unknown = machine.apply(entry(vec![unreadable], ENTRY_FORMAT));
    assert!(matches!(unknown, Err(UnreadableEntry::Command(_))), "{unknown:?}");
    let newer = machine.apply(entry(Vec::new(), ENTRY_FORMAT + 1));
    assert_eq!(newer, Err(UnreadableEntry::Format(ENTRY_FORMAT + 1)));
    assert_eq!(machine.apply(entry(Vec::new(), 0)), Ok(Vec::new()));
    assert_eq!(machine.snapshot().version(), 1);
}
