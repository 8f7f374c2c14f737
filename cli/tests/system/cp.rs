//! `bosun cp`.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use bosun_images_testing::TestImage;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{WAIT, pod};
use crate::needs;
use crate::program::text;

fn object(kind: &str, spec: Value) -> Value {
    json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "data"}, "spec": spec})
}

/// A cluster with the claim `data`, which the pod `writer` has at /mnt.
fn with_claim(script: &str) -> Cluster {
    needs::container_namespaces();
    let cluster = Cluster::up();
    cluster.apply(object(
        "PersistentVolumeClaim",
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}),
    ));
    let mut writer = pod("writer", script);
    writer["spec"]["volumes"] = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]);
    writer["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "v", "mountPath": "/mnt"}]);
    cluster.apply(writer);
    cluster
}

#[test]
fn a_folder_comes_back_as_it_went() {
    let cluster = with_claim(WAIT);
    cluster.wait("pod/writer", "condition=Ready");
    let (place, here) = (&cluster.place, text(&cluster.place.path("")));
    let bytes: Vec<u8> = (0..=255).cycle().take(3_000_000).collect();
    fs::create_dir_all(place.path("tree/empty")).unwrap();
    fs::set_permissions(place.file("tree/-big", &bytes), fs::Permissions::from_mode(0o750)).unwrap();
    symlink("-big", place.path("tree/latest")).unwrap();
    cluster.ok(&format!("cp {here}tree writer:/mnt"));
    cluster.ok(&format!("cp default/writer:/mnt/tree {here}back"));
    assert!(place.path("back/empty").is_dir() && place.path("back/latest").is_symlink());
    assert_eq!(
        place.path("back/-big").metadata().unwrap().permissions().mode() & 0o777,
        0o750
    );
    // The quota leaves no room for a temporary pod.
    cluster.apply(object("ResourceQuota", json!({"hard": {"pods": "1"}})));
    cluster.ok(&format!("cp pvc/data:tree/latest {here}"));
    cluster
        .bosun(&format!("cp writer:/mnt/missing {here}latest"))
        .refused(&["missing"]);
    assert!(fs::read(place.path("latest")).unwrap().eq(&bytes));
    cluster.bosun("cp a b").refused(&["POD:PATH"]);

    // An existing file keeps its mode, and an existing link to a folder stays.
    fs::set_permissions(place.path("latest"), fs::Permissions::from_mode(0o600)).unwrap();
    cluster.ok(&format!("cp writer:/mnt/tree/-big {here}latest"));
    assert_eq!(
        place.path("latest").metadata().unwrap().permissions().mode() & 0o777,
        0o600
    );
    cluster.ok("exec writer -- ln -s tree /mnt/back");
    cluster.ok(&format!("cp {here}back writer:/mnt"));
    cluster.ok("exec writer -- test -L /mnt/back");

    // A link from one download does not redirect the next one.
    cluster.ok(&format!("exec writer -- ln -s {here}tmp /mnt/tree/link"));
    cluster.ok(&format!("cp writer:/mnt/tree/. {here}back"));
    cluster.ok("exec writer -- rm /mnt/tree/link");
    cluster.ok(&format!("cp {here}latest writer:/mnt/tree/link/"));
    cluster
        .bosun(&format!("cp writer:/mnt/tree/. {here}back"))
        .refused(&["back/link"]);
    assert_eq!(place.left_in_tmp(), [""; 0]);
    assert_eq!(place.path("back").read_dir().unwrap().count(), 4);
}

#[test]
fn a_backslash_is_part_of_a_name_and_a_named_pipe_does_not_become_a_file() {
    let cluster = with_claim(&format!(r"echo one >'/mnt/back\tslash'; {WAIT}"));
    cluster.wait("pod/writer", "condition=Ready");
    let (place, here) = (&cluster.place, text(&cluster.place.path("")));
    cluster.ok("exec writer -- mkfifo /mnt/pipe");
    let output = cluster.bosun(&format!("cp writer:/mnt {here}all"));
    assert!(output.stderr.contains("pipe is left out") && !place.path("all/pipe").exists());
    cluster.ok(&format!(r"cp writer:/mnt/back\tslash {here}one"));
    assert_eq!(fs::read(place.path("one")).unwrap(), b"one\n");
}

#[test]
fn a_claim_is_reached_after_its_pod_has_ended_and_within_limits() {
    needs::root();
    let cluster = with_claim("echo rows >/mnt/dump");
    let image = TestImage::busybox().docker_archive("busybox:1.37");
    cluster.ok(&format!("image load {}", cluster.place.file("image.tar", image)));
    cluster.wait_field("pod/writer", ".status.phase", "Succeeded");
    let here = text(&cluster.place.path(""));
    cluster
        .bosun(&format!("cp writer:/mnt/dump {here}"))
        .refused(&["has ended", "pvc/NAME"]);
    cluster.ok(&format!("cp pvc/data:dump {here}"));
    // The default of the range exceeds the quota.
    cluster.apply(object(
        "LimitRange",
        json!({"limits": [{"type": "Container", "min": {"memory": "100Mi"}, "max": {"memory": "1Gi"}}]}),
    ));
    cluster.apply(object(
        "ResourceQuota",
        json!({"hard": {"pods": "1", "limits.cpu": "1", "memory": "100Mi"}}),
    ));
    cluster.ok(&format!("cp {here}dump pvc/data:/old/copy"));
    cluster.ok(&format!("cp pvc/data: {here}all"));
    assert_eq!(
        fs::read_to_string(cluster.place.path("all/old/copy")).unwrap(),
        "rows\n"
    );
    cluster.ok(&format!("cordon {}", cluster.name("nodes")));
    cluster
        .bosun(&format!("cp pvc/data:dump {here}"))
        .refused(&["bosun uncordon"]);
    assert_eq!(cluster.names("pods"), ["writer"]);
}
