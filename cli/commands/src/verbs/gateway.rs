//! Owns `bosun gateway`: one address that leads to a living server, because kubectl knows only one. docker-compose.yml uses it.
//!
//! It passes on bytes, so TLS and authentication stay between the client and the server. It keeps to one server as long as that answers,
//! because a link to the web page and its session are valid only at the server that made them.

use anyhow::Result;
use bosun_host::{Connection, Host};
use clap::Args as ClapArgs;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy, copy_buf, split};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Further clients wait until a connection has ended.
const CONNECTIONS_MAX: usize = 4096;
/// How long one attempt to reach a server may take. The address of a server that has just died does not answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A server that sends nothing on a new connection for this long may hang. Its kernel accepts connections even then.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// After this many attempts, the client's connection is closed.
const ATTEMPTS_MAX: usize = 3;
/// How long accepting rests after an error.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The arguments of `gateway`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// Where to listen
    #[arg(long, value_name = "IP:PORT")]
    listen: SocketAddr,
    /// A name that has the addresses of the servers, which are on other machines
    #[arg(long, value_name = "NAME:PORT")]
    to: String,
}

/// Serves clients until the process is ended.
pub async fn run(host: &Host, args: Args) -> Result<()> {
    let listener = host.network.listen(args.listen).await?;
    let chosen = watch::Sender::new(None);
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok(client) => {
                    bosun_host::spawn_in(&mut connections, forward(host.clone(), client, args.to.clone(), chosen.clone()));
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

/// Connects a client to the `chosen` server. If there is none, chooses one of `servers`.
async fn forward(host: Host, client: Connection, servers: String, chosen: watch::Sender<Option<SocketAddr>>) {
    // Another connection may have chosen the next server already.
    let give_up = |server: Option<SocketAddr>| {
        chosen.send_modify(|chosen| *chosen = chosen.filter(|chosen| Some(*chosen) != server));
    };
    for _ in 0..ATTEMPTS_MAX {
        let known = *chosen.borrow();
        let target = known.map_or_else(|| servers.clone(), |address| address.to_string());
        // A server on loopback would take every client for the user of this program.
        if let Ok(Ok(server)) = timeout(CONNECT_TIMEOUT, host.network.connect(&target)).await
            && !server.peer().address.ip().to_canonical().is_loopback()
        {
            let reached = Some(server.peer().address);
            chosen.send_modify(|chosen| *chosen = chosen.or(reached));
            // After an error, each side sees its connection close.
            drop(relay(client, server, || give_up(reached)).await);
            return;
        }
        give_up(known);
    }
    tracing::warn!(servers, "cannot reach a server on another machine");
}

/// Copies in both directions. Calls `on_silence` if the server's first byte takes longer than [`ANSWER_TIMEOUT`].
async fn relay(client: Connection, server: Connection, on_silence: impl FnOnce()) -> io::Result<()> {
    // The client speaks first, and may keep a connection idle.
    let mut client = BufReader::new(client);
    client.fill_buf().await?;
    let (mut from_client, mut to_client) = split(client);
    let (from_server, mut to_server) = split(server);
    let requests = async {
        copy(&mut from_client, &mut to_server).await?;
        to_server.shutdown().await
    };
    let responses = async {
        let mut from_server = BufReader::new(from_server);
        if timeout(ANSWER_TIMEOUT, from_server.fill_buf()).await.is_err() {
            on_silence();
        }
        copy_buf(&mut from_server, &mut to_client).await?;
        to_client.shutdown().await
    };
    tokio::try_join!(requests, responses).map(drop)
}
