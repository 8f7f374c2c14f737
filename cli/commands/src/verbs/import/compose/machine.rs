//! What a project takes from this machine: the output of Docker Compose, mounted files, and variables.
#![expect(
    clippy::disallowed_methods,
    reason = "an import reads this machine once, at the edge"
)]

use super::docker::Compose;
use super::project::Input;
use anyhow::{Context as _, Result, ensure};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const PROJECT_BYTES_MAX: u64 = 16 << 20;
/// A directory with more files is no configuration.
const FILES_MAX: usize = 200;
/// A larger file or directory goes into no Secret.
pub(super) const FILE_BYTES_MAX: u64 = 512 << 10;

/// What is at the source of a mount.
pub(super) enum Found {
    Nothing,
    Directory {
        is_empty: bool,
    },
    File {
        bytes: Vec<u8>,
        mode: u32,
    },
    LargeFile,
    /// A socket, a pipe or a device.
    Special,
}

/// A project that somebody has read with Compose already.
pub(super) fn read_input() -> Result<Input> {
    Ok(Input {
        config: bounded(io::stdin()).context("cannot read standard input")?,
        directory: std::env::current_dir().context("cannot find the working directory")?,
        ..Input::default()
    })
}

pub(super) fn read_project(compose: &Compose, files: &[PathBuf]) -> Result<Input> {
    let environment = compose.ask_later(&["config", "--environment"]);
    let used = compose.ask_later(&["config", "--variables", "--format", "json"]);
    let config = compose
        .ask_aloud(&["config"])
        .context("Docker Compose cannot read the project")?;
    // Versions before 2.28 lack these options.
    let environment = environment().unwrap_or_default();
    let used = used().unwrap_or_default();
    let used: Map<String, Value> = serde_json::from_str(&used).unwrap_or_default();
    let variables: BTreeMap<String, String> = environment
        .lines()
        .filter_map(|line| line.split_once('='))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    let here = std::env::current_dir().context("cannot find the working directory")?;
    // Without a file, Compose searches the directories above, too.
    let has_project = |directory: &&Path| {
        ["compose", "docker-compose"].iter().any(|name| {
            ["yaml", "yml"]
                .iter()
                .any(|end| directory.join(name).with_extension(end).exists())
        })
    };
    let directory = match files.first() {
        Some(file) => here
            .join(file)
            .parent()
            .and_then(|parent| fs::canonicalize(parent).ok()),
        None => here.ancestors().find(has_project).map(Path::to_owned),
    };
    Ok(Input {
        config: config.into_bytes(),
        directory: directory.unwrap_or(here),
        interpolated: used
            .keys()
            .filter_map(|name| variables.get(name).cloned())
            .collect(),
        variables,
    })
}

fn bounded(reader: impl Read) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take(PROJECT_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    ensure!(
        bytes.len() as u64 <= PROJECT_BYTES_MAX,
        "it has more than {} MiB; import fewer services at a time",
        PROJECT_BYTES_MAX >> 20
    );
    Ok(bytes)
}

pub(super) fn find(path: &Path) -> io::Result<Found> {
    let metadata = match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Found::Nothing),
        metadata => metadata?,
    };
    Ok(if metadata.is_dir() {
        // The directory of a database is often closed to other users.
        let is_empty = fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none());
        Found::Directory { is_empty }
    } else if !metadata.is_file() {
        Found::Special
    } else if metadata.len() > FILE_BYTES_MAX {
        Found::LargeFile
    } else {
        Found::File {
            bytes: fs::read(path)?,
            mode: metadata.permissions().mode(),
        }
    })
}

/// The files of a small directory by their paths in it, each with its mode. `None` if it is large or unreadable, or has other things.
pub(super) fn small_tree(root: &Path) -> Option<BTreeMap<String, (Vec<u8>, u32)>> {
    let (mut files, mut pending, mut size) = (BTreeMap::new(), vec![root.to_owned()], 0);
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(directory).ok()? {
            let path = entry.ok()?.path();
            match find(&path).ok()? {
                Found::Directory { .. } if !path.is_symlink() => pending.push(path),
                Found::File { bytes, mode }
                    if size + bytes.len() as u64 <= FILE_BYTES_MAX && files.len() < FILES_MAX =>
                {
                    size += bytes.len() as u64;
                    files.insert(path.strip_prefix(root).ok()?.to_str()?.to_owned(), (bytes, mode));
                }
                Found::Nothing
                | Found::Directory { .. }
                | Found::File { .. }
                | Found::LargeFile
                | Found::Special => return None,
            }
        }
    }
    Some(files).filter(|files| !files.is_empty())
}

pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}
