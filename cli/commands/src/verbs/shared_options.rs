//! Options that several commands share.

use crate::command_context::CommandContext;
use crate::manifest::{self, Manifests, Purpose};
use anyhow::Result;
use clap::{Args as ClapArgs, ValueEnum};
use std::path::PathBuf;

/// `-f` or `-k`, and what goes with them.
#[derive(Clone, Debug, ClapArgs)]
pub struct ManifestFiles {
    /// A manifest file, a folder of them, or - for standard input; may be given several times
    #[arg(
        short,
        long = "filename",
        value_name = "FILE",
        required_unless_present = "kustomize"
    )]
    pub files: Vec<PathBuf>,
    /// Also the folders inside folders
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// The folder of a Kustomization, as with kubectl
    #[arg(short, long, value_name = "FOLDER", conflicts_with = "files")]
    pub kustomize: Option<PathBuf>,
}

impl ManifestFiles {
    /// Reads and checks the manifests.
    pub fn load(&self, context: &CommandContext, purpose: Purpose) -> Result<Manifests> {
        let namespace = context.manifest_namespace();
        match &self.kustomize {
            Some(folder) => manifest::load_kustomization(folder, namespace, purpose, context.terminal),
            None => manifest::load(&self.files, self.recursive, namespace, purpose),
        }
    }
}

/// `--dry-run`.
#[derive(Clone, Copy, Debug, Default, ClapArgs)]
pub(crate) struct DryRun {
    /// Let the server check everything and store nothing
    #[arg(long, value_name = "WHERE", num_args = 0..=1, default_missing_value = "server", require_equals = true)]
    dry_run: Option<Where>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Where {
    None,
    Server,
}

impl DryRun {
    /// Whether nothing shall be stored.
    pub(crate) fn on(self) -> bool {
        self.dry_run == Some(Where::Server)
    }

    /// What answers end with.
    pub(crate) fn suffix(self) -> &'static str {
        if self.on() { " (dry run)" } else { "" }
    }
}
