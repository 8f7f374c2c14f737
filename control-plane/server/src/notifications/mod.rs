//! Sends the messages of Notifications and the pings of CronJobs, while this server leads.
//!
//! The core decides what is due and what it says (`bosun_controllers::notifications`). This module only waits, sends and records. A message that
//! was sent but not recorded, because the leader has changed, is sent again.

mod client;
mod delivery;
mod sender;

use std::collections::BTreeMap;
use std::future;
use std::sync::Arc;
use std::time::Duration;

use bosun_controllers::notifications::{CENTRAL_NAMESPACE, outages, servers};
use bosun_core::rehearsal;
use bosun_core::state::{Outcome, Snapshot, Write};
use bosun_host::Host;
use bosun_proto::Kind;
use bosun_proto::notifications_v1::Notification;
use tokio::time::sleep;

pub use client::{WebhookCall, WebhookClient, WebhookError};
use sender::Sender;

use crate::replica::Replica;

/// The least time between two looks at the state, so that a busy leader spends little on them.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// How often the leader records which servers answer.
const SERVERS_INTERVAL: Duration = Duration::from_secs(5);
/// A server that this leader has not heard yet counts as silent for at least this time: it is not known whether it answers.
const UNHEARD_MIN: Duration = Duration::from_secs(10);
/// How often a write is decided again if the state has changed meanwhile.
const DECISIONS_MAX: usize = 10;

/// Runs until the caller drops it. Without a client, and in a rehearsal, messages and pings stay here.
pub(crate) async fn run(replica: &Replica, host: &Host, client: Option<&Arc<dyn WebhookClient>>) {
    let sending = async {
        match client.filter(|_| !rehearsal::is_on(&replica.snapshot())) {
            Some(client) => send(replica, host, client).await,
            None => future::pending().await,
        }
    };
    tokio::join!(sending, watch_servers(replica), watch_outages(replica, host));
}

async fn send(replica: &Replica, host: &Host, client: &Arc<dyn WebhookClient>) {
    // Otherwise a new leader could repeat what the previous one has sent.
    while replica.current().await.is_err() {
        sleep(LOOK_INTERVAL).await;
    }
    let mut snapshots = replica.subscribe();
    let mut sender = Sender::new(replica, host, client);
    loop {
        let snapshot = snapshots.borrow_and_update().clone();
        let pause = sender.start_due(&snapshot);
        drop(snapshot);
        let next_look = async {
            sleep(LOOK_INTERVAL).await;
            tokio::select! {
                changed = snapshots.changed() => if changed.is_err() {
                    // The server stops, and so does this task.
                    future::pending::<()>().await;
                },
                () = sleep(pause) => {}
            }
        };
        tokio::select! {
            () = next_look => {}
            () = sender.finish_next() => {}
        }
    }
}

/// Records the outages, if somebody wants to know. A worker scans for them, because this task also runs the controllers.
async fn watch_outages(replica: &Replica, host: &Host) {
    loop {
        let interval = outages::interval(&replica.snapshot());
        sleep(interval).await;
        let snapshot = replica.snapshot();
        if snapshot.count(Kind::Notification) == 0 {
            continue;
        }
        let now = replica.now();
        let scan = move || outages::scan(&snapshot, now);
        match host.workers.run("outage-scan", scan).await {
            Ok(found) => {
                write(replica, |snapshot| {
                    outages::record(snapshot, &found, replica.now())
                })
                .await;
            }
            Err(error) => tracing::warn!(%error, "cannot scan for outages; trying again"),
        }
    }
}

/// Records which servers do not answer or differ, if somebody wants to know.
async fn watch_servers(replica: &Replica) {
    loop {
        sleep(SERVERS_INTERVAL).await;
        let snapshot = replica.snapshot();
        let is_wanted = snapshot
            .all::<Notification>(Some(CENTRAL_NAMESPACE))
            .next()
            .is_some();
        drop(snapshot);
        if is_wanted {
            let silences = silences(replica);
            let members = replica.raft().members().servers.into_iter();
            let differing = members.filter(|member| replica.comparison().differs(member.server_id));
            let differing = differing.map(|member| member.server.name).collect();
            write(replica, |snapshot| {
                servers::record(snapshot, &silences, &differing, replica.now())
            })
            .await;
        }
    }
}

/// How long ago each server has last answered. While one server replaces another, both have the same name, and one of them is enough.
fn silences(replica: &Replica) -> BTreeMap<String, Duration> {
    let since = replica.leadership().borrow().since;
    let led = since.map_or(Duration::ZERO, |since| since.elapsed());
    let mut silences = BTreeMap::new();
    for member in replica.raft().members().servers {
        let silence = member.heard.unwrap_or(led.max(UNHEARD_MIN));
        let known = silences.entry(member.server.name).or_insert(silence);
        *known = silence.min(*known);
    }
    silences
}

/// Proposes what `decide` returns, and decides again if the state has changed meanwhile. False if nothing could be written.
pub(crate) async fn write(replica: &Replica, decide: impl Fn(&Snapshot) -> Vec<Write>) -> bool {
    for _ in 0..DECISIONS_MAX {
        let writes = decide(&replica.snapshot());
        if writes.is_empty() {
            return true;
        }
        match replica.propose(writes).await {
            Ok(Outcome::Applied(_)) => return true,
            Ok(Outcome::Rejected(rejection)) => {
                tracing::debug!(?rejection, "deciding again what to record about a message");
            }
            Err(error) => {
                tracing::debug!(%error, "cannot record what has become of a message");
                return false;
            }
        }
    }
    false
}
