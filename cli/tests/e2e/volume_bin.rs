//! `bosun volume bin`, `undelete` and `erase`, and what `delete` and `--prune` do before they cost data.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::pod;
use crate::program::spin;

/// Creates the claim `data` in the namespace `shop`, and returns its directory. The pod names the claim, but mounts nothing.
fn add_claim(cluster: &Cluster) -> PathBuf {
    cluster.apply(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}));
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}});
    cluster.apply(json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data", "namespace": "shop"}, "spec": spec}));
    let mut user = pod("user", "exec sleep 600");
    user["metadata"]["namespace"] = json!("shop");
    user["spec"]["terminationGracePeriodSeconds"] = json!(0);
    user["spec"]["volumes"] = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]);
    // `--prune` would delete a pod that was applied.
    cluster.pipe("create -f -", user).succeeded();
    cluster.wait("pod/user -n shop", "condition=Ready");
    spin("the directory exists", || directory(cluster).exists());
    directory(cluster)
}

fn directory(cluster: &Cluster) -> PathBuf {
    let claim = cluster.get("pvc/data -n shop");
    let volume = cluster.get(&format!(
        "pv/{}",
        claim["spec"]["volumeName"].as_str().expect("the claim is bound")
    ));
    volume["spec"]["local"]["path"]
        .as_str()
        .unwrap_or_default()
        .into()
}

fn backup_objects() -> [Value; 2] {
    let container = json!({"name": "restic", "command": ["true"], "env": [{"name": "BOSUN_KEEP", "value": "x"}], "envFrom": [{"secretRef": {"name": "backups"}}]});
    let job = json!({"spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}}});
    [
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "backups", "namespace": "shop"}, "stringData": {"RESTIC_PASSWORD": "word"}}),
        json!({"apiVersion": "batch/v1", "kind": "CronJob", "spec": {"schedule": "0 0 29 2 *", "jobTemplate": job},
            "metadata": {"name": "data-backup", "namespace": "shop", "annotations": {"bosun.dev/backup-of": "data"}}}),
    ]
}

#[test]
fn a_claim_comes_back_with_its_secret_until_it_is_erased() {
    let cluster = Cluster::up();
    let files = add_claim(&cluster);
    let [secret, cron_job] = backup_objects();
    cluster.apply(&secret);
    cluster.apply(&cron_job);
    assert!(cluster.ok("status").contains("no backup of shop/data"));
    cluster.pipe("apply --prune --all -f -", &cron_job).succeeded();
    cluster.ok("get secret backups -n shop");

    let dry_run = cluster.bosun("delete namespace shop --dry-run");
    for part in [
        "Secret shop/backups has the password",
        "bosun volume undelete data -n shop",
    ] {
        assert!(dry_run.stderr.contains(part), "{}", dry_run.stderr);
    }
    cluster.ok("delete secret backups -n shop");
    assert!(cluster.ok("volume undelete data -n shop").contains("Secret"));

    cluster.ok("delete pvc data -n shop --wait=false");
    assert!(cluster.bosun("status").stdout.contains("DeletedInUse"));
    assert!(
        cluster
            .ok("volume undelete data -n shop")
            .contains("no longer being deleted")
    );

    cluster.ok("delete namespace shop");
    assert!(cluster.ok("volume bin -A").contains("shop"));
    cluster.ok("volume undelete data -n shop");
    assert_eq!(directory(&cluster), files);
    assert_eq!(
        cluster.get("secret/backups -n shop")["data"]["RESTIC_PASSWORD"],
        "d29yZA=="
    );
    cluster
        .bosun("volume erase data -n shop")
        .refused(&["has no claim data"]);

    cluster.ok("delete pvc data -n shop");
    let second = add_claim(&cluster);
    cluster.ok("delete pod/user pvc/data -n shop");
    cluster
        .bosun("volume undelete data -n shop")
        .refused(&["choose one with --volume"]);
    let name = files.parent().unwrap().file_name().unwrap().to_str().unwrap();
    cluster.ok(&format!("volume erase data -n shop --volume {name}"));
    assert!(!files.exists() && second.exists());
}

#[test]
fn a_stateful_set_warns_of_the_claims_that_it_takes_along() {
    let cluster = Cluster::up();
    let modes = json!(["ReadWriteOnce"]);
    let size = json!({"storage": "1Mi"});
    cluster.apply(json!({"apiVersion": "v1", "kind": "PersistentVolume",
        "metadata": {"name": "shared", "annotations": {"pv.kubernetes.io/provisioned-by": "example.com"}},
        "spec": {"accessModes": modes, "capacity": size, "storageClassName": "shared", "persistentVolumeReclaimPolicy": "Delete",
            "csi": {"driver": "example.com", "volumeHandle": "a"}}}));
    let claim = json!({"metadata": {"name": "data"}, "spec": {"accessModes": modes, "storageClassName": "shared", "resources": {"requests": size}}});
    let template = json!({"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "db", "command": ["sleep", "600"]}]}});
    cluster.apply(json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"},
        "spec": {"selector": {"matchLabels": {"app": "db"}}, "template": template, "volumeClaimTemplates": [claim],
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}}));
    let warns = |what: &str| {
        let answer = cluster.bosun(&format!("delete statefulset {what} --dry-run"));
        answer.stderr.contains("default/data-db-0 is erased")
    };
    spin("the claim is bound", || warns("db"));
    assert!(warns("--all") && !warns("db --cascade=orphan"));
}
