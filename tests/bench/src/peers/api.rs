//! The HTTP client for all three systems. It sends and reads JSON, and it polls, because the systems have no kind of watch in common.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use reqwest::{Client, RequestBuilder};
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;

/// The shortest pause between two polls.
const PAUSE_MIN: Duration = Duration::from_millis(1);
/// A pause lasts the time waited so far, divided by this number. So a pause adds at most 2 % to a long time, and a slow system is not
/// slowed further by many polls.
const PAUSE_DIVISOR: u32 = 50;
/// The timeout for a load, and for a single request.
const WAIT_MAX: Duration = Duration::from_mins(10);

/// A client of one server.
#[derive(Clone)]
pub(super) struct Api {
    client: Client,
    url: String,
    token: Option<String>,
}

impl Api {
    /// A client without TLS and authentication.
    pub(super) fn plain(address: &str) -> anyhow::Result<Self> {
        Ok(Self {
            client: client(RootCertStore::empty())?,
            url: format!("http://{address}"),
            token: None,
        })
    }

    /// A client that trusts the certificates in `roots` and sends a bearer token.
    pub(super) fn with_tls(address: &str, roots: RootCertStore, token: &str) -> anyhow::Result<Self> {
        Ok(Self {
            client: client(roots)?,
            url: format!("https://{address}"),
            token: Some(token.to_owned()),
        })
    }

    /// Reads a document. Fails unless the status is 2xx.
    pub(super) async fn get(&self, path: &str) -> anyhow::Result<Value> {
        let text = self.get_text(path).await?;
        serde_json::from_slice(&text).with_context(|| format!("GET {path}"))
    }

    /// Reads a document without parsing it, so that the client takes little CPU time from the server.
    pub(super) async fn get_text(&self, path: &str) -> anyhow::Result<Bytes> {
        let request = self.client.get(format!("{}{path}", self.url));
        self.send(request).await.with_context(|| format!("GET {path}"))
    }

    /// Sends a document. Fails unless the status is 2xx.
    pub(super) async fn post(&self, path: &str, body: &Value) -> anyhow::Result<()> {
        self.post_text(path, body.to_string()).await
    }

    /// Sends a document that is JSON text already.
    pub(super) async fn post_text(&self, path: &str, body: String) -> anyhow::Result<()> {
        let request = self.client.post(format!("{}{path}", self.url));
        let request = request.header("content-type", "application/json").body(body);
        self.send(request).await.with_context(|| format!("POST {path}"))?;
        Ok(())
    }

    /// Reads a document until `is_done` returns true. Fails when a request or `is_done` fails, and after [`WAIT_MAX`].
    /// The timeout and the pauses count from `submitted`, the start of the load.
    pub(super) async fn poll(
        &self,
        path: &str,
        submitted: Instant,
        is_done: impl Fn(&Value) -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        loop {
            let document = self.get(path).await?;
            if is_done(&document)? {
                return Ok(());
            }
            ensure!(
                submitted.elapsed() < WAIT_MAX,
                "timed out after {WAIT_MAX:?} of polling {path}; the last response was {document}"
            );
            // The timers of tokio round up to the next millisecond, which would double the shortest pause.
            std::thread::sleep(PAUSE_MIN.max(submitted.elapsed() / PAUSE_DIVISOR));
        }
    }

    async fn send(&self, mut request: RequestBuilder) -> anyhow::Result<Bytes> {
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        let response = request.send().await?;
        let status = response.status();
        let body = response.bytes().await?;
        ensure!(
            status.is_success(),
            "{status}: {}",
            String::from_utf8_lossy(&body)
        );
        Ok(body)
    }
}

#[expect(
    deprecated,
    reason = "the other provider needs more than a C compiler to be built"
)]
fn client(roots: RootCertStore) -> anyhow::Result<Client> {
    let tls = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let builder = Client::builder().tls_backend_preconfigured(tls);
    Ok(builder.no_proxy().timeout(WAIT_MAX).build()?)
}
