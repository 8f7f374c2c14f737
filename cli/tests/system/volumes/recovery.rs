//! Volumes meet a restore of the cluster, and a repository that is shared, damaged or append-only.

use super::cluster::{Cluster, User};
use super::files::{self, CLAIM};
use super::repositories::{self, secret, snapshot_count};
use super::swaps::{Step, finish, start_until};
use super::writers;

/// Backs the cluster up during a move, and writes after the move. Returns the files and the old node, in the restored cluster.
fn restore_from_within_a_move(cluster: &Cluster, step: Option<Step>) -> (String, String) {
    let from = files::node(cluster);
    let arguments = format!("move {CLAIM} --to {}", files::other_node(cluster));
    if let Some(step) = step {
        let command = start_until(cluster, step, &arguments);
        cluster.back_up();
        finish(cluster, command).expect("the move succeeds");
    } else {
        cluster.back_up();
        cluster.bosun(&format!("volume {arguments}"));
    }
    files::fingerprint(cluster);
    files::run(cluster, "date +%N >>later");
    let later = files::fingerprint(cluster);
    cluster.restore();
    cluster.until_it_says(&format!("describe pvc {CLAIM}"), "Later data");
    (later, from)
}

#[test]
fn a_restored_cluster_keeps_and_adopts_the_later_data() {
    let cluster = &Cluster::start(User::Root);
    files::start_and_write(cluster);
    for step in [None, Some(Step::StoppingPods)] {
        let (later, from) = restore_from_within_a_move(cluster, step);
        let again = format!(
            "bosun volume move {CLAIM} --to {}",
            if from == "node-1" { "node-2" } else { "node-1" }
        );
        cluster.laptop.refuses(&again, "bosun volume adopt");
        if step.is_some() {
            let output = cluster.laptop.says(
                &format!("bosun volume move {CLAIM} --abort"),
                "bosun volume adopt",
            );
            assert!(output.contains("keeps the copy"), "{output}");
        }
        cluster.until_it_says("get pod files-0 -o yaml", "bosun volume adopt");
        cluster.until_it_says("volume directories", &format!("default/{CLAIM}"));
        cluster.bosun(
            "invite user member --role edit -n default --quiet | XDG_CONFIG_HOME=/run/member bosun login",
        );
        cluster.laptop.refuses(
            "XDG_CONFIG_HOME=/run/member bosun volume directories",
            "persistentvolumes",
        );
        cluster.laptop.run(&format!(
            "XDG_CONFIG_HOME=/run/member bosun volume adopt {CLAIM}; rm -r /run/member"
        ));
        files::check(cluster, &later);
        cluster.delete_old_data();
    }
}

#[test]
fn data_that_was_given_up_is_listed_adopted_and_deleted() {
    let cluster = &Cluster::start(User::Root);
    let earlier = files::start_and_write(cluster);
    restore_from_within_a_move(cluster, None);
    let listed = cluster.until_it_says("volume directories", CLAIM);
    let name = listed
        .split_whitespace()
        .find(|word| word.starts_with("pvc-"))
        .unwrap();
    cluster
        .laptop
        .refuses(&format!("bosun volume directories --delete {name}"), "--keep");
    cluster.bosun(&format!("volume adopt {CLAIM} --keep"));
    files::check(cluster, &earlier);

    cluster.apply(
        "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-reader-0},
          spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}",
    );
    cluster.bosun(&format!("volume adopt data-reader-0 --directory {name}"));
    writers::start(cluster, "reader", "busybox", "sh", "sleep 3600");
    cluster.bosun("exec reader-0 -- test -s /data/later");
    cluster.bosun(&format!("delete statefulset/reader pvc/data-reader-0 pv/{name}"));
    cluster.until_it_says("volume directories", "default/data-reader-0");
    cluster.bosun(&format!("volume directories --delete {name}"));
    assert_eq!(cluster.volume_directories(), [files::volume(cluster)]);
}

/// Each has one file that does not change.
fn start_writers(cluster: &Cluster, names: &[&str]) {
    for name in names {
        let script = "[ -e /data/file ] || head -c 300000 /dev/urandom >/data/file; sleep 3600";
        writers::start(cluster, name, "busybox", "sh", script);
    }
}

#[test]
fn snapshots_know_their_origin() {
    let cluster = &Cluster::start(User::Root);
    let laptop = &cluster.laptop;
    repositories::start_rest_server(cluster);
    start_writers(cluster, &["a"]);
    cluster.bosun("label pvc data-a-0 chart=mine");
    laptop.says(
        "bosun volume backup data-a-0 --secret backups --keep last=1 --live",
        "is live",
    );
    assert!(
        cluster
            .until_it_says("describe pvc data-a-0", ", live")
            .contains("Last backup")
    );
    laptop.says("bosun volume snapshots data-a-0", " live ");
    laptop.refuses(
        "bosun volume backup data-a-0 --keep last=9 --user 1234 --image busybox",
        "stay as they were",
    );
    let output = laptop.says("bosun volume backup data-a-0", "is complete");
    assert!(!output.contains("live"), "{output}");
    assert_eq!(snapshot_count(cluster, "data-a-0"), 1);

    // The restored cluster expires no snapshot of its ancestor, and the ancestor's next incarnation takes none of this line.
    cluster.back_up();
    cluster.restore();
    laptop.until("bosun exec a-0 -- touch /data/rehearsal");
    cluster.bosun("volume backup data-a-0");
    laptop.says("bosun volume snapshots data-a-0", "(ancestor)");
    cluster.restore();
    cluster.bosun("delete statefulset/a pvc/data-a-0");
    let refusal = laptop.refuses(
        "bosun volume restore data-a-0",
        "(other cluster) has a snapshot with later data",
    );
    let (_, of_ancestor) = refusal.split_once("or --snapshot ").unwrap();
    cluster.bosun(&format!("volume restore data-a-0 --snapshot {of_ancestor:.8}"));
    cluster.bosun("get pvc -l chart=mine -o name | grep data-a-0");
    start_writers(cluster, &["a"]);
    cluster.bosun("exec a-0 -- sh -c 'test -s /data/file && test ! -e /data/rehearsal'");
    // Each line has only one snapshot, which may be the only copy of its data.
    let listed = laptop.says("bosun volume snapshots data-a-0", "(other cluster)");
    assert!(!listed.contains("forget"), "{listed}");
}

#[test]
fn a_repository_gets_one_key_and_its_damage_fails_a_backup() {
    let cluster = &Cluster::start(User::Root);
    let laptop = &cluster.laptop;
    repositories::start_rest_server(cluster);
    start_writers(cluster, &["a", "b"]);
    let first =
        ["a", "b"].map(|name| laptop.start(&format!("bosun volume backup data-{name}-0 --secret backups")));
    for backup in first {
        backup.wait().unwrap();
    }
    assert_eq!(
        cluster
            .bosun("exec repository-0 -- ls /data/keys")
            .lines()
            .count(),
        1
    );

    let damage = "for pack in $(find /data/data -type f -size +200k); do printf damage | dd of=$pack bs=1 seek=1000 conv=notrunc; done";
    cluster.bosun(&format!("exec repository-0 -- sh -c '{damage}'"));
    let output = laptop.refuses("bosun volume backup data-a-0", "The repository is damaged");
    assert_eq!(snapshot_count(cluster, "data-a-0"), 1);
    for packs in output
        .lines()
        .filter_map(|line| line.trim().strip_prefix("restic repair packs "))
    {
        cluster.bosun(&format!("volume restic data-a-0 -- repair packs {packs}"));
    }
    // This heals the snapshot of a. The blocks of b are still missing.
    laptop.refuses("bosun volume backup data-a-0", "The repository is damaged");
    cluster.bosun("volume restic data-a-0 -- repair snapshots --forget");
    laptop.says("bosun volume snapshots data-b-0", " partial ");
    laptop.refuses("bosun volume restore data-b-0 --force", "is partial");
    cluster.bosun("volume restore check --from data-a-0");
    cluster.bosun("volume backup data-b-0");
}

#[test]
fn a_snapshot_from_the_future_fails_backups_and_displaces_none() {
    let cluster = &Cluster::start(User::Root);
    let laptop = &cluster.laptop;
    repositories::start_rest_server(cluster);
    start_writers(cluster, &["a"]);
    cluster.bosun("volume backup data-a-0 --secret backups --keep last=1");
    cluster.bosun("volume restic data-a-0 -- rewrite --forget --new-time '2999-01-01 00:00:00'");
    let output = laptop.refuses("bosun volume backup data-a-0", "has a later time");
    assert_eq!(snapshot_count(cluster, "data-a-0"), 2);
    let advice = output
        .split('\'')
        .find(|part| part.starts_with("bosun volume restic"));
    laptop.run(advice.expect("the message names a command"));
    cluster.bosun("volume backup data-a-0");
}

#[test]
fn an_append_only_repository_keeps_working() {
    let cluster = &Cluster::start(User::Root);
    writers::start(
        cluster,
        "store",
        "rclone/rclone",
        "sh",
        "exec rclone serve restic --append-only --addr :8000 /data",
    );
    cluster.apply("{apiVersion: v1, kind: Service, metadata: {name: store}, spec: {selector: {app: store}, ports: [{port: 8000}]}}");
    secret(cluster, "backups", "rest:http://store:8000/", "");
    start_writers(cluster, &["a"]);
    cluster.laptop.says(
        "bosun volume backup data-a-0 --secret backups --keep last=1",
        "append-only",
    );
    cluster.laptop.says("bosun volume backup data-a-0", "append-only");
    assert_eq!(snapshot_count(cluster, "data-a-0"), 2);
}
