//! Owns `bosun suspend` and `bosun resume`: whether a CronJob starts Jobs, and whether a Job runs pods.

use super::choice::Choice;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::names::{qualified, reference};
use crate::output::terminal::print_line;
use anyhow::Result;
use bosun_client::{Client, PatchKind};
use bosun_core::kinds::{cron_job, job};
use bosun_proto::{Key, Kind, Object};
use clap::Args as ClapArgs;
use serde_json::json;

/// The arguments of both.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "A Job that is suspended ends its pods and keeps count of those that have succeeded. A CronJob that is resumed makes up at once \
                  for the latest run that it has missed, unless its startingDeadlineSeconds are over.\n\nExamples:\n  bosun suspend \
                  cronjob/nightly\n  bosun suspend cronjobs --all\n  bosun resume cronjob/nightly"
)]
pub struct Args {
    /// cronjob/NAME..., job/NAME..., or a kind with -l or --all
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    #[command(flatten)]
    choice: Choice,
}

/// Suspends the objects.
pub async fn run_suspend(context: &CommandContext, args: Args) -> Result<()> {
    set_all(context, args, true).await
}

/// Resumes the objects.
pub async fn run_resume(context: &CommandContext, args: Args) -> Result<()> {
    set_all(context, args, false).await
}

async fn set_all(context: &CommandContext, args: Args, suspend: bool) -> Result<()> {
    let client = context.client()?;
    let verb = verb(suspend);
    let keys = args.choice.keys(context, &client, &args.words, verb).await?;
    if let Some(other) = keys
        .iter()
        .find(|key| !matches!(key.kind, Kind::CronJob | Kind::Job))
    {
        let kind = qualified(other.kind);
        let message = format!("a {kind} cannot be suspended; a cronjob and a job can");
        return Err(UsageError::new(message).into());
    }
    if keys.is_empty() {
        context.terminal.note(&format!("Nothing to {verb}."));
    }
    for key in &keys {
        set(context, &client, key, suspend).await?;
    }
    Ok(())
}

fn verb(suspend: bool) -> &'static str {
    if suspend { "suspend" } else { "resume" }
}

async fn set(context: &CommandContext, client: &Client, key: &Key, suspend: bool) -> Result<()> {
    let name = reference(key.kind, &key.name);
    let verb = verb(suspend);
    let is_suspended = match client.get(key).await? {
        Object::Job(job) if job::outcome_of(&job).is_some() => {
            context
                .terminal
                .note(&format!("{name} has ended; nothing to {verb}"));
            return Ok(());
        }
        Object::Job(job) => job::spec(&job).suspend,
        Object::CronJob(cron_job) => cron_job::spec(&cron_job).suspend,
        _ => None,
    };
    if is_suspended.unwrap_or(false) == suspend {
        let state = if suspend { "already" } else { "not" };
        return Ok(print_line(&format!("{name} {state} suspended"))?);
    }
    let patch = json!({"spec": {"suspend": suspend}});
    let written = client.patch(key, PatchKind::Merge, &patch, false).await?;
    context.warn_all(&name, &written.warnings);
    let word = if suspend { "suspended" } else { "resumed" };
    Ok(print_line(&format!("{name} {word}"))?)
}
