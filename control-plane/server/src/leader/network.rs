//! Records the address ranges once all servers know Services, and keeps the Service that leads to the API.

use std::net::SocketAddrV4;
use std::time::Duration;

use bosun_core::network::{self, RangeSettings};
use bosun_core::state::{Snapshot, Write};
use bosun_host::Host;
use bosun_proto::Kind;
use bosun_proto::network::Ranges;

use super::default_objects::are_stored;
use crate::replica::Replica;

/// The pause between two decisions.
const PAUSE: Duration = Duration::from_secs(1);
/// The same while the cluster has no ranges, and so refuses Services.
const FIRST_PAUSE: Duration = Duration::from_millis(50);

/// Runs until the caller drops it.
pub(super) async fn run(replica: &Replica, host: &Host, settings: RangeSettings) {
    let has_namespaces = replica
        .subscribe()
        .wait_for(|snapshot| snapshot.count(Kind::Namespace) > 0)
        .await
        .is_ok();
    if !has_namespaces {
        return;
    }
    let mut has_warned = false;
    loop {
        let recorded = replica.snapshot().ranges();
        let ranges = settings
            .for_cluster(&replica.snapshot())
            .unwrap_or_else(|reason| {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(reason, "--pod-cidr and --service-cidr have no effect yet");
                }
                recorded.unwrap_or(Ranges::DEFAULT)
            });
        if are_stored(replica, host, |snapshot| {
            writes(replica, snapshot, recorded, ranges)
        })
        .await
            && recorded.is_some_and(|recorded| recorded != ranges)
        {
            tracing::info!(pods = %ranges.pods, services = %ranges.services, "changed the address ranges");
        }
        tokio::time::sleep(if recorded.is_some() { PAUSE } else { FIRST_PAUSE }).await;
    }
}

/// `ranges` was decided when the cluster had `recorded`.
fn writes(replica: &Replica, snapshot: &Snapshot, recorded: Option<Ranges>, ranges: Ranges) -> Vec<Write> {
    if snapshot.ranges() != recorded {
        return Vec::new();
    }
    let members = replica.raft().members().servers;
    let mut servers: Vec<SocketAddrV4> = members
        .iter()
        .filter_map(|member| member.server.address.parse().ok())
        .collect();
    servers.sort_unstable();
    network::writes(snapshot, ranges, &servers)
}
