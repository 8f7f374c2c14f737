//! Packs the archive of an upload, which `receive.sh` unpacks. Blocks.
#![expect(
    clippy::disallowed_methods,
    reason = "the user's files have links and modes, which the host's disk does not know"
)]

use anyhow::{Context as _, Result, ensure};
use std::fs::{self, File};
use std::io::{self, Read as _, Write};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use tar::{Builder, Header};

/// A file up to this size is read to its end, whatever size it reports. Those of /proc and /sys report a wrong one.
const READ_AHEAD_BYTES: u64 = 1 << 20;

/// Writes an archive that has `source` as `content`. Returns the sockets and devices, which it leaves out.
pub(super) fn pack(source: &Path, output: impl Write) -> Result<Vec<PathBuf>> {
    let mut builder = Builder::new(output);
    let mut pending = vec![(source.canonicalize()?, PathBuf::from("content"))];
    let mut left_out = Vec::new();
    while let Some((path, name)) = pending.pop() {
        let context = || path.display().to_string();
        let found = fs::symlink_metadata(&path).with_context(context)?;
        let mut header = Header::new_gnu();
        header.set_metadata(&found);
        // The copy gets another owner, so cp drops setuid and setgid.
        header.set_mode(found.mode() & 0o1777);
        if found.is_file() {
            append_file(&mut builder, header, &path, &name).with_context(context)?;
        } else if found.is_symlink() {
            builder.append_link(&mut header, &name, fs::read_link(&path).with_context(context)?)?;
        } else if found.is_dir() || found.file_type().is_fifo() {
            builder.append_data(&mut header, &name, io::empty())?;
        } else {
            left_out.push(path.clone());
        }
        if found.is_dir() {
            for entry in path.read_dir().with_context(context)? {
                let entry = entry.with_context(context)?;
                pending.push((entry.path(), name.join(entry.file_name())));
            }
        }
    }
    // tar accepts an archive that is cut off between two files.
    let mut last = Header::new_gnu();
    last.set_size(0);
    last.set_mode(0o600);
    last.set_uid(0);
    last.set_gid(0);
    last.set_mtime(1);
    builder.append_data(&mut last, "complete", io::empty())?;
    builder.into_inner()?.flush()?;
    Ok(left_out)
}

/// Appends exactly as many bytes as the header announces, even if the file grows.
fn append_file(
    builder: &mut Builder<impl Write>,
    mut header: Header,
    path: &Path,
    name: &Path,
) -> Result<()> {
    let (file, mut start) = (File::open(path)?, Vec::new());
    let mut size = (&file).take(READ_AHEAD_BYTES).read_to_end(&mut start)? as u64;
    if size == READ_AHEAD_BYTES {
        size = file.metadata()?.len();
        ensure!(
            size >= READ_AHEAD_BYTES,
            "it does not report its size; copy it to another file first"
        );
    }
    header.set_size(size);
    let mut content = start.as_slice().chain(file).take(size);
    builder.append_data(&mut header, name, &mut content)?;
    ensure!(
        content.limit() == 0,
        "it has shrunk while it was read; copy it again"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives a file another size as soon as its header is written.
    struct Resizing {
        file: File,
        size: u64,
        archive: Vec<u8>,
    }

    impl Write for Resizing {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.file.set_len(self.size)?;
            self.archive.write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_file_may_grow_while_it_is_packed_but_not_shrink() {
        let sizes_in_archive = |size: u64| -> Result<Vec<u64>> {
            let log = tempfile::NamedTempFile::new()?;
            log.as_file().set_len(2_000_000)?;
            let mut output = Resizing {
                file: log.reopen()?,
                size,
                archive: Vec::new(),
            };
            pack(log.path(), &mut output)?;
            let mut archive = tar::Archive::new(output.archive.as_slice());
            Ok(archive.entries()?.flatten().map(|entry| entry.size()).collect())
        };
        assert_eq!(sizes_in_archive(3_000_000).unwrap(), [2_000_000, 0]);
        assert!(format!("{:#}", sizes_in_archive(10).unwrap_err()).contains("shrunk"));
    }
}
