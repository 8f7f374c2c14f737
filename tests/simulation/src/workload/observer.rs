//! Watches every server from the side, without ever being harmed itself, and waits at the end until all is well.

use std::sync::Arc;
use std::time::Duration;

use bosun_client::{ApiError, ChangeKind, Client, Query, RetryTimeout, Step};
use bosun_host::Host;
use bosun_proto::{Kind, Object};
use futures::future::try_join_all;
use tokio::time::sleep;

use super::operator::all_vote;
use super::services::wrong_backends;
use super::settled::{unsettled, wrong_pods};
use crate::evidence::{Evidence, Listed, Seen};
use crate::programs::addresses;
use crate::settings::{HEALED, SAFETY};
use crate::world::{Machine, elapsed};

/// How often the end is looked for.
const LOOK: Duration = Duration::from_millis(250);

/// The kinds whose objects change all the time. The others are only compared at the end.
const WATCHED: [Kind; 10] = [
    Kind::Pod,
    Kind::Job,
    Kind::CronJob,
    Kind::ReplicaSet,
    Kind::Deployment,
    Kind::Node,
    Kind::Event,
    Kind::ConfigMap,
    Kind::PersistentVolume,
    Kind::Service,
];

/// The kinds that have a state to wait for, those first that take longest.
const AWAITED: [Kind; 6] = [
    Kind::Job,
    Kind::StatefulSet,
    Kind::Deployment,
    Kind::ReplicaSet,
    Kind::Pod,
    Kind::Node,
];

/// Ends once everything is well again, or when it should have been.
pub(crate) async fn observe(machine: Machine, evidence: Arc<Evidence>) -> turmoil::Result {
    let host = machine.host();
    for address in addresses() {
        let client = client(&host, &address);
        for kind in WATCHED {
            tokio::spawn(follow(
                client.clone(),
                address.clone(),
                kind,
                Arc::clone(&evidence),
            ));
        }
    }
    sleep(SAFETY).await;
    loop {
        sleep(LOOK).await;
        // Before the lists: what is done later is not in them.
        let at_work = evidence.notes().at_work;
        let (listed, missing) = look(&host).await;
        let missing = missing.or_else(|| (at_work > 0).then(|| format!("{at_work} clients are at work")));
        let is_over = missing.is_none() || elapsed() > HEALED;
        let mut notes = evidence.notes();
        notes.listed = listed;
        notes.missing = missing;
        if is_over {
            return Ok(());
        }
    }
}

fn client(host: &Host, address: &str) -> Client {
    let client = Client::new(host, &[address.to_owned()]).expect("an address");
    client.with_retry_timeout(RetryTimeout(HEALED * 2))
}

/// Notes what one server tells of one kind.
async fn follow(client: Client, address: String, kind: Kind, evidence: Arc<Evidence>) {
    let mut follow = client.follow(Query::new(kind, ""));
    loop {
        match follow.next().await {
            Ok(Step::Change(change)) if change.kind != ChangeKind::Deleted => {
                let version = change.object.metadata().resource_version.parse();
                evidence.notes().seen.push(Seen {
                    server: address.clone(),
                    version: version.expect("a version is a number"),
                    object: change.object,
                });
            }
            Ok(_) => {}
            Err(_) => sleep(LOOK).await,
        }
    }
}

/// All objects as each server lists them, and what is not yet as it has to be. Long lists take long, so they are only made when
/// short ones show nothing that is missing.
async fn look(host: &Host) -> (Vec<Listed>, Option<String>) {
    let servers = addresses();
    let missing_first = first_missing(&client(host, &servers[0])).await;
    if missing_first.is_some() {
        return (Vec::new(), missing_first);
    }
    let lists = servers.iter().map(|server| everything(host, server));
    match try_join_all(lists).await {
        Err(silent) => (Vec::new(), Some(silent)),
        Ok(lists) => {
            let listed: Vec<Listed> = lists.into_iter().flatten().collect();
            let missing = missing(&listed);
            (listed, missing)
        }
    }
}

/// The first thing that is not yet as it has to be, as one server knows it.
async fn first_missing(client: &Client) -> Option<String> {
    for kind in AWAITED {
        let found = match client.list(&Query::new(kind, "")).await {
            Ok(list) => list.items.iter().find_map(unsettled),
            Err(error) => Some(format!("a server does not list: {error}")),
        };
        if found.is_some() {
            return found;
        }
    }
    None
}

/// All objects as one server lists them. The error says that it does not answer, or that not all servers vote.
async fn everything(host: &Host, address: &str) -> Result<Vec<Listed>, String> {
    let client = client(host, address);
    let silent = |error: ApiError| format!("{address} does not answer: {error}");
    if !all_vote(&client).await.map_err(silent)? {
        return Err(format!("not all servers vote, says {address}"));
    }
    let mut all = Vec::new();
    for kind in Kind::ALL {
        let list = client.list(&Query::new(*kind, "")).await.map_err(silent)?;
        all.push(Listed {
            server: address.to_owned(),
            kind: *kind,
            version: list.resource_version,
            objects: list.items,
        });
    }
    Ok(all)
}

/// What is not yet as it has to be; `None` when nothing is.
fn missing(listed: &[Listed]) -> Option<String> {
    let first = listed.first()?;
    let behind = listed.iter().find(|other| other.version != first.version);
    if let Some(other) = behind {
        let (here, there) = (&first.server, &other.server);
        return Some(format!(
            "{here} is at version {}, {there} at {}",
            first.version, other.version
        ));
    }
    let of_one = listed.iter().filter(|listed| listed.server == first.server);
    let objects: Vec<&Object> = of_one.flat_map(|listed| &listed.objects).collect();
    let unsettled = objects.iter().copied().find_map(unsettled);
    unsettled
        .or_else(|| wrong_pods(&objects))
        .or_else(|| wrong_backends(&objects))
}
