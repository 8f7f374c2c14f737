//! Owns `bosun image`: images that come to a cluster without a registry.

mod archive;
mod load;

pub(super) use archive::Archive;
pub(super) use load::load;

use crate::command_context::CommandContext;
use crate::failure::AlreadyReported;
use crate::options::ClusterUse;
use crate::output::rows::Columns;
use crate::output::terminal::{print_line, print_lines};
use anyhow::Result;
use bosun_client::Query;
use bosun_proto::Kind;
use bosun_proto::images::{image_of, loaded_key};
use bosun_proto::meta_v1::DeleteOptions;
use clap::{Args as ClapArgs, Subcommand};
use std::path::PathBuf;

/// The arguments of `image`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  docker save app | bosun image load -\n  bosun image list\n  bosun image remove app"
)]
pub struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Bring the images of an archive to the cluster, for the pods of one namespace
    Load {
        /// What `docker save` has written, or an OCI archive; - for standard input
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// The name for the archive's only image [default: the names in the archive]
        #[arg(long, value_name = "NAME:TAG")]
        name: Option<String>,
    },
    /// Show the loaded images, and the nodes that keep them
    #[command(alias = "ls")]
    List {
        /// In all namespaces
        #[arg(short = 'A', long)]
        all_namespaces: bool,
    },
    /// Remove loaded images. Running containers go on, and new ones pull that name from its registry
    #[command(alias = "rm")]
    Remove {
        /// The names of the images
        #[arg(required = true, value_name = "IMAGE")]
        images: Vec<String>,
    },
}

impl Args {
    /// What it does with the cluster.
    pub fn cluster_use(&self) -> ClusterUse {
        match self.action {
            Action::Load { .. } | Action::Remove { .. } => ClusterUse::Changed,
            Action::List { .. } => ClusterUse::Read,
        }
    }
}

/// Loads, lists or removes images.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    match args.action {
        Action::Load { file, name } => {
            load(
                context,
                &Archive::open(context, &file)?,
                &name.unwrap_or_default(),
                &[].into(),
            )
            .await
        }
        Action::List { all_namespaces } => {
            list(context, if all_namespaces { "" } else { context.namespace() }).await
        }
        Action::Remove { images } => remove(context, &images).await,
    }
}

async fn list(context: &CommandContext, namespace: &str) -> Result<()> {
    let images = match context
        .client()?
        .list(&Query::new(Kind::LoadedImage, namespace))
        .await
    {
        Err(error) if error.is_unknown_kind() => Vec::new(),
        found => found?.items,
    };
    if images.is_empty() {
        context.terminal.note(&match namespace {
            "" => "No loaded images.".to_owned(),
            namespace => format!("No loaded images in namespace {namespace}."),
        });
        return Ok(());
    }
    let columns = Columns {
        wide: false,
        namespaces: namespace.is_empty(),
        labels: false,
        kinds: false,
    };
    let mut table = columns.table(Kind::LoadedImage);
    for mut image in images {
        image.metadata_mut().name = image_of(&image.metadata().name);
        table.push(columns.row(&image, context.now()));
    }
    Ok(print_lines(table.lines(true))?)
}

async fn remove(context: &CommandContext, images: &[String]) -> Result<()> {
    let (client, namespace) = (context.client()?, context.namespace());
    let mut result = Ok(());
    for image in images {
        let key = loaded_key(namespace, image);
        let image = image_of(&key.name);
        let problem = match client.delete(&key, DeleteOptions::default()).await {
            Ok(deleted) if deleted.gone => {
                print_line(&format!("image {image} removed"))?;
                continue;
            }
            Ok(_) => format!(
                "image {image} stays until the finalizers of loadedimage/{} are removed",
                key.name
            ),
            Err(error) if error.is_not_found() || error.is_unknown_kind() => {
                format!("image {image} is not loaded in namespace {namespace}; see `bosun image list`")
            }
            Err(error) => return Err(error.into()),
        };
        context.terminal.error(&problem);
        result = Err(AlreadyReported.into());
    }
    result
}
