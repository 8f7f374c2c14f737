//! A backup is of one instant, or it fails and says why.

use bosun_machines::Machine;

use super::cluster::{Cluster, User};
use super::database::{self, psql};
use super::repositories::{self, secret, snapshot_count};
use super::writers;

/// How often a backup is taken under load. `BOSUN_BACKUP_ROUNDS` asks for more.
fn rounds() -> u32 {
    std::env::var("BOSUN_BACKUP_ROUNDS").map_or(3, |rounds| rounds.parse().expect("a number of rounds"))
}

pub(super) fn a_database_under_load_is_restored_with_right_sums(cluster: &Cluster) {
    // Frequent checkpoints keep the log from repairing a torn copy. Without `wait`, the server would inherit psql, and take its exit for a
    // crash.
    const LOAD: &str = r#"echo "CHECKPOINT \watch 0.2" | psql & pgbench -n -c 4 -R 300 -T 600; wait"#;
    const END_LOAD: &str = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE datname = 'postgres' AND pid <> pg_backend_pid()";
    database::start(cluster);
    for round in 1..=rounds() {
        let before = cluster.bosun(&psql("SELECT count(*) + 100 FROM pgbench_history"));
        cluster
            .laptop
            .spawn("load", &format!("bosun exec postgres-0 -- sh -c '{LOAD}'"));
        let loaded = format!("SELECT 'load' || 'ed' FROM pgbench_history HAVING count(*) >= {before}");
        cluster.until_it_says(&psql(&loaded), "loaded");
        cluster.bosun("volume backup data-postgres-0 --secret backups --keep last=2");
        cluster.bosun(&psql(END_LOAD));
        cluster.bosun(&psql("UPDATE pgbench_branches SET bbalance = bbalance + 1"));
        cluster.bosun("volume restore data-postgres-0 --force");
        cluster.delete_old_data();
        let restored = database::checked_transactions(cluster);
        assert!(
            restored >= before.parse().unwrap(),
            "round {round} has lost transactions"
        );
    }
    assert_eq!(snapshot_count(cluster, "data-postgres-0"), 2);
    cluster.until_it_says("describe pvc data-postgres-0", " MiB");
}

pub(super) fn a_mapped_file_is_restored_as_of_one_instant(cluster: &Cluster) {
    let number = |text: &str| text.trim_start_matches("intact ").parse::<u64>().unwrap();
    let counter = || number(&cluster.bosun("exec pages-0 -- od -An -tu8 -N8 /data/pages"));
    repositories::start_rest_server(cluster);
    writers::start(cluster, "pages", "python", "python3", include_str!("pages.py"));
    cluster.until_it_says("logs pages-0", "intact");
    for round in 1..=rounds() {
        let before = counter();
        cluster.bosun("volume backup data-pages-0 --secret backups");
        let after = counter();
        cluster.bosun("volume restore data-pages-0 --force");
        cluster.delete_old_data();
        let restored = number(&cluster.until_it_says("logs pages-0", "intact"));
        assert!(
            (before..after).contains(&restored),
            "round {round}: {restored} is not in {before}..{after}"
        );
    }
}

/// The backup of `data-NAME-0` says why it fails, and does not count. Returns what it has printed.
#[track_caller]
fn must_fail(cluster: &Cluster, name: &str, options: &str, text: &str) -> String {
    let output = cluster
        .laptop
        .refuses(&format!("bosun volume backup data-{name}-0 {options}"), text);
    cluster.until_it_says(&format!("describe pvc data-{name}-0"), "Last backup:  never");
    output
}

pub(super) fn a_failed_backup_says_why_and_does_not_count(cluster: &Cluster) {
    const FAILING: [&str; 5] = ["password", "unreadable", "empty", "full-repository", "full-node"];
    let node = cluster.node("node-1");
    let volumes = format!("{}/persistent-volumes", node.data_directory);
    let owner = if cluster.user == User::Root { 0 } else { 65_534 };
    for (directory, size) in [(volumes.as_str(), "100M"), ("/var/lib/small", "1M")] {
        node.machine.run(&format!(
            "mkdir -p {directory}; mount -t tmpfs -o size={size},uid={owner} small {directory}"
        ));
    }
    repositories::start_rest_server(cluster);
    cluster.apply_example("alert.yaml");
    for name in ["good"].iter().chain(&FAILING) {
        writers::start(cluster, name, "busybox", "sh", "sleep 3600");
        if *name != "empty" {
            let script = "date >/data/open; umask 077; head -c 5000000 /dev/urandom >/data/private";
            cluster.bosun(&format!("exec {name}-0 -- sh -c '{script}'"));
        }
    }
    cluster.bosun("volume backup data-good-0 --secret backups");
    cluster.bosun(
        r#"get cronjob data-good-0-backup -o json | jq '{apiVersion, kind: "Job", metadata: {name: "gone"}, spec: .spec.jobTemplate.spec}' |
           sed s/data-good-0/gone/g | bosun apply -f -"#,
    );

    secret(cluster, "wrong", "rest:http://test:secret@repository:8000/", "");
    cluster.bosun("patch secret wrong -p 'stringData: {RESTIC_PASSWORD: wrong}'");
    must_fail(
        cluster,
        "password",
        "--secret wrong",
        "does not open the repository",
    );
    must_fail(
        cluster,
        "unreadable",
        "--secret backups --user 1234",
        "cannot be read",
    );
    must_fail(cluster, "empty", "--secret backups", "has no files");
    cluster.apply(
        "{apiVersion: v1, kind: PersistentVolume, metadata: {name: small},
          spec: {capacity: {storage: 1Mi}, accessModes: [ReadWriteOnce], hostPath: {path: /var/lib/small}}}\n---\n\
         {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: small},
          spec: {volumeName: small, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}",
    );
    secret(cluster, "small", "/repository", "BOSUN_REPOSITORY_CLAIM: small");
    let output = must_fail(cluster, "full-repository", "--secret small", "no space left");
    assert!(
        output.contains("both on node node-1"),
        "no warning of the hostPath: {output}"
    );
    cluster.bosun("exec full-node-0 -- sh -c 'head -c 45000000 /dev/urandom >/data/large'");
    must_fail(cluster, "full-node", "--secret backups", "CloneFailed");
    node.machine
        .run(&format!("head -c 20M /dev/zero >{volumes}/other"));
    let output = cluster
        .laptop
        .refuses("bosun volume restore data-good-0 --force", "does not fit");
    assert!(output.contains("is unchanged"), "{output}");

    assert_eq!(snapshot_count(cluster, "--secret backups"), 1);
    for name in FAILING {
        let job = match name {
            // It fails before the backup begins.
            "password" => "default/bosun-repository-".to_owned(),
            _ => format!("default/data-{name}-0-backup"),
        };
        cluster.until_it_says("logs cronjob/alert --all", &job);
    }
    cluster.until_it_says("logs cronjob/alert --all", "default/gone");
}

/// Whether a file keeps its size for twenty times as long as its writer pauses.
fn stands_still(machine: &Machine, file: &str) -> bool {
    let sizes = machine.run(&format!("stat -c %s {file}; sleep 2; stat -c %s {file}"));
    sizes.lines().next() == sizes.lines().next_back()
}

/// strace holds the copy up until the lease has expired.
pub(super) fn the_end_of_a_copy_thaws_no_pod_without_a_lease(cluster: &Cluster) {
    let node = cluster.node("node-1");
    let machine = node.machine;
    let data = &node.data_directory;
    repositories::start_rest_server(cluster);
    writers::start(
        cluster,
        "ticks",
        "busybox",
        "sh",
        "cd /data; echo started; while echo >>ticks; do sleep 0.1; done",
    );
    let ticks = machine.until(&format!("ls {data}/persistent-volumes/*/files/ticks"));
    let supervisor = machine.run(&format!("pgrep --newest --full 'supervisor .*{data}'"));
    let delay = "-e trace=copy_file_range -e inject=copy_file_range:delay_enter=100s";
    machine.spawn("strace", &format!("strace -f -p {supervisor} {delay}"));
    machine.until("grep attached /run/strace.log");
    cluster.laptop.spawn(
        "backup",
        "bosun volume backup data-ticks-0 --secret backups --freeze 2m",
    );
    machine.until_it_says("cat /run/strace.log", "copy_file_range");
    cluster.while_server_is_silent(|| {
        assert!(stands_still(machine, &ticks), "the pod runs during the copy");
        node.until_leases_have_expired(1);
        machine.stop("strace", "TERM");
        machine.until(&format!(
            "find {data}/persistent-volumes -name ticks -size +0 ! -path {ticks} | grep ."
        ));
        assert!(
            stands_still(machine, &ticks),
            "the end of the copy has thawed a pod without a lease"
        );
    });
    cluster.until_it_says(
        "get events --field-selector involvedObject.name=ticks-0",
        "Resumed",
    );
    assert!(
        !stands_still(machine, &ticks),
        "the pod stays frozen with a new lease"
    );
}
