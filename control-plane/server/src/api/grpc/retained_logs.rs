//! The services Tails and ContainerRuns.

use bosun_core::access::rbac::AccessRequest;
use bosun_proto::api::{
    FindTailsRequest, FindTailsResponse, KeepTailsRequest, KeepTailsResponse, KeepWholeResponse,
    RunLogsRequest, Tail, WholeOutput,
};
use bosun_proto::api::{container_runs_server, tails_server};
use bosun_proto::retained_logs::{RETAINED_LOG_BYTES_MAX, RETAINED_LOGS_MAX};
use bytes::BytesMut;
use prost::Message as _;
use tonic::{Request, Response, Status, Streaming};

use crate::api::logs::Chunks;
use crate::api::operations::{Api, Operations};
use crate::api::requested_pod::pod_key;
use crate::caller::Requester;
use crate::nodes::{AgentCaller, receive};
use crate::record_files::RECORD_BYTES_MAX;
use crate::refusals::status_of;
use crate::replica::Replica;
use crate::retained_logs::{FOUND_BYTES_MAX, RetainedLogs};

/// Stores and finds retained logs, for agents, clients and other servers.
pub(crate) struct RetainedLogsService {
    pub(crate) api: Api,
    pub(crate) logs: RetainedLogs,
    /// Knows which pods a node has.
    pub(crate) replica: Replica,
}

#[tonic::async_trait]
impl tails_server::Tails for RetainedLogsService {
    async fn keep(&self, request: Request<KeepTailsRequest>) -> Result<Response<KeepTailsResponse>, Status> {
        let (agent_caller, request) = receive(request, &self.replica)?;
        let KeepTailsRequest { mut tails, local } = request;
        if tails.len() > RETAINED_LOGS_MAX {
            return Err(Status::invalid_argument(format!(
                "tails: at most {RETAINED_LOGS_MAX} at once"
            )));
        }
        let is_long =
            |tail: &Tail| tail.lines.len() > RETAINED_LOG_BYTES_MAX || tail.encoded_len() > RECORD_BYTES_MAX;
        if tails.iter().any(is_long) {
            return Err(Status::invalid_argument(format!(
                "tails: each may have {RETAINED_LOG_BYTES_MAX} bytes of lines and be {RECORD_BYTES_MAX} bytes long in all"
            )));
        }
        if let AgentCaller::Agent(node) = &agent_caller {
            // Of a deleted pod, nobody else knows where it was.
            for tail in &mut tails {
                tail.node.clone_from(node);
            }
        }
        let wanted = self.logs.keep(tails, local).await;
        Ok(Response::new(KeepTailsResponse { wanted }))
    }

    async fn keep_whole(
        &self,
        request: Request<Streaming<WholeOutput>>,
    ) -> Result<Response<KeepWholeResponse>, Status> {
        let agent_caller = AgentCaller::of(&request)?;
        let mut pieces = request.into_inner();
        let first = pieces.message().await?.unwrap_or_default();
        agent_caller.check(&self.replica.snapshot(), &first)?;
        let required = || Status::invalid_argument("tail: required in the first message");
        let tail = first.tail.ok_or_else(required)?;
        let _permit = self.logs.upload_permit().await;
        let mut lines = BytesMut::new();
        let mut is_whole = false;
        while let Some(WholeOutput { data, last, .. }) = pieces.message().await? {
            is_whole |= last;
            if lines.len() + data.len() > FOUND_BYTES_MAX {
                return Err(Status::invalid_argument(format!(
                    "data: at most {FOUND_BYTES_MAX} bytes in all"
                )));
            }
            lines.extend_from_slice(&data);
        }
        if !is_whole {
            return Err(Status::aborted("data: incomplete, the last message is missing"));
        }
        if lines.is_empty() {
            return Err(Status::invalid_argument("data: empty"));
        }
        self.logs.keep_whole(&tail, lines.freeze()).await?;
        Ok(Response::new(KeepWholeResponse {}))
    }

    async fn find(&self, request: Request<FindTailsRequest>) -> Result<Response<FindTailsResponse>, Status> {
        let (operations, request) = self.authorize_search(request).await?;
        Ok(Response::new(operations.retained_logs(request).await))
    }
}

#[tonic::async_trait]
impl container_runs_server::ContainerRuns for RetainedLogsService {
    type LogsStream = Chunks;

    async fn list(&self, request: Request<FindTailsRequest>) -> Result<Response<FindTailsResponse>, Status> {
        let (operations, request) = self.authorize_search(request).await?;
        Ok(Response::new(
            operations.run_logs().retained_logs().find_ends(&request).await,
        ))
    }

    async fn logs(&self, request: Request<RunLogsRequest>) -> Result<Response<Chunks>, Status> {
        let (requester, _, mut request) = Requester::of_call(request)?;
        let logs = request.logs.get_or_insert_default();
        let operations = self.authorize(requester, &logs.namespace, &logs.pod).await?;
        operations
            .logs_of_run(request)
            .await
            .map(Response::new)
            .map_err(status_of)
    }
}

impl RetainedLogsService {
    async fn authorize_search(
        &self,
        request: Request<FindTailsRequest>,
    ) -> Result<(Operations, FindTailsRequest), Status> {
        let (requester, _, mut request) = Requester::of_call(request)?;
        if request.pod.is_empty() && (request.owner_kind.is_empty() || request.owner_name.is_empty()) {
            return Err(Status::invalid_argument(
                "pod, or owner_kind and owner_name: required",
            ));
        }
        if request.namespace.is_empty() {
            "default".clone_into(&mut request.namespace);
        }
        // Without a name, the output of all pods of a Job or ReplicaSet is wanted.
        let operations = self
            .authorize(requester, &request.namespace, &request.pod)
            .await?;
        Ok((operations, request))
    }

    async fn authorize(
        &self,
        requester: Requester,
        namespace: &str,
        pod: &str,
    ) -> Result<Operations, Status> {
        let pod = pod_key(namespace, pod);
        let wanted = AccessRequest::on_object("get", &pod).at("log");
        self.api.authorize(requester, &wanted).await.map_err(status_of)
    }
}
