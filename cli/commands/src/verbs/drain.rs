//! Owns `bosun drain`: cordons a node, and evicts the pods on it so that their owners recreate them elsewhere.
//! [`bosun_core::admission::drain`] decides which pods go, and when.

use super::cordon;
use crate::command_context::CommandContext;
use crate::output::terminal::print_line;
use crate::progress::until_done;
use anyhow::{Context as _, Result, bail};
use bosun_client::{Client, Query};
use bosun_core::admission::drain::{DrainOptions, DrainStep, stays, unfinished_job};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Resource, meta_v1};
use clap::Args as ClapArgs;
use futures::future::{join_all, try_join_all};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The arguments of `drain`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun drain worker-1\n  bosun drain worker-1 --wait-for-jobs\n  bosun drain worker-1 --force --grace-period 10 --timeout 5m"
)]
pub struct Args {
    /// The nodes; node/NAME does, too
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
    /// Let all Jobs on the node finish first, and not only those that would not be retried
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
    /// How long to wait for each node; 0 waits for ever, which is the default with --wait-for-jobs
    #[arg(long, value_name = "SPAN", default_value = "1h", default_value_if("wait_for_jobs", "true", "0"), value_parser = crate::duration::parse)]
    timeout: Duration,
}

/// Drains the nodes, one after the other.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    for node in &args.nodes {
        let node = cordon::node_name(node);
        cordon::set(context, &client, node, true).await?;
        let mut drain = Drain {
            context,
            client: &client,
            args: &args,
            pods: Query::new(Kind::Pod, "").fields(&format!("spec.nodeName={node}")),
            evictions: None,
        };
        let timeout = if args.timeout.is_zero() {
            Duration::MAX
        } else {
            args.timeout
        };
        let drained = until_done(context, timeout, async || drain.step().await).await;
        drained.with_context(|| format!("unable to drain node \"{node}\", which stays cordoned"))?;
        print_line(&format!("node/{node} drained"))?;
    }
    Ok(())
}

/// The drain of one node.
struct Drain<'a> {
    context: &'a CommandContext,
    client: &'a Client,
    args: &'a Args,
    pods: Query,
    /// The pods that have to go; `None` while the drain waits for Jobs. No pod is added later, because the replacement of a pod that names
    /// its node comes back in spite of the cordon.
    evictions: Option<Vec<Eviction>>,
}

struct Eviction {
    pod: Arc<Pod>,
    is_accepted: bool,
}

impl Drain<'_> {
    /// Does what is possible now. Returns what the drain waits for, or an empty text.
    async fn step(&mut self) -> Result<String> {
        let pods = self.client.list_as::<Pod>(self.pods.clone()).await?;
        let mut evictions = match self.evictions.take() {
            Some(evictions) => evictions,
            None => match self.next_step(&pods).await {
                DrainStep::Refuse(obstacles) => bail!("{}", obstacles.join("; ")),
                DrainStep::Wait(jobs) => return Ok(jobs),
                DrainStep::Evict(chosen) => self.announce(&pods, chosen)?,
            },
        };
        let present: BTreeSet<&str> = pods.iter().map(|pod| pod.metadata().uid.as_str()).collect();
        for gone in evictions.extract_if(.., |eviction| {
            !present.contains(eviction.pod.metadata().uid.as_str())
        }) {
            print_line(&format!("pod/{} evicted", gone.pod.metadata().name))?;
        }
        let held = try_join_all(evictions.iter_mut().map(|eviction| self.evict(eviction))).await?;
        let ending = evictions
            .first()
            .map(|eviction| format!("{} has not ended", eviction.pod.key()));
        self.evictions = Some(evictions);
        Ok(held.into_iter().flatten().next().or(ending).unwrap_or_default())
    }

    async fn next_step(&self, pods: &[Arc<Pod>]) -> DrainStep {
        let keys: BTreeSet<Key> = pods.iter().filter_map(|pod| unfinished_job(pod)).collect();
        let jobs = keys
            .iter()
            .map(|key| self.client.get_as::<Job>(&key.namespace, &key.name));
        // The drain waits for a Job that it cannot read, as a user may evict pods without that permission.
        let jobs: Vec<Arc<Job>> = join_all(jobs).await.into_iter().flatten().collect();
        let options = DrainOptions {
            force: self.args.force,
            delete_emptydir_data: self.args.delete_emptydir_data,
            wait_for_jobs: self.args.wait_for_jobs,
        };
        options.next_step(pods, &jobs, self.context.now())
    }

    /// Says which pods go and which stay.
    fn announce(&self, pods: &[Arc<Pod>], chosen: Vec<(Arc<Pod>, Option<&str>)>) -> Result<Vec<Eviction>> {
        let terminal = &self.context.terminal;
        let full_name = |pod: &Pod| format!("{}/{}", pod.metadata().namespace, pod.metadata().name);
        for pod in pods.iter().filter(|pod| stays(pod)) {
            terminal.warning(&format!(
                "ignoring Pods managed by a DaemonSet: {}",
                full_name(pod)
            ));
        }
        let mut evictions = Vec::new();
        for (pod, warning) in chosen {
            print_line(&format!("evicting pod {}", full_name(&pod)))?;
            if let Some(warning) = warning {
                terminal.warning(&format!("{}: {warning}", pod.key()));
            }
            evictions.push(Eviction {
                pod,
                is_accepted: false,
            });
        }
        Ok(evictions)
    }

    /// Asks for the end of a pod, unless the servers have accepted that. Returns why a budget holds the pod.
    async fn evict(&self, eviction: &mut Eviction) -> Result<Option<String>> {
        if eviction.is_accepted {
            return Ok(None);
        }
        let key = eviction.pod.key();
        let options = meta_v1::DeleteOptions {
            grace_period_seconds: (self.args.grace_period >= 0).then_some(self.args.grace_period),
            preconditions: Some(meta_v1::Preconditions {
                uid: Some(eviction.pod.metadata().uid.clone()),
                ..Default::default()
            }),
            ..Default::default()
        };
        let answer = if self.args.disable_eviction {
            self.client.delete(&key, options).await
        } else {
            self.client.evict(&key.namespace, &key.name, options).await
        };
        match answer {
            Ok(_) => eviction.is_accepted = true,
            Err(error) if error.is_held_by_budget() => return Ok(Some(error.to_string())),
            // The pod is gone, or another pod has its name. The next step sees that.
            Err(error) if error.is_not_found() || error.is_conflict() => {}
            Err(error) => return Err(error.into()),
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_drain_that_waits_for_all_jobs_has_no_timeout() {
        for (options, seconds) in [
            ("", 3_600),
            ("--wait-for-jobs", 0),
            ("--wait-for-jobs --timeout 5s", 5),
        ] {
            let words = ["drain", "n1"].into_iter().chain(options.split_whitespace());
            let matches = Args::augment_args(clap::Command::new("drain")).get_matches_from(words);
            assert_eq!(matches.get_one("timeout"), Some(&Duration::from_secs(seconds)));
        }
    }

    #[test]
    fn nodes_are_named_with_or_without_their_kind() {
        for word in ["n-1", "node/n-1", "no/n-1", "nodes/n-1"] {
            assert_eq!(cordon::node_name(word), "n-1");
        }
    }
}
