//! Jobs of one pod: how many per second, and how long each waits for a node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bosun_client::{Client, Query, Step};
use bosun_core::kinds::controller_of;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Resource};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::cluster::ScaleCluster;
use super::objects::{SINGLE, job};
use super::table::{Figure, Figures};
use crate::machine::per_second;
use crate::statistics::Sorted;

const NAMESPACE: &str = "single-pods";
/// How many clients submit Jobs, each one after the other.
const CLIENTS: usize = 200;
/// How long they do that.
const TIME: Duration = Duration::from_secs(20);
/// A pod that has no node by then never gets one.
const BOUND_MAX: Duration = Duration::from_mins(1);

/// The clients that wait for the pod of a Job to get its node, by the name of the Job.
type Waiting = Arc<Mutex<BTreeMap<String, oneshot::Sender<Instant>>>>;

fn lock(waiting: &Waiting) -> MutexGuard<'_, BTreeMap<String, oneshot::Sender<Instant>>> {
    waiting.lock()
}

/// Has many clients submit Jobs, each as soon as the pod of its last one is bound.
pub(super) async fn measure(cluster: &mut ScaleCluster) -> anyhow::Result<Figures> {
    cluster.create_namespace(NAMESPACE).await?;
    let waiting = Waiting::default();
    let mut watching = JoinSet::new();
    bosun_host::spawn_in(
        &mut watching,
        watch(cluster.client().clone(), Arc::clone(&waiting)),
    );
    let end = Instant::now() + TIME;
    let mut running = JoinSet::new();
    for number in 0..CLIENTS {
        let client = cluster.clients[number % cluster.clients.len()].clone();
        bosun_host::spawn_in(&mut running, submit(client, number, Arc::clone(&waiting), end));
    }
    let mut times = Vec::new();
    while let Some(client) = running.join_next().await {
        times.extend(client??);
    }
    ensure!(!times.is_empty(), "no pod was bound within {TIME:?}");
    let rate = per_second(times.len(), TIME);
    let p99 = Sorted::new(times).percentile(99);
    Ok(Figures::from([(
        Figure::SinglePods,
        format!("{rate:.0}/s, p99 {p99:.0?}"),
    )]))
}

/// Submits one Job after the other until `end`. Returns how long each waited for its node.
async fn submit(
    client: Client,
    number: usize,
    waiting: Waiting,
    end: Instant,
) -> anyhow::Result<Vec<Duration>> {
    let mut times = Vec::new();
    loop {
        let name = format!("client-{number}-{}", times.len());
        let (sender, bound) = oneshot::channel();
        lock(&waiting).insert(name.clone(), sender);
        let start = Instant::now();
        client.create(&job(NAMESPACE, &name, SINGLE), false).await?;
        let bound = timeout(BOUND_MAX, bound).await;
        let bound_at =
            bound.with_context(|| format!("the pod of {name} got no node within {BOUND_MAX:?}"))??;
        if bound_at > end {
            return Ok(times);
        }
        times.push(bound_at.saturating_duration_since(start));
    }
}

/// Tells the clients when their pods get a node.
async fn watch(client: Client, waiting: Waiting) {
    let mut pods = client.follow(Query::new(Kind::Pod, NAMESPACE));
    while let Ok(step) = pods.next().await {
        let Step::Change(change) = step else { continue };
        let Some(pod) = Pod::from_object(&change.object) else {
            continue;
        };
        let is_bound = pod.spec.as_ref().is_some_and(|spec| !spec.node_name.is_empty());
        if let Some(job) = controller_of(pod.metadata()).filter(|_| is_bound)
            && let Some(client) = lock(&waiting).remove(&job.name)
        {
            // An error means that the client has given up.
            client.send(Instant::now()).unwrap_or_default();
        }
    }
}
