//! Owns `bosun rollout`: how new pods of a Deployment, a StatefulSet or a DaemonSet replace old ones, and its revisions.

mod revisions;
mod status;

use super::change::change;
use super::choice::Choice;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::names::{qualified, reference};
use crate::output::terminal::print_line;
use anyhow::{Result, bail};
use bosun_client::Client;
use bosun_core::kinds::deployment;
use bosun_proto::{Key, Kind, Object, Resource as _, Time};
use clap::{Args as ClapArgs, Subcommand};
use serde_json::{Value, json};

/// The kinds that replace their pods when the template changes.
const KINDS: [Kind; 3] = [Kind::Deployment, Kind::StatefulSet, Kind::DaemonSet];
/// The annotation of pod templates that `restart` changes. Source: kubectl.
const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The arguments of `rollout`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "A change of the pod template of a Deployment, a StatefulSet or a DaemonSet begins a rollout.\n\nExamples:\n  bosun rollout \
                  status deploy/web\n  bosun rollout history sts/db\n  bosun rollout undo deploy/web\n  bosun rollout restart ds/log"
)]
pub struct Args {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Show how far a rollout is, until it has come to its end
    Status(status::Args),
    /// Show the revisions that it is possible to go back to
    History(revisions::HistoryArgs),
    /// Go back to an earlier revision
    Undo(revisions::UndoArgs),
    /// Replace all pods by new ones, step by step
    Restart(Chosen),
    /// Let changes of a Deployment's pod template wait
    Pause(Chosen),
    /// Roll out what has waited
    Resume(Chosen),
}

/// The objects that a command is about.
#[derive(Debug, ClapArgs)]
struct Chosen {
    /// deployment/NAME..., statefulset/NAME, daemonset/NAME, or deployments with -l or --all
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    #[command(flatten)]
    choice: Choice,
}

impl Args {
    /// Whether it changes objects.
    pub fn is_change(&self) -> bool {
        !matches!(self.what, What::Status(_) | What::History(_))
    }
}

/// Shows or steers rollouts.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    match args.what {
        What::Status(args) => status::run(context, args).await,
        What::History(args) => revisions::show(context, args).await,
        What::Undo(args) => revisions::undo(context, args).await,
        What::Restart(chosen) => {
            let now = context.now();
            let patch = |object: &Object| restart(object, now).map(Some);
            change_all(
                context,
                &chosen,
                "restart",
                patch,
                ["restarted", "already restarted"],
            )
            .await
        }
        What::Pause(chosen) => {
            let patch = |object: &Object| set_paused(object, true);
            change_all(context, &chosen, "pause", patch, ["paused", "already paused"]).await
        }
        What::Resume(chosen) => {
            let patch = |object: &Object| set_paused(object, false);
            change_all(context, &chosen, "resume", patch, ["resumed", "not paused"]).await
        }
    }
}

impl Chosen {
    /// The keys of the objects. `purpose` completes "name the deployments to".
    async fn keys(&self, context: &CommandContext, client: &Client, purpose: &str) -> Result<Vec<Key>> {
        let keys = self.choice.keys(context, client, &self.words, purpose).await?;
        if let Some(other) = keys.iter().find(|key| !KINDS.contains(&key.kind)) {
            let kind = qualified(other.kind);
            let message =
                format!("a {kind} has no rollouts; a deployment, a statefulset and a daemonset have");
            return Err(UsageError::new(message).into());
        }
        if keys.is_empty() {
            context.terminal.note(&format!("Nothing to {purpose}."));
        }
        Ok(keys)
    }
}

/// Changes each object by the merge patch that `patch_for` makes for it. The last words are for those that were
/// changed, and for those that were right already.
async fn change_all(
    context: &CommandContext,
    chosen: &Chosen,
    purpose: &str,
    patch_for: impl Fn(&Object) -> Result<Option<Value>>,
    [done, unchanged]: [&str; 2],
) -> Result<()> {
    let client = context.client()?;
    for key in chosen.keys(context, &client, purpose).await? {
        let name = reference(key.kind, &key.name);
        let written = change(&client, &key, false, &patch_for).await?;
        let word = match written {
            Some(written) => {
                context.warn_all(&name, &written.warnings);
                done
            }
            None => unchanged,
        };
        print_line(&format!("{name} {word}"))?;
    }
    Ok(())
}

/// Only Deployments can be paused.
fn set_paused(object: &Object, paused: bool) -> Result<Option<Value>> {
    let Object::Deployment(deployment) = object else {
        bail!(
            "a {} cannot be paused; a deployment can",
            qualified(object.kind())
        );
    };
    let is_paused = deployment::spec(deployment).paused;
    Ok((is_paused != paused).then(|| json!({"spec": {"paused": paused}})))
}

/// New pods differ from the old ones by an annotation with the time.
fn restart(object: &Object, now: Time) -> Result<Value> {
    check_not_paused(object)?;
    let template = json!({"metadata": {"annotations": {RESTARTED_AT: serde_json::to_value(now)?}}});
    Ok(json!({"spec": {"template": template}}))
}

/// What begins a rollout would have no effect on a Deployment that is paused.
fn check_not_paused(object: &Object) -> Result<()> {
    if let Object::Deployment(deployment) = object
        && deployment::spec(deployment).paused
    {
        let name = reference(Kind::Deployment, &deployment.metadata().name);
        bail!("{name} is paused; `bosun rollout resume {name}` lets it go on");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_changes_the_template_and_a_pause_only_once() {
        let deployment = |paused: bool| {
            let value = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"paused": paused}});
            Object::from_json(value).unwrap().0
        };
        let (running, paused) = (deployment(false), deployment(true));
        let patch = restart(&running, Time::from_seconds(0)).unwrap();
        let time = patch.pointer("/spec/template/metadata/annotations/kubectl.kubernetes.io~1restartedAt");
        assert_eq!(time, Some(&json!("1970-01-01T00:00:00Z")));
        let refused = restart(&paused, Time::from_seconds(0)).unwrap_err().to_string();
        assert!(
            refused.contains("bosun rollout resume deployment.apps/web"),
            "{refused}"
        );
        assert_eq!(set_paused(&paused, true).unwrap(), None);
        let pause = set_paused(&running, true).unwrap();
        assert_eq!(pause, Some(json!({"spec": {"paused": true}})));
    }
}
