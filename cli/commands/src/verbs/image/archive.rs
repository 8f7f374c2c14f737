//! The archive on the client's machine. It is read once for its digest, and again for each attempt to upload it.

use crate::command_context::CommandContext;
use crate::failure::UsageError;
use anyhow::{Context as _, Result, bail, ensure};
use bosun_host::{DiskFile, OpenMode};
use bosun_proto::api::UploadImageRequest;
use bosun_proto::images::ARCHIVE_CHUNK_BYTES;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use ring::digest::{Context, SHA256};
use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// An open archive.
pub(in crate::verbs) struct Archive {
    file: Arc<dyn DiskFile>,
    sha256: String,
    size_bytes: u64,
    /// How far the latest attempt is.
    sent_bytes: Arc<AtomicU64>,
}

impl Archive {
    /// Opens a file, or standard input for `-`.
    pub(super) fn open(context: &CommandContext, path: &Path) -> Result<Self> {
        let unreadable = || format!("cannot read {}", path.display());
        let file = if path != Path::new("-") {
            let advice = "for an image of Docker, try: docker save IMAGE | bosun image load -";
            context
                .host
                .disk
                .open(path, OpenMode::Read)
                .with_context(|| format!("{} ({advice})", unreadable()))?
        } else if io::stdin().is_terminal() {
            return Err(UsageError::new(
                "standard input is a terminal; try: docker save IMAGE | bosun image load -",
            )
            .into());
        } else {
            return Self::copy_of(context, io::stdin());
        };
        if file
            .read_at(0, &mut [0])
            .is_err_and(|error| error.kind() == io::ErrorKind::NotSeekable)
        {
            bail!(
                "{} is a pipe: send it to standard input, and give - as the file",
                path.display()
            );
        }
        Self::of_file(file).with_context(unreadable)
    }

    /// Reads a pipe to its end.
    pub(in crate::verbs) fn copy_of(context: &CommandContext, input: impl io::Read) -> Result<Self> {
        let directory = context.environment.temporary.display();
        Self::of_file(
            copy_of_input(context, input)
                .with_context(|| format!("cannot copy the archive to {directory} (TMPDIR)"))?,
        )
    }

    fn of_file(file: Box<dyn DiskFile>) -> Result<Self> {
        let (mut digest, mut buffer, mut size_bytes) =
            (Context::new(&SHA256), vec![0; ARCHIVE_CHUNK_BYTES], 0);
        while let count @ 1.. = file.read_at(size_bytes, &mut buffer)? {
            digest.update(&buffer[..count]);
            size_bytes += count as u64;
        }
        ensure!(size_bytes > 0, "the archive is empty");
        Ok(Self {
            file: file.into(),
            sha256: format!("{:x}", Bytes::copy_from_slice(digest.finish().as_ref())),
            size_bytes,
            sent_bytes: Arc::default(),
        })
    }

    /// The messages of one attempt. They end early if the file cannot be read any more, and the node then refuses the archive.
    pub(super) fn parts(&self, namespace: &str, image: &str) -> BoxStream<'static, UploadImageRequest> {
        let first = UploadImageRequest {
            namespace: namespace.to_owned(),
            sha256: self.sha256.clone(),
            size_bytes: self.size_bytes.cast_signed(),
            image: image.to_owned(),
            data: Bytes::new(),
        };
        let (file, sent_bytes, mut offset) = (Arc::clone(&self.file), Arc::clone(&self.sent_bytes), 0);
        let rest = std::iter::from_fn(move || {
            let mut data = vec![0; ARCHIVE_CHUNK_BYTES];
            let count = file.read_at(offset, &mut data).ok().filter(|count| *count > 0)?;
            data.truncate(count);
            offset += count as u64;
            sent_bytes.store(offset, Ordering::Relaxed);
            Some(UploadImageRequest {
                data: data.into(),
                ..UploadImageRequest::default()
            })
        });
        stream::iter(std::iter::once(first).chain(rest)).boxed()
    }

    /// How far the upload is, for people.
    pub(super) fn progress(&self) -> String {
        match self.sent_bytes.load(Ordering::Relaxed) {
            sent if sent < self.size_bytes => format!(
                "uploading: {} of {} MiB",
                sent >> 20,
                self.size_bytes.div_ceil(1 << 20)
            ),
            _ => "a node checks and unpacks the archive".to_owned(),
        }
    }
}

/// A file without a name, so that nothing is left if the command is killed.
fn copy_of_input(context: &CommandContext, mut input: impl io::Read) -> io::Result<Box<dyn DiskFile>> {
    let disk = &context.host.disk;
    // Only its owner can enter the directory.
    let directory = context
        .environment
        .temporary
        .join(format!("bosun-image-{}", context.host.entropy.uuid()));
    disk.create_directory(&directory)?;
    let file = disk.open(&directory.join("archive"), OpenMode::CreateNew);
    disk.remove_directory(&directory)?;
    let (file, mut buffer, mut offset) = (file?, vec![0; ARCHIVE_CHUNK_BYTES], 0);
    while let count @ 1.. = input.read(&mut buffer)? {
        file.write_at(offset, &buffer[..count])?;
        offset += count as u64;
    }
    Ok(file)
}
