//! Converts the probes and hooks of a pod's spec into actions. [`crate::container_tasks`] runs them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::Duration;

use bosun_proto::core_v1::{
    Container, ExecAction, GrpcAction, HttpGetAction, LifecycleHandler, ProbeHandler, TcpSocketAction,
};
use bosun_proto::scalars::IntOrString;

use super::environment::{ExpandedBytes, expand, expand_command};

/// An action of a probe or a hook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// A command with the container's environment and files.
    Exec(Vec<OsString>),
    /// An HTTP request. A status from 200 to 399 is a success.
    HttpGet(HttpGet),
    /// A TCP connection. Opening it is enough.
    Connect {
        /// `HOST:PORT`.
        address: String,
    },
    /// The gRPC health service.
    Grpc {
        /// `HOST:PORT`.
        address: String,
        /// The service; empty for the whole server.
        service: String,
    },
    /// Wait this long.
    Sleep(Duration),
    /// The spec is wrong. This always fails, for this reason.
    Impossible(String),
}

/// An HTTP request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpGet {
    /// Whether it is sent with TLS.
    pub scheme: Scheme,
    /// A name or an IP address.
    pub host: String,
    /// The port.
    pub port: u16,
    /// The path with the query.
    pub path: String,
    /// The names and values of headers, in order.
    pub headers: Vec<(String, String)>,
}

/// The protocol of an HTTP request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Plain text.
    Http,
    /// TLS, with any certificate.
    Https,
    /// TLS, or plain text if the program answers in that. Source: the hooks of the kubelet.
    HttpsOrHttp,
}

/// The action of a probe. `address` is the pod's.
pub(super) fn of_probe(handler: &ProbeHandler, container: &Container, address: &str) -> Action {
    if let Some(exec) = &handler.exec {
        return probe_command(exec, container).map_or_else(Action::Impossible, Action::Exec);
    }
    let action = if let Some(get) = &handler.http_get {
        http_get(get, container, address, Scheme::Https)
    } else if let Some(socket) = &handler.tcp_socket {
        connect(socket, container, address)
    } else if let Some(GrpcAction { port, service, .. }) = &handler.grpc {
        port_number(i64::from(*port)).map(|port| Action::Grpc {
            address: join(address, port),
            service: service.clone().unwrap_or_default(),
        })
    } else {
        Err("the probe has no action".to_owned())
    };
    action.unwrap_or_else(Action::Impossible)
}

/// The command of a probe, with the plain variables of its container replaced.
fn probe_command(exec: &ExecAction, container: &Container) -> Result<Vec<OsString>, String> {
    let plain = container
        .env
        .iter()
        .filter(|variable| variable.value_from.is_none());
    let (mut values, mut bytes) = (BTreeMap::new(), ExpandedBytes::default());
    for variable in plain {
        let value = expand(&variable.value, &values, &mut bytes)?;
        values.insert(variable.name.clone(), value);
    }
    expand_command(exec.command.iter(), &values)
}

/// The action of a hook. `address` is the pod's.
pub(super) fn of_hook(handler: &LifecycleHandler, container: &Container, address: &str) -> Action {
    let action = if let Some(ExecAction { command }) = &handler.exec {
        Ok(Action::Exec(command.iter().map(OsString::from).collect()))
    } else if let Some(get) = &handler.http_get {
        http_get(get, container, address, Scheme::HttpsOrHttp)
    } else if let Some(socket) = &handler.tcp_socket {
        connect(socket, container, address)
    } else if let Some(sleep) = &handler.sleep {
        let seconds = u64::try_from(sleep.seconds).unwrap_or(0);
        Ok(Action::Sleep(Duration::from_secs(seconds)))
    } else {
        Err("the hook has no action".to_owned())
    };
    action.unwrap_or_else(Action::Impossible)
}

/// `https` is what the scheme HTTPS means.
fn http_get(
    get: &HttpGetAction,
    container: &Container,
    address: &str,
    https: Scheme,
) -> Result<Action, String> {
    let port = port(get.port.as_ref(), container)?;
    let host = host(&get.host, address);
    let scheme = if get.scheme.eq_ignore_ascii_case("https") {
        https
    } else {
        Scheme::Http
    };
    let path = if get.path.starts_with('/') {
        get.path.clone()
    } else {
        format!("/{}", get.path)
    };
    let headers = get.http_headers.iter();
    Ok(Action::HttpGet(HttpGet {
        scheme,
        host,
        port,
        path,
        headers: headers
            .map(|header| (header.name.clone(), header.value.clone()))
            .collect(),
    }))
}

fn connect(socket: &TcpSocketAction, container: &Container, address: &str) -> Result<Action, String> {
    let port = port(socket.port.as_ref(), container)?;
    Ok(Action::Connect {
        address: join(&host(&socket.host, address), port),
    })
}

fn host(stated: &str, address: &str) -> String {
    let host = if stated.is_empty() { address } else { stated };
    host.to_owned()
}

/// `HOST:PORT`, with brackets around an IPv6 address.
pub fn join(host: &str, port: u16) -> String {
    if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

fn port(stated: Option<&IntOrString>, container: &Container) -> Result<u16, String> {
    let stated = stated.ok_or("no port is given")?;
    match stated.as_text() {
        None => port_number(i64::from(stated.int_val)),
        Some(name) => {
            let named = container.ports.iter().find(|port| port.name == name);
            let named =
                named.ok_or_else(|| format!("port {name:?} is not in the container's list of ports"))?;
            port_number(i64::from(named.container_port))
        }
    }
}

fn port_number(number: i64) -> Result<u16, String> {
    let port = u16::try_from(number).ok().filter(|port| *port != 0);
    port.ok_or_else(|| format!("port {number} is out of range: use 1 to 65535"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(handler: &str) -> Action {
        let container: Container = serde_json::from_str(
            r#"{"name": "a", "ports": [{"name": "web", "containerPort": 8080}],
                "env": [{"name": "A", "value": "1"}, {"name": "B", "value": "$(A)2"}]}"#,
        )
        .unwrap();
        let handler: ProbeHandler = serde_json::from_str(handler).unwrap();
        of_probe(&handler, &container, "10.0.0.1")
    }

    #[test]
    fn ports_may_have_names_and_the_default_host_is_the_pod() {
        let connect = |address: &str| Action::Connect {
            address: address.to_owned(),
        };
        assert_eq!(
            check(r#"{"tcpSocket": {"port": "web"}}"#),
            connect("10.0.0.1:8080")
        );
        assert_eq!(
            check(r#"{"tcpSocket": {"port": 5, "host": "::1"}}"#),
            connect("[::1]:5")
        );
        assert!(matches!(
            check(r#"{"tcpSocket": {"port": "other"}}"#),
            Action::Impossible(reason) if reason.contains("\"other\"")
        ));
        let get = r#"{"httpGet": {"port": 80, "path": "a?b", "httpHeaders": [{"name": "X", "value": "y"}]}}"#;
        let Action::HttpGet(get) = check(get) else {
            panic!("an HTTP request")
        };
        assert_eq!(
            (get.path.as_str(), get.headers),
            ("/a?b", vec![("X".to_owned(), "y".to_owned())])
        );
        assert!(matches!(
            check(r#"{"httpGet": {"port": 443, "scheme": "HTTPS"}}"#),
            Action::HttpGet(HttpGet {
                scheme: Scheme::Https,
                ..
            })
        ));
    }

    #[test]
    fn commands_of_probes_can_use_plain_variables() {
        let expected = ["x", "12", "$(C)"].map(OsString::from).to_vec();
        assert_eq!(
            check(r#"{"exec": {"command": ["x", "$(B)", "$(C)"]}}"#),
            Action::Exec(expected)
        );
    }
}
