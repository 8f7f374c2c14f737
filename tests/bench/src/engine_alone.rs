//! What an engine takes for a container without Bosun: containerd by the calls that Bosun makes, Docker by its own command.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bosun_client::endpoint;
use bosun_host::Host;
use bosun_proto::cri::runtime_service_client::RuntimeServiceClient;
use bosun_proto::cri::{
    ContainerConfig, ContainerMetadata, ContainerState, ContainerStatusRequest, CreateContainerRequest,
    ImageSpec, LinuxPodSandboxConfig, LinuxSandboxSecurityContext, NamespaceMode, NamespaceOption,
    PodSandboxConfig, PodSandboxMetadata, RemovePodSandboxRequest, RunPodSandboxRequest,
    StartContainerRequest, StopPodSandboxRequest,
};
use tokio::task::JoinSet;
use tonic::transport::Channel;

use crate::process::succeed;

/// The pause between two looks whether a container is over.
const LOOK_PAUSE: Duration = Duration::from_millis(2);

type Runtime = RuntimeServiceClient<Channel>;

/// What one worker did.
struct Worked {
    /// When its last container was over. What follows, to tidy up, is not counted.
    over: Instant,
    /// What is to be removed.
    left: Vec<String>,
}

/// The socket of the containerd that `runtime` names. `None` for Docker.
pub(crate) fn containerd_socket(runtime: &str) -> anyhow::Result<Option<&str>> {
    match runtime.split_once('=').unwrap_or((runtime, "")) {
        ("docker", _) => Ok(None),
        ("containerd", "") => Ok(Some("/run/containerd/containerd.sock")),
        ("containerd", socket) => Ok(Some(socket)),
        _ => bail!("there is no engine in {runtime}"),
    }
}

/// How long `count` containers of `true` take, so many at once, by the engine that `runtime` names as an agent's argument does.
pub(crate) async fn run(
    runtime: &str,
    image: &str,
    (count, at_once): (i32, i32),
) -> anyhow::Result<Duration> {
    let containerd = containerd_socket(runtime)?.map(|socket| connect(socket.as_ref()));
    let next = Arc::new(AtomicI32::new(0));
    let start = Instant::now();
    let mut workers = JoinSet::new();
    for _ in 0..at_once {
        let (next, image) = (Arc::clone(&next), image.to_owned());
        let numbers = move || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|number| *number < count);
        match containerd.clone() {
            None => workers.spawn_blocking(move || by_docker(&image, numbers)),
            Some(runtime) => workers.spawn(by_containerd(runtime, image, numbers)),
        };
    }
    let (mut over, mut left) = (start, Vec::new());
    while let Some(worked) = workers.join_next().await {
        let worked = worked??;
        over = over.max(worked.over);
        left.extend(worked.left);
    }
    match containerd {
        None => succeed(Command::new("docker").arg("rm").args(left))?,
        Some(mut runtime) => {
            for pod_sandbox_id in left {
                let request = RemovePodSandboxRequest { pod_sandbox_id };
                runtime.remove_pod_sandbox(request).await?;
            }
        }
    }
    Ok(over - start)
}

fn by_docker(image: &str, numbers: impl Fn() -> Option<i32>) -> anyhow::Result<Worked> {
    let mut left = Vec::new();
    while let Some(number) = numbers() {
        let name = name(number);
        let arguments = [
            "run",
            "--network=host",
            "--pull=never",
            "--name",
            &name,
            image,
            "true",
        ];
        succeed(Command::new("docker").args(arguments))?;
        left.push(name);
    }
    Ok(Worked {
        over: Instant::now(),
        left,
    })
}

fn name(number: i32) -> String {
    format!("bosun-bench-{}-{number}", std::process::id())
}

fn connect(socket: &Path) -> Runtime {
    Runtime::new(endpoint::local_channel(Host::system().network, socket.into()))
}

async fn by_containerd(
    mut runtime: Runtime,
    image: String,
    numbers: impl Fn() -> Option<i32>,
) -> anyhow::Result<Worked> {
    let mut ends = JoinSet::new();
    while let Some(number) = numbers() {
        let sandbox = sandbox(number);
        let request = RunPodSandboxRequest {
            config: Some(sandbox.clone()),
        };
        let pod_sandbox_id = runtime
            .run_pod_sandbox(request)
            .await?
            .into_inner()
            .pod_sandbox_id;
        let container = ContainerConfig {
            metadata: Some(ContainerMetadata {
                name: "main".into(),
                attempt: 0,
            }),
            image: Some(ImageSpec { image: image.clone() }),
            command: vec!["true".into()],
            ..ContainerConfig::default()
        };
        let request = CreateContainerRequest {
            pod_sandbox_id: pod_sandbox_id.clone(),
            config: Some(container),
            sandbox_config: Some(sandbox),
        };
        let container_id = runtime.create_container(request).await?.into_inner().container_id;
        let request = StartContainerRequest {
            container_id: container_id.clone(),
        };
        runtime.start_container(request).await?;
        until_over(&mut runtime, container_id).await?;
        // As Bosun does: the next pod does not wait for it.
        let mut runtime = runtime.clone();
        ends.spawn(async move {
            let request = StopPodSandboxRequest {
                pod_sandbox_id: pod_sandbox_id.clone(),
            };
            runtime.stop_pod_sandbox(request).await.map(|_| pod_sandbox_id)
        });
    }
    let over = Instant::now();
    let stopped = ends.join_all().await.into_iter().collect::<Result<_, _>>();
    Ok(Worked {
        over,
        left: stopped.context("a sandbox cannot be stopped")?,
    })
}

async fn until_over(runtime: &mut Runtime, container_id: String) -> anyhow::Result<()> {
    loop {
        let request = ContainerStatusRequest {
            container_id: container_id.clone(),
            verbose: false,
        };
        let found = runtime.container_status(request).await?.into_inner();
        if found
            .status
            .is_some_and(|status| status.state() == ContainerState::ContainerExited)
        {
            return Ok(());
        }
        tokio::time::sleep(LOOK_PAUSE).await;
    }
}

/// One with the network of the node.
fn sandbox(number: i32) -> PodSandboxConfig {
    let spaces = NamespaceOption {
        network: NamespaceMode::Node.into(),
        pid: NamespaceMode::Container.into(),
        ipc: NamespaceMode::Pod.into(),
        target_id: String::new(),
    };
    let name = name(number);
    PodSandboxConfig {
        metadata: Some(PodSandboxMetadata {
            uid: name.clone(),
            name,
            namespace: "bosun-bench".into(),
            attempt: 0,
        }),
        linux: Some(LinuxPodSandboxConfig {
            security_context: Some(Box::new(LinuxSandboxSecurityContext {
                namespace_options: Some(spaces),
                ..LinuxSandboxSecurityContext::default()
            })),
            ..LinuxPodSandboxConfig::default()
        }),
        ..PodSandboxConfig::default()
    }
}
