//! exec, attach and port-forward for clients of Kubernetes, over WebSocket or SPDY.

mod channels;
mod exec;
mod port_forward;
mod spdy;
mod stream_client;
mod websocket;

use axum::response::Response;
use bosun_core::refusal::Refusal;
use bosun_proto::api::DialogueStart as StreamStart;
use http::request::Parts;

use super::Rest;
use super::query::Query;
use super::resource_path::ResourcePath;
use super::responses::RestError;
use crate::api::pod_streams::{InputEnd, StreamKind};
pub(crate) use stream_client::ForwardedObjects;
pub(super) use stream_client::StreamClient;

/// The largest message a client may send, in bytes.
const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// What a client asks for.
struct StreamRequest {
    kind: StreamKind,
    /// One stream to a command or container, or one to each port. With SPDY, clients name the ports only later, and
    /// there is one start without a real port.
    starts: Vec<StreamStart>,
    stdio: RequestedStdio,
}

impl StreamRequest {
    /// The first start. A request always has one.
    fn into_first_start(self) -> StreamStart {
        self.starts.into_iter().next().unwrap_or_default()
    }
}

/// Which standard streams of a command or container a client wants.
#[derive(Clone, Copy, Debug)]
struct RequestedStdio {
    stdin: bool,
    stdout: bool,
    stderr: bool,
    input_end: InputEnd,
}

impl Rest {
    /// Opens a stream to a pod. Everything that can be refused is refused now, with an ordinary HTTP response.
    pub(super) async fn open_pod_stream(
        &self,
        kind: StreamKind,
        target: &ResourcePath,
        query: &Query,
        head: Parts,
    ) -> Result<Response, RestError> {
        let is_spdy = spdy::is_requested(&head.headers);
        let mut request = StreamRequest {
            kind,
            starts: starts(kind, target, query, is_spdy)?,
            stdio: RequestedStdio {
                stdin: query.flag("stdin"),
                stdout: query.flag("stdout"),
                stderr: query.flag("stderr"),
                input_end: InputEnd::IsForwarded,
            },
        };
        for start in &request.starts {
            request.stdio.input_end = self.operations.check_stream(kind, start).await?;
        }
        if is_spdy {
            self.upgrade_to_spdy(request, head).await
        } else {
            self.upgrade_to_websocket(request, head).await
        }
    }
}

fn starts(
    kind: StreamKind,
    target: &ResourcePath,
    query: &Query,
    is_spdy: bool,
) -> Result<Vec<StreamStart>, Refusal> {
    let pod = StreamStart {
        namespace: target.namespace.clone(),
        pod: target.name.clone(),
        ..StreamStart::default()
    };
    match kind {
        StreamKind::PortForward if is_spdy => return Ok(vec![StreamStart { port: 1, ..pod }]),
        StreamKind::PortForward => return port_forward::starts(&pod, query),
        StreamKind::Exec | StreamKind::Attach => {}
    }
    if !["stdin", "stdout", "stderr"]
        .iter()
        .any(|stream| query.flag(stream))
    {
        let message = "stdin, stdout, stderr: at least one of them must be true";
        return Err(Refusal::BadRequest(message.into()));
    }
    let start = StreamStart {
        container: query.text("container").to_owned(),
        stdin: query.flag("stdin"),
        tty: query.flag("tty"),
        ..pod
    };
    Ok(vec![start.with_words(query.bytes("command"))])
}
