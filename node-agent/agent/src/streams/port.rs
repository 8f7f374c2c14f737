//! Forwards data between a client and a port of a pod.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Connection, Host, Peer};
use bosun_network::pod_namespace::socket_in;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DataEnd, DialogueInput};
use bosun_proto::network::PORT_FORWARD_STREAM;
use bosun_runtime::{Runtime, StreamError};
use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split};
use tokio::time::timeout;
use tonic::Streaming;

use super::{Client, ClientGone};
use crate::pod::{NodeFacts, PodRecord};

/// Programs listen there that must not be reached from elsewhere.
const LOOPBACK: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
/// How long connecting to this machine may take.
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// Bytes read at once.
const READ_BYTES: usize = 32 << 10;

/// A way to the ports of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// An address that the node can reach.
    FromNode(IpAddr),
    /// An address in the network namespace of the pod with this uid.
    InPod(Arc<str>, IpAddr),
}

/// The ways to a pod's ports, in the order in which they are tried. `stream` is the `container` of the server's request.
pub(super) fn routes(record: &PodRecord, node: &NodeFacts, stream: &str) -> Vec<Route> {
    let pod_address = record.address(node).parse().ok().map(Route::FromNode);
    if record.own_address().is_none() {
        let mut routes = LOOPBACK.map(Route::FromNode).to_vec();
        routes.extend(pod_address.filter(|route| !routes.contains(route)));
        return routes;
    }
    let mut routes = Vec::from_iter(pod_address);
    if stream == PORT_FORWARD_STREAM {
        routes.extend(LOOPBACK.map(|address| Route::InPod(Arc::clone(&record.uid), address)));
    }
    routes
}

/// Connects by the first route on which a program listens.
pub(super) async fn connect(
    host: &Host,
    runtime: &impl Runtime,
    routes: Vec<Route>,
    port: u16,
) -> Result<Connection, String> {
    let mut failures = Vec::new();
    for route in routes {
        let (Route::FromNode(address) | Route::InPod(_, address)) = route;
        let address = SocketAddr::new(address, port);
        let connecting = async {
            match &route {
                Route::FromNode(_) => host.network.connect(&address.to_string()).await,
                Route::InPod(uid, _) => connect_in_pod(runtime, uid, address).await,
            }
        };
        match timeout(CONNECT_MAX, connecting).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) => failures.push(error.to_string()),
            Err(_) => failures.push(format!("{address} does not answer")),
        }
    }
    failures.dedup();
    Err(format!(
        "nobody listens on port {port} of the pod: {}",
        failures.join("; ")
    ))
}

async fn connect_in_pod(
    runtime: &impl Runtime,
    pod_uid: &str,
    address: SocketAddr,
) -> io::Result<Connection> {
    let namespace = runtime
        .network_namespace(pod_uid)
        .await
        .map_err(io::Error::other)?;
    let socket =
        socket_in(&namespace, address.ip()).map_err(|error| io::Error::other(StreamError::Network(error)))?;
    let stream = socket
        .connect(address)
        .await
        .map_err(|error| io::Error::other(format!("cannot connect to {address} in the pod: {error}")))?;
    stream.set_nodelay(true)?;
    Ok(Connection::new(stream, Peer::unknown(address)))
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

#[cfg(test)]
mod tests {
    use bosun_proto::network::WEBHOOK_STREAM;

    use super::*;
    use crate::pod::new_record;
    use crate::pod::testing::{at, node, pod};

    #[test]
    fn only_port_forward_leads_into_a_pod() {
        for (own_address, node_address, stream, expected) in [
            (
                "10.0.0.2",
                "192.0.2.1",
                PORT_FORWARD_STREAM,
                "10.0.0.2, 127.0.0.1 in u, ::1 in u",
            ),
            ("10.0.0.2", "192.0.2.1", WEBHOOK_STREAM, "10.0.0.2"),
            ("10.0.0.2", "192.0.2.1", "", "10.0.0.2"),
            ("", "192.0.2.1", PORT_FORWARD_STREAM, "127.0.0.1, ::1, 192.0.2.1"),
            ("", "127.0.0.1", "", "127.0.0.1, ::1"),
        ] {
            let mut record = new_record(pod(r#"{"metadata": {"uid": "u"}, "spec": {}}"#), &[], at(0));
            record.pod.status.get_or_insert_default().pod_ip = own_address.to_owned();
            let node = NodeFacts {
                address: node_address.to_owned(),
                ..node()
            };
            let routes = routes(&record, &node, stream)
                .into_iter()
                .map(|route| match route {
                    Route::FromNode(address) => address.to_string(),
                    Route::InPod(uid, address) => format!("{address} in {uid}"),
                });
            assert_eq!(routes.collect::<Vec<_>>().join(", "), expected);
        }
    }
}
