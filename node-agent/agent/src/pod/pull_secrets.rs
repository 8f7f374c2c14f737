//! Finds the credentials for an image in the Secrets that `imagePullSecrets` names.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::Pod;
use bosun_runtime::Credential;
use serde::Deserialize;

use super::image_name;
use super::settings::{Entries, KnownSettings, SettingsKind};

/// The names of Docker Hub, the registry of images without one.
const DOCKER_HUB: [&str; 3] = ["docker.io", "index.docker.io", "registry-1.docker.io"];

/// The credentials for an image.
#[derive(Debug, Default)]
pub struct PullCredentials {
    /// Those for the longest matching path first.
    pub credentials: Vec<Credential>,
    /// The names of Secrets that do not exist or have no credentials.
    pub missing: Vec<String>,
}

/// The file that `docker login` writes.
#[derive(Deserialize)]
struct DockerConfig {
    auths: BTreeMap<String, Login>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Login {
    username: String,
    password: String,
    /// `NAME:PASSWORD` in base64. Used if the others are empty.
    auth: String,
}

/// The pod's credentials for an image.
pub fn find(pod: &Pod, image: &str, settings: &KnownSettings) -> PullCredentials {
    let secrets = pod.spec.iter().flat_map(|spec| &spec.image_pull_secrets);
    find_in(
        &pod.metadata().namespace,
        secrets.map(|secret| &secret.name),
        image,
        settings,
    )
}

/// The credentials for an image in the Secrets with these names.
pub fn find_in<'a>(
    namespace: &str,
    secrets: impl IntoIterator<Item = &'a String>,
    image: &str,
    settings: &KnownSettings,
) -> PullCredentials {
    let mut found = PullCredentials::default();
    let (host, path) = image_name::registry_and_path(image);
    let mut fitting = Vec::new();
    for secret in secrets {
        let entries = settings.find(SettingsKind::Secret, namespace, secret);
        let Some(logins) = entries.and_then(logins) else {
            found.missing.push(format!("{secret:?}"));
            continue;
        };
        let secret_uid = entries.and_then(|entries| entries.secret_uid.as_deref());
        for (registry, login) in logins {
            let registry = registry
                .split_once("://")
                .map_or(registry.as_str(), |(_, rest)| rest);
            let (server, prefix) = registry.split_once('/').unwrap_or((registry, ""));
            // Old clients append the version of the protocol.
            let prefix = prefix.trim_end_matches('/');
            let prefix = if matches!(prefix, "v1" | "v2") { "" } else { prefix };
            let is_below = prefix.is_empty()
                || path
                    .strip_prefix(prefix)
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
            if is_meant(server, host)
                && is_below
                && let Some(credential) = login.credential(host, secret_uid)
            {
                fitting.push((prefix.len(), credential));
            }
        }
    }
    fitting.sort_by_key(|(exactness, _)| std::cmp::Reverse(*exactness));
    found.credentials = fitting.into_iter().map(|(_, credential)| credential).collect();
    found
}

fn logins(entries: &Entries) -> Option<BTreeMap<String, Login>> {
    if let Some(config) = entries.file(".dockerconfigjson") {
        let config: DockerConfig = serde_json::from_slice(config).ok()?;
        return Some(config.auths);
    }
    serde_json::from_slice(entries.file(".dockercfg")?).ok()
}

/// Whether a login for `server` is valid for `host`. In `server`, a `*` matches any part of a label. Source: the
/// kubelet.
fn is_meant(server: &str, host: &str) -> bool {
    if DOCKER_HUB.contains(&server) {
        return DOCKER_HUB.contains(&host);
    }
    let (name, port) = server.split_once(':').unwrap_or((server, ""));
    let (other, other_port) = host.split_once(':').unwrap_or((host, ""));
    let parts = name.split('.').zip(other.split('.'));
    port == other_port
        && name.split('.').count() == other.split('.').count()
        && parts.into_iter().all(|(part, other)| match part.split_once('*') {
            Some((begin, end)) => {
                other.len() >= begin.len() + end.len() && other.starts_with(begin) && other.ends_with(end)
            }
            None => part == other,
        })
}

impl Login {
    fn credential(self, server: &str, secret_uid: Option<&str>) -> Option<Credential> {
        let (username, password) = if self.username.is_empty() {
            let both = String::from_utf8(STANDARD.decode(self.auth.trim()).ok()?).ok()?;
            let (username, password) = both.split_once(':')?;
            (username.to_owned(), password.trim_end_matches('\0').to_owned())
        } else {
            (self.username, self.password)
        };
        Some(Credential {
            server: server.to_owned(),
            username,
            password,
            secret_uid: secret_uid.map(str::to_owned),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::settings::SettingsKey;
    use crate::pod::testing::pod;

    fn users(image: &str, key: &str, content: &str) -> (Vec<String>, usize) {
        let mut settings = KnownSettings::default();
        let secret = SettingsKey {
            kind: SettingsKind::Secret,
            namespace: "n".to_owned(),
            name: "s".to_owned(),
        };
        let data = BTreeMap::from([(key.to_owned(), content.to_owned().into())]);
        let entries = Entries {
            data,
            secret_uid: Some("uid".to_owned()),
            ..Entries::default()
        };
        settings.set(secret, Some(entries));
        let pod = pod(r#"{"metadata": {"namespace": "n", "uid": "u"},
            "spec": {"imagePullSecrets": [{"name": "s"}, {"name": "gone"}], "containers": [{"name": "a"}]}}"#);
        let found = find(&pod, image, &settings);
        for credential in &found.credentials {
            assert_eq!(credential.secret_uid.as_deref(), Some("uid"));
        }
        let users = found.credentials.into_iter();
        let users = users.map(|credential| format!("{}:{}", credential.username, credential.password));
        (users.collect(), found.missing.len())
    }

    #[test]
    fn what_fits_the_registry_is_found_and_the_most_exact_comes_first() {
        let config = r#"{"auths": {
            "https://index.docker.io/v1/": {"auth": "aHViOjE6Mg=="},
            "a.example:5000": {"username": "a", "password": "1"},
            "a.example:5000/team": {"username": "team", "password": "2"},
            "*.wide.example": {"username": "wide", "password": "3"}
        }}"#;
        let check = |image: &str| users(image, ".dockerconfigjson", config).0;
        assert_eq!(check("busybox"), ["hub:1:2"]);
        assert_eq!(check("docker.io/library/busybox:1"), ["hub:1:2"]);
        assert_eq!(check("a.example:5000/x"), ["a:1"]);
        assert_eq!(check("a.example:5000/team/x:1"), ["team:2", "a:1"]);
        assert_eq!(check("a.example:5000/teams/x"), ["a:1"]);
        assert_eq!(check("b.wide.example/x"), ["wide:3"]);
        assert_eq!(check("a.example/x"), [""; 0]);
        assert_eq!(
            users("x", ".dockerconfigjson", config).1,
            1,
            "one secret is not there"
        );
    }

    #[test]
    fn old_files_are_read_and_others_reported() {
        let old = r#"{"a.example": {"username": "a", "password": "1"}}"#;
        assert_eq!(
            users("a.example/x", ".dockercfg", old),
            (vec!["a:1".to_owned()], 1)
        );
        assert_eq!(users("a.example/x", "token", old), (vec![], 2));
        assert_eq!(users("a.example/x", ".dockerconfigjson", "{"), (vec![], 2));
    }
}
