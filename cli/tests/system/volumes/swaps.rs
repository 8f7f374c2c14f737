//! `restore` and `move` give a claim all of the new data or leave it all of the old, whichever process or machine dies.

use bosun_machines::{Script, patiently};

use super::cluster::{Cluster, User};
use super::files::{self, CLAIM};
use super::repositories;

/// The steps of a backup, a restore or a move.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    CloneCreated,
    Checking,
    Tagging,
    ClaimCreated,
    FillerRuns,
    StoppingPods,
    ReaderCreated,
    Copying,
    Verifying,
    Filled,
}

impl Step {
    /// A script that succeeds once the command has come so far.
    fn check(self, claim: &str) -> String {
        match self {
            Self::CloneCreated => format!("bosun get pvc | grep {claim}-backup"),
            Self::Checking => "grep Checking /run/volume.log".to_owned(),
            Self::Tagging => "grep Marking /run/volume.log".to_owned(),
            Self::ClaimCreated => format!("bosun get pvc {claim}.incoming"),
            Self::FillerRuns => format!("bosun get pod {claim}.incoming | grep -E 'Running|Completed'"),
            Self::StoppingPods => {
                format!("bosun get pvc {claim} -o 'jsonpath={{.status}}' | grep Maintenance")
            }
            Self::ReaderCreated => format!("bosun get pod {claim}.outgoing"),
            Self::Copying => "grep copying /run/volume.log".to_owned(),
            Self::Verifying => "grep verifying /run/volume.log".to_owned(),
            Self::Filled => format!("bosun get pod {claim}.incoming | grep Completed"),
        }
    }
}

/// What the user does after the command was killed.
#[derive(Clone, Copy, Debug)]
enum Next {
    Repeat,
    Abort,
}

/// Starts `bosun volume`, and returns when it has reached the step or has ended.
pub(super) fn start_until(cluster: &Cluster, step: Step, arguments: &str) -> Script {
    cluster.laptop.run(": >/run/volume.log");
    let script = format!("echo $$ >/run/volume.pid; exec bosun volume {arguments} >/run/volume.log 2>&1");
    let claim = arguments
        .split(' ')
        .nth(1)
        .expect("the claim follows the command");
    let mut command = cluster.laptop.start(&script);
    patiently(|| {
        let has_ended = command.has_ended();
        cluster
            .laptop
            .try_run(&step.check(claim))
            .or_else(|output| if has_ended { Ok(output) } else { Err(output) })
    });
    command
}

/// Waits for a command of [`start_until`]. Returns what it has printed if it fails.
pub(super) fn finish(cluster: &Cluster, command: Script) -> Result<(), String> {
    command
        .wait()
        .map(drop)
        .map_err(|_| cluster.laptop.run("cat /run/volume.log"))
}

/// Kills the command at a step. Afterwards the claim has its old volume, or a new one with the fingerprint `new`.
fn interrupt(cluster: &Cluster, step: Step, next: Next, arguments: &str, new: &str) {
    println!("`{arguments}` is killed at {step:?}, then {next:?}");
    let old = files::fingerprint(cluster);
    let volume = files::volume(cluster);
    let command = start_until(cluster, step, arguments);
    let killing = cluster.laptop.try_run("kill -KILL $(cat /run/volume.pid)");
    let ending = finish(cluster, command);
    assert!(
        killing.is_ok() || ending.is_ok(),
        "the command has failed by itself: {ending:?}"
    );
    let is_undone = match next {
        Next::Repeat => {
            cluster.bosun(&format!("volume {arguments}"));
            false
        }
        // This fails if the swap was quicker.
        Next::Abort => cluster
            .laptop
            .try_run(&format!("bosun volume {arguments} --abort"))
            .is_ok(),
    };
    if is_undone {
        assert_eq!(files::volume(cluster), volume);
        // An evicted pod may still be stopping.
        cluster.until_it_says("get pod files-0 -o json | jq .metadata.deletionTimestamp", "null");
        files::check(cluster, &old);
    } else {
        cluster.until_it_says(&format!("get pv {volume}"), ".old-");
        files::check(cluster, new);
    }
}

pub(super) fn a_move_keeps_every_file_and_is_undone_if_its_node_dies(cluster: &Cluster) {
    let written = files::start_and_write(cluster);
    let volume = files::volume(cluster);
    let from = files::node(cluster);
    let to = files::other_node(cluster);
    cluster.bosun(&format!("cordon {from}"));
    cluster.bosun(&format!("volume move {CLAIM} --to {to}"));
    files::check(cluster, &written);
    assert_eq!(files::node(cluster), to);
    assert_eq!(
        files::run(cluster, "xargs <runs"),
        "start stop start",
        "the last write is lost"
    );
    cluster.bosun(&format!("uncordon {from}"));
    cluster.delete_old_data();
    cluster.until_it_says(&format!("get pv {volume}"), "not found");
    assert_eq!(cluster.volume_directories(), [files::volume(cluster)]);

    let command = start_until(cluster, Step::Copying, &format!("move {CLAIM} --to {from}"));
    cluster.destroy(&from);
    let output = finish(cluster, command).expect_err("the move cannot succeed without its node");
    assert!(
        output.contains("is unchanged"),
        "the move was not undone: {output}"
    );
    files::check(cluster, &written);
}

pub(super) fn a_killed_move_is_repeated_or_undone(cluster: &Cluster) {
    use Step::{ClaimCreated, Copying, Filled, FillerRuns, ReaderCreated, StoppingPods, Verifying};
    let written = files::start_and_write(cluster);
    for step in [
        ClaimCreated,
        FillerRuns,
        StoppingPods,
        ReaderCreated,
        Copying,
        Verifying,
        Filled,
    ] {
        for next in [Next::Repeat, Next::Abort] {
            let arguments = format!("move {CLAIM} --to {}", files::other_node(cluster));
            interrupt(cluster, step, next, &arguments, &written);
        }
    }
    cluster.delete_old_data();
    patiently(|| match cluster.volume_directories().as_slice() {
        [_] => Ok(()),
        left => Err(format!("the nodes have the directories {left:?}")),
    });
}

pub(super) fn a_killed_restore_is_repeated_or_undone(cluster: &Cluster) {
    let written = files::start_and_write(cluster);
    repositories::start_s3(cluster);
    cluster.bosun(&format!("volume backup {CLAIM} --secret backups"));
    for step in [
        Step::ClaimCreated,
        Step::FillerRuns,
        Step::Filled,
        Step::StoppingPods,
    ] {
        for next in [Next::Repeat, Next::Abort] {
            files::run(cluster, "date >newer; date >>link; rm -f symlink");
            interrupt(cluster, step, next, &format!("restore {CLAIM} --force"), &written);
        }
    }
}

pub(super) fn a_restore_needs_neither_the_node_nor_the_cluster(cluster: &Cluster) {
    let written = files::start_and_write(cluster);
    repositories::start_s3(cluster);
    cluster.bosun(&format!("volume backup {CLAIM} --secret backups"));
    let node = files::node(cluster);
    let other_node = files::other_node(cluster);
    cluster.destroy(&node);
    cluster.until_it_says(&format!("declare-off {node}"), &format!("{node} declared off"));
    cluster.bosun(&format!("volume restore {CLAIM}"));
    if cluster.user == User::Root {
        // The command's success says that the files are on the disk.
        cluster.node(other_node).machine.reboot();
    }
    files::check(cluster, &written);

    cluster.start_from_scratch();
    repositories::name_s3(cluster);
    cluster.bosun(&format!("volume restore {CLAIM} --secret backups"));
    files::start(cluster);
    files::check(cluster, &written);
}

pub(super) fn an_outage_of_the_server_leaves_no_pod_waiting(cluster: &Cluster) {
    repositories::start_rest_server(cluster);
    let written = files::start_and_write(cluster);
    cluster.bosun(&format!("volume backup {CLAIM} --secret backups"));
    files::run(cluster, "date >newer");
    let command = start_until(cluster, Step::FillerRuns, &format!("restore {CLAIM} --force"));
    cluster.outage("node-1");
    finish(cluster, command).expect("the restore waits for the server");
    files::check(cluster, &written);

    cluster.bosun("uncordon node-2");
    let command = start_until(cluster, Step::Copying, &format!("move {CLAIM} --to node-2"));
    cluster.outage("node-2");
    if let Err(output) = finish(cluster, command) {
        assert!(
            output.contains("is unchanged"),
            "the move was not undone: {output}"
        );
    }
    files::check(cluster, &written);
}
