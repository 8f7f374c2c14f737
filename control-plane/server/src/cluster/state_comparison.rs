//! Compares the state of this server with that of the others, now and then.
//!
//! The leader proposes an entry without commands. Each server keeps its state as it is at that entry, computes a digest of it on a worker, and
//! asks the others for theirs. A server stops only if a majority of the voters agrees against it. That majority goes on, so even a false alarm
//! does not stop the cluster.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::time::Duration;

use bosun_core::state::{ENTRY_FORMAT, Snapshot, write_digested};
use bosun_host::Host;
use bosun_proto::api::{DescribeResponse, StateDigest};
use bosun_proto::{Kind, log};
use bosun_raft::{Members, ServerId};
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::server_client;
use crate::replica::Replica;

/// The pause between two looks for work, and between two questions to a server that has no digest yet.
const PAUSE: Duration = Duration::from_secs(1);
/// How often a server is asked for one digest.
const QUESTIONS_MAX: u32 = 30;
/// How long a new leader waits before the first comparison. Servers come to differ while some are down, so that one comes soon.
const FIRST_INTERVAL: Duration = Duration::from_secs(2);
/// The time between later comparisons.
const INTERVAL: Duration = Duration::from_secs(30);
/// What each object adds to both times, so that a large state takes no larger share of the processor than a small one.
const INTERVAL_PER_OBJECT: Duration = Duration::from_millis(3);
/// How often a follower makes a linearizable read, which shows whether it has applied more than the leader has committed.
const READ_INTERVAL: Duration = Duration::from_secs(10);
/// How long that read, or the commit of the leader's entry, may take.
const RAFT_TIMEOUT: Duration = Duration::from_secs(5);

/// What a server needs for comparisons.
pub(super) struct StateComparison {
    pub(super) replica: Replica,
    pub(super) host: Host,
    pub(super) cluster_id: String,
    /// The version of the program. Another release may encode the same objects differently.
    pub(super) version: String,
}

/// The comparison at one index.
struct Round {
    own: StateDigest,
    /// The checksums of the servers that have answered; `None` if theirs cannot be compared.
    answers: BTreeMap<ServerId, Option<u32>>,
    questions: u32,
}

/// The latest comparison that this server has begun as the leader.
#[derive(Clone, Copy)]
struct Proposed {
    at: Instant,
    /// The versions of the state and of the membership. While both stay the same, the log of an idle cluster does not grow.
    versions: (u64, u64),
}

impl StateComparison {
    /// Runs until a majority agrees against this server. Returns the evidence.
    pub(super) async fn until_outvoted(self) -> String {
        let (mut proposed, mut round) = (None, None);
        let mut read_at = Instant::now();
        loop {
            sleep(PAUSE).await;
            let members = self.replica.raft().members();
            let leading_since = self.replica.leadership().borrow().since;
            if let Some(since) = leading_since {
                proposed = self.propose_if_due(&members, since, proposed).await;
            } else if read_at.elapsed() >= READ_INTERVAL {
                read_at = Instant::now();
                // Raft reports what the read finds.
                drop(timeout(RAFT_TIMEOUT, self.replica.current()).await);
            }
            round = self.digest_marked_state().await.or(round);
            if let Some(round) = round.as_mut().filter(|round| round.questions < QUESTIONS_MAX) {
                self.ask(&members, round).await;
                if is_outvoted(&members, round) {
                    return format!(
                        "a majority of the servers has another state at entry {} than this server",
                        round.own.index
                    );
                }
            }
        }
    }

    /// Begins a comparison if one is due. Returns the latest one.
    async fn propose_if_due(
        &self,
        members: &Members,
        leading_since: Instant,
        latest: Option<Proposed>,
    ) -> Option<Proposed> {
        let state = self.replica.snapshot();
        let versions = (state.version(), self.replica.raft().voters_version());
        let objects: usize = Kind::STORED.iter().map(|kind| state.count(*kind)).sum();
        drop(state);
        let for_objects = INTERVAL_PER_OBJECT * u32::try_from(objects).unwrap_or(u32::MAX);
        let is_due = match latest.filter(|latest| latest.at >= leading_since) {
            None => leading_since.elapsed() >= FIRST_INTERVAL + for_objects,
            Some(latest) => latest.versions != versions && latest.at.elapsed() >= INTERVAL + for_objects,
        };
        let format = members.entry_format().min(ENTRY_FORMAT);
        if !is_due || members.servers.len() < 2 || self.replica.has_old_entries() {
            return latest;
        }
        let commands = Vec::new();
        let proposal = self.replica.raft().propose(log::Entry { commands, format });
        // If it fails, the next leader begins a comparison.
        drop(timeout(RAFT_TIMEOUT, proposal).await);
        Some(Proposed {
            at: Instant::now(),
            versions,
        })
    }

    /// Computes the digest of the state at the latest entry without commands, unless that was done before.
    async fn digest_marked_state(&self) -> Option<Round> {
        let (index, state) = self.replica.comparison().findings().marked.take()?;
        let computed = self
            .host
            .workers
            .run("state-digest", move || checksum(&state))
            .await;
        let checksum = computed
            .and_then(|computed| computed)
            .inspect_err(|error| tracing::warn!(%error, "cannot compute the digest of the state"))
            .ok()?;
        let own = StateDigest { index, checksum };
        self.replica.comparison().findings().digest = Some(own);
        Some(Round {
            own,
            answers: BTreeMap::from([(self.replica.raft().server_id(), Some(checksum))]),
            questions: 0,
        })
    }

    /// Asks the servers that have not answered in this round, and records who differs.
    async fn ask(&self, members: &Members, round: &mut Round) {
        round.questions += 1;
        let mut missing = members.servers.clone();
        missing.retain(|member| !round.answers.contains_key(&member.server_id));
        let questions = missing
            .iter()
            .map(|member| server_client::describe(&self.host.network, &member.server.address));
        let answers = join_all(questions).await;
        let differing = &mut self.replica.comparison().findings().differing;
        differing.retain(|server| members.find(*server).is_some());
        for (member, answer) in missing.iter().zip(answers) {
            let Ok(other) = answer else { continue };
            if (&other.cluster_id, other.server_id) != (&self.cluster_id, member.server_id) {
                continue;
            }
            round.note(&other, &self.version);
            let Some(Some(checksum)) = round.answers.get(&member.server_id) else {
                continue;
            };
            if *checksum == round.own.checksum {
                differing.remove(&member.server_id);
            } else if differing.insert(member.server_id) {
                tracing::error!(
                    server = %member.server,
                    index = round.own.index,
                    "another server has a different state than this one; see \"Servers differ\" in docs/operate/operations.md"
                );
            }
        }
    }
}

impl Round {
    /// Takes in what another server says, unless its digest for this round is still to come. `version` is that of this program.
    fn note(&mut self, other: &DescribeResponse, version: &str) {
        let digest = other.state_digest.unwrap_or_default();
        if other.version != version || digest.index > self.own.index {
            self.answers.insert(other.server_id, None);
        } else if digest.index == self.own.index {
            self.answers.insert(other.server_id, Some(digest.checksum));
        }
    }
}

/// Whether a majority of the voters has one checksum, which is not this server's.
fn is_outvoted(members: &Members, round: &Round) -> bool {
    let checksums: Vec<u32> = members
        .voters()
        .filter_map(|voter| *round.answers.get(&voter.server_id)?)
        .collect();
    let has_majority = |checksum: &u32| {
        let agreeing = checksums.iter().filter(|other| *other == checksum);
        agreeing.count() > members.voters().count() / 2
    };
    let mut others = checksums
        .iter()
        .filter(|checksum| **checksum != round.own.checksum);
    members.settled && others.any(has_majority)
}

/// The CRC-32 of what servers compare. Blocks.
fn checksum(state: &Snapshot) -> io::Result<u32> {
    struct Hashing(crc32fast::Hasher);
    impl Write for Hashing {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.update(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let mut out = BufWriter::new(Hashing(crc32fast::Hasher::new()));
    write_digested(state, &mut out)?;
    out.flush()?;
    Ok(out.get_ref().0.clone().finalize())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::test_members;

    /// `others` has a word for each other voter: its release, the index of its digest, and its checksum. This server says `new:9:1`.
    fn check(others: &str, expected: bool) {
        let mut round = Round {
            own: StateDigest {
                index: 9,
                checksum: 1,
            },
            answers: BTreeMap::from([(1, Some(1))]),
            questions: 0,
        };
        let mut servers = vec![test_members::member_with_keys(1, "own", "")];
        for (server_id, word) in (2..).zip(others.split_whitespace()) {
            let parts: Vec<&str> = word.split(':').collect();
            let other = DescribeResponse {
                server_id,
                version: parts[0].to_owned(),
                state_digest: Some(StateDigest {
                    index: parts[1].parse().unwrap(),
                    checksum: parts[2].parse().unwrap(),
                }),
                ..DescribeResponse::default()
            };
            round.note(&other, "new");
            servers.push(test_members::member_with_keys(server_id, "other", ""));
        }
        assert_eq!(
            is_outvoted(&test_members::members_seen(servers, true), &round),
            expected,
            "{others}"
        );
    }

    #[test]
    fn only_a_majority_of_the_same_release_at_the_same_index_outvotes_a_server() {
        check("new:9:2 new:9:2", true);
        check("new:9:2 new:9:2 new:9:2 new:9:1", true);
        check("new:9:1 new:9:1", false);
        check("new:9:2 new:9:1", false);
        check("new:9:2 new:9:3", false);
        check("new:9:2", false);
        check("new:9:2 old:9:2", false);
        check("new:9:2 new:8:2", false);
        check("new:9:2 new:10:2", false);
        check("new:9:2 new:9:2 new:8:2 new:8:2", false);
    }
}
