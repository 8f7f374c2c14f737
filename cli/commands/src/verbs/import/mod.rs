//! Owns `bosun import`: prints manifests for the files of other programs. Works without a cluster.

pub(super) mod compose;
mod crontab;
mod variables;

use crate::command_context::CommandContext;
use anyhow::Result;
use clap::{Args as ClapArgs, Subcommand};

/// The arguments of `import`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    #[command(subcommand)]
    format: Format,
}

#[derive(Debug, Subcommand)]
enum Format {
    /// Print a CronJob for each command of a crontab
    #[command(
        after_help = "Run it on the machine of the crontab, which knows the users and the time zone. The commands run on that machine's \
                      node. Ends with 1 if a line was left out.\n\nExamples:\n  crontab -l | bosun import crontab - >cronjobs.yaml\n  bosun import crontab /etc/crontab /etc/cron.d --node db-1"
    )]
    Crontab(crontab::Options),
    /// Print what `bosun deploy` applies for a Compose project
    #[command(
        after_help = "Needs Docker Compose 2 or newer, and the files that the services mount. If a service cannot work, it prints no \
                      manifest, and ends with 1.\n\nExamples:\n  bosun import compose >app.yaml\n  bosun import compose compose.yaml \
                      production.yaml -n shop\n  docker compose --env-file production.env config web | bosun import compose -"
    )]
    Compose(compose::Options),
}

/// Prints the manifests.
pub async fn run(context: &CommandContext, args: &Args) -> Result<()> {
    match &args.format {
        Format::Crontab(options) => crontab::run(context, options).await,
        Format::Compose(options) => compose::run(context, options),
    }
}

/// The letters and digits of a text, as a part of a DNS label.
fn name_part(text: &str, length_max: usize) -> Option<String> {
    let words = text.split(|char: char| !char.is_ascii_alphanumeric());
    let mut name = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("-");
    name.truncate(length_max);
    (!name.is_empty()).then(|| name.trim_end_matches('-').to_ascii_lowercase())
}

/// A command for a shell.
fn shell_words(words: &[String]) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_./:=@".contains(character);
    let quoted = words.iter().map(|word| {
        if !word.is_empty() && word.chars().all(is_plain) {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', "'\\''"))
        }
    });
    quoted.collect::<Vec<_>>().join(" ")
}
