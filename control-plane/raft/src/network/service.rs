//! What this server answers the others: the receiving end of [`super`].

use std::io::{self, Write};
use std::sync::Arc;

use bosun_host::Host;
use bosun_proto::raft as wire;
use bosun_proto::raft::raft_server::{Raft as RaftCalls, RaftServer};
use bosun_proto::raft::snapshot_part::Part;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use openraft::errors::{Fatal, RaftError};
use openraft::raft::AppendError;
use openraft::{Raft, Snapshot};
use tokio::sync::{Mutex, mpsc, oneshot};
use tonic::{Request, Response, Status, Streaming};

use super::log_check::LogCheck;
use super::{MESSAGE_BYTES_MAX, rpc_messages};
use crate::election::leader_contact::LastContact;
use crate::election::timing::confirmed_read;
use crate::election::voting::Voting;
use crate::headers::SYNC_MS;
use crate::machine::OpenraftMachine;
use crate::messages::{log_id_from_wire, required, snapshot_meta_from_wire, vote_from_wire, vote_to_wire};
use crate::storage::snapshots::{Draft, SnapshotFile, Snapshots};
use crate::types::{ServerId, SnapshotMeta, Types};

/// Parts of a snapshot that wait for the disk; more hold up the sender.
const SNAPSHOT_PARTS_WAITING_MAX: usize = 4;

/// The gRPC service between servers. It believes its callers, because the authenticator in front of all routes lets only those through
/// who may do everything.
pub struct RaftService {
    server_id: ServerId,
    host: Host,
    raft: Raft<Types, OpenraftMachine>,
    snapshots: Snapshots,
    log_check: LogCheck,
    /// One snapshot is received at a time: they share one draft.
    receiving: Arc<Mutex<()>>,
    /// When this server last had contact with a leader.
    last_contact: LastContact,
    voting: Voting,
}

impl RaftService {
    pub(crate) fn server(
        server_id: ServerId,
        host: Host,
        raft: Raft<Types, OpenraftMachine>,
        snapshots: Snapshots,
        log_check: LogCheck,
        last_contact: LastContact,
        voting: Voting,
    ) -> RaftServer<Self> {
        RaftServer::new(Self {
            server_id,
            host,
            raft,
            snapshots,
            log_check,
            receiving: Arc::default(),
            last_contact,
            voting,
        })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Refuses requests for another server, and all requests once the log has a fault.
    fn check_target(&self, target: ServerId) -> Result<(), Status> {
        check_target(self.server_id, target)?;
        self.log_check.check_intact()
    }

    async fn receive(
        &self,
        mut parts: Streaming<wire::SnapshotPart>,
        meta: SnapshotMeta,
    ) -> Result<SnapshotFile, Status> {
        let (sender, receiver) = mpsc::channel(SNAPSHOT_PARTS_WAITING_MAX);
        let (finished, file) = oneshot::channel();
        let snapshots = self.snapshots.clone();
        let work = async move {
            // If the call was cancelled, the next one overwrites the draft.
            drop(finished.send(write_snapshot(&snapshots, meta, receiver).await));
        };
        self.host
            .workers
            .spawn("snapshot-save", Box::pin(work))
            .map_err(|error| internal(&error))?;
        loop {
            let part = parts.message().await?.and_then(|part| part.part);
            match part {
                Some(Part::Content(bytes)) => {
                    if sender.send(Some(bytes)).await.is_err() {
                        break;
                    }
                }
                Some(Part::End(_)) => {
                    // If the worker has stopped, its error is read below.
                    drop(sender.send(None).await);
                    break;
                }
                Some(Part::Head(_)) | None => {
                    return Err(Status::invalid_argument("a snapshot without its end"));
                }
            }
        }
        let file = file
            .await
            .map_err(|_| Status::internal("the snapshot could not be saved"))?;
        file.map_err(|error| internal(&error))
    }
}

/// Writes the pieces that arrive; `None` marks the end.
async fn write_snapshot(
    snapshots: &Snapshots,
    meta: SnapshotMeta,
    mut pieces: mpsc::Receiver<Option<Bytes>>,
) -> io::Result<SnapshotFile> {
    let mut writer = snapshots.draft(Draft::Received, meta)?;
    while let Some(piece) = pieces.recv().await {
        match piece {
            Some(bytes) => writer.write_all(&bytes)?,
            None => return snapshots.seal(writer),
        }
    }
    Err(io::Error::new(
        io::ErrorKind::UnexpectedEof,
        "the snapshot did not arrive to its end",
    ))
}

fn check_target(server_id: ServerId, target: ServerId) -> Result<(), Status> {
    if target == server_id {
        return Ok(());
    }
    Err(Status::failed_precondition(format!(
        "this is server {server_id}, not {target}"
    )))
}

fn internal(error: &io::Error) -> Status {
    Status::internal(error.to_string())
}

fn stopped(fatal: &Fatal<Types>) -> Status {
    Status::unavailable(fatal.to_string())
}

#[tonic::async_trait]
impl RaftCalls for RaftService {
    type AppendStream = BoxStream<'static, Result<wire::AppendResponse, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<wire::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let server_id = self.server_id;
        let answer_check = self.log_check.stream();
        let request_check = answer_check.clone();
        let requests = request.into_inner().map(move |request| {
            let request = request?;
            check_target(server_id, request.target)?;
            let acknowledged = request.acknowledged.map(|entry| entry.index);
            let request = rpc_messages::append_from_wire(request)?;
            request_check.check_request(&request, acknowledged)?;
            Ok::<_, Status>(request)
        });
        // The library expects a stream without errors. So a stream that fails just ends, and the leader starts a new one.
        let requests = requests.take_while(|request| {
            if let Err(status) = request {
                tracing::debug!(%status, "a stream of entries ended");
            }
            futures::future::ready(request.is_ok())
        });
        let voting = self.voting.clone();
        let requests = requests.filter_map(|request| futures::future::ready(request.ok()));
        let mut requests = requests
            .inspect(move |request| voting.note_call(&request.vote))
            .boxed()
            .fuse();
        // A heartbeat is the only request of its stream. Its answer does not wait for the entries that are being written.
        let mut first = requests.next().await;
        let at_once = first.take_if(|request| self.voting.acknowledges_at_once(request));
        let at_once = at_once.map(|request| {
            let (raft, matched) = (self.raft.clone(), request.prev_log_id);
            // The library still has to learn who leads and what is committed.
            bosun_host::spawn(async move { drop(raft.append_entries(request).await) });
            Ok(Ok(matched))
        });
        let results =
            stream::iter(at_once).chain(self.raft.stream_append(stream::iter(first).chain(requests)));
        let voting = self.voting.clone();
        let results = results.then(move |result| {
            let voting = voting.clone();
            async move {
                voting.until_disk_works().await;
                result
            }
        });
        let (last_contact, clock) = (self.last_contact.clone(), Arc::clone(&self.host.clock));
        let answers = results.map(move |result| match result {
            Ok(result) => {
                answer_check.check_answer(&result)?;
                // Recorded before the leader gets the answer, because the leader relies on this server from then on.
                if !matches!(result, Err(AppendError::HigherVote(_))) {
                    last_contact.note(clock.instant());
                }
                Ok(rpc_messages::append_result_to_wire(&result))
            }
            Err(fatal) => Err(stopped(&fatal)),
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn vote(
        &self,
        request: Request<wire::VoteRequest>,
    ) -> Result<Response<wire::VoteResponse>, Status> {
        let request = request.into_inner();
        self.check_target(request.target)?;
        let is_transfer = request.leadership_transfer;
        let mut request = rpc_messages::vote_from_request(request)?;
        self.log_check.check_candidate(&request)?;
        let own_vote = self.raft.with_raft_state(|state| *state.vote_ref()).await;
        let own_vote = own_vote.map_err(|fatal| stopped(&fatal))?;
        if !is_transfer && self.voting.has_leader() {
            return Ok(Response::new(rpc_messages::vote_response_to_wire(
                &self.voting.refusal(),
            )));
        }
        // The library disregards its own lease, which is much longer, if the leader that it follows has authorized the election.
        request.leadership_transfer_from = Some(own_vote);
        let answer = self.raft.vote(request).await;
        let answer = answer.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(rpc_messages::vote_response_to_wire(&answer)))
    }

    async fn pre_vote(
        &self,
        request: Request<wire::VoteRequest>,
    ) -> Result<Response<wire::VoteResponse>, Status> {
        let request = request.into_inner();
        self.check_target(request.target)?;
        if !self.voting.is_running() {
            return Err(stopped(&Fatal::Stopped));
        }
        let request = rpc_messages::vote_from_request(request)?;
        self.log_check.check_candidate(&request)?;
        let answer = self.voting.answer_pre_vote(&request);
        let mut response = Response::new(rpc_messages::vote_response_to_wire(&answer));
        let sync_ms = u64::try_from(self.voting.log.sync_times().usual().as_millis()).unwrap_or(u64::MAX);
        response.metadata_mut().insert(SYNC_MS, sync_ms.into());
        Ok(response)
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<wire::SnapshotPart>>,
    ) -> Result<Response<wire::SnapshotResponse>, Status> {
        let mut parts = request.into_inner();
        let Some(Part::Head(head)) = parts.message().await?.and_then(|part| part.part) else {
            return Err(Status::invalid_argument("a snapshot without its head"));
        };
        self.check_target(head.target)?;
        let vote = vote_from_wire(&required(head.vote, "a snapshot without vote")?);
        let meta = snapshot_meta_from_wire(required(head.metadata, "a snapshot without metadata")?)?;
        let entries = head.leader_changes.iter().map(log_id_from_wire);
        self.log_check
            .check_leader(&vote, entries.chain(meta.last_log_id))?;
        let _receiving = self.receiving.lock().await;
        let snapshot = self.receive(parts, meta.clone()).await?;
        let answer = self
            .raft
            .install_full_snapshot(vote, Snapshot { meta, snapshot })
            .await;
        let answer = answer.map_err(|fatal| stopped(&fatal))?;
        if answer.vote == vote {
            self.last_contact.note(self.host.clock.instant());
        }
        Ok(Response::new(wire::SnapshotResponse {
            vote: Some(vote_to_wire(&answer.vote)),
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferLeaderRequest>,
    ) -> Result<Response<wire::TransferLeaderResponse>, Status> {
        let request = request.into_inner();
        self.check_target(request.target)?;
        let answer = self
            .raft
            .handle_transfer_leader(rpc_messages::transfer_from_wire(request)?)
            .await;
        let answer = answer.map_err(|fatal| stopped(&fatal))?;
        Ok(Response::new(rpc_messages::transfer_response_to_wire(&answer)))
    }

    async fn read_index(
        &self,
        request: Request<wire::ReadIndexRequest>,
    ) -> Result<Response<wire::ReadIndexResponse>, Status> {
        self.check_target(request.into_inner().target)?;
        let reading = self.raft.get_read_linearizer(confirmed_read()).await;
        // Users read this text, and that of the library is a dump of the membership.
        let reading = reading.map_err(|error| match error {
            RaftError::APIError(_) => {
                Status::unavailable("no majority of the servers confirms that it still leads")
            }
            RaftError::Fatal(_) => Status::unavailable("it is stopping"),
        })?;
        Ok(Response::new(wire::ReadIndexResponse {
            index: reading.read_log_id().index(),
        }))
    }
}
