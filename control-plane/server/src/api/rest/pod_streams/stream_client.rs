//! Opens streams to pods through the gRPC service of whichever server leads, where the sessions with agents are.

use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::objects_client::ObjectsClient;
use bosun_proto::api::objects_server::ObjectsServer;
use bosun_proto::api::{
    DialogueInput as StreamInput, DialogueOutput as StreamOutput, DialogueStart as StreamStart,
};
use bosun_proto::meta_v1::Status;
use http::StatusCode;
use prost::Message as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::api::forward::Forwarding;
use crate::api::grpc::ObjectsService;
use crate::api::pod_streams::StreamKind;
use crate::caller::{CallsFor, Delivered};

/// The gRPC service for objects, here or on the leader.
pub(crate) type ForwardedObjects = Forwarding<Delivered<ObjectsServer<ObjectsService>>>;
/// A client of that service, on behalf of a caller.
pub(in crate::api::rest) type StreamClient = ObjectsClient<CallsFor<ForwardedObjects>>;

/// Messages that may wait to be sent to the pod.
const INPUT_WAITING_MAX: usize = 4;

/// A channel for the input of a stream. It already contains the first message, which says where the stream leads.
pub(super) fn input_channel(start: StreamStart) -> (mpsc::Sender<StreamInput>, mpsc::Receiver<StreamInput>) {
    let (sender, receiver) = mpsc::channel(INPUT_WAITING_MAX);
    if sender.try_send(message(Input::Start(start))).is_err() {
        unreachable!("the channel is new");
    }
    (sender, receiver)
}

pub(super) fn message(input: Input) -> StreamInput {
    StreamInput { input: Some(input) }
}

/// Opens a stream and returns its output.
pub(super) async fn open(
    mut client: StreamClient,
    kind: StreamKind,
    input: mpsc::Receiver<StreamInput>,
) -> Result<Streaming<StreamOutput>, tonic::Status> {
    let input = ReceiverStream::new(input);
    let response = match kind {
        StreamKind::Exec => client.exec(input).await,
        StreamKind::Attach => client.attach(input).await,
        StreamKind::PortForward => client.port_forward(input).await,
    };
    Ok(response?.into_inner())
}

/// Why a stream did not open, or broke, as clients of Kubernetes read it.
pub(super) fn failure_status(status: &tonic::Status) -> Status {
    let detailed = Status::decode(status.details())
        .ok()
        .filter(|detailed| !detailed.reason.is_empty());
    detailed.unwrap_or_else(|| Status {
        status: "Failure".into(),
        reason: "InternalError".into(),
        message: status.message().to_owned(),
        code: StatusCode::INTERNAL_SERVER_ERROR.as_u16().into(),
        ..Status::default()
    })
}
