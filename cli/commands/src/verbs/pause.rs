//! Owns `bosun pause`: sets and ends maintenance windows.

use crate::command_context::CommandContext;
use crate::output::terminal::print_line;
use anyhow::Result;
use bosun_client::{Client, PatchKind, Query};
use bosun_core::cron::TimeZones;
use bosun_core::kinds::cron_job::{CatchUp, Options};
use bosun_core::kinds::{cron_job, job};
use bosun_core::maintenance_window::{CLUSTER_WINDOW_ANNOTATION, MaintenanceWindow, WINDOW_ANNOTATION};
use bosun_proto::Time;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Namespace;
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Key, Kind, Resource as _};
use clap::Args as ClapArgs;
use serde_json::json;
use std::time::Duration;

/// A longer window is probably a slip in the unit.
const WINDOW_MAX: Duration = Duration::from_hours(31 * 24);
/// How many of the Jobs that go on are named.
const JOBS_NAMED_MAX: usize = 10;

/// The arguments of `pause`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "No CronJob starts a run in that time, not even a triggered one. Running Jobs and the Jobs of Notifications go on, and \
                  spec.suspend stays as it is. Afterwards, each CronJob catches up by its own rules.\n\nExamples:\n  bosun pause -A --for 2h \
                  --reason 'database upgrade'\n  bosun pause shop billing --for 30m --reason migration\n  bosun pause -A --end"
)]
pub struct Args {
    /// The namespaces; the current one if left out
    #[arg(value_name = "NAMESPACE", conflicts_with = "all_namespaces")]
    namespaces: Vec<String>,
    /// All namespaces, also those that are created meanwhile
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    all_namespaces: bool,
    /// For how long from now, such as 90m
    #[arg(long = "for", value_name = "SPAN", value_parser = span, required_unless_present = "end")]
    span: Option<Duration>,
    /// Why, for everybody who sees the window
    #[arg(long, value_name = "TEXT", required_unless_present = "end")]
    reason: Option<String>,
    /// End the window now
    #[arg(long, conflicts_with_all = ["span", "reason"])]
    end: bool,
}

fn span(text: &str) -> Result<Duration, String> {
    crate::duration::parse_validity(
        text,
        WINDOW_MAX,
        "a window lasts from 1s to 31d; `bosun suspend` has no end",
    )
}

/// Sets or ends the window of each namespace.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    let (annotation, names) = match args.namespaces.as_slice() {
        _ if args.all_namespaces => (CLUSTER_WINDOW_ANNOTATION, vec![SETTINGS_NAMESPACE.to_owned()]),
        [] => (WINDOW_ANNOTATION, vec![context.namespace().to_owned()]),
        names => (WINDOW_ANNOTATION, names.to_vec()),
    };
    let keys = names
        .iter()
        .map(|name| Key::new(Kind::Namespace, "", name))
        .collect::<Vec<_>>();
    crate::minimum_version::require(&client).await?;
    // Before any write, so that a misspelt name leaves no namespace paused.
    for key in &keys {
        client.patch(key, PatchKind::Merge, &json!({}), true).await?;
    }
    let window = args
        .span
        .zip(args.reason)
        .map(|(span, reason)| MaintenanceWindow {
            namespace: String::new(),
            until: context.now().plus(span).whole_seconds(),
            reason,
            by: String::new(),
        });
    let patch = json!({"metadata": {"annotations": {annotation: window.as_ref().map(MaintenanceWindow::to_annotation)}}});
    for key in &keys {
        let before = client.get_as::<Namespace>("", &key.name).await?;
        let written = client.patch(key, PatchKind::Merge, &patch, false).await?;
        let scope = if args.all_namespaces { "" } else { &*key.name };
        match Namespace::from_object(&written.object)
            .and_then(|found| MaintenanceWindow::stored(found, annotation))
        {
            Some(window) => {
                print_line(&window.to_string())?;
                if let Some(earlier) = MaintenanceWindow::stored(&before, annotation)
                    .filter(|earlier| earlier.until > window.until)
                {
                    context
                        .terminal
                        .warning(&format!("this shortens an earlier window: {earlier}"));
                }
                name_active_jobs(context, &client, scope).await;
                name_lost_runs(context, &client, scope, window.until).await;
            }
            None if scope.is_empty() => print_line("the window of all namespaces is over")?,
            None => print_line(&format!("the window of {scope} is over"))?,
        }
        if args.end {
            for other in super::status::maintenance_windows(&client, scope).await? {
                let options = if other.namespace.is_empty() {
                    "-A"
                } else {
                    &other.namespace
                };
                context.terminal.warning(&format!(
                    "{other}; `bosun pause {options} --end` ends that window"
                ));
            }
        }
    }
    Ok(())
}

/// Warns of each CronJob that is due in the window, and will not catch up after it.
async fn name_lost_runs(context: &CommandContext, client: &Client, namespace: &str, until: Time) {
    let cron_jobs = client
        .list_as::<CronJob>(Query::new(Kind::CronJob, namespace))
        .await;
    let time_zones = TimeZones::default();
    for found in cron_jobs.unwrap_or_default() {
        let spec = cron_job::spec(&found);
        let deadline = match Options::of(&found).catch_up {
            CatchUp::None => Some(0),
            CatchUp::Latest | CatchUp::All => spec.starting_deadline_seconds,
        };
        let due = cron_job::next_start(&found, context.now(), &time_zones);
        if let Some((due, _)) = due
            .zip(deadline)
            .filter(|(due, deadline)| due.plus_seconds(*deadline) < until)
        {
            let metadata = found.metadata();
            context.terminal.warning(&format!(
                "cronjob/{0} in {1} will lose its run of {due}, because it does not catch up that late; `bosun trigger cronjob/{0} -n {1}` \
                 queues one for the end of the window",
                metadata.name, metadata.namespace
            ));
        }
    }
}

/// Somebody who pauses CronJobs wants to know when nothing runs any more.
async fn name_active_jobs(context: &CommandContext, client: &Client, namespace: &str) {
    let mut jobs = client
        .list_as::<Job>(Query::new(Kind::Job, namespace))
        .await
        .unwrap_or_default();
    jobs.retain(|found| job::outcome_of(found).is_none() && cron_job::owner_name(found.metadata()).is_some());
    let names = jobs.iter().take(JOBS_NAMED_MAX).map(|found| {
        let metadata = found.metadata();
        format!("{}/{}", metadata.namespace, metadata.name)
    });
    let more = (jobs.len() > JOBS_NAMED_MAX).then(|| format!("and {} more", jobs.len() - JOBS_NAMED_MAX));
    if !jobs.is_empty() {
        let names = names.chain(more).collect::<Vec<_>>().join(", ");
        context
            .terminal
            .note(&format!("These Jobs had started before, and go on: {names}"));
    }
}
