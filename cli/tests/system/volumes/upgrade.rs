//! A cluster of 0.5.0 with scheduled backups is stopped, and upgraded in one step. `.ci/run` selects this test by the name of this module, because the
//! release has to be built first.

use std::path::PathBuf;
use std::process::Command;

use super::cluster::{Cluster, User};
use super::files::{self, CLAIM};
use super::repositories::{self, snapshot_count};
use crate::needs;

fn release() -> PathBuf {
    let built = Command::new(bosun_machines::checkout().join("tests/trials/build-release"))
        .arg("1460f9f1")
        .output()
        .unwrap();
    assert!(built.status.success(), "cannot build the release: {built:?}");
    String::from_utf8(built.stdout).unwrap().trim().into()
}

#[test]
fn scheduled_backups_are_converted_and_old_snapshots_restore() {
    let cluster = &Cluster::of_program(User::Root, &release());
    let laptop = &cluster.laptop;
    repositories::start_s3(cluster);
    let written = files::start_and_write(cluster);
    cluster.bosun(&format!(
        "volume backup {CLAIM} --secret backups --keep last=50 --schedule '* * * * *'"
    ));
    cluster.bosun(&format!(
        "patch cronjob {CLAIM}-backup -p 'spec: {{timeZone: Europe/Berlin}}'"
    ));
    let first = cluster.bosun(&format!(
        "volume snapshots {CLAIM} | awk 'NR == 2 {{ print $1 }}'"
    ));
    files::run(cluster, "date >later");
    let later = files::fingerprint(cluster);
    cluster.back_up();
    cluster.bosun(&format!(
        "volume move {CLAIM} --to {}",
        files::other_node(cluster)
    ));

    // A new client would store a command that the old servers cannot run.
    laptop.run("cp /run/bin/bosun /run/old");
    laptop.install(&needs::program());
    laptop.says(
        &format!("bosun volume backup {CLAIM} || true"),
        "upgrade the servers",
    );

    cluster.upgrade(&needs::program());
    cluster.until_it_says(
        &format!("get cronjob {CLAIM}-backup -o yaml"),
        "bosun-volume-backup",
    );
    cluster.until_it_says(&format!("volume snapshots {CLAIM}"), "(this cluster)");
    cluster.bosun(&format!(
        "get cronjob {CLAIM}-backup -o yaml | grep Europe/Berlin"
    ));
    files::check(cluster, &later);
    laptop.says(
        &format!("/run/old volume backup {CLAIM} --schedule @yearly || true"),
        "upgrade `bosun`",
    );
    cluster.bosun(&format!("volume backup {CLAIM}"));
    cluster.bosun(&format!(
        "get cronjob {CLAIM}-backup -o yaml | grep -e --keep-last=50"
    ));
    // The first backup, a scheduled one, and the last one.
    assert!(snapshot_count(cluster, CLAIM) >= 3);

    // The old release has made this backup, and the move after it.
    cluster.restore();
    cluster.bosun(&format!("volume adopt {CLAIM}"));
    files::check(cluster, &later);
    cluster.bosun(&format!("volume restore {CLAIM} --snapshot {first} --force"));
    files::check(cluster, &written);
}
