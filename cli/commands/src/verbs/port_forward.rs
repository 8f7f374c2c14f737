//! Owns `bosun port-forward`: ports of this machine that lead to a pod's.

use super::exec::{running_pod, start_of};
use super::ownership::parse_pod_or_owner;
use crate::command_context::CommandContext;
use crate::failure::{render, render_api};
use crate::output::terminal::print_line;
use crate::signals::Stop;
use anyhow::{Context as _, Result};
use bosun_client::{ApiError, Client, StreamReceiver, StreamSender};
use bosun_core::kinds::service;
use bosun_host::{Connection, Listener as Sockets};
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DataEnd, DialogueStart};
use bosun_proto::core_v1::{Pod, Service};
use bosun_proto::{Kind, Resource as _};
use bytes::BytesMut;
use clap::Args as ClapArgs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf, split};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Connections that are forwarded at once, over all ports.
const CONNECTIONS_MAX: usize = 256;
/// How long accepting rests after an error.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Bytes read at once.
const READ_BYTES: usize = 32 << 10;

/// The arguments of `port-forward`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun port-forward web-x7k2p 8080:80\n  bosun port-forward deploy/web :80 5432\n  bosun port-forward svc/web 8080:80"
)]
pub struct Args {
    /// A pod, or KIND/NAME of what owns or selects pods: job/x, deploy/x, svc/x
    #[arg(value_name = "POD")]
    what: String,
    /// A port of the pod or Service, with the local one in front if that is another; :PORT takes any free one
    #[arg(required = true, value_name = "[LOCAL:]PORT", value_parser = parse_ports)]
    ports: Vec<Ports>,
    /// Where to listen
    #[arg(long, value_name = "IP", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    address: IpAddr,
}

/// A pair of ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ports {
    /// 0 takes any free one.
    local: u16,
    remote: u16,
}

fn parse_ports(text: &str) -> Result<Ports, String> {
    let wrong = || "write [LOCAL:]PORT with ports from 1 to 65535, for example 8080:80".to_owned();
    let port = |text: &str| {
        text.parse()
            .ok()
            .filter(|port: &u16| *port != 0)
            .ok_or_else(wrong)
    };
    match text.split_once(':') {
        None => port(text).map(|port| Ports {
            local: port,
            remote: port,
        }),
        Some((local, remote)) => Ok(Ports {
            local: if local.is_empty() { 0 } else { port(local)? },
            remote: port(remote)?,
        }),
    }
}

/// Forwards connections until SIGINT or SIGTERM, or until the cluster refuses the user.
pub async fn run(context: &CommandContext, mut args: Args) -> Result<()> {
    let stop = Stop::listen();
    let client = context.client()?;
    let pod = running_pod(context, &client, &args.what).await?;
    let key = parse_pod_or_owner(context, &args.what)?;
    if key.kind == Kind::Service {
        let service = client.get_as::<Service>(&key.namespace, &key.name).await?;
        for ports in &mut args.ports {
            ports.remote = target_port(&service, ports.remote, &pod)?;
        }
    }
    let start = start_of(&pod);
    check_right(&client, &start).await?;
    let mut ways = JoinSet::new();
    for Ports { local, remote } in args.ports {
        let address = SocketAddr::new(args.address, local);
        let sockets = context.host.network.listen(address).await?;
        print_line(&format!(
            "{} leads to port {remote} of pod {}",
            sockets.address(),
            start.pod
        ))?;
        let start = DialogueStart {
            port: remote.into(),
            ..start.clone()
        };
        bosun_host::spawn_in(&mut ways, serve(context.clone(), sockets, start));
    }
    tokio::select! {
        () = stop.requested() => Ok(()),
        Some(refusal) = ways.join_next() => Err(refusal?.into()),
    }
}

/// The port of the pod to which a TCP port of the Service leads.
fn target_port(service: &Service, number: u16, pod: &Pod) -> Result<u16> {
    let name = &service.metadata().name;
    let mut ports = service::spec(service).ports.iter();
    let port = ports.find(|port| port.port == i32::from(number) && port.protocol == "TCP");
    let port = port.with_context(|| {
        format!("service/{name} has no TCP port {number}; `bosun get service {name}` shows its ports")
    })?;
    let target = service::target_port(port, pod).with_context(|| {
        format!(
            "pod {} lacks the targetPort of port {number}; see `bosun describe service {name}`",
            pod.metadata().name
        )
    })?;
    Ok(target.try_into()?)
}

/// Lets the servers decide whether the user may forward ports of the pod, before anything listens. The port is 0 here, which they
/// refuse after that, so nothing connects to the pod.
async fn check_right(client: &Client, start: &DialogueStart) -> Result<(), ApiError> {
    match client.port_forward(start.clone()).await {
        Err(error) if is_about_user(&error) => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Whether the cluster refuses the user, and not only this connection.
fn is_about_user(error: &ApiError) -> bool {
    matches!(error.reason(), Some("Forbidden" | "Unauthorized"))
}

/// Forwards every connection to a local port. Returns only if the cluster refuses the user, so that no connection would work.
async fn serve(context: CommandContext, sockets: Box<dyn Sockets>, start: DialogueStart) -> ApiError {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = sockets.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok(connection) => {
                    let forwarding = forward_or_refuse(context.clone(), connection, start.clone());
                    bosun_host::spawn_in(&mut connections, forwarding);
                }
                Err(error) => {
                    context.terminal.error(&format!("cannot take a connection: {error}"));
                    sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(ended) = connections.join_next() => {
                if let Ok(Some(refusal)) = ended {
                    return refusal;
                }
            }
        }
    }
}

/// Forwards one connection, and prints why that has failed. Returns the error instead if the cluster refuses the user.
async fn forward_or_refuse(
    context: CommandContext,
    connection: Connection,
    start: DialogueStart,
) -> Option<ApiError> {
    let forwarded = async { Box::pin(forward_connection(context.client()?, connection, start)).await };
    let error = match forwarded.await.err()?.downcast::<ApiError>() {
        Ok(error) => context.refusal_after(&error).await.unwrap_or(error),
        Err(error) => {
            context.terminal.error(&render(&error));
            return None;
        }
    };
    if is_about_user(&error) {
        return Some(error);
    }
    context.terminal.error(&render_api(&error));
    None
}

/// Forwards one connection to its end. It has a connection to the servers of its own, so that one that nobody reads does not
/// hold up the others.
async fn forward_connection(client: Client, connection: Connection, start: DialogueStart) -> Result<()> {
    let (sender, receiver) = client.port_forward(start).await?;
    let (reader, writer) = split(connection);
    tokio::select! {
        written = write_output(writer, receiver) => written,
        () = send_input(reader, sender) => Ok(()),
    }
}

/// Sends what the local client writes to the pod. Returns only if the client's connection breaks.
async fn send_input(mut reader: ReadHalf<Connection>, sender: StreamSender) {
    loop {
        let mut buffer = BytesMut::with_capacity(READ_BYTES);
        let input = match reader.read_buf(&mut buffer).await {
            Ok(0) => Input::End(DataEnd {}),
            Ok(_) => Input::Data(buffer.freeze()),
            Err(_) => return,
        };
        let is_end = matches!(input, Input::End(_));
        if sender.send(input).await.is_err() || is_end {
            // The output may go on.
            return std::future::pending().await;
        }
    }
}

/// Writes the pod's output to the local client, until the stream ends or the client stops reading.
async fn write_output(mut writer: WriteHalf<Connection>, mut receiver: StreamReceiver) -> Result<()> {
    while let Some(said) = receiver.next().await? {
        let written = match said {
            Output::Data(data) => writer.write_all(&data).await,
            Output::End(_) => writer.shutdown().await,
            Output::Stderr(_) | Output::ExitCode(_) => Ok(()),
        };
        if written.is_err() {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Ports, parse_ports};

    #[test]
    fn ports() {
        let fine = |text| parse_ports(text).unwrap();
        assert_eq!(
            fine("80"),
            Ports {
                local: 80,
                remote: 80
            }
        );
        assert_eq!(
            fine("8080:80"),
            Ports {
                local: 8080,
                remote: 80
            }
        );
        assert_eq!(fine(":80"), Ports { local: 0, remote: 80 });
        for wrong in ["", ":", "0", "80:", "0:80", "a", "70000", "1:2:3"] {
            assert!(parse_ports(wrong).unwrap_err().contains("8080:80"), "{wrong}");
        }
    }
}
