//! The files of loaded images. An archive gets its name only when it is whole, checked and on disk. The name includes the namespace, so
//! that knowing a digest gives nobody another team's image.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bosun_host::{Disk, Host, OpenMode, Space};
use bosun_proto::Resource;
use bosun_proto::images_v1::LoadedImage;
use bosun_proto::node::WantedImages;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use ring::digest::{Context, SHA256};
use tokio::sync::watch;
use tokio::time::timeout;

/// A transfer that brings no chunk for this long has failed.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_mins(1);
/// The extension of an archive that is being fetched. The next attempt continues it.
pub(super) const PARTIAL: &str = "partial";
/// How much one call reads from the disk.
const READ_BYTES: usize = 1 << 20;
/// A draft is synced after this many bytes. One large sync would stall the log of a server on the same disk.
const SYNC_BYTES: u64 = 16 << 20;
/// The most chunks that one call writes to the disk.
const WRITE_CHUNKS_MAX: usize = 16;

/// Identifies an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Archive {
    pub(super) namespace: String,
    pub(super) sha256: String,
    pub(super) size_bytes: u64,
}

impl Archive {
    pub(super) fn of(image: &LoadedImage) -> Self {
        let spec = image.spec.clone().unwrap_or_default();
        Self {
            namespace: image.metadata().namespace.clone(),
            sha256: spec.sha256,
            size_bytes: spec.size_bytes.unsigned_abs(),
        }
    }

    fn file_name(&self) -> String {
        format!("{}_{}", self.namespace, self.sha256).replace(['/', '.'], "_")
    }
}

/// Keeps the files of an archive from being removed. A task that fetches the archive locks it.
type Hold = tokio::sync::Mutex<()>;

/// The directory with the archives.
pub(super) struct Archives {
    host: Host,
    directory: PathBuf,
    holds: Arc<Mutex<BTreeMap<String, Weak<Hold>>>>,
}

impl Archives {
    pub(super) fn new(host: &Host, data_directory: &Path) -> Self {
        Self {
            host: host.clone(),
            directory: data_directory.join("loaded-images"),
            holds: Arc::default(),
        }
    }

    pub(super) fn path(&self, archive: &Archive) -> PathBuf {
        self.directory.join(archive.file_name())
    }

    pub(super) fn hold(&self, archive: &Archive) -> Arc<Hold> {
        let mut holds = self.holds.lock();
        holds.retain(|_, hold| hold.strong_count() > 0);
        let known = holds.entry(archive.file_name()).or_default();
        let hold = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&hold);
        hold
    }

    /// The length of a file; 0 if it does not exist.
    pub(super) async fn length(&self, path: &Path) -> u64 {
        let length = self.on_disk(path, |disk, path| disk.open(path, OpenMode::Read)?.length());
        length.await.unwrap_or(0)
    }

    /// The next bytes of a file; empty at its end.
    pub(super) async fn read(&self, path: &Path, offset: u64) -> Result<Bytes, String> {
        let read = move |disk: &dyn Disk, path: &Path| {
            let mut buffer = vec![0; READ_BYTES];
            let count = disk.open(path, OpenMode::Read)?.read_at(offset, &mut buffer)?;
            buffer.truncate(count);
            Ok(buffer.into())
        };
        self.on_disk(path, read).await
    }

    /// Fails if this many bytes would fill the disk so far that the node evicts pods.
    pub(super) async fn require_room(&self, bytes: u64) -> Result<(), String> {
        let check = move |disk: &dyn Disk, directory: &Path| {
            disk.create_directory(directory)?;
            require_room(disk, directory, bytes)
        };
        self.on_disk(&self.directory, check).await
    }

    /// Appends chunks to a draft until it has the archive's size, and checks it. Removes a draft with the wrong content.
    pub(super) async fn complete(
        &self,
        archive: &Archive,
        draft: &Path,
        chunks: BoxStream<'_, Result<Bytes, String>>,
    ) -> Result<(), String> {
        let mut batches = chunks.ready_chunks(WRITE_CHUNKS_MAX);
        let (mut length, size) = (self.length(draft).await, archive.size_bytes);
        while length < size {
            let Ok(Some(batch)) = timeout(STALL_TIMEOUT, batches.next()).await else {
                return Err(format!("the transfer stopped after {length} of {size} bytes"));
            };
            let batch: Vec<Bytes> = batch.into_iter().collect::<Result<_, _>>()?;
            let append = move |disk: &dyn Disk, draft: &Path| {
                let (file, mut end) = (disk.open(draft, OpenMode::WriteOrCreate)?, length);
                require_room(disk, draft, size - length)?;
                for chunk in batch {
                    file.write_at(end, &chunk)?;
                    end += chunk.len() as u64;
                }
                if end / SYNC_BYTES != length / SYNC_BYTES {
                    file.sync()?;
                }
                Ok(end)
            };
            length = self.on_disk(draft, append).await?;
        }
        let found = self.on_disk(draft, sha256_of).await?;
        if length != size || found != archive.sha256 {
            self.discard(draft).await;
            return Err(format!(
                "the archive has {length} bytes and the SHA-256 {found}, instead of {size} and {}",
                archive.sha256
            ));
        }
        Ok(())
    }

    /// Gives a checked draft the archive's name.
    pub(super) async fn publish(&self, archive: &Archive, draft: &Path) -> Result<(), String> {
        let (path, directory) = (self.path(archive), self.directory.clone());
        let rename = move |disk: &dyn Disk, draft: &Path| {
            disk.open(draft, OpenMode::Write)?.sync()?;
            disk.rename(draft, &path)?;
            disk.sync_directory(&directory)
        };
        self.on_disk(draft, rename).await
    }

    pub(super) async fn discard(&self, draft: &Path) {
        // The draft may not exist. Otherwise the next sweep tries again.
        drop(self.on_disk(draft, Disk::remove).await);
    }

    /// Removes the files that are neither held nor wanted.
    pub(super) async fn sweep(&self, wanted: watch::Receiver<WantedImages>) {
        let holds = Arc::clone(&self.holds);
        let sweep = move |disk: &dyn Disk, directory: &Path| {
            let removed = directory.join("removed");
            // The directory exists only after the first archive.
            for name in disk.list(directory).unwrap_or_default() {
                let space = disk.space(directory)?;
                let holds = holds.lock();
                let hold = holds.get(name.split('.').next().unwrap_or_default());
                if hold.is_some_and(|hold| hold.strong_count() > 0) || is_kept(&name, &wanted.borrow(), space)
                {
                    continue;
                }
                // Unlinking a large file takes too long for the lock.
                let renamed = disk.rename(&directory.join(name), &removed);
                drop(holds);
                match renamed {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    renamed => renamed.and_then(|()| disk.remove(&removed))?,
                }
            }
            Ok(())
        };
        if let Err(problem) = self.on_disk(&self.directory, sweep).await {
            tracing::warn!(
                problem,
                "cannot remove the archives of images that are no longer loaded"
            );
        }
    }

    /// Runs blocking work with a path on a worker.
    pub(super) async fn on_disk<T: Send + 'static>(
        &self,
        path: &Path,
        work: impl FnOnce(&dyn Disk, &Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let (disk, owned) = (Arc::clone(&self.host.disk), path.to_owned());
        let result = self
            .host
            .workers
            .run("image-archive", move || work(&*disk, &owned));
        result
            .await
            .flatten()
            .map_err(|error| format!("{}: {error}", path.display()))
    }
}

/// Whether a disk has room for images that no pod needs now: twice what keeps the node from evicting pods.
pub(super) fn has_spare_room(space: Space) -> bool {
    let free = space.free / 2;
    !Space { free, ..space }.is_nearly_full()
}

fn require_room(disk: &dyn Disk, path: &Path, bytes: u64) -> io::Result<()> {
    let space = disk.space(path)?;
    let free = space.free.saturating_sub(bytes);
    if (Space { free, ..space }).is_nearly_full() {
        return Err(io::Error::other("the disk has too little room for the archive"));
    }
    Ok(())
}

fn is_kept(file_name: &str, wanted: &WantedImages, space: Space) -> bool {
    let (stem, extension) = file_name.split_once('.').unwrap_or((file_name, ""));
    let is_wanted = wanted
        .loaded
        .iter()
        .any(|image| Archive::of(image).file_name() == stem);
    let is_current = wanted
        .current_archives
        .iter()
        .any(|sha256| file_name.ends_with(sha256));
    (is_wanted && ["", PARTIAL].contains(&extension)) || (is_current && has_spare_room(space))
}

fn sha256_of(disk: &dyn Disk, path: &Path) -> io::Result<String> {
    let file = disk.open(path, OpenMode::Read)?;
    let (mut digest, mut buffer, mut offset) = (Context::new(&SHA256), vec![0; READ_BYTES], 0);
    while let count @ 1.. = file.read_at(offset, &mut buffer)? {
        digest.update(&buffer[..count]);
        offset += count as u64;
    }
    Ok(format!("{:x}", Bytes::copy_from_slice(digest.finish().as_ref())))
}

#[cfg(test)]
mod tests {
    use futures::stream;

    use super::*;

    const SHA256_OF_ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    #[test]
    fn only_wanted_archives_stay_on_a_disk_without_spare_room() {
        let mut image = LoadedImage::default();
        image.metadata_mut().namespace = "a".into();
        image.spec.get_or_insert_default().sha256 = "11".into();
        let wanted = WantedImages {
            loaded: vec![image],
            current_archives: vec!["11".into(), "22".into()],
            ..WantedImages::default()
        };
        let kept = |free| {
            let space = Space {
                total: 100,
                free,
                ..Space::default()
            };
            let mut names = vec!["a_11", "a_11.partial", "a_11.7", "a_22", "a_22.partial", "a_33"];
            names.retain(|name| is_kept(name, &wanted, space));
            names
        };
        assert_eq!(kept(20), ["a_11", "a_11.partial", "a_22"]);
        assert_eq!(kept(19), ["a_11", "a_11.partial"]);
    }

    #[tokio::test]
    async fn a_broken_transfer_is_continued_and_wrong_content_is_discarded() {
        let directory = tempfile::tempdir().unwrap();
        let archives = Archives::new(&Host::system(), directory.path());
        let archive = Archive {
            namespace: "a".into(),
            sha256: SHA256_OF_ABC.into(),
            size_bytes: 3,
        };
        let path = archives.path(&archive);
        let draft = path.with_extension(PARTIAL);
        let add =
            |text: &'static str| archives.complete(&archive, &draft, stream::iter([Ok(text.into())]).boxed());
        assert!(
            archives
                .require_room(u64::MAX)
                .await
                .unwrap_err()
                .contains("too little room")
        );
        assert!(add("abd").await.unwrap_err().contains("SHA-256"));
        assert!(add("abcd").await.unwrap_err().contains("has 4 bytes"));
        assert!(add("a").await.unwrap_err().contains("after 1 of 3 bytes"));
        add("bc").await.unwrap();
        archives.publish(&archive, &draft).await.unwrap();

        let (hold, nothing) = (archives.hold(&archive), watch::Sender::default());
        archives.sweep(nothing.subscribe()).await;
        assert_eq!(archives.read(&path, 1).await.unwrap(), "bc");
        drop(hold);
        archives.sweep(nothing.subscribe()).await;
        assert_eq!(archives.length(&path).await, 0);
    }
}
