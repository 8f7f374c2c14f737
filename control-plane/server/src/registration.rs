//! Registers nodes, and the keys of people and nodes who were invited.

use std::time::Duration;

use bosun_core::access::{self, InvitationError, KeyRegistration};
use bosun_core::admission::node_join::{self, AllowedLabels};
use bosun_core::refusal::Refusal;
use bosun_core::stamp::Stamp;
use bosun_core::state::{Outcome, Reason, Snapshot, Write};
use bosun_host::{Host, KeyDigest};
use bosun_identity::Secret;
use bosun_proto::Resource;
use bosun_proto::api::InvitationProof;
use bosun_proto::core_v1::Node;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tonic::Status;

use crate::refusals::{refusal_of_proposal, status_of};
use crate::replica::{Freshness, Replica};

/// How often this is decided again because the state has changed.
const DECISIONS_MAX: usize = 16;
/// How many invitations are checked at once. The others wait, so that unknown callers cannot keep the leader busy.
const CHECKS_MAX: usize = 128;
/// How long a caller waits for that: a little less than an agent waits for the answer.
const CHECK_WAIT_MAX: Duration = Duration::from_secs(10);

/// Writes registrations on the leader.
pub(crate) struct Registration {
    replica: Replica,
    host: Host,
    checks: Semaphore,
}

impl Registration {
    pub(crate) fn new(replica: Replica, host: Host) -> Self {
        Self {
            replica,
            host,
            checks: Semaphore::new(CHECKS_MAX),
        }
    }

    /// Writes the node as its agent describes it, and returns the uid of the Node object. The agent has no key.
    pub(crate) async fn update_node(&self, reported: &Node) -> Result<String, Status> {
        self.write(|snapshot, stamp| {
            node_join::join(snapshot, reported, AllowedLabels::All, stamp).map_err(status_of)
        })
        .await
    }

    /// The same for an agent whose key is known. Its Node must exist: one that was deleted stays deleted.
    pub(crate) async fn update_known_node(&self, reported: &Node) -> Result<String, Status> {
        self.write(|snapshot, stamp| {
            if snapshot.find::<Node>("", &reported.metadata().name).is_none() {
                return Err(unknown_agent());
            }
            node_join::join(snapshot, reported, AllowedLabels::OfAgents, stamp).map_err(status_of)
        })
        .await
    }

    /// The same for an agent that joins with an invitation and a new key.
    pub(crate) async fn admit_node(
        &self,
        key: KeyDigest,
        proof: &InvitationProof,
        reported: &Node,
    ) -> Result<String, Status> {
        let (key, secret_hash) = (key.to_string(), hash_of(proof)?);
        let registration = registration(&key, &secret_hash, proof);
        let node = reported.metadata().name.as_str();
        let _check = self.begin_check().await?;
        self.write(|snapshot, stamp| {
            let joined = node_join::join_with_new_key(snapshot, reported, stamp);
            let (mut writes, uid) = joined.map_err(status_of)?;
            let admitted = access::admit_node(snapshot, registration, node, &uid, stamp);
            writes.extend(admitted.map_err(refused)?);
            Ok((writes, uid))
        })
        .await
    }

    /// Fails if [`Self::admit_node`] would refuse this key, invitation and name. Writes nothing.
    pub(crate) async fn check_node(
        &self,
        key: KeyDigest,
        proof: &InvitationProof,
        node: &str,
    ) -> Result<(), Status> {
        let (key, secret_hash) = (key.to_string(), hash_of(proof)?);
        let registration = registration(&key, &secret_hash, proof);
        let _check = self.begin_check().await?;
        self.write(|snapshot, stamp| {
            let stored = snapshot.find::<Node>("", node);
            let uid = stored.map(|stored| stored.metadata().uid.as_str());
            access::admit_node(snapshot, registration, node, uid.unwrap_or_default(), stamp)
                .map_err(refused)?;
            Ok((Vec::new(), ()))
        })
        .await
    }

    /// Gives the node this key instead of its own, if `is_due` says so. Otherwise it only checks the invitation. Returns what `is_due` has said.
    pub(crate) async fn replace_node(
        &self,
        key: KeyDigest,
        proof: &InvitationProof,
        node: &str,
        is_due: impl Fn() -> bool,
    ) -> Result<bool, Status> {
        let (key, secret_hash) = (key.to_string(), hash_of(proof)?);
        let registration = registration(&key, &secret_hash, proof);
        let _check = self.begin_check().await?;
        self.write(|snapshot, stamp| {
            let writes = access::replace_node(snapshot, registration, node, stamp).map_err(refused)?;
            Ok(if is_due() {
                (writes, true)
            } else {
                (Vec::new(), false)
            })
        })
        .await
    }

    /// Registers the key of a person, and returns the name of their User.
    pub(crate) async fn admit_user(&self, key: KeyDigest, proof: &InvitationProof) -> Result<String, Status> {
        let (key, secret_hash) = (key.to_string(), hash_of(proof)?);
        let registration = registration(&key, &secret_hash, proof);
        let _check = self.begin_check().await?;
        self.write(|snapshot, stamp| {
            let (user, writes) = access::admit_user(snapshot, registration, stamp).map_err(refused)?;
            Ok((writes, user))
        })
        .await
    }

    /// Waits for its turn, and until this server knows all invitations. A new leader may be behind for a moment, and a new cluster
    /// has none before its first objects.
    async fn begin_check(&self) -> Result<SemaphorePermit<'_>, Status> {
        let Ok(Ok(permit)) = timeout(CHECK_WAIT_MAX, self.checks.acquire()).await else {
            let message = "many invitations are being used at once: try again";
            return Err(status_of(Refusal::Overloaded(message.to_owned())));
        };
        let current = Freshness::MostRecent.snapshot(&self.replica).await;
        let current = current.map_err(status_of)?;
        if !access::is_founded(&current) {
            return Err(Status::unavailable(
                "this cluster is being formed; try again shortly",
            ));
        }
        Ok(permit)
    }

    /// Writes what `decide` returns, and decides again if the state has changed meanwhile.
    pub(crate) async fn write<T>(
        &self,
        decide: impl Fn(&Snapshot, &mut Stamp<'_>) -> Result<(Vec<Write>, T), Status>,
    ) -> Result<T, Status> {
        let mut decisions = 0;
        loop {
            let (writes, result) = {
                let mut entropy = || self.host.entropy.next_u64();
                let mut stamp = Stamp {
                    now: self.replica.now(),
                    entropy: &mut entropy,
                };
                decide(&self.replica.snapshot(), &mut stamp)?
            };
            if writes.is_empty() {
                return Ok(result);
            }
            decisions += 1;
            let outcome = self.replica.propose(writes).await;
            match outcome.map_err(|error| status_of(refusal_of_proposal(error)))? {
                Outcome::Applied(_) => return Ok(result),
                Outcome::Rejected(rejection) => match rejection.reason {
                    Reason::Conflict { .. } | Reason::NotFound | Reason::AlreadyExists
                        if decisions < DECISIONS_MAX => {}
                    _ => return Err(status_of(rejection.into())),
                },
            }
        }
    }
}

fn registration<'a>(key: &'a str, secret_hash: &'a str, proof: &'a InvitationProof) -> KeyRegistration<'a> {
    KeyRegistration {
        key,
        invitation: &proof.invitation,
        secret_hash,
        machine: &proof.machine,
    }
}

/// The hash of the secret that a client has sent.
fn hash_of(proof: &InvitationProof) -> Result<String, Status> {
    let secret = proof.secret.parse::<Secret>();
    secret
        .map(|secret| secret.hash())
        .map_err(|_| refused(InvitationError::Unknown(proof.invitation.clone())))
}

/// The answer to an agent whose key nobody has let in.
pub(crate) fn unknown_agent() -> Status {
    Status::unauthenticated(
        "this cluster does not know the key of this agent: it was never invited, its Node was deleted, or the cluster was restored \
         from an earlier backup; `bosun invite node` prints how to let it in",
    )
}

fn refused(error: InvitationError) -> Status {
    Status::permission_denied(error.to_string())
}
