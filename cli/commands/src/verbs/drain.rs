//! Owns `bosun drain`: cordons a node, and evicts the pods on it so that their owners recreate them elsewhere. Pods of
//! DaemonSets stay, because they belong to the node.

use super::cordon;
use super::delete::{AwaitedDeletion, gone};
use crate::command_context::CommandContext;
use crate::output::terminal::print_line;
use anyhow::{Result, bail};
use bosun_client::{ApiError, Client, Deleted, Query, Step};
use bosun_core::admission::node_leave::{DrainDecision, DrainOptions};
use bosun_core::kinds::{self, controller_of};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Resource, meta_v1};
use clap::Args as ClapArgs;
use futures::future::try_join_all;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How long a pod that its budget holds is left alone before it is asked for again.
const BUDGET_PAUSE: Duration = Duration::from_secs(1);

/// The arguments of `drain`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun drain worker-1 --wait-for-jobs\n  bosun drain worker-1 --force --grace-period 10 --timeout 5m"
)]
pub struct Args {
    /// The nodes; node/NAME does, too
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
    /// Let the pods of Jobs finish first, instead of evicting them. An eviction fails a Job that has no retry left
    #[arg(long)]
    wait_for_jobs: bool,
    /// Also pods that have no owner: nobody recreates them
    #[arg(long)]
    force: bool,
    /// Changes nothing: the pods of DaemonSets always stay. `kubectl drain` needs it
    #[arg(long = "ignore-daemonsets", hide = true)]
    _ignore_daemonsets: bool,
    /// Also pods that keep data in an emptyDir, which is lost
    #[arg(long)]
    delete_emptydir_data: bool,
    /// Seconds a pod may take to end; -1 for what the pod says
    #[arg(long, value_name = "SECONDS", default_value_t = -1, allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(-1..))]
    grace_period: i64,
    /// Delete the pods instead of evicting them: PodDisruptionBudgets are not asked
    #[arg(long)]
    disable_eviction: bool,
    /// How long to wait; 0 waits for ever
    #[arg(long, value_name = "SPAN", default_value = "0", value_parser = crate::duration::parse)]
    timeout: Duration,
}

/// Drains the nodes, one after the other.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    for node in &args.nodes {
        let node = cordon::node_name(node);
        cordon::set(context, &client, node, true).await?;
        let all = drain(context, &client, node, &args);
        if args.timeout.is_zero() {
            all.await?;
        } else if let Ok(result) = tokio::time::timeout(args.timeout, all).await {
            result?;
        } else {
            bail!(
                "not all pods of node \"{node}\" were gone after {} s; evicted pods go on ending, all others \
                 keep running, and the node stays cordoned",
                args.timeout.as_secs()
            );
        }
        print_line(&format!("node/{node} drained"))?;
    }
    Ok(())
}

async fn drain(context: &CommandContext, client: &Client, node: &str, args: &Args) -> Result<()> {
    let query = Query::new(Kind::Pod, "").fields(&format!("spec.nodeName={node}"));
    // The Jobs come first, because they may need a database on this node.
    if args.wait_for_jobs {
        let mut others = client.list_as::<Pod>(query.clone()).await?;
        others.retain(|pod| unfinished_job(pod).is_none());
        // The user should not wait for hours only to be refused.
        check_may_drain(node, &others, args)?;
        until_jobs_have_left(context, client, query.clone()).await?;
    }
    // A cordon does not stop pods that name their node, so the pods are listed after the wait.
    let pods = client.list_as::<Pod>(query).await?;
    check_may_drain(node, &pods, args)?;
    let evicted = choose(context, &pods, args);
    try_join_all(evicted.iter().map(|pod| evict(context, client, pod, args))).await?;
    Ok(())
}

/// The pods to evict. Warns of those that stay, and of what an eviction loses.
fn choose(context: &CommandContext, pods: &[Arc<Pod>], args: &Args) -> Vec<Arc<Pod>> {
    let mut evicted = Vec::new();
    for pod in pods {
        let name = full_name(pod);
        match decide(pod, args) {
            DrainDecision::Evicted(warning) => {
                if let Some(warning) = warning {
                    context.terminal.warning(&format!("deleting {warning}: {name}"));
                }
                if let Some(job) = unfinished_job(pod) {
                    context.terminal.warning(&format!(
                        "evicting {name} fails job/{job} unless it has a retry left; --wait-for-jobs lets Jobs finish"
                    ));
                }
                evicted.push(Arc::clone(pod));
            }
            DrainDecision::Left(what) => context.terminal.warning(&format!("ignoring {what}: {name}")),
            DrainDecision::Kept(..) => {}
        }
    }
    evicted
}

/// Fails if some of the pods may be deleted only with an option that the user has not given.
fn check_may_drain(node: &str, pods: &[Arc<Pod>], args: &Args) -> Result<()> {
    let mut kept: Vec<(String, Vec<String>)> = Vec::new();
    for pod in pods {
        if let DrainDecision::Kept(what, option) = decide(pod, args) {
            let reason = format!("cannot delete {what} (use {option} to override)");
            match kept.iter_mut().find(|(other, _)| *other == reason) {
                Some((_, names)) => names.push(full_name(pod)),
                None => kept.push((reason, vec![full_name(pod)])),
            }
        }
    }
    if kept.is_empty() {
        return Ok(());
    }
    let reasons: Vec<String> = kept
        .iter()
        .map(|(reason, names)| format!("{reason}: {}", names.join(", ")))
        .collect();
    bail!(
        "unable to drain node \"{node}\", which stays cordoned: {}",
        reasons.join("; ")
    )
}

fn full_name(pod: &Pod) -> String {
    format!("{}/{}", pod.metadata().namespace, pod.metadata().name)
}

fn decide(pod: &Pod, args: &Args) -> DrainDecision {
    let options = DrainOptions {
        force: args.force,
        delete_emptydir_data: args.delete_emptydir_data,
    };
    options.decide(pod)
}

/// The name of the pod's Job, unless the pod has finished.
fn unfinished_job(pod: &Pod) -> Option<&str> {
    let job = controller_of(pod.metadata()).filter(|owner| owner.kind == Kind::Job.info().kind)?;
    (!kinds::pod::is_finished(pod)).then_some(&job.name)
}

/// Waits until no pod of this query is the unfinished pod of a Job, and says once for each Job that it waits for it.
async fn until_jobs_have_left(context: &CommandContext, client: &Client, query: Query) -> Result<()> {
    let mut pods = client.follow(query);
    while !matches!(pods.next().await?, Step::CaughtUp) {}
    let mut told = BTreeSet::new();
    loop {
        let jobs = pods.known().iter().filter_map(|(key, pod)| {
            let job = unfinished_job(Pod::from_object(pod)?)?;
            Some(format!("job/{job} in the namespace {}", key.namespace))
        });
        let jobs: BTreeSet<String> = jobs.collect();
        if jobs.is_empty() {
            if !told.is_empty() {
                context
                    .terminal
                    .note("The Jobs have left the node. Their finished pods are evicted with the others.");
            }
            return Ok(());
        }
        for job in jobs.difference(&told) {
            context.terminal.note(&format!("Waiting for {job}."));
        }
        told = jobs;
        pods.next().await?;
    }
}

/// Ends a pod, as soon as its budgets allow it, and waits until it is gone.
async fn evict(context: &CommandContext, client: &Client, pod: &Pod, args: &Args) -> Result<()> {
    let metadata = pod.metadata();
    print_line(&format!("evicting pod {}", full_name(pod)))?;
    let key = Key::new(Kind::Pod, &metadata.namespace, &metadata.name);
    let options = meta_v1::DeleteOptions {
        grace_period_seconds: (args.grace_period >= 0).then_some(args.grace_period),
        preconditions: Some(meta_v1::Preconditions {
            uid: Some(metadata.uid.clone()),
            ..Default::default()
        }),
        ..Default::default()
    };
    match end(context, client, &key, options, args.disable_eviction).await {
        Ok(deleted) if deleted.gone => {}
        Ok(_) => {
            let uid = metadata.uid.clone();
            gone(client, &AwaitedDeletion { key, uid }).await?;
        }
        // Gone already, or another one of its name.
        Err(error) if error.is_not_found() || error.is_conflict() => {}
        Err(error) => return Err(error.into()),
    }
    Ok(print_line(&format!("pod/{} evicted", metadata.name))?)
}

/// Asks for a pod's end until it may begin.
async fn end(
    context: &CommandContext,
    client: &Client,
    key: &Key,
    options: meta_v1::DeleteOptions,
    disable_eviction: bool,
) -> Result<Deleted, ApiError> {
    if disable_eviction {
        return client.delete(key, options).await;
    }
    let mut told = false;
    loop {
        match client.evict(&key.namespace, &key.name, options.clone()).await {
            Err(error) if error.is_held_by_budget() => {
                if !told {
                    context.terminal.warning(&format!("waiting, since {error}"));
                }
                told = true;
                tokio::time::sleep(BUDGET_PAUSE).await;
            }
            other => return other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_proto::Object;
    use serde_json::{Value, json};

    fn pod(owner: Option<&str>, volume: Option<Value>, phase: &str) -> Arc<Pod> {
        let owners = owner.map(
            |kind| json!([{"apiVersion": "v1", "kind": kind, "name": "o", "uid": "u", "controller": true}]),
        );
        let (object, unknown) = Object::from_json(json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "p", "namespace": "default", "ownerReferences": owners.unwrap_or(json!([]))},
            "spec": {"containers": [{"name": "a"}], "volumes": volume.map_or(json!([]), |volume| json!([volume]))},
            "status": {"phase": phase},
        }))
        .expect("a pod");
        assert!(unknown.is_empty());
        Arc::clone(Pod::from_object(&object).expect("a pod"))
    }

    #[test]
    fn what_would_be_lost_is_deleted_only_with_leave() {
        let args = |force, data| Args {
            nodes: Vec::new(),
            wait_for_jobs: false,
            force,
            _ignore_daemonsets: false,
            delete_emptydir_data: data,
            grace_period: -1,
            disable_eviction: false,
            timeout: Duration::ZERO,
        };
        let (none, all) = (args(false, false), args(true, true));
        let data = json!({"name": "d", "emptyDir": {}});
        let bare = "Pods that declare no controller";
        for (pod, without, with) in [
            (
                pod(Some("Job"), None, "Running"),
                DrainDecision::Evicted(None),
                DrainDecision::Evicted(None),
            ),
            (
                pod(None, None, "Running"),
                DrainDecision::Kept(bare, "--force"),
                DrainDecision::Evicted(Some(bare)),
            ),
            (
                pod(None, Some(data.clone()), "Succeeded"),
                DrainDecision::Evicted(None),
                DrainDecision::Evicted(None),
            ),
            (
                pod(Some("ReplicaSet"), Some(data), "Running"),
                DrainDecision::Kept("Pods with local storage", "--delete-emptydir-data"),
                DrainDecision::Evicted(None),
            ),
            (
                pod(
                    Some("ReplicaSet"),
                    Some(json!({"name": "h", "hostPath": {"path": "/"}})),
                    "Running",
                ),
                DrainDecision::Evicted(None),
                DrainDecision::Evicted(None),
            ),
            (
                pod(Some("DaemonSet"), None, "Running"),
                DrainDecision::Left("Pods managed by a DaemonSet"),
                DrainDecision::Left("Pods managed by a DaemonSet"),
            ),
        ] {
            assert_eq!((decide(&pod, &none), decide(&pod, &all)), (without, with));
        }
    }

    #[test]
    fn nodes_are_named_with_or_without_their_kind() {
        for word in ["n-1", "node/n-1", "no/n-1", "nodes/n-1"] {
            assert_eq!(cordon::node_name(word), "n-1");
        }
    }
}
