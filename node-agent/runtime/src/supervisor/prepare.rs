//! Prepares a container, on a connection of its own: both sides. A pull may take long. It is cancelled when the
//! agent disconnects.

use std::time::Duration;

use bosun_proto::supervisor::preparedness::Result as PrepareResult;
use bosun_proto::supervisor::{self as wire, FromAgent, PrepareQuery, Preparedness};

use super::message_stream::MessageStream;
use super::messages::{decode_alias, decode_id, encode_alias, encode_id};
use crate::prepare::{
    Credential, PodBridge, PortMapping, Preparation, PrepareError, Prepared, PullPolicy, SandboxSpec,
};

/// The supervisor's side.
pub(super) async fn serve(
    mut stream: MessageStream,
    prepared: impl Future<Output = Result<Prepared, PrepareError>>,
) {
    let result = tokio::select! {
        result = prepared => result,
        // The agent sends nothing more, so this is the end of the connection.
        ended = stream.get::<FromAgent>() => {
            tracing::trace!(?ended, "a preparation was cancelled");
            return;
        }
    };
    let result = match result {
        Ok(prepared) => PrepareResult::Prepared(wire::Prepared {
            address: prepared.address,
            image_id: prepared.image_id,
            image_user: prepared.image_user,
            pulled_in: prepared
                .pulled_in
                .map(|time| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)),
            ignored_sysctls: prepared.ignored_sysctls,
        }),
        Err(PrepareError::NoImage) => PrepareResult::NoImage(wire::NoImage {}),
        Err(PrepareError::Absent(error) | PrepareError::Pull(error)) => PrepareResult::PullError(error),
        Err(PrepareError::Other(error)) => PrepareResult::Error(error),
    };
    stream.put(&Preparedness { result: Some(result) });
    drop(stream.flush().await);
}

/// The agent's side.
pub(super) async fn read(mut stream: MessageStream) -> Result<Prepared, PrepareError> {
    let response = stream.get::<Preparedness>().await;
    let response = response.map_err(|error| {
        PrepareError::Other(format!(
            "cannot read from the supervisor of the containers: {error}"
        ))
    })?;
    match response.and_then(|response| response.result) {
        Some(PrepareResult::Prepared(prepared)) => Ok(Prepared {
            address: prepared.address,
            image_id: prepared.image_id,
            image_user: prepared.image_user,
            has_entrypoint: false,
            pulled_in: prepared.pulled_in.map(Duration::from_nanos),
            ignored_sysctls: prepared.ignored_sysctls,
        }),
        Some(PrepareResult::NoImage(_)) => Err(PrepareError::NoImage),
        Some(PrepareResult::PullError(error)) => Err(PrepareError::Pull(error)),
        Some(PrepareResult::Error(error)) => Err(PrepareError::Other(error)),
        None => Err(PrepareError::Other(
            "the supervisor of the containers is ending; retrying".to_owned(),
        )),
    }
}

pub(super) fn encode_query(preparation: Preparation) -> PrepareQuery {
    let SandboxSpec {
        namespace,
        pod,
        hostname,
        host_network,
        host_pid,
        privileged,
        several_containers,
        uses_api,
        bridge,
        host_aliases,
        ports,
        sysctls,
    } = preparation.sandbox;
    let port = |mapping: PortMapping| wire::PortMapping {
        host_address: mapping.host_address,
        host_port: mapping.host_port.into(),
        port: mapping.port.into(),
        protocol: mapping.protocol,
    };
    let pull = match preparation.pull {
        PullPolicy::Never => wire::Pull::Never,
        PullPolicy::IfMissing => wire::Pull::IfMissing,
        PullPolicy::Always => wire::Pull::Always,
    };
    let credential = |credential: Credential| wire::Credential {
        server: credential.server,
        username: credential.username,
        password: credential.password,
    };
    PrepareQuery {
        id: Some(encode_id(&preparation.id)),
        image: preparation.image,
        pull: pull.into(),
        namespace,
        pod,
        hostname,
        host_network,
        host_pid,
        privileged,
        several_containers,
        uses_api,
        sysctls,
        pod_cidr: bridge
            .map(|bridge| bridge.pod_cidr.to_string())
            .unwrap_or_default(),
        mtu: bridge.map_or(0, |bridge| bridge.mtu),
        host_aliases: host_aliases.into_iter().map(encode_alias).collect(),
        ports: ports.into_iter().map(port).collect(),
        credentials: preparation.credentials.into_iter().map(credential).collect(),
    }
}

pub(super) fn decode_query(query: PrepareQuery) -> Preparation {
    let pull = match query.pull() {
        wire::Pull::Never => PullPolicy::Never,
        wire::Pull::IfMissing => PullPolicy::IfMissing,
        wire::Pull::Always => PullPolicy::Always,
    };
    let port = |mapping: wire::PortMapping| {
        Some(PortMapping {
            host_address: mapping.host_address,
            host_port: mapping.host_port.try_into().ok()?,
            port: mapping.port.try_into().ok()?,
            protocol: mapping.protocol,
        })
    };
    let credential = |credential: wire::Credential| Credential {
        server: credential.server,
        username: credential.username,
        password: credential.password,
        // Only the image store needs it, and that is in the agent.
        secret_uid: None,
    };
    Preparation {
        id: decode_id(query.id),
        image: query.image,
        image_only: false,
        pull,
        credentials: query.credentials.into_iter().map(credential).collect(),
        sandbox: SandboxSpec {
            namespace: query.namespace,
            pod: query.pod,
            hostname: query.hostname,
            host_network: query.host_network,
            host_pid: query.host_pid,
            privileged: query.privileged,
            several_containers: query.several_containers,
            uses_api: query.uses_api,
            sysctls: query.sysctls,
            bridge: query.pod_cidr.parse().ok().map(|pod_cidr| PodBridge {
                pod_cidr,
                mtu: query.mtu,
            }),
            host_aliases: query.host_aliases.into_iter().map(decode_alias).collect(),
            ports: query.ports.into_iter().filter_map(port).collect(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preparation_comes_out_as_it_went_in() {
        let preparation = Preparation {
            image: "i".to_owned(),
            pull: PullPolicy::Never,
            credentials: vec![Credential {
                server: "s".to_owned(),
                username: "u".to_owned(),
                password: "p".to_owned(),
                secret_uid: None,
            }],
            sandbox: SandboxSpec {
                namespace: "n".to_owned(),
                pod: "p".to_owned(),
                hostname: "h".to_owned(),
                host_network: true,
                host_pid: true,
                privileged: true,
                several_containers: true,
                uses_api: true,
                sysctls: [("a.b".to_owned(), "1".to_owned())].into(),
                bridge: Some(PodBridge {
                    pod_cidr: "10.192.1.0/24".parse().unwrap(),
                    mtu: 1420,
                }),
                host_aliases: vec![crate::hosts_file::HostAlias {
                    address: "::1".to_owned(),
                    names: vec!["a".to_owned()],
                }],
                ports: vec![PortMapping {
                    host_address: "::1".to_owned(),
                    host_port: 8080,
                    port: 80,
                    protocol: "TCP".to_owned(),
                }],
            },
            ..Preparation::default()
        };
        assert_eq!(decode_query(encode_query(preparation.clone())), preparation);
    }
}
