//! Posts to a webhook within limits of time, size and concurrency. Each webhook has its own limits, so one that hangs delays no other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bosun_host::Host;
use bosun_proto::admissionregistration_v1::WebhookClientConfig;
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::services::{PodPorts, Services};
use crate::notifications::{WebhookCall, WebhookClient};
use crate::replica::Replica;
use crate::shared_value::SharedValue;

/// The most concurrent calls to one webhook. Others wait. Their timeout begins afterwards, so that a burst of requests does not get
/// past a webhook with `failurePolicy: Ignore`.
const CALLS_MAX: usize = 32;
/// With more addresses than this, the idle ones are forgotten.
const ADDRESSES_MAX: usize = 1_024;

/// The most threads that evaluate policies.
const EVALUATIONS_MAX: usize = 8;

/// Why a call has no answer.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// In the words of Kubernetes, on which programs match.
    #[error("Post {0:?}: context deadline exceeded")]
    Timeout(String),
    #[error("Post {0:?}: {1}")]
    Failed(String, String),
}

/// The connections of this server to webhooks. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Transport(SharedValue<Parts>);

struct Parts {
    host: Host,
    evaluations: Arc<Semaphore>,
    services: Services,
    urls: Option<Arc<dyn WebhookClient>>,
    /// By URL and `caBundle`.
    addresses: Mutex<BTreeMap<(String, Bytes), Arc<Address>>>,
}

struct Address {
    calls: Semaphore,
    fails: AtomicBool,
}

impl Transport {
    pub(crate) fn new(
        replica: &Replica,
        host: &Host,
        pods: PodPorts,
        urls: Option<Arc<dyn WebhookClient>>,
    ) -> Self {
        Self(SharedValue::new(Parts {
            host: host.clone(),
            services: Services::new(replica.clone(), pods),
            urls,
            evaluations: Arc::new(Semaphore::new(EVALUATIONS_MAX)),
            addresses: Mutex::default(),
        }))
    }

    /// The uid for a review.
    pub(super) fn new_uid(&self) -> String {
        self.0.host.entropy.uuid().to_string()
    }

    /// Evaluates policies or match conditions on a worker thread. On a large object, they would delay heartbeats.
    pub(super) async fn evaluate<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> std::io::Result<T> {
        let permit = Arc::clone(&self.0.evaluations).acquire_owned().await;
        let work = move || {
            let _permit = permit;
            work()
        };
        self.0.host.workers.run("policies", work).await
    }

    /// Posts JSON, and returns the body of a successful answer.
    pub(crate) fn post<'a>(
        &'a self,
        config: &'a WebhookClientConfig,
        body: Bytes,
        timeout: Duration,
        answer_bytes_max: usize,
    ) -> BoxFuture<'a, Result<Bytes, CallError>> {
        Box::pin(async move {
            let call = WebhookCall {
                url: format!("{}?timeout={}s", url_of(config), timeout.as_secs()),
                ca_bundle: config.ca_bundle.to_vec(),
                body,
                answer_bytes_max,
            };
            let address = self.address(&call.url, &config.ca_bundle);
            let _permit = address.calls.acquire().await;
            let result = match tokio::time::timeout(timeout, self.send(config, &call)).await {
                Ok(result) => result.map_err(|why| CallError::Failed(call.url, why)),
                Err(_) => Err(CallError::Timeout(call.url)),
            };
            if !address.fails.swap(result.is_err(), Ordering::Relaxed)
                && let Err(error) = &result
            {
                tracing::warn!(%error, "a webhook has begun to fail");
            }
            result
        })
    }

    async fn send(&self, config: &WebhookClientConfig, call: &WebhookCall) -> Result<Bytes, String> {
        match (&config.service, &self.0.urls) {
            (Some(service), _) => self.0.services.call(service, call).await,
            (None, Some(client)) => client.call(call).await.map(Bytes::from),
            (None, None) => Err("this server calls no URLs: name a Service instead".into()),
        }
    }

    fn address(&self, url: &str, ca_bundle: &Bytes) -> Arc<Address> {
        let mut addresses = self.0.addresses.lock();
        if addresses.len() >= ADDRESSES_MAX {
            addresses.retain(|_, address| Arc::strong_count(address) > 1);
        }
        let address = addresses
            .entry((url.to_owned(), ca_bundle.clone()))
            .or_insert_with(|| {
                Arc::new(Address {
                    calls: Semaphore::new(CALLS_MAX),
                    fails: AtomicBool::new(false),
                })
            });
        Arc::clone(address)
    }
}

fn url_of(config: &WebhookClientConfig) -> String {
    let Some(service) = &config.service else {
        return config.url.clone().unwrap_or_default();
    };
    let path = service
        .path
        .as_deref()
        .unwrap_or_default()
        .trim_start_matches('/');
    format!(
        "https://{}.{}.svc:{}/{path}",
        service.name,
        service.namespace,
        service.port.unwrap_or(443)
    )
}
