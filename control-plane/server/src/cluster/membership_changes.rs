//! Changes of the membership on request: the leader adds servers, removes them and transfers its lead. Independent of
//! the protocol.

use std::time::Duration;

use bosun_raft::{ChangeError, Leader, Members, MembershipChange, ReadError, ServerAddress, ServerId};

use super::membership_rules::{self, JoinDecision, RemovalDecision};
use crate::replica::Replica;

/// How long a change may take to be committed. Without a majority, it would wait for ever.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the successor may take to become the leader.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(3);

/// Why the leader did not make a change.
#[derive(Clone, Debug)]
pub(crate) enum MembershipError {
    /// Another server leads. Contains it, if it is known.
    NotLeader(Option<Leader>),
    /// The change is not possible at the moment; contains the reason.
    TryLater(String),
    /// The change is refused; contains the reason and the solution.
    Refused(String),
}

impl From<ChangeError> for MembershipError {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::NotLeader(leader) => Self::NotLeader(leader),
            ChangeError::Superseded | ChangeError::Failed(_) => Self::TryLater(error.to_string()),
        }
    }
}

impl From<ReadError> for MembershipError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::ForwardToLeader(leader) => Self::NotLeader(Some(leader)),
            ReadError::NoLeader
            | ReadError::Outage { .. }
            | ReadError::Unanswered { .. }
            | ReadError::Behind { .. }
            | ReadError::Stopped { .. } => Self::TryLater(error.to_string()),
        }
    }
}

/// The result for a server that wants to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinOutcome {
    /// It is a member with this number.
    Member(ServerId),
    /// It was removed from the cluster.
    Removed,
}

/// Adds a new server, or tells a server that has a number whether it is still a member.
pub(crate) async fn join(
    replica: &Replica,
    known_as: Option<ServerId>,
    server: ServerAddress,
) -> Result<JoinOutcome, MembershipError> {
    let members = current(replica).await?;
    let since = replica.leadership().borrow().since;
    let leading_for = since.map_or(Duration::ZERO, |since| since.elapsed());
    match membership_rules::decide_join(&members, leading_for, known_as, server.clone()) {
        JoinDecision::Member(server_id) => Ok(JoinOutcome::Member(server_id)),
        JoinDecision::Removed => Ok(JoinOutcome::Removed),
        JoinDecision::TryLater(why) => Err(MembershipError::TryLater(why)),
        JoinDecision::Refused(why) => Err(MembershipError::Refused(why)),
        JoinDecision::Change(step) => {
            let server_id = change(replica, &members, step).await?;
            tracing::info!(server = %server, number = server_id, "a server joined the cluster, has moved or was upgraded");
            Ok(JoinOutcome::Member(server_id))
        }
    }
}

/// Removes a server. If this is the leader itself, another server takes over the lead, and the client has to ask that
/// one.
pub(crate) async fn remove(
    replica: &Replica,
    name: &str,
    server_id: ServerId,
) -> Result<ServerId, MembershipError> {
    let members = current(replica).await?;
    let own = replica.raft().status().server_id;
    match membership_rules::remove(&members, own, name, server_id) {
        RemovalDecision::Refused(why) => Err(MembershipError::Refused(why)),
        RemovalDecision::Change(step) => {
            let server_id = change(replica, &members, step).await?;
            tracing::info!(server = name, number = server_id, "a server was removed");
            Ok(server_id)
        }
        // The request is forwarded to the new leader.
        RemovalDecision::HandOver(successor) => Err(MembershipError::NotLeader(Some(
            hand_over(replica, successor).await?,
        ))),
    }
}

/// Transfers the lead to the server with this name.
pub(crate) async fn transfer(replica: &Replica, name: &str) -> Result<ServerId, MembershipError> {
    let members = current(replica).await?;
    let member = membership_rules::find(&members, name, 0).map_err(MembershipError::Refused)?;
    if member.server_id == replica.raft().status().server_id {
        return Ok(member.server_id);
    }
    if !member.voter {
        return Err(MembershipError::Refused(format!(
            "{name} does not vote yet: it has to catch up first"
        )));
    }
    if !membership_rules::is_alive(member) {
        return Err(MembershipError::Refused(format!(
            "{name} does not answer; the lead stays where it is"
        )));
    }
    hand_over(replica, member.server_id).await?;
    Ok(member.server_id)
}

/// Transfers the lead, and waits until the successor leads.
async fn hand_over(replica: &Replica, successor: ServerId) -> Result<Leader, MembershipError> {
    let mut leadership = replica.leadership();
    replica.raft().transfer_leader(successor).await?;
    let leads = |known: &Option<Leader>| known.as_ref().is_some_and(|leader| leader.server_id == successor);
    let arrived = leadership.wait_for(|leadership| leads(&leadership.current));
    match tokio::time::timeout(HAND_OVER_TIMEOUT, arrived).await {
        Ok(Ok(leadership)) => leadership
            .current
            .clone()
            .ok_or_else(|| MembershipError::TryLater("no server leads at the moment; try again".into())),
        Ok(Err(_)) => Err(MembershipError::TryLater("this server is shutting down".into())),
        Err(_) => Err(MembershipError::TryLater(format!(
            "server {successor} has not taken over the lead within {} s; try again",
            HAND_OVER_TIMEOUT.as_secs()
        ))),
    }
}

/// The members. Fails if this server is not certainly the leader.
pub(super) async fn current(replica: &Replica) -> Result<Members, MembershipError> {
    let barrier = tokio::time::timeout(CHANGE_TIMEOUT, replica.raft().barrier()).await;
    barrier.map_err(|_| no_quorum())??;
    Ok(replica.raft().members())
}

async fn change(
    replica: &Replica,
    members: &Members,
    step: MembershipChange,
) -> Result<ServerId, MembershipError> {
    let changed = replica.raft().change_members(members, step);
    let changed = tokio::time::timeout(CHANGE_TIMEOUT, changed).await;
    Ok(changed.map_err(|_| no_quorum())??)
}

fn no_quorum() -> MembershipError {
    MembershipError::TryLater(
        "the servers have not agreed in time: too few of them answer, or their disks are slow".into(),
    )
}
