//! When a claim without a volume may start empty, although a node has or may have a directory of its name.

use bosun_core::problems::ProblemReport;
use bosun_core::volumes;
use bosun_core::volumes::generations::{self, ADOPT};
use bosun_proto::node::VolumeDirectory;
use bosun_proto::{Key, Kind, Resource};

use super::bin_tests::{attention, delete};
use super::claim_tests::{add_claim, add_pod, cluster, node_of, volume_of, why_it_waits};
use super::doubt_tests::{declare_off, restore};
use super::generation_tests::{annotate, directory, obstacle, report};
use super::swap_tests::database;

#[test]
fn a_new_claim_starts_empty_beside_a_directory_of_its_name_only_by_choice() {
    let mut fixture = cluster();
    let found = directory(&database());
    report(
        &mut fixture,
        "n1",
        &[&VolumeDirectory {
            name: "pvc-lost".into(),
            claim_uid: "lost".into(),
            ..found
        }],
    );
    let elsewhere = VolumeDirectory {
        name: "pvc-elsewhere".into(),
        claim_uid: "elsewhere".into(),
        namespace: "team".into(),
        claim: "other".into(),
        ..VolumeDirectory::default()
    };
    report(&mut fixture, "n2", &[&elsewhere]);
    // The advice works before the agents have sent a measurement.
    let listed = volumes::UnclaimedDirectory::all(&fixture.snapshot(), &[].into());
    let listed: Vec<_> = listed
        .iter()
        .map(|found| (&*found.claim_uid, found.claim.as_deref()))
        .collect();
    assert_eq!(
        listed,
        [("elsewhere", Some("team/other")), ("lost", Some("default/data"))]
    );
    add_claim(&mut fixture, "other", "ReadWriteOnce", "1Gi");
    assert_ne!(add_pod(&mut fixture, "free", "other"), "");
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    assert_eq!(add_pod(&mut fixture, "user", "data"), "");
    for said in [why_it_waits(&fixture, "user"), attention(&fixture)] {
        assert!(
            said.contains("bosun volume adopt data -n default --directory pvc-lost"),
            "{said}"
        );
    }
    let first = volumes::first_volume_name(&fixture.get("data"));
    annotate(&mut fixture, "data", ADOPT, &first);
    assert_ne!(node_of(&fixture, "user"), "");
    let volume = volume_of(&fixture, "data");
    assert!(generations::of(&volume) > 0 && volume.metadata().name != first);
}

#[test]
fn a_new_claim_waits_for_a_node_that_has_been_off_since_the_restore() {
    for way_out in ["the node returns", "keep", "delete the node"] {
        let mut fixture = cluster();
        fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
        restore(&mut fixture);
        report(&mut fixture, "n1", &[]);
        add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
        assert!(!attention(&fixture).contains("has been off"));
        declare_off(&mut fixture, "n2");
        assert_eq!(add_pod(&mut fixture, "user", "data"), "");
        for said in [why_it_waits(&fixture, "user"), attention(&fixture)] {
            assert!(said.contains("`bosun delete node n2`"), "{said}");
        }
        let rehearsal = bosun_core::rehearsal::begin(&fixture.snapshot(), &[]).unwrap();
        let problems = ProblemReport::of(
            &rehearsal,
            None,
            |kind| kind == Kind::PersistentVolumeClaim,
            fixture.now(),
        );
        assert!(
            problems
                .items
                .iter()
                .all(|item| item.problem.reason != "SilentNode")
        );
        let first = volumes::first_volume_name(&fixture.get("data"));
        match way_out {
            "the node returns" => report(&mut fixture, "n2", &[]),
            "keep" => annotate(&mut fixture, "data", ADOPT, &first),
            _ => delete(&mut fixture, &Key::new(Kind::Node, "", "n2")),
        }
        fixture.advance(2);
        assert_eq!(node_of(&fixture, "user"), "n1", "{way_out}");
    }
}

#[test]
fn a_claim_that_has_started_empty_takes_the_data_of_a_node_that_joins_later() {
    for (is_claim_in_backup, is_chosen) in [(true, false), (false, false), (true, true)] {
        let mut fixture = cluster();
        let mut backup = fixture.backup();
        add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
        if is_claim_in_backup {
            backup = fixture.backup();
        }
        add_pod(&mut fixture, "user", "data");
        let lost = VolumeDirectory {
            label_seconds: fixture.now().seconds.unsigned_abs(),
            ..directory(&fixture)
        };
        fixture.advance(10);
        fixture.restore(&backup);
        report(&mut fixture, "n1", &[]);
        report(&mut fixture, "n2", &[]);
        if !is_claim_in_backup {
            add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
        }
        if is_chosen {
            annotate(&mut fixture, "data", ADOPT, &lost.name);
        }
        assert_ne!(add_pod(&mut fixture, "user", "data"), "");
        assert_ne!(volume_of(&fixture, "data").metadata().name, lost.name);
        fixture.advance(2);
        fixture.add_node("n3", &[]);
        report(&mut fixture, "n3", &[&lost]);
        let said = attention(&fixture);
        assert!(
            said.contains("UnclaimedDirectory") && said.contains("NewerGeneration: node n3") != is_chosen,
            "{said}"
        );
    }
}

#[test]
fn a_claim_without_a_volume_waits_for_later_data_whichever_node_reports_first() {
    for order in [[0, 1], [1, 0]] {
        let mut fixture = cluster();
        add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
        let backup = fixture.backup();
        add_pod(&mut fixture, "user", "data");
        let own = directory(&fixture);
        let other = VolumeDirectory {
            name: "pvc-other".into(),
            claim_uid: "other".into(),
            label_seconds: fixture.now().seconds.unsigned_abs() + 1,
            ..own.clone()
        };
        fixture.restore(&backup);
        for index in order {
            report(&mut fixture, ["n1", "n2"][index], &[[&own, &other][index]]);
        }
        assert!(
            obstacle(&fixture, "data").contains("node n2 has later data"),
            "{order:?}"
        );
    }
}
