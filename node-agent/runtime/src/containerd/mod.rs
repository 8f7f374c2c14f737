//! containerd as an engine, through the container runtime interface of Kubernetes (CRI) on its local socket.
//!
//! Each pod has a sandbox, which its containers share. The sandbox has its own network if containerd has a network
//! plugin (CNI), else the node's. Output is in files below the agent's data directory.

mod client;
pub(crate) mod cni;
mod create_requests;
mod devices;
mod dns;
mod exec_process;
mod images;
mod locks;
mod missed_output;
mod pod_network;
mod sandbox;
#[cfg(test)]
mod sandbox_tests;
mod settings;
mod stream_connection;
mod streams;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Host, OpenMode, Taken, WallTime};
use bosun_proto::cri::{
    self, ContainerState, ContainerStatsRequest, ContainerStatusRequest, ContainerStatusResponse,
    ListContainersRequest, PodSandboxState, RemoveContainerRequest, ReopenContainerLogRequest,
    StartContainerRequest, StopContainerRequest, VersionRequest,
};
use tonic::Code;

use self::client::{CALL_MAX, ContainerdClient, WORK_MAX, refused};
use self::create_requests::{CONTAINER, FACTS, HOST_NETWORK, OWNER, POD, RUN};
pub(crate) use self::dns::check_name_servers;
use self::exec_process::StartingCommands;
use self::locks::Locks;
pub(crate) use self::pod_network::pod_isolation;
use self::sandbox::SandboxFiles;
use self::settings::Settings;
use crate::agent_address::{API_HOST, address_for_pod};
use crate::container::{ContainerId, ContainerSpec};
use crate::engine::{
    BindMount, ContainerFacts, Detail, Engine, EngineInventory, FoundImage, Images, InspectedState,
    Sandboxes, StillRuns,
};
use crate::error::{EngineError, StreamError};
use crate::hosts_file::{self, HOSTS};
use crate::logs::{self, FILE_BYTES_MAX, Follow, LogRequest, LogStream, rotated_path, run_path};
use crate::mount::Propagation;
use crate::prepare::{Credential, Preparation};
use crate::streams::{Exec, StreamRequest};

/// The usual socket.
pub(crate) const SOCKET: &str = "/run/containerd/containerd.sock";

/// One containerd.
pub(crate) struct Containerd {
    host: Host,
    client: ContainerdClient,
    /// The directory with the output of containers.
    logs_root: PathBuf,
    /// The file that records whether pods had networks of their own.
    network_record: PathBuf,
    starting_commands: StartingCommands,
    /// Held while the sandbox of a pod is created: all containers of a pod request it at once.
    sandboxes: Locks,
}

impl Containerd {
    /// The containerd at `socket`. It writes the output of containers below `directory`. Sends no request yet.
    pub(crate) fn new(host: Host, socket: PathBuf, directory: &Path) -> Self {
        // containerd has another working directory than the agent.
        let directory = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
        Self {
            client: ContainerdClient::new(&host, socket),
            logs_root: logs::logs_root(&directory),
            network_record: pod_network::record_path(&directory),
            starting_commands: StartingCommands::default(),
            sandboxes: Locks::default(),
            host,
        }
    }

    /// The file with host names of a pod that has its own network or aliases.
    fn hosts_path(&self, pod_uid: &str) -> PathBuf {
        logs::pod_directory(&self.logs_root, pod_uid).join("hosts")
    }

    /// Writes that file, unless the node's own will do. `address` is the pod's, if it has its own network.
    async fn write_hosts(&self, preparation: &Preparation, address: Option<&str>) -> std::io::Result<()> {
        let (disk, sandbox) = (&*self.host.disk, &preparation.sandbox);
        let text = match address {
            Some(address) if sandbox.uses_api => {
                let agent = address_for_pod(&*self.host.network, address).await;
                let agent = agent.map(|agent| format!("{agent}\t{API_HOST}\n"));
                hosts_file::own_hosts(address, &sandbox.hostname) + &agent.unwrap_or_default()
            }
            Some(address) => hosts_file::own_hosts(address, &sandbox.hostname),
            None if sandbox.host_aliases.is_empty() => return Ok(()),
            None => hosts_file::of_node(disk),
        };
        let pod_uid = &preparation.id.pod_uid;
        disk.create_directory(&logs::pod_directory(&self.logs_root, pod_uid))?;
        hosts_file::write(disk, &self.hosts_path(pod_uid), text, &sandbox.host_aliases)
    }

    /// The status of a container; `None` if it no longer exists. `verbose` adds its first process.
    async fn status(
        &self,
        handle: &str,
        verbose: bool,
    ) -> Result<Option<ContainerStatusResponse>, EngineError> {
        let request = ContainerStatusRequest {
            container_id: handle.to_owned(),
            verbose,
        };
        let mut runtime = self.client.runtime();
        let found = self
            .client
            .try_call(CALL_MAX, runtime.container_status(request))
            .await?;
        match found {
            Ok(found) => Ok(Some(found)),
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(status) => Err(refused(&status)),
        }
    }

    /// The containers with all of these labels.
    async fn containers(&self, labels: &[(&str, &str)]) -> Result<Vec<cri::Container>, EngineError> {
        let request = ListContainersRequest {
            filter: Some(cri::ContainerFilter {
                label_selector: create_requests::labels(labels),
            }),
        };
        let mut runtime = self.client.runtime();
        let found = self
            .client
            .call(CALL_MAX, runtime.list_containers(request))
            .await?;
        Ok(found.containers)
    }

    /// containerd's ID of a run, if it has created it.
    async fn handle_of(&self, owner: &str, id: &ContainerId) -> Result<Option<String>, EngineError> {
        let run = id.run.to_string();
        let labels = [
            (OWNER, owner),
            (POD, &*id.pod_uid),
            (CONTAINER, &*id.container),
            (RUN, run.as_str()),
        ];
        let found = self.containers(&labels).await?.into_iter().next();
        Ok(found.map(|found| found.id))
    }
}

impl Engine for Containerd {
    async fn version(&self) -> Result<String, EngineError> {
        let mut runtime = self.client.runtime();
        let version = self
            .client
            .call(CALL_MAX, runtime.version(VersionRequest::default()))
            .await?;
        let number = version
            .runtime_version
            .split(['~', '+'])
            .next()
            .unwrap_or_default();
        Ok(format!("containerd://{}", number.trim_start_matches('v')))
    }

    async fn list(&self, owner: &str) -> Result<EngineInventory, EngineError> {
        let mut listing = EngineInventory::default();
        for container in self.containers(&[(OWNER, owner)]).await? {
            let label = |name: &str| container.labels.get(name).map(String::as_str);
            let run = label(RUN).and_then(|run| run.parse().ok());
            if let (Some(pod_uid), Some(name), Some(run)) = (label(POD), label(CONTAINER), run) {
                let id = ContainerId {
                    pod_uid: pod_uid.into(),
                    container: name.into(),
                    run,
                };
                let facts = label(FACTS).and_then(ContainerFacts::from_label);
                listing
                    .containers
                    .push((id, facts.unwrap_or_default(), container.id.clone()));
            }
        }
        for sandbox in sandbox::find(&self.client, &[(OWNER, owner)]).await? {
            let pod_uid: Option<Arc<str>> = sandbox.labels.get(POD).map(|uid| uid.as_str().into());
            if sandbox.state() == PodSandboxState::SandboxReady {
                listing.ready_sandboxes.extend(pod_uid.clone());
            }
            listing.sandboxes.extend(pod_uid);
        }
        Ok(listing)
    }

    async fn create(
        &self,
        owner: &str,
        spec: &ContainerSpec,
        mounts: &[BindMount],
    ) -> Result<String, EngineError> {
        let id = &spec.id;
        let sandbox = sandbox::ready(&self.client, owner, &id.pod_uid).await?;
        let sandbox = sandbox.ok_or_else(|| {
            EngineError::Refused("the sandbox of the pod was removed by another program".to_owned())
        })?;
        let mut mounts = mounts.to_vec();
        let hosts = self.hosts_path(&id.pod_uid);
        if (!sandbox.labels.contains_key(HOST_NETWORK) || !spec.host_aliases.is_empty())
            && mounts.iter().all(|mount| mount.target != HOSTS)
            && self.host.disk.open(&hosts, OpenMode::Read).is_ok()
        {
            mounts.push(BindMount {
                source: hosts.display().to_string(),
                target: HOSTS.to_owned(),
                read_only: false,
                propagation: Propagation::Private,
            });
        }
        let settings = Settings::fetch(&self.client).await?;
        let parent = &settings.cgroup_parent;
        let mut request =
            create_requests::container(owner, spec, &mounts, &sandbox, parent, &self.logs_root)?;
        devices::add(request.config.get_or_insert_default(), &spec.devices, &settings)?;
        if let Some(target) = &spec.target {
            let handle = Box::pin(self.handle_of(owner, target)).await?;
            let handle =
                handle.ok_or_else(|| EngineError::Refused("its target container has ended".to_owned()))?;
            create_requests::set_target(request.config.get_or_insert_default(), handle);
        }
        let mut runtime = self.client.runtime();
        match self
            .client
            .call(WORK_MAX, runtime.create_container(request))
            .await
        {
            Ok(created) => Ok(created.container_id),
            Err(EngineError::Refused(message)) => {
                // An earlier request may have created it, whose response was lost.
                Box::pin(self.handle_of(owner, id))
                    .await?
                    .ok_or(EngineError::Refused(message))
            }
            Err(silent @ EngineError::NoAnswer(_)) => Err(silent),
        }
    }

    /// containerd measures the layers by itself from time to time, and answers with its latest figure.
    async fn disk_usage(&self, handle: &str, id: &ContainerId) -> Option<Taken> {
        let request = ContainerStatsRequest {
            container_id: handle.to_owned(),
        };
        let mut runtime = self.client.runtime();
        let found = self
            .client
            .call(CALL_MAX, runtime.container_stats(request))
            .await
            .ok();
        let layer = found
            .and_then(|found| found.stats?.writable_layer)
            .unwrap_or_default();
        let output = logs::run_bytes(&*self.host.disk, &self.logs_root, id);
        Some(Taken {
            bytes: output + layer.used_bytes.map_or(0, |bytes| bytes.value),
            inodes: layer.inodes_used.map_or(0, |inodes| inodes.value),
        })
    }

    async fn start(&self, handle: &str) -> Result<(), EngineError> {
        let request = StartContainerRequest {
            container_id: handle.to_owned(),
        };
        let mut runtime = self.client.runtime();
        let started = self.client.call(WORK_MAX, runtime.start_container(request)).await;
        if let Err(EngineError::Refused(_)) = &started
            && let Some(InspectedState::Running { .. }) = self.inspect(handle, Detail::State).await?
        {
            // An earlier request started it, whose response was lost.
            return Ok(());
        }
        started.map(drop)
    }

    async fn inspect(&self, handle: &str, detail: Detail) -> Result<Option<InspectedState>, EngineError> {
        let Some(found) = self.status(handle, detail == Detail::Process).await? else {
            return Ok(None);
        };
        let now = self.host.clock.wall();
        if detail == Detail::State {
            return Ok(state_of(&found, None, now));
        }
        let image = found.status.as_ref().map(|status| status.image_ref.as_str());
        let stop_signal = match images::stop_signal(&self.client, image.unwrap_or_default()).await {
            Err(silent @ EngineError::NoAnswer(_)) => return Err(silent),
            found => found.ok().flatten(),
        };
        Ok(state_of(&found, stop_signal, now))
    }

    async fn signal(&self, handle: &str, signal: i32) -> Result<(), EngineError> {
        if signal != rustix::process::Signal::KILL.as_raw() {
            return self.client.kill(handle, signal.unsigned_abs()).await;
        }
        // Unlike a signal, this also ends a paused container.
        let request = StopContainerRequest {
            container_id: handle.to_owned(),
            timeout: 0,
        };
        let mut runtime = self.client.runtime();
        let stopped = self.client.call(WORK_MAX, runtime.stop_container(request)).await;
        stopped.map(drop)
    }

    async fn remove(&self, handle: &str, id: &ContainerId) -> Result<(), EngineError> {
        let request = RemoveContainerRequest {
            container_id: handle.to_owned(),
        };
        let mut runtime = self.client.runtime();
        self.client
            .call(WORK_MAX, runtime.remove_container(request))
            .await?;
        let path = run_path(&self.logs_root, id);
        for path in logs::all_paths(path) {
            // An error is normal: most containers have no rotated file.
            drop(self.host.disk.remove(&path));
        }
        Ok(())
    }

    async fn logs(
        &self,
        _handle: &str,
        id: &ContainerId,
        request: &LogRequest,
        runs: StillRuns,
    ) -> Result<LogStream, StreamError> {
        let path = run_path(&self.logs_root, id);
        Ok(logs::read(
            &self.host.disk,
            path,
            Some(Follow::Polled(runs)),
            request,
        ))
    }

    async fn rotate_log(&self, handle: &str, id: &ContainerId) {
        let disk = &*self.host.disk;
        let path = run_path(&self.logs_root, id);
        let length = |path: &Path| disk.open(path, OpenMode::Read).and_then(|file| file.length());
        let rotated = rotated_path(&path);
        let renamed = match length(&path) {
            Ok(length) if length < FILE_BYTES_MAX => return,
            Ok(_) => logs::rotate(disk, &path),
            // The file was rotated before, but containerd was not told: it still writes to the old file.
            Err(_) if length(&rotated).is_ok() => Ok(()),
            Err(_) => return,
        };
        let request = ReopenContainerLogRequest {
            container_id: handle.to_owned(),
        };
        let mut runtime = self.client.runtime();
        let reopened = self
            .client
            .call(CALL_MAX, runtime.reopen_container_log(request))
            .await;
        if renamed.is_err() || reopened.is_err() {
            tracing::warn!(container = %id, ?renamed, ?reopened, "cannot rotate the output of a container");
        }
    }

    async fn connect(
        &self,
        handle: &str,
        facts: &ContainerFacts,
        request: StreamRequest,
    ) -> Result<Exec, StreamError> {
        let request = match request {
            StreamRequest::Exec(request) => request,
            StreamRequest::Attach { id, stdin } => {
                let log_path = run_path(&self.logs_root, &id);
                return streams::attach(&self.client, &self.host, handle, facts, stdin, &log_path).await;
            }
        };
        let Some(InspectedState::Running { pid, .. }) = self.inspect(handle, Detail::Process).await? else {
            return Err(StreamError::NotRunning);
        };
        let starting = self.starting_commands.begin(&self.host, handle, pid).await;
        streams::exec(&self.client, &self.host, handle, request, starting).await
    }
}

impl Sandboxes for Containerd {
    async fn create_sandbox(
        &self,
        owner: &str,
        preparation: &Preparation,
    ) -> Result<Option<String>, EngineError> {
        let _creating = self.sandboxes.lock(&preparation.id.pod_uid).await;
        let files = SandboxFiles {
            disk: &*self.host.disk,
            logs_root: &self.logs_root,
            network_record: &self.network_record,
        };
        let address = sandbox::create(&self.client, &files, owner, preparation).await?;
        let written = self.write_hosts(preparation, address.as_deref()).await;
        written.map_err(|error| {
            EngineError::Refused(format!("{HOSTS} of the pod cannot be written: {error}"))
        })?;
        Ok(address)
    }

    async fn stop_sandbox(&self, owner: &str, pod_uid: &str) -> Result<(), EngineError> {
        sandbox::stop(&self.client, owner, pod_uid).await
    }

    async fn remove_sandbox(&self, owner: &str, pod_uid: &str) -> Result<(), EngineError> {
        sandbox::remove(&self.client, owner, pod_uid).await?;
        let directory = logs::pod_directory(&self.logs_root, pod_uid);
        if let Err(error) = self.host.disk.remove_directory(&directory) {
            tracing::warn!(path = %directory.display(), %error, "cannot remove the output of a deleted pod");
        }
        Ok(())
    }
}

impl Images for Containerd {
    async fn find_image(&self, name: &str) -> Result<Option<FoundImage>, EngineError> {
        images::find(&self.client, name).await
    }

    async fn pull_image(&self, name: &str, credential: Option<&Credential>) -> Result<(), EngineError> {
        images::pull(&self.client, name, credential).await
    }

    async fn unused_images(&self) -> Result<Vec<String>, EngineError> {
        let mut images = images::removable(&self.client).await?;
        // Listed second, so that a container created in between keeps its image.
        let containers = self.containers(&[]).await?;
        images.retain(|image| containers.iter().all(|container| container.image_ref != *image));
        Ok(images)
    }

    async fn remove_image(&self, image_id: &str) -> Result<(), EngineError> {
        images::remove(&self.client, image_id).await
    }
}

/// The state of a container by its status. `stop_signal` comes from its image.
fn state_of(
    found: &ContainerStatusResponse,
    stop_signal: Option<i32>,
    now: WallTime,
) -> Option<InspectedState> {
    let status = found.status.as_ref()?;
    let time = |nanoseconds: i64| (nanoseconds > 0).then(|| WallTime::from_timestamp_nanos(nanoseconds));
    let started_at = time(status.started_at);
    Some(match status.state() {
        ContainerState::ContainerCreated => InspectedState::Created,
        ContainerState::ContainerRunning => {
            let info = found.info.get("info");
            let info = info.and_then(|info| serde_json::from_str(info).ok());
            let info: serde_json::Value = info.unwrap_or_default();
            let pid = info.get("pid").and_then(serde_json::Value::as_i64);
            InspectedState::Running {
                pid: pid.and_then(|pid| i32::try_from(pid).ok()).unwrap_or(0),
                since: started_at.unwrap_or(now),
                stop_signal,
            }
        }
        // containerd reports this for containers that it lost while it was down.
        ContainerState::ContainerExited | ContainerState::ContainerUnknown => InspectedState::Ended {
            exit_code: status.exit_code,
            out_of_memory: status.reason == "OOMKilled",
            problem: status.message.clone(),
            started_at,
            finished_at: time(status.finished_at).unwrap_or(now),
        },
    })
}
