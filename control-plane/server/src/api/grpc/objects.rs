//! The Objects service.

use std::pin::Pin;

use bosun_core::access::rbac::AccessRequest;
use bosun_core::admission::{DeleteRequest, Patch, PatchType, ServerSideApply};
use bosun_core::managed_fields::FieldManager;
use bosun_core::refusal::Refusal;
use bosun_core::state::RequestId;
use bosun_proto::api::objects_server::Objects;
use bosun_proto::{Key, Object, api};
use futures::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};

use super::call::Call;
use super::watch_stream::watch_stream;
use crate::api::list::{Page, PageStart, Selection};
use crate::api::object_operations::{WriteOptions, Written};
use crate::api::operations::{Api, Operations};
use crate::api::pod_streams::{StreamKind, first_message};
use crate::api::requested_pod::pod_key;
use crate::caller::Requester;
use crate::refusals::status_of;
use crate::replica::Freshness;

type Streamed<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
type StreamResponse = Result<Response<Streamed<api::DialogueOutput>>, Status>;

/// Serves objects over gRPC.
pub(crate) struct ObjectsService(pub(crate) Api);

/// Who sends a write, and its request id.
struct Author {
    requester: Requester,
    request_id: RequestId,
}

impl Author {
    /// The author and the message of a write.
    fn of<T>(request: Request<T>) -> Result<(Self, T), Status> {
        let (requester, metadata, message) = Requester::of_call(request)?;
        let request_id = requester.request_id(metadata.as_ref()).map_err(status_of)?;
        let author = Self {
            requester,
            request_id,
        };
        Ok((author, message))
    }
}

impl ObjectsService {
    fn call(&self, requester: Requester, verb: &'static str, part: &'static str) -> Call<'_> {
        Call {
            api: &self.0,
            requester,
            verb,
            part,
        }
    }

    /// The operations for a request about a subresource of a pod.
    async fn authorize(
        &self,
        requester: Requester,
        verb: &str,
        key: &Key,
        part: &str,
    ) -> Result<Operations, Status> {
        let wanted = AccessRequest::on_object(verb, key).at(part);
        self.0.authorize(requester, &wanted).await.map_err(status_of)
    }

    /// Opens a stream to the pod that its first message names.
    async fn open_stream(
        &self,
        kind: StreamKind,
        request: Request<Streaming<api::DialogueInput>>,
    ) -> StreamResponse {
        let (requester, _, input) = Requester::of_call(request)?;
        let mut input = input.boxed();
        let start = first_message(&mut input).await.map_err(status_of)?;
        let pod = pod_key(&start.namespace, &start.pod);
        let operations = self
            .authorize(requester, "create", &pod, kind.subresource())
            .await?;
        let output = operations.open_stream(kind, start, input).await;
        Ok(Response::new(output.map_err(status_of)?))
    }
}

#[tonic::async_trait]
impl Objects for ObjectsService {
    type WatchStream = Streamed<api::WatchEvent>;
    type LogsStream = Streamed<api::LogChunk>;
    type ExecStream = Streamed<api::DialogueOutput>;
    type AttachStream = Streamed<api::DialogueOutput>;
    type PortForwardStream = Streamed<api::DialogueOutput>;

    async fn get(&self, request: Request<api::GetRequest>) -> Result<Response<api::Object>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        let named = self
            .call(requester, "get", "")
            .named(request.kind, &request.namespace, &request.name);
        let (operations, key) = named.await.map_err(status_of)?;
        let freshness = Freshness::parse(&request.resource_version).map_err(status_of)?;
        let object = operations.get(&key, freshness).await.map_err(status_of)?;
        Ok(Response::new(object.to_wire()))
    }

    async fn list(&self, request: Request<api::ListRequest>) -> Result<Response<api::ListResponse>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        let selected = self.call(requester, "list", "").selected(
            request.kind,
            &request.namespace,
            &request.label_selector,
            &request.field_selector,
        );
        let (operations, selection) = selected.await.map_err(status_of)?;
        let page = page_of(&operations, &selection, &request).await;
        let page = page.map_err(status_of)?;
        Ok(Response::new(api::ListResponse {
            items: page.items.iter().map(Object::to_wire).collect(),
            resource_version: page.version.to_string(),
            r#continue: page.continue_token,
            remaining_item_count: i64::try_from(page.remaining).unwrap_or(i64::MAX),
        }))
    }

    async fn watch(
        &self,
        request: Request<api::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        let selected = self.call(requester, "watch", "").selected(
            request.kind,
            &request.namespace,
            &request.label_selector,
            &request.field_selector,
        );
        let (operations, selection) = selected.await.map_err(status_of)?;
        let freshness = Freshness::parse(&request.resource_version).map_err(status_of)?;
        let watch = operations.watch(selection, freshness).await.map_err(status_of)?;
        Ok(Response::new(Box::pin(watch_stream(
            watch,
            request.allow_bookmarks,
        ))))
    }

    async fn create(
        &self,
        request: Request<api::CreateRequest>,
    ) -> Result<Response<api::WriteResponse>, Status> {
        let (author, request) = Author::of(request)?;
        let sent = self.call(author.requester, "create", "").sent(request.object);
        let (operations, object) = sent.await.map_err(status_of)?;
        let options = WriteOptions::dry_run(request.dry_run);
        written(operations.create(author.request_id, object, &options).await)
    }

    async fn update(
        &self,
        request: Request<api::UpdateRequest>,
    ) -> Result<Response<api::WriteResponse>, Status> {
        let (author, request) = Author::of(request)?;
        let sent = self.call(author.requester, "update", "").sent(request.object);
        let (operations, object) = sent.await.map_err(status_of)?;
        let options = WriteOptions::dry_run(request.dry_run);
        written(operations.update(author.request_id, object, &options).await)
    }

    async fn update_status(
        &self,
        request: Request<api::UpdateRequest>,
    ) -> Result<Response<api::WriteResponse>, Status> {
        let (author, request) = Author::of(request)?;
        let sent = self
            .call(author.requester, "update", "status")
            .sent(request.object);
        let (operations, object) = sent.await.map_err(status_of)?;
        let options = WriteOptions::dry_run(request.dry_run);
        let updated = operations.update_status(author.request_id, object, &options);
        written(updated.await)
    }

    async fn patch(
        &self,
        request: Request<api::PatchRequest>,
    ) -> Result<Response<api::WriteResponse>, Status> {
        let (author, request) = Author::of(request)?;
        let part = if request.status { "status" } else { "" };
        let named =
            self.call(author.requester, "patch", part)
                .named(request.kind, &request.namespace, &request.name);
        let (operations, key) = named.await.map_err(status_of)?;
        let patch_type = match request.r#type() {
            api::patch_request::Type::Merge => PatchType::Merge,
            api::patch_request::Type::Json => PatchType::Json,
            api::patch_request::Type::Unspecified => {
                return Err(status_of(Refusal::BadField(
                    "type",
                    "required; use one of: MERGE, JSON".into(),
                )));
            }
        };
        let scaling = if matches!(patch_type, PatchType::Merge) && !request.status {
            Box::pin(operations.review_scaling(&key, &request.patch, request.dry_run))
                .await
                .map_err(status_of)?
        } else {
            None
        };
        let (text, warnings) = scaling.unzip();
        let patch = Patch::new(
            patch_type,
            text.as_ref().map_or(&request.patch[..], String::as_bytes),
        );
        let options = WriteOptions::dry_run(request.dry_run);
        let patched = operations.patch(author.request_id, &key, &patch, request.status, &options);
        let mut patched = patched.await.map_err(status_of)?;
        patched.warnings.extend(warnings.unwrap_or_default());
        written(Ok(patched))
    }

    async fn server_side_apply(
        &self,
        request: Request<api::ServerSideApplyRequest>,
    ) -> Result<Response<api::ServerSideApplyResponse>, Status> {
        let (author, request) = Author::of(request)?;
        let named =
            self.call(author.requester, "patch", "")
                .named(request.kind, &request.namespace, &request.name);
        let (operations, key) = named.await.map_err(status_of)?;
        let applied = apply(&operations, author.request_id, &key, &request).await;
        Ok(Response::new(applied.map_err(status_of)?))
    }

    async fn delete(
        &self,
        request: Request<api::DeleteRequest>,
    ) -> Result<Response<api::DeleteResponse>, Status> {
        let (author, request) = Author::of(request)?;
        let named =
            self.call(author.requester, "delete", "")
                .named(request.kind, &request.namespace, &request.name);
        let (operations, key) = named.await.map_err(status_of)?;
        let options = request.options.unwrap_or_default();
        let request = DeleteRequest { key, options };
        deleted(operations.delete(author.request_id, &request).await)
    }

    async fn evict(
        &self,
        request: Request<api::EvictRequest>,
    ) -> Result<Response<api::DeleteResponse>, Status> {
        let (author, request) = Author::of(request)?;
        let key = pod_key(&request.namespace, &request.pod);
        let operations = self
            .authorize(author.requester, "create", &key, "eviction")
            .await?;
        let options = request.options.unwrap_or_default();
        let request = DeleteRequest { key, options };
        deleted(operations.evict(author.request_id, &request).await)
    }

    async fn bind(&self, request: Request<api::BindRequest>) -> Result<Response<api::WriteResponse>, Status> {
        let (author, request) = Author::of(request)?;
        let key = pod_key(&request.namespace, &request.pod);
        let operations = self
            .authorize(author.requester, "create", &key, "binding")
            .await?;
        let api::BindRequest { uid, node, .. } = request;
        written(operations.bind(author.request_id, &key, &uid, &node, false).await)
    }

    async fn delete_collection(
        &self,
        request: Request<api::DeleteCollectionRequest>,
    ) -> Result<Response<api::DeleteCollectionResponse>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        let selected = self.call(requester, "deletecollection", "").selected(
            request.kind,
            &request.namespace,
            &request.label_selector,
            &request.field_selector,
        );
        let (operations, selection) = selected.await.map_err(status_of)?;
        let part = delete_part(&operations, &selection, request).await;
        Ok(Response::new(part.map_err(status_of)?))
    }

    async fn finalize(
        &self,
        request: Request<api::UpdateRequest>,
    ) -> Result<Response<api::WriteResponse>, Status> {
        let (author, request) = Author::of(request)?;
        let sent = self
            .call(author.requester, "update", "finalize")
            .sent(request.object);
        let (operations, object) = sent.await.map_err(status_of)?;
        let finalized = operations.finalize(author.request_id, object, request.dry_run);
        written(finalized.await)
    }

    async fn logs(&self, request: Request<api::LogsRequest>) -> Result<Response<Self::LogsStream>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        let pod = pod_key(&request.namespace, &request.pod);
        let operations = self.authorize(requester, "get", &pod, "log").await?;
        if request.follow && !request.previous {
            operations.until_started(&request).await.map_err(status_of)?;
        }
        let chunks = operations.logs(request).await.map_err(status_of)?;
        Ok(Response::new(chunks))
    }

    async fn exec(&self, request: Request<Streaming<api::DialogueInput>>) -> StreamResponse {
        self.open_stream(StreamKind::Exec, request).await
    }

    async fn attach(&self, request: Request<Streaming<api::DialogueInput>>) -> StreamResponse {
        self.open_stream(StreamKind::Attach, request).await
    }

    async fn port_forward(&self, request: Request<Streaming<api::DialogueInput>>) -> StreamResponse {
        self.open_stream(StreamKind::PortForward, request).await
    }
}

async fn page_of(
    operations: &Operations,
    selection: &Selection,
    request: &api::ListRequest,
) -> Result<Page, Refusal> {
    let limit = usize::try_from(request.limit)
        .map_err(|_| Refusal::BadField("limit", "must not be negative".into()))?;
    let start = PageStart::parse(selection.kind, &request.r#continue)?;
    let freshness = match &start {
        None => Freshness::parse(&request.resource_version)?,
        Some(start) if request.resource_version.is_empty() => Freshness::NotOlderThan(start.version),
        Some(_) => {
            let message = "must not be set together with continue, which goes on from the first page";
            return Err(Refusal::BadField("resourceVersion", message.into()));
        }
    };
    let snapshot = operations.snapshot(freshness).await?;
    operations.page(&snapshot, selection, limit, start.as_ref()).await
}

async fn apply(
    operations: &Operations,
    request_id: RequestId,
    key: &Key,
    request: &api::ServerSideApplyRequest,
) -> Result<api::ServerSideApplyResponse, Refusal> {
    use api::server_side_apply_response::Effect;
    let name = &request.field_manager;
    if name.is_empty() {
        let message = "is required: it says whose the fields are";
        return Err(Refusal::BadField("field_manager", message.into()));
    }
    if let Some(problem) = FieldManager::problem_of(name) {
        return Err(Refusal::BadField("fieldManager", problem));
    }
    bosun_proto::request_size::check_json(&request.document)
        .map_err(|error| Refusal::BadField("document", format!("{error}")))?;
    let document = serde_json::from_slice(&request.document)
        .map_err(|error| Refusal::BadField("document", format!("not valid JSON: {error}")))?;
    let apply = ServerSideApply {
        key,
        document: &document,
        manager: &FieldManager::new(name),
        force: request.force,
    };
    let written = operations
        .server_side_apply(request_id, &apply, request.dry_run)
        .await?;
    let effect = match written {
        Written { created: true, .. } => Effect::Created,
        Written { changed: true, .. } => Effect::Changed,
        Written { .. } => Effect::Unchanged,
    };
    Ok(api::ServerSideApplyResponse {
        object: Some(written.object.to_wire()),
        warnings: written.warnings,
        effect: effect.into(),
    })
}

async fn delete_part(
    operations: &Operations,
    selection: &Selection,
    request: api::DeleteCollectionRequest,
) -> Result<api::DeleteCollectionResponse, Refusal> {
    let start = PageStart::parse(selection.kind, &request.r#continue)?;
    let options = request.options.unwrap_or_default();
    let part = operations
        .delete_collection(selection, &options, start.as_ref())
        .await?;
    let item = |(object, end): (Object, Result<bool, Refusal>)| {
        let metadata = object.metadata();
        api::delete_collection_response::Item {
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            uid: metadata.uid.clone(),
            gone: *end.as_ref().unwrap_or(&false),
            refusal: end.err().map(|refusal| refusal.to_status()),
        }
    };
    Ok(api::DeleteCollectionResponse {
        items: part.objects.into_iter().map(item).collect(),
        warnings: part.warnings.into_iter().collect(),
        r#continue: part.continue_token,
    })
}

fn written(result: Result<Written, Refusal>) -> Result<Response<api::WriteResponse>, Status> {
    let Written { object, warnings, .. } = result.map_err(status_of)?;
    Ok(Response::new(api::WriteResponse {
        object: Some(object.to_wire()),
        warnings,
    }))
}

fn deleted(result: Result<Written, Refusal>) -> Result<Response<api::DeleteResponse>, Status> {
    let Written {
        object,
        gone,
        warnings,
        ..
    } = result.map_err(status_of)?;
    Ok(Response::new(api::DeleteResponse {
        object: Some(object.to_wire()),
        gone,
        warnings,
    }))
}
