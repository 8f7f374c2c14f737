//! What every command works with: client, namespace, terminal, host.

use crate::any_kind::AnyKind;
use crate::contexts::{Contexts, Login};
use crate::environment::Environment;
use crate::failure::{Advice, render};
use crate::manifest::{ManifestObject, Namespace, RejectedDocument};
use crate::options::{ClusterUse, Global, Selection};
use crate::output::terminal::Terminal;
use anyhow::Result;
pub use bosun_client::endpoint::DEFAULT_SERVER;
use bosun_client::{ApiError, Client, Query, RetryTimeout, endpoint};
use bosun_host::{Host, PeerIdentity};
use bosun_proto::{Kind, Time};
use rustix::process::{Uid, geteuid};
use std::io;
use std::time::Duration;

/// The namespace of objects whose manifest names none.
pub(crate) const DEFAULT_NAMESPACE: &str = "default";

/// How long a server on this machine may take to accept a connection. On loopback, this takes microseconds.
const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The errors which show that no server listens on this machine. A program that closes a connection at once is none.
const ABSENT: [io::ErrorKind; 2] = [io::ErrorKind::ConnectionRefused, io::ErrorKind::ConnectionAborted];

/// How long to ask why a connection has ended.
const REFUSAL_TIMEOUT: RetryTimeout = RetryTimeout(Duration::from_secs(1));

/// What listens at [`DEFAULT_SERVER`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LocalServer {
    /// Nothing.
    Absent,
    /// A server that this user may use without further question.
    Own,
    /// A program of root, which this user trusts. But a server of root mostly answers nobody else.
    OfRoot,
    /// A program of the user with this number. It may pass for a server.
    OfOtherUser(u32),
}

impl LocalServer {
    /// Whose a program is for a command of the user `client`. Root owns all servers of its machine, and commands only show what a
    /// server says. Where the kernel does not know the user, as behind a tunnel, everybody may be meant.
    fn of(program: &PeerIdentity, client: Uid) -> Self {
        if client.is_root() {
            return Self::Own;
        }
        if let PeerIdentity::LocalUser { uid, is_own: false } = program
            && *uid == Uid::ROOT.as_raw()
        {
            return Self::OfRoot;
        }
        program.other_user().map_or(Self::Own, Self::OfOtherUser)
    }
}

/// What a command works with.
#[derive(Clone, Debug)]
pub struct CommandContext {
    /// Clock, files, network and the like.
    pub host: Host,
    /// Where output goes.
    pub terminal: Terminal,
    /// The environment variables.
    pub environment: Environment,
    /// The options all verbs share.
    pub global: Global,
    /// The cluster that `bosun login` has joined, if the command uses one.
    pub login: Option<Login>,
}

impl CommandContext {
    /// Chooses the cluster of a command. A context that the command line names comes first, then addresses, then a server of this
    /// user on this machine. Only if none answers there, the latest login counts.
    pub async fn choose_cluster(&mut self, cluster_use: ClusterUse) -> Result<()> {
        if let Some(name) = &self.global.context {
            if cluster_use != ClusterUse::Context {
                self.login = Some(self.contexts()?.login(&self.host, name)?);
            }
        } else if !matches!(cluster_use, ClusterUse::Unused | ClusterUse::Context) {
            self.login = self.latest_login().await?;
            if cluster_use == ClusterUse::Changed {
                self.tell_choice().await;
            }
        }
        match cluster_use {
            ClusterUse::Unused | ClusterUse::Context | ClusterUse::Read => Ok(()),
            ClusterUse::Streamed | ClusterUse::Changed => self.check_plain_text().await,
        }
    }

    /// Reads the user's contexts.
    pub(crate) fn contexts(&self) -> Result<Contexts> {
        Contexts::read(&self.host, &self.environment)
    }

    /// Asks a server on another machine something harmless before a command sends it objects, or commands for pods, in plain text. Most
    /// servers refuse plain text, but only after others on the network could have read a Secret.
    async fn check_plain_text(&self) -> Result<()> {
        let stays_here = |address: &String| endpoint::is_loopback(address);
        // A context that the user has written may have no key, and then its connections are not encrypted.
        let is_encrypted = self.login.as_ref().is_some_and(|login| login.key.is_some());
        if is_encrypted || self.addresses()?.iter().all(stays_here) {
            return Ok(());
        }
        let answer = self.client()?.server_state().await;
        answer.map(drop).map_err(|error| self.name_logins(error.into()))
    }

    /// Says which cluster a command is about to change, if the user may expect another one.
    async fn tell_choice(&self) {
        if let Some(login) = &self.login {
            self.terminal.note(&format!("Using the context {}.", login.name));
        } else if !self.names_servers()
            && let LocalServer::OfOtherUser(uid) = self.local_server().await
        {
            self.terminal.note(&format!(
                "the server at {DEFAULT_SERVER} belongs to the user with the number {uid}, who can read what you send; if you trust them, set \
                 BOSUN_SERVER={DEFAULT_SERVER}, and otherwise name another server"
            ));
        }
    }

    /// The latest login, if the command line and the environment name no servers, and none of this user answers on this machine.
    pub(crate) async fn latest_login(&self) -> Result<Option<Login>> {
        if self.names_servers() || self.environment.config_home.is_none() {
            return Ok(None);
        }
        let contexts = self.contexts();
        let has_none = contexts
            .as_ref()
            .is_ok_and(|contexts| contexts.current().is_none());
        if has_none {
            return Ok(None);
        }
        // A file that cannot be read matters only if it is needed.
        let is_needed = match self.local_server().await {
            LocalServer::Own => false,
            LocalServer::OfRoot | LocalServer::OfOtherUser(_) => contexts.is_ok(),
            LocalServer::Absent => true,
        };
        if !is_needed {
            return Ok(None);
        }
        let contexts = contexts?;
        let name = contexts.current();
        name.map(|name| contexts.login(&self.host, name)).transpose()
    }

    /// Whether the command line or the environment says where the servers are.
    pub fn names_servers(&self) -> bool {
        self.global.server.is_some() || self.environment.server.is_some()
    }

    /// Whether there is a cluster to talk to, after [`Self::choose_cluster`].
    pub async fn has_cluster(&self) -> bool {
        self.login.is_some() || self.names_servers() || self.local_server().await != LocalServer::Absent
    }

    /// Whose server listens on this machine. After other errors than [`ABSENT`] this is unknown. A command for a server that is
    /// overloaded must not go to another cluster.
    async fn local_server(&self) -> LocalServer {
        let connecting = self.host.network.connect_identified(DEFAULT_SERVER);
        match tokio::time::timeout(LOCAL_CONNECT_TIMEOUT, connecting).await {
            Ok(Ok(connection)) => LocalServer::of(&connection.peer().identity, geteuid()),
            Ok(Err(error)) if ABSENT.contains(&error.kind()) => LocalServer::Absent,
            Ok(Err(_)) | Err(_) => LocalServer::Own,
        }
    }

    /// Names the login with which a command has found no server, or says that the cluster refuses it.
    pub async fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        let Some(login) = &self.login else {
            return self.name_logins(error);
        };
        let refusal = match error.downcast_ref::<ApiError>() {
            Some(lost @ ApiError::Unreachable { .. }) => self.refusal_after(lost).await,
            Some(_) | None => return error,
        };
        match refusal {
            Some(refusal) => refusal.into(),
            None => error.context(format!("context {}", login.name)),
        }
    }

    /// Names the user's logins if a server has refused a command that used none of them. On this machine, that server may belong to
    /// somebody else.
    pub(crate) fn name_logins(&self, error: anyhow::Error) -> anyhow::Error {
        // Refusals that concern an object name it.
        let is_refused = matches!(
            error.downcast_ref(),
            Some(ApiError::Refused(refusal)) if refusal.reason == "Forbidden" && refusal.kind.is_empty()
        );
        if self.login.is_some() || !is_refused || self.environment.config_home.is_none() {
            return error;
        }
        // A file that cannot be read does not matter here.
        let names = self
            .contexts()
            .map_or_else(|_| String::new(), |contexts| contexts.names().join(", "));
        if names.is_empty() {
            return error;
        }
        let advice = format!(
            "This may be somebody else's server. To use another cluster, add --context with one of: {names}"
        );
        error.context(Advice(advice))
    }

    /// Why the cluster refuses the login, if it does. Servers end the connections of a key that was deleted without a word, and
    /// give the reason to the next request.
    pub(crate) async fn refusal_after(&self, error: &ApiError) -> Option<ApiError> {
        if self.login.is_none() || !matches!(error, ApiError::Unreachable { sent: true, .. }) {
            return None;
        }
        self.refusal_of_login().await
    }

    /// Asks the cluster whether it still knows the key of the login. `None` if it does, or if it does not answer soon.
    pub(crate) async fn refusal_of_login(&self) -> Option<ApiError> {
        let client = self.silent_client().ok()?.with_retry_timeout(REFUSAL_TIMEOUT);
        let refusal = client.server_state().await.err()?;
        (refusal.reason() == Some("Unauthorized")).then_some(refusal)
    }

    /// The namespace to work in.
    pub fn namespace(&self) -> &str {
        self.chosen_namespace().unwrap_or(DEFAULT_NAMESPACE)
    }

    /// The namespace that `-n` or the login names.
    pub(crate) fn chosen_namespace(&self) -> Option<&str> {
        let of_login = || self.login.as_ref()?.namespace.as_deref();
        self.global.namespace.as_deref().or_else(of_login)
    }

    /// The addresses of the servers: from the command line, the login or the environment.
    pub fn addresses(&self) -> Result<Vec<String>> {
        if let (None, Some(login)) = (&self.global.server, &self.login) {
            return Ok(login.addresses.clone());
        }
        let text = self.global.server.as_ref().or(self.environment.server.as_ref());
        Ok(endpoint::parse_addresses(
            text.map_or(DEFAULT_SERVER, String::as_str),
        )?)
    }

    /// Where an invited person or program reaches the servers: where the inviter's login does, because behind a port mapping the
    /// `advertised` addresses lead nowhere.
    pub(crate) fn addresses_for_clients(&self, advertised: Vec<String>) -> Result<Vec<String>> {
        if self.login.is_some() {
            self.addresses()
        } else {
            Ok(advertised)
        }
    }

    /// A client for [`Self::addresses`], with the key of the login. Nothing is dialled yet. If a request takes long because the cluster has no
    /// leader, for example, it says so on standard error.
    pub fn client(&self) -> Result<Client> {
        let terminal = self.terminal;
        let client = self.silent_client()?;
        Ok(
            client
                .with_delay_notice(move |error| terminal.note(&format!("Waiting for the cluster: {error}"))),
        )
    }

    /// The same without a word about delays.
    fn silent_client(&self) -> Result<Client> {
        let host = self.login.as_ref().map_or(&self.host, |login| &login.host);
        Ok(Client::new(host, &self.addresses()?)?)
    }

    /// A client for given addresses, on this machine.
    pub fn client_of(&self, addresses: &[String]) -> Result<Client> {
        Ok(Client::new(&self.host, addresses)?)
    }

    /// The time, for ages.
    pub fn now(&self) -> Time {
        Time::from(self.host.clock.wall())
    }

    /// The namespace in which objects of a kind are looked for; empty for cluster-scoped kinds.
    pub(crate) fn namespace_of(&self, kind: Kind) -> &str {
        if kind.info().namespaced {
            self.namespace()
        } else {
            ""
        }
    }

    /// What a list of a kind asks for.
    pub(crate) fn query(&self, kind: &AnyKind, selection: &Selection) -> Query {
        let namespace = if selection.all_namespaces {
            ""
        } else {
            self.namespace()
        };
        kind.query(namespace)
            .labels(selection.selector.as_deref().unwrap_or_default())
            .fields(selection.field_selector.as_deref().unwrap_or_default())
    }

    /// The namespace of objects whose manifest names none.
    pub fn manifest_namespace(&self) -> Namespace<'_> {
        Namespace {
            name: self.namespace(),
            explicit: self.global.namespace.is_some(),
        }
    }

    /// Prints why documents were rejected, one line for each.
    pub fn tell_refused(&self, refused: &[RejectedDocument]) {
        for document in refused {
            self.terminal.error(&document.to_string());
        }
    }

    /// Prints why one manifest could not be carried out, so that the next one can be tried.
    ///
    /// # Errors
    /// No server answers, which the next one would not change.
    pub(crate) fn tell_failure(&self, manifest: &ManifestObject, error: anyhow::Error) -> Result<()> {
        let error = manifest.explain(error);
        if matches!(error.downcast_ref(), Some(ApiError::Unreachable { .. })) {
            return Err(error);
        }
        self.terminal.error(&render(&self.name_logins(error)));
        Ok(())
    }

    /// Prints a server's warnings about an object.
    pub fn warn_all(&self, object: &str, warnings: &[String]) {
        for warning in warnings {
            self.terminal.warning(&format!("{object}: {warning}"));
        }
    }
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use std::path::Path;

    /// What a command works with whose user has their contexts in this folder.
    pub(crate) fn context(config_home: &Path) -> CommandContext {
        CommandContext {
            host: Host::system(),
            terminal: Terminal::default(),
            environment: Environment {
                config_home: Some(config_home.to_owned()),
                ..Environment::default()
            },
            global: Global {
                namespace: None,
                server: None,
                context: None,
                verbose: 0,
            },
            login: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_client::ApiRefusal;
    use bosun_host_testing::Pipes;
    use std::sync::Arc;

    #[test]
    fn the_server_of_another_user_is_not_taken_for_ones_own() {
        let alice = Uid::from_raw(1000);
        let local = |uid, client: Uid| PeerIdentity::LocalUser {
            uid,
            is_own: uid == client.as_raw(),
        };
        for (uid, client, expected) in [
            (1000, alice, LocalServer::Own),
            (0, alice, LocalServer::OfRoot),
            (1001, alice, LocalServer::OfOtherUser(1001)),
            (1001, Uid::ROOT, LocalServer::Own),
        ] {
            assert_eq!(LocalServer::of(&local(uid, client), client), expected, "{uid}");
        }
        assert_eq!(LocalServer::of(&PeerIdentity::Unknown, alice), LocalServer::Own);
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_secret_goes_to_another_machine_in_plain_text_before_its_server_has_answered() {
        let directory = tempfile::tempdir().unwrap();
        let begins = async |cluster_use: ClusterUse, server: &str| {
            let mut context = testing::context(directory.path());
            // Nobody answers there.
            context.host.network = Arc::new(Pipes::default());
            context.global.server = Some(server.to_owned());
            context.choose_cluster(cluster_use).await.is_ok()
        };
        for cluster_use in [ClusterUse::Changed, ClusterUse::Streamed] {
            assert!(!begins(cluster_use, "10.0.0.1:7600").await, "{cluster_use:?}");
            assert!(begins(cluster_use, "127.0.0.1:7600").await, "{cluster_use:?}");
        }
    }

    #[test]
    fn who_is_refused_without_a_login_learns_of_those_that_there_are() {
        let directory = tempfile::tempdir().unwrap();
        let context = testing::context(directory.path());
        let told = |kind: &str| {
            let refusal = ApiRefusal {
                reason: "Forbidden".to_owned(),
                kind: kind.to_owned(),
                ..ApiRefusal::default()
            };
            render(&context.name_logins(ApiError::Refused(Box::new(refusal)).into()))
        };
        assert!(!told("").contains("--context"));
        let path = directory.path().join("config");
        let content = b"contexts: [{name: alice@there}]";
        context.host.disk.write_atomically(&path, content).unwrap();
        assert!(told("").ends_with("--context with one of: alice@there"));
        assert!(
            !told("Namespace").contains("--context"),
            "the rule is about the object"
        );
    }
}
