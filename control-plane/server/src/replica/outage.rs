//! Why a cluster without a leader can do nothing, in words: how many servers answer, how many are needed, and the way out.

use std::fmt;
use std::time::Duration;

use bosun_raft::{SLOW_SYNC, ServerId};

/// A server whose timer is this late is overloaded, or was stopped.
pub(crate) const LATE_TIMER: Duration = Duration::from_secs(1);

/// The servers of a cluster that has had no leader for a while. `cluster/outage_watch.rs` asks them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outage {
    /// Those that vote.
    pub(crate) voters: Vec<Voter>,
}

/// A server that votes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Voter {
    /// Its number.
    pub(crate) server_id: ServerId,
    /// Its name and its address.
    pub(crate) server: String,
    /// Whether it answers the server that has asked. That one answers itself.
    pub(crate) answers: bool,
    /// It runs, but answers late. If it is the server that has asked, it may have missed the answers of others.
    pub(crate) is_overloaded: bool,
    /// How long an fsync takes there; zero if that is not known.
    pub(crate) sync_time: Duration,
}

impl Outage {
    /// How many answer.
    fn answering(&self) -> usize {
        self.voters.iter().filter(|voter| voter.answers).count()
    }

    /// How many are needed to agree on anything.
    fn needed(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Whether too few answer for a leader.
    pub(crate) fn lacks_majority(&self) -> bool {
        self.answering() < self.needed()
    }

    /// Whether the server with this number answers; `None` for one that does not vote.
    pub(crate) fn answers(&self, server_id: ServerId) -> Option<bool> {
        let voter = self.voters.iter().find(|voter| voter.server_id == server_id)?;
        Some(voter.answers)
    }

    /// A sentence for each slow disk and each overloaded server. Each begins with the period that ends the sentence before.
    fn causes(&self) -> String {
        let causes = self.voters.iter().flat_map(|voter| {
            let (server, millis) = (&voter.server, voter.sync_time.as_millis());
            let slow = (voter.sync_time >= SLOW_SYNC)
                .then(|| format!(". The disk of {server} is slow: an fsync takes {millis} ms"));
            let overloaded = voter
                .is_overloaded
                .then(|| format!(". Server {server} is overloaded"));
            slow.into_iter().chain(overloaded)
        });
        causes.collect()
    }

    /// The numbers alone, without names and addresses. For clients that have not said who they are.
    pub(crate) fn counts(&self) -> String {
        let (answering, total, needed) = (self.answering(), self.voters.len(), self.needed());
        let answer = if answering == 1 { "answers" } else { "answer" };
        let are = if needed == 1 { "is" } else { "are" };
        format!("{answering} of {total} servers {answer}, and {needed} {are} needed")
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (counts, causes) = (self.counts(), self.causes());
        // Under overload, servers that run may seem silent.
        if !self.lacks_majority() || self.voters.iter().any(|voter| voter.is_overloaded) {
            return write!(
                formatter,
                "no server leads just now ({counts}): try again shortly{causes}"
            );
        }
        let silent = self.voters.iter().filter(|voter| !voter.answers);
        let silent: Vec<&str> = silent.map(|voter| voter.server.as_str()).collect();
        write!(
            formatter,
            "no server leads: {counts}. No answer from {}. Start them again; if they are lost for good, `bosun servers recover` says how to \
             go on without them{causes}",
            silent.join(", ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Servers a, b and so on, with - for one that is silent, o for an overloaded one, s for a slow disk, and + for the others.
    fn outage(answers: &str) -> Outage {
        let servers = (1..).zip('a'..).zip(answers.chars());
        let voters = servers.map(|((server_id, name), sign)| Voter {
            server_id,
            server: format!("{name} ({name}:7600)"),
            answers: sign != '-',
            is_overloaded: sign == 'o',
            sync_time: Duration::from_millis(if sign == 's' { 900 } else { 5 }),
        });
        Outage {
            voters: voters.collect(),
        }
    }

    #[test]
    fn it_says_how_many_answer_and_how_many_are_needed() {
        for (answers, counts, lacks_majority) in [
            ("+--", "1 of 3 servers answers, and 2 are needed", true),
            ("++-", "2 of 3 servers answer, and 2 are needed", false),
            ("+-+--", "2 of 5 servers answer, and 3 are needed", true),
            ("+-", "1 of 2 servers answers, and 2 are needed", true),
            ("+", "1 of 1 servers answers, and 1 is needed", false),
        ] {
            let outage = outage(answers);
            assert_eq!(outage.counts(), counts);
            assert_eq!(outage.lacks_majority(), lacks_majority, "{answers}");
            assert!(outage.to_string().contains(counts), "{outage}");
        }
    }

    #[test]
    fn it_names_slow_disks_and_overload_and_advises_no_recovery_for_them() {
        for (answers, end) in [
            (
                "+s-",
                "try again shortly. The disk of b (b:7600) is slow: an fsync takes 900 ms",
            ),
            ("o--", "try again shortly. Server a (a:7600) is overloaded"),
            ("+++", "try again shortly"),
        ] {
            let text = outage(answers).to_string();
            assert!(text.ends_with(end) && !text.contains("recover"), "{text}");
        }
    }

    #[test]
    fn it_names_the_servers_that_are_missing_and_the_way_out() {
        let text = outage("+--").to_string();
        assert!(
            text.contains("No answer from b (b:7600), c (c:7600).")
                && text.contains("`bosun servers recover`"),
            "{text}"
        );
        let text = outage("+++").to_string();
        assert!(
            text.contains("try again shortly") && !text.contains("recover"),
            "{text}"
        );
    }
}
