//! Owns `bosun deploy`: the order in which a Compose project comes to the cluster.
//!
//! The import converts the project, and [`plan`] and [`progress`] decide. Each step first looks at the cluster, so a deploy that was
//! interrupted is simply repeated.

mod data;
mod domains;
mod lock;
mod plan;
mod progress;
mod release;
mod sources;
#[cfg(test)]
mod tests;

use super::import::compose::{self, Converted, Definitions, docker, label_of};
use super::shared_options::DryRun;
use super::what_if;
use crate::command_context::CommandContext;
use crate::output::terminal::{print_line, print_lines};
use anyhow::{Context as _, Result, bail};
use bosun_client::{Client, Query};
use bosun_proto::api::NodeLossRequest;
use bosun_proto::{Key, Kind, Object};
use clap::Args as ClapArgs;
use plan::Project;
use serde_json::json;
use sources::DockerVolumes;
use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

/// The arguments of `deploy`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Run it in the project's directory. It needs Docker and Docker Compose 2 or newer. The namespace is named after the \
                  project, unless -n or your login names one.\n\nExamples:\n  bosun deploy\n  bosun deploy --dry-run\n  \
                  bosun deploy -f compose.yaml -f production.yaml\n  bosun deploy -n staging --no-ports"
)]
pub struct Args {
    /// A Compose file; may be given several times [default: the files that Compose finds]
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Also deploy the services of this profile; may be given several times
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
    /// Use the images that Docker has built before
    #[arg(long)]
    no_build: bool,
    /// Publish no port and no domain, as for a staging copy
    #[arg(long)]
    no_ports: bool,
    /// What a new volume does with the data that Docker has for it on this machine [default: refuse to start without it]
    #[arg(long, value_name = "WHAT")]
    docker_volumes: Option<DockerVolumes>,
    /// Copy data that a running container may write to, and let a renamed volume or directory start without its data
    #[arg(long)]
    force: bool,
    /// The image of the temporary pod that fills volumes
    #[arg(long, value_name = "IMAGE", default_value = super::cp::IMAGE)]
    copy_image: String,
    /// How long to wait for migrations and rollouts; 0 for as long as they make progress
    #[arg(long, value_name = "SPAN", default_value = "0s", value_parser = crate::duration::parse)]
    timeout: Duration,
    #[command(flatten)]
    dry_run: DryRun,
}

/// One run of the command.
struct Deploy<'a> {
    /// Its namespace is that of the project.
    context: &'a CommandContext,
    client: &'a Client,
    args: &'a Args,
    converted: &'a Converted,
    project: &'a Project,
    has_changed: Cell<bool>,
}

/// Deploys the project.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = &context.client()?;
    crate::minimum_version::require(client).await?;
    let (compose, input) = compose::read(&args.files, &args.profile)?;
    let services = compose.ask_later(&["--profile", "*", "config", "--services"]);
    let definitions = Definitions::parse(&input)?;
    if !args.no_build && definitions.images().any(|(_, _, is_built)| is_built) {
        compose
            .show(&["build"])
            .context("the images were not built, so nothing was deployed")?;
    }
    if let Some((_, image, _)) = definitions
        .images()
        .find(|(_, image, is_built)| args.no_build && *is_built && docker::inspect("image", image).is_none())
    {
        bail!("the image {image} has not been built; leave out --no-build");
    }
    let converted = &compose::convert(context.terminal, &input, |image| pull_missing(context, image))?;
    let services = services().context("cannot list the services of all profiles")?;
    let mut project = Project {
        name: definitions.project(),
        namespace: context
            .chosen_namespace()
            .map_or_else(|| definitions.project(), str::to_owned),
        objects: converted.objects.clone(),
        inactive: services.lines().map(label_of).collect(),
    };
    for (service, ..) in definitions.images() {
        project.inactive.remove(&label_of(service));
    }
    if args.no_ports {
        project
            .objects
            .retain(|object| plan::addresses(object).is_empty());
    }
    let everywhere = list(
        client,
        &[Kind::Deployment, Kind::CronJob, Kind::Service, Kind::Ingress],
        "",
    )
    .await?;
    if context.global.namespace.is_none() {
        project.check_only_copy(&everywhere)?;
    }
    project.check_addresses(&everywhere)?;
    let mut context = context.clone();
    context.global.namespace = Some(project.namespace.clone());
    let deploy = Deploy {
        context: &context,
        client,
        args: &args,
        converted,
        project: &project,
        has_changed: Cell::default(),
    };
    if args.dry_run.on() {
        deploy.release().await?;
    } else {
        deploy.create_namespace().await?;
        lock::hold(&context, client, &project.name, Box::pin(deploy.release())).await?;
    }
    if !deploy.has_changed.get() {
        print_line("Nothing has changed.")?;
    }
    if args.dry_run.on() {
        Ok(())
    } else {
        deploy.print_summary().await
    }
}

/// What Docker knows of an image. Only the image tells its health check, its users and the files for a new volume.
fn pull_missing(context: &CommandContext, image: &str) -> serde_json::Value {
    let pulled = || {
        context.terminal.note(&format!("pulling {image}"));
        docker::ask(&["pull", "--quiet", "--", image])
            .inspect_err(|error| context.terminal.note(&error.to_string()))
            .ok()?;
        docker::inspect("image", image)
    };
    docker::inspect("image", image)
        .or_else(pulled)
        .unwrap_or_default()
}

/// The objects of these kinds. In all namespaces, it finds none if the user may not look there.
async fn list(client: &Client, kinds: &[Kind], namespace: &str) -> Result<Vec<Object>> {
    let lists = kinds.iter().map(
        async |kind| match client.list(&Query::new(*kind, namespace)).await {
            Err(error) if namespace.is_empty() && error.reason() == Some("Forbidden") => Ok(Vec::new()),
            found => found.map(|list| list.items),
        },
    );
    Ok(futures::future::try_join_all(lists)
        .await?
        .into_iter()
        .flatten()
        .collect())
}

impl Deploy<'_> {
    /// Prints a change.
    fn tell(&self, change: &str) -> Result<()> {
        self.has_changed.set(true);
        Ok(print_line(&format!("{change}{}", self.args.dry_run.suffix()))?)
    }

    /// Whether the namespace is known to be missing. The members of a team may lack the right to read theirs.
    async fn lacks_namespace(&self) -> bool {
        let found = self
            .client
            .get(&Key::new(Kind::Namespace, "", &self.project.namespace))
            .await;
        found.is_err_and(|error| error.is_not_found())
    }

    async fn create_namespace(&self) -> Result<()> {
        let name = &self.project.namespace;
        if !self.lacks_namespace().await {
            return Ok(());
        }
        let (namespace, _) =
            Object::from_json(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}))?;
        match self.client.create(&namespace, false).await {
            Ok(_) => self.tell(&format!("namespace/{name} created")),
            Err(error) if error.is_already_exists() => Ok(()),
            Err(error) => {
                Err(error).context("cannot create the project's namespace; name another one with -n")
            }
        }
    }

    async fn print_summary(&self) -> Result<()> {
        let Project { name, namespace, .. } = self.project;
        print_line(&format!("{name} runs in namespace {namespace}."))?;
        let stored = list(self.client, &[Kind::Service, Kind::Ingress], namespace).await?;
        print_lines(self.project.address_lines(&stored))?;
        let request = NodeLossRequest {
            nodes: Vec::new(),
            namespace: namespace.clone(),
        };
        match self.client.node_loss(request).await {
            Ok(report) => print_line(&format!(
                "It {}. See: bosun what-if -n {namespace}",
                what_if::summary(&report)
            ))?,
            Err(error) => self.context.terminal.note(&format!(
                "cannot tell what would survive the loss of a node: {error}"
            )),
        }
        Ok(())
    }
}
