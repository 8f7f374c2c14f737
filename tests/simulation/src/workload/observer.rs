//! Watches every server from the side, without ever being harmed itself, and waits at the end until all is well.

use std::sync::Arc;
use std::time::Duration;

use bosun_client::{ApiError, ChangeKind, Client, Query, RetryTimeout, Step};
use bosun_proto::{Kind, Object};
use futures::future::try_join_all;
use tokio::time::{sleep, timeout};

use super::custom_resources::counters;
use super::keys::repeat_keys;
use super::operator::{Operator, all_vote};
use super::restore::restore;
use super::services::wrong_backends;
use super::settled::{unsettled, wrong_pods};
use crate::evidence::{Evidence, Listed, Seen};
use crate::settings::CONVERGENCE_MAX;
use crate::shape::Feature;
use crate::world::elapsed;

/// The longest time from convergence until the servers have stopped writing. The lost pods of a ReplicaSet are removed 40 s after
/// their node is back.
const REST_WITHIN: Duration = Duration::from_mins(1);

/// How often the end is looked for.
const LOOK: Duration = Duration::from_millis(250);

/// The kinds whose objects change all the time. The others are only compared at the end.
const WATCHED: [Kind; 11] = [
    Kind::LostPod,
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
const AWAITED: [Kind; 7] = [
    Kind::LostPod,
    Kind::Job,
    Kind::StatefulSet,
    Kind::Deployment,
    Kind::ReplicaSet,
    Kind::Pod,
    Kind::Node,
];

/// Ends once everything is well again and at rest, or when it should have been.
pub(crate) async fn observe(operator: &Operator) {
    let (shape, evidence) = (operator.shape(), &operator.evidence);
    for address in shape.addresses() {
        let client = client(operator, &address);
        for query in queries(operator, &WATCHED) {
            tokio::spawn(follow(
                client.clone(),
                address.clone(),
                query,
                Arc::clone(evidence),
            ));
        }
    }
    sleep(shape.faults_end).await;
    if !converges(operator).await {
        return;
    }
    read_due_times(operator).await;
    if shape.has(Feature::Payments) {
        super::payments::read_records(operator).await;
    }
    if shape.has(Feature::Restore) {
        evidence.notes().missing = Some("the restore has not ended".to_owned());
        restore(operator).await;
        if shape.has(Feature::Keys) {
            repeat_keys(operator).await;
        }
        if !converges(operator).await {
            return;
        }
    }
    let is_restless = !comes_to_rest(operator).await;
    evidence.notes().is_restless = is_restless;
}

/// Waits until everything is well, but at most for [`CONVERGENCE_MAX`].
async fn converges(operator: &Operator) -> bool {
    operator.evidence.notes().missing = Some("the servers do not answer".to_owned());
    let converging = async {
        loop {
            sleep(LOOK).await;
            // Before the lists: what is done later is not in them.
            let at_work = operator.evidence.notes().at_work;
            let (listed, missing) = look(operator, at_work).await;
            let mut notes = operator.evidence.notes();
            (notes.listed, notes.missing) = (listed, missing);
            if notes.missing.is_none() {
                return;
            }
        }
    };
    timeout(CONVERGENCE_MAX, converging).await.is_ok()
}

/// Notes what each server says about the due times of the frequent CronJob. This comes before a restore, which begins without records.
async fn read_due_times(operator: &Operator) {
    if !operator.shape().has(Feature::CronJobs) {
        return;
    }
    for server in operator.shape().survivor_addresses() {
        let request = bosun_proto::api::FindJobRecordsRequest {
            cron_job: crate::settings::CRON_JOB.to_owned(),
            with_due_times: true,
            ..Default::default()
        };
        // A server that does not answer has no answers, which breaks the invariant.
        let found = client(operator, &server)
            .job_records(request)
            .await
            .unwrap_or_default();
        operator.evidence.notes().due_times.insert(server, found.records);
    }
}

/// Whether the version of the state stands still for a while. Long runs wait longer, and so find slower loops.
async fn comes_to_rest(operator: &Operator) -> bool {
    let (query, quiet) = (&Query::new(Kind::Namespace, ""), operator.shape().faults_end / 6);
    let version =
        || operator.until_done(|client| async move { Ok(client.list(query).await?.resource_version) });
    let (deadline, mut before) = (elapsed() + REST_WITHIN, version().await);
    loop {
        let is_last = elapsed() >= deadline;
        sleep(quiet).await;
        let after = version().await;
        if after == before || is_last {
            return after == before;
        }
        before = after;
    }
}

/// For all objects of these kinds, and for the run's custom objects.
fn queries(operator: &Operator, kinds: &[Kind]) -> Vec<Query> {
    let custom = operator.shape().has(Feature::CustomResources).then(counters);
    kinds
        .iter()
        .map(|kind| Query::new(*kind, ""))
        .chain(custom)
        .collect()
}

fn client(operator: &Operator, address: &str) -> Client {
    let client = Client::new(&operator.host, &[address.to_owned()]).expect("an address");
    client.with_retry_timeout(RetryTimeout(operator.shape().healed() * 2))
}

/// Notes what one server tells of one kind.
async fn follow(client: Client, address: String, query: Query, evidence: Arc<Evidence>) {
    let mut follow = client.follow(query);
    loop {
        match follow.next().await {
            Ok(Step::Change(change)) if change.kind != ChangeKind::Deleted => {
                let version = change.object.metadata().resource_version.parse();
                evidence.notes().seen.push(Seen {
                    server: address.clone(),
                    version: version.expect("a version is a number"),
                    at: elapsed(),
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
async fn look(operator: &Operator, at_work: usize) -> (Vec<Listed>, Option<String>) {
    let servers = operator.shape().survivor_addresses();
    let missing_first = first_missing(&client(operator, &servers[0])).await;
    let missing_first =
        missing_first.or_else(|| (at_work > 0).then(|| format!("{at_work} clients are at work")));
    if missing_first.is_some() {
        return (Vec::new(), missing_first);
    }
    let lists = servers.iter().map(|server| everything(operator, server));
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
async fn everything(operator: &Operator, address: &str) -> Result<Vec<Listed>, String> {
    let client = client(operator, address);
    let silent = |error: ApiError| format!("{address} does not answer: {error}");
    if !all_vote(&client, &operator.shape().survivors())
        .await
        .map_err(silent)?
    {
        return Err(format!("not all servers vote, says {address}"));
    }
    let mut all = Vec::new();
    // Two at a time, because all machines take steps while a list is under way.
    for pair in queries(operator, Kind::ALL).chunks(2) {
        let lists = try_join_all(pair.iter().map(|query| client.list(query)))
            .await
            .map_err(silent)?;
        all.extend(pair.iter().zip(lists).map(|(query, list)| Listed {
            server: address.to_owned(),
            kind: query.kind,
            version: list.resource_version,
            objects: list.items,
        }));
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
