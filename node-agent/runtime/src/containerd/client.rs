//! Calls containerd by gRPC on its local socket, over one connection that reconnects by itself.
//!
//! The messages are generated from the parts of the CRI definition that are needed
//! (`proto/internal/runtime/v1/cri.proto`). The crate k8s-cri (0.11) could only replace that file of 440 lines: it has no
//! client beyond the generated one. It generates both versions of the whole definition, 3500 lines, and needs protoc on
//! each machine that builds Bosun.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_client::{cause_of_status, endpoint};
use bosun_host::Host;
use bosun_proto::containerd::KillRequest;
use bosun_proto::containerd::tasks_client::TasksClient;
use bosun_proto::cri::image_service_client::ImageServiceClient;
use bosun_proto::cri::runtime_service_client::RuntimeServiceClient;
use tokio::time::timeout;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use crate::error::EngineError;

/// How long a response may take.
pub(super) const CALL_MAX: Duration = Duration::from_secs(30);
/// The timeout of calls that create, start, stop or remove something. containerd undoes a call that is given up, so a
/// shorter timeout than the work needs would never let it succeed. Source: the kubelet.
pub(super) const WORK_MAX: Duration = Duration::from_mins(2);
/// The timeout for creating a sandbox, which includes its network plugins and may include a pull of its image. Source:
/// the kubelet.
pub(super) const SANDBOX_MAX: Duration = Duration::from_mins(4);
/// A header of calls to containerd's own interface. Containers created by CRI are in this containerd namespace.
const NAMESPACE: (&str, &str) = ("containerd-namespace", "k8s.io");
/// Lists of containers are long.
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// A client of one containerd.
#[derive(Clone)]
pub(super) struct ContainerdClient {
    channel: Channel,
    socket: Arc<Path>,
}

impl ContainerdClient {
    pub(super) fn new(host: &Host, socket: PathBuf) -> Self {
        let socket = Arc::from(socket);
        let channel = endpoint::local_channel(Arc::clone(&host.network), Arc::clone(&socket));
        Self { channel, socket }
    }

    pub(super) fn runtime(&self) -> RuntimeServiceClient<Channel> {
        RuntimeServiceClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    pub(super) fn images(&self) -> ImageServiceClient<Channel> {
        ImageServiceClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Signals the first process of a container. Not an error if the container has ended.
    pub(super) async fn kill(&self, container_id: &str, signal: u32) -> Result<(), EngineError> {
        let mut request = Request::new(KillRequest {
            container_id: container_id.to_owned(),
            signal,
            ..KillRequest::default()
        });
        let (name, value) = NAMESPACE;
        request
            .metadata_mut()
            .insert(name, MetadataValue::from_static(value));
        let mut tasks = TasksClient::new(self.channel.clone());
        match self.try_call(CALL_MAX, tasks.kill(request)).await? {
            Err(status) if status.code() != Code::NotFound => Err(refused(&status)),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Waits for the response. A gRPC error is an error.
    pub(super) async fn call<T>(
        &self,
        call_timeout: Duration,
        response: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, EngineError> {
        self.try_call(call_timeout, response)
            .await?
            .map_err(|status| refused(&status))
    }

    /// Waits for the response, which may be a gRPC error.
    pub(super) async fn try_call<T>(
        &self,
        call_timeout: Duration,
        response: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<Result<T, Status>, EngineError> {
        let socket = self.socket.display();
        match timeout(call_timeout, response).await {
            Ok(Ok(answer)) => Ok(Ok(answer.into_inner())),
            Ok(Err(status)) if is_unreachable(&status) => Err(EngineError::NoAnswer(format!(
                "cannot connect to containerd at {socket}: {}",
                cause_of_status(&status)
            ))),
            Ok(Err(status)) => Ok(Err(status)),
            Err(_) => Err(EngineError::NoAnswer(format!(
                "containerd at {socket} does not answer within {} s",
                call_timeout.as_secs()
            ))),
        }
    }
}

/// Whether the connection failed, or containerd is still starting. Errors that containerd itself reports have no
/// source here.
fn is_unreachable(status: &Status) -> bool {
    status.code() == Code::Unavailable
        || std::error::Error::source(status).is_some()
        || status.message().contains("not initialized yet")
}

/// The error in a response.
pub(super) fn refused(status: &Status) -> EngineError {
    if status.code() == Code::Unimplemented {
        return EngineError::Refused(
            "containerd does not speak CRI: take \"cri\" out of disabled_plugins in /etc/containerd/config.toml and restart it"
                .to_owned(),
        );
    }
    EngineError::Refused(status.message().to_owned())
}
