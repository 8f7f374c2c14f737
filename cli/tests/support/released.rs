//! Copies of what released versions have stored. Each folder of `cli/tests/released/` was written by the program of that commit.

use std::process::Command;

use crate::cluster::Cluster;
use crate::program::text;

pub(crate) const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");

/// A server on a copy of the data directory of this release. The data gets older with each day, so nothing may expire.
pub(crate) fn open(release: &str) -> Cluster {
    let mut cluster = Cluster::not_started();
    unpack(&cluster, &format!("{release}/server.tar.gz"));
    cluster.start_server("--keep-logs 36500d");
    cluster
}

/// Unpacks an archive into the cluster's directory. The files get the current time, because an agent removes old images.
pub(crate) fn unpack(cluster: &Cluster, archive: &str) {
    let archive = format!("{RELEASED}/{archive}");
    let into = text(&cluster.place.path(""));
    let unpacked = Command::new("tar")
        .args(["--no-same-owner", "-m", "-xzf", &archive, "-C", &into])
        .status();
    assert!(unpacked.expect("tar runs").success());
}
