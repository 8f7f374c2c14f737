//! The client, with the verbs on objects of every kind.

use crate::delay_notice::DelayNotice;
use crate::endpoint::{self, AddressError};
use crate::error::ApiError;
use crate::follow::Follow;
use crate::list::{List, Query};
use crate::logs::{LogOptions, LogStream};
use crate::retry::{Attempts, RetrySafety, RetryTimeout, RetryTimeouts};
use crate::services::Token;
use crate::watch::Watch;
use bosun_host::{Entropy, Host, Traffic};
use bosun_proto::{Key, Object, Resource, api, meta_v1};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

/// How long one attempt may take on a slow link. Servers remember a request for twice as long.
const ATTEMPT_MAX: Duration = Duration::from_mins(5);
/// How long the response to one request may take while no bytes move.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The metadata with the id that all repetitions of a write share.
const REQUEST_ID: &str = "bosun-request-id";
/// How often a list is restarted because its version became too old between two pages.
const LIST_RESTARTS_MAX: usize = 3;

/// A client of the servers at some addresses. Cheap to clone. It connects when it is first used.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) channel: Channel,
    pub(crate) token: Token,
    pub(crate) addresses: Arc<[String]>,
    pub(crate) retry_timeouts: RetryTimeouts,
    entropy: SharedEntropy,
    traffic: Traffic,
    /// Shared by all clones: whether the latest request found no server.
    pub(crate) disconnected: Arc<AtomicBool>,
    delay_notice: DelayNotice,
    /// Shared by all clones. A change aborts the connection, and the next one goes to another server.
    pub(crate) epoch: Arc<watch::Sender<u64>>,
}

/// The source of request ids.
#[derive(Clone)]
struct SharedEntropy(Arc<dyn Entropy>);

impl std::fmt::Debug for SharedEntropy {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("entropy")
    }
}

/// The result of a write.
#[derive(Clone, Debug)]
pub struct Written {
    /// The object as stored.
    pub object: Object,
    /// What was accepted but will not have the effect its author may expect.
    pub warnings: Vec<String>,
}

/// The result of a deletion.
#[derive(Clone, Debug)]
pub struct Deleted {
    /// The object while its deletion goes on, or as it last was.
    pub object: Option<Object>,
    /// True when it is gone already.
    pub gone: bool,
    /// Warnings of the server.
    pub warnings: Vec<String>,
}

/// The type of a patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatchKind {
    /// RFC 7386.
    Merge,
    /// RFC 6902.
    Json,
}

impl Client {
    /// A client for the servers at `addresses`, each `HOST:PORT`. [`Client::connect`] finds them by itself.
    ///
    /// # Errors
    /// When the list is empty or holds something that is no address.
    pub fn new(host: &Host, addresses: &[String]) -> Result<Self, AddressError> {
        let (epoch, _) = watch::channel(0);
        let traffic = Traffic::default();
        let channel = endpoint::abortable_channel(traffic.count(&host.network), addresses, &epoch)?;
        Ok(Self {
            token: Token::default(),
            channel,
            addresses: addresses.into(),
            retry_timeouts: RetryTimeouts::default(),
            entropy: SharedEntropy(Arc::clone(&host.entropy)),
            traffic,
            disconnected: Arc::default(),
            delay_notice: DelayNotice::default(),
            epoch: Arc::new(epoch),
        })
    }

    /// The same client with another retry timeout.
    #[must_use]
    pub fn with_retry_timeout(mut self, timeout: RetryTimeout) -> Self {
        self.retry_timeouts = timeout.into();
        self
    }

    /// The same client, which calls `listener` with the reason when a request has failed for about a second, and goes on trying. The next
    /// call follows only after a server has answered.
    #[must_use]
    pub fn with_delay_notice(mut self, listener: impl Fn(&ApiError) + Send + Sync + 'static) -> Self {
        self.delay_notice = DelayNotice::new(listener);
        self
    }

    /// Whether no server answers at the moment, while requests or watches are being retried.
    pub fn is_disconnected(&self) -> bool {
        self.disconnected.load(Ordering::Relaxed)
    }

    pub(crate) fn note_answer(&self, error: Option<&ApiError>) {
        let disconnected = matches!(error, Some(ApiError::Unreachable { .. }));
        self.disconnected.store(disconnected, Ordering::Relaxed);
        if error.is_none() {
            self.delay_notice.note_answer();
        }
    }

    /// The addresses of the servers.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Reads an object.
    pub async fn get(&self, key: &Key) -> Result<Object, ApiError> {
        let request = api::GetRequest {
            kind: api::Kind::from(key.kind).into(),
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
            resource_version: String::new(),
        };
        let found = self
            .call(RetrySafety::Safe, || {
                let (mut objects, request) = (self.objects(), request.clone());
                async move { objects.get(request).await }
            })
            .await?;
        object_from(Some(found))
    }

    /// Reads an object of a known type.
    pub async fn get_as<R: Resource>(&self, namespace: &str, name: &str) -> Result<Arc<R>, ApiError> {
        let object = self.get(&Key::new(R::KIND, namespace, name)).await?;
        let other = || unexpected("an object of another kind than asked for");
        R::from_object(&object).cloned().ok_or_else(other)
    }

    /// All objects that a query selects, at one version of the state, read page by page.
    pub async fn list(&self, query: &Query) -> Result<List, ApiError> {
        let mut restarts = 0;
        loop {
            match self.list_pages(query).await {
                Err(ApiError::TooOld { .. }) if restarts < LIST_RESTARTS_MAX => restarts += 1,
                other => return other,
            }
        }
    }

    async fn list_pages(&self, query: &Query) -> Result<List, ApiError> {
        let mut items = Vec::new();
        let mut continue_token = String::new();
        loop {
            let request = query.list_request(&continue_token);
            let page = self
                .call(RetrySafety::Safe, || {
                    let (mut objects, request) = (self.objects(), request.clone());
                    async move { objects.list(request).await }
                })
                .await?;
            for item in page.items {
                items.push(object_from(Some(item))?);
            }
            if page.r#continue.is_empty() {
                return Ok(List {
                    items,
                    resource_version: page.resource_version,
                });
            }
            continue_token = page.r#continue;
        }
    }

    /// All objects of a known type that a query selects. Sets the kind of the query.
    pub async fn list_as<R: Resource>(&self, mut query: Query) -> Result<Vec<Arc<R>>, ApiError> {
        query.kind = R::KIND;
        let list = self.list(&query).await?;
        Ok(list
            .items
            .iter()
            .filter_map(|object| R::from_object(object).cloned())
            .collect())
    }

    /// The changes after a version. The watch resumes when the connection breaks.
    pub fn watch(&self, query: Query, resource_version: &str) -> Watch {
        Watch::new(self.clone(), query, resource_version)
    }

    /// The current objects and then all changes, without end. Lists again when the watch cannot resume.
    pub fn follow(&self, query: Query) -> Follow {
        Follow::new(self.clone(), query)
    }

    /// Creates an object.
    pub async fn create(&self, object: &Object, dry_run: bool) -> Result<Written, ApiError> {
        let request = api::CreateRequest {
            object: Some(object.to_wire()),
            dry_run,
        };
        Box::pin(self.write(request, |request| {
            let mut objects = self.objects();
            async move { Box::pin(objects.create(request)).await }
        }))
        .await
    }

    /// Replaces an object apart from its status. With metadata.resourceVersion set, only if the object still has that
    /// version.
    pub async fn update(&self, object: &Object, dry_run: bool) -> Result<Written, ApiError> {
        let request = api::UpdateRequest {
            object: Some(object.to_wire()),
            dry_run,
        };
        Box::pin(self.write(request, |request| {
            let mut objects = self.objects();
            async move { Box::pin(objects.update(request)).await }
        }))
        .await
    }

    /// Replaces an object's status.
    pub async fn update_status(&self, object: &Object, dry_run: bool) -> Result<Written, ApiError> {
        let request = api::UpdateRequest {
            object: Some(object.to_wire()),
            dry_run,
        };
        Box::pin(self.write(request, |request| {
            let mut objects = self.objects();
            async move { Box::pin(objects.update_status(request)).await }
        }))
        .await
    }

    /// Replaces the `spec.finalizers` of a Namespace and nothing else of it.
    pub async fn finalize(&self, namespace: &Object) -> Result<Written, ApiError> {
        let request = api::UpdateRequest {
            object: Some(namespace.to_wire()),
            dry_run: false,
        };
        Box::pin(self.write(request, |request| {
            let mut objects = self.objects();
            async move { Box::pin(objects.finalize(request)).await }
        }))
        .await
    }

    /// Patches an object.
    pub async fn patch(
        &self,
        key: &Key,
        kind: PatchKind,
        patch: &serde_json::Value,
        dry_run: bool,
    ) -> Result<Written, ApiError> {
        let kind = match kind {
            PatchKind::Merge => api::patch_request::Type::Merge,
            PatchKind::Json => api::patch_request::Type::Json,
        };
        let request = api::PatchRequest {
            kind: api::Kind::from(key.kind).into(),
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
            r#type: kind.into(),
            patch: patch.to_string().into_bytes().into(),
            status: false,
            dry_run,
        };
        Box::pin(self.write(request, |request| {
            let mut objects = self.objects();
            async move { Box::pin(objects.patch(request)).await }
        }))
        .await
    }

    /// Deletes an object, or begins to.
    pub async fn delete(&self, key: &Key, options: meta_v1::DeleteOptions) -> Result<Deleted, ApiError> {
        let request = api::DeleteRequest {
            kind: api::Kind::from(key.kind).into(),
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
            options: Some(options),
        };
        let deletion = self.call_once(request, |request| {
            let mut objects = self.objects();
            async move { objects.delete(request).await }
        });
        deleted(Box::pin(deletion).await?)
    }

    /// Deletes a pod, or begins to, unless a PodDisruptionBudget forbids it for now: see
    /// [`ApiError::is_held_by_budget`].
    pub async fn evict(
        &self,
        namespace: &str,
        pod: &str,
        options: meta_v1::DeleteOptions,
    ) -> Result<Deleted, ApiError> {
        let request = api::EvictRequest {
            namespace: namespace.to_owned(),
            pod: pod.to_owned(),
            options: Some(options),
        };
        let eviction = self.call_once(request, |request| {
            let mut objects = self.objects();
            async move { objects.evict(request).await }
        });
        deleted(Box::pin(eviction).await?)
    }

    /// Assigns a pod without a node to one, as a scheduler does.
    pub async fn bind(&self, namespace: &str, pod: &str, node: &str) -> Result<Written, ApiError> {
        let request = api::BindRequest {
            namespace: namespace.to_owned(),
            pod: pod.to_owned(),
            uid: String::new(),
            node: node.to_owned(),
        };
        Box::pin(self.write(request, |request| {
            let mut objects = self.objects();
            async move { Box::pin(objects.bind(request)).await }
        }))
        .await
    }

    /// The output of a container.
    pub async fn logs(&self, options: LogOptions) -> Result<LogStream, ApiError> {
        LogStream::open(self, options).await
    }

    async fn write<M, F, A>(&self, message: M, attempt: F) -> Result<Written, ApiError>
    where
        M: Clone,
        F: Fn(Request<M>) -> A,
        A: Future<Output = Result<Response<api::WriteResponse>, Status>>,
    {
        let written = self.call_once(message, attempt).await?;
        Ok(Written {
            object: object_from(written.object)?,
            warnings: written.warnings,
        })
    }

    /// Sends a write until its outcome is known, each time with the same new id, so that it is done once.
    pub(crate) async fn call_once<M, T, F, A>(&self, message: M, attempt: F) -> Result<T, ApiError>
    where
        M: Clone,
        F: Fn(Request<M>) -> A,
        A: Future<Output = Result<Response<T>, Status>>,
    {
        let id = self.new_request_id();
        self.call(RetrySafety::Safe, || attempt(with_id(message.clone(), &id)))
            .await
    }

    pub(crate) fn new_request_id(&self) -> AsciiMetadataValue {
        self.entropy
            .0
            .uuid()
            .to_string()
            .parse()
            .expect("a UUID is ASCII")
    }

    /// Sends a request, and repeats it where that is safe. Each attempt is limited to [`REQUEST_TIMEOUT`].
    pub(crate) async fn call<T, F, A>(&self, effect: RetrySafety, attempt: F) -> Result<T, ApiError>
    where
        F: Fn() -> A,
        A: Future<Output = Result<Response<T>, Status>>,
    {
        let mut attempts = Attempts::new(self.retry_timeouts);
        let begun = Instant::now();
        loop {
            let epoch = *self.epoch.borrow();
            let answer = self.traffic.timeout(REQUEST_TIMEOUT, Box::pin(attempt()));
            let error = match tokio::time::timeout(ATTEMPT_MAX, answer).await.flatten() {
                Ok(Ok(response)) => {
                    self.note_answer(None);
                    return Ok(response.into_inner());
                }
                Ok(Err(status)) => self.error(&status),
                Err(_) => ApiError::Timeout {
                    detail: format!("{} s", REQUEST_TIMEOUT.as_secs()),
                },
            };
            self.note_answer(Some(&error));
            let Some(pause) = attempts.pause_after(&error, effect, Instant::now()) else {
                return Err(attempts.outcome(error));
            };
            tracing::debug!(%error, ?pause, "request failed, trying again");
            self.delay_notice.note_failure(&error, begun.elapsed());
            self.leave_server(epoch);
            tokio::time::sleep(pause).await;
        }
    }

    /// Connects to the next server, unless another request has done so since `epoch`. The current server cannot help:
    /// perhaps it alone is cut off from the others. It has waited for an election before it said so.
    pub(crate) fn leave_server(&self, epoch: u64) {
        if self.addresses.len() > 1 {
            self.epoch.send_if_modified(|now| {
                let first = *now == epoch;
                *now += u64::from(first);
                first
            });
        }
    }

    pub(crate) fn error(&self, status: &Status) -> ApiError {
        if status.code() == Code::OutOfRange {
            return ApiError::TooOld {
                resource_version: String::new(),
            };
        }
        ApiError::from_status(status, &self.addresses)
    }
}

/// A request with the id that its repetitions share.
pub(crate) fn with_id<M>(message: M, id: &AsciiMetadataValue) -> Request<M> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(REQUEST_ID, id.clone());
    request
}

fn deleted(answer: api::DeleteResponse) -> Result<Deleted, ApiError> {
    let object = answer
        .object
        .map(|object| object_from(Some(object)))
        .transpose()?;
    Ok(Deleted {
        object,
        gone: answer.gone,
        warnings: answer.warnings,
    })
}

pub(crate) fn object_from(wire: Option<api::Object>) -> Result<Object, ApiError> {
    wire.and_then(Object::from_wire)
        .ok_or_else(|| unexpected("an object of a kind this client does not know"))
}

pub(crate) fn unexpected(message: &str) -> ApiError {
    ApiError::Unexpected {
        code: "none".to_owned(),
        message: message.to_owned(),
    }
}
