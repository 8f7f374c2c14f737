//! The pod `files-0`, whose claim has files that are hard to copy.

use super::cluster::Cluster;
use super::writers;

pub(super) const CLAIM: &str = "data-files-0";

const WRITE: &str = r#"
mkdir -m 2750 folder; head -c 8M /dev/urandom >folder/large; ln folder/large link; ln -s /nowhere symlink; mkfifo pipe
truncate -s 100M holes; echo end >>holes; chmod 4600 holes; date >"-odd\\n
name"; mkdir closed; touch closed/file
for block in $(seq 0 32 3200); do dd if=/dev/urandom of=closed/image bs=4k count=1 seek=$block status=none; done
ln closed/image closed/same; chmod 400 closed/image; chmod 500 closed"#;

const FINGERPRINT: &str = r#"
find . -mindepth 1 ! -name runs -printf "%p %y %m %U:%G %n %l %Ts\n" -type f -exec cksum {} + | sort
[ "$(du -k holes | cut -f 1)" -lt 10000 ] || echo "the holes are filled"
[ "$(du -k closed/image | cut -f 1)" -lt 1000 ] || echo "the small holes are filled""#;

/// The pod records its starts and stops in the file `runs`. So it writes once more while it stops, which a move must not lose.
pub(super) fn start(cluster: &Cluster) {
    let script = r#"trap "echo stop >>/data/runs; exit" TERM; echo start >>/data/runs; sleep 3600 & wait"#;
    writers::start(cluster, "files", "debian", "bash", script);
}

/// Starts the pod, and writes the files. Returns their fingerprint.
pub(super) fn start_and_write(cluster: &Cluster) -> String {
    start(cluster);
    run(cluster, WRITE);
    fingerprint(cluster)
}

/// Runs a script without single quotes in /data.
#[track_caller]
pub(super) fn run(cluster: &Cluster, script: &str) -> String {
    cluster.bosun(&format!("exec files-0 -- bash -ec 'cd /data; {script}'"))
}

/// The names, types, modes, owners, links, times and checksums, as soon as the pod runs.
#[track_caller]
pub(super) fn fingerprint(cluster: &Cluster) -> String {
    cluster.until_it_says("exec files-0 -- printf %s_%s it runs", "it_runs");
    run(cluster, FINGERPRINT)
}

/// The claim has these files, and no restore or move is left.
#[track_caller]
pub(super) fn check(cluster: &Cluster, expected: &str) {
    assert_eq!(fingerprint(cluster), expected, "the claim has other files");
    cluster.until_it_says(&format!("get pvc {CLAIM}.incoming"), "not found");
}

pub(super) fn volume(cluster: &Cluster) -> String {
    cluster.bosun(&format!("get pvc {CLAIM} -o 'jsonpath={{.spec.volumeName}}'"))
}

pub(super) fn node(cluster: &Cluster) -> String {
    cluster.bosun("get pod files-0 -o 'jsonpath={.spec.nodeName}'")
}

pub(super) fn other_node(cluster: &Cluster) -> &'static str {
    if node(cluster) == "node-1" {
        "node-2"
    } else {
        "node-1"
    }
}
