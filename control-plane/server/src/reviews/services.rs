//! HTTPS to a pod behind a Service, through a stream that the pod's agent opens. So servers need no route to pods.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bosun_client::innermost_cause;
use bosun_core::admission::review::ready_backends;
use bosun_core::kinds::pod;
use bosun_core::refusal::Refusal;
use bosun_host::Connection;
use bosun_proto::admissionregistration_v1::ServiceReference;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Key, Kind};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response, Uri, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::notifications::WebhookCall;
use crate::replica::Replica;

/// The most connections that one call tries.
const ATTEMPTS_MAX: usize = 3;
/// The most idle connections, to all pods together.
const IDLE_MAX: usize = 64;
/// A connection gets new calls for this long.
const REUSE_MAX: Duration = Duration::from_mins(1);
/// Then it stays open for the longest call, and is closed.
const LIFETIME: Duration = Duration::from_secs(95);
/// How often a waiting call checks that its pod still runs.
const POD_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Opens a connection to a port of a pod.
pub(crate) type PodPorts =
    Box<dyn Fn(Key, u16) -> BoxFuture<'static, Result<Connection, Refusal>> + Send + Sync>;

/// Calls Services, and keeps connections for later calls.
pub(super) struct Services {
    replica: Replica,
    pods: PodPorts,
    idle: Mutex<Vec<OpenConnection>>,
    /// Spreads calls over the pods.
    calls: AtomicUsize,
}

/// Where a connection leads, and what its certificate was checked against.
#[derive(Clone, PartialEq)]
struct Backend {
    pod: Key,
    port: u16,
    server_name: String,
    ca_bundle: Vec<u8>,
}

struct OpenConnection {
    backend: Backend,
    sender: SendRequest<Full<Bytes>>,
    opened_at: Instant,
}

impl Services {
    pub(super) fn new(replica: Replica, pods: PodPorts) -> Self {
        Self {
            replica,
            pods,
            idle: Mutex::default(),
            calls: AtomicUsize::new(0),
        }
    }

    /// Tries another connection or pod if one gives no answer. Webhooks have to tolerate repeated calls.
    pub(super) async fn call(&self, service: &ServiceReference, call: &WebhookCall) -> Result<Bytes, String> {
        if call.ca_bundle.is_empty() {
            return Err(
                "clientConfig.caBundle is empty: give the certificate that has signed the webhook's".into(),
            );
        }
        let (namespace, name) = (&service.namespace, &service.name);
        let first = self.calls.fetch_add(1, Ordering::Relaxed);
        let mut failure = String::new();
        for attempt in 0..ATTEMPTS_MAX {
            let backends = ready_backends(
                &self.replica.snapshot(),
                namespace,
                name,
                service.port.unwrap_or(443),
            )?;
            let (pod, port) = &backends[first.wrapping_add(attempt) % backends.len()];
            let backend = Backend {
                pod: Key::new(Kind::Pod, namespace, pod),
                port: *port,
                server_name: format!("{name}.{namespace}.svc"),
                ca_bundle: call.ca_bundle.clone(),
            };
            let sent = tokio::select! {
                biased;
                sent = self.send(&backend, request(call)?) => sent,
                () = self.pod_ended(&backend.pod) => Err("its pod has ended".to_owned()),
            };
            match sent {
                Ok((connection, response)) => {
                    let body = body(response, call.answer_bytes_max).await?;
                    self.keep(connection);
                    return Ok(body);
                }
                Err(why) => failure = why,
            }
            self.idle.lock().retain(|idle| idle.backend != backend);
        }
        Err(failure)
    }

    async fn send(
        &self,
        backend: &Backend,
        request: Request<Full<Bytes>>,
    ) -> Result<(OpenConnection, Response<Incoming>), String> {
        let mut connection = match self.take_idle(backend) {
            Some(connection) => connection,
            None => self.connect(backend).await?,
        };
        let broken = |error: hyper::Error| innermost_cause(&error);
        connection.sender.ready().await.map_err(broken)?;
        let response = connection.sender.send_request(request).await.map_err(broken)?;
        Ok((connection, response))
    }

    async fn connect(&self, backend: &Backend) -> Result<OpenConnection, String> {
        let plain = (self.pods)(backend.pod.clone(), backend.port)
            .await
            .map_err(|refusal| refusal.to_string())?;
        let secured = bosun_identity::connect_trusting(plain, &backend.server_name, &backend.ca_bundle).await;
        let secured = secured.map_err(|error| {
            format!("TLS has failed: {error}; check clientConfig.caBundle and the webhook's certificate")
        })?;
        let (sender, driver) = http1::handshake(TokioIo::new(secured))
            .await
            .map_err(|error| innermost_cause(&error))?;
        bosun_host::spawn(timeout(LIFETIME, driver));
        Ok(OpenConnection {
            backend: backend.clone(),
            sender,
            opened_at: Instant::now(),
        })
    }

    fn take_idle(&self, backend: &Backend) -> Option<OpenConnection> {
        let mut idle = self.idle.lock();
        idle.retain(|connection| {
            !connection.sender.is_closed() && connection.opened_at.elapsed() < REUSE_MAX
        });
        let position = idle
            .iter()
            .rposition(|connection| connection.backend == *backend)?;
        Some(idle.remove(position))
    }

    fn keep(&self, connection: OpenConnection) {
        let mut idle = self.idle.lock();
        if idle.len() == IDLE_MAX {
            idle.remove(0);
        }
        idle.push(connection);
    }

    /// A dead node closes no connection, but its pods fail after a few seconds.
    async fn pod_ended(&self, key: &Key) {
        let runs = || {
            self.replica
                .snapshot()
                .find_key::<Pod>(key)
                .is_some_and(|found| !pod::is_finished(found))
        };
        while runs() {
            sleep(POD_CHECK_INTERVAL).await;
        }
    }
}

fn request(call: &WebhookCall) -> Result<Request<Full<Bytes>>, String> {
    let url = call.url.parse::<Uri>().map_err(|error| error.to_string())?;
    Request::post(url.path_and_query().map_or("/", http::uri::PathAndQuery::as_str))
        .header(
            header::HOST,
            url.authority().map_or("", http::uri::Authority::as_str),
        )
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::ACCEPT, "application/json")
        .body(Full::new(call.body.clone()))
        .map_err(|error| error.to_string())
}

async fn body(response: Response<Incoming>, bytes_max: usize) -> Result<Bytes, String> {
    if !response.status().is_success() {
        return Err(format!("the webhook has answered {}", response.status()));
    }
    match Limited::new(response.into_body(), bytes_max).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => {
            Err(format!("the answer has more than {bytes_max} bytes"))
        }
        Err(error) => Err(error.to_string()),
    }
}
