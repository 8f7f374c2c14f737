//! Connections to containerd's streaming server, each with the streams of one command or one attached client. The
//! protocol is SPDY, since that can close a single stream, which WebSockets of containerd 1 cannot. Source of the
//! protocol: Kubernetes.

use std::collections::BTreeSet;
use std::fmt::Display;

use bosun_host::Host;
use bosun_proto::spdy::{self, Frame, ProtocolError, Reader};
use bytes::{Bytes, BytesMut};
use http::{Request, StatusCode, Uri, header};
use hyper::client::conn::http1;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::client::CALL_MAX;
use crate::error::StreamError;
use crate::streams::{ExecInput, ExecOutput};

/// The streams, in the order in which they are opened.
const STATUS: u32 = 1;
const STDIN: u32 = 3;
const STDOUT: u32 = 5;
const STDERR: u32 = 7;
const RESIZE: u32 = 9;
/// The version of the streaming protocol.
const VERSION: &str = "v4.channel.k8s.io";

/// A connection on which streams were opened.
pub(super) struct StreamConnection {
    pub(super) stream: TokioIo<Upgraded>,
    pub(super) wanted: StreamSet,
    pub(super) decoder: StreamDecoder,
}

impl StreamConnection {
    /// Connects to the streaming server and opens all streams, without waiting for its answer.
    pub(super) async fn open(host: &Host, url: &str, wanted: StreamSet) -> Result<Self, StreamError> {
        let broken = |error: &dyn Display| {
            StreamError::Failed(format!("cannot open streams of containerd at {url}: {error}"))
        };
        let uri: Uri = url.parse().map_err(|error| broken(&error))?;
        let address = uri.authority().map(ToString::to_string).unwrap_or_default();
        let request = Request::post(uri.path_and_query().map_or("/", |path| path.as_str()))
            .header(header::HOST, &address)
            .header(header::CONNECTION, "Upgrade")
            .header(header::UPGRADE, spdy::NAME)
            .header(spdy::VERSIONS, VERSION)
            .body(String::new())
            .map_err(|error| broken(&error))?;
        let opened = async {
            let stream = host.network.connect(&address).await;
            let stream = TokioIo::new(stream.map_err(|error| broken(&error))?);
            let (mut sender, connection) = http1::handshake(stream).await.map_err(|error| broken(&error))?;
            bosun_host::spawn(async move {
                if let Err(error) = connection.with_upgrades().await {
                    tracing::debug!(%error, "a connection for streams broke");
                }
            });
            let answer = sender
                .send_request(request)
                .await
                .map_err(|error| broken(&error))?;
            if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
                return Err(broken(&answer.status()));
            }
            let upgraded = hyper::upgrade::on(answer).await;
            let mut stream = TokioIo::new(upgraded.map_err(|error| broken(&error))?);
            let sent = stream.write_all(&wanted.opening()).await;
            sent.map_err(|error| broken(&error))?;
            Ok(Self {
                stream,
                wanted,
                decoder: StreamDecoder::new(wanted),
            })
        };
        let opened = timeout(CALL_MAX, opened).await;
        opened.map_err(|_| broken(&"it does not answer"))?
    }

    /// Waits until containerd has accepted all streams. Right after that, it connects them to the container.
    pub(super) async fn wait_until_accepted(&mut self) -> Result<(), StreamError> {
        let failed = |why: &dyn Display| {
            StreamError::Failed(format!(
                "containerd did not accept the streams of a client: {why}"
            ))
        };
        let StreamDecoder { bytes, headers, .. } = &mut self.decoder;
        let mut missing = self.wanted.streams().count();
        let accepted = async {
            while missing > 0 {
                match spdy::read(bytes, headers) {
                    Ok(Some(Frame::Accepted(_))) => missing -= 1,
                    Ok(Some(Frame::Reset(_))) => return Err(failed(&"it refused one of them")),
                    // containerd sends nothing of this yet.
                    Ok(Some(Frame::Open { .. } | Frame::Data { .. } | Frame::Ping(_) | Frame::Other)) => {}
                    Ok(None) => match self.stream.read_buf(bytes).await {
                        Ok(0) => return Err(failed(&"it closed the connection")),
                        Ok(_) => {}
                        Err(error) => return Err(failed(&error)),
                    },
                    Err(ProtocolError) => return Err(failed(&"it sent something that is not SPDY")),
                }
            }
            Ok(())
        };
        let accepted = timeout(CALL_MAX, accepted).await;
        accepted.map_err(|_| failed(&"it does not answer"))?
    }
}

/// Which streams to open, in addition to the one for errors.
#[derive(Clone, Copy)]
pub(super) struct StreamSet {
    pub(super) stdin: bool,
    /// Standard output and, without a terminal, standard error.
    pub(super) output: bool,
    /// With a terminal there is a stream for its size, and all output is in one stream.
    pub(super) tty: bool,
}

impl StreamSet {
    /// The number and the name of each stream.
    fn streams(self) -> impl Iterator<Item = (u32, &'static str)> {
        let streams = [
            (STATUS, "error", true),
            (STDIN, "stdin", self.stdin),
            (STDOUT, "stdout", self.output),
            (STDERR, "stderr", self.output && !self.tty),
            (RESIZE, "resize", self.tty),
        ];
        let wanted = streams.into_iter().filter(|(.., is_wanted)| *is_wanted);
        wanted.map(|(stream, name, _)| (stream, name))
    }

    /// Opens all streams.
    fn opening(self) -> BytesMut {
        let mut opening = BytesMut::new();
        for (stream, name) in self.streams() {
            opening.extend(spdy::open(stream, &[("streamtype", name)], stream == STATUS));
        }
        opening
    }

    /// Encodes input for its stream. `None` is the end of the input, which a terminal does not have.
    pub(super) fn encode(self, input: Option<ExecInput>) -> Option<Bytes> {
        match input {
            Some(ExecInput::Data(data)) => self.stdin.then(|| spdy::data(STDIN, &data, false)),
            Some(ExecInput::Resize(size)) => {
                let size = json!({ "Width": size.columns, "Height": size.rows });
                self.tty
                    .then(|| spdy::data(RESIZE, size.to_string().as_bytes(), false))
            }
            None => (self.stdin && !self.tty).then(|| spdy::data(STDIN, b"", true)),
        }
    }
}

/// Decodes what containerd sends.
pub(super) struct StreamDecoder {
    pub(super) bytes: BytesMut,
    headers: Reader,
    /// The streams on which more may come.
    pub(super) open: BTreeSet<u32>,
    /// The Status object with the exit code.
    pub(super) status: Vec<u8>,
}

impl StreamDecoder {
    fn new(wanted: StreamSet) -> Self {
        let stdout = wanted.output.then_some(STDOUT);
        let stderr = (wanted.output && !wanted.tty).then_some(STDERR);
        Self {
            bytes: BytesMut::new(),
            headers: Reader::new(),
            open: [STATUS].into_iter().chain(stdout).chain(stderr).collect(),
            status: Vec::new(),
        }
    }

    /// The next complete chunk of output. Adds replies that are due to `unsent`.
    pub(super) fn next(&mut self, unsent: &mut BytesMut) -> Result<Option<ExecOutput>, ProtocolError> {
        while let Some(frame) = spdy::read(&mut self.bytes, &mut self.headers)? {
            match frame {
                Frame::Data {
                    stream,
                    data,
                    is_last,
                } => {
                    if is_last {
                        self.open.remove(&stream);
                    }
                    match stream {
                        STDOUT if !data.is_empty() => return Ok(Some(ExecOutput::Stdout(data))),
                        STDERR if !data.is_empty() => return Ok(Some(ExecOutput::Stderr(data))),
                        STATUS => self.status.extend_from_slice(&data),
                        _ => {}
                    }
                }
                Frame::Reset(stream) => drop(self.open.remove(&stream)),
                Frame::Ping(number) => unsent.extend(spdy::ping(number)),
                Frame::Open { .. } | Frame::Accepted(_) | Frame::Other => {}
            }
        }
        Ok(None)
    }
}
