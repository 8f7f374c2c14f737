//! Creating sandboxes with a fake Docker, in paused time.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bosun_host::Host;
use bosun_host_testing::Pipes;
use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::time::sleep;

use super::Docker;
use crate::container::ContainerId;
use crate::engine::Sandboxes;
use crate::prepare::{Preparation, SandboxSpec};

/// Where it listens.
const SOCKET: &str = "/fake.sock";
/// How long it takes to load an image.
const LOADING: Duration = Duration::from_secs(1);

/// Answers the requests that create a sandbox. `loaded` counts the images.
async fn answer(
    request: Request<Incoming>,
    loaded: Arc<AtomicUsize>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    body.collect().await.unwrap();
    let mut status = StatusCode::OK;
    if head.uri.path().ends_with("/images/create") {
        sleep(LOADING).await;
        loaded.fetch_add(1, Ordering::SeqCst);
    } else if head.uri.path().ends_with("/containers/create") && loaded.load(Ordering::SeqCst) == 0 {
        status = StatusCode::NOT_FOUND;
    }
    let answer = Response::builder().status(status).header("api-version", "1.41");
    Ok(answer.body(Full::new(Bytes::from_static(b"{}"))).unwrap())
}

/// Each pod loaded the image of its sandbox, and only the last of these images kept its name.
#[tokio::test(start_paused = true)]
async fn pods_that_start_together_load_one_image() {
    let network = Arc::new(Pipes::default());
    let loaded = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&loaded);
    let mut connections = Box::pin(network.serve(SOCKET));
    tokio::spawn(async move {
        while let Some(Ok(connection)) = connections.next().await {
            let count = Arc::clone(&count);
            let service = service_fn(move |request| answer(request, Arc::clone(&count)));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(connection), service));
        }
    });
    let host = Host {
        network,
        ..Host::system()
    };
    let docker = Docker::new(host, SOCKET.into());
    let preparations = ["a", "b", "c"].map(|pod_uid| Preparation {
        id: ContainerId {
            pod_uid: pod_uid.into(),
            ..ContainerId::default()
        },
        sandbox: SandboxSpec {
            host_network: true,
            several_containers: true,
            ..SandboxSpec::default()
        },
        ..Preparation::default()
    });
    let created = preparations
        .iter()
        .map(|preparation| docker.create_sandbox("o", preparation));
    assert_eq!(join_all(created).await, [Ok(None), Ok(None), Ok(None)]);
    assert_eq!(loaded.load(Ordering::SeqCst), 1);
}
