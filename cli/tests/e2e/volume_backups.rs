//! What `bosun volume backup` refuses and writes. The tests in `cli/tests/system/volumes/` run restic.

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
fn options_that_are_left_out_stay_and_a_failed_backup_does_not_count() {
    let cluster = with_claim();
    set_repository(&cluster, "rest:http://repository/");
    let spec_after = |options: &str| {
        cluster
            .bosun(&format!("volume backup data {options}"))
            .refused(&["DeadlineExceeded"]);
        cluster.get("cronjob/data-backup")["spec"].take()
    };
    let first = spec_after(
        "--secret data --live --keep yearly=9 --schedule @yearly --timeout 1s --user 7 --image own",
    );
    assert_eq!(
        first["jobTemplate"]["spec"]["template"]["spec"]["runtimeClassName"],
        "bosun-image"
    );
    assert_eq!(spec_after(""), first);
    assert!(cluster.ok("describe pvc data").contains("Last backup:  never"));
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
