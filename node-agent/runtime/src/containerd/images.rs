//! Finds, pulls and removes images, and reads their configuration.

use std::time::Duration;

use bosun_proto::cri::{
    AuthConfig, Image, ImageSpec, ImageStatusRequest, ImageStatusResponse, ListImagesRequest,
    PullImageRequest, RemoveImageRequest,
};
use serde_json::Value;

use super::client::{CALL_MAX, ContainerdClient, WORK_MAX};
use super::settings::Settings;
use crate::engine::FoundImage;
use crate::error::EngineError;
use crate::linux::signal_names::signal_number;
use crate::prepare::Credential;

/// How long a pull may take. containerd reports no progress.
const PULL_MAX: Duration = Duration::from_mins(30);

/// The image with this name.
pub(super) async fn find(client: &ContainerdClient, name: &str) -> Result<Option<FoundImage>, EngineError> {
    let image = status(client, name, false).await?.image;
    Ok(image.map(|image| FoundImage {
        id: image.id,
        user: match image.uid {
            Some(uid) => uid.value.to_string(),
            None => image.username,
        },
        names: image.repo_tags.len(),
    }))
}

/// Pulls an image.
pub(super) async fn pull(
    client: &ContainerdClient,
    name: &str,
    credential: Option<&Credential>,
) -> Result<(), EngineError> {
    let request = PullImageRequest {
        image: Some(named(name)),
        auth: credential.map(auth),
    };
    let answer = client.call(PULL_MAX, client.images().pull_image(request)).await;
    answer.map(drop)
}

async fn status(
    client: &ContainerdClient,
    name: &str,
    verbose: bool,
) -> Result<ImageStatusResponse, EngineError> {
    let request = ImageStatusRequest {
        image: Some(named(name)),
        verbose,
    };
    client.call(CALL_MAX, client.images().image_status(request)).await
}

/// The signal in an image's STOPSIGNAL.
pub(super) async fn stop_signal(client: &ContainerdClient, name: &str) -> Result<Option<i32>, EngineError> {
    let found = status(client, name, true).await?;
    let info = found.info.get("info");
    let info: Value = info
        .and_then(|info| serde_json::from_str(info).ok())
        .unwrap_or_default();
    let signal = info
        .pointer("/imageSpec/config/StopSignal")
        .and_then(Value::as_str);
    Ok(signal.and_then(signal_number))
}

/// The IDs of all images except those that containerd itself needs.
pub(super) async fn removable(client: &ContainerdClient) -> Result<Vec<String>, EngineError> {
    let mut images = client.images();
    let images = client.call(CALL_MAX, images.list_images(ListImagesRequest {}));
    let images = images.await?.images;
    let of_sandboxes = Settings::fetch(client).await?.sandbox_image;
    let is_removable = |image: &Image| !image.pinned && !image.repo_tags.contains(&of_sandboxes);
    let images = images.into_iter().filter(is_removable);
    Ok(images.map(|image| image.id).collect())
}

/// Removes an image with all its names. Succeeds if it is gone already.
pub(super) async fn remove(client: &ContainerdClient, image_id: &str) -> Result<(), EngineError> {
    let request = RemoveImageRequest {
        image: Some(named(image_id)),
    };
    let removed = client.call(WORK_MAX, client.images().remove_image(request)).await;
    removed.map(drop)
}

fn auth(credential: &Credential) -> AuthConfig {
    AuthConfig {
        username: credential.username.clone(),
        password: credential.password.clone(),
        // The credential was already selected for this registry, and containerd would compare the address with
        // names that only it uses.
        server_address: String::new(),
    }
}

fn named(image: &str) -> ImageSpec {
    ImageSpec {
        image: image.to_owned(),
    }
}
