//! The data of a deleted claim stays for a week, and only its own team gets it back.

use bosun_core::access::rbac::{self, AccessRequest, Subject, Verdict};
use bosun_core::admission::{self, DeleteRequest, volume_report};
use bosun_core::kinds::{persistent_volume, pod};
use bosun_core::problems::ProblemReport;
use bosun_core::state::Write;
use bosun_core::volumes::bin::{BinEntry, UNDELETE};
use bosun_core::volumes::generations::ADOPT;
use bosun_core::volumes::{self, backups};
use bosun_proto::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod, Secret};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::node::VolumeReport;
use bosun_proto::{Key, Kind, Resource};
use serde_json::json;

use super::backup_tests::backup_cron_job;
use super::claim_tests::{add_claim, add_pod, cluster, node_of, volume_of};
use super::generation_tests::{annotate, directory, report};
use super::swap_tests::{INCOMING, MOVE, RESTORE, data_node, database, key, take, uid};
use crate::Fixture;

pub(super) const WEEK: i64 = 7 * 24 * 3_600;

pub(super) fn volume_name(fixture: &Fixture, claim: &str) -> String {
    volume_of(fixture, claim).metadata().name.clone()
}

pub(super) fn bin(fixture: &Fixture) -> Vec<BinEntry> {
    BinEntry::all(&fixture.snapshot(), None, &[].into())
}

fn removals(fixture: &Fixture) -> Vec<String> {
    let orders = ["n1", "n2"].map(|node| volumes::removals(&fixture.snapshot(), node));
    orders.concat().into_iter().map(|order| order.name).collect()
}

/// The reasons and messages of what needs attention.
pub(super) fn attention(fixture: &Fixture) -> String {
    let report = ProblemReport::of(
        &fixture.snapshot(),
        None,
        |kind| kind != Kind::Node,
        fixture.now(),
    );
    let items = report.items.iter().filter(|item| item.needs_attention);
    items
        .map(|item| format!("{}: {}", item.problem.reason, item.problem.message))
        .collect::<Vec<_>>()
        .join("\n")
}

/// Adds the namespace of the settings, a Secret, and a nightly backup of `data` that uses it.
pub(super) fn add_backup(fixture: &mut Fixture) {
    fixture.apply("{apiVersion: v1, kind: Namespace, metadata: {name: kube-system}}");
    fixture.apply("{apiVersion: v1, kind: Secret, metadata: {name: backups, labels: {a: b}}, stringData: {RESTIC_PASSWORD: word}}");
    let manifest = backup_cron_job(&[backups::SUPPLIED_COMMAND.into()]).replace("* * * * *", "0 0 1 7 *");
    fixture.apply(&manifest.replace("image: x,", "image: x, envFrom: [{secretRef: {name: backups}}],"));
    fixture.settle();
}

/// Creates a claim on n1, and returns its volume.
fn used_claim(fixture: &mut Fixture, name: &str, size: &str) -> String {
    add_claim(fixture, name, "ReadWriteOnce", size);
    let user = format!("user-{:.8}", uid(fixture, name));
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: {user}}}, spec: {{nodeName: n1, restartPolicy: Never, containers: [{{name: a, image: x}}], \
         volumes: [{{name: v, persistentVolumeClaim: {{claimName: {name}}}}}]}}}}"
    ));
    fixture.settle();
    fixture.finish(&user, 0);
    fixture.settle();
    volume_name(fixture, name)
}

pub(super) fn delete(fixture: &mut Fixture, key: &Key) {
    fixture.delete(key, Some("Background"));
    fixture.settle();
}

/// As `bosun volume undelete` does if no claim has the name.
fn undelete(fixture: &mut Fixture, entry: &BinEntry) {
    let mut claim = entry.claim.clone();
    let annotations = &mut claim.metadata_mut().annotations;
    annotations.extend([
        (ADOPT.into(), entry.volume.clone()),
        (UNDELETE.into(), "true".into()),
    ]);
    fixture.create(claim);
    // The scheduler may be faster than the controller.
    fixture.observe();
    fixture.schedule();
    fixture.advance(3);
}

#[test]
fn the_bin_keeps_a_volume_for_a_week_however_its_claim_went() {
    for is_forced in [false, true] {
        let mut fixture = cluster();
        let volume = used_claim(&mut fixture, "data", "1Gi");
        let request = DeleteRequest {
            key: key("data"),
            options: DeleteOptions::default(),
        };
        let warnings = admission::delete(&fixture.snapshot(), &request, fixture.now())
            .unwrap()
            .warnings;
        assert!(
            warnings[0].contains("bosun volume undelete data -n default"),
            "{warnings:?}"
        );
        fixture.delete(&key("data"), None);
        if is_forced {
            fixture
                .try_patch(
                    &key("data"),
                    &json!({"metadata": {"finalizers": null}}),
                    admission::update,
                )
                .unwrap();
        }
        fixture.advance(WEEK - 2);
        assert_eq!(removals(&fixture), [""; 0]);
        assert_eq!(attention(&fixture), "");
        let entry = bin(&fixture).remove(0);
        undelete(&mut fixture, &entry);
        assert_eq!(volume_name(&fixture, "data"), volume);
        fixture.advance(WEEK);
        assert!(bin(&fixture).is_empty() && removals(&fixture).is_empty());

        delete(&mut fixture, &key("data"));
        fixture.advance(WEEK - 1);
        assert_eq!(removals(&fixture), [""; 0]);
        fixture.advance(1);
        assert_eq!(removals(&fixture), [volume]);
    }
}

#[test]
fn a_claim_comes_back_with_its_labels_and_no_pod_starts_it_empty() {
    let mut fixture = cluster();
    let volume = used_claim(&mut fixture, "data", "1Gi");
    let metadata =
        json!({"labels": {"chart": "db"}, "annotations": {"release": "a", "bosun.dev/filled": "true"}});
    fixture
        .try_patch(&key("data"), &json!({"metadata": metadata}), admission::update)
        .unwrap();
    delete(&mut fixture, &key("data"));
    assert_eq!(add_pod(&mut fixture, "waiting", "data"), "");
    let entry = bin(&fixture).remove(0);
    undelete(&mut fixture, &entry);
    assert_eq!(
        (volume_name(&fixture, "data"), node_of(&fixture, "waiting")),
        (volume, "n1".into())
    );
    let back = fixture.get::<PersistentVolumeClaim>("data").metadata.unwrap();
    assert_eq!(
        [
            &back.labels["chart"],
            &back.annotations["release"],
            &back.annotations["bosun.dev/filled"]
        ],
        ["db", "a", "true"]
    );
    assert_eq!(fixture.snapshot().count(Kind::PersistentVolume), 1);
}

#[test]
fn the_empty_claim_that_has_followed_a_deletion_is_kept_too() {
    let mut fixture = cluster();
    let first = used_claim(&mut fixture, "data", "1Gi");
    delete(&mut fixture, &key("data"));
    let second = used_claim(&mut fixture, "data", "1Gi");
    annotate(&mut fixture, "data", ADOPT, &first);
    fixture.advance(3);
    assert_eq!(volume_name(&fixture, "data"), first);
    assert!(volumes::maintenance::is_old(
        &fixture.get::<PersistentVolume>(&second)
    ));
}

/// A namespace whose member may delete claims.
const TEAM: &str = "{apiVersion: v1, kind: Namespace, metadata: {name: team}}\n---\n\
        {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: r, namespace: team}, \
         rules: [{apiGroups: [''], resources: [persistentvolumeclaims], verbs: [delete]}]}\n---\n\
        {apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: r, namespace: team}, \
         roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: r}, subjects: [{kind: User, name: member}]}";

fn claim(namespace: &str, name: &str, annotations: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: {name}, namespace: {namespace}, annotations: {{{annotations}}}}}, \
             spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}}}"
    )
}

#[test]
fn no_other_claim_and_no_later_namespace_gets_the_data() {
    let mut fixture = cluster();
    fixture.apply(TEAM);
    fixture.apply(&claim("team", "data", ""));
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: user, namespace: team}, spec: {containers: [{name: a, image: x}], \
         volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}",
    );
    fixture.settle();
    let volume = fixture
        .snapshot()
        .list(Kind::PersistentVolume, None)
        .next()
        .unwrap()
        .metadata()
        .name
        .clone();
    let may = |fixture: &Fixture, name: &str, verb: &str| {
        let subject = Subject {
            name: name.into(),
            groups: Vec::new(),
        };
        rbac::decide(
            &fixture.snapshot(),
            &subject,
            &AccessRequest::on_kind(verb, Kind::PersistentVolume, "", &volume),
        ) != Verdict::Denied
    };
    assert!(!may(&fixture, "member", "delete"));
    let user = fixture
        .snapshot()
        .get(&Key::new(Kind::Pod, "team", "user"))
        .unwrap()
        .clone();
    fixture.must(vec![Write::delete(&user)]);
    delete(
        &mut fixture,
        &Key::new(Kind::PersistentVolumeClaim, "team", "data"),
    );
    assert!(
        may(&fixture, "member", "delete")
            && !may(&fixture, "member", "update")
            && !may(&fixture, "other", "delete")
    );

    let set_policy = |fixture: &mut Fixture, policy: &str| {
        let patch = json!({"spec": {"persistentVolumeReclaimPolicy": policy}});
        fixture
            .try_patch(
                &Key::new(Kind::PersistentVolume, "", &volume),
                &patch,
                admission::update,
            )
            .unwrap();
    };
    set_policy(&mut fixture, "Retain");
    assert!(!may(&fixture, "member", "delete"));
    set_policy(&mut fixture, "Delete");

    let adopt = format!("{ADOPT}: {volume}");
    for (namespace, name) in [("default", "data"), ("team", "other")] {
        fixture.apply(&claim(namespace, name, &adopt));
        fixture.advance(5);
        assert!(!bin(&fixture)[0].is_of_former_namespace, "{namespace}/{name}");
    }
    delete(&mut fixture, &Key::new(Kind::Namespace, "", "team"));
    fixture.apply(TEAM);
    fixture.apply(&claim("team", "data", &adopt));
    fixture.advance(5);
    assert!(bin(&fixture)[0].is_of_former_namespace && !may(&fixture, "member", "delete"));
}

#[test]
fn a_full_disk_erases_one_volume_at_a_time_and_a_request_erases_none() {
    let mut fixture = cluster();
    let mut deleted = Vec::new();
    for name in ["z", "a", "m", "b"] {
        deleted.push(used_claim(&mut fixture, name, "9Gi"));
        delete(&mut fixture, &key(name));
    }
    used_claim(&mut fixture, "large", "10Gi");
    assert_eq!(removals(&fixture), [""; 0]);
    assert!(volume_report::make_space(&fixture.snapshot(), "n2", fixture.now()).is_empty());
    for name in deleted {
        for notes in [1, 0] {
            let plan = volume_report::make_space(&fixture.snapshot(), "n1", fixture.now());
            assert_eq!(plan.notes.len(), notes);
            fixture.must(plan.writes);
            fixture.settle();
            assert_eq!(removals(&fixture), [name.as_str()]);
        }
        let order = volumes::removals(&fixture.snapshot(), "n1").remove(0);
        assert!(order.is_from_bin);
        let done = VolumeReport {
            name,
            uid: order.uid,
            ..VolumeReport::default()
        };
        fixture.must(volume_report::report(&fixture.snapshot(), "n1", &done).writes);
    }
    assert!(volume_report::make_space(&fixture.snapshot(), "n1", fixture.now()).is_empty());
}

#[test]
fn the_copy_of_an_undone_move_skips_the_bin() {
    let mut fixture = database();
    take(&mut fixture, &MOVE[..2]);
    let copy = volume_name(&fixture, INCOMING);
    fixture.delete(&key(INCOMING), Some("Foreground"));
    fixture.settle();
    fixture.stop_all();
    fixture.advance(2);
    assert_eq!(removals(&fixture), [copy]);
}

#[test]
fn the_secret_of_a_backup_comes_back_for_as_long_as_the_volume_exists() {
    let mut fixture = cluster();
    let volume = used_claim(&mut fixture, "data", "1Gi");
    add_backup(&mut fixture);
    let secret = Key::new(Kind::Secret, "default", "backups");
    fixture
        .try_patch(
            &secret,
            &json!({"stringData": {"RESTIC_PASSWORD": "later"}}),
            admission::update,
        )
        .unwrap();
    fixture.settle();
    let check = |fixture: &Fixture| {
        let back = fixture.get::<Secret>("backups");
        assert_eq!(
            (&back.data["RESTIC_PASSWORD"][..], &*back.metadata().labels["a"]),
            (&b"later"[..], "b")
        );
    };
    delete(&mut fixture, &secret);
    assert!(attention(&fixture).contains("Secret backups does not exist"));
    annotate(&mut fixture, "data", UNDELETE, "true");
    check(&fixture);

    delete(&mut fixture, &secret);
    delete(&mut fixture, &key("data"));
    assert!(attention(&fixture).contains("claim data does not exist"));
    delete(&mut fixture, &Key::new(Kind::CronJob, "default", "backup"));
    let entry = bin(&fixture).remove(0);
    undelete(&mut fixture, &entry);
    check(&fixture);

    let stored = fixture.get::<PersistentVolume>(&volume);
    fixture.must(vec![Write::delete(&stored.into())]);
    fixture.settle();
    assert_eq!(fixture.snapshot().count(Kind::Secret), 1);
}

#[test]
fn a_volume_without_a_uid_gets_one_and_then_the_copy_of_the_secret() {
    let mut fixture = database();
    let stored = volume_of(&fixture, "data");
    let mut of_last_release = stored.clone();
    of_last_release.metadata_mut().uid.clear();
    fixture.must(vec![
        Write::delete(&stored.clone().into()),
        Write::Create(of_last_release.into()),
    ]);
    add_backup(&mut fixture);
    assert_eq!(fixture.snapshot().count(Kind::Secret), 1);
    crate::migration_tests::migrate_from(&mut fixture, 1);
    fixture.settle();
    let migrated = volume_of(&fixture, "data");
    assert_eq!((&migrated.spec, &migrated.status), (&stored.spec, &stored.status));
    assert!(removals(&fixture).is_empty() && pod::is_healthy(&fixture.get::<Pod>("db-0")));
    delete(&mut fixture, &Key::new(Kind::Secret, "default", "backups"));
    annotate(&mut fixture, "data", UNDELETE, "true");
    assert_eq!(
        &fixture.get::<Secret>("backups").data["RESTIC_PASSWORD"][..],
        b"word"
    );
}

#[test]
fn the_data_from_before_a_restore_is_swapped_back_and_forth() {
    let mut fixture = database();
    let before = volume_name(&fixture, "data");
    take(&mut fixture, RESTORE);
    let restored = volume_name(&fixture, "data");
    used_claim(&mut fixture, "other", "1Gi");
    let of_other = volume_name(&fixture, "other");
    for (volume, node) in [(&before, "n1"), (&restored, "n2"), (&of_other, "n2")] {
        annotate(&mut fixture, "data", ADOPT, volume);
        fixture.stop_all();
        fixture.advance(5);
        assert_eq!(data_node(&fixture), node);
        assert_eq!(fixture.snapshot().count(Kind::PersistentVolumeClaim), 3);
        assert!(bin(&fixture).is_empty() && removals(&fixture).is_empty());
    }
}

#[test]
fn a_restored_bin_erases_nothing_that_the_lost_cluster_has_brought_back() {
    let mut fixture = cluster();
    let volume = used_claim(&mut fixture, "data", "1Gi");
    let mut label = directory(&fixture);
    delete(&mut fixture, &key("data"));
    let backup = fixture.backup();
    let entry = bin(&fixture).remove(0);
    undelete(&mut fixture, &entry);
    label.generation = directory(&fixture).generation;
    fixture.let_time_pass(WEEK);
    fixture.restore(&backup);
    fixture.advance(2);
    assert_eq!(removals(&fixture), [""; 0]);
    report(&mut fixture, "n1", &[&label]);
    report(&mut fixture, "n2", &[]);
    fixture.advance(WEEK);
    assert_eq!(
        persistent_volume::spec(&fixture.get(&volume)).persistent_volume_reclaim_policy,
        "Retain"
    );
    assert!(attention(&fixture).contains("UnclaimedDirectory"));
}

#[test]
fn a_retained_volume_stays_in_the_bin_and_a_present_secret_stays_as_it_is() {
    let mut fixture = cluster();
    let volume = used_claim(&mut fixture, "data", "1Gi");
    add_backup(&mut fixture);
    delete(&mut fixture, &key("data"));
    let retain = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}});
    fixture
        .try_patch(
            &Key::new(Kind::PersistentVolume, "", &volume),
            &retain,
            admission::update,
        )
        .unwrap();
    fixture.advance(2 * WEEK);
    assert!(volume_report::make_space(&fixture.snapshot(), "n1", fixture.now()).is_empty());
    let changed = json!({"stringData": {"RESTIC_PASSWORD": "other"}});
    fixture
        .try_patch(
            &Key::new(Kind::Secret, "default", "backups"),
            &changed,
            admission::update,
        )
        .unwrap();
    let entry = bin(&fixture).remove(0);
    assert_eq!(entry.kept_until, None);
    undelete(&mut fixture, &entry);
    assert_eq!(volume_name(&fixture, "data"), volume);
    assert!(
        !fixture
            .get::<PersistentVolumeClaim>("data")
            .metadata()
            .annotations
            .contains_key(UNDELETE)
    );
    assert_eq!(fixture.get::<Secret>("backups").data["RESTIC_PASSWORD"], "other");
}

#[test]
fn no_claim_takes_the_old_volume_of_another_namespace() {
    let mut fixture = database();
    let old = volume_name(&fixture, "data");
    take(&mut fixture, RESTORE);
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Namespace, metadata: {{name: team}}}}\n---\n{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: data, \
         namespace: team, annotations: {{{ADOPT}: {old}}}}}, spec: {{accessModes: [ReadWriteOncePod], resources: {{requests: {{storage: 1Gi}}}}}}}}"
    ));
    fixture.advance(5);
    assert!(volumes::maintenance::is_old(
        &fixture.get::<PersistentVolume>(&old)
    ));
}

#[test]
fn nothing_erases_a_volume_that_a_claim_or_a_pod_still_uses() {
    let mut fixture = database();
    let volume = volume_of(&fixture, "data").key();
    let refusal = |fixture: &Fixture| {
        let request = DeleteRequest {
            key: volume.clone(),
            options: DeleteOptions::default(),
        };
        admission::delete(&fixture.snapshot(), &request, fixture.now())
            .err()
            .map(|why| why.to_string())
            .unwrap_or_default()
    };
    assert!(refusal(&fixture).contains("delete the claim first"));
    delete(&mut fixture, &key("data"));
    fixture
        .try_patch(
            &key("data"),
            &json!({"metadata": {"finalizers": null}}),
            admission::update,
        )
        .unwrap();
    fixture.advance(2);
    add_claim(&mut fixture, "data", "ReadWriteOncePod", "1Gi");
    let warnings = admission::warnings(
        &fixture.snapshot(),
        &fixture.get::<PersistentVolumeClaim>("data").into(),
    );
    assert!(
        warnings
            .concat()
            .contains("the bin has a deleted claim of this name"),
        "{warnings:?}"
    );
    fixture.advance(WEEK);
    for said in [refusal(&fixture), attention(&fixture)] {
        assert!(said.contains("pod default/db-0 still uses the data"), "{said}");
    }
    assert!(volume_report::make_space(&fixture.snapshot(), "n1", fixture.now()).is_empty());
    assert_eq!(removals(&fixture), [""; 0]);
    delete(&mut fixture, &Key::new(Kind::StatefulSet, "default", "db"));
    fixture.stop_all();
    fixture.advance(61);
    assert_eq!(removals(&fixture), [&*volume.name]);
}

#[test]
fn a_full_quota_refuses_the_return_before_any_pod_stops() {
    let mut fixture = cluster();
    let first = used_claim(&mut fixture, "data", "1Gi");
    delete(&mut fixture, &key("data"));
    fixture.advance(1);
    add_claim(&mut fixture, "data", "ReadWriteOnce", "1Gi");
    add_pod(&mut fixture, "running", "data");
    fixture.run("running");
    fixture.apply("{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {persistentvolumeclaims: 1}}}");
    annotate(&mut fixture, "data", ADOPT, &first);
    assert!(pod::is_healthy(&fixture.get::<Pod>("running")) && bin(&fixture).len() == 1);
    assert!(
        fixture
            .reasons(Kind::PersistentVolumeClaim, "data")
            .contains(&"SwapRefused")
    );
    assert_eq!(attention(&fixture), "");
}
