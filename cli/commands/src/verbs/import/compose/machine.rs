//! What the import takes from this machine: the output of Docker Compose, mounted files, and variables.
#![expect(
    clippy::disallowed_methods,
    reason = "an import reads this machine once, at the edge"
)]

use super::Options;
use super::project::Input;
use crate::failure::UsageError;
use anyhow::{Context as _, Result, bail, ensure};
use std::fs;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// The ways to call Compose.
const PROGRAMS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];
const PROJECT_BYTES_MAX: u64 = 16 << 20;
/// A larger file goes into no ConfigMap or Secret.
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

pub(super) fn read_project(options: &Options) -> Result<Input> {
    let here = std::env::current_dir().context("cannot find the working directory")?;
    if options.files.iter().any(|file| file == Path::new("-")) {
        if options.files.len() > 1 || !options.profile.is_empty() {
            return Err(
                UsageError::new("with -, give other files and profiles to `docker compose config`").into(),
            );
        }
        return Ok(Input {
            json: bounded(io::stdin()).context("cannot read standard input")?,
            directory: here,
            compose: PROGRAMS[0].iter().map(|word| (*word).to_owned()).collect(),
        });
    }
    let mut compose: Vec<String> = installed()?.iter().map(|word| (*word).to_owned()).collect();
    for file in &options.files {
        compose.extend(["-f".to_owned(), file.display().to_string()]);
    }
    for profile in &options.profile {
        compose.extend(["--profile".to_owned(), profile.clone()]);
    }
    let mut command = Command::new(&compose[0]);
    command.args(&compose[1..]).args(["config", "--format", "json"]);
    // Compose's own warnings, as about a variable that is not set, go straight to the user.
    let output = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    let output = output.context("cannot run Docker Compose")?;
    ensure!(
        output.status.success(),
        "Docker Compose cannot read the project; its message is above"
    );
    let first = options.files.first().map(|file| here.join(file));
    let directory = first.and_then(|file| fs::canonicalize(file.parent()?).ok());
    Ok(Input {
        json: output.stdout,
        directory: directory.unwrap_or(here),
        compose,
    })
}

/// Version 1 has no JSON output.
fn installed() -> Result<&'static [&'static str]> {
    for program in PROGRAMS {
        let mut command = Command::new(program[0]);
        let output = command.args(&program[1..]).args(["version", "--short"]).output();
        if output.is_ok_and(|output| output.status.success() && !output.stdout.starts_with(b"1.")) {
            return Ok(program);
        }
    }
    bail!(
        "this needs Docker Compose 2 or newer, as `docker compose` or `docker-compose`. Install it (https://docs.docker.com/compose/install/), \
         or pass the output of `docker compose config --format json` to `bosun import compose -`"
    )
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

pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}
