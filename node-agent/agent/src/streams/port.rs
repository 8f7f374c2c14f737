//! Forwards data between a client and a port of a pod.

use std::io;
use std::time::Duration;

use bosun_host::{Connection, Host};
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DataEnd, DialogueInput};
use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::time::timeout;
use tonic::Streaming;

use super::{Client, ClientGone};

/// Addresses of the node itself, for pods that use its network. Programs listen there that must not be reached from
/// elsewhere.
const ADDRESSES: [&str; 2] = ["127.0.0.1", "[::1]"];
/// How long connecting to this machine may take.
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// Bytes read at once.
const READ_BYTES: usize = 32 << 10;

/// Connects to the pod's own address or, if it has none, to the node's loopback, as the pod's own processes would.
pub(super) async fn connect(host: &Host, address: Option<String>, port: u16) -> Result<Connection, String> {
    let mut failures = Vec::new();
    let addresses = address.map_or_else(|| ADDRESSES.map(str::to_owned).to_vec(), |own| vec![own]);
    for address in addresses {
        match timeout(CONNECT_MAX, host.network.connect(&format!("{address}:{port}"))).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) => failures.push(error.to_string()),
            Err(_) => failures.push(format!("{address}:{port} does not answer")),
        }
    }
    Err(format!(
        "nobody listens on port {port} of the pod: {}",
        failures.join("; ")
    ))
}

/// Returns when both sides have sent everything, or one has disconnected.
pub(super) async fn forward(
    client: &Client,
    connection: Connection,
    input: &mut Streaming<DialogueInput>,
) -> Result<(), ClientGone> {
    client.send(None).await?;
    let (reader, writer) = split(connection);
    let output = async {
        match forward_output(client, reader).await? {
            Ok(()) => Ok(()),
            Err(error) => {
                client
                    .fail(format!("the connection to the port broke: {error}"))
                    .await?;
                Err(ClientGone)
            }
        }
    };
    tokio::try_join!(output, forward_input(writer, input)).map(drop)
}

async fn forward_output(
    client: &Client,
    mut port: impl AsyncRead + Unpin,
) -> Result<io::Result<()>, ClientGone> {
    loop {
        let mut buffer = BytesMut::with_capacity(READ_BYTES);
        match port.read_buf(&mut buffer).await {
            Ok(0) => {
                client.send(Some(Output::End(DataEnd {}))).await?;
                return Ok(Ok(()));
            }
            Ok(_) => client.send(Some(Output::Data(buffer.freeze()))).await?,
            Err(error) => return Ok(Err(error)),
        }
    }
}

/// Forwards the client's data until it has sent everything.
async fn forward_input(
    mut port: impl AsyncWrite + Unpin,
    input: &mut Streaming<DialogueInput>,
) -> Result<(), ClientGone> {
    loop {
        let Ok(Some(DialogueInput { input })) = input.message().await else {
            return Err(ClientGone);
        };
        let written = match input {
            Some(Input::Data(data)) => port.write_all(&data).await,
            Some(Input::End(_) | Input::Left(_)) => {
                // An error means that the other side has closed the connection, too.
                drop(port.shutdown().await);
                return Ok(());
            }
            Some(Input::Start(_) | Input::Resize(_)) | None => Ok(()),
        };
        if written.is_err() {
            // The port may still send data. Reading finds the end of the connection, too.
            return Ok(());
        }
    }
}
