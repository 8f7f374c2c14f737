//! Owns `bosun top`: what nodes and pods take of processor and memory at the moment.

use crate::any_kind::AnyKind;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::options::Selection;
use crate::output::table::Table;
use crate::output::terminal::print_lines;
use anyhow::{Result, bail};
use bosun_client::{Client, Query};
use bosun_core::kinds::node;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::scalars::Quantity;
use bosun_proto::{Key, Kind, Resource as _};
use clap::{Args as ClapArgs, ValueEnum};
use serde_json::Value;
use std::collections::BTreeSet;

/// Where the servers answer with the usage. The form is that of Kubernetes' metrics server.
const METRICS: &str = "/apis/metrics.k8s.io/v1beta1";
/// What each of the two is called on the command line.
const NODES: [&str; 3] = ["nodes", "node", "no"];
const PODS: [&str; 3] = ["pods", "pod", "po"];

/// The arguments of `top`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Agents measure every 15 seconds, so a pod that has just started is missing.\n\nExamples:\n  bosun top\n  bosun top pods -A \
                  --sort-by=memory\n  bosun top pods -l app=web --containers"
)]
pub struct Args {
    /// nodes or pods
    #[arg(value_name = "KIND", default_value = "nodes")]
    kind: String,
    /// Only the one with this name
    #[arg(value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    selection: Selection,
    /// Put those first that take the most
    #[arg(long, value_name = "RESOURCE")]
    sort_by: Option<SortKey>,
    /// Each container of the pods
    #[arg(long)]
    containers: bool,
    /// Leave out the headings
    #[arg(long)]
    no_headers: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum SortKey {
    Cpu,
    Memory,
}

/// What something takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Usage {
    /// Thousandths of a processor.
    cpu_milli: i64,
    memory_bytes: i64,
}

/// Usage under its name: namespace, node or pod, container.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Measured {
    namespace: String,
    name: String,
    container: String,
    usage: Usage,
}

/// Shows the usage.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    let kind = args.kind.to_lowercase();
    // People also write node/NAME.
    let (kind, name) = match kind.split_once('/') {
        Some((kind, name)) => (kind.to_owned(), Some(name.to_owned())),
        None => (kind, args.name.clone()),
    };
    let (kind, table) = if NODES.contains(&kind.as_str()) {
        let table = top_nodes(context, &client, &args, name.as_deref()).await?;
        (Kind::Node, table)
    } else if PODS.contains(&kind.as_str()) {
        let table = top_pods(context, &client, &args, name.as_deref()).await?;
        (Kind::Pod, table)
    } else {
        let message = format!("top knows nodes and pods, and not {kind:?}");
        return Err(UsageError::new(message).into());
    };
    if table.is_empty() {
        if let Some(name) = name {
            // A name that does not exist is an error of its own.
            client.get(&Key::new(kind, context.namespace(), name)).await?;
        }
        bail!(
            "nothing is measured yet; that takes 15 seconds after a start, and after a change of the leader"
        );
    }
    Ok(print_lines(table.lines(!args.no_headers))?)
}

async fn top_nodes(
    context: &CommandContext,
    client: &Client,
    args: &Args,
    name: Option<&str>,
) -> Result<Table> {
    let nodes = client
        .list_as::<Node>(context.query(&AnyKind::BuiltIn(Kind::Node), &args.selection))
        .await?;
    let mut measured = measurements(&client.document(&format!("{METRICS}/nodes")).await?, false);
    sort(&mut measured, args.sort_by);
    let mut table = Table::new(["Name", "CPU", "CPU%", "Memory", "Memory%"]);
    for Measured { name: of, usage, .. } in measured {
        let Some(node) = nodes.iter().find(|node| node.metadata().name == of) else {
            continue;
        };
        if name.is_some_and(|name| name != of) {
            continue;
        }
        let available = &node::status(node).allocatable;
        let cpu = available.get("cpu").map_or(0, Quantity::milli);
        let memory = available.get("memory").map_or(0, Quantity::value);
        table.push(vec![
            of,
            cores(usage),
            percent(usage.cpu_milli, cpu),
            mebibytes(usage),
            percent(usage.memory_bytes, memory),
        ]);
    }
    Ok(table)
}

async fn top_pods(
    context: &CommandContext,
    client: &Client,
    args: &Args,
    name: Option<&str>,
) -> Result<Table> {
    let namespace = if args.selection.all_namespaces {
        ""
    } else {
        context.namespace()
    };
    let path = if namespace.is_empty() {
        format!("{METRICS}/pods")
    } else {
        format!("{METRICS}/namespaces/{namespace}/pods")
    };
    let mut measured = measurements(&client.document(&path).await?, args.containers);
    if args.selection.has_selector() {
        let chosen = names_of_pods(
            client,
            context.query(&AnyKind::BuiltIn(Kind::Pod), &args.selection),
        )
        .await?;
        measured.retain(|one| chosen.contains(&(one.namespace.clone(), one.name.clone())));
    }
    if let Some(name) = name {
        measured.retain(|one| one.name == name);
    }
    sort(&mut measured, args.sort_by);
    let namespace = args.selection.all_namespaces.then_some("Namespace");
    let container = args.containers.then_some("Container");
    let headings = namespace.into_iter().chain(["Name"]).chain(container);
    let mut table = Table::new(headings.chain(["CPU", "Memory"]));
    for one in measured {
        let namespace = args.selection.all_namespaces.then_some(one.namespace);
        let container = args.containers.then_some(one.container);
        let names = namespace.into_iter().chain([one.name]).chain(container);
        table.push(names.chain([cores(one.usage), mebibytes(one.usage)]).collect());
    }
    Ok(table)
}

/// Namespaces and names of the pods that a query selects.
async fn names_of_pods(client: &Client, query: Query) -> Result<BTreeSet<(String, String)>> {
    let pods = client.list_as::<Pod>(query).await?;
    let names = pods.iter().map(|pod| {
        let metadata = pod.metadata();
        (metadata.namespace.clone(), metadata.name.clone())
    });
    Ok(names.collect())
}

/// Reads a list of NodeMetrics or PodMetrics. The containers of a pod are added up, unless each is wanted.
fn measurements(list: &Value, each_container: bool) -> Vec<Measured> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut found = Vec::new();
    for item in list["items"].as_array().into_iter().flatten() {
        let measured = |container: String, usage: Usage| Measured {
            namespace: text(&item["metadata"]["namespace"]),
            name: text(&item["metadata"]["name"]),
            container,
            usage,
        };
        let Some(containers) = item["containers"].as_array() else {
            found.push(measured(String::new(), usage_in(item)));
            continue;
        };
        if each_container {
            found.extend(
                containers
                    .iter()
                    .map(|container| measured(text(&container["name"]), usage_in(container))),
            );
        } else {
            let sum = containers
                .iter()
                .map(usage_in)
                .fold(Usage::default(), |sum, usage| Usage {
                    cpu_milli: sum.cpu_milli.saturating_add(usage.cpu_milli),
                    memory_bytes: sum.memory_bytes.saturating_add(usage.memory_bytes),
                });
            found.push(measured(String::new(), sum));
        }
    }
    found
}

fn usage_in(measured: &Value) -> Usage {
    let quantity = |name: &str| Quantity::from(measured["usage"][name].as_str().unwrap_or_default());
    Usage {
        cpu_milli: quantity("cpu").milli(),
        memory_bytes: quantity("memory").value(),
    }
}

/// By name, or the largest first.
fn sort(measured: &mut [Measured], key: Option<SortKey>) {
    measured.sort_by(|one, other| {
        let by_name = (&one.namespace, &one.name).cmp(&(&other.namespace, &other.name));
        match key {
            None => by_name,
            Some(SortKey::Cpu) => other.usage.cpu_milli.cmp(&one.usage.cpu_milli).then(by_name),
            Some(SortKey::Memory) => other
                .usage
                .memory_bytes
                .cmp(&one.usage.memory_bytes)
                .then(by_name),
        }
    });
}

fn cores(usage: Usage) -> String {
    format!("{}m", usage.cpu_milli)
}

fn mebibytes(usage: Usage) -> String {
    format!("{}Mi", usage.memory_bytes >> 20)
}

fn percent(part: i64, of: i64) -> String {
    if of <= 0 {
        return "?".to_owned();
    }
    format!("{}%", part.saturating_mul(100) / of)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn containers_are_added_up_unless_each_is_wanted() {
        let container = |name: &str, cpu: &str, memory: &str| json!({"name": name, "usage": {"cpu": cpu, "memory": memory}});
        let pods = json!({"items": [
            {"metadata": {"name": "a", "namespace": "n"}, "containers": [container("x", "1500000n", "1024Ki"), container("y", "2m", "3Mi")]},
            {"metadata": {"name": "b", "namespace": "n"}, "containers": [container("x", "9m", "1Mi")]},
        ]});
        let mut sums = measurements(&pods, false);
        assert_eq!(
            (cores(sums[0].usage), mebibytes(sums[0].usage)),
            ("4m".into(), "4Mi".into())
        );
        let names =
            |measured: &[Measured]| -> Vec<String> { measured.iter().map(|one| one.name.clone()).collect() };
        sort(&mut sums, Some(SortKey::Cpu));
        assert_eq!(names(&sums), ["b", "a"]);
        sort(&mut sums, Some(SortKey::Memory));
        assert_eq!(names(&sums), ["a", "b"]);
        assert_eq!(measurements(&pods, true).len(), 3);
        let nodes =
            json!({"items": [{"metadata": {"name": "n"}, "usage": {"cpu": "250m", "memory": "1Gi"}}]});
        let node = &measurements(&nodes, true)[0];
        assert_eq!(percent(node.usage.cpu_milli, 2_000), "12%");
        assert_eq!(percent(node.usage.memory_bytes, 0), "?");
    }
}
