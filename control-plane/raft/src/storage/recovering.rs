//! Lets a node that was one of several go on alone, with everything that its directory holds. `restoring.rs` does the same with a backup.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use bosun_host::Host;
use bosun_proto::Time;
use openraft::RaftLogReader;

use super::encryption::Encryption;
use super::log::for_each_stored;
use super::restoring::meta;
use super::snapshots::Snapshots;
use crate::error::StartError;
use crate::membership::Member;
use crate::node::RaftNode;
use crate::settings::RaftSettings;
use crate::types::{LogId, Membership, Payload, ServerAddress, ServerId};
use crate::{SnapshotEncoder, StateMachine};

/// The newest change is looked for among this many entries at the end of the log. Each new leader adds some without a change.
const LATEST_ENTRIES: u64 = 64;

/// How the log of a node ends.
pub struct LogEnd {
    last: LogId,
    /// The servers of its cluster, this one included.
    pub members: Vec<Member>,
}

/// Brings `machine`, which must be empty, to everything that the directory in `settings` holds. That includes entries at the end of the
/// log that this node does not know to be committed: the others may have acknowledged them. Blocks.
pub fn replay_all(
    settings: &RaftSettings,
    host: &Host,
    machine: &mut impl StateMachine,
) -> io::Result<LogEnd> {
    let encryption = Encryption::new(settings.data_keys.clone(), Arc::clone(&host.entropy));
    let (mut last, mut membership) = (None, Membership::default());
    if let Some(newest) = snapshots(settings, host, &encryption).newest()? {
        machine.restore(&mut newest.content()?)?;
        last = newest.meta.last_log_id;
        membership = newest.meta.last_membership.membership().clone();
    }
    for_each_stored(&*host.disk, &settings.directory.join("log"), |entry| {
        let expected = last.map_or(0, |last: LogId| last.index + 1);
        if entry.log_id.index < expected {
            return Ok(());
        }
        if entry.log_id.index > expected {
            return Err(incomplete(settings, &format!("entry {expected} of the log")));
        }
        last = Some(entry.log_id);
        match entry.payload {
            Payload::Blank => {}
            Payload::Normal(proposal) => drop(machine.apply(encryption.commands_of(&proposal)?)?),
            Payload::Membership(newer) => membership = newer,
        }
        Ok(())
    })?;
    Ok(LogEnd {
        last: last.ok_or_else(|| incomplete(settings, "the log"))?,
        members: members_of(&membership),
    })
}

/// Makes the node whose directory is in `settings` the only one of its cluster, which begins with `state` behind the end of the log. The
/// servers to bootstrap with must be this one alone. Nothing that is there is lost, so both functions can be called again after an
/// interruption. Blocks.
pub fn begin_alone(
    settings: &RaftSettings,
    host: &Host,
    LogEnd { last, members: _ }: &LogEnd,
    state: SnapshotEncoder,
) -> Result<(), StartError> {
    let encryption = Encryption::new(settings.data_keys.clone(), Arc::clone(&host.entropy));
    // Beyond the log, so that the node drops its old entries when it starts, as after a snapshot from a leader.
    let meta = meta(settings, LogId::new(last.leader_id, last.index + 1))?;
    snapshots(settings, host, &encryption).build(meta, state)?;
    Ok(())
}

/// Only who they are: nobody has heard from them.
pub(crate) fn members_of(membership: &Membership) -> Vec<Member> {
    let voters: BTreeSet<ServerId> = membership.voter_ids().collect();
    let member = |(server_id, server): (&ServerId, &ServerAddress)| Member {
        server_id: *server_id,
        server: server.clone(),
        voter: voters.contains(server_id),
        heard: None,
        matched_index: None,
    };
    membership.nodes().map(member).collect()
}

fn snapshots(settings: &RaftSettings, host: &Host, encryption: &Encryption) -> Snapshots {
    let directory = settings.directory.join("snapshots");
    Snapshots::new(Arc::clone(&host.disk), directory, encryption.clone())
}

fn incomplete(settings: &RaftSettings, what: &str) -> io::Error {
    let directory = settings.directory.display();
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("data directory {directory}: {what} is missing"),
    )
}

impl<M: StateMachine> RaftNode<M> {
    /// When the newest change in the log of this server was proposed, whether it is known to be committed or not. `None` if the end of
    /// the log has no change.
    pub async fn newest_change(&self) -> io::Result<Option<Time>> {
        let mut log = self.inner.log.clone();
        let Some(last) = log.extent().last else {
            return Ok(None);
        };
        let first = last.index.saturating_sub(LATEST_ENTRIES);
        let latest = log.try_get_log_entries(first..=last.index).await?;
        for entry in latest.iter().rev() {
            if let Payload::Normal(proposal) = &entry.payload {
                let decoded = self.inner.encryption.decode_entry(&proposal.bytes)?;
                if let Some(command) = decoded.commands.last() {
                    return Ok(command.time);
                }
            }
        }
        Ok(None)
    }
}
