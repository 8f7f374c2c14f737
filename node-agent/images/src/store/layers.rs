//! Brings the layers of an image into the store, from the lowest up. Each streams from its source into a child process.

use std::fs::File;
use std::io::SeekFrom;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _, AsyncWriteExt as _};

use super::grant::Grant;
use super::pull::Pull;
use crate::failure::{Cause, Failure};
use crate::layout::try_lock;
use crate::manifest::{Contents, Layer};
use crate::progress::PullProgress;
use crate::registry::{Download, Repository};
use crate::unpack::Job;
use crate::unpack::compression::CHUNK_BYTES;

/// How often to try the lock of a layer that another pull downloads. A blocking wait could not be cancelled.
const LOCK_INTERVAL: Duration = Duration::from_millis(20);

/// Where the layers of an image are.
pub(super) enum Source<'a, 'r> {
    Registry(&'a mut Repository<'r>),
    Archive {
        file: tokio::fs::File,
        offsets: Vec<u64>,
    },
}

/// The bytes of one layer.
enum Chunks<'a, 'r> {
    Registry(Box<Download<'a, 'r>>),
    Archive(tokio::io::Take<&'a mut tokio::fs::File>),
}

impl Pull {
    /// Fetches the layers that the store lacks, or has with none of these grants. The returned file keeps them from the collector.
    pub(super) async fn fetch_layers(
        &self,
        contents: &Contents,
        source: &mut Source<'_, '_>,
        grants: &[Grant],
    ) -> Result<File, Failure> {
        let stack = contents.stack();
        let pin = self
            .store
            .with_catalog(move |catalog| catalog.pin(&stack))
            .await?;
        let count = contents.layers.len();
        for index in 0..count {
            let mut fetched = self.fetch_layer(contents, index, source, grants).await;
            if fetched
                .as_ref()
                .is_err_and(|failure| failure.cause == Cause::DiskFull)
                && self.store.remove_unused(Duration::ZERO).await
            {
                fetched = self.fetch_layer(contents, index, source, grants).await;
            }
            fetched.map_err(|failure| failure.within(format_args!("layer {} of {count}", index + 1)))?;
        }
        Ok(pin)
    }

    async fn fetch_layer(
        &self,
        contents: &Contents,
        index: usize,
        source: &mut Source<'_, '_>,
        grants: &[Grant],
    ) -> Result<(), Failure> {
        let (layer, below) = (&contents.layers[index], &contents.layers[..index]);
        let is_stored = || {
            let (name, grants) = (layer.name.clone(), grants.to_vec());
            self.store
                .with_catalog(move |catalog| Ok(catalog.has_layer(&name, &grants)))
        };
        if is_stored().await? {
            return Ok(());
        }
        *self.meter.lock() = PullProgress {
            done_bytes: size(below),
            total_bytes: size(&contents.layers),
        };
        // One lock for each source. Else a slow registry could hold up the pulls from all others, by naming a popular layer.
        let (name, origin) = (layer.name.clone(), source.origin());
        let lock = self
            .store
            .with_catalog(move |catalog| catalog.download_lock(&name, &origin))
            .await?;
        while !try_lock(&lock)? {
            tokio::time::sleep(LOCK_INTERVAL).await;
        }
        if is_stored().await? {
            return Ok(());
        }
        self.unpack(layer, below, source.open(index, layer).await?)
            .await?;
        let (name, grants) = (layer.name.clone(), grants.to_vec());
        self.store
            .with_catalog(move |catalog| catalog.grant_layer(&name, &grants))
            .await
    }

    async fn unpack(
        &self,
        layer: &Layer,
        below: &[Layer],
        mut chunks: Chunks<'_, '_>,
    ) -> Result<(), Failure> {
        let (layout, ownership) = self.store.location().await?;
        let job = Job {
            ownership: ownership.clone(),
            layer: Some(layer.clone()),
            parents: below.iter().rev().map(|parent| parent.name.clone()).collect(),
        };
        let (mut input, unpacked) = job.start(&self.store.0.settings.program, layout)?;
        let feed = async move {
            // If the child takes no more, its result says why.
            while let Some(chunk) = chunks.next().await?
                && input.write_all(&chunk).await.is_ok()
            {
                let mut progress = self.meter.lock();
                progress.done_bytes = progress.done_bytes.saturating_add(chunk.len() as u64);
            }
            Ok(())
        };
        tokio::pin!(unpacked);
        tokio::select! {
            fed = feed => fed.and(unpacked.await),
            result = &mut unpacked => result,
        }
    }
}

fn size(layers: &[Layer]) -> u64 {
    layers
        .iter()
        .fold(0, |sum, layer| sum.saturating_add(layer.blob.size))
}

impl<'r> Source<'_, 'r> {
    fn origin(&self) -> String {
        match self {
            Self::Registry(repository) => repository.origin(),
            Self::Archive { .. } => String::new(),
        }
    }

    async fn open(&mut self, index: usize, layer: &Layer) -> Result<Chunks<'_, 'r>, Failure> {
        Ok(match self {
            Self::Registry(repository) => {
                let digest = layer.blob.digest.clone().expect("manifests have digests");
                Chunks::Registry(Box::new(
                    Download::start(repository, digest, layer.blob.size).await?,
                ))
            }
            Self::Archive { file, offsets } => {
                file.seek(SeekFrom::Start(offsets[index])).await?;
                Chunks::Archive(file.take(layer.blob.size))
            }
        })
    }
}

impl Chunks<'_, '_> {
    async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        match self {
            Self::Registry(download) => download.next().await,
            Self::Archive(file) => {
                let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
                Ok((file.read_buf(&mut chunk).await? > 0).then(|| chunk.freeze()))
            }
        }
    }
}
