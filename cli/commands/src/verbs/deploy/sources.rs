//! Reads the data that a claim begins with: a directory, a volume of Docker, or the files of an image.

use crate::verbs::import::compose::docker::{self, Reader};
use crate::verbs::import::compose::{Seed, Source};
use anyhow::{Context as _, Result, bail, ensure};
use clap::ValueEnum;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Where the container that reads has the data.
const MOUNT_PATH: &str = "/bosun-source";

/// What becomes of the data that Docker has in the volumes of a project.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum DockerVolumes {
    Copy,
    Ignore,
}

/// Data to copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Path(PathBuf),
    Volume(String),
    /// A directory of the service's image.
    Image(String),
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Path(path) => write!(f, "{}", path.display()),
            Self::Volume(name) => write!(f, "Docker's volume {name}"),
            Self::Image(path) => write!(f, "{path} of its image"),
        }
    }
}

impl Origin {
    /// `None` if the claim begins empty.
    pub(super) fn of(seed: &Seed, choice: Option<DockerVolumes>) -> Result<Option<Self>> {
        let (name, target) = match &seed.source {
            Source::Nothing => return Ok(None),
            Source::Path(path) => return Ok(Some(Self::Path(path.clone()))),
            Source::Volume { name, target } => (name, target),
        };
        match (
            name.as_ref()
                .filter(|name| docker::inspect("volume", name).is_some()),
            choice,
        ) {
            (Some(name), None) => bail!(
                "Docker has data in the volume {name}, so nothing was deployed; stop its containers and add --docker-volumes copy, or add \
                 --docker-volumes ignore to start without that data"
            ),
            (Some(name), Some(DockerVolumes::Copy)) => Ok(Some(Self::Volume(name.clone()))),
            _ => Ok(
                (!seed.image.is_empty() && !target.is_empty() && has_files(&seed.image, target)?)
                    .then(|| Self::Image(target.clone())),
            ),
        }
    }

    /// Refuses data that may change during the copy. `containers` is what Docker says of those that run.
    pub(super) fn check_unwritten(&self, containers: &[Value]) -> Result<()> {
        let writes = |mount: &Value| {
            let source = Path::new(mount["Source"].as_str().unwrap_or_default());
            mount["RW"] == true
                && match self {
                    Self::Path(path) => {
                        mount["Type"] == "bind" && (path.starts_with(source) || source.starts_with(path))
                    }
                    Self::Volume(name) => mount["Name"] == name.as_str(),
                    Self::Image(_) => false,
                }
        };
        match containers.iter().find(|container| {
            container["Mounts"]
                .as_array()
                .is_some_and(|mounts| mounts.iter().any(writes))
        }) {
            Some(container) => bail!(
                "the container {} may write to {self}, so nothing was deployed; stop it with `docker compose stop`, or add --force, and risk a \
                 damaged copy",
                container["Name"]
                    .as_str()
                    .unwrap_or_default()
                    .trim_start_matches('/')
            ),
            None => Ok(()),
        }
    }

    /// The command that prints it as a tar archive with one entry at the top, and the container that has to exist meanwhile.
    pub(super) fn archive(&self, image: &str) -> Result<(Command, Reader)> {
        ensure!(
            !image.is_empty(),
            "cannot read {self}, because Docker lacks the service's image here; pull or build it"
        );
        let mount = |kind: &str, source: &str| {
            format!(
                "type={kind},\"source={}\",target={MOUNT_PATH},readonly",
                source.replace('"', "\"\"")
            )
        };
        let (mount, path) = match self {
            Self::Path(path) => (mount("bind", &path.to_string_lossy()), MOUNT_PATH),
            Self::Volume(name) => (mount("volume", name), MOUNT_PATH),
            Self::Image(path) => (String::new(), path.as_str()),
        };
        let reader = Reader::of(image, &mount)?;
        Ok((reader.archive(path), reader))
    }
}

/// What Docker says of the containers that run.
pub(super) fn running_containers() -> Result<Vec<Value>> {
    let ids = docker::ask(&["ps", "--quiet"])
        .context("cannot ask Docker whether it has data for the new volumes, so nothing was deployed")?;
    Ok(ids
        .lines()
        .filter_map(|id| docker::inspect("container", id))
        .collect())
}

/// Whether an image has a directory with files, or with an owner other than root. Docker gives a new volume both.
fn has_files(image: &str, path: &str) -> Result<bool> {
    let reader = Reader::of(image, "")?;
    let mut child = reader
        .archive(path)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    let mut archive = tar::Archive::new(child.stdout.take().context("docker has no output")?);
    let owners: Vec<u64> = archive
        .entries()?
        .take(2)
        .map(|entry| entry?.header().uid())
        .collect::<Result<_, _>>()?;
    drop(archive);
    child.wait()?;
    Ok(!matches!(owners[..], [] | [0]))
}
