//! Extends the lease while the control plane has no leader, if a majority of the servers confirms that.
//!
//! The agent asks all servers in rounds, and this file decides which responses count together. Pure. docs/design/fencing.md explains why
//! that is safe.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bosun_proto::node::LeaderContactResponse;
use tokio::time::Instant;

/// How long one round takes. Later responses do not count.
pub const ROUND_MAX: Duration = Duration::from_secs(1);

/// One question to all servers, and their responses.
#[derive(Debug)]
pub(super) struct Round {
    began: Instant,
    responses: Vec<LeaderContactResponse>,
}

impl Round {
    pub(super) fn new(began: Instant) -> Self {
        let responses = Vec::new();
        Self { began, responses }
    }

    pub(super) fn ends_at(&self) -> Instant {
        self.began + ROUND_MAX
    }

    /// Adds the response to a question that was sent at `sent_at`. True if a majority has now confirmed that there is no leader.
    pub(super) fn confirms_no_leader(
        &mut self,
        sent_at: Instant,
        response: LeaderContactResponse,
        now: Instant,
    ) -> bool {
        if sent_at != self.began || now > self.ends_at() {
            return false;
        }
        self.responses.push(response);
        majority_knows_no_leader(&self.responses)
    }
}

/// Whether the responses of one round prove that no leader was in contact with its majority since the round began:
/// a majority of one set of voters knows no leader. While the voters change, that takes a majority of the old set
/// and of the new one.
fn majority_knows_no_leader<'a>(answers: impl IntoIterator<Item = &'a LeaderContactResponse>) -> bool {
    // Grouped by voters: the log entry that defined them, and their sets.
    let mut groups: BTreeMap<_, BTreeSet<u64>> = BTreeMap::new();
    for answer in answers.into_iter().filter(|answer| answer.knows_no_leader) {
        if let Some(voters) = &answer.voters {
            let sets: Vec<Vec<u64>> = voters.sets.iter().map(|set| set.server_ids.clone()).collect();
            let made_by = (voters.term, voters.leader_id, voters.index);
            groups
                .entry((made_by, sets))
                .or_default()
                .insert(answer.server_id);
        }
    }
    groups.iter().any(|((_, sets), confirming)| {
        let is_majority = |set: &Vec<u64>| {
            let voters: BTreeSet<u64> = set.iter().copied().collect();
            !voters.is_empty() && voters.intersection(confirming).count() * 2 > voters.len()
        };
        !sets.is_empty() && sets.iter().all(is_majority)
    })
}

#[cfg(test)]
mod tests {
    use bosun_proto::node::{VoterSet, Voters};

    use super::*;

    /// A response of server `server_id`, which knows no leader and whose voters were defined by entry `index`.
    fn answer(server_id: u64, index: u64, sets: &[&[u64]]) -> LeaderContactResponse {
        let sets = sets
            .iter()
            .map(|set| VoterSet {
                server_ids: set.to_vec(),
            })
            .collect();
        LeaderContactResponse {
            server_id,
            knows_no_leader: true,
            replaced_uids: Vec::new(),
            voters: Some(Voters {
                term: 1,
                leader_id: 1,
                index,
                sets,
            }),
        }
    }

    #[test]
    fn only_a_majority_of_one_set_of_voters_counts() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let one = answer(1, 5, three);
        let two = answer(2, 5, three);
        assert!(!majority_knows_no_leader([]));
        assert!(!majority_knows_no_leader([&one]));
        assert!(
            !majority_knows_no_leader([&one, &one]),
            "one server, reached twice"
        );
        assert!(majority_knows_no_leader([&one, &two]));
        let knows = LeaderContactResponse {
            knows_no_leader: false,
            ..two.clone()
        };
        assert!(!majority_knows_no_leader([&one, &knows]));
        assert!(
            !majority_knows_no_leader([&one, &answer(2, 6, three)]),
            "the same voters, but made by another entry"
        );
        assert!(!majority_knows_no_leader([
            &one,
            &answer(2, 5, &[&[1, 2, 3, 4, 5]])
        ]));
        assert!(
            !majority_knows_no_leader([&one, &answer(4, 5, three)]),
            "4 has no vote"
        );
        let five: &[&[u64]] = &[&[1, 2, 3, 4, 5]];
        assert!(!majority_knows_no_leader([
            &answer(1, 5, five),
            &answer(2, 5, five)
        ]));
        assert!(majority_knows_no_leader([
            &answer(1, 5, five),
            &answer(2, 5, five),
            &answer(5, 5, five)
        ]));
        let without = LeaderContactResponse { voters: None, ..one };
        assert!(!majority_knows_no_leader([&without, &without]));
        assert!(
            !majority_knows_no_leader([&answer(1, 0, &[])]),
            "a server of no cluster"
        );
        assert!(!majority_knows_no_leader([&answer(1, 0, &[&[]])]));
    }

    #[test]
    fn while_voters_change_both_majorities_are_needed() {
        let joint: &[&[u64]] = &[&[1, 2, 3], &[3, 4, 5]];
        let of = |ids: &[u64]| ids.iter().map(|id| answer(*id, 9, joint)).collect::<Vec<_>>();
        assert!(!majority_knows_no_leader(&of(&[1, 2])));
        assert!(!majority_knows_no_leader(&of(&[1, 2, 3])));
        assert!(majority_knows_no_leader(&of(&[1, 3, 4])));
        assert!(majority_knows_no_leader(&of(&[2, 1, 4, 5])));
    }
}
