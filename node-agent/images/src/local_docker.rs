//! Asks the Docker of this machine for images, so that `docker build` is enough to run one. Changes nothing in Docker.

use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::Response;
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, timeout};

use crate::digest::Digest;
use crate::failure::Failure;
use crate::name::ImageName;
use crate::registry::http::{self, reason};
use crate::unpack::limits::DiskReserve;

/// How long Docker may take to say whether it has an image.
const INSPECT_TIMEOUT: Duration = Duration::from_secs(3);
/// After a timeout, Docker is not asked for this long, so that not every pod waits.
const PAUSE_AFTER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long Docker may be silent while it exports an image. It can copy the whole image before it sends the first byte.
const SAVE_TIMEOUT: Duration = Duration::from_mins(5);

/// A client of Docker's API.
pub(crate) struct LocalDocker {
    socket: PathBuf,
    timed_out_at: Mutex<Option<Instant>>,
}

/// What Docker says about a name.
pub(crate) enum Answer {
    Has {
        /// Changes with the image.
        id: Digest,
        /// Docker has pulled the image from the repository of the name, or pushed it there.
        is_registry_copy: bool,
    },
    Lacks,
    /// Also if Docker does not run, or this user may not use it.
    Silent,
}

impl LocalDocker {
    pub(crate) fn new(socket: PathBuf) -> Self {
        Self {
            socket,
            timed_out_at: Mutex::default(),
        }
    }

    pub(crate) async fn inspect(&self, name: &ImageName) -> Answer {
        if self
            .timed_out_at
            .lock()
            .is_some_and(|time| time.elapsed() < PAUSE_AFTER_TIMEOUT)
        {
            return Answer::Silent;
        }
        let ask = async {
            let response = match self.get(&format!("{name}/json")).await {
                Err(error) if error.status() == Some(reqwest::StatusCode::NOT_FOUND) => {
                    return Some(Answer::Lacks);
                }
                response => response.ok()?,
            };
            let body = http::document(response).await.ok()?;
            let image: Value = serde_json::from_slice(&body).ok()?;
            Some(Answer::Has {
                id: image["Id"].as_str()?.to_owned().try_into().ok()?,
                is_registry_copy: is_registry_copy(&image, name),
            })
        };
        let Ok(inspected) = timeout(INSPECT_TIMEOUT, ask).await else {
            tracing::warn!(socket = %self.socket.display(), "Docker does not answer, so images that were just built are not found");
            *self.timed_out_at.lock() = Some(Instant::now());
            return Answer::Silent;
        };
        inspected.unwrap_or(Answer::Silent)
    }

    /// Writes what `docker save` would.
    pub(crate) async fn save(
        &self,
        id: &Digest,
        file: File,
        mut reserve: DiskReserve,
    ) -> Result<(), Failure> {
        let silent = |_| {
            Failure::other(format!(
                "Docker has sent nothing for {} s",
                SAVE_TIMEOUT.as_secs()
            ))
        };
        let mut response = timeout(SAVE_TIMEOUT, self.get(&format!("{id}/get")))
            .await
            .map_err(silent)?
            .map_err(reason)?;
        let mut file = tokio::fs::File::from(file);
        while let Some(chunk) = timeout(SAVE_TIMEOUT, response.chunk())
            .await
            .map_err(silent)?
            .map_err(reason)?
        {
            reserve.make_sure_of(chunk.len() as u64)?;
            file.write_all(&chunk).await?;
        }
        Ok(file.flush().await?)
    }

    async fn get(&self, path: &str) -> reqwest::Result<Response> {
        let client = http::builder(bosun_identity::client_trusting(Vec::new()))
            .no_proxy()
            .unix_socket(self.socket.clone());
        let request = client.build()?.get(format!("http://localhost/images/{path}"));
        request.send().await.and_then(Response::error_for_status)
    }
}

/// Whether the output of `docker image inspect` shows that the repository of `name` has had this image.
///
/// With the containerd image store, Docker lists local builds in `RepoDigests` too, with the ID as their digest. Then only `Identity`
/// tells. Older versions lack that field, so their images count as builds: a stranger's image must never replace a build.
fn is_registry_copy(image: &Value, name: &ImageName) -> bool {
    let digests = image["RepoDigests"].as_array().into_iter().flatten();
    let pulls = image["Identity"]["Pull"].as_array().into_iter().flatten();
    digests
        .chain(pulls.map(|pull| &pull["Repository"]))
        .filter_map(|source| source.as_str()?.parse::<ImageName>().ok())
        .any(|source| {
            source.registry == name.registry && source.path == name.path && image["Id"] != source.reference
        })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_local_build_is_told_from_a_pulled_image() {
        let id = Digest::of(b"id");
        let manifest = Digest::of(b"manifest");
        for (digests, pulls, expected) in [
            (json!([]), Value::Null, false),
            (json!([format!("app@{manifest}")]), Value::Null, true),
            (json!([format!("base@{manifest}")]), Value::Null, false),
            (
                json!([format!("a.example/library/app@{manifest}")]),
                Value::Null,
                false,
            ),
            (json!([format!("app@{id}")]), Value::Null, false),
            (
                json!([format!("app@{id}")]),
                json!([{"Repository": "docker.io/library/app"}]),
                true,
            ),
        ] {
            let image = json!({"Id": id, "RepoDigests": digests, "Identity": {"Pull": pulls}});
            assert_eq!(
                is_registry_copy(&image, &"app:1".parse().unwrap()),
                expected,
                "{image}"
            );
        }
    }
}
