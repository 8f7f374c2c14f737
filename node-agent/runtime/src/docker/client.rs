//! Sends HTTP requests to Docker's local socket: over a new connection each time, through the host's network like
//! everything else. Each path contains the version of the API ([`super::api_version`]), so that a newer Docker does not
//! change what a request means.
//!
//! Written by hand, and not with the crate bollard. Measured with bollard 0.21 and the dozen calls that are needed: a
//! small program grows from 1.1 to 2.7 MB, and its release build takes at least 25 s longer on two cores, mostly for
//! typed models of the whole API. In return, it would replace this file, [`super::frames`] and [`super::api_version`],
//! about 400 lines. Here a response is a JSON value of which a few fields are read.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{ByteStream, Host};
use bytes::Bytes;
use http::{HeaderName, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::timeout;

use super::api_version::{self, ApiVersion};
use crate::error::EngineError;

/// How long Docker may take to begin its response.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(30);
/// The longest response that is read as a whole, in bytes.
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// A client of one Docker.
#[derive(Clone)]
pub(super) struct DockerClient {
    host: Host,
    socket: PathBuf,
    /// The negotiated version of the API.
    version: Arc<Mutex<Option<ApiVersion>>>,
}

/// A request, its path without the version prefix.
struct Call<'a> {
    method: Method,
    path: &'a str,
    headers: Vec<(HeaderName, String)>,
    body: Bytes,
}

impl<'a> Call<'a> {
    fn new(method: Method, path: &'a str, body: Bytes) -> Self {
        Self {
            method,
            path,
            headers: Vec::new(),
            body,
        }
    }

    fn with(mut self, name: HeaderName, value: &str) -> Self {
        self.headers.push((name, value.to_owned()));
        self
    }
}

/// A complete response.
pub(super) struct DockerResponse {
    pub(super) status: StatusCode,
    pub(super) body: Value,
}

impl DockerResponse {
    /// The body of a successful response.
    pub(super) fn success(self) -> Result<Value, EngineError> {
        // 304: nothing had to be changed.
        if self.status.is_success() || self.status == StatusCode::NOT_MODIFIED {
            Ok(self.body)
        } else {
            Err(EngineError::Refused(self.message()))
        }
    }

    /// Like [`DockerResponse::success`], but `None` for 404.
    pub(super) fn if_found(self) -> Result<Option<Value>, EngineError> {
        if self.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        self.success().map(Some)
    }

    /// Docker's error message.
    pub(super) fn message(&self) -> String {
        let message = self.body.get("message").and_then(Value::as_str);
        message.map_or_else(|| format!("Docker says {}", self.status), str::to_owned)
    }
}

impl DockerClient {
    pub(super) fn new(host: Host, socket: PathBuf) -> Self {
        Self {
            host,
            socket,
            version: Arc::default(),
        }
    }

    /// Sends a request and reads the whole response.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<DockerResponse, EngineError> {
        let response = self.open(method, path, body).await?;
        self.read(response).await
    }

    async fn read(&self, response: Response<Incoming>) -> Result<DockerResponse, EngineError> {
        let status = response.status();
        let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect();
        let body = timeout(ANSWER_MAX, body)
            .await
            .map_err(|_| self.timeout_error(ANSWER_MAX))?;
        let body = body.map_err(|error| self.connection_error(&error))?.to_bytes();
        Ok(DockerResponse {
            status,
            body: serde_json::from_slice(&body).unwrap_or(Value::Null),
        })
    }

    pub(super) async fn get(&self, path: &str) -> Result<DockerResponse, EngineError> {
        self.call(Method::GET, path, None).await
    }

    pub(super) async fn post(&self, path: &str, body: Option<&Value>) -> Result<DockerResponse, EngineError> {
        self.call(Method::POST, path, body).await
    }

    /// Sends a request and returns the response before its body has arrived.
    pub(super) async fn open(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Response<Incoming>, EngineError> {
        let body = body.map(ToString::to_string).unwrap_or_default();
        self.send(&Call::new(method, path, body.into()), ANSWER_MAX).await
    }

    /// Starts the pull of an image and returns the progress messages as they arrive. Docker sends the first one
    /// only once the registry has answered.
    pub(super) async fn pull(
        &self,
        path: &str,
        credential: Option<String>,
        call_timeout: Duration,
    ) -> Result<Response<Incoming>, EngineError> {
        let mut call = Call::new(Method::POST, path, Bytes::new());
        if let Some(credential) = credential {
            call = call.with(HeaderName::from_static("x-registry-auth"), &credential);
        }
        self.send(&call, call_timeout).await
    }

    /// Sends a whole file.
    pub(super) async fn upload(&self, path: &str, file: Vec<u8>) -> Result<Response<Incoming>, EngineError> {
        self.send(&Call::new(Method::POST, path, file.into()), ANSWER_MAX)
            .await
    }

    /// Opens a stream in both directions.
    pub(super) async fn open_stream(
        &self,
        path: &str,
        body: &Value,
    ) -> Result<TokioIo<Upgraded>, EngineError> {
        let call = Call::new(Method::POST, path, body.to_string().into())
            .with(header::CONNECTION, "Upgrade")
            .with(header::UPGRADE, "tcp");
        let response = self.send(&call, ANSWER_MAX).await?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Err(EngineError::Refused(self.read(response).await?.message()));
        }
        let stream = timeout(ANSWER_MAX, hyper::upgrade::on(response)).await;
        let stream = stream
            .map_err(|_| self.timeout_error(ANSWER_MAX))?
            .map_err(|error| self.connection_error(&error))?;
        Ok(TokioIo::new(stream))
    }

    /// Chooses the version of the API. Returns what Docker reports about its own version.
    pub(super) async fn negotiate(&self) -> Result<Value, EngineError> {
        // The only path without a version prefix in every Docker.
        let ping = Call::new(Method::GET, "/_ping", Bytes::new());
        let ping = self.send_to("", &ping, ANSWER_MAX).await?;
        let newest = ping.headers().get("api-version");
        let newest = newest.and_then(|newest| newest.to_str().ok()?.parse::<ApiVersion>().ok());
        let newest = newest.ok_or_else(|| {
            EngineError::Refused(format!("the program at {} is not Docker", self.socket.display()))
        })?;
        let call = Call::new(Method::GET, "/version", Bytes::new());
        let answer = self.send_to(&newest.prefix(), &call, ANSWER_MAX).await?;
        let version = self.read(answer).await?.success()?;
        let oldest = version.get("MinAPIVersion").and_then(Value::as_str);
        let oldest = oldest.and_then(|oldest| oldest.parse().ok());
        let agreed = api_version::negotiate(newest, oldest).map_err(EngineError::Refused)?;
        *self.version.lock() = Some(agreed);
        Ok(version)
    }

    fn chosen_version(&self) -> Option<ApiVersion> {
        *self.version.lock()
    }

    async fn send(&self, call: &Call<'_>, call_timeout: Duration) -> Result<Response<Incoming>, EngineError> {
        if self.chosen_version().is_none() {
            self.negotiate().await?;
        }
        let agreed = self.chosen_version();
        let prefix = agreed.map(ApiVersion::prefix).unwrap_or_default();
        let response = self.send_to(&prefix, call, call_timeout).await?;
        // Docker may have been upgraded to a version without this API.
        if response.status() == StatusCode::BAD_REQUEST
            && self.negotiate().await.is_ok()
            && let Some(other) = self.chosen_version().filter(|other| Some(*other) != agreed)
        {
            return self.send_to(&other.prefix(), call, call_timeout).await;
        }
        Ok(response)
    }

    async fn send_to(
        &self,
        prefix: &str,
        call: &Call<'_>,
        call_timeout: Duration,
    ) -> Result<Response<Incoming>, EngineError> {
        let mut request = Request::builder()
            .method(call.method.clone())
            .uri(format!("{prefix}{}", call.path))
            .header(header::HOST, "docker")
            .header(header::CONTENT_TYPE, "application/json");
        for (name, value) in &call.headers {
            request = request.header(name, value);
        }
        let request = request.body(Full::new(call.body.clone()));
        let request = request.map_err(|error| EngineError::Refused(error.to_string()))?;
        let answer = async {
            let stream: Box<dyn ByteStream> =
                self.host
                    .network
                    .connect_local(&self.socket)
                    .await
                    .map_err(|error| {
                        EngineError::NoAnswer(format!(
                            "Docker cannot be reached at {}: {error}",
                            self.socket.display()
                        ))
                    })?;
            let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
                .await
                .map_err(|error| self.connection_error(&error))?;
            bosun_host::spawn(async move {
                if let Err(error) = connection.with_upgrades().await {
                    tracing::debug!(%error, "a connection to Docker broke");
                }
            });
            sender
                .send_request(request)
                .await
                .map_err(|error| self.connection_error(&error))
        };
        timeout(call_timeout, answer)
            .await
            .map_err(|_| self.timeout_error(call_timeout))?
    }

    fn timeout_error(&self, call_timeout: Duration) -> EngineError {
        EngineError::NoAnswer(format!(
            "Docker at {} does not answer within {} s",
            self.socket.display(),
            call_timeout.as_secs()
        ))
    }

    fn connection_error(&self, error: &dyn std::fmt::Display) -> EngineError {
        EngineError::NoAnswer(format!(
            "the connection to Docker at {} broke: {error}",
            self.socket.display()
        ))
    }
}

/// A value encoded for the path or query of a request.
pub(super) fn url_encoded(value: &str) -> String {
    percent_encoding::utf8_percent_encode(value, percent_encoding::NON_ALPHANUMERIC).to_string()
}
