//! Owns `bosun status`: whether everything is all right, on one screen. It asks for the same reports as the web page's overview.

use super::what_if;
use crate::command_context::CommandContext;
use crate::failure::AlreadyReported;
use crate::output::age;
use crate::output::table::one_line;
use crate::output::terminal::{print_line, print_lines};
use anyhow::Result;
use bosun_client::{Client, Query};
use bosun_core::daily_backups::DailyBackups;
use bosun_core::kinds::node;
use bosun_core::maintenance_window::MaintenanceWindow;
use bosun_core::problems::servers::{ServerFacts, ServerProblem, ServerReport};
use bosun_core::problems::{OUTDATED_SUPERVISOR, TUNNEL_BLOCKED};
use bosun_core::volumes::VolumeBackups;
use bosun_proto::api::NodeLossRequest;
use bosun_proto::core_v1::Node;
use bosun_proto::network::NETWORK_CONDITION;
use bosun_proto::previews_v1::NodeLossReport;
use bosun_proto::{Kind, Time};
use clap::Args as ClapArgs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The screen lists this many problems, and counts the others.
const PROBLEMS_SHOWN: usize = 12;
/// The same for claims without a backup.
const CLAIMS_SHOWN: usize = 5;

/// The arguments of `status`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Exits with 1 if something needs attention. With -n, it shows only the problems of that namespace."
)]
pub struct Args {
    /// `json` is for programs
    #[arg(short, long, value_name = "FORM", value_parser = ["json"])]
    output: Option<String>,
}

/// The answer, as `-o json` prints it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    /// How many things need attention. `problems` may have fewer.
    needing_attention: usize,
    problems: Vec<Problem>,
    servers: Vec<ServerFacts>,
    /// `None` without a leader, and for a person who may not list nodes.
    nodes: Option<Nodes>,
    daily_backups: Option<DailyBackups>,
    volume_backups: Option<VolumeBackups>,
    maintenance_windows: Vec<MaintenanceWindow>,
    is_rehearsal: bool,
    /// Advice, which does not count as a problem. `None` if no server has computed it.
    node_loss: Option<NodeLossReport>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProblemReport {
    items: Vec<Problem>,
    needing_attention: usize,
    daily_backups: Option<DailyBackups>,
    volume_backups: Option<VolumeBackups>,
    #[serde(default)]
    maintenance_windows: Vec<MaintenanceWindow>,
    #[serde(default)]
    is_rehearsal: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Problem {
    kind: String,
    namespace: String,
    name: String,
    reason: String,
    message: String,
    #[serde(skip_serializing)]
    needs_attention: bool,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Nodes {
    total: usize,
    ready: usize,
    /// How many nodes have each version of the agent.
    versions: BTreeMap<String, usize>,
    /// How many Ready nodes have each state of the pod network. Empty until the first Service starts it.
    network: BTreeMap<String, usize>,
    outdated_supervisors: usize,
}

/// Prints the status. Fails if something needs attention.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let status = ask(&context.client()?, context.chosen_namespace()).await?;
    match args.output {
        Some(_) => print_line(&serde_json::to_string_pretty(&status)?)?,
        None => print_lines(status.lines(context.now()))?,
    }
    if status.needing_attention > 0 {
        return Err(AlreadyReported.into());
    }
    Ok(())
}

async fn ask(client: &Client, namespace: Option<&str>) -> Result<Status> {
    let servers: ServerReport = serde_json::from_value(client.document("/ui/servers?versions=true").await?)?;
    let report = problem_report(client, namespace).await?;
    let mut nodes = None;
    let mut node_loss = None;
    if servers.has_leader {
        let request = NodeLossRequest {
            nodes: Vec::new(),
            namespace: namespace.unwrap_or_default().to_owned(),
        };
        node_loss = client.node_loss(request).await.ok();
        match client.list_as::<Node>(Query::new(Kind::Node, "")).await {
            Err(error) if error.reason() == Some("Forbidden") => {}
            listed => nodes = Some(Nodes::count(&listed?, &report.items)),
        }
    }
    let mut problems = server_problems(&servers);
    let needing_attention = problems.len() + report.needing_attention;
    problems.extend(report.items.into_iter().filter(|problem| problem.needs_attention));
    Ok(Status {
        needing_attention,
        problems,
        servers: servers.servers,
        nodes,
        daily_backups: report.daily_backups,
        volume_backups: report.volume_backups,
        maintenance_windows: report.maintenance_windows,
        is_rehearsal: report.is_rehearsal,
        node_loss,
    })
}

async fn problem_report(client: &Client, namespace: Option<&str>) -> Result<ProblemReport> {
    let scope = namespace.map_or_else(String::new, |namespace| format!("namespaces/{namespace}/"));
    let path = format!("/apis/bosun.dev/v1/{scope}problems");
    Ok(serde_json::from_value(client.document(&path).await?)?)
}

/// The open windows that hold a namespace, or with an empty name any namespace.
pub(super) async fn maintenance_windows(client: &Client, namespace: &str) -> Result<Vec<MaintenanceWindow>> {
    let namespace = Some(namespace).filter(|name| !name.is_empty());
    Ok(problem_report(client, namespace).await?.maintenance_windows)
}

fn server_problems(report: &ServerReport) -> Vec<Problem> {
    let problem = |kind: &str, name: &str, reason: &str, message: String| Problem {
        kind: kind.to_owned(),
        name: name.to_owned(),
        reason: reason.to_owned(),
        message,
        ..Problem::default()
    };
    if !report.has_leader {
        let why = if report.outage.is_empty() {
            "the servers elect one just now"
        } else {
            &report.outage
        };
        return vec![problem("Cluster", "", "NoLeader", why.to_owned())];
    }
    let of_server = |server: &ServerFacts| {
        let found = server.problem()?;
        let message = match found {
            ServerProblem::Silent => format!(
                "it {} at {}; see `bosun servers`",
                found.predicate(),
                server.address
            ),
            ServerProblem::StateDiffers | ServerProblem::DamagedLog => format!("it {}", found.predicate()),
        };
        Some(problem("Server", &server.name, found.reason(), message))
    };
    report.servers.iter().filter_map(of_server).collect()
}

impl Nodes {
    fn count(nodes: &[Arc<Node>], problems: &[Problem]) -> Self {
        let mut counts = Self::default();
        for node in nodes {
            let metadata = node.metadata.as_ref();
            let problem = problems.iter().find(|problem| {
                problem.kind == "Node" && metadata.is_some_and(|own| own.name == problem.name)
            });
            let reason = problem.map(|problem| problem.reason.as_str());
            counts.total += 1;
            counts.outdated_supervisors += usize::from(reason == Some(OUTDATED_SUPERVISOR));
            if let Some(info) = &node::status(node).node_info {
                let version = info.kubelet_version.split("bosun.").last().unwrap_or_default();
                *counts.versions.entry(version.to_owned()).or_default() += 1;
            }
            if node::is_ready(node) {
                counts.ready += 1;
                let network = node::condition(node, NETWORK_CONDITION).map(|said| said.reason.as_str());
                if let Some(state) = reason.filter(|reason| *reason == TUNNEL_BLOCKED).or(network) {
                    *counts.network.entry(state.to_owned()).or_default() += 1;
                }
            }
        }
        counts
    }
}

impl Status {
    fn lines(&self, now: Time) -> Vec<String> {
        let mut lines = vec![format!("Servers:  {}", self.describe_servers())];
        if let Some(nodes) = &self.nodes {
            let supervisors = match nodes.outdated_supervisors {
                0 => String::new(),
                count => format!("; outdated supervisors: {count}"),
            };
            let versions = tally(&nodes.versions, "none");
            lines.push(format!(
                "Nodes:    {} of {} Ready; versions: {versions}{supervisors}",
                nodes.ready, nodes.total
            ));
            lines.push(format!(
                "Network:  {}",
                tally(&nodes.network, "not started; the first Service starts it")
            ));
        }
        // A person without a role for the whole cluster is not told about its backups.
        if self.nodes.is_some() || self.daily_backups.is_some() {
            lines.push(format!(
                "Backups:  {} (objects only, not the data of volumes)",
                describe_backups(self.daily_backups.as_ref(), now)
            ));
        }
        if let Some(volumes) = self.volume_backups.as_ref().filter(|volumes| volumes.claims > 0) {
            lines.push(format!("Volumes:  {}", describe_volumes(volumes, now)));
        }
        if let Some(report) = self
            .node_loss
            .as_ref()
            .filter(|report| report.total_nodes > Some(0))
        {
            let details = if report.losses.is_empty() {
                ""
            } else {
                "; see `bosun what-if`"
            };
            lines.push(format!(
                "Failover: the cluster {}{details}",
                what_if::summary(report)
            ));
        }
        for window in &self.maintenance_windows {
            lines.push(format!("Paused:   {}", one_line(&window.to_string())));
        }
        if self.is_rehearsal {
            lines.push("Copy:     this cluster is a rehearsal, so it runs no CronJobs".to_owned());
        }
        lines.extend(self.problem_lines());
        lines
    }

    fn problem_lines(&self) -> Vec<String> {
        let mut lines = vec![match self.needing_attention {
            0 => "\nNothing needs attention.".to_owned(),
            1 => "\n1 thing needs attention:".to_owned(),
            count => format!("\n{count} things need attention:"),
        }];
        for Problem {
            kind,
            namespace,
            name,
            reason,
            message,
            ..
        } in self.problems.iter().take(PROBLEMS_SHOWN)
        {
            let slash = if namespace.is_empty() { "" } else { "/" };
            let subject = format!("{kind} {namespace}{slash}{name}");
            lines.push(format!(
                "  {}: {reason}: {}",
                subject.trim_end(),
                one_line(message)
            ));
        }
        if self.needing_attention > PROBLEMS_SHOWN {
            lines.push(format!(
                "  {} more; see `bosun ui`, or add -o json",
                self.needing_attention - PROBLEMS_SHOWN
            ));
        }
        lines
    }

    fn describe_servers(&self) -> String {
        let describe = |server: &ServerFacts| {
            let role = match (server.leader, server.voter) {
                (true, _) => ", leads",
                (false, true) => "",
                (false, false) => ", does not vote yet",
            };
            format!(
                "{} ({}{role})",
                server.name,
                server.version.as_deref().unwrap_or("version unknown")
            )
        };
        let all: Vec<String> = self.servers.iter().map(describe).collect();
        let spare = if self.servers.len() < 3 {
            "; it takes three to survive the loss of one"
        } else {
            ""
        };
        all.join(", ") + spare
    }
}

/// Such as `Degraded on 1, Routed on 2`.
fn tally(counts: &BTreeMap<String, usize>, if_empty: &str) -> String {
    let parts: Vec<String> = counts
        .iter()
        .map(|(word, count)| format!("{word} on {count}"))
        .collect();
    if parts.is_empty() {
        if_empty.to_owned()
    } else {
        parts.join(", ")
    }
}

fn describe_backups(backups: Option<&DailyBackups>, now: Time) -> String {
    let Some(backups) = backups else {
        return "off; `bosun backup --daily` turns them on".to_owned();
    };
    let last = backups.last_time.map_or_else(
        || "none yet".to_owned(),
        |time| format!("{} ago", age::short((now.seconds - time.seconds).max(0))),
    );
    let place = backups.destination.as_deref().unwrap_or("only on the servers");
    let failure = backups
        .failure
        .as_ref()
        .map(|failure| format!("; {}", one_line(failure)));
    format!("{last}, {place}{}", failure.unwrap_or_default())
}

fn describe_volumes(volumes: &VolumeBackups, now: Time) -> String {
    let mut parts = vec![format!(
        "{} of {} claims backed up",
        volumes.backed_up, volumes.claims
    )];
    parts.extend(volumes.oldest_backup_time.map(|time| {
        format!(
            "the oldest backup {} ago",
            age::short((now.seconds - time.seconds).max(0))
        )
    }));
    let named = &volumes.without_backup[..volumes.without_backup.len().min(CLAIMS_SHOWN)];
    if !named.is_empty() {
        let more = match volumes.claims - volumes.backed_up - named.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        parts.push(format!(
            "no backup of {}{more}; see `bosun volume backup --help`",
            named.join(", ")
        ));
    }
    parts.join("; ")
}
