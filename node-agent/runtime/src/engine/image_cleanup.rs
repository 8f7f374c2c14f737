//! Removes unused images when the disk is nearly full, but only those that were pulled for a pod. Other images,
//! such as those built on the machine, belong to its users. The pulled ones are listed in a file, one ID per line.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::Instant;

use super::image_pulls::PreparedImage;
use super::{Engine, Shared};

/// Keep a freshly pulled image at least this long: a container may be about to use it. Source: the kubelet.
const RECENT: Duration = Duration::from_mins(2);

impl<E: Engine> Shared<E> {
    /// Records that a container is about to use an image, and whether the image was pulled for it.
    pub(super) fn note_image(&self, image: &PreparedImage) {
        let now = self.host.clock.instant();
        {
            let images = &mut self.contents().images;
            images.retain(|_, used_at| is_recent(*used_at, now));
            images.insert(image.prepared.image_id.clone(), now);
        }
        if image.is_new {
            self.change_pulled(|pulled| pulled.insert(image.prepared.image_id.clone()));
        }
    }

    fn pulled_path(&self) -> PathBuf {
        self.directory.join("images")
    }

    fn pulled_images(&self) -> BTreeSet<String> {
        let text = self.host.disk.read(&self.pulled_path()).unwrap_or_default();
        String::from_utf8_lossy(&text)
            .lines()
            .map(str::to_owned)
            .collect()
    }

    /// Changes the list. Writes it to disk only if `change` returns true.
    fn change_pulled(&self, change: impl FnOnce(&mut BTreeSet<String>) -> bool) {
        let _lock = self.pulled_list_lock.lock();
        let mut pulled = self.pulled_images();
        if !change(&mut pulled) {
            return;
        }
        let text: Vec<&str> = pulled.iter().map(String::as_str).collect();
        let written = self
            .host
            .disk
            .write_atomically(&self.pulled_path(), text.join("\n").as_bytes());
        if let Err(error) = written {
            tracing::warn!(%error, "cannot save the list of pulled images; some will not be removed when the disk is full");
        }
    }

    /// Removes images that were pulled for pods and that no container uses any more. Stops as soon as a pull is in
    /// progress.
    pub(super) async fn remove_unused_images(&self) {
        let pulled = self.pulled_images();
        if pulled.is_empty() {
            return;
        }
        let mut unused = match self.engine.unused_images().await {
            Ok(unused) => unused,
            Err(failure) => {
                let error = failure.into_message();
                tracing::warn!(error, "cannot list unused images");
                return;
            }
        };
        unused.retain(|image| pulled.contains(image));
        for image in unused {
            let Ok(_lock) = self.image_lock.try_write() else {
                break;
            };
            let now = self.host.clock.instant();
            let used_at = self.contents().images.get(&image).copied();
            if used_at.is_some_and(|used_at| is_recent(used_at, now)) {
                continue;
            }
            match self.engine.remove_image(&image).await {
                Ok(()) => {
                    tracing::info!(
                        %image,
                        "removed an unused image because the disk is nearly full"
                    );
                    self.change_pulled(|pulled| pulled.remove(&image));
                }
                Err(failure) => {
                    let error = failure.into_message();
                    tracing::debug!(image, error, "cannot remove an unused image");
                }
            }
        }
    }
}

fn is_recent(used_at: Instant, now: Instant) -> bool {
    now.saturating_duration_since(used_at) < RECENT
}
