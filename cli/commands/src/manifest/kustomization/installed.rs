//! Runs an installed Kustomize for the Kustomizations that Bosun does not build itself.

use super::document::{self, Document};
use crate::failure::render;
use anyhow::{Context as _, Result, bail};
use std::io::ErrorKind;
use std::path::Path;
use std::process::{Command, Stdio};

/// Programs and their subcommands. `kustomize` comes first because the copy inside kubectl is usually older.
const PROGRAMS: [(&str, &str); 2] = [("kustomize", "build"), ("kubectl", "kustomize")];

/// The documents that the first installed program prints for a folder. `reason` says why Bosun has not built them.
pub(super) fn build(folder: &Path, reason: &anyhow::Error) -> Result<Vec<Document>> {
    let reason = render(reason);
    for (program, subcommand) in PROGRAMS {
        let command_line = format!("{program} {subcommand} {}", folder.display());
        let mut command = Command::new(program);
        command.args([subcommand, "--"]).arg(folder).stdin(Stdio::null());
        let output = match command.output() {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            output => output.with_context(|| format!("{reason}\ncannot run `{command_line}`"))?,
        };
        if !output.status.success() {
            let message = String::from_utf8_lossy(&output.stderr);
            bail!("{reason}\n`{command_line}` has failed, too: {}", message.trim());
        }
        let text = String::from_utf8(output.stdout)
            .with_context(|| format!("the output of `{command_line}` is not UTF-8"))?;
        return document::parse(&format!("the output of `{command_line}`"), &text);
    }
    bail!(
        "{reason}\nInstall kustomize or kubectl: Bosun runs one of them for Kustomizations that it cannot build itself."
    )
}
