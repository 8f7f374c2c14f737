//! Writes the files of pods' volumes. A volume changes as a whole: its files are in a directory to which a symbolic
//! link leads, and an update writes a new directory and then renames one link, as in Kubernetes. So a container
//! that watches the link sees either all new files or none. The runtime creates and removes the volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use bosun_host::{Disk, Host, OpenMode};
use bosun_runtime::set_group;
use bytes::Bytes;
use rustix::fs::{Mode, Uid, chmod, chown, symlink};
use rustix::io::Errno;

/// The link to the directory with the files.
const CURRENT: &str = "..data";
/// The new link, before it is renamed.
const NEXT: &str = "..data_tmp";

/// The files of one volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeFiles {
    /// The volume's name.
    pub volume: String,
    /// The group that owns them, if it is not the agent's.
    pub group: Option<u32>,
    /// The files by their path within the volume.
    pub files: BTreeMap<String, VolumeFile>,
}

/// One file of a volume.
#[derive(Clone, PartialEq, Eq)]
pub struct VolumeFile {
    /// Its permissions.
    pub mode: u32,
    /// Its owner, if that is not the agent's user.
    pub owner: Option<FileOwner>,
    /// Its content, which may be secret.
    pub data: Bytes,
}

/// The user who gets a file. If the agent may not change the owner, the file keeps its usual permissions, and so stays readable.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct FileOwner {
    /// The user's ID.
    pub user: u32,
    /// The permissions of the file once the user owns it.
    pub mode: u32,
}

impl std::fmt::Debug for VolumeFile {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{:o}, {} bytes", self.mode, self.data.len())
    }
}

/// Writes the volumes of all pods.
pub(crate) struct VolumeWriter {
    host: Host,
    root: PathBuf,
}

impl VolumeWriter {
    pub(crate) fn new(host: Host, data_directory: &Path) -> Self {
        Self {
            host,
            root: data_directory.join("volumes"),
        }
    }

    /// Writes the volumes of a pod. The error is a sentence for users.
    pub(crate) fn write(&self, pod_uid: &str, volumes: &[VolumeFiles]) -> Result<(), String> {
        for volume in volumes {
            self.write_volume(pod_uid, volume)
                .map_err(|error| format!("volume {:?} cannot be written: {error}", volume.volume))?;
        }
        Ok(())
    }

    fn write_volume(&self, pod_uid: &str, volume: &VolumeFiles) -> io::Result<()> {
        let disk = &*self.host.disk;
        let directory = self.root.join(pod_uid).join(&volume.volume);
        if has_files(disk, &directory, volume) {
            return Ok(());
        }
        disk.create_directory(&self.root)?;
        // Some files are secret. Containers get them by mounts and not by this path.
        chmod(&self.root, Mode::from_raw_mode(0o700))?;
        let version = format!("..{}", self.host.entropy.uuid());
        let inside = directory.join(&version);
        make_open(disk, &directory)?;
        make_open(disk, &inside)?;
        for (path, file) in &volume.files {
            for parent in parents(path) {
                make_open(disk, &inside.join(parent))?;
            }
            let path = inside.join(path);
            disk.open(&path, OpenMode::CreateNew)?.write_at(0, &file.data)?;
            set_group(&path, volume.group)?;
            set_owner_and_mode(&path, file)?;
        }
        link(disk, &version, &directory.join(NEXT))?;
        disk.rename(&directory.join(NEXT), &directory.join(CURRENT))?;
        let names = names(volume);
        for name in &names {
            match symlink(format!("{CURRENT}/{name}"), directory.join(name)) {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(error) => return Err(error.into()),
            }
        }
        for name in disk.list(&directory)? {
            let path = directory.join(&name);
            if name.starts_with("..") {
                if name != CURRENT && name != version {
                    disk.remove_directory(&path)?;
                }
            } else if !names.contains(name.as_str()) {
                disk.remove(&path)?;
            }
        }
        Ok(())
    }
}

fn set_owner_and_mode(path: &Path, file: &VolumeFile) -> io::Result<()> {
    if let Some(owner) = file.owner {
        // The mode comes first: changing it for another user's file needs CAP_FOWNER.
        chmod(path, Mode::from_raw_mode(owner.mode))?;
        if chown(path, Some(Uid::from_raw(owner.user)), None).is_ok() {
            return Ok(());
        }
    }
    Ok(chmod(path, Mode::from_raw_mode(file.mode))?)
}

/// What is in the directory of a volume: its files, and the first directories of their paths.
fn names(volume: &VolumeFiles) -> BTreeSet<&str> {
    let names = volume.files.keys().filter_map(|path| path.split('/').next());
    names.collect()
}

/// Whether a volume has exactly these files already. Programs that watch it would take new files with the same content for a change, and
/// the token of one pod is reason enough to look at the volumes of all.
fn has_files(disk: &dyn Disk, directory: &Path, volume: &VolumeFiles) -> bool {
    let present = disk.list(directory).unwrap_or_default();
    let present = present.iter().map(String::as_str);
    let present: BTreeSet<&str> = present.filter(|name| !name.starts_with("..")).collect();
    let mut contents = BTreeMap::new();
    present == names(volume)
        && read_below(disk, &directory.join(CURRENT), "", &mut contents).is_ok()
        && contents.len() == volume.files.len()
        && volume
            .files
            .iter()
            .all(|(path, file)| contents.get(path).is_some_and(|content| *content == file.data))
}

/// Reads all files below a directory. `above` is its path within the volume.
fn read_below(
    disk: &dyn Disk,
    directory: &Path,
    above: &str,
    contents: &mut BTreeMap<String, Vec<u8>>,
) -> io::Result<()> {
    for name in disk.list(directory)? {
        let (path, within) = (directory.join(&name), format!("{above}{name}"));
        match disk.read(&path) {
            Ok(content) => drop(contents.insert(within, content)),
            // It is a directory.
            Err(_) => read_below(disk, &path, &format!("{within}/"), contents)?,
        }
    }
    Ok(())
}

/// Creates a directory that every user of a container may read. Each file has its own mode.
fn make_open(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    disk.create_directory(path)?;
    Ok(chmod(path, Mode::from_raw_mode(0o755))?)
}

/// The directories above a file, from the outermost one.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end])
}

/// Creates a link, and replaces one that an interrupted attempt has left.
fn link(disk: &dyn Disk, to: &str, at: &Path) -> io::Result<()> {
    match symlink(to, at) {
        Err(Errno::EXIST) => {
            disk.remove(at)?;
            Ok(symlink(to, at)?)
        }
        done => Ok(done?),
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "looks at the real files")]

    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    use super::*;

    fn files(files: &[(&str, &str)]) -> VolumeFiles {
        let file = |data: &str| VolumeFile {
            mode: 0o640,
            owner: None,
            data: data.to_owned().into(),
        };
        VolumeFiles {
            volume: "v".to_owned(),
            group: None,
            files: files
                .iter()
                .map(|(path, data)| ((*path).to_owned(), file(data)))
                .collect::<BTreeMap<_, _>>(),
        }
    }

    #[test]
    fn a_volume_changes_atomically_and_old_files_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let writer = VolumeWriter::new(Host::system(), directory.path());
        writer
            .write("p", &[files(&[("a", "1"), ("deep/b", "2")])])
            .unwrap();
        let volume = directory.path().join("volumes/p/v");
        let read = |name: &str| std::fs::read_to_string(volume.join(name)).unwrap_or_default();
        assert_eq!((read("a").as_str(), read("deep/b").as_str()), ("1", "2"));
        let mode = std::fs::metadata(volume.join("a")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
        // Containers may run as any user.
        for directory in ["", "..data/", "..data/deep"] {
            let mode = std::fs::metadata(volume.join(directory))
                .unwrap()
                .permissions()
                .mode();
            assert_eq!(mode & 0o777, 0o755, "{directory}");
        }
        writer.write("p", &[files(&[("a", "3"), ("c", "")])]).unwrap();
        assert_eq!((read("a").as_str(), read("deep/b").as_str()), ("3", ""));
        let names = Host::system().disk.list(&volume).unwrap();
        assert_eq!(names.len(), 4, "{names:?}");
    }

    #[test]
    fn a_file_is_private_only_if_its_user_owns_it() {
        let directory = tempfile::tempdir().unwrap();
        let writer = VolumeWriter::new(Host::system(), directory.path());
        let own = std::fs::metadata(directory.path()).unwrap().uid();
        for (pod, user) in [("own", own), ("other", own + 1)] {
            let mut volume = files(&[("a", "1")]);
            volume.files.get_mut("a").unwrap().owner = Some(FileOwner { user, mode: 0o600 });
            writer.write(pod, &[volume]).unwrap();
            let found = std::fs::metadata(directory.path().join(format!("volumes/{pod}/v/a"))).unwrap();
            let expected = if found.uid() == user { 0o600 } else { 0o640 };
            assert_eq!(found.mode() & 0o777, expected, "{pod}");
        }
    }

    #[test]
    fn programs_see_no_change_if_there_is_none() {
        let directory = tempfile::tempdir().unwrap();
        let writer = VolumeWriter::new(Host::system(), directory.path());
        let written = |content: &[(&str, &str)]| {
            writer.write("p", &[files(content)]).unwrap();
            std::fs::read_link(directory.path().join("volumes/p/v/..data")).unwrap()
        };
        let first = written(&[("a", "1"), ("deep/b", "2"), ("deep/c", "3")]);
        assert_eq!(written(&[("a", "1"), ("deep/b", "2"), ("deep/c", "3")]), first);
        let fewer = written(&[("a", "1"), ("deep/b", "2")]);
        assert_ne!(fewer, first);
        assert_ne!(written(&[("a", "1"), ("deep/b", "0")]), fewer);
    }
}
