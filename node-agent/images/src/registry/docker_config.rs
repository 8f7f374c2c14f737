//! The node's own logins: what `docker login` has stored, in its file or with a credential helper. Both are read for each pull,
//! since the logins of cloud registries expire.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::FutureExt as _;
use serde::Deserialize;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use super::challenge::IDENTITY_TOKEN_USER;
use crate::failure::Failure;
use crate::interface::Credential;
use crate::name::{DOCKER_HUB, canonical_registry};

/// A helper may wait for a passphrase that nobody types.
const HELPER_TIMEOUT: Duration = Duration::from_secs(15);
const HELPER_OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// Docker stores the login for Docker Hub under this name.
const DOCKER_HUB_KEY: &str = "https://index.docker.io/v1/";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    auths: Option<BTreeMap<String, StoredLogin>>,
    cred_helpers: Option<BTreeMap<String, String>>,
    creds_store: Option<String>,
}

/// An entry of the file, or the answer of a helper.
#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredLogin {
    #[serde(alias = "Username")]
    username: String,
    #[serde(alias = "Secret")]
    password: String,
    /// `NAME:PASSWORD` in base64.
    auth: String,
    identitytoken: String,
}

/// The login for a server. `path` is config.json or its directory.
pub(crate) async fn docker_login(path: &Path, server: &str) -> Result<Option<Credential>, Failure> {
    let read = match tokio::fs::read(path).await {
        Err(error) if error.kind() == io::ErrorKind::IsADirectory => {
            tokio::fs::read(path.join("config.json")).await
        }
        read => read,
    };
    let unreadable = |problem| {
        Failure::other(format!(
            "cannot read Docker's logins in {}: {problem}",
            path.display()
        ))
    };
    let config: Config = match read {
        // The parser's own message could quote a password.
        Ok(bytes) => serde_json::from_slice(&bytes)
            .map_err(|error| unreadable(format!("line {} is not valid", error.line())))?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unreadable(error.to_string())),
    };
    let in_file = entry(config.auths, server).and_then(|login| login.credential(server));
    let Some(helper) = entry(config.cred_helpers, server)
        .or(config.creds_store)
        .filter(|name| !name.is_empty())
    else {
        return Ok(in_file);
    };
    let program = format!("docker-credential-{helper}");
    let answer = timeout(HELPER_TIMEOUT, ask_helper(&program, server)).await;
    let silence = format!("it has not answered for {} s", HELPER_TIMEOUT.as_secs());
    match answer.unwrap_or_else(|_| Err(io::Error::other(silence))) {
        Err(error) if in_file.is_none() => Err(Failure::other(format!(
            "the credential helper {program} failed: {error}"
        ))),
        answer => Ok(answer.ok().flatten().or(in_file)),
    }
}

/// Keys are hosts or URLs.
fn entry<T>(entries: Option<BTreeMap<String, T>>, server: &str) -> Option<T> {
    let mut entries = entries?;
    entries.remove(key(server)).or_else(|| {
        entries.into_iter().find_map(|(key, value)| {
            let host = key.rsplit("://").next()?.split('/').next()?;
            (canonical_registry(host) == server).then_some(value)
        })
    })
}

fn key(server: &str) -> &str {
    if server == DOCKER_HUB {
        DOCKER_HUB_KEY
    } else {
        server
    }
}

async fn ask_helper(program: &str, server: &str) -> io::Result<Option<Credential>> {
    let mut helper = Command::new(program)
        .arg("get")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let (mut input, output) = helper
        .stdin
        .take()
        .zip(helper.stdout.take())
        .expect("both are pipes");
    // Read in the background: a full pipe would block the helper, and a daemon that it starts may keep the pipe open.
    let (reading, errors) = read_text(helper.stderr.take().expect("it is a pipe")).remote_handle();
    bosun_host::spawn(reading);
    // A helper with a single login need not read its input.
    drop(input.write_all(key(server).as_bytes()).await);
    drop(input);
    let answer = read_text(output).await?;
    let status = helper.wait().await;
    match serde_json::from_str::<StoredLogin>(&answer) {
        Ok(login) => Ok(login.credential(server)),
        Err(_) if answer.contains("credentials not found") => Ok(None),
        Err(_) => {
            let status = status?;
            let mut explanation = errors.await?;
            // Helpers also explain failures on standard output. Output that might be a login is never shown.
            if !status.success() && !answer.contains('{') {
                explanation.insert_str(0, &answer);
            }
            let message = format!("it gave no login ({status}): {explanation:.300}");
            Err(io::Error::other(message.trim_end_matches([':', ' ', '\n'])))
        }
    }
}

async fn read_text(pipe: impl AsyncRead + Unpin) -> io::Result<String> {
    let mut text = String::new();
    pipe.take(HELPER_OUTPUT_BYTES_MAX)
        .read_to_string(&mut text)
        .await?;
    Ok(text)
}

impl StoredLogin {
    fn credential(self, server: &str) -> Option<Credential> {
        let (username, password) = if !self.identitytoken.is_empty() {
            (IDENTITY_TOKEN_USER.to_owned(), self.identitytoken)
        } else if self.auth.is_empty() {
            (self.username, self.password)
        } else {
            let both = String::from_utf8(STANDARD.decode(self.auth.trim()).ok()?).ok()?;
            let (username, password) = both.split_once(':')?;
            (username.to_owned(), password.to_owned())
        };
        (!password.is_empty()).then(|| Credential {
            server: server.to_owned(),
            username,
            password,
            secret_uid: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn check(config: &str, server: &str) -> String {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("config.json"), config).unwrap();
        match docker_login(directory.path(), server).await {
            Ok(login) => login
                .map(|login| format!("{} {}", login.username, login.password))
                .unwrap_or_default(),
            Err(failure) => failure.message,
        }
    }

    #[tokio::test]
    async fn a_login_is_only_for_its_server() {
        let config = r#"{"credHelpers": {"d.example": "not-installed"}, "auths": {
            "https://index.docker.io/v1/": {"auth": "aHViOjE6Mg=="},
            "https://a.example:5000/v2/": {"username": "a", "password": "1"},
            "b.example": {"auth": "MDo=", "identitytoken": "t"},
            "c.example": {}
        }}"#;
        for (server, expected) in [
            ("docker.io", "hub 1:2"),
            ("a.example:5000", "a 1"),
            ("a.example", ""),
            ("b.example", "<token> t"),
            ("c.example", ""),
        ] {
            assert_eq!(check(config, server).await, expected);
        }
        assert!(
            check(config, "d.example")
                .await
                .contains("docker-credential-not-installed failed")
        );
        assert!(
            check(r#"{"auths": "secret"}"#, "a")
                .await
                .ends_with(": line 1 is not valid")
        );
    }
}
