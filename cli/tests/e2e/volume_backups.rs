//! What `bosun volume backup` refuses and writes. The tests in `cli/tests/system/volumes/` run restic.

use std::time::Instant;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::program::text;

fn object(kind: &str, field: &str, content: Value) -> Value {
    json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "data"}, field: content})
}

/// A cluster without nodes, whose claim `data` is bound to a volume that cannot be cloned.
fn with_claim() -> Cluster {
    let cluster = Cluster::of_server_alone();
    let size = json!({"storage": "1Mi"});
    let volume = json!({"accessModes": ["ReadWriteOnce"], "capacity": size, "hostPath": {"path": "/files"}});
    cluster.apply(object("PersistentVolume", "spec", volume));
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": size}, "volumeName": "data", "storageClassName": ""});
    cluster.apply(object("PersistentVolumeClaim", "spec", claim));
    cluster.wait_field("pvc/data", ".status.phase", "Bound");
    cluster
}

fn set_repository(cluster: &Cluster, address: &str) {
    cluster.apply(object(
        "Secret",
        "stringData",
        json!({"RESTIC_REPOSITORY": address, "RESTIC_PASSWORD": "word"}),
    ));
}

#[test]
fn a_backup_that_cannot_work_is_refused() {
    let cluster = with_claim();
    set_repository(&cluster, "/backups");
    cluster
        .bosun("volume backup data --secret data")
        .refused(&["on no volume"]);
    set_repository(&cluster, "rest:http://repository/");
    cluster.bosun("volume backup data").refused(&["--secret"]);
    cluster
        .bosun("volume backup pvc/data --secret data")
        .refused(&["cannot be cloned", "--live"]);
    cluster
        .bosun("volume backup data --keep daily=0")
        .refused(&["above 0"]);
    cluster
        .bosun("volume backup data --freeze 11m")
        .refused(&["to 600s"]);
    assert_eq!(cluster.ok("get cronjobs -o name"), "");
}

#[test]
fn a_failed_backup_stores_no_option_and_does_not_count() {
    let cluster = with_claim();
    set_repository(&cluster, "rest:http://repository/");
    cluster
        .bosun("volume backup data --secret data --live --schedule never")
        .refused(&["schedule"]);
    cluster
        .bosun("volume backup data --secret data --live --schedule @yearly --timeout 1s")
        .refused(&["DeadlineExceeded", "stay as they were"]);
    assert_eq!(cluster.ok("get cronjobs -o name"), "");
    assert!(cluster.ok("describe pvc data").contains("Last backup:  never"));
}

#[test]
fn a_move_does_not_wait_for_a_cluster_that_never_answered() {
    let mut cluster = Cluster::of_server_alone();
    cluster.stop().succeeded();
    let began = Instant::now();
    cluster
        .bosun("volume move data --to other")
        .refused(&[cluster.address()]);
    assert!(began.elapsed().as_secs() < 60);
}

#[test]
fn without_later_data_there_is_nothing_to_adopt_or_delete() {
    let cluster = with_claim();
    cluster
        .bosun("volume adopt data")
        .refused(&["no node has reported later data"]);
    cluster
        .bosun("volume directories --delete pvc-1")
        .refused(&["no node reports a directory pvc-1"]);
    assert_eq!(cluster.ok("volume directories"), "");
}

#[test]
fn a_backup_of_the_cluster_names_the_claims_that_it_lacks() {
    let cluster = with_claim();
    for option in ["", "--check"] {
        let output = cluster.bosun(&format!(
            "backup {} {option}",
            text(&cluster.place.path("backup"))
        ));
        assert!(
            output.stderr.contains("claim default/data, last backup: never"),
            "{}",
            output.stderr
        );
        assert_eq!(output.succeeded().lines().count(), 1);
    }
}

#[test]
fn another_cron_job_with_the_name_is_neither_read_nor_overwritten() {
    let cluster = with_claim();
    set_repository(&cluster, "rest:http://repository/");
    cluster.ok("create cronjob data-backup --image busybox --schedule @yearly -- true");
    cluster.bosun("volume snapshots data").refused(&["--secret"]);
    cluster
        .bosun("volume backup data --secret data --live")
        .refused(&["give it another name"]);
}
