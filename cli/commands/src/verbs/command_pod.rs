//! The pod that runs a command from the command line, for `run`, `create cronjob` and `import`.

use anyhow::Result;
use bosun_client::Client;
use bosun_proto::core_v1::Node;
use bosun_proto::scalars::Quantity;
use clap::Args as ClapArgs;
use serde_json::{Map, Value, json};
use std::path::{Path, PathBuf};

/// Where and how a command runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, ClapArgs)]
pub struct CommandPod {
    /// The image [default: none, for nodes that run host processes]
    #[arg(long)]
    pub image: Option<String>,
    /// Only on this node
    #[arg(long, value_name = "NAME")]
    pub(super) node: Option<String>,
    /// An environment variable; may be given several times
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair)]
    pub(super) env: Vec<(String, String)>,
    /// The working directory
    #[arg(short, long, value_name = "FOLDER")]
    pub workdir: Option<PathBuf>,
    /// Requests and limits of each pod, such as cpu=2,memory=1Gi,nvidia.com/gpu=1
    #[arg(long, value_name = "AMOUNTS", value_delimiter = ',', value_parser = resource)]
    pub(super) resources: Vec<(String, String)>,
    /// How often the command runs again after it fails or its node dies
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(super) retries: u16,
}

impl CommandPod {
    /// Says that the chosen node does not exist, if that is certain. The user may lack the right to read nodes.
    pub(super) async fn absent_node(&self, client: &Client) -> Option<String> {
        let node = self.node.as_ref()?;
        let error = client.get_as::<Node>("", node).await.err()?;
        error
            .is_not_found()
            .then(|| format!("there is no node {node:?}; `bosun get nodes` lists them"))
    }

    /// The spec of a Job that runs `command`. Fails if the working directory is relative, and the current one is gone.
    pub(super) fn job_spec(&self, command: &[String]) -> Result<Value> {
        let is_relative = command
            .first()
            .is_some_and(|program| program.contains('/') && !program.starts_with('/'));
        let here = (is_relative && self.image.is_none()).then_some(Path::new("."));
        let command: Value = command.iter().map(|word| literal(word)).collect();
        let mut container = json!({"name": "main", "command": command});
        if let Some(image) = &self.image {
            container["image"] = json!(image);
        }
        if !self.env.is_empty() {
            let variables = self.env.iter();
            container["env"] = variables
                .map(|(name, value)| json!({"name": name, "value": literal(value)}))
                .collect();
        }
        if let Some(workdir) = self.workdir.as_deref().or(here) {
            container["workingDir"] = json!(std::path::absolute(workdir)?.to_string_lossy());
        }
        if !self.resources.is_empty() {
            let amounts = self.resources.iter();
            let amounts: Map<_, _> = amounts
                .map(|(name, amount)| (name.clone(), json!(amount)))
                .collect();
            container["resources"] = json!({"requests": amounts, "limits": amounts});
        }
        let mut pod = json!({"restartPolicy": "Never", "containers": [container]});
        if let Some(node) = &self.node {
            // With nodeName, the pod would not wait for room on the node.
            let term = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
            pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
                json!({"nodeSelectorTerms": [term]});
        }
        Ok(json!({"backoffLimit": self.retries, "template": {"spec": pod}}))
    }
}

/// Escapes `$(NAME)` and `$$`, which the agent would replace. `$HOME` stays readable.
pub(super) fn literal(text: &str) -> String {
    let mut escaped = String::new();
    for char in text.chars() {
        if matches!(char, '$' | '(') && escaped.ends_with('$') {
            escaped.push('$');
        }
        escaped.push(char);
    }
    escaped
}

pub(super) fn pair(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = parts.ok_or("write it as NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn resource(text: &str) -> Result<(String, String), String> {
    let (name, string) = pair(text)?;
    let quantity = Quantity { string };
    quantity.amount().map_err(|error| error.to_string())?;
    Ok((name, quantity.string))
}
