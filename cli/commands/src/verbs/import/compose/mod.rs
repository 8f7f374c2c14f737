//! Owns `bosun import compose`: prints manifests that do what Docker Compose would do.
//!
//! Compose itself parses the file. [`project`] converts its output, and only [`machine`] runs programs and reads files.

mod container;
mod fields;
mod machine;
mod mounts;
mod network;
mod project;
#[cfg(test)]
mod tests;

use crate::command_context::CommandContext;
use crate::failure::AlreadyReported;
use crate::output::terminal::print_bytes;
use crate::output::yaml;
use anyhow::Result;
use clap::Args as ClapArgs;
use std::path::PathBuf;

/// People look for these fields first.
const FIRST_FIELDS: &[&str] = &[
    "apiVersion",
    "kind",
    "metadata",
    "name",
    "image",
    "command",
    "args",
];

#[derive(Debug, ClapArgs)]
pub(super) struct Options {
    /// Compose files, or - for the output of `docker compose config --format json` [default: the files that Compose finds]
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Also import the services of this profile; may be given several times
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
}

/// Prints the manifests, and what they leave out. A part of an application is of no use, so after an error it prints none.
pub(super) fn run(context: &CommandContext, options: &Options) -> Result<()> {
    let (terminal, namespace) = (context.terminal, context.global.namespace.as_deref());
    let input = machine::read_project(options)?;
    let converted = project::convert(input, namespace)?;
    for warning in &converted.warnings {
        terminal.warning(warning);
    }
    for error in &converted.errors {
        terminal.error(error);
    }
    if !converted.errors.is_empty() {
        return Err(AlreadyReported.into());
    }
    for object in &converted.objects {
        print_bytes(format!("---\n{}", yaml::write_ordered(object, FIRST_FIELDS)).as_bytes())?;
    }
    for note in &converted.notes {
        terminal.note(note);
    }
    Ok(())
}
