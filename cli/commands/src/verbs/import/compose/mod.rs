//! Owns `bosun import compose`, and the conversion that `bosun deploy` applies: manifests that do what Docker Compose would do.
//!
//! Compose itself parses the file, and [`project`] converts its output. Only [`docker`] runs programs, and only [`machine`] reads files.

mod container;
pub(in crate::verbs) mod docker;
mod fields;
mod images;
mod machine;
mod mounts;
mod network;
mod project;
#[cfg(test)]
mod tests;
mod warnings;
mod workloads;

pub(super) use fields::digest;
pub(in crate::verbs) use mounts::{Seed, Source};
pub(in crate::verbs) use project::{Converted, Definitions, Input, PROJECT_LABEL, SERVICE_LABEL, label_of};

use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, UsageError};
use crate::output::terminal::{Terminal, print_bytes};
use crate::output::yaml;
use anyhow::Result;
use clap::Args as ClapArgs;
use docker::Compose;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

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
    /// Compose files, or - for the output of `docker compose config` [default: the files that Compose finds]
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Also import the services of this profile; may be given several times
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
}

/// Prints the manifests, and what they leave out.
pub(super) fn run(context: &CommandContext, options: &Options) -> Result<()> {
    let input = if !options.files.iter().any(|file| file == Path::new("-")) {
        read(&options.files, &options.profile)?.1
    } else if options.files.len() == 1 && options.profile.is_empty() {
        machine::read_input()?
    } else {
        return Err(
            UsageError::new("with -, give other files and profiles to `docker compose config`").into(),
        );
    };
    let mut converted = convert(context.terminal, &input, |image| {
        docker::inspect("image", image).unwrap_or_default()
    })?;
    for object in &mut converted.objects {
        if let Some(namespace) = &context.global.namespace {
            object["metadata"]["namespace"] = json!(namespace);
        }
        print_bytes(format!("---\n{}", yaml::write_ordered(object, FIRST_FIELDS)).as_bytes())?;
    }
    for image in converted.images.values().filter(|image| image.is_own) {
        context.terminal.note(&format!(
            "Load this image first: docker save {} | bosun image load - --name {}",
            image.id, image.name
        ));
    }
    context.terminal.note("`bosun deploy` applies these manifests. It also builds and loads images, fills new volumes, and removes what is gone.");
    Ok(())
}

/// Lets Compose read a project.
pub(in crate::verbs) fn read(files: &[PathBuf], profiles: &[String]) -> Result<(Compose, Input)> {
    let compose = Compose::find(files, profiles)?;
    let input = machine::read_project(&compose, files)?;
    Ok((compose, input))
}

/// Converts a project, and prints the warnings. A part of an application is of no use, so one error fails all of it.
pub(in crate::verbs) fn convert(
    terminal: Terminal,
    input: &Input,
    inspect: impl Fn(&str) -> Value,
) -> Result<Converted> {
    let converted = project::convert(input, inspect)?;
    converted
        .warnings
        .iter()
        .for_each(|warning| terminal.warning(warning));
    converted.errors.iter().for_each(|error| terminal.error(error));
    if converted.errors.is_empty() {
        Ok(converted)
    } else {
        Err(AlreadyReported.into())
    }
}
