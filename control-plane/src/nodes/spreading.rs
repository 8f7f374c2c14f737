//! Spreads the agents of a large cluster over its servers. Pure.
//!
//! Agents with the same settings connect to the same server, and a server that was restarted has none. When a server dies, its agents have
//! to connect to another one before their leases expire. So no server should have much more than its share.

use std::time::Duration;

use tokio::time::Instant;

use crate::raft::ServerId;

/// Agents move while one server has this many more than another. So in smaller clusters, they stay where their settings say.
const DIFFERENCE_MAX: usize = 500;
/// How many agents are asked to move in each [`ROUND`]. Each move costs a TLS handshake and a full set. Too few to count as a wave of joins.
pub(crate) const MOVES_PER_ROUND: u32 = 24;
const ROUND: Duration = Duration::from_secs(1);
/// How long the difference must last first. Meanwhile the agents of a dead server come back, and one that was restarted catches up.
const WAIT: Duration = Duration::from_secs(30);
/// No agent is asked to move while the leader does not know the server of more agents than this. A server of an older release seems to have
/// none, and would get nearly all.
const UNKNOWN_AGENTS_MAX: usize = 100;

/// Where the agents are.
#[derive(Default)]
pub(super) struct Loads {
    pub(super) servers: Vec<ServerLoad>,
    /// How many agents have a server that the leader does not know.
    pub(super) unknown_agents: usize,
}

/// A server that answers the leader.
pub(super) struct ServerLoad {
    pub(super) id: ServerId,
    pub(super) address: String,
    pub(super) agents: usize,
}

/// Some agents of a server are asked to move.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Moves {
    /// The address of the other server.
    pub(super) to: String,
    pub(super) count: u32,
}

/// The moves of the current round.
#[derive(Default)]
pub(super) struct Spreading {
    round_ends_at: Option<Instant>,
    /// Since when each round has found too large a difference.
    uneven_since: Option<Instant>,
    /// The fullest server, and the moves that are left.
    planned: Option<(ServerId, Moves)>,
}

impl Spreading {
    /// How many of these agents of a server should move, and where. Calls `loads` once in each round.
    pub(super) fn take(
        &mut self,
        server: ServerId,
        agents: usize,
        now: Instant,
        loads: impl FnOnce() -> Loads,
    ) -> Moves {
        if self.round_ends_at.is_none_or(|end| end <= now) {
            // Otherwise another server has led meanwhile.
            let goes_on = self.round_ends_at.is_some_and(|end| now < end + ROUND);
            let (planned, before) = (plan(&loads()), self.uneven_since.filter(|_| goes_on));
            self.round_ends_at = Some(now + ROUND);
            self.uneven_since = planned.as_ref().map(|_| before.unwrap_or(now));
            self.planned = planned.filter(|_| before.is_some_and(|since| since + WAIT <= now));
        }
        match &mut self.planned {
            Some((fullest, left)) if *fullest == server && left.count > 0 => {
                let count = left.count.min(u32::try_from(agents).unwrap_or(u32::MAX));
                left.count -= count;
                Moves {
                    to: left.to.clone(),
                    count,
                }
            }
            Some(_) | None => Moves::default(),
        }
    }
}

fn plan(loads: &Loads) -> Option<(ServerId, Moves)> {
    if loads.unknown_agents > UNKNOWN_AGENTS_MAX {
        return None;
    }
    let fullest = loads.servers.iter().max_by_key(|load| load.agents)?;
    let emptiest = loads.servers.iter().min_by_key(|load| load.agents)?;
    let moves = Moves {
        to: emptiest.address.clone(),
        count: MOVES_PER_ROUND,
    };
    (fullest.agents > emptiest.agents + DIFFERENCE_MAX).then_some((fullest.id, moves))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The agents of each server when none moves any more, and how many seconds that takes.
    fn spread(mut agents: Vec<usize>, unknown_agents: usize) -> (Vec<usize>, u32) {
        let (mut spreading, start) = (Spreading::default(), Instant::now());
        for second in 0.. {
            let before = agents.clone();
            let loads = || {
                let load = |(id, agents): (ServerId, &usize)| ServerLoad {
                    id,
                    address: id.to_string(),
                    agents: *agents,
                };
                Loads {
                    servers: (0..).zip(&before).map(load).collect(),
                    unknown_agents,
                }
            };
            // Ten bundles of each server.
            for (from, _) in (0..agents.len()).flat_map(|from| (0..10).map(move |bundle| (from, bundle))) {
                let moves = spreading.take(from as ServerId, 30, start + ROUND * second, loads);
                if let Ok(to) = moves.to.parse::<usize>() {
                    agents[from] -= moves.count as usize;
                    agents[to] += moves.count as usize;
                }
            }
            if agents == before && ROUND * second >= WAIT {
                return (agents, second);
            }
        }
        unreachable!("it ends");
    }

    #[test]
    fn agents_move_slowly_and_only_in_large_clusters() {
        assert_eq!(spread(vec![500, 0, 0], 0), (vec![500, 0, 0], 30));
        assert_eq!(spread(vec![5_000], 0), (vec![5_000], 30));
        assert_eq!(spread(vec![5_000, 0, 0], 0), (vec![1_976, 1_512, 1_512], 156));
        assert_eq!(spread(vec![0, 2_500, 2_500], 0), (vec![1_344, 1_828, 1_828], 86));
    }

    #[test]
    fn no_agent_moves_to_a_server_of_an_older_release() {
        assert_eq!(spread(vec![1_700, 1_700, 0], 1_600).0, [1_700, 1_700, 0]);
    }
}
