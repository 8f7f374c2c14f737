//! Asks silent servers whether they have stopped serving because of their data ([`super::rejoin`], [`super::quarantine`]). Such a server
//! answers no message of raft, so the leader would only see that it is silent.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Network;
use bosun_raft::Member;
use futures::future::join_all;
use tokio::time::sleep;

use super::membership_rules::is_alive;
use super::server_client;
use crate::replica::{Replica, ServerFault};

/// The pause between two rounds of questions.
const PAUSE: Duration = Duration::from_secs(2);

/// Keeps the stopped servers in [`Replica::comparison`] up to date while this server leads or no server does. Runs until it is dropped.
pub(super) async fn watch_stopped_servers(replica: Replica, network: Arc<dyn Network>) {
    loop {
        sleep(PAUSE).await;
        let is_responsible = replica.leadership().borrow().leader || replica.outage().borrow().is_some();
        let mut silent = replica.raft().members().servers;
        silent.retain(|member| is_responsible && !is_alive(member));
        let faults = join_all(silent.iter().map(|member| ask(&network, member))).await;
        let mut findings = replica.comparison().findings();
        let mut stopped = BTreeMap::new();
        for (member, fault) in silent.iter().zip(faults) {
            let known = findings.stopped.get(&member.server_id).copied();
            // A server that is switched off is not mended by that.
            let Some(fault) = fault.or(known) else { continue };
            stopped.insert(member.server_id, fault);
            let server = &member.server;
            match fault {
                _ if known == Some(fault) => {}
                ServerFault::DamagedLog => {
                    tracing::warn!(%server, "a server has lost a part of its log, and waits to join again");
                }
                ServerFault::Differs => tracing::error!(
                    %server,
                    "a server has stopped because its state differs, and may have the only copy of acknowledged changes; see \"Servers \
                     differ\" in docs/operate/operations.md"
                ),
            }
        }
        findings.stopped = stopped;
    }
}

async fn ask(network: &Arc<dyn Network>, member: &Member) -> Option<ServerFault> {
    let described = server_client::describe(network, &member.server.address)
        .await
        .ok()?;
    if described.differs {
        return Some(ServerFault::Differs);
    }
    described.has_damaged_log.then_some(ServerFault::DamagedLog)
}
