//! Owns `bosun apply`: each manifest is sent whole, and the server merges it (server-side apply). What this program has applied
//! before and a manifest no longer has is removed; fields that others have set to other values are overwritten.

mod prune;
mod told_warnings;

pub(super) use prune::was_applied;
pub(crate) use told_warnings::ToldWarnings;

use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, UsageError};
use crate::manifest::{ManifestObject, Manifests, Purpose};
use crate::output::terminal::print_line;
use crate::verbs::recreate;
use crate::verbs::shared_options::{DryRun, ManifestFiles};
use anyhow::{Result, anyhow, bail};
use bosun_client::{Client, Effect, ServerSideApply};
use bosun_proto::Object;
use clap::Args as ClapArgs;
use serde_json::Value;
use std::borrow::Cow;

/// Whose the applied fields are. The server knows the name: it lets this manager take over from client-side apply.
pub(super) const MANAGER: &str = "bosun";
/// Where client-side apply keeps the manifest that an object was last applied from.
pub(super) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The arguments of `apply`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun apply -f job.yaml\n  bosun apply -f manifests/ -R\n  generate | bosun apply -f -\n  bosun apply -k overlays/test\n  \
                  bosun apply -f manifests/ --prune -l app=shop"
)]
pub struct Args {
    #[command(flatten)]
    files: ManifestFiles,
    #[command(flatten)]
    dry_run: DryRun,
    /// Refuse to change values that others have set, as kubectl does with this option; without it, the manifest counts
    #[arg(long)]
    server_side: bool,
    /// With --server-side: change them
    #[arg(long, requires = "server_side")]
    force_conflicts: bool,
    /// Then delete what was applied earlier and is not in the files any more. Needs -l or --all, and looks only at the namespaces of
    /// the files
    #[arg(long)]
    prune: bool,
    /// What --prune may delete: objects with these labels
    #[arg(short = 'l', long, value_name = "LABELS", requires = "prune")]
    selector: Option<String>,
    /// What --prune may delete: everything that was applied
    #[arg(long, requires = "prune", conflicts_with = "selector")]
    all: bool,
}

/// What happens to fields that others have set to other values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conflicts {
    /// They are changed.
    Overwrite,
    /// Nothing is changed.
    Refuse,
}

/// What applying one object did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It was new.
    Created,
    /// It was changed.
    Configured,
    /// It was so already.
    Unchanged,
}

impl Outcome {
    /// The word for it.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Configured => "configured",
            Self::Unchanged => "unchanged",
        }
    }
}

/// One applied object.
#[derive(Clone, Debug)]
pub struct Applied {
    /// What was done.
    pub(crate) outcome: Outcome,
    /// The object as stored now.
    pub(crate) object: Object,
    /// What is worth telling.
    pub warnings: Vec<String>,
}

/// Applies all objects of the files. One that fails does not keep the others back.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    if args.prune && args.selector.is_none() && !args.all {
        let message = "--prune needs -l LABELS, or --all for everything that was applied before";
        return Err(UsageError::new(message).into());
    }
    let Manifests { objects, refused } = args.files.load(context, Purpose::Apply)?;
    let applied = apply_all(context, &objects, &args).await;
    context.tell_refused(&refused);
    let is_fine = applied? && refused.is_empty();
    if args.prune && is_fine {
        prune::prune(context, &objects, args.selector.as_deref(), args.dry_run).await?;
    } else if args.prune {
        // An object whose manifest has a mistake would look as if it had left the files.
        context
            .terminal
            .warning("nothing was pruned, because not everything was applied");
    }
    if is_fine {
        Ok(())
    } else {
        Err(AlreadyReported.into())
    }
}

/// Whether all went well; what did not was told.
async fn apply_all(context: &CommandContext, manifests: &[ManifestObject], args: &Args) -> Result<bool> {
    let client = context.client()?;
    let dry_run = args.dry_run;
    let conflicts = if args.server_side && !args.force_conflicts {
        Conflicts::Refuse
    } else {
        Conflicts::Overwrite
    };
    let (mut is_fine, mut told) = (true, ToldWarnings::default());
    for manifest in manifests {
        match apply(&client, manifest, conflicts, dry_run.on()).await {
            Ok(applied) => {
                context.warn_all(&manifest.reference(), &told.news(applied.warnings));
                let word = applied.outcome.word();
                print_line(&format!("{} {word}{}", manifest.reference(), dry_run.suffix()))?;
            }
            Err(error) => {
                context.tell_failure(manifest, error)?;
                is_fine = false;
            }
        }
    }
    Ok(is_fine)
}

/// Creates or changes one object so that it matches its manifest.
pub async fn apply(
    client: &Client,
    manifest: &ManifestObject,
    conflicts: Conflicts,
    dry_run: bool,
) -> Result<Applied> {
    if manifest.object.metadata().name.is_empty() {
        bail!("apply needs metadata.name; use `bosun create` for generateName");
    }
    let (manifest, mut warnings) = if manifest.is_copy() && !exists(client, manifest).await? {
        let (new, warnings) = recreate::as_new(client, manifest).await?;
        (Cow::Owned(new), warnings)
    } else {
        (Cow::Borrowed(manifest), Vec::new())
    };
    let request = ServerSideApply {
        document: &without_last_applied(&manifest.json),
        manager: MANAGER,
        force: conflicts == Conflicts::Overwrite,
        dry_run,
    };
    let applied = match client.server_side_apply(&manifest.object.key(), request).await {
        Ok(applied) => Applied {
            outcome: match applied.effect {
                Effect::Created => Outcome::Created,
                Effect::Changed => Outcome::Configured,
                Effect::Unchanged => Outcome::Unchanged,
            },
            warnings: being_deleted(&applied.object)
                .into_iter()
                .chain(applied.warnings)
                .collect(),
            object: applied.object,
        },
        Err(error) if error.is_conflict() && manifest.is_copy() => return Err(outdated(&error.to_string())),
        Err(error) => return Err(error.into()),
    };
    warnings.extend(applied.warnings);
    Ok(Applied { warnings, ..applied })
}

async fn exists(client: &Client, manifest: &ManifestObject) -> Result<bool> {
    match client.get(&manifest.object.key()).await {
        Ok(_) => Ok(true),
        Err(error) if error.is_not_found() => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The manifest was made from another version of the object, or from another object of that name.
fn outdated(conflict: &str) -> anyhow::Error {
    anyhow!(
        "{conflict}. To apply the manifest whatever has changed, take metadata.uid and metadata.resourceVersion out of it"
    )
}

fn being_deleted(object: &Object) -> Option<String> {
    let message = "it is being deleted; what is applied now goes with it";
    object
        .metadata()
        .deletion_timestamp
        .is_some()
        .then(|| message.to_owned())
}

/// The manifest without what client-side apply has left in it, in case that it was printed by `get -o yaml`.
fn without_last_applied(manifest: &Value) -> Value {
    let mut plain = manifest.clone();
    if let Some(Value::Object(annotations)) = plain.pointer_mut("/metadata/annotations") {
        annotations.remove(LAST_APPLIED);
    }
    plain
}
