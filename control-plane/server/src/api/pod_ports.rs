//! Connections of a server itself to the ports of pods. A follower goes through the leader, which has the sessions with agents.

use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bosun_core::refusal::Refusal;
use bosun_host::{Connection, Host, Peer};
use bosun_proto::Key;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::objects_client::ObjectsClient;
use bosun_proto::api::{
    DialogueInput as StreamInput, DialogueOutput as StreamOutput, DialogueStart as StreamStart,
};
use bosun_proto::network::WEBHOOK_STREAM;
use bytes::BytesMut;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use http::HeaderMap;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, DuplexStream, ReadBuf, duplex};
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::pod_streams::{PodStreams, StreamKind};
use crate::caller::Caller;
use crate::headers::{CALLER, FORWARDED_BY};
use crate::leader_channel::{Destination, LeaderChannel};
use crate::replica::Replica;
use crate::reviews::PodPorts;

/// The bytes that may wait in each direction.
const BUFFER_BYTES: usize = 32 << 10;

type PodOutput = BoxStream<'static, Result<StreamOutput, Status>>;

/// Opens the connections. Cheap to clone.
#[derive(Clone)]
pub(crate) struct PodConnector {
    replica: Replica,
    streams: PodStreams,
    leader: LeaderChannel,
}

impl PodConnector {
    pub(crate) fn new(replica: &Replica, host: &Host, streams: &PodStreams) -> Self {
        Self {
            replica: replica.clone(),
            streams: streams.clone(),
            leader: LeaderChannel::new(Arc::clone(&host.network)),
        }
    }

    /// Connects by the streams that agents reserve for webhooks.
    pub(crate) fn for_webhooks(self) -> PodPorts {
        Box::new(move |pod: Key, port| {
            self.clone().connect(StreamStart {
                namespace: pod.namespace.to_string(),
                pod: pod.name.to_string(),
                container: WEBHOOK_STREAM.to_owned(),
                port: port.into(),
                ..StreamStart::default()
            })
        })
    }

    /// Dropping the connection ends the stream.
    pub(super) fn connect(self, start: StreamStart) -> BoxFuture<'static, Result<Connection, Refusal>> {
        Box::pin(async move {
            let ((writer, to_pod), (from_pod, data)) = (duplex(BUFFER_BYTES), duplex(BUFFER_BYTES));
            let output = self.open(start, input(to_pod)).await?;
            let reader = Reader {
                data,
                _copying: AbortOnDropHandle::new(bosun_host::spawn(copy(output, from_pod))),
            };
            let peer = Peer::unknown((Ipv4Addr::UNSPECIFIED, 0).into());
            Ok(Connection::new(tokio::io::join(reader, writer), peer))
        })
    }

    fn open(
        self,
        start: StreamStart,
        input: BoxStream<'static, StreamInput>,
    ) -> BoxFuture<'static, Result<PodOutput, Refusal>> {
        let own = self.replica.raft().server_id();
        let destination = Destination::of(&self.replica.leadership().borrow(), own);
        match destination {
            Destination::ThisServer => {
                let input = input.map(Ok).boxed();
                Box::pin(async move {
                    Ok(self
                        .streams
                        .open(StreamKind::PortForward, start, input)
                        .await?
                        .boxed())
                })
            }
            Destination::Leader(leader) => {
                let first = StreamInput {
                    input: Some(Input::Start(start)),
                };
                let mut request = tonic::Request::new(Messages(stream::iter([first]).chain(input).boxed()));
                // Without TLS, only these tell the leader that a server asks.
                let mut headers = HeaderMap::new();
                headers.insert(FORWARDED_BY, own.into());
                headers.insert(CALLER, Caller::Server(own).to_header());
                *request.metadata_mut() = MetadataMap::from_headers(headers);
                Box::pin(async move {
                    let channel = self
                        .leader
                        .separate(&leader.server.address)
                        .map_err(|error| Refusal::Unavailable(error.to_string()))?;
                    match ObjectsClient::new(channel).port_forward(request).await {
                        Ok(output) => Ok(output.into_inner().boxed()),
                        Err(status) => Err(Refusal::Unavailable(status.message().to_owned())),
                    }
                })
            }
            Destination::NoLeader => Box::pin(async {
                Err(Refusal::Unavailable(
                    "no pod can be reached while there is no leader: try again".into(),
                ))
            }),
        }
    }
}

/// With a bare trait object as its request, the compiler cannot prove that a gRPC call is `Send`.
struct Messages(BoxStream<'static, StreamInput>);

impl futures::Stream for Messages {
    type Item = StreamInput;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<StreamInput>> {
        self.0.poll_next_unpin(context)
    }
}

fn input(written: DuplexStream) -> BoxStream<'static, StreamInput> {
    let messages = stream::unfold(written, |mut written| async move {
        let mut buffer = BytesMut::with_capacity(BUFFER_BYTES);
        written
            .read_buf(&mut buffer)
            .await
            .ok()
            .filter(|bytes| *bytes > 0)?;
        Some((
            StreamInput {
                input: Some(Input::Data(buffer.freeze())),
            },
            written,
        ))
    });
    messages.fuse().boxed()
}

async fn copy(mut output: PodOutput, mut to: DuplexStream) -> io::Result<()> {
    while let Some(Ok(message)) = output.next().await {
        match message.output {
            Some(Output::Data(data)) => to.write_all(&data).await?,
            Some(Output::End(_)) => to.shutdown().await?,
            Some(Output::Stderr(_) | Output::ExitCode(_)) | None => {}
        }
    }
    Ok(())
}

/// The data from the pod. It owns the task that holds the stream, because a pod that hangs would never end that task.
struct Reader {
    data: DuplexStream,
    _copying: AbortOnDropHandle<io::Result<()>>,
}

impl AsyncRead for Reader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.data).poll_read(context, buffer)
    }
}
