//! Which existing objects a command is about: those that its words name, or those that a selector or `--all` finds.

use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::options::Selection;
use crate::target::{self, Target};
use anyhow::Result;
use bosun_client::Client;
use bosun_proto::{Key, Object};
use clap::Args as ClapArgs;

/// The options that choose among the objects of a kind.
#[derive(Clone, Debug, Default, ClapArgs)]
pub(super) struct Choice {
    #[command(flatten)]
    selection: Selection,
    /// All objects of the kind in the namespace
    #[arg(long)]
    all: bool,
}

impl Choice {
    /// Whether an option chooses the objects, so that the user may not know them all.
    pub(super) fn is_all(&self) -> bool {
        self.all || self.selection.has_selector()
    }

    /// The keys of the objects. `purpose` completes "name the pods to".
    ///
    /// # Errors
    /// The words name a kind without any objects, and no option chooses some.
    pub(super) async fn keys(
        &self,
        context: &CommandContext,
        client: &Client,
        words: &[String],
        purpose: &str,
    ) -> Result<Vec<Key>> {
        let mut keys = Vec::new();
        for target in target::resolve(client, words).await? {
            match target {
                Target::Named(kind, name) => keys.push(kind.key(context.namespace(), &name)),
                Target::All(kind) if self.is_all() => {
                    let found = client.list(&context.query(&kind, &self.selection)).await?;
                    keys.extend(
                        found
                            .items
                            .iter()
                            .map(Object::metadata)
                            .map(|found| kind.key(&found.namespace, &found.name)),
                    );
                }
                Target::All(kind) => {
                    let plural = kind.plural();
                    let message =
                        format!("name the {plural} to {purpose}, or choose them by -l LABELS, or say --all");
                    return Err(UsageError::new(message).into());
                }
            }
        }
        Ok(keys)
    }
}
