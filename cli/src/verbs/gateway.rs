//! Owns `bosun gateway`: one address that leads to a living server, because kubectl knows only one. docker-compose.yml uses it.
//!
//! It passes on bytes, so TLS and authentication stay between the client and the server.

use anyhow::Result;
use bosun_host::{Connection, Host};
use clap::Args as ClapArgs;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::copy_bidirectional;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Further clients wait until a connection has ended.
const CONNECTIONS_MAX: usize = 4096;
/// How long one attempt to reach a server may take. The address of a server that has just died does not answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// After this many attempts, the client's connection is closed.
const ATTEMPTS_MAX: usize = 3;
/// How long accepting rests after an error.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The arguments of `gateway`.
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// Where to listen
    #[arg(long, value_name = "IP:PORT")]
    listen: SocketAddr,
    /// A name that has the addresses of the servers, which are on other machines
    #[arg(long, value_name = "NAME:PORT")]
    to: String,
}

/// Serves clients until the process is ended.
pub(crate) async fn run(host: &Host, args: Args) -> Result<()> {
    let listener = host.network.listen(args.listen).await?;
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok(client) => {
                    bosun_host::spawn_in(&mut connections, forward(host.clone(), client, args.to.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(_ended) = connections.join_next() => {}
        }
    }
}

async fn forward(host: Host, mut client: Connection, servers: String) {
    for _ in 0..ATTEMPTS_MAX {
        // A server on loopback would take every client for the user of this program.
        if let Ok(Ok(mut server)) = timeout(CONNECT_TIMEOUT, host.network.connect(&servers)).await
            && !server.peer().address.ip().to_canonical().is_loopback()
        {
            // After an error, each side sees its connection close.
            drop(copy_bidirectional(&mut client, &mut server).await);
            return;
        }
    }
    tracing::warn!(servers, "cannot reach a server on another machine");
}
