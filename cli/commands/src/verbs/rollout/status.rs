//! `bosun rollout status`: how far a rollout is, until it has come to its end.

use super::Chosen;
use crate::command_context::CommandContext;
use crate::output::names::reference;
use crate::output::terminal::print_line;
use crate::verbs::ownership::{pod_controllers, pods_of};
use anyhow::{Result, bail};
use bosun_client::{ApiError, ChangeKind, Client, Query, Step};
use bosun_core::kinds::daemon_set::{self, DaemonSetBudget};
use bosun_core::kinds::{deployment, pod, stateful_set};
use bosun_proto::apps_v1::{DaemonSet, Deployment, StatefulSet};
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind, Object};
use clap::Args as ClapArgs;
use std::time::Duration;

/// After this long without progress, say what a pod waits for.
const QUIET_MAX: Duration = Duration::from_secs(5);

/// The servers check what a rollout waits for once a second. So a migration that was just applied again may still count as failed.
const SECOND_LOOK: Duration = Duration::from_secs(2);

/// The arguments of `rollout status`.
#[derive(Debug, ClapArgs)]
pub(super) struct Args {
    #[command(flatten)]
    chosen: Chosen,
    /// How long to wait; 0 for as long as it takes
    #[arg(long, value_name = "SPAN", default_value = "0s", value_parser = crate::duration::parse)]
    timeout: Duration,
    /// Stay until the rollout has come to its end
    #[arg(short, long, default_value_t = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    watch: bool,
}

/// How far a rollout is.
#[derive(Debug, PartialEq, Eq)]
enum Progress {
    /// All pods are new and available.
    Ended,
    /// What it has to do yet.
    GoesOn(String),
    /// It has got no further for too long, and why.
    Hangs(String),
}

/// Follows one rollout after the other.
pub(super) async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    let keys = args.chosen.keys(context, &client, "wait for").await?;
    let all = async {
        for key in &keys {
            follow(&client, key, args.watch).await?;
        }
        anyhow::Ok(())
    };
    if args.timeout.is_zero() {
        return all.await;
    }
    match tokio::time::timeout(args.timeout, all).await {
        Ok(result) => result,
        Err(_) => bail!("still waiting after {} s", args.timeout.as_secs_f64()),
    }
}

async fn follow(client: &Client, key: &Key, stays: bool) -> Result<()> {
    let name = reference(key.kind, &key.name);
    let mut follow = client.follow(Query::new(key.kind, &key.namespace).named(&key.name));
    let mut caught_up = false;
    let (mut told, mut told_obstacle) = (String::new(), String::new());
    loop {
        // The first list may take longer, or end with an error.
        let quiet_max = if caught_up { QUIET_MAX } else { Duration::MAX };
        let Ok(step) = tokio::time::timeout(quiet_max, follow.next()).await else {
            let object = follow.known().get(key).cloned();
            if let Some(object) = object
                && let Some(obstacle) = obstacle(client, object).await?
                && obstacle != told_obstacle
            {
                print_line(&format!("{name}: {obstacle}"))?;
                told_obstacle = obstacle;
            }
            continue;
        };
        let step = step?;
        caught_up |= matches!(step, Step::CaughtUp);
        if !caught_up {
            continue;
        }
        let Some(object) = follow.known().get(key) else {
            let deleted = matches!(&step, Step::Change(change) if change.kind == ChangeKind::Deleted);
            let how = if deleted { "was deleted" } else { "does not exist" };
            bail!("{name} {how}");
        };
        match progress(object) {
            Progress::Ended => return Ok(print_line(&format!("{name} rolled out"))?),
            Progress::Hangs(why) => {
                tokio::time::sleep(SECOND_LOOK).await;
                if matches!(progress(&client.get(key).await?), Progress::Hangs(_)) {
                    bail!("{name} hangs: {why}");
                }
            }
            Progress::GoesOn(what) if what != told => {
                print_line(&format!("{name}: {what}"))?;
                told = what;
            }
            Progress::GoesOn(_) => {}
        }
        if !stays {
            return Ok(());
        }
    }
}

/// What keeps one of the pods from being ready.
async fn obstacle(client: &Client, object: Object) -> Result<Option<String>, ApiError> {
    let all = Query::new(Kind::Pod, &object.metadata().namespace);
    let controllers = pod_controllers(client, object).await?;
    let pods = pods_of(&controllers, client.list_as::<Pod>(all).await?);
    Ok(pods.iter().find_map(|pod| pod::obstacle(pod)))
}

/// Source of when a rollout has come to its end: kubectl.
fn progress(object: &Object) -> Progress {
    let (observed, progress) = match object {
        Object::Deployment(deployment) => {
            let observed = deployment::status(deployment).observed_generation;
            (observed, of_deployment(deployment))
        }
        Object::StatefulSet(set) => (
            stateful_set::status(set).observed_generation,
            of_stateful_set(set),
        ),
        Object::DaemonSet(set) => (daemon_set::status(set).observed_generation, of_daemon_set(set)),
        _ => return Progress::Ended,
    };
    if observed < object.metadata().generation {
        return Progress::GoesOn("the change has not been taken up yet".to_owned());
    }
    progress
}

fn of_deployment(deployment: &Deployment) -> Progress {
    let (spec, status) = (deployment::spec(deployment), deployment::status(deployment));
    if let Some(why) = deployment::hangs(deployment) {
        return Progress::Hangs(why.message.clone());
    }
    let wanted = spec.replicas.unwrap_or(1);
    let (new, available) = (status.updated_replicas, status.available_replicas);
    let old = status.replicas - new;
    let mut left = if new < wanted {
        format!("new pods: {new} of {wanted}")
    } else if old > 0 {
        format!("old pods left: {old}")
    } else if available < new {
        format!("available new pods: {available} of {new}")
    } else {
        return Progress::Ended;
    };
    if spec.paused {
        left.push_str("; it is paused");
    }
    Progress::GoesOn(left)
}

/// Pods below the partition keep their template.
fn of_stateful_set(set: &StatefulSet) -> Progress {
    let (spec, status) = (stateful_set::spec(set), stateful_set::status(set));
    let wanted = stateful_set::ordinals(spec);
    let updated = stateful_set::updated_ordinals(spec);
    let by_hand = updated.is_none();
    in_place(
        (
            status.updated_replicas,
            updated.unwrap_or_else(|| wanted.clone()).len(),
        ),
        (status.available_replicas, wanted.len()),
        by_hand,
    )
}

fn of_daemon_set(set: &DaemonSet) -> Progress {
    let status = daemon_set::status(set);
    let wanted = usize::try_from(status.desired_number_scheduled).unwrap_or(0);
    let budget = daemon_set::update_budget(daemon_set::spec(set), wanted);
    in_place(
        (status.updated_number_scheduled, wanted),
        (status.number_available, wanted),
        budget == DaemonSetBudget::OnDelete,
    )
}

/// Of pods that are replaced each in its place: how many are new and how many are available, each of how many.
fn in_place(new: (i32, usize), available: (i32, usize), by_hand: bool) -> Progress {
    let lacks = |(present, wanted): (i32, usize)| usize::try_from(present).unwrap_or(0) < wanted;
    if lacks(new) {
        let help = if by_hand {
            "; with the strategy OnDelete, a pod is replaced when somebody deletes it"
        } else {
            ""
        };
        Progress::GoesOn(format!("new pods: {} of {}{help}", new.0, new.1))
    } else if lacks(available) {
        Progress::GoesOn(format!("available pods: {} of {}", available.0, available.1))
    } else {
        Progress::Ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn progress_of(generation: i64, paused: bool, status: Value) -> Progress {
        let value = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "generation": generation},
            "spec": {"replicas": 3, "paused": paused}, "status": status,
        });
        progress(&Object::from_json(value).unwrap().0)
    }

    #[test]
    fn pods_that_are_replaced_in_their_places_are_new_and_then_available() {
        let of = |kind: &str, strategy: Value, status: Value| {
            let value = json!({
                "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "x"},
                "spec": {"replicas": 3, "updateStrategy": strategy}, "status": status,
            });
            let (mut object, _) = Object::from_json(value).unwrap();
            bosun_core::kinds::fill_defaults(&mut object);
            progress(&object)
        };
        let status =
            |new: i32, available: i32| json!({"updatedReplicas": new, "availableReplicas": available});
        let partition = json!({"rollingUpdate": {"partition": 2}});
        let goes_on = |what: &str| Progress::GoesOn(what.to_owned());
        let found = of("StatefulSet", json!({}), status(1, 3));
        assert_eq!(found, goes_on("new pods: 1 of 3"));
        let found = of("StatefulSet", partition.clone(), status(1, 2));
        assert_eq!(found, goes_on("available pods: 2 of 3"));
        assert_eq!(of("StatefulSet", partition, status(1, 3)), Progress::Ended);
        let status = json!({"desiredNumberScheduled": 2, "updatedNumberScheduled": 1, "numberAvailable": 2});
        let by_hand = of("DaemonSet", json!({"type": "OnDelete"}), status.clone());
        assert!(matches!(by_hand, Progress::GoesOn(what) if what.contains("somebody deletes it")));
        let found = of("DaemonSet", json!({}), status);
        assert_eq!(found, goes_on("new pods: 1 of 2"));
    }

    #[test]
    fn a_rollout_ends_when_all_pods_are_new_and_available() {
        let status = |replicas: i32, new: i32, available: i32| json!({"observedGeneration": 2, "replicas": replicas, "updatedReplicas": new, "availableReplicas": available});
        for (status, left) in [
            (status(4, 1, 3), "new pods: 1 of 3"),
            (status(4, 3, 3), "old pods left: 1"),
            (status(3, 3, 2), "available new pods: 2 of 3"),
        ] {
            assert_eq!(progress_of(2, false, status), Progress::GoesOn(left.to_owned()));
        }
        assert_eq!(progress_of(2, false, status(3, 3, 3)), Progress::Ended);
        let unseen = progress_of(3, false, status(3, 3, 3));
        assert!(matches!(unseen, Progress::GoesOn(_)), "{unseen:?}");
        let paused = Progress::GoesOn("new pods: 0 of 3; it is paused".to_owned());
        assert_eq!(progress_of(2, true, status(3, 0, 3)), paused);
    }

    #[test]
    fn a_rollout_hangs_when_its_deadline_is_over() {
        let condition = json!({"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded", "message": "no image"});
        let found = progress_of(
            1,
            false,
            json!({"observedGeneration": 1, "conditions": [condition]}),
        );
        assert_eq!(found, Progress::Hangs("no image".to_owned()));
    }
}
