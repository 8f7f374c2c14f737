//! One task for each LoadedImage and ImagePrefetch that has this node in its status. The task gets the images, keeps them, and corrects the
//! node's entry whenever that is wrong, as after a restore or the loss of the disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Space;
use bosun_proto::images::copy_on;
use bosun_proto::images_v1::{ImageCopy, ImagePrefetch};
use bosun_proto::node::node_images_client::NodeImagesClient;
use bosun_proto::node::{ImageReport, Settings, WantedImages};
use bosun_proto::{Backoff, Object, Resource};
use bosun_runtime::images::{ImageError, Progress, PullPolicy, Request};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Images;
use super::archives::{Archive, has_spare_room};
use super::transfers::in_time;
use crate::pod::pull_secrets;
use crate::pod::settings::KnownSettings;

/// How often a copy is checked. The store does not collect an image within two minutes of a request for it.
const CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// The pauses after failed attempts, as for the pulls of pods.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_mins(5));
/// The pauses between reports that have had no effect yet.
const REPORT_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), CHECK_INTERVAL);
/// How often the disk is measured during a pull.
const ROOM_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The most characters of a problem that are reported. Servers store more, so the entry comes back unchanged.
const PROBLEM_CHARACTERS_MAX: usize = 500;
const NO_ROOM: &str = "the disk has too little room to pull ahead";

/// The task for one generation of an object. Dropping it aborts the task.
struct CopyTask {
    /// The node's entry, as the servers have it.
    stored: watch::Sender<ImageCopy>,
    _task: JoinSet<()>,
}

impl Images {
    /// Starts and ends the tasks, and removes archives. Nothing is removed before the first message.
    pub(super) async fn follow(self: Arc<Self>, mut changes: watch::Receiver<WantedImages>) {
        let mut tasks = BTreeMap::new();
        while changes.changed().await.is_ok() {
            let wanted = changes.borrow_and_update().clone();
            let mut earlier = std::mem::take(&mut tasks);
            let loaded = wanted.loaded.into_iter().map(Object::from);
            for object in loaded.chain(wanted.prefetches.into_iter().map(Object::from)) {
                if let Some(entry) = copy_on(&object, &self.node) {
                    let id = (object.metadata().uid.clone(), object.metadata().generation);
                    let task = earlier
                        .remove(&id)
                        .unwrap_or_else(|| self.start_task(&object, entry));
                    task.stored.send_replace(entry.clone());
                    tasks.insert(id, task);
                }
            }
            drop(earlier);
            loop {
                self.archives.sweep(changes.clone()).await;
                if timeout(CHECK_INTERVAL, changes.clone().changed()).await.is_ok() {
                    break;
                }
            }
        }
    }

    fn start_task(self: &Arc<Self>, object: &Object, entry: &ImageCopy) -> CopyTask {
        let ((stored, receiver), mut task) = (watch::channel(entry.clone()), JoinSet::new());
        bosun_host::spawn_in(&mut task, Arc::clone(self).keep(object.clone(), receiver));
        CopyTask { stored, _task: task }
    }

    async fn keep(self: Arc<Self>, object: Object, mut stored: watch::Receiver<ImageCopy>) {
        let mut failures = 0;
        loop {
            let result = match &object {
                Object::LoadedImage(image) => self.fetch(&image.metadata().name, &Archive::of(image)).await,
                Object::ImagePrefetch(prefetch) => self.prefetch(prefetch).await,
                _ => return,
            };
            failures = if result.is_ok() { 0 } else { failures + 1 };
            let pause = if result.is_ok() {
                CHECK_INTERVAL
            } else {
                RETRY_BACKOFF.after(failures)
            };
            let copy = ImageCopy {
                node: self.node.clone(),
                present: result.is_ok(),
                problem: result
                    .err()
                    .unwrap_or_default()
                    .chars()
                    .take(PROBLEM_CHARACTERS_MAX)
                    .collect(),
            };
            if timeout(pause, self.correct(&object, &copy, &mut stored))
                .await
                .is_ok()
            {
                return;
            }
        }
    }

    /// Reports `copy` whenever the servers have another entry.
    async fn correct(&self, object: &Object, copy: &ImageCopy, stored: &mut watch::Receiver<ImageCopy>) {
        let mut backoff = REPORT_BACKOFF;
        while stored.wait_for(|stored| stored != copy).await.is_ok() {
            let report = ImageReport {
                uid: object.metadata().uid.clone(),
                generation: object.metadata().generation,
                copy: Some(copy.clone()),
            };
            let sent = async { in_time(NodeImagesClient::new(self.connect().await?).report(report)).await };
            if let Err(problem) = sent.await {
                tracing::debug!(problem, key = %object.key(), "cannot report about an image");
            }
            sleep(backoff.next()).await;
        }
    }

    async fn prefetch(&self, prefetch: &ImagePrefetch) -> Result<(), String> {
        let (namespace, spec) = (
            &prefetch.metadata().namespace,
            prefetch.spec.clone().unwrap_or_default(),
        );
        let mut settings = KnownSettings::default();
        settings.update(Settings {
            secrets: self.wanted.borrow().secrets.clone(),
            ..Settings::default()
        });
        // Without further requests, the store may collect the images.
        if self.space().await?.is_nearly_full() {
            return Err(NO_ROOM.to_owned());
        }
        let progress = Progress::default();
        for image in &spec.images {
            let credentials =
                pull_secrets::find_in(namespace, &spec.image_pull_secrets, image, &settings).credentials;
            let request = |policy| Request {
                name: image.clone(),
                namespace: namespace.clone(),
                policy,
                credentials: credentials.clone(),
            };
            if self
                .store
                .get(request(PullPolicy::Never), &progress)
                .await
                .is_ok()
            {
                continue;
            }
            let _permit = self.prefetches.acquire().await;
            let pull = async {
                self.provide(namespace, image).await?;
                self.store
                    .get(request(PullPolicy::IfMissing), &progress)
                    .await
                    .map(drop)
                    .map_err(problem_of)
            };
            self.while_there_is_room(Box::pin(pull))
                .await
                .map_err(|problem| format!("{image}: {problem}"))?;
        }
        Ok(())
    }

    /// Nobody knows the unpacked size beforehand, so the pull is cancelled when the spare room is used up.
    async fn while_there_is_room(
        &self,
        mut pull: impl Future<Output = Result<(), String>> + Unpin,
    ) -> Result<(), String> {
        while has_spare_room(self.space().await?) {
            if let Ok(result) = timeout(ROOM_CHECK_INTERVAL, &mut pull).await {
                return result;
            }
        }
        Err(NO_ROOM.to_owned())
    }

    /// The room on the disk of the store, whose directory may not exist yet.
    async fn space(&self) -> Result<Space, String> {
        let space = self.archives.on_disk(self.store.directory(), |disk, directory| {
            let nearest = directory
                .ancestors()
                .find_map(|directory| disk.space(directory).ok());
            nearest.map_or_else(|| disk.space(directory), Ok)
        });
        space.await
    }
}

pub(super) fn problem_of(error: ImageError) -> String {
    match error {
        ImageError::NotPresent => "the node does not have the image".to_owned(),
        ImageError::Pull { problem, .. } => problem,
    }
}
