//! Rotation of data keys: the leader makes a new one, the other servers fetch it, and entries are encrypted with it as soon
//! as every server has it on disk.

use std::time::Duration;

use bosun_raft::Members;
use tokio::time::Instant;

use super::data_keys::ServerDataKeys;
use super::membership_changes::{MembershipError, current};
use crate::replica::Replica;

/// The most data keys in a keyring. Older ones are forgotten some minutes after a rotation.
const DATA_KEYS_MAX: usize = 16;
/// How long to wait for the other servers. Each looks for new keys every two seconds.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(8);
/// The pause between two looks.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// A data key that was added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AddedKey {
    /// Its number.
    pub(crate) number: u64,
    /// The names of the servers that do not have it yet. It is not used before.
    pub(crate) missing_on: Vec<String>,
}

/// Adds a data key, and waits a while until it is used.
pub(crate) async fn rotate(
    replica: &Replica,
    data_keys: &ServerDataKeys,
) -> Result<AddedKey, MembershipError> {
    let members = current(replica).await?;
    let applied = replica.raft().status().applied_index.unwrap_or_default();
    let number = next_number(&members, &data_keys.numbers(), applied).map_err(MembershipError::Refused)?;
    data_keys
        .generate(number)
        .await
        .map_err(MembershipError::TryLater)?;
    tracing::info!(data_key = number, "added a data key");
    let deadline = Instant::now() + SPREAD_TIMEOUT;
    loop {
        let missing_on = servers_without(&replica.raft().members(), number);
        if missing_on.is_empty() || Instant::now() >= deadline {
            return Ok(AddedKey { number, missing_on });
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

/// The number of the next key, or why there can be none now. `own` has the keys of the leader, which decides, and `applied` is
/// the last entry that it has applied.
///
/// No number is given twice, not even if a leader is lost before anybody else has its key. The next leader has applied an
/// entry of its own, so it chooses a higher number. And the same leader waits until its key is in use, for which an entry was
/// applied.
fn next_number(members: &Members, own: &[u64], applied: u64) -> Result<u64, String> {
    let Some(in_use) = members.data_key() else {
        return Err(format!(
            "the servers do not encrypt yet, because some have no keyring or run an older version of bosun: {}",
            members
                .servers
                .iter()
                .filter(|member| member.server.data_keys.is_empty())
                .map(|member| member.server.name.as_str())
                .collect::<Vec<_>>()
                .join(", ")
        ));
    };
    let announced = members.servers.iter().flat_map(|member| &member.server.data_keys);
    let newest = announced.chain(own).copied().max().unwrap_or(in_use);
    if newest > in_use {
        return Err(format!(
            "data key {newest} was added before, and is used as soon as all servers have it; start these, or remove them: {}",
            servers_without(members, newest).join(", ")
        ));
    }
    if own.len() >= DATA_KEYS_MAX {
        return Err(format!(
            "the keyring has {DATA_KEYS_MAX} data keys, and the servers still need them; try again in ten minutes"
        ));
    }
    Ok(applied.max(in_use) + 1)
}

fn servers_without(members: &Members, data_key: u64) -> Vec<String> {
    let without = members
        .servers
        .iter()
        .filter(|member| !member.server.data_keys.contains(&data_key));
    without.map(|member| member.server.name.clone()).collect()
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::cluster::test_members;

    #[test]
    fn a_key_is_added_when_the_one_before_is_in_use() {
        for (of_a, of_b, own, applied, expected) in [
            ("1", "1", "1", 40, "41"),
            // A cluster that was restored, and counts from the beginning.
            ("1 90", "1 90", "1 90", 40, "91"),
            ("1", "", "1", 40, "no keyring or run an older version of bosun: b"),
            ("1 41", "1", "1 41", 50, "or remove them: b"),
            // The leader has not told the others yet.
            ("1", "1", "1 41", 50, "or remove them: a, b"),
        ] {
            let members = vec![
                test_members::member_with_keys(1, "a", of_a),
                test_members::member_with_keys(2, "b", of_b),
            ];
            let members = test_members::members_seen(members, true);
            let next = next_number(&members, &test_members::key_numbers(own), applied);
            let next = next.map_or_else(|why| why, |number| number.to_string());
            assert!(next.ends_with(expected), "{of_a:?} {of_b:?} {own:?}: {next}");
        }
    }
}
