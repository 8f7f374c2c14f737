//! The backups that servers make by themselves, and that no backup replaces that of another cluster.

use std::fs;

use crate::cluster::Cluster;
use crate::program::{spin, text};

fn files_in(cluster: &Cluster, directory: &str) -> Vec<String> {
    let entries = fs::read_dir(cluster.place.path(directory)).into_iter().flatten();
    let paths = entries.map(|entry| text(&entry.expect("an entry").path()));
    paths.filter(|path| path.ends_with(".backup")).collect()
}

#[test]
fn an_existing_key_stays_in_use_on_all_servers_and_after_a_rotation() {
    let cluster = Cluster::of_server_alone();
    let path = |name: &str| text(&cluster.place.path(name));
    let key = path("old.key");
    cluster.ok(&format!("backup {} --key {key}", path("old")));
    assert!(cluster.ok("status").contains("Backups:  off"));

    let daily = format!("backup --daily --key {key} --to {}", path("share"));
    cluster.bosun(&daily).refused(&["one has failed", "must exist"]);
    let status = cluster.bosun("status");
    assert!(status.stdout.contains("BackupOverdue"), "{}", status.stdout);
    assert_eq!(status.code, Some(1));
    fs::create_dir(path("share")).unwrap();
    cluster.ok(&daily);
    assert!(cluster.ok("status").contains("s ago, file://"));
    cluster.ok("keys rotate");

    let options = format!(
        "--name b --listen 127.0.0.1:0 --servers {} --keys {}",
        cluster.address(),
        path("early-keyring")
    );
    let mut keyring: serde_json::Value =
        serde_json::from_slice(&fs::read(path("server/keyring")).unwrap()).unwrap();
    keyring
        .as_object_mut()
        .unwrap()
        .remove("backup_key")
        .expect("the server has adopted the key");
    cluster.place.file("early-keyring", keyring.to_string());
    let _second = cluster
        .place
        .start(&format!("server --data-dir {} {options}", path("second")));
    spin("the upload of both servers", || {
        files_in(&cluster, "share").len() == 2
    });
    for file in [files_in(&cluster, "share"), files_in(&cluster, "second/backups")].concat() {
        cluster
            .place
            .bosun(&format!("backup --check {file} --key {key}"))
            .succeeded();
    }

    // Each server has uploaded its backup when the command returns.
    for file in files_in(&cluster, "share") {
        fs::remove_file(file).unwrap();
    }
    cluster.ok(&daily);
    assert_eq!(files_in(&cluster, "share").len(), 2);
    // The success of one server does not hide the failure of the other.
    fs::remove_dir_all(path("second/backups")).unwrap();
    cluster.place.file("second/backups", "");
    cluster.bosun(&daily).refused(&["on server b"]);
    spin("the failure needs attention", || {
        cluster.bosun("status").stdout.contains("BackupFailed")
    });
    fs::remove_file(path("second/backups")).unwrap();

    let secret = fs::read_to_string(&key).unwrap();
    let objects = cluster.ok("get namespaces,secrets,configmaps,events -A -o yaml");
    assert!(!objects.contains(secret.split_whitespace().last().unwrap()));
    let by_hand = format!("backup {}", path("by-hand"));
    cluster.bosun(&by_hand).refused(&["--key KEYFILE"]);
    cluster.ok(&format!("{by_hand} --key {}", path("by-hand.key")));
    assert_eq!(fs::read_to_string(path("by-hand.key")).unwrap(), secret);
    cluster.ok("backup --no-daily");
    cluster.ok(&format!("backup --daily --key {}", path("new.key")));
    cluster.bosun(&daily).refused(&["another key"]);
}

#[test]
fn a_backup_replaces_only_one_of_its_own_cluster() {
    let ours = Cluster::of_server_alone();
    let theirs = Cluster::of_server_alone();
    let file = text(&ours.place.path("nightly"));
    let back_up = |cluster: &Cluster, options: &str| {
        let output = cluster.bosun(&format!("backup {file} {options}"));
        let is_kept = output.stderr.contains("It is kept as");
        output.succeeded();
        is_kept
    };
    assert!(!back_up(&ours, &format!("--key {file}.key")) && !back_up(&ours, ""));
    let before = fs::read(&file).unwrap();
    assert!(back_up(&theirs, ""));
    assert!(!back_up(&theirs, ""));
    assert!(back_up(&theirs, &format!("--key {file}.other")));
    assert_eq!(fs::read(format!("{file}.kept-1")).unwrap(), before);
    assert!(fs::exists(format!("{file}.kept-2")).unwrap());
}

#[test]
fn a_member_without_its_data_forms_no_cluster() {
    let cluster = Cluster::of_server_alone();
    let place = &cluster.place;
    let data = text(&place.path("member"));
    let start = |options: &str| {
        let line = format!("server --data-dir {data} --name b --listen 127.0.0.1:0 {options}");
        let mut command = place.command(env!("CARGO_BIN_EXE_bosun"), &line);
        command.env("BOSUN_MEMBER_OF", "any");
        crate::program::Program::start(command, &line, "")
    };
    let mut member = start("");
    member.until("never forms a second cluster");
    fs::create_dir_all(&data).unwrap();
    fs::copy(place.path("server/keyring"), place.path("member/keyring.new")).unwrap();
    fs::rename(place.path("member/keyring.new"), place.path("member/keyring")).unwrap();
    member.until("has lost its data");
    drop(member);
    start(&format!("--servers {}", cluster.address())).until("listening on");
    assert_eq!(cluster.ok("servers").lines().count(), 3);
}
