//! Reads the contexts that `bosun login` writes, for [`Client::connect`](crate::Client::connect) and for `bosun` itself. The file is
//! a kubeconfig.

use crate::connect::ConnectError;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bosun_host::{Disk, Host};
use bosun_identity::{ClientKey, IdentityError, KeyDigest, ServerTrust, TlsClient, TlsNetwork};
use serde_json::Value;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The name of the file in the folder of the user's settings.
pub const FILE_NAME: &str = "config";
/// The extension of a cluster that has the addresses of all servers.
pub const SERVERS: &str = "bosun.dev/servers";

/// The cluster of a context, and the way to connect to it.
#[derive(Clone, Debug)]
pub struct Login {
    /// The name of the context.
    pub name: String,
    /// Where the servers are.
    pub addresses: Vec<String>,
    /// The namespace to work in, if the context names one.
    pub namespace: Option<String>,
    /// This machine, with a network that speaks TLS with the servers.
    pub host: Host,
    /// By what the cluster knows the person's key.
    pub key: Option<KeyDigest>,
}

/// The object in a file of YAML or JSON; `None` if there is no such file.
pub fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Value>, ConnectError> {
    let wrong = |problem: String| ConnectError::new(format!("cannot read {}: {problem}", path.display()));
    let content = match disk.read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        content => content.map_err(|error| wrong(error.to_string()))?,
    };
    let documents = bosun_yaml::decode(&content).and_then(|text| bosun_yaml::documents(&text));
    let documents = documents.map_err(|error| wrong(format!("line {}: {}", error.line, error.message)))?;
    let file = documents
        .first()
        .map(bosun_yaml::YamlNode::to_json)
        .filter(Value::is_object);
    file.map(Some)
        .ok_or_else(|| wrong("it is not a configuration as Bosun writes it".into()))
}

/// The context of this name in the `file` from `path`, ready to connect.
pub fn login(host: &Host, path: &Path, file: &Value, name: &str) -> Result<Login, ConnectError> {
    let failed =
        |problem: String| ConnectError::new(format!("context {name:?} in {}: {problem}", path.display()));
    let wrong = |field: &str| failed(format!("{field} is missing or malformed"));
    let part = |kind: &str, name: Option<&str>| {
        let mut items = file[format!("{kind}s")].as_array().into_iter().flatten();
        let item = items.find(|item| item["name"].as_str() == name);
        item.map(|item| &item[kind]).ok_or_else(|| wrong(kind))
    };
    let context = part("context", Some(name))?;
    let cluster = part("cluster", context["cluster"].as_str())?;
    let user = part("user", context["user"].as_str())?;
    let decoded = |part: &Value, field: &str| text(&part[field]).ok_or_else(|| wrong(field));
    let server = cluster["server"].as_str().ok_or_else(|| wrong("server"))?;
    let (address, host, key) = match server.strip_prefix("https://") {
        None => (server.trim_start_matches("http://"), host.clone(), None),
        Some(address) => {
            let trust = ServerTrust::Authority(decoded(cluster, "certificate-authority-data")?);
            let pem = [
                decoded(user, "client-key-data")?,
                decoded(user, "client-certificate-data")?,
            ];
            let key = ClientKey::from_pem(&pem.join("\n")).map_err(|error| failed(error.to_string()))?;
            let digest = key.digest();
            let host = with_tls(
                host,
                &TlsClient {
                    trust,
                    key: Some(key),
                },
            );
            (
                address,
                host.map_err(|error| failed(error.to_string()))?,
                Some(digest),
            )
        }
    };
    let mut addresses = vec![address.trim_end_matches('/').to_owned()];
    // The first may have been changed with `kubectl config`.
    for other in servers_of(cluster) {
        if !addresses.contains(&other) {
            addresses.push(other);
        }
    }
    Ok(Login {
        name: name.to_owned(),
        addresses,
        namespace: context["namespace"].as_str().map(str::to_owned),
        host,
        key,
    })
}

/// The same machine, with a network that speaks TLS with servers.
pub fn with_tls(host: &Host, tls: &TlsClient) -> Result<Host, IdentityError> {
    Ok(Host {
        network: TlsNetwork::new(Arc::clone(&host.network), tls)?,
        ..host.clone()
    })
}

/// The addresses in the extension of a cluster.
fn servers_of(cluster: &Value) -> Vec<String> {
    let extensions = cluster["extensions"].as_array().into_iter().flatten();
    let mut ours = extensions.filter(|extension| extension["name"] == SERVERS);
    let addresses = ours
        .next()
        .and_then(|extension| extension["extension"]["addresses"].as_array());
    let texts = addresses.into_iter().flatten().filter_map(Value::as_str);
    texts.map(str::to_owned).collect()
}

/// The text of a field in base64.
fn text(field: &Value) -> Option<String> {
    let bytes = BASE64_STANDARD.decode(field.as_str()?).ok()?;
    String::from_utf8(bytes).ok()
}
