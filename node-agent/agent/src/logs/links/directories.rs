//! The directories `pods` and `containers` in /var/log: who owns them, and the links in them.

#![expect(
    clippy::disallowed_methods,
    reason = "an edge: other programs read these links, and no simulation has them"
)]

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::names::LinkNames;

/// Locked by the agent that keeps the links. It names that agent's data directory, for people and for the package's `postrm`.
const OWNER: &str = "bosun-pods-owner";

/// The directories, for as long as this agent owns them.
pub(super) struct Directories {
    pods: PathBuf,
    containers: PathBuf,
    _owner: File,
}

/// Why an agent keeps no links.
#[derive(Debug, thiserror::Error)]
pub(super) enum ClaimError {
    #[error("{0} has the files of another program, such as a kubelet; if that program is gone, remove them")]
    OtherProgram(PathBuf),
    #[error(
        "the agent with the data directory {0} keeps its links there; give each agent a machine of its own"
    )]
    OtherAgent(String),
    #[error("{0}; run the agent as root")]
    File(#[from] io::Error),
}

impl Directories {
    /// Takes the directories in `root`, unless they have another owner.
    pub(super) fn claim(root: &Path, data_directory: &Path) -> Result<Self, ClaimError> {
        let pods = root.join("pods");
        if files_of_runs(&pods).any(|file| !file.is_symlink()) {
            return Err(ClaimError::OtherProgram(pods));
        }
        fs::create_dir_all(root)?;
        let path = root.join(OWNER);
        let mut owner = File::options().append(true).create(true).open(&path)?;
        match owner.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(ClaimError::OtherAgent(
                    fs::read_to_string(path)?.trim().to_owned(),
                ));
            }
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
        owner.set_len(0)?;
        owner.write_all(&[data_directory.as_os_str().as_bytes(), b"\n"].concat())?;
        let containers = root.join("containers");
        fs::create_dir_all(&pods)?;
        fs::create_dir_all(&containers)?;
        Ok(Self {
            pods,
            containers,
            _owner: owner,
        })
    }

    /// Creates both links to `file`.
    pub(super) fn link(&self, names: &LinkNames, file: &Path) -> io::Result<()> {
        let in_pods = self.pods.join(&names.in_pods);
        put_link(&in_pods, file)?;
        put_link(&self.containers.join(&names.in_containers), &in_pods)
    }

    /// Removes the links whose file is gone. The `current` ones, by their path below `pods`, stay: a file is missing for a moment
    /// when it is rotated.
    pub(super) fn sweep(&self, current: &BTreeSet<PathBuf>) {
        let is_current = |link: &Path| {
            link.strip_prefix(&self.pods)
                .is_ok_and(|path| current.contains(path))
        };
        for link in files_of_runs(&self.pods) {
            if is_dangling(&link) && !is_current(&link) {
                remove_link(&link);
                for directory in link.ancestors().skip(1).take(2) {
                    // An error means that it has other links.
                    drop(fs::remove_dir(directory));
                }
            }
        }
        for link in entries(&self.containers) {
            if is_dangling(&link) && !fs::read_link(&link).is_ok_and(|target| is_current(&target)) {
                remove_link(&link);
            }
        }
    }
}

/// Replaces a link that leads elsewhere, as after the data directory has moved.
fn put_link(link: &Path, target: &Path) -> io::Result<()> {
    match fs::read_link(link) {
        Ok(found) if found == target => return Ok(()),
        Ok(_) => fs::remove_file(link)?,
        Err(_) => fs::create_dir_all(link.parent().unwrap_or(link))?,
    }
    symlink(target, link)
}

fn remove_link(link: &Path) {
    if let Err(error) = fs::remove_file(link) {
        tracing::warn!(path = %link.display(), %error, "cannot remove a link to the output of a container");
    }
}

fn is_dangling(link: &Path) -> bool {
    link.is_symlink() && fs::metadata(link).is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Everything at `POD/CONTAINER/FILE`.
fn files_of_runs(pods: &Path) -> impl Iterator<Item = PathBuf> {
    let containers = entries(pods).flat_map(|pod| entries(&pod));
    containers.flat_map(|container| entries(&container))
}

/// A directory that cannot be read has no entries.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    entries.flatten().map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(pod: &str) -> LinkNames {
        LinkNames {
            in_pods: format!("{pod}/c/0.log").into(),
            in_containers: format!("{pod}.log"),
        }
    }

    fn listing(directory: &Path) -> String {
        let names: BTreeSet<_> = entries(directory)
            .map(|path| path.file_name().unwrap().display().to_string())
            .collect();
        Vec::from_iter(names).join(" ")
    }

    #[test]
    fn a_link_stays_while_its_file_exists_or_its_container_is_current() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let directories = Directories::claim(root, Path::new("/data")).unwrap();
        for pod in ["finished", "removed", "rotating"] {
            directories.link(&names(pod), Path::new("/moved")).unwrap();
            directories.link(&names(pod), &root.join(pod)).unwrap();
        }
        fs::write(root.join("finished"), "line").unwrap();
        fs::write(root.join("containers/foreign"), "").unwrap();
        directories.sweep(&BTreeSet::from([names("rotating").in_pods]));
        assert_eq!(listing(&root.join("pods")), "finished rotating");
        assert_eq!(
            listing(&root.join("containers")),
            "finished.log foreign rotating.log"
        );
        assert_eq!(fs::read(root.join("containers/finished.log")).unwrap(), b"line");
    }

    #[test]
    fn the_directories_have_one_owner() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let claim = |data_directory: &str| Directories::claim(root, Path::new(data_directory));
        fs::create_dir_all(root.join("pods/p/c")).unwrap();
        fs::write(root.join("pods/p/c/0.log"), "").unwrap();
        assert!(matches!(claim("/a"), Err(ClaimError::OtherProgram(_))));
        assert_eq!(listing(root), "pods");

        fs::remove_file(root.join("pods/p/c/0.log")).unwrap();
        put_link(&root.join("pods/p/c/0.log"), Path::new("/earlier/logs")).unwrap();
        fs::write(root.join(OWNER), "/earlier\n").unwrap();
        let _owner = claim("/a").unwrap();
        assert!(matches!(claim("/b"), Err(ClaimError::OtherAgent(owner)) if owner == "/a"));
    }
}
