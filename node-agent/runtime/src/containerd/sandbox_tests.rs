//! Creating sandboxes and containers with a fake containerd, in paused time.

use std::convert::Infallible;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bosun_host::Host;
use bosun_host_testing::Pipes;
use bosun_proto::cri::{
    CreateContainerRequest, CreateContainerResponse, ListPodSandboxResponse, PodSandbox, PodSandboxConfig,
    RunPodSandboxRequest, RunPodSandboxResponse, StatusResponse,
};
use bytes::{BufMut, Bytes, BytesMut};
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use prost::Message;
use tokio::time::sleep;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;

use super::Containerd;
use crate::container::ContainerSpec;
use crate::engine::{Engine, Sandboxes};
use crate::prepare::{Preparation, SandboxSpec};

/// Where it listens.
const SOCKET: &str = "/fake.sock";
/// A little less than the timeout.
const SLOW: Duration = Duration::from_secs(235);
/// The configuration on nodes for Kubernetes.
const CONFIG: &str = r#"{"containerd": {"defaultRuntimeName": "runc",
    "runtimes": {"runc": {"options": {"SystemdCgroup": true}}}}}"#;

/// Answers the calls that create a container. Keeps the sandbox configurations that it gets.
#[derive(Clone, Default)]
struct FakeContainerd(Arc<Mutex<Vec<PodSandboxConfig>>>);

impl NamedService for FakeContainerd {
    const NAME: &'static str = "runtime.v1.RuntimeService";
}

impl Service<Request<Body>> for FakeContainerd {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let configs = Arc::clone(&self.0);
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let message = body.collect().await.unwrap().to_bytes().split_off(5);
            let keep = |config: Option<PodSandboxConfig>| configs.lock().unwrap().extend(config);
            Ok(match head.uri.path().rsplit('/').next().unwrap() {
                "Status" => answer(&StatusResponse {
                    status: None,
                    info: [("config".to_owned(), CONFIG.to_owned())].into(),
                }),
                "ListPodSandbox" => {
                    let made = configs.lock().unwrap().first().cloned();
                    let sandbox = |config: PodSandboxConfig| PodSandbox {
                        labels: config.labels,
                        ..PodSandbox::default()
                    };
                    let items = made.into_iter().map(sandbox).collect();
                    answer(&ListPodSandboxResponse { items })
                }
                "RunPodSandbox" => {
                    sleep(SLOW).await;
                    keep(RunPodSandboxRequest::decode(message).unwrap().config);
                    answer(&RunPodSandboxResponse::default())
                }
                "CreateContainer" => {
                    keep(CreateContainerRequest::decode(message).unwrap().sandbox_config);
                    answer(&CreateContainerResponse::default())
                }
                other => panic!("{other} is not expected"),
            })
        })
    }
}

/// A successful gRPC answer.
fn answer(message: &impl Message) -> Response<Body> {
    let mut data = BytesMut::new();
    data.put_u8(0);
    data.put_u32(message.encoded_len().try_into().unwrap());
    message.encode(&mut data).unwrap();
    let success: HeaderMap = [(
        http::HeaderName::from_static("grpc-status"),
        HeaderValue::from_static("0"),
    )]
    .into_iter()
    .collect();
    let frames = [Frame::data(Bytes::from(data)), Frame::trailers(success)].map(Ok::<_, Infallible>);
    let body = Body::new(StreamBody::new(futures::stream::iter(frames)));
    let mut response = Response::new(body);
    let kind = HeaderValue::from_static("application/grpc");
    response.headers_mut().insert(http::header::CONTENT_TYPE, kind);
    response
}

/// Sandboxes were given up after 30 s, which a slow network plugin can need. With `SystemdCgroup = true` every
/// container failed, since runc refused the path of its control group.
#[tokio::test(start_paused = true)]
async fn a_sandbox_may_be_slow_and_its_control_groups_are_in_a_slice() {
    let network = Arc::new(Pipes::default());
    let fake = FakeContainerd::default();
    let serving = tonic::transport::Server::builder().add_service(fake.clone());
    tokio::spawn(serving.serve_with_incoming(network.serve(SOCKET)));
    let host = Host {
        network,
        ..Host::system()
    };
    let containerd = Containerd::new(host, SOCKET.into(), Path::new("/none"));
    let preparation = Preparation {
        sandbox: SandboxSpec {
            host_network: true,
            ..SandboxSpec::default()
        },
        ..Preparation::default()
    };
    assert_eq!(containerd.create_sandbox("o", &preparation).await, Ok(None));
    let spec = ContainerSpec {
        host_network: true,
        ..ContainerSpec::default()
    };
    Box::pin(containerd.create("o", &spec, &[])).await.unwrap();
    let configs = fake.0.lock().unwrap();
    let parents = configs
        .iter()
        .map(|config| &config.linux.as_ref().unwrap().cgroup_parent);
    assert_eq!(parents.collect::<Vec<_>>(), ["bosun.slice", "bosun.slice"]);
}
