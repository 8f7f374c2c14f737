//! Finds the cluster of a program, and what lets the program in.

use crate::client::Client;
use crate::endpoint::{AddressError, DEFAULT_SERVER, parse_addresses};
use crate::logins::{self, with_tls};
use bosun_host::Host;
use bosun_identity::{ServerTrust, TlsClient};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Why a client cannot be made. The text says what to do.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ConnectError(String);

impl ConnectError {
    pub(crate) fn new(problem: impl std::fmt::Display) -> Self {
        Self(problem.to_string())
    }
}

impl From<AddressError> for ConnectError {
    fn from(error: AddressError) -> Self {
        Self::new(error)
    }
}

impl Client {
    /// A client of the first of these:
    ///
    /// 1. the cluster in the file that `BOSUN_CREDENTIALS` names, see [`Client::from_credentials`]
    /// 2. the servers in `BOSUN_SERVER`, in plain text
    /// 3. a server of this user on this machine, such as `bosun up`
    /// 4. the cluster of the latest `bosun login`
    ///
    /// # Errors
    /// When there is none of them, or a file cannot be read.
    #[expect(clippy::disallowed_methods, reason = "this is the edge of another program")]
    pub async fn connect() -> Result<Self, ConnectError> {
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let host = Host::system();
        if let Some(file) = variable("BOSUN_CREDENTIALS") {
            return Self::from_credentials(file);
        }
        if let Some(addresses) = variable("BOSUN_SERVER") {
            return Ok(Self::new(&host, &parse_addresses(&addresses)?)?);
        }
        // Any user of the machine can listen there.
        let local = host.network.connect_identified(DEFAULT_SERVER).await;
        if local.is_ok_and(|local| {
            matches!(
                local.peer().identity,
                bosun_host::PeerIdentity::LocalUser { is_own: true, .. }
            )
        }) {
            return Ok(Self::new(&host, &[DEFAULT_SERVER.to_owned()])?);
        }
        let folder = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")? + "/.config"));
        let path = PathBuf::from(folder.unwrap_or_default())
            .join("bosun")
            .join(logins::FILE_NAME);
        let file = logins::read(&*host.disk, &path)?.unwrap_or_default();
        let name = file["current-context"].as_str().filter(|name| !name.is_empty());
        let none = "no cluster was found: start `bosun up`, use `bosun login`, or set BOSUN_CREDENTIALS to a file from `bosun invite program`";
        let login = logins::login(&host, &path, &file, name.ok_or_else(|| ConnectError::new(none))?)?;
        Ok(Self::new(&login.host, &login.addresses)?)
    }

    /// A client with the addresses, the certificate and the token in a file that `bosun invite program` has written.
    ///
    /// # Errors
    /// When the file cannot be read, or lacks one of them.
    pub fn from_credentials(file: impl AsRef<Path>) -> Result<Self, ConnectError> {
        let (host, path) = (Host::system(), file.as_ref());
        let wrong = |problem: String| {
            ConnectError(format!(
                "{}: {problem}; `bosun invite program NAME` prints such a file",
                path.display()
            ))
        };
        let file = logins::read(&*host.disk, path)?.ok_or_else(|| wrong("there is no such file".into()))?;
        let text = |field: &str| {
            file[field]
                .as_str()
                .ok_or_else(|| wrong(format!("it has no {field}")))
        };
        let servers = file["servers"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str);
        let servers: Vec<String> = servers.map(str::to_owned).collect();
        let tls = TlsClient {
            trust: ServerTrust::Authority(text("ca")?.to_owned()),
            key: None,
        };
        let host = with_tls(&host, &tls).map_err(|error| wrong(format!("ca: {error}")))?;
        let client = Self::new(&host, &servers).map_err(|error| wrong(format!("servers: {error}")))?;
        client.with_token(text("token")?)
    }
}
