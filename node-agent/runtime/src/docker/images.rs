//! Finds, pulls and lists images.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::client::{DockerClient, url_encoded};
use super::pull_progress::PullProgress;
use super::text;
use crate::engine::FoundImage;
use crate::error::EngineError;
use crate::prepare::Credential;

/// The image with this name.
pub(super) async fn find(client: &DockerClient, name: &str) -> Result<Option<FoundImage>, EngineError> {
    // The slashes of a name are part of the path here.
    let path = format!("/images/{}/json", url_encoded(name).replace("%2F", "/"));
    let image = client.get(&path).await?.if_found()?;
    Ok(image.map(|image| FoundImage {
        id: text(&image, "/Id").unwrap_or_default().to_owned(),
        user: text(&image, "/Config/User").unwrap_or_default().to_owned(),
        names: image
            .pointer("/RepoTags")
            .and_then(Value::as_array)
            .map_or(0, Vec::len),
    }))
}

/// The IDs of images that no container uses.
pub(super) async fn unused(client: &DockerClient) -> Result<Vec<String>, EngineError> {
    let images = client.get("/images/json").await?.success()?;
    let containers = client.get("/containers/json?all=1").await?.success()?;
    let containers = containers.as_array().into_iter().flatten();
    let used: Vec<&str> = containers
        .filter_map(|container| text(container, "/ImageID"))
        .collect();
    let images = images.as_array().into_iter().flatten();
    let ids = images.filter_map(|image| text(image, "/Id"));
    Ok(ids.filter(|id| !used.contains(id)).map(str::to_owned).collect())
}

/// Pulls an image.
pub(super) async fn pull(
    client: &DockerClient,
    name: &str,
    credential: Option<&Credential>,
) -> Result<(), EngineError> {
    let path = format!("/images/create?fromImage={}", url_encoded(&with_tag(name)));
    let mut progress = PullProgress::default();
    let answer = client
        .pull(&path, credential.map(auth_header), progress.idle_timeout())
        .await?;
    let is_success = answer.status().is_success();
    let mut body = answer.into_body();
    let mut waiting = Vec::new();
    loop {
        let idle_timeout = progress.idle_timeout();
        let Ok(frame) = timeout(idle_timeout, body.frame()).await else {
            let message = format!("no progress for {} s", idle_timeout.as_secs());
            return Err(EngineError::NoAnswer(message));
        };
        let Some(frame) = frame else { break };
        let frame = frame
            .map_err(|error| EngineError::NoAnswer(format!("the connection to Docker broke: {error}")))?;
        waiting.extend_from_slice(&frame.into_data().unwrap_or_default());
        // Each line is a progress message. An error has no newline at its end.
        while let Some(end) = waiting.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = waiting.drain(..=end).collect();
            progress.read_line(&line);
        }
    }
    progress.read_line(&waiting);
    match progress.into_problem() {
        Some(problem) => Err(EngineError::Refused(problem)),
        None if is_success => Ok(()),
        None => Err(EngineError::Refused("Docker gave no reason".to_owned())),
    }
}

/// A credential as Docker expects it in a header.
fn auth_header(credential: &Credential) -> String {
    let auth = json!({
        "username": credential.username,
        "password": credential.password,
        "serveraddress": credential.server,
    });
    URL_SAFE.encode(auth.to_string())
}

/// Without a tag, Docker would pull all tags.
fn with_tag(name: &str) -> String {
    let last = name.rsplit('/').next().unwrap_or(name);
    if last.contains([':', '@']) {
        name.to_owned()
    } else {
        format!("{name}:latest")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_tag_is_pulled() {
        assert_eq!(with_tag("localhost:5000/a"), "localhost:5000/a:latest");
        assert_eq!(with_tag("a:1"), "a:1");
        assert_eq!(with_tag("a@sha256:0"), "a@sha256:0");
    }
}
