//! What `bosun volume backup` refuses and writes. The tests in `cli/tests/system/volumes/` run restic.

use std::time::Instant;

use rustix::process::Signal;
use serde_json::json;

use crate::cluster::Cluster;
use crate::program::text;

/// A cluster without nodes, whose claim `data` is bound to a volume that cannot be cloned.
fn with_claim() -> Cluster {
    let cluster = Cluster::of_server_alone();
    add_claim(&cluster, "data", None);
    cluster
}

/// Binds a claim to a hostPath, which only `node` reaches if there is one.
fn add_claim(cluster: &Cluster, name: &str, node: Option<&str>) {
    let size = json!({"storage": "1Mi"});
    let affinity = node.map(|node| {
        let is_node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
        json!({"required": {"nodeSelectorTerms": [{"matchExpressions": [is_node]}]}})
    });
    let volume = json!({"accessModes": ["ReadWriteOnce"], "capacity": size, "hostPath": {"path": "/files"}, "nodeAffinity": affinity});
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": size}, "volumeName": name, "storageClassName": ""});
    for (kind, spec) in [("PersistentVolume", volume), ("PersistentVolumeClaim", claim)] {
        cluster.apply(json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}));
    }
    cluster.wait_field(&format!("pvc/{name}"), ".status.phase", "Bound");
}

fn set_repository(cluster: &Cluster, address: &str) {
    set_repository_on_claim(cluster, address, "");
}

fn set_repository_on_claim(cluster: &Cluster, address: &str, claim: &str) {
    let keys =
        json!({"RESTIC_REPOSITORY": address, "RESTIC_PASSWORD": "word", "BOSUN_REPOSITORY_CLAIM": claim});
    cluster.apply(
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "data"}, "stringData": keys}),
    );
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

/// Without nodes, no pod contacts any of these addresses.
#[test]
fn a_backup_says_if_its_repository_is_on_the_node_of_the_data() {
    let cluster = Cluster::of_server_alone();
    for (claim, node) in [
        ("data", Some("here")),
        ("near", Some("here")),
        ("far", Some("there")),
        ("any", None),
    ] {
        add_claim(&cluster, claim, node);
    }
    for (service, nodes) in [("near", &["here"][..]), ("spread", &["here", "there"])] {
        let endpoint = |node| json!({"addresses": ["192.0.2.1"], "nodeName": node});
        cluster.apply(json!({
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": service, "labels": {"kubernetes.io/service-name": service}},
            "addressType": "IPv4",
            "endpoints": nodes.iter().map(endpoint).collect::<Vec<_>>(),
        }));
    }
    let shared = Some("both on node here, and would be lost together");
    for (address, claim, expected) in [
        ("rest:http://near:8000/", "", shared),
        ("rest:http://near.default.svc.cluster.local/", "", shared),
        ("rest:http://spread/", "", None),
        ("sftp:me@here:/backups", "", shared),
        ("rest:http://127.0.0.1/", "", shared),
        ("s3:store.example/bucket", "", None),
        ("/repository", "near", shared),
        ("/repository", "far", Some("no pod can mount both")),
        (
            "/repository",
            "any",
            Some("unless another machine serves the hostPath /files"),
        ),
    ] {
        set_repository_on_claim(&cluster, address, claim);
        let errors = cluster
            .bosun("volume backup data --secret data --live --timeout 1s")
            .stderr;
        match expected {
            Some(text) => assert!(errors.contains(text), "{address} {claim}: {errors}"),
            None => assert!(!errors.contains("both on node"), "{address}: {errors}"),
        }
    }
}

#[test]
fn a_move_that_cannot_work_is_refused_or_says_what_it_waits_for() {
    let cluster = Cluster::of_server_alone();
    let _agents = ["node-1", "node-2"].map(|node| {
        let agent = cluster.start_agent_of(node, node);
        cluster.wait(&format!("node/{node}"), "create");
        cluster.wait(&format!("node/{node}"), "condition=Ready");
        agent
    });
    for (claim, node) in [("data", Some("node-1")), ("shared", None), ("lost", Some("gone"))] {
        add_claim(&cluster, claim, node);
    }
    for (arguments, expected) in [
        ("shared --to node-2", "no volume on a single node"),
        ("lost --to node-2", "node gone does not exist; wait for it"),
        ("data --to gone", "node gone does not exist; choose another"),
        ("data --abort", "no unfinished restore or move"),
        ("pod/data --to node-2", "name a claim"),
    ] {
        cluster
            .bosun(&format!("volume move {arguments}"))
            .refused(&[expected]);
    }
    assert_eq!(
        cluster.ok("volume move data --to node/node-1"),
        "pvc/data is on node node-1 already\n"
    );

    // The class of the claim has no second volume.
    let mut waiting = cluster.begin("volume move data --to node-2");
    waiting.until("waiting: pod/data.incoming has not started");
    waiting.signal(Signal::INT);
    waiting.end().refused(&["was interrupted", "--abort"]);
    cluster
        .bosun("volume move data --to node-1")
        .refused(&["--to node-2` has not finished"]);
    assert!(cluster.ok("volume move data --abort").contains("is unchanged"));
    assert_eq!(cluster.names("pvc"), ["data", "lost", "shared"]);

    add_claim(&cluster, "data.incoming", None);
    cluster
        .bosun("volume move data --abort")
        .refused(&["is not from a restore or a move"]);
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
            "backup {} --key {} {option}",
            text(&cluster.place.path("backup")),
            text(&cluster.place.path("key"))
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
