//! Each command is killed at each of its steps, with and without a restore of the cluster from that instant. The database keeps every
//! acknowledged transaction. `.ci/run` selects these slow tests by the name of this module.

use super::cluster::{Cluster, User};
use super::database::{self, CLAIM, checked_transactions};
use super::swaps::{Step, finish, start_until};

const TRANSACTIONS: u32 = 20;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Afterwards {
    GoOn,
    RestoreCluster,
}

/// `arguments` makes the command, which must leave the data as it is at the command's start.
fn check(steps: &[Step], arguments: impl Fn(&Cluster) -> String) {
    let cluster = &Cluster::start(User::Root);
    database::start(cluster);
    cluster.bosun(&format!("volume backup {CLAIM} --secret backups"));
    let mut acknowledged = 0;
    for step in steps {
        for afterwards in [Afterwards::GoOn, Afterwards::RestoreCluster] {
            let arguments = arguments(cluster);
            println!("`{arguments}` is killed at {step:?}, then {afterwards:?}");
            let command = start_until(cluster, *step, &arguments);
            let killing = cluster.laptop.try_run("kill -KILL $(cat /run/volume.pid)");
            let ending = finish(cluster, command);
            assert!(
                killing.is_ok() || ending.is_ok(),
                "the command has failed by itself: {ending:?}"
            );
            cluster.back_up();
            // The Job of a backup would go on without its command.
            cluster.bosun("delete jobs --all");
            cluster.bosun(&format!("volume {arguments}"));
            assert_eq!(checked_transactions(cluster), acknowledged);
            cluster.bosun(&format!("exec postgres-0 -- pgbench -n -t {TRANSACTIONS}"));
            acknowledged += TRANSACTIONS;
            if afterwards == Afterwards::RestoreCluster {
                cluster.restore();
                follow_advice(cluster);
            }
            assert_eq!(checked_transactions(cluster), acknowledged);
            cluster.bosun("get pvc -o name | grep -F .old- | xargs --no-run-if-empty bosun delete");
        }
    }
    cluster.bosun(&format!("volume backup {CLAIM}"));
    cluster.bosun(&format!("volume restore {CLAIM} --force"));
    assert_eq!(checked_transactions(cluster), acknowledged);
}

fn follow_advice(cluster: &Cluster) {
    if cluster.bosun("get pvc -o name").contains(".incoming") {
        cluster.bosun(&format!("volume move {CLAIM} --abort"));
    }
    if cluster
        .bosun(&format!("describe pvc {CLAIM}"))
        .contains("Later data")
    {
        cluster.bosun(&format!("volume adopt {CLAIM}"));
    }
}

#[test]
fn of_a_backup() {
    check(&[Step::CloneCreated, Step::Checking, Step::Tagging], |_| {
        format!("backup {CLAIM}")
    });
}

#[test]
fn of_a_restore() {
    check(
        &[
            Step::ClaimCreated,
            Step::FillerRuns,
            Step::Filled,
            Step::StoppingPods,
        ],
        |cluster| {
            cluster.bosun(&format!("volume backup {CLAIM}"));
            format!("restore {CLAIM} --force")
        },
    );
}

#[test]
fn of_a_move() {
    use Step::{ClaimCreated, Copying, Filled, FillerRuns, ReaderCreated, StoppingPods, Verifying};
    check(
        &[
            ClaimCreated,
            FillerRuns,
            StoppingPods,
            ReaderCreated,
            Copying,
            Verifying,
            Filled,
        ],
        |cluster| {
            let node = cluster.bosun("get pod postgres-0 -o 'jsonpath={.spec.nodeName}'");
            format!(
                "move {CLAIM} --to {}",
                if node == "node-1" { "node-2" } else { "node-1" }
            )
        },
    );
}
