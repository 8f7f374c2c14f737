//! An ordinary user runs images with `bosun run`, with and without subordinate IDs.

use bosun_images_testing::{Layer, Registry, TestImage};
use serde_json::{Value, json};

use crate::manifests::job;
use crate::needs;
use crate::ordinary_user::USER;
use crate::program::{Output, Program, TestDirectory, text};

/// Runs a Job with this container, as a user who has `range` in /etc/subuid and /etc/subgid.
fn run(range: &str, script: &str, more: Value) -> Output {
    needs::root();
    needs::user_namespaces();
    let registry = Registry::start();
    let image = TestImage::busybox().layer(Layer::new().owner(33, 34).directory("www", 0o700));
    registry.push("library/app:latest", &image.cmd(&["sh", "-ec", script]));
    let mut manifest = job("app", "");
    manifest["spec"]["backoffLimit"] = json!(0);
    let pod = &mut manifest["spec"]["template"]["spec"];
    pod["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
    pod["containers"] =
        json!([{"name": "main", "image": "app", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}]);
    pod["containers"][0]
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    let place = TestDirectory::new();
    place.file("app.yaml", manifest.to_string());
    place.file("passwd", format!("somebody:x:{USER}:{USER}::/:\n"));
    place.file("ranges", format!("somebody:{range}\n"));
    let start = format!(
        "cd {directory}; cp {program} bosun; chown -R {USER}:{USER} .
         command -v newuidmap || {{ echo 'install the package uidmap'; exit 1; }}
         mount --bind passwd /etc/passwd; mount --bind ranges /etc/subuid; mount --bind ranges /etc/subgid
         exec setpriv --reuid {USER} --regid {USER} --clear-groups ./bosun run app.yaml --registry-mirror {mirror}",
        directory = text(&place.path("")),
        program = env!("CARGO_BIN_EXE_bosun"),
        mirror = registry.url(),
    );
    let line = format!("--mount sh -e {}", place.file("start", start));
    let output = Program::start(place.command("unshare", &line), &line, "").end();
    assert_eq!(
        std::fs::read_dir(place.path("tmp")).unwrap().count(),
        0,
        "the cluster's files are removed"
    );
    output
}

/// A hook that tells the container as whom commands run.
fn hook() -> Value {
    json!({"postStart": {"exec": {"command": ["sh", "-c", "id -u >/tmp/hook"]}}})
}

const REPORT: &str = "until [ -s /tmp/hook ]; do sleep 0.01; done; echo pid $$ user $(id -u) hook $(cat /tmp/hook) www $(stat -c %u:%g /www) >/dev/stdout";

#[test]
fn with_subordinate_ids_a_container_has_all_users() {
    let script = format!(
        "su -s /bin/sh nobody -c 'mkdir -m 700 /data/own /tmp/own; touch /data/own/file /tmp/own/file'; {REPORT}"
    );
    let said = run("700000:65536", &script, json!({"lifecycle": hook()})).succeeded();
    assert!(said.contains("pid 1 user 0 hook 0 www 33:34"), "{said}");
}

#[test]
fn without_subordinate_ids_a_container_has_its_own_user() {
    let container = json!({"lifecycle": hook(), "securityContext": {"runAsUser": 70, "runAsGroup": 71}});
    let said = run(
        "",
        &format!("touch /data/file; rm -r /etc/group; {REPORT}"),
        container,
    )
    .succeeded();
    assert!(said.contains("pid 1 user 70 hook 70 www 70:71"), "{said}");
}

#[test]
fn a_container_that_needs_other_users_says_what_to_install() {
    let output = run("", "chown 33 /data", json!({}));
    let said = format!("{}{}", output.stdout, output.stderr);
    assert!(said.contains("install the package uidmap"), "{said}");
}
