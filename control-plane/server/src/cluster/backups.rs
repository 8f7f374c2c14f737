//! The content of a backup: the state and the keyring of this server, not encrypted yet. Also the key for daily backups. Somebody who has
//! a backup and its key controls the cluster, so only callers who may do everything get one, or choose the key.

use std::path::Path;
use std::sync::Arc;

use bosun_core::access::rbac::holds_everything;
use bosun_core::daily_backups::DailyBackups;
use bosun_core::state::{Snapshot, encode_snapshot};
use bosun_host::Host;
use bosun_identity::{BackupKey, Keyring};
use bosun_proto::log::BackupHead;
use bytes::Bytes;
use prost::Message;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use super::data_keys::ServerDataKeys;
use super::server_client;
use crate::caller::Requester;
use crate::refusals::status_of;
use crate::replica::{Freshness, Replica};
use crate::shared_value::SharedValue;

/// Backups that are sent at once. The encoded state takes a seventh of the memory that the state itself does.
const BACKUPS_MAX: usize = 1;
/// Bytes of the state in one message.
const PART_BYTES: usize = 256 << 10;

/// Makes backups. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Backups {
    replica: Replica,
    host: Host,
    data_keys: ServerDataKeys,
    turns: Arc<Semaphore>,
}

impl Backups {
    pub(crate) fn new(replica: &Replica, host: &Host, data_keys: &ServerDataKeys) -> Self {
        Self {
            replica: replica.clone(),
            host: host.clone(),
            data_keys: data_keys.clone(),
            turns: Arc::new(Semaphore::new(BACKUPS_MAX)),
        }
    }

    /// A backup with everything that was acknowledged before the call.
    pub(crate) async fn make(&self, requester: &Requester) -> Result<BackupParts, Status> {
        let snapshot = Freshness::MostRecent.snapshot(&self.replica).await;
        let snapshot = snapshot.map_err(status_of)?;
        authorize(&snapshot, requester)?;
        let turn = Arc::clone(&self.turns).try_acquire_owned();
        let turn = turn.map_err(|_| {
            Status::unavailable("this server is sending another backup: try again when that has ended")
        })?;
        self.encode(snapshot, turn).await
    }

    /// The same for this server's daily backup, which waits for its turn.
    pub(super) async fn make_own(&self) -> Result<BackupParts, Status> {
        let turn = Arc::clone(&self.turns).acquire_owned().await;
        let snapshot = Freshness::MostRecent.snapshot(&self.replica).await;
        self.encode(
            snapshot.map_err(status_of)?,
            turn.expect("nobody closes the semaphore"),
        )
        .await
    }

    /// Puts a person's key for daily backups into the keyring. The other servers fetch it once the settings name it.
    pub(super) async fn adopt_key(&self, requester: &Requester, text: &str) -> Result<(), Status> {
        let snapshot = Freshness::MostRecent.snapshot(&self.replica).await;
        let snapshot = snapshot.map_err(status_of)?;
        authorize(&snapshot, requester)?;
        let key =
            BackupKey::decode(text).ok_or_else(|| Status::invalid_argument("that is no key for backups"))?;
        if DailyBackups::of(&snapshot).is_some_and(|backups| backups.key_id != key.id()) {
            return Err(Status::failed_precondition(
                "the daily backups are on, with another key",
            ));
        }
        self.data_keys
            .adopt_backup_key(key)
            .await
            .map_err(Status::internal)
    }

    /// The key for daily backups with this id, from this server's keyring or from that of another server.
    pub(super) async fn key(&self, id: &str) -> Result<BackupKey, String> {
        let find = |keyring: &[u8]| Keyring::decode(keyring, Path::new("")).ok()?.backup_key(id);
        if let Some(key) = find(&self.data_keys.keyring().await?) {
            return Ok(key);
        }
        for member in self.replica.raft().members().servers {
            let head = server_client::backup_head(&self.host.network, &member.server.address).await;
            if let Some(key) = head.ok().and_then(|head| find(&head.keyring)) {
                self.data_keys.adopt_backup_key(key.clone()).await?;
                return Ok(key);
            }
        }
        Err(
            "no server that answers has the key; give it to them with `bosun backup --daily --key KEYFILE`"
                .to_owned(),
        )
    }

    async fn encode(
        &self,
        snapshot: SharedValue<Snapshot>,
        turn: OwnedSemaphorePermit,
    ) -> Result<BackupParts, Status> {
        let keyring = self.data_keys.keyring().await.map_err(Status::internal)?;
        let raft = self.replica.raft();
        let head = BackupHead {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            entry_format: raft.entry_format(),
            time: Some(self.replica.now().whole_seconds()),
            applied_index: raft.status().applied_index.unwrap_or_default(),
            keyring: keyring.into(),
            servers: raft
                .members()
                .voters()
                .map(|voter| voter.server.name.clone())
                .collect(),
        };
        let encode = move || {
            let mut state = Vec::<u8>::new();
            encode_snapshot(&snapshot, &mut state).map(|()| state)
        };
        let encoded = self.host.workers.run("backup-encode", encode).await;
        let state = encoded.and_then(|state| state).map_err(|error| {
            Status::internal(format!("the state cannot be encoded for a backup: {error}"))
        })?;
        Ok(BackupParts {
            head: Some(head.encode_to_vec().into()),
            state: state.into(),
            _turn: turn,
        })
    }
}

/// The messages of a backup, in order.
pub(crate) struct BackupParts {
    /// Until it is sent.
    head: Option<Bytes>,
    /// What is left of the state.
    state: Bytes,
    _turn: OwnedSemaphorePermit,
}

impl Iterator for BackupParts {
    type Item = Bytes;

    fn next(&mut self) -> Option<Self::Item> {
        match self.head.take() {
            Some(head) => Some(head),
            None if self.state.is_empty() => None,
            None => Some(self.state.split_to(PART_BYTES.min(self.state.len()))),
        }
    }
}

/// Refuses requesters who may not do everything, and programs: the power of a token ends with it, and that of the keys does not. The
/// authenticator keeps out those who have proved nothing.
fn authorize(snapshot: &Snapshot, requester: &Requester) -> Result<(), Status> {
    let subject = requester.subject(snapshot).map_err(status_of)?;
    if !requester.is_program() && holds_everything(snapshot, &subject) {
        return Ok(());
    }
    Err(Status::permission_denied(
        "a backup has the keys of the cluster, so only the owner of a server and people with the ClusterRole cluster-admin for all \
         namespaces may make one",
    ))
}

#[cfg(test)]
mod tests {
    use bosun_core::access::{BoundObject, BoundObjects};
    use bosun_core::state::{Command, Machine, NO_REQUEST, Write};
    use bosun_host::KeyDigest;
    use bosun_proto::core_v1::{Namespace, ServiceAccount};
    use bosun_proto::meta_v1::ObjectMeta;
    use bosun_proto::rbac_v1::{ClusterRole, ClusterRoleBinding, PolicyRule, RoleRef, Subject};
    use bosun_proto::{Object, Time};
    use http::{HeaderMap, HeaderName, HeaderValue};

    use super::*;
    use crate::audit::AuditedRequest;
    use crate::caller::Caller;

    fn named(name: &str) -> ObjectMeta {
        ObjectMeta {
            name: name.to_owned(),
            uid: name.to_owned(),
            ..ObjectMeta::default()
        }
    }

    /// A role for a person of the same name. It allows these verbs for all resources and paths.
    fn role(name: &str, verbs: &str) -> [Object; 2] {
        let all = || vec!["*".to_owned()];
        let verbs: Vec<String> = verbs.split(' ').map(str::to_owned).collect();
        let for_resources = PolicyRule {
            verbs: verbs.clone(),
            api_groups: all(),
            resources: all(),
            ..PolicyRule::default()
        };
        let for_paths = PolicyRule {
            verbs,
            non_resource_urls: all(),
            ..PolicyRule::default()
        };
        let role = ClusterRole {
            metadata: Some(named(name)),
            rules: vec![for_resources, for_paths],
            ..ClusterRole::default()
        };
        let binding = ClusterRoleBinding {
            metadata: Some(named(name)),
            subjects: vec![Subject {
                kind: "User".to_owned(),
                api_group: "rbac.authorization.k8s.io".to_owned(),
                name: name.to_owned(),
                ..Subject::default()
            }],
            role_ref: Some(RoleRef {
                api_group: "rbac.authorization.k8s.io".to_owned(),
                kind: "ClusterRole".to_owned(),
                name: name.to_owned(),
            }),
        };
        [role.into(), binding.into()]
    }

    #[test]
    fn only_who_may_do_everything_gets_a_backup() {
        let mut machine = Machine::default();
        let namespace = Namespace {
            metadata: Some(named("shop")),
            ..Namespace::default()
        };
        let robot = ServiceAccount {
            metadata: Some(ObjectMeta {
                namespace: "shop".to_owned(),
                ..named("robot")
            }),
            ..ServiceAccount::default()
        };
        let roles = [
            role("admin", "*"),
            role("reader", "get list watch"),
            role("system:serviceaccount:shop:robot", "*"),
        ];
        let objects = [Object::from(namespace), robot.into()];
        for object in objects.into_iter().chain(roles.into_iter().flatten()) {
            machine.execute(Command {
                request_id: NO_REQUEST,
                time: Time::default(),
                writes: vec![Write::Create(object)],
            });
        }
        let snapshot = machine.snapshot();
        let acting_as = |name: &'static str| {
            let user = HeaderName::from_static("impersonate-user");
            let headers = HeaderMap::from_iter([(user, HeaderValue::from_static(name))]);
            Requester::new(Caller::Owner, &headers, AuditedRequest::default())
        };
        let requester = |caller| Requester::new(caller, &HeaderMap::new(), AuditedRequest::default());
        let program = Caller::ServiceAccount(BoundObjects {
            namespace: "shop".to_owned(),
            account: BoundObject {
                name: "robot".to_owned(),
                uid: "robot".to_owned(),
            },
            pod: None,
            secret: None,
        });
        for (requester, expected) in [
            (requester(Caller::Owner), true),
            (requester(Caller::Server(2)), true),
            (acting_as("admin"), true),
            (acting_as("reader"), false),
            (acting_as("nobody"), false),
            (requester(program), false),
            (requester(Caller::UnknownKey(KeyDigest([1; 32]))), false),
        ] {
            assert_eq!(
                authorize(&snapshot, &requester).is_ok(),
                expected,
                "{requester:?}"
            );
        }
    }
}
