//! Owns `bosun delete`: by name, by file, by label; with the wait until what was deleted is really gone.

use super::data_loss;
use super::shared_options::DryRun;
use super::slow_deletion::{explain, explained};
use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, UsageError, render, render_api};
use crate::manifest::{self, Purpose, RejectedDocument};
use crate::options::Selection;
use crate::output::names::{kind_and_name, reference};
use crate::output::terminal::print_line;
use crate::target::{self, Target};
use anyhow::{Context as _, Result, bail};
use bosun_client::{ApiError, Client, DeletedItem, Query, Step};
use bosun_proto::{Key, Object, meta_v1};
use clap::{Args as ClapArgs, ValueEnum};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// The arguments of `delete`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun delete job hello\n  bosun delete -f job.yaml\n  bosun delete pods -l app=web\n  bosun delete jobs --all"
)]
pub struct Args {
    /// KIND NAME..., KIND/NAME..., or KIND,KIND... with -l or --all
    #[arg(
        value_name = "WHAT",
        required_unless_present_any = ["files", "kustomize"],
        conflicts_with_all = ["files", "kustomize"]
    )]
    words: Vec<String>,
    /// What a manifest names: a file, a folder, or - for standard input
    #[arg(short, long = "filename", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Also the folders inside folders
    #[arg(short = 'R', long)]
    recursive: bool,
    /// What the Kustomization in this folder names, as with kubectl
    #[arg(short, long, value_name = "FOLDER", conflicts_with = "files")]
    kustomize: Option<PathBuf>,
    #[command(flatten)]
    selection: Selection,
    /// All objects of the kinds in the namespace
    #[arg(long)]
    all: bool,
    /// What becomes of the objects that these own
    #[arg(long, value_name = "HOW", default_value = "background", num_args = 0..=1, require_equals = true, default_missing_value = "background")]
    cascade: Cascade,
    /// Return only when they are gone
    #[arg(long, default_value_t = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    wait: bool,
    /// How long to wait; 0 waits for ever
    #[arg(long, value_name = "SPAN", default_value = "0", value_parser = crate::duration::parse)]
    timeout: Duration,
    /// Seconds a pod may take to end
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(i64).range(0..))]
    grace_period: Option<i64>,
    /// Let pods end within one second
    #[arg(long, conflicts_with = "grace_period")]
    now: bool,
    /// Remove pods at once, without waiting for their node to confirm that they ended
    #[arg(long, conflicts_with = "now")]
    force: bool,
    #[command(flatten)]
    dry_run: DryRun,
    /// Do not ask on a terminal before deleting data that no bin keeps, or the Secret of a backup
    #[arg(short, long)]
    yes: bool,
    /// Succeed when there is nothing to delete
    #[arg(long)]
    ignore_not_found: bool,
    /// `name` prints KIND/NAME only
    #[arg(short, long, value_name = "FORM", value_parser = ["name"])]
    output: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Cascade {
    /// They are deleted afterwards
    Background,
    /// They are deleted first
    Foreground,
    /// They stay
    Orphan,
}

/// What was deleted and is awaited.
pub(super) struct AwaitedDeletion {
    pub(super) key: Key,
    pub(super) uid: String,
}

/// Deletes what was asked for.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    if args.force && args.grace_period.is_some_and(|seconds| seconds > 0) {
        return Err(UsageError::new("--force means a grace period of 0; leave out --grace-period").into());
    }
    if args.grace_period == Some(0) && !args.force {
        return Err(UsageError::new("--grace-period=0 needs --force; to stop pods quickly use --now").into());
    }
    let client = context.client()?;
    let (what, refused) = what(context, &client, &args).await?;
    context.tell_refused(&refused);
    if args.dry_run.on() || (!args.yes && data_loss::can_ask(context)) {
        confirm(context, &client, &args, &what).await?;
    }
    let done = match what {
        DeleteTarget::Named(keys) => delete_named(context, &client, &args, keys).await?,
        DeleteTarget::Chosen(queries) => delete_chosen(context, &client, &args, &queries).await?,
    };
    if done.found == 0 && !args.ignore_not_found {
        context.terminal.note("Nothing to delete.");
    }
    if args.wait && !args.dry_run.on() {
        wait(context, &client, done.endings, args.timeout).await?;
    }
    if done.failed || !refused.is_empty() {
        Err(AlreadyReported.into())
    } else {
        Ok(())
    }
}

/// Warns of each loss that no bin prevents, and then asks the user. A dry run only warns.
async fn confirm(context: &CommandContext, client: &Client, args: &Args, what: &DeleteTarget) -> Result<()> {
    let mut keys = BTreeSet::new();
    match what {
        DeleteTarget::Named(named) => keys.extend(named.iter().cloned()),
        DeleteTarget::Chosen(queries) => {
            for query in queries
                .iter()
                .filter(|query| data_loss::KINDS.contains(&query.kind))
            {
                keys.extend(client.list(query).await?.items.iter().map(Object::key));
            }
        }
    }
    if args.cascade != Cascade::Orphan {
        keys.extend(data_loss::dependent_claims(client, &keys).await?);
    }
    let losses = data_loss::of(client, &keys)
        .await
        .context("cannot check whether the deletion would cost data; --yes deletes without that check")?;
    for loss in &losses {
        context.terminal.warning(loss);
    }
    if !losses.is_empty() && !args.dry_run.on() {
        data_loss::ask(context, "Delete anyway?")?;
    }
    Ok(())
}

/// What is to be deleted.
enum DeleteTarget {
    /// These, which should be there.
    Named(Vec<Key>),
    /// Whatever these find.
    Chosen(Vec<Query>),
}

/// What became of it.
#[derive(Default)]
struct Done {
    found: usize,
    endings: Vec<AwaitedDeletion>,
    /// Something could not be deleted, and the reason was told.
    failed: bool,
}

async fn delete_named(
    context: &CommandContext,
    client: &Client,
    args: &Args,
    keys: Vec<Key>,
) -> Result<Done> {
    let mut done = Done {
        found: keys.len(),
        ..Done::default()
    };
    for key in keys {
        match client.delete(&key, args.options()).await {
            Ok(deleted) => {
                context.warn_all(&reference(key.kind, &key.name), &deleted.warnings);
                args.tell(&key)?;
                let uid = deleted.object.map(|object| object.metadata().uid.clone());
                if !deleted.gone {
                    done.endings.push(AwaitedDeletion {
                        key,
                        uid: uid.unwrap_or_default(),
                    });
                }
            }
            Err(error) if error.is_not_found() || error.is_unknown_kind() => {
                if !args.ignore_not_found {
                    context.terminal.error(&render_api(&error));
                    done.failed = true;
                }
            }
            // A refusal of the caller would repeat for each object.
            Err(error @ ApiError::Refused(_)) if error.reason() != Some("Unauthorized") => {
                context
                    .terminal
                    .error(&render(&context.name_logins(error.into())));
                done.failed = true;
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(done)
}

async fn delete_chosen(
    context: &CommandContext,
    client: &Client,
    args: &Args,
    queries: &[Query],
) -> Result<Done> {
    let (mut done, options) = (Done::default(), args.options());
    for query in queries {
        let mut token = None;
        loop {
            let part = match client.delete_part(query, &options, token.as_deref()).await {
                Err(error) if error.is_unknown_kind() => break,
                Err(error) if target::is_left_out(&args.words, query.kind, &error) => {
                    context.terminal.warning(&render_api(&error));
                    break;
                }
                part => part?,
            };
            context.warn_all(query.kind.info().plural, &part.warnings);
            done.found += part.items.len();
            for DeletedItem { key, uid, gone } in part.items {
                match gone {
                    Ok(gone) => {
                        args.tell(&key)?;
                        done.endings
                            .extend((!gone).then_some(AwaitedDeletion { key, uid }));
                    }
                    Err(error) => {
                        context.terminal.error(&render_api(&error));
                        done.failed = true;
                    }
                }
            }
            token = part.next;
            if token.is_none() {
                break;
            }
        }
    }
    Ok(done)
}

impl Args {
    /// Whether the objects are those that are there, instead of those that the words name.
    fn chooses(&self) -> bool {
        self.all || self.selection.has_selector()
    }

    fn options(&self) -> meta_v1::DeleteOptions {
        let policy = match self.cascade {
            Cascade::Background => "Background",
            Cascade::Foreground => "Foreground",
            Cascade::Orphan => "Orphan",
        };
        let grace = if self.force {
            Some(0)
        } else if self.now {
            Some(1)
        } else {
            self.grace_period
        };
        meta_v1::DeleteOptions {
            grace_period_seconds: grace,
            propagation_policy: Some(policy.to_owned()),
            dry_run: self.dry_run.on().then(|| "All".to_owned()).into_iter().collect(),
            ..Default::default()
        }
    }

    fn tell(&self, key: &Key) -> Result<()> {
        let line = if self.output.is_some() {
            reference(key.kind, &key.name)
        } else {
            let how = if self.force { "force deleted" } else { "deleted" };
            let (kind, name) = kind_and_name(key);
            format!("{kind} \"{name}\" {how}{}", self.dry_run.suffix())
        };
        Ok(print_line(&line)?)
    }
}

/// What the arguments name, and the documents of files that name nothing.
async fn what(
    context: &CommandContext,
    client: &Client,
    args: &Args,
) -> Result<(DeleteTarget, Vec<RejectedDocument>)> {
    if args.files.is_empty() && args.kustomize.is_none() {
        return Ok((what_words_name(context, client, args).await?, Vec::new()));
    }
    let namespace = context.manifest_namespace();
    let purpose = if args.ignore_not_found {
        Purpose::DeleteIfFound
    } else {
        Purpose::Delete
    };
    let manifests = match &args.kustomize {
        Some(folder) => manifest::load_kustomization(folder, namespace, purpose, context.terminal)?,
        None => manifest::load(&args.files, args.recursive, namespace, purpose)?,
    };
    let keys = manifests.objects.iter().map(|manifest| manifest.object.key());
    Ok((DeleteTarget::Named(keys.collect()), manifests.refused))
}

async fn what_words_name(context: &CommandContext, client: &Client, args: &Args) -> Result<DeleteTarget> {
    let (mut keys, mut queries) = (Vec::new(), Vec::new());
    let targets = if args.ignore_not_found {
        target::resolve_if_found(client, &args.words).await?
    } else {
        target::resolve(client, &args.words).await?
    };
    for target in targets {
        match target {
            Target::Named(..) if args.chooses() => {
                return Err(UsageError::new("give either names, or -l or --all").into());
            }
            Target::Named(kind, name) => keys.push(kind.key(context.namespace(), &name)),
            Target::All(kind) if args.chooses() => queries.push(context.query(&kind, &args.selection)),
            Target::All(kind) => {
                let plural = kind.plural();
                let message =
                    format!("name the {plural} to delete, or choose them by -l LABELS, or say --all");
                return Err(UsageError::new(message).into());
            }
        }
    }
    Ok(if args.chooses() {
        DeleteTarget::Chosen(queries)
    } else {
        DeleteTarget::Named(keys)
    })
}

/// Waits until each object is gone, or has made room for another of its name. Says what a slow one waits for.
async fn wait(
    context: &CommandContext,
    client: &Client,
    endings: Vec<AwaitedDeletion>,
    timeout: Duration,
) -> Result<()> {
    let all = async {
        for ending in &endings {
            let explanation = explain(context, client, ending);
            Box::pin(explained(gone(client, ending), explanation)).await?;
        }
        Ok(())
    };
    if timeout.is_zero() {
        return all.await;
    }
    let waited = tokio::time::timeout(timeout, all).await;
    let Ok(result) = waited else {
        bail!(
            "not all objects were gone after {} s; they go on ending",
            timeout.as_secs()
        );
    };
    result
}

/// Waits until it is gone, or has made room for another of its name.
async fn gone(client: &Client, ending: &AwaitedDeletion) -> Result<()> {
    let mut follow = client.follow(Query::of(&ending.key));
    let mut caught_up = false;
    loop {
        caught_up |= match follow.next().await {
            // A definition goes after its objects.
            Err(error) if error.is_unknown_kind() => return Ok(()),
            step => matches!(step?, Step::CaughtUp),
        };
        let present = follow
            .known()
            .values()
            .any(|object| object.metadata().uid == ending.uid);
        if caught_up && !present {
            return Ok(());
        }
    }
}
