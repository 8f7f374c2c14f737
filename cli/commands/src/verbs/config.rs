//! Owns `bosun config`: shows the clusters that `bosun login` has joined, and chooses among them.

use crate::command_context::CommandContext;
use crate::contexts::{self, Contexts};
use crate::failure::UsageError;
use crate::output::table::Table;
use crate::output::terminal::{print_line, print_lines};
use anyhow::{Context as _, Result};
use bosun_host::DataDirectory;
use clap::{Args as ClapArgs, Subcommand};

/// The arguments of `config`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "`bosun login` adds a context, `bosun logout` removes it, and --context uses another one for a single command. While a server \
                  of yours runs on this machine, commands without --context use that.\n\nExamples:\n  bosun config get-contexts\n  bosun \
                  config use-context alice@10.0.0.1\n  bosun config set-context --current -n shop"
)]
pub struct Args {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Show all contexts
    GetContexts {
        /// `name` prints the names only
        #[arg(short, long, value_name = "FORM", value_parser = ["name"])]
        output: Option<String>,
    },
    /// Show the name of the current context
    CurrentContext,
    /// Make a context the current one
    #[command(visible_alias = "use")]
    UseContext {
        /// Its name
        name: String,
    },
    /// Set the namespace of a context, which -n names
    SetContext {
        /// Its name
        #[arg(required_unless_present = "current", conflicts_with = "current")]
        name: Option<String>,
        /// The current one
        #[arg(long)]
        current: bool,
    },
}

/// Shows or changes the contexts.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let disk = &*context.host.disk;
    let _lock = match args.what {
        What::GetContexts { .. } | What::CurrentContext => None,
        // A login at the same time must not lose its context. Some network file systems have no locks.
        What::UseContext { .. } | What::SetContext { .. } => {
            DataDirectory::claim(disk, contexts::folder(&context.environment)?)
                .await
                .ok()
        }
    };
    let mut contexts = context.contexts()?;
    match args.what {
        What::GetContexts { output: Some(_) } => {
            let names = contexts.names().into_iter().map(str::to_owned);
            Ok(print_lines(names)?)
        }
        What::GetContexts { output: None } => {
            if contexts.names().is_empty() {
                context
                    .terminal
                    .note("You are logged in nowhere; `bosun login` accepts an invitation.");
                return Ok(());
            }
            Ok(print_lines(table(&contexts).lines(true))?)
        }
        What::CurrentContext => {
            let current = contexts.current().context("no context is the current one")?;
            print_line(current)?;
            // The name is the answer, even if the key of its login cannot be read.
            note_if_unused(context, current).await.or(Ok(()))
        }
        What::UseContext { name } => {
            contexts.choose(&name)?;
            contexts.write(disk)?;
            print_line(&format!("Switched to context {name:?}."))?;
            note_if_unused(context, &name).await
        }
        What::SetContext { name, current } => {
            let Some(namespace) = &context.global.namespace else {
                return Err(UsageError::new("name the namespace with -n NAME").into());
            };
            let name = match name {
                Some(name) if !current => name,
                Some(_) | None => contexts
                    .current()
                    .context("no context is the current one")?
                    .to_owned(),
            };
            contexts.set_namespace(&name, namespace)?;
            contexts.write(disk)?;
            Ok(print_line(&format!("Context {name:?} modified."))?)
        }
    }
}

/// Says on standard error if commands do not use the current context.
pub(super) async fn note_if_unused(context: &CommandContext, name: &str) -> Result<()> {
    if context.latest_login().await?.is_none() {
        context.terminal.note(&format!(
            "Commands use another server for now: BOSUN_SERVER names one, or yours runs on this machine. To use this context, add --context {name}."
        ));
    }
    Ok(())
}

fn table(contexts: &Contexts) -> Table {
    let mut table = Table::new(["Current", "Name", "Server", "Namespace"]);
    for name in contexts.names() {
        let current = if contexts.current() == Some(name) { "*" } else { "" };
        let text = |found: Option<&str>| found.unwrap_or_default().to_owned();
        table.push(vec![
            current.to_owned(),
            name.to_owned(),
            text(contexts.server_of(name)),
            text(contexts.namespace_of(name)),
        ]);
    }
    table
}
