//! Moves archives through a server: from a client to this node, and between nodes. Each transfer has a connection of its own, so that it
//! delays no heartbeat.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_client::cause_of_status;
use bosun_host::Traffic;
use bosun_proto::Backoff;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DialogueInput, DialogueOutput};
use bosun_proto::images::ARCHIVE_CHUNK_BYTES;
use bosun_proto::node::node_images_client::NodeImagesClient;
use bosun_proto::node::{DialogueRelay, FetchArchiveRequest, OpenArchive, WantedImages};
use bosun_runtime::images::{Image, Progress, PullPolicy, Request, full_name};
use futures::StreamExt;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::archives::{Archive, PARTIAL, STALL_TIMEOUT};
use super::copies::problem_of;
use super::{Images, TRANSFERS_MAX};
use crate::session::{calls, next_session};

/// How many attempts to fetch may fail without progress. The pauses outlast an election, and the time until a dead node is noticed.
const FETCH_FAILURES_MAX: u32 = 6;
const FETCH_BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(4));
/// How long an upload is kept for the client to write its LoadedImage.
const UNCLAIMED_MAX: Duration = Duration::from_mins(10);
/// How many messages may wait for the server.
const RELAYS_WAITING_MAX: usize = 4;

/// This node's end of a stream that a server has asked for.
struct Relay {
    output: mpsc::Sender<DialogueRelay>,
    input: Streaming<DialogueInput>,
}

impl Images {
    /// Gets the archive of the LoadedImage with this name from another node, unless this node has it.
    pub(super) async fn fetch(&self, name: &str, archive: &Archive) -> Result<(), String> {
        let (hold, path) = (self.archives.hold(archive), self.archives.path(archive));
        let draft = path.with_extension(PARTIAL);
        let _only_fetch = hold.lock().await;
        let (mut failures, mut most) = (0, 0);
        while self.archives.length(&path).await != archive.size_bytes {
            let offset = self.archives.length(&draft).await;
            self.archives
                .require_room(archive.size_bytes.saturating_sub(offset))
                .await?;
            let Err(problem) = self.fetch_rest(name, archive, &draft, offset).await else {
                return self.archives.publish(archive, &draft).await;
            };
            failures = if offset > most { 1 } else { failures + 1 };
            most = most.max(offset);
            if failures == FETCH_FAILURES_MAX {
                return Err(problem);
            }
            tracing::debug!(problem, name, offset, "cannot fetch a loaded image, trying again");
            sleep(FETCH_BACKOFF.after(failures)).await;
        }
        Ok(())
    }

    async fn fetch_rest(
        &self,
        name: &str,
        archive: &Archive,
        draft: &Path,
        offset: u64,
    ) -> Result<(), String> {
        let request = FetchArchiveRequest {
            node_name: self.node.clone(),
            namespace: archive.namespace.clone(),
            name: name.to_owned(),
            sha256: archive.sha256.clone(),
            offset,
        };
        let mut server = NodeImagesClient::new(self.connect().await?);
        let chunks = in_time(server.fetch(request)).await?.into_inner();
        let chunks = chunks.map(|chunk| {
            chunk
                .map(|chunk| chunk.data)
                .map_err(|status| cause_of_status(&status))
        });
        self.archives.complete(archive, draft, chunks.boxed()).await
    }

    /// Sends or receives an archive for a server.
    pub(crate) async fn serve(self: Arc<Self>, open: OpenArchive) {
        let archive = Archive {
            namespace: open.namespace.clone(),
            sha256: open.sha256.clone(),
            size_bytes: open.size_bytes.unsigned_abs(),
        };
        let mut relay = match self.open_relay(open.relay_id.clone()).await {
            Ok(relay) => relay,
            Err(problem) => return tracing::debug!(problem, "cannot open a stream to the server"),
        };
        let _hold = self.archives.hold(&archive);
        let result = match (self.transfers.try_acquire(), open.send_from) {
            (Err(_), _) => Err(format!("it transfers {TRANSFERS_MAX} archives already")),
            (Ok(_permit), Some(offset)) => self.send(&archive, offset, &mut relay).await,
            (Ok(_permit), None) => self.take_upload(&archive, &open, &mut relay).await,
        };
        let is_new = result.is_ok() && open.send_from.is_none();
        if timeout(STALL_TIMEOUT, relay.close(result)).await.is_err() {
            tracing::debug!("the server has not closed the stream of an archive");
        }
        if is_new {
            let is_claimed =
                |wanted: &WantedImages| wanted.loaded.iter().any(|image| Archive::of(image) == archive);
            drop(timeout(UNCLAIMED_MAX, self.wanted.subscribe().wait_for(is_claimed)).await);
        }
    }

    async fn send(&self, archive: &Archive, mut offset: u64, relay: &mut Relay) -> Result<(), String> {
        let path = self.archives.path(archive);
        if self.archives.length(&path).await != archive.size_bytes {
            return Err("it does not have the archive".to_owned());
        }
        relay.send(None).await?;
        loop {
            let bytes = self.archives.read(&path, offset).await?;
            if bytes.is_empty() {
                return Ok(());
            }
            offset += bytes.len() as u64;
            for chunk in bytes.chunks(ARCHIVE_CHUNK_BYTES) {
                relay.send(Some(Output::Data(bytes.slice_ref(chunk)))).await?;
            }
        }
    }

    async fn take_upload(
        &self,
        archive: &Archive,
        open: &OpenArchive,
        relay: &mut Relay,
    ) -> Result<(), String> {
        self.archives.require_room(archive.size_bytes).await?;
        relay.send(None).await?;
        let draft = self
            .archives
            .path(archive)
            .with_extension(self.host.entropy.uuid().to_string());
        let chunks = (&mut relay.input).map(|message| match message.map(|message| message.input) {
            Ok(Some(Input::Data(data))) => Some(Ok(data)),
            Ok(_) | Err(_) => None,
        });
        let chunks = tokio_stream::StreamExt::map_while(chunks, std::convert::identity).boxed();
        let stored = async {
            self.archives.complete(archive, &draft, chunks).await?;
            let images = self.unpack_all(&draft, &open.image).await?;
            self.archives.publish(archive, &draft).await.map(|()| images)
        };
        let images = stored.await;
        self.archives.discard(&draft).await;
        for (name, image) in images? {
            if let Some(mismatch) = image.config.platform_mismatch() {
                let warning = format!(
                    "node {} can run {name} only with an emulator: {mismatch}; build it with `docker build --platform`",
                    self.node
                );
                relay.send(Some(Output::Stderr(warning.into()))).await?;
            }
            relay.send(Some(Output::Data(name.into()))).await?;
        }
        relay.send(Some(Output::ExitCode(0))).await
    }

    /// Proves that the images of an archive are usable, and returns them with their names. `image` is empty, or replaces these names.
    async fn unpack_all(&self, draft: &Path, image: &str) -> Result<Vec<(String, Image)>, String> {
        let names = match image {
            "" => self.store.archive_names(draft).await?,
            image => vec![full_name(image)?],
        };
        if names.is_empty() {
            return Err("the archive names no image: give a name with --name NAME:TAG".to_owned());
        }
        // No pod has this namespace, so none gets the images before the client has written their objects.
        let namespace = draft.display().to_string();
        let mut images = Vec::new();
        for name in &names {
            let request = Request {
                name: name.clone(),
                namespace: namespace.clone(),
                policy: PullPolicy::Never,
                credentials: Vec::new(),
            };
            self.store.set_archive(&namespace, name, Some(draft.to_owned()));
            let unpacked = self.store.get(request, &Progress::default()).await;
            self.store.set_archive(&namespace, name, None);
            let unpacked = unpacked
                .map_err(|error| format!("node {} cannot unpack {name}: {}", self.node, problem_of(error)))?;
            images.push((name.clone(), unpacked));
        }
        Ok(images)
    }

    async fn open_relay(&self, relay_id: String) -> Result<Relay, String> {
        let (output, receiver) = mpsc::channel(RELAYS_WAITING_MAX);
        let first = DialogueRelay {
            relay_id,
            ..DialogueRelay::default()
        };
        output.try_send(first).expect("the channel is new");
        let mut server = calls::client_on(self.connect().await?);
        let input = in_time(server.dialogue(ReceiverStream::new(receiver)))
            .await?
            .into_inner();
        Ok(Relay { output, input })
    }

    /// A new connection to the server of the session.
    pub(super) async fn connect(&self) -> Result<Channel, String> {
        let session = next_session(&mut self.sessions.clone())
            .await
            .ok_or("the agent is stopping")?;
        let channel = session.open_for_uploads(&self.host, &Traffic::default());
        channel.map_err(|status| cause_of_status(&status))
    }
}

impl Relay {
    /// `None` says that the transfer begins.
    async fn send(&mut self, output: Option<Output>) -> Result<(), String> {
        let message = DialogueRelay {
            output: Some(DialogueOutput { output }),
            ..DialogueRelay::default()
        };
        let sent = self.output.send_timeout(message, STALL_TIMEOUT).await;
        sent.map_err(|_| "the receiver has stopped reading".to_owned())
    }

    async fn close(mut self, result: Result<(), String>) {
        if let Err(error) = result {
            // The server may have gone.
            drop(
                self.output
                    .send(DialogueRelay {
                        error,
                        ..DialogueRelay::default()
                    })
                    .await,
            );
        }
        drop(self.output);
        // The server closes its side when it has passed everything on. Closing this side earlier could cut off the rest.
        while let Ok(Some(_)) = self.input.message().await {}
    }
}

/// The response to a call, or why there is none.
pub(super) async fn in_time<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, String> {
    let response = timeout(STALL_TIMEOUT, call)
        .await
        .map_err(|_| "the server does not answer")?;
    response.map_err(|status| cause_of_status(&status))
}
