//! What clients can do with objects and pods, in any protocol.

use bosun_core::access::rbac::AccessRequest;
use bosun_core::admission::request_key;
use bosun_core::maintenance_window;
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_host::{Connection, Host};
use bosun_proto::api::{
    DialogueInput as StreamInput, DialogueOutput as StreamOutput, DialogueStart as StreamStart,
    FindJobRecordsRequest, FindJobRecordsResponse,
};
use bosun_proto::images_v1::LoadedImage;
use bosun_proto::{Key, Object, api};
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::Status;

use super::authorization::Authorization;
use super::custom_versions::CustomVersion;
use super::list::Selection;
use super::logs::{Chunks, Logs};
use super::pod_ports::PodConnector;
use super::pod_streams::{InputEnd, PodStreams, StreamKind};
use super::previews::Previews;
use super::requested_pod::pod_key;
use super::watch::Watch;
use crate::audit::AuditedRequest;
use crate::caller::Requester;
use crate::job_records::JobRecords;
use crate::nodes::ImageTransfers;
use crate::refusals::status_of;
use crate::replica::{Freshness, Replica};
use crate::reviews::Transport;
use crate::shared_value::SharedValue;

/// What the operations of a server need.
pub(crate) struct Parts {
    pub(crate) replica: Replica,
    pub(crate) host: Host,
    pub(crate) logs: Logs,
    pub(crate) job_records: JobRecords,
    pub(crate) pod_streams: PodStreams,
    pub(crate) pod_connector: PodConnector,
    pub(crate) webhooks: Transport,
    pub(crate) images: ImageTransfers,
    pub(crate) previews: Previews,
}

/// The operations of this server. They can only be reached for a request that was decided. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Api(SharedValue<Parts>);

/// The operations that carry out one request. Those on objects are in [`super::object_operations`]. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Operations {
    parts: SharedValue<Parts>,
    authorization: Authorization,
    requester: Requester,
    /// The version that a request about custom objects names.
    custom: Option<CustomVersion>,
}

impl Api {
    pub(crate) fn new(parts: Parts) -> Self {
        Self(SharedValue::new(parts))
    }

    /// [`CustomVersion::find`]. Needs no authorization, because discovery tells the same to everybody.
    pub(crate) async fn custom_version(
        &self,
        group: &str,
        plural: &str,
        version: &str,
    ) -> Result<Option<CustomVersion>, Refusal> {
        CustomVersion::find(&self.0.replica, group, plural, version).await
    }

    /// [`Api::custom_version`] by the name of the kind.
    pub(super) async fn custom_version_of_kind(
        &self,
        group: &str,
        kind: &str,
        version: &str,
    ) -> Result<Option<CustomVersion>, Refusal> {
        let plural_in = |snapshot: SharedValue<Snapshot>| {
            Some(snapshot.definition_of_kind(group, kind)?.names().plural.clone())
        };
        let mut plural = plural_in(self.0.replica.snapshot());
        if plural.is_none() {
            plural = plural_in(Freshness::MostRecent.snapshot(&self.0.replica).await?);
        }
        match plural {
            Some(plural) => self.custom_version(group, &plural, version).await,
            None => Ok(None),
        }
    }

    /// The connections to webhooks, which the leader's controllers share with requests.
    pub(crate) fn webhooks(&self) -> Transport {
        self.0.webhooks.clone()
    }

    /// The operations for a request, if the roles of its requester allow it.
    pub(crate) async fn authorize(
        &self,
        requester: Requester,
        request: &AccessRequest<'_>,
    ) -> Result<Operations, Refusal> {
        let authorization = Authorization::for_request(&self.0.replica, requester.clone(), request).await?;
        Ok(Operations {
            parts: self.0.clone(),
            authorization,
            requester,
            custom: None,
        })
    }
}

impl Operations {
    pub(crate) fn replica(&self) -> &Replica {
        &self.parts.replica
    }

    /// The same operations, which take and return custom objects in this version.
    pub(crate) fn in_version(mut self, custom: CustomVersion) -> Self {
        self.custom = Some(custom);
        self
    }

    /// The version of a request about custom objects.
    pub(crate) fn custom(&self) -> Option<&CustomVersion> {
        self.custom.as_ref()
    }

    pub(super) fn host(&self) -> &Host {
        &self.parts.host
    }

    pub(super) fn authorization(&self) -> &Authorization {
        &self.authorization
    }

    /// The record of the request for the audit log.
    pub(super) fn audited(&self) -> &AuditedRequest {
        self.requester.audited()
    }

    pub(super) fn requester(&self) -> &Requester {
        &self.requester
    }

    pub(super) fn previews(&self) -> &Previews {
        &self.parts.previews
    }

    pub(super) fn webhooks(&self) -> &Transport {
        &self.parts.webhooks
    }

    /// A state for reads that is as recent as this. Fails if the requester may not read any more by it: this server may have been far
    /// behind when it decided the request.
    pub(crate) async fn snapshot(&self, freshness: Freshness) -> Result<SharedValue<Snapshot>, Refusal> {
        let snapshot = freshness.snapshot(self.replica()).await?;
        self.authorization.check_read(&snapshot)?;
        Ok(snapshot)
    }

    /// A watch on the selected objects, see [`Watch::open`].
    pub(crate) async fn watch(&self, selection: Selection, freshness: Freshness) -> Result<Watch, Refusal> {
        let revocation = self.authorization.revocation();
        let watch = Watch::open(selection, freshness, self.replica(), revocation).await?;
        self.authorization.check_read(&self.replica().snapshot())?;
        Ok(watch.converted_by(self))
    }

    /// The output of a container.
    pub(crate) async fn logs(&self, request: api::LogsRequest) -> Result<Chunks, Refusal> {
        let chunks = self.parts.logs.open(request).await?;
        Ok(self.authorization.revocation().limit(chunks))
    }

    /// The output of exactly one run.
    pub(super) async fn logs_of_run(&self, request: api::RunLogsRequest) -> Result<Chunks, Refusal> {
        let chunks = self.parts.logs.open_run(request).await?;
        Ok(self.authorization.revocation().limit(chunks))
    }

    /// Waits until the output of a container can be followed.
    pub(super) async fn until_started(&self, request: &api::LogsRequest) -> Result<(), Refusal> {
        let mut revocation = self.authorization.revocation();
        tokio::select! {
            biased;
            () = self.parts.logs.until_started(request) => self.authorization.check_read(&self.replica().snapshot()),
            refusal = revocation.ended() => Err(refusal),
            refusal = self.lead_lost() => Err(refusal),
        }
    }

    /// Returns when this server no longer leads. It then reaches no agent and may hear of no change, so the client has to ask again.
    pub(super) async fn lead_lost(&self) -> Refusal {
        // It fails when the server stops.
        drop(self.replica().leadership().wait_for(|seen| !seen.leader).await);
        Refusal::NotLed("the lead has changed: ask again".into())
    }

    /// The output of single runs. The caller ends its stream when the right to it ends.
    pub(super) fn run_logs(&self) -> &Logs {
        &self.parts.logs
    }

    /// The retained output of ended containers.
    pub(crate) async fn retained_logs(&self, request: api::FindTailsRequest) -> api::FindTailsResponse {
        self.parts.logs.retained_logs().find(request).await
    }

    /// The records of Jobs that have ended, also without a leader.
    pub(crate) async fn job_records(
        &self,
        request: FindJobRecordsRequest,
    ) -> Result<FindJobRecordsResponse, Refusal> {
        let records = &self.parts.job_records;
        if request.until_version != 0 {
            let version = request.until_version;
            return Ok(records.find(request, version).await);
        }
        let snapshot = match self.snapshot(Freshness::MostRecent).await {
            Err(Refusal::NotLed(_) | Refusal::Unavailable(_)) => self.snapshot(Freshness::Any).await,
            // A history with gaps would say that runs have not happened.
            Ok(snapshot) if !records.until_recorded(snapshot.version()).await => Err(Refusal::Unavailable(
                "this server is still copying the records of Jobs from the others; try again shortly"
                    .to_owned(),
            )),
            snapshot => snapshot,
        };
        Ok(records.find_in(request, snapshot?).await)
    }

    /// The object with what it has to say about the requester: their name in the maintenance windows that the request sets, and the mark
    /// of a caller without full control.
    pub(super) fn signed(&self, snapshot: &Snapshot, mut object: Object) -> Object {
        let name = || self.requester.subject(snapshot).map(|subject| subject.name);
        maintenance_window::sign(snapshot, &mut object, || name().unwrap_or_default());
        if let Some(caller) = self.authorization.limited_caller(snapshot) {
            caller.mark(snapshot, &request_key(&object), &mut object);
        }
        object
    }

    /// [`JobRecords::certainly_lacks`]
    pub(crate) async fn certainly_has_no_record(&self, job: &Key, version: u64) -> bool {
        self.parts.job_records.certainly_lacks(job, version).await
    }

    /// [`ImageTransfers::upload`], for as long as the requester has the right to it. Once the node is connected, it needs no leader.
    pub(crate) async fn upload_image(
        &self,
        first: api::UploadImageRequest,
        rest: BoxStream<'static, Result<api::UploadImageRequest, Status>>,
    ) -> Result<Vec<LoadedImage>, Status> {
        let mut revocation = self.authorization.revocation();
        tokio::select! {
            biased;
            refusal = revocation.ended() => Err(status_of(refusal)),
            images = self.parts.images.upload(first, rest) => images,
        }
    }

    /// Refuses requests for streams that would fail, without opening anything. Any server can do this.
    pub(crate) async fn check_stream(
        &self,
        kind: StreamKind,
        start: &StreamStart,
    ) -> Result<InputEnd, Refusal> {
        let input_end = self.parts.pod_streams.check(kind, start).await?;
        // Clients of SPDY name their ports later, and each is reviewed when its stream opens.
        self.review_stream(
            kind,
            &StreamStart {
                port: 0,
                ..start.clone()
            },
        )
        .await?;
        Ok(input_end)
    }

    async fn review_stream(&self, kind: StreamKind, start: &StreamStart) -> Result<(), Refusal> {
        let pod = pod_key(&start.namespace, &start.pod);
        self.check_connection(&pod)?;
        self.review_connect(&pod, kind.subresource(), kind.options(start))
            .await
    }

    fn check_connection(&self, pod: &Key) -> Result<(), Refusal> {
        let snapshot = self.replica().snapshot();
        let caller = self.authorization.limited_caller(&snapshot);
        caller.map_or(Ok(()), |caller| caller.check_connection(&snapshot, pod))
    }

    /// A connection of this server to a port of a pod. The caller has authorized and reviewed the request.
    pub(crate) async fn connect_to_pod(
        &self,
        namespace: &str,
        pod: &str,
        port: u16,
    ) -> Result<Connection, Refusal> {
        self.check_connection(&pod_key(namespace, pod))?;
        let start = StreamStart {
            namespace: namespace.to_owned(),
            pod: pod.to_owned(),
            port: port.into(),
            ..StreamStart::default()
        };
        self.parts.pod_connector.clone().connect(start).await
    }

    /// Opens a stream to a pod, and returns the pod's output.
    pub(crate) async fn open_stream(
        &self,
        kind: StreamKind,
        mut start: StreamStart,
        input: BoxStream<'static, Result<StreamInput, Status>>,
    ) -> Result<BoxStream<'static, Result<StreamOutput, Status>>, Refusal> {
        self.audited().runs(&start);
        self.review_stream(kind, &start).await?;
        // Servers open the streams for webhooks and `/proxy`, and only they may ask for those that agents reserve for webhooks.
        if kind == StreamKind::PortForward && !self.requester.is_server() {
            bosun_proto::network::PORT_FORWARD_STREAM.clone_into(&mut start.container);
        }
        // This one notices the end of the right first, and only the output can tell the client.
        let of_output = self.authorization.revocation();
        // A client that does not read holds up the output, and with it that check. It must not send commands any more either.
        let input = self.authorization.revocation().limit(input);
        let output = self.parts.pod_streams.open(kind, start, input).await?;
        Ok(of_output.limit(output.boxed()))
    }
}
