//! Brings the layers of an image into the store. Several download at once, but a child process unpacks them from the lowest up,
//! because each layer needs its parents. Until its turn, a layer downloads into a temporary file.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use tokio::io::{AsyncSeekExt as _, AsyncWriteExt as _, BufReader};
use tokio::sync::watch;

use super::grant::Grant;
use super::pull::Pull;
use crate::failure::{Cause, Failure};
use crate::layout::try_lock;
use crate::manifest::{Contents, Layer};
use crate::progress::PullProgress;
use crate::registry::{Download, Repository};
use crate::unpack::Job;
use crate::unpack::compression::CHUNK_BYTES;
use crate::unpack::limits::DiskReserve;

/// How many layers of one pull may be in progress. Each takes a connection, and disk space for its compressed bytes.
const LAYERS_AT_ONCE_MAX: usize = 6;
/// How often to try the lock of a layer that another pull downloads. A blocking wait could not be cancelled.
const LOCK_INTERVAL: Duration = Duration::from_millis(20);

/// Where the layers of an image are.
pub(super) enum Source<'a> {
    Registry(&'a Repository<'a>),
    Archive { file: Arc<File>, offsets: Vec<u64> },
}

/// The bytes of one layer.
enum Chunks<'a> {
    Registry(Box<Download<'a>>),
    Archive { file: Arc<File>, unread: Range<u64> },
}

/// One attempt to fetch the layers of an image.
struct Fetch<'a> {
    pull: &'a Pull,
    layers: &'a [Layer],
    source: &'a Source<'a>,
    grants: &'a [Grant],
    /// The index of the layer that may be unpacked. All below it are stored.
    turn: watch::Sender<usize>,
}

impl Pull {
    /// Fetches the layers that the store lacks, or has with none of these grants. The returned file keeps them from the collector.
    pub(super) async fn fetch_layers(
        &self,
        contents: &Contents,
        source: &Source<'_>,
        grants: &[Grant],
    ) -> Result<File, Failure> {
        let stack = contents.stack();
        let pin = self
            .store
            .with_catalog(move |catalog| catalog.pin(&stack))
            .await?;
        let attempt = || Fetch {
            pull: self,
            layers: &contents.layers,
            source,
            grants,
            turn: watch::Sender::new(0),
        };
        let at_once = match source {
            Source::Registry(_) => contents.layers.len().min(LAYERS_AT_ONCE_MAX),
            Source::Archive { .. } => 1,
        };
        let Err(failure) = attempt().run(at_once).await else {
            return Ok(pin);
        };
        // One layer at a time needs no temporary files, and only one connection.
        let may_work_one_by_one = match failure.cause {
            Cause::DiskFull => self.store.remove_unused(Duration::ZERO).await || at_once > 1,
            Cause::Throttled => at_once > 1,
            Cause::Refused | Cause::NoConnection | Cause::Other => false,
        };
        if !may_work_one_by_one {
            return Err(failure);
        }
        attempt().run(1).await.map(|()| pin)
    }
}

impl Fetch<'_> {
    /// A failure is reported in its layer's turn, so the layers below stay for the next pull.
    async fn run(self, at_once: usize) -> Result<(), Failure> {
        let mut missing = Vec::new();
        let mut progress = PullProgress::default();
        for (index, layer) in self.layers.iter().enumerate() {
            progress.total_bytes = progress.total_bytes.saturating_add(layer.blob.size);
            if self.is_stored(layer).await? {
                progress.done_bytes = progress.done_bytes.saturating_add(layer.blob.size);
            } else {
                missing.push(index);
            }
        }
        *self.pull.meter.lock() = progress;
        let fetches: Vec<_> = missing.iter().map(|index| self.fetch_layer(*index)).collect();
        let mut results = stream::iter(fetches).buffered(at_once);
        let count = self.layers.len();
        for index in missing {
            self.turn.send_replace(index);
            let result = results.next().await.expect("each missing layer has a result");
            result.map_err(|failure| failure.within(format_args!("layer {} of {count}", index + 1)))?;
        }
        Ok(())
    }

    async fn fetch_layer(&self, index: usize) -> Result<(), Failure> {
        let store = &self.pull.store;
        let layer = &self.layers[index];
        // One lock for each source. Else a slow registry could hold up the pulls from all others, by naming a popular layer.
        // Pulls cannot deadlock: the holder waits only for lower layers, and a name has the same index in every image.
        let (name, origin) = (layer.name.clone(), self.source.origin());
        let lock = store
            .with_catalog(move |catalog| catalog.download_lock(&name, &origin))
            .await?;
        while !try_lock(&lock)? {
            tokio::time::sleep(LOCK_INTERVAL).await;
        }
        if self.is_stored(layer).await? {
            self.add_progress(layer.blob.size);
            return Ok(());
        }
        let mut chunks = self.source.open(index, layer).await?;
        let downloaded = self.download_until_turn(index, &mut chunks).await?;
        self.unpack(index, downloaded, chunks).await?;
        let (name, grants) = (layer.name.clone(), self.grants.to_vec());
        store
            .with_catalog(move |catalog| catalog.grant_layer(&name, &grants))
            .await
    }

    /// Returns a file with the bytes that have arrived before the layer's turn, or `None` if the layer did not have to wait.
    async fn download_until_turn(
        &self,
        index: usize,
        chunks: &mut Chunks<'_>,
    ) -> Result<Option<tokio::fs::File>, Failure> {
        let has_turn = || *self.turn.borrow() == index;
        if has_turn() {
            return Ok(None);
        }
        let store = &self.pull.store;
        let file = store
            .with_catalog(|catalog| catalog.layout.temporary_file())
            .await?;
        let mut file = tokio::fs::File::from(file);
        let mut reserve = DiskReserve::of(&store.location().await?.0.root);
        while !has_turn()
            && let Some(chunk) = chunks.next().await?
        {
            reserve.make_sure_of(chunk.len() as u64)?;
            file.write_all(&chunk).await?;
            self.add_progress(chunk.len() as u64);
        }
        file.flush().await?;
        file.rewind().await?;
        let mut turn = self.turn.subscribe();
        turn.wait_for(|turn| *turn == index)
            .await
            .expect("self has the sender");
        Ok(Some(file))
    }

    /// Feeds the child with the bytes in `downloaded`, and then with the rest of the layer.
    async fn unpack(
        &self,
        index: usize,
        downloaded: Option<tokio::fs::File>,
        mut rest: Chunks<'_>,
    ) -> Result<(), Failure> {
        let store = &self.pull.store;
        let (layout, ownership) = store.location().await?;
        let below = &self.layers[..index];
        let job = Job {
            ownership: ownership.clone(),
            layer: Some(self.layers[index].clone()),
            parents: below.iter().rev().map(|parent| parent.name.clone()).collect(),
        };
        let (mut input, unpacked) = job.start(&store.0.settings.program, layout)?;
        // If the child takes no more, its result says why.
        let feed = async move {
            if let Some(file) = downloaded {
                let mut file = BufReader::with_capacity(CHUNK_BYTES, file);
                if let Err(error) = tokio::io::copy_buf(&mut file, &mut input).await
                    && error.kind() != io::ErrorKind::BrokenPipe
                {
                    return Err(Failure::from(error));
                }
            }
            while let Some(chunk) = rest.next().await?
                && input.write_all(&chunk).await.is_ok()
            {
                self.add_progress(chunk.len() as u64);
            }
            Ok(())
        };
        tokio::pin!(unpacked);
        tokio::select! {
            fed = feed => fed.and(unpacked.await),
            result = &mut unpacked => result,
        }
    }

    async fn is_stored(&self, layer: &Layer) -> Result<bool, Failure> {
        let (name, grants) = (layer.name.clone(), self.grants.to_vec());
        self.pull
            .store
            .with_catalog(move |catalog| Ok(catalog.has_layer(&name, &grants)))
            .await
    }

    fn add_progress(&self, bytes: u64) {
        let mut progress = self.pull.meter.lock();
        progress.done_bytes = progress.done_bytes.saturating_add(bytes);
    }
}

impl Source<'_> {
    fn origin(&self) -> String {
        match self {
            Self::Registry(repository) => repository.origin(),
            Self::Archive { .. } => String::new(),
        }
    }

    async fn open(&self, index: usize, layer: &Layer) -> Result<Chunks<'_>, Failure> {
        Ok(match self {
            Self::Registry(repository) => {
                let digest = layer.blob.digest.clone().expect("manifests have digests");
                Chunks::Registry(Box::new(
                    Download::start(Repository::clone(repository), digest, layer.blob.size).await?,
                ))
            }
            Self::Archive { file, offsets } => Chunks::Archive {
                file: Arc::clone(file),
                unread: offsets[index]..offsets[index] + layer.blob.size,
            },
        })
    }
}

impl Chunks<'_> {
    async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        match self {
            Self::Registry(download) => download.next().await,
            Self::Archive { unread, .. } if unread.is_empty() => Ok(None),
            Self::Archive { file, unread } => {
                let file = Arc::clone(file);
                let offset = unread.start;
                let length = usize::try_from(unread.end - offset).unwrap_or(usize::MAX);
                let mut chunk = vec![0; length.min(CHUNK_BYTES)];
                unread.start += chunk.len() as u64;
                let read = move || file.read_exact_at(&mut chunk, offset).map(|()| chunk);
                let chunk = tokio::task::spawn_blocking(read)
                    .await
                    .map_err(Failure::other)??;
                Ok(Some(chunk.into()))
            }
        }
    }
}
