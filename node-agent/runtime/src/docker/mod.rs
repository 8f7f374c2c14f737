//! Docker as an engine, through its API on the local socket.
//!
//! The containers of a pod share the network of one more container, which does nothing else ([`sandbox`]). A
//! pod that uses the node's network and has one container needs none.

mod api_version;
mod client;
mod create_requests;
mod devices;
mod frames;
mod images;
mod log_excerpt;
mod logs;
pub(crate) mod network;
mod pause;
mod pull_progress;
mod sandbox;
#[cfg(test)]
mod sandbox_tests;
mod streams;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Host, Taken, WallTime};
use serde_json::{Value, json};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::sleep;

use self::client::{DockerClient, url_encoded};
use self::create_requests::{CONTAINER, FACTS, OWNER, POD, RUN};
use crate::container::{ContainerId, ContainerSpec};
use crate::engine::{
    BindMount, ContainerFacts, Detail, Engine, EngineInventory, FoundImage, Images, InspectedState,
    Sandboxes, StillRuns,
};
use crate::error::{EngineError, StreamError};
use crate::linux::signal_names::signal_number;
use crate::logs::{LogRequest, LogStream};
use crate::prepare::{Credential, Preparation};
use crate::streams::{Exec, StreamRequest};

/// The usual socket.
pub(crate) const SOCKET: &str = "/var/run/docker.sock";
/// How often to check whether the removal by another request is complete.
const REMOVALS_MAX: u32 = 50;
/// The pause between two checks.
const REMOVAL_PAUSE: Duration = Duration::from_millis(100);

/// One Docker.
pub(crate) struct Docker {
    host: Host,
    client: DockerClient,
    /// The parent of containers' control groups, once Docker was asked how it manages them.
    cgroup_parent: OnceCell<&'static str>,
    /// Held while the image of sandboxes is loaded, or their network is created: pods that start at the same time all miss it.
    loading: Mutex<()>,
}

impl Docker {
    /// The Docker at `socket`. Sends no request yet.
    pub(crate) fn new(host: Host, socket: PathBuf) -> Self {
        Self {
            client: DockerClient::new(host.clone(), socket),
            host,
            cgroup_parent: OnceCell::new(),
            loading: Mutex::default(),
        }
    }

    async fn cgroup_parent(&self) -> Result<&'static str, EngineError> {
        let fetch = || async {
            // Where access to Docker is restricted, this request may be refused.
            let info = self.client.get("/info").await?;
            Ok::<_, EngineError>(create_requests::cgroup_parent(&info.body))
        };
        self.cgroup_parent.get_or_try_init(fetch).await.copied()
    }

    /// The container of this name, if there is one.
    async fn find(&self, name: &str) -> Result<Option<Value>, EngineError> {
        let path = format!("/containers/{}/json", url_encoded(name));
        self.client.get(&path).await?.if_found()
    }

    /// The file in which Docker keeps the output of a run; `None` if Docker has no such container.
    pub(crate) async fn log_file(
        &self,
        owner: &str,
        id: &ContainerId,
    ) -> Result<Option<PathBuf>, EngineError> {
        let container = self.find(&create_requests::name(owner, id)).await?;
        let path = container
            .as_ref()
            .and_then(|container| text(container, "/LogPath"));
        Ok(path.filter(|path| !path.is_empty()).map(PathBuf::from))
    }

    /// Removes a container whatever its state. Succeeds if it is gone already.
    async fn remove_by_name(&self, name: &str) -> Result<(), EngineError> {
        let path = format!("/containers/{}?force=1&v=1", url_encoded(name));
        for _ in 0..REMOVALS_MAX {
            let answer = self.client.call(http::Method::DELETE, &path, None).await?;
            if answer.status != http::StatusCode::CONFLICT {
                return answer.if_found().map(drop);
            }
            // Another request is removing it. Its name stays in use until that is complete.
            sleep(REMOVAL_PAUSE).await;
        }
        Ok(())
    }
}

impl Engine for Docker {
    async fn version(&self) -> Result<String, EngineError> {
        // Negotiated again each time: Docker may have been upgraded.
        let response = self.client.negotiate().await?;
        let version = response.get("Version").and_then(Value::as_str);
        // Debian appends its own version after a `+`.
        let version = version.and_then(|version| version.split('+').next());
        Ok(format!("docker://{}", version.unwrap_or("unknown")))
    }

    async fn missing_controllers(&self) -> Result<Vec<String>, EngineError> {
        let info = self.client.get("/info").await?;
        Ok(create_requests::missing_controllers(&info.body))
    }

    async fn list(&self, owner: &str) -> Result<EngineInventory, EngineError> {
        let filters = json!({ "label": [format!("{OWNER}={owner}")] }).to_string();
        let path = format!("/containers/json?all=1&filters={}", url_encoded(&filters));
        let answer = self.client.get(&path).await?.success()?;
        let mut listing = EngineInventory::default();
        for container in answer.as_array().into_iter().flatten() {
            let label = |name: &str| {
                container
                    .pointer(&format!("/Labels/{name}"))
                    .and_then(Value::as_str)
            };
            let (Some(pod_uid), Some(handle)) = (label(POD), text(container, "/Id")) else {
                continue;
            };
            let pod_uid: Arc<str> = pod_uid.into();
            let run = label(RUN).and_then(|run| run.parse().ok());
            if let (Some(name), Some(run)) = (label(CONTAINER), run) {
                let facts = label(FACTS).and_then(ContainerFacts::from_label);
                let id = ContainerId {
                    pod_uid,
                    container: name.into(),
                    run,
                };
                if text(container, "/State") == Some("running") {
                    listing.running.insert(id.clone());
                }
                listing
                    .containers
                    .push((id, facts.unwrap_or_default(), handle.to_owned()));
                continue;
            }
            if text(container, "/State") == Some("running") {
                listing.ready_sandboxes.insert(Arc::clone(&pod_uid));
            }
            listing.sandboxes.insert(pod_uid);
        }
        Ok(listing)
    }

    async fn create(
        &self,
        owner: &str,
        spec: &ContainerSpec,
        mounts: &[BindMount],
    ) -> Result<String, EngineError> {
        let name = create_requests::name(owner, &spec.id);
        let path = format!("/containers/create?name={}", url_encoded(&name));
        let sandbox = self
            .find(&create_requests::sandbox_name(owner, &spec.id.pod_uid))
            .await?;
        let cgroup_parent = self.cgroup_parent().await?;
        let mut body = create_requests::container(owner, spec, mounts, sandbox.as_ref(), cgroup_parent)?;
        if !spec.devices.is_empty() {
            let info = self.client.get("/info").await?;
            devices::add(&mut body["HostConfig"], &spec.devices, &info.body)?;
        }
        let answer = self.client.post(&path, Some(&body)).await?;
        if answer.status == http::StatusCode::CONFLICT
            && let Some(found) = self.find(&name).await?
            && let Some(handle) = text(&found, "/Id")
        {
            // An earlier request created it, whose response was lost.
            return Ok(handle.to_owned());
        }
        let created = answer.success()?;
        let handle = text(&created, "/Id").map(str::to_owned);
        handle.ok_or_else(|| EngineError::Refused("Docker returned no ID for the container".to_owned()))
    }

    /// Only the writable layer. Docker does not say how long the output is, and keeps at most 20 MB of it.
    async fn disk_usage(&self, handle: &str, _: &ContainerId) -> Option<Taken> {
        let found = self
            .client
            .get(&format!("/containers/{handle}/json?size=1"))
            .await
            .ok()?;
        let bytes = found.success().ok()?.get("SizeRw")?.as_u64()?;
        // Docker does not count inodes.
        Some(Taken { bytes, inodes: 0 })
    }

    async fn start(&self, handle: &str) -> Result<(), EngineError> {
        let path = format!("/containers/{handle}/start");
        let started = self.client.post(&path, None).await?.success();
        started.map(drop).map_err(devices::explain)
    }

    async fn inspect(&self, handle: &str, _detail: Detail) -> Result<Option<InspectedState>, EngineError> {
        let found = self
            .client
            .get(&format!("/containers/{handle}/json"))
            .await?
            .if_found()?;
        Ok(found.map(|container| state_of(&container, self.host.clock.wall())))
    }

    async fn signal(&self, handle: &str, signal: i32) -> Result<(), EngineError> {
        let path = format!("/containers/{handle}/kill?signal={signal}");
        let answer = self.client.post(&path, None).await?;
        if answer.status == http::StatusCode::CONFLICT {
            // It does not run any more.
            return Ok(());
        }
        answer.if_found().map(drop)
    }

    async fn remove(&self, handle: &str, _id: &ContainerId) -> Result<(), EngineError> {
        self.remove_by_name(handle).await
    }

    async fn logs(
        &self,
        handle: &str,
        _id: &ContainerId,
        request: &LogRequest,
        runs: StillRuns,
    ) -> Result<LogStream, StreamError> {
        logs::read(&self.client, handle, request, runs).await
    }

    async fn connect(
        &self,
        handle: &str,
        facts: &ContainerFacts,
        request: StreamRequest,
    ) -> Result<Exec, StreamError> {
        match request {
            StreamRequest::Exec(request) => streams::exec(&self.client, &self.host, handle, request).await,
            StreamRequest::Attach { stdin, .. } => {
                streams::attach(&self.client, &self.host, handle, facts, stdin).await
            }
        }
    }
}

impl Sandboxes for Docker {
    async fn create_sandbox(
        &self,
        owner: &str,
        preparation: &Preparation,
    ) -> Result<Option<String>, EngineError> {
        sandbox::create(self, owner, preparation).await
    }

    async fn stop_sandbox(&self, owner: &str, pod_uid: &str) -> Result<(), EngineError> {
        // Nothing in it is worth keeping.
        self.remove_sandbox(owner, pod_uid).await
    }

    async fn remove_sandbox(&self, owner: &str, pod_uid: &str) -> Result<(), EngineError> {
        self.remove_by_name(&create_requests::sandbox_name(owner, pod_uid))
            .await
    }
}

impl Images for Docker {
    async fn find_image(&self, name: &str) -> Result<Option<FoundImage>, EngineError> {
        images::find(&self.client, name).await
    }

    async fn pull_image(&self, name: &str, credential: Option<&Credential>) -> Result<(), EngineError> {
        images::pull(&self.client, name, credential).await
    }

    async fn unused_images(&self) -> Result<Vec<String>, EngineError> {
        images::unused(&self.client).await
    }

    async fn remove_image(&self, image_id: &str) -> Result<(), EngineError> {
        // Forced, since the image may have several names. Docker still keeps an image that a container uses.
        let path = format!("/images/{}?force=1", url_encoded(image_id));
        let answer = self.client.call(http::Method::DELETE, &path, None).await?;
        answer.if_found().map(drop)
    }
}

fn text<'a>(value: &'a Value, path: &str) -> Option<&'a str> {
    value.pointer(path).and_then(Value::as_str)
}

/// A time; `None` for the one that Docker uses for "never".
fn time(value: &Value, path: &str) -> Option<WallTime> {
    let time = text(value, path)?;
    let time = WallTime::from(chrono::DateTime::parse_from_rfc3339(time).ok()?);
    (time > WallTime::UNIX_EPOCH).then_some(time)
}

/// The state of a container, by what Docker reports about it.
fn state_of(container: &Value, now: WallTime) -> InspectedState {
    let number = |path: &str| {
        let number = container.pointer(path).and_then(Value::as_i64);
        i32::try_from(number.unwrap_or(0)).unwrap_or(0)
    };
    let status = text(container, "/State/Status").unwrap_or_default();
    let started_at = time(container, "/State/StartedAt");
    match status {
        "created" => InspectedState::Created,
        "running" | "paused" | "restarting" => InspectedState::Running {
            pid: number("/State/Pid"),
            since: started_at.unwrap_or(now),
            stop_signal: text(container, "/Config/StopSignal").and_then(signal_number),
        },
        _ => InspectedState::Ended {
            exit_code: number("/State/ExitCode"),
            out_of_memory: container.pointer("/State/OOMKilled") == Some(&Value::Bool(true)),
            problem: text(container, "/State/Error").unwrap_or_default().to_owned(),
            started_at,
            finished_at: time(container, "/State/FinishedAt").unwrap_or(now),
        },
    }
}
