//! Owns `bosun suspend` and `bosun resume`: whether a CronJob starts Jobs, and whether a Job runs pods.

use super::choice::Choice;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::names::{qualified, reference};
use crate::output::terminal::print_line;
use anyhow::Result;
use bosun_client::{Client, PatchKind};
use bosun_core::kinds::cron_job::unstarted::{Cause, Unstarted};
use bosun_core::kinds::{age, cron_job, job};
use bosun_proto::{Kind, Object, Time};
use clap::Args as ClapArgs;
use serde_json::json;

/// A CronJob that was suspended this much earlier than the others was not suspended with them.
const APART_SECONDS: i64 = 600;
/// A CronJob that was suspended this long ago is named in any case.
const LONG_AGO_SECONDS: i64 = 7 * 86_400;

/// The arguments of both.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "A Job that is suspended ends its pods and keeps count of those that have succeeded. A CronJob that is resumed makes up at once \
                  for the latest run that it has missed, unless its startingDeadlineSeconds are over.\n\nExamples:\n  bosun suspend \
                  cronjob/nightly\n  bosun resume cronjob/nightly\n\nFor maintenance, `bosun pause` holds all CronJobs, and resumes none by mistake."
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
    let mut resumed = Vec::new();
    for key in &keys {
        let object = client.get(key).await?;
        set(context, &client, &object, suspend).await?;
        resumed.extend(
            suspended_since(&object)
                .filter(|_| !suspend)
                .map(|since| (key, since)),
        );
    }
    if args.choice.is_all() {
        for (key, since) in long_before(resumed, context.now()) {
            let name = reference(key.kind, &key.name);
            context.terminal.warning(&format!(
                "{name} had been suspended for {}, and runs again; `bosun suspend {name} -n {}` undoes that",
                age::since(Some(since), context.now()),
                key.namespace
            ));
        }
    }
    Ok(())
}

fn suspended_since(object: &Object) -> Option<Time> {
    let Object::CronJob(found) = object else {
        return None;
    };
    let hold = Unstarted::of(found)
        .hold
        .filter(|_| cron_job::spec(found).suspend == Some(true))?;
    (hold.cause == Cause::Suspended).then_some(hold.since)
}

/// Those that were suspended long before the others, or long ago.
fn long_before<K>(mut suspended: Vec<(K, Time)>, now: Time) -> Vec<(K, Time)> {
    let latest = suspended.iter().map(|(_, since)| *since).max().unwrap_or(now);
    let limit = latest
        .plus_seconds(-APART_SECONDS)
        .max(now.plus_seconds(-LONG_AGO_SECONDS));
    suspended.retain(|(_, since)| *since < limit);
    suspended
}

fn verb(suspend: bool) -> &'static str {
    if suspend { "suspend" } else { "resume" }
}

async fn set(context: &CommandContext, client: &Client, object: &Object, suspend: bool) -> Result<()> {
    let key = &object.key();
    let name = reference(key.kind, &key.name);
    let verb = verb(suspend);
    let is_suspended = match object {
        Object::Job(job) if job::outcome_of(job).is_some() => {
            context
                .terminal
                .note(&format!("{name} has ended; nothing to {verb}"));
            return Ok(());
        }
        Object::Job(job) => job::spec(job).suspend,
        Object::CronJob(cron_job) => cron_job::spec(cron_job).suspend,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_not_suspended_with_the_others_is_named() {
        let named = |hours: &[i64]| {
            let suspended = hours.iter().map(|ago| (*ago, Time::from_seconds(-ago * 3_600)));
            let found = long_before(suspended.collect(), Time::from_seconds(0));
            found.into_iter().map(|(ago, _)| ago).collect::<Vec<_>>()
        };
        assert_eq!(named(&[2, 30, 2]), [30]);
        assert_eq!(named(&[30, 30]), [0; 0]);
        assert_eq!(named(&[200]), [200]);
    }
}
