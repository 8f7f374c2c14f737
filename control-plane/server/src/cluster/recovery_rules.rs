//! Whether a server may go on alone after the other servers of its cluster were lost. Pure.

use std::cmp::Reverse;

/// The server that is asked to go on alone.
#[derive(Clone, Copy, Debug)]
pub(super) struct Survivor<'a> {
    pub(super) name: &'a str,
    /// Whether it hears from a leader, or leads itself.
    pub(super) is_led: bool,
    /// The last entry of the log that it has applied.
    pub(super) applied_index: u64,
}

/// Another server of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OtherServer {
    /// Its name and its address.
    pub(super) server: String,
    pub(super) voter: bool,
    /// What it says about itself; `None` if it does not answer.
    pub(super) answer: Option<OtherAnswer>,
}

/// What another server says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OtherAnswer {
    pub(super) has_leader: bool,
    pub(super) applied_index: u64,
    /// Set if it has begun to go on alone.
    pub(super) claim: Option<Claim>,
}

/// Which of several servers that have begun to go on alone does so. The greatest wins: that of the server with the newest changes or, if
/// they have the same, with the lowest number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Claim {
    version: u64,
    number: Reverse<u64>,
}

impl Claim {
    /// The claim of the server with this number, whose state has this version.
    pub(super) fn new(version: u64, number: u64) -> Self {
        Self {
            version,
            number: Reverse(number),
        }
    }
}

/// The other server that goes on alone instead of the one with this claim, if there is one.
pub(super) fn winner(others: &[OtherServer], own: Claim) -> Option<&str> {
    let claims = others
        .iter()
        .filter_map(|other| Some((other.answer?.claim?, other)));
    let (claim, other) = claims.max_by_key(|(claim, _)| *claim)?;
    (claim > own).then_some(&*other.server)
}

/// How many servers are needed for a leader, and how many vote: these and the survivor.
fn needed(others: &[OtherServer]) -> (usize, usize) {
    let voters = 1 + others.iter().filter(|other| other.voter).count();
    (voters / 2 + 1, voters)
}

/// Whether the cluster of these servers and the survivor has a leader, or will have one in a moment because enough of them answer.
pub(super) fn can_work(others: &[OtherServer]) -> bool {
    let answering = others
        .iter()
        .filter(|other| other.voter && other.answer.is_some());
    let has_leader = |other: &OtherServer| other.answer.is_some_and(|answer| answer.has_leader);
    1 + answering.count() >= needed(others).0 || others.iter().any(has_leader)
}

/// Refuses to let a server go on alone while its cluster can work. Without `force`, also while any other server answers. The error says
/// what to do instead.
pub(super) fn check(survivor: Survivor<'_>, others: &[OtherServer], force: bool) -> Result<(), String> {
    let name = survivor.name;
    if others.is_empty() {
        return Err(format!(
            "server {name} is a cluster of its own already, so there is nothing to recover"
        ));
    }
    if survivor.is_led {
        return Err(
            "the cluster has a leader and works, so there is nothing to recover. To replace a server that is lost, start a new one with its \
             name; `bosun servers remove NAME` takes it out for good"
                .to_owned(),
        );
    }
    let answering: Vec<(&OtherServer, OtherAnswer)> = others
        .iter()
        .filter_map(|other| Some((other, other.answer?)))
        .collect();
    let names: Vec<&str> = answering.iter().map(|(other, _)| other.server.as_str()).collect();
    let names = names.join(", ");
    let (needed, voters) = needed(others);
    if can_work(others) {
        return Err(format!(
            "the cluster is not lost: {needed} of {voters} servers are needed, and besides {name} these answer: {names}. Try again in a \
             moment. If there is still no leader, the logs of the servers say why"
        ));
    }
    if let Some((other, _)) = answering.iter().find(|(_, answer)| answer.claim.is_some()) {
        return Err(format!(
            "{} has begun to go on alone, and only one server can do that. When it leads its new cluster, stop {name}, move its data \
             directory away, and start it with --servers and --keys, so that it joins that one",
            other.server
        ));
    }
    if force || answering.is_empty() {
        return Ok(());
    }
    let newest = answering.iter().max_by_key(|(_, answer)| answer.applied_index);
    let newer = newest.filter(|(_, answer)| answer.applied_index > survivor.applied_index);
    let choice = newer.map_or(name, |(other, _)| other.server.as_str());
    Err(format!(
        "these servers are not lost, because they answer: {names}. The cluster works again as soon as {needed} of {voters} servers run. If \
         that cannot be, only one server can go on alone: {choice}, which has the newest changes. Stop the others first, and move their data \
         directories away. --force goes on with {name} although they answer"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks server a, which has applied entry 10. Others have the form `b=12`, with the entry that they have applied, `b=leader`,
    /// `b=recovering` or `b=silent`.
    fn check(is_led: bool, others: &str, force: bool) -> String {
        let other = |text: &str| {
            let (name, answer) = text.split_once('=').unwrap();
            let answer = (answer != "silent").then(|| OtherAnswer {
                has_leader: answer == "leader",
                applied_index: answer.parse().unwrap_or(10),
                claim: (answer == "recovering").then(|| Claim::new(1, 2)),
            });
            OtherServer {
                server: format!("{name} ({name}:7600)"),
                voter: true,
                answer,
            }
        };
        let others: Vec<OtherServer> = others.split_whitespace().map(other).collect();
        let survivor = Survivor {
            name: "a",
            is_led,
            applied_index: 10,
        };
        match super::check(survivor, &others, force) {
            Ok(()) => "fine".to_owned(),
            Err(why) => why,
        }
    }

    #[test]
    fn a_server_goes_on_alone_only_if_no_other_one_answers() {
        for (others, expected) in [
            ("", "a cluster of its own already"),
            ("b=silent", "fine"),
            ("b=silent c=silent", "fine"),
            ("b=silent c=silent d=9 e=silent", "they answer: d (d:7600)"),
            ("b=silent c=silent d=9 e=silent", "3 of 5 servers run"),
            ("b=silent c=silent d=9 e=silent", "alone: a, which has"),
            // Otherwise the newest changes would be lost without need.
            ("b=silent c=silent d=11 e=silent", "alone: d (d:7600), which has"),
        ] {
            let told = check(false, others, false);
            assert!(told.contains(expected), "{others}: {told}");
        }
        assert_eq!(check(false, "b=silent c=silent d=11 e=silent", true), "fine");
        for force in [false, true] {
            let told = check(false, "b=silent c=silent d=recovering e=silent", force);
            assert!(told.contains("d (d:7600) has begun to go on alone"), "{told}");
        }
    }

    #[test]
    fn of_several_servers_at_once_the_one_with_the_newest_changes_goes_on() {
        let claims = [Claim::new(7, 4), Claim::new(9, 5), Claim::new(9, 2)];
        let other = |claim: &Claim| OtherServer {
            server: claim.number.0.to_string(),
            voter: true,
            answer: Some(OtherAnswer {
                has_leader: false,
                applied_index: 0,
                claim: Some(*claim),
            }),
        };
        for (own, expected) in claims.iter().zip([Some("2"), Some("2"), None]) {
            let others: Vec<OtherServer> = claims.iter().filter(|claim| *claim != own).map(other).collect();
            assert_eq!(winner(&others, *own), expected, "{own:?}");
        }
    }

    #[test]
    fn no_word_makes_a_second_cluster_beside_one_that_can_work() {
        for force in [false, true] {
            assert!(check(true, "b=leader c=silent", force).contains("works, so there is nothing"));
            for others in [
                "b=10",
                "b=silent c=10",
                "b=silent c=silent d=10 e=10",
                "b=silent c=silent d=leader e=silent",
            ] {
                let told = check(false, others, force);
                assert!(told.contains("the cluster is not lost"), "{others}: {told}");
            }
        }
    }
}
