//! Owns `bosun queue`: what each namespace uses, and who waits, in which order and why.

use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::format::{self, Format};
use crate::output::table::Table;
use crate::output::terminal::{print_line, print_lines};
use anyhow::Result;
use bosun_client::ApiError;
use bosun_core::kinds::age;
use bosun_proto::{Key, Kind, Time};
use bosun_scheduler::QueueReport;
use clap::Args as ClapArgs;
use std::collections::BTreeMap;

const API: &str = "/apis/bosun.dev/v1";

/// The arguments of `queue`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Shows all namespaces if you may list their pods, and otherwise your own.\n\nExamples:\n  bosun queue\n  bosun queue -n research\n  bosun queue -o json"
)]
pub struct Args {
    /// yaml, json or jsonpath=TEMPLATE
    #[arg(short, long, value_name = "FORM", value_parser = format::parse)]
    output: Option<Format>,
    /// In all namespaces, or fail if that is not allowed
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    all_namespaces: bool,
}

/// Shows the shares and the queue.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let format = args.output.unwrap_or_default();
    if matches!(format, Format::Name) {
        return Err(
            UsageError::new("the queue has no output `name`; use yaml, json or jsonpath=TEMPLATE").into(),
        );
    }
    let client = context.client()?;
    let (all, own) = (
        format!("{API}/queue"),
        format!("{API}/namespaces/{}/queue", context.namespace()),
    );
    let is_named = context.global.namespace.is_some();
    if is_named {
        // A mistyped name must not look like an empty queue. Not everybody may read namespaces, so other errors do not count.
        let found = client
            .get(&Key::new(Kind::Namespace, "", context.namespace()))
            .await;
        if let Some(error) = found.err().filter(ApiError::is_not_found) {
            return Err(error.into());
        }
    }
    let mut document = client.document(if is_named { &own } else { &all }).await;
    if !is_named
        && !args.all_namespaces
        && document
            .as_ref()
            .is_err_and(|error| error.reason() == Some("Forbidden"))
    {
        document = client.document(&own).await;
    }
    if !format.is_table() {
        return format.print_document(&document?);
    }
    let report: QueueReport = serde_json::from_value(document?)?;
    if !report.namespaces.is_empty() {
        print_lines(shares(&report).lines(true))?;
        print_line("")?;
    }
    if report.waiting.is_empty() {
        context.terminal.note("Nothing waits.");
    } else {
        print_lines(waiting(&report, context.now()).lines(true))?;
    }
    if report.omitted > 0 {
        context
            .terminal
            .note(&format!("{} more wait behind these.", report.omitted));
    }
    Ok(())
}

fn shares(report: &QueueReport) -> Table {
    let mut table = Table::new(["Namespace", "Weight", "Share", "Running", "Waiting", "Requests"]);
    for namespace in &report.namespaces {
        table.push(vec![
            namespace.name.clone(),
            namespace.weight.to_string(),
            format!("{}% {}", namespace.share_percent, namespace.dominant_resource),
            namespace.running_pods.to_string(),
            namespace.waiting_pods.to_string(),
            requests(&namespace.requests),
        ]);
    }
    table
}

fn waiting(report: &QueueReport, now: Time) -> Table {
    let number = |number: usize| {
        if number == 0 {
            "-".to_owned()
        } else {
            number.to_string()
        }
    };
    let mut table = Table::new(["Turn", "Namespace", "Name", "Pods", "Each", "Age", "Reason"]);
    for entry in &report.waiting {
        table.push(vec![
            number(entry.position.unwrap_or(0)),
            entry.namespace.clone(),
            format!("{}/{}", entry.kind.to_lowercase(), entry.name),
            number(entry.pods),
            requests(&entry.requests),
            age::since(entry.since.parse().ok(), now),
            entry.reason.clone(),
        ]);
    }
    table
}

fn requests(amounts: &BTreeMap<String, String>) -> String {
    let texts: Vec<_> = amounts
        .iter()
        .map(|(resource, amount)| format!("{resource}={amount}"))
        .collect();
    if texts.is_empty() {
        "<none>".to_owned()
    } else {
        texts.join(",")
    }
}
