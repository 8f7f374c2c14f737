//! Which servers the leader adds, promotes to voters and removes. Pure: it decides on [`Members`] as the leader sees
//! them.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_raft::{Member, Members, MembershipChange, ServerAddress, ServerId};

/// A server is alive if it has answered the leader within this time. That is several heartbeats, and longer than an
/// election may take, so that neither a lost packet nor a new leader makes a server look dead.
pub(crate) const ALIVE_WITHIN: Duration = Duration::from_secs(1);

/// The decision about a server that wants to join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JoinDecision {
    /// It is a member, and its name and address are up to date.
    Member(ServerId),
    /// This step adds it, or updates its name or address.
    Change(MembershipChange),
    /// It was removed.
    Removed,
    /// This cannot be decided at the moment; contains the reason.
    TryLater(String),
    /// It is refused; contains the reason.
    Refused(String),
}

/// Decides about a server that wants to join. `known_as` is its number, if a cluster has assigned one. `leading_for` is
/// how long this server has led.
pub(crate) fn decide_join(
    members: &Members,
    leading_for: Duration,
    known_as: Option<ServerId>,
    server: ServerAddress,
) -> JoinDecision {
    if let Some(server_id) = known_as {
        return place(members, server_id, server);
    }
    if let Some(why) = unfit(members, &server) {
        return JoinDecision::Refused(why);
    }
    let same_name = || {
        members
            .servers
            .iter()
            .filter(|member| member.server.name == server.name)
    };
    if let Some(alive) = same_name().find(|member| is_alive(member)) {
        return JoinDecision::Refused(format!(
            "a server named {} is alive at {} (number {}): give this one another --name, or stop that one first",
            server.name, alive.server.address, alive.server_id
        ));
    }
    if same_name().any(|member| member.heard.is_none()) && leading_for < ALIVE_WITHIN {
        return JoinDecision::TryLater("the leader is new and cannot tell yet who is alive".into());
    }
    if !members.settled {
        return JoinDecision::TryLater("another change of the servers is under way".into());
    }
    let learners = same_name().filter(|member| !member.voter);
    let replacing = learners.map(|member| member.server_id).collect();
    JoinDecision::Change(MembershipChange::Add { server, replacing })
}

/// Decides about a server that has a number.
fn place(members: &Members, server_id: ServerId, server: ServerAddress) -> JoinDecision {
    match members.find(server_id) {
        None => JoinDecision::Removed,
        Some(member) if member.server == server => JoinDecision::Member(server_id),
        Some(_) => match unfit(members, &server) {
            Some(why) => JoinDecision::Refused(why),
            None if !members.settled => {
                JoinDecision::TryLater("another change of the servers is under way".into())
            }
            None => JoinDecision::Change(MembershipChange::Update { server_id, server }),
        },
    }
}

/// Why a server cannot take part: it could not read the entries that the cluster writes. `None` if it can.
fn unfit(members: &Members, server: &ServerAddress) -> Option<String> {
    let (reads, written) = (server.reads(), members.entry_format());
    if reads < written {
        return Some(format!(
            "{} runs an older version of bosun, which reads log entries up to format {reads}, and the cluster writes \
             format {written}: install the version of the other servers there",
            server.name
        ));
    }
    let data_key = members.data_key()?;
    (!server.data_keys.contains(&data_key)).then(|| {
        format!(
            "{} lacks data key {data_key}, with which the cluster encrypts its log: copy the file keyring from the data \
             directory of another server into its own, and start it again",
            server.name
        )
    })
}

/// The next step to complete a change that was begun, or to promote a learner that has caught up. `caught_up_at` is the
/// last entry that the leader had at the previous check. A server with that entry lags by no more than what is written
/// between two checks.
pub(crate) fn next_change(members: &Members, caught_up_at: u64) -> Option<MembershipChange> {
    if !members.settled {
        return Some(MembershipChange::Settle);
    }
    let ready = |member: &&Member| {
        !member.voter && is_alive(member) && member.matched_index.is_some_and(|index| index >= caught_up_at)
    };
    let learner = members.servers.iter().find(ready)?;
    let same_name = |voter: &&Member| voter.server.name == learner.server.name;
    Some(MembershipChange::Promote {
        server_id: learner.server_id,
        replacing: members
            .voters()
            .filter(same_name)
            .map(|voter| voter.server_id)
            .collect(),
    })
}

/// The decision about removing a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RemovalDecision {
    /// This step removes it.
    Change(MembershipChange),
    /// It is the leader: this server has to take over the lead first.
    HandOver(ServerId),
    /// It stays; contains the reason.
    Refused(String),
}

/// Decides about removing the server with this name (and number, unless that is 0). `own` is the number of the leader,
/// which decides.
pub(crate) fn remove(members: &Members, own: ServerId, name: &str, server_id: ServerId) -> RemovalDecision {
    let member = match find(members, name, server_id) {
        Ok(member) => member,
        Err(refusal) => return RemovalDecision::Refused(refusal),
    };
    if !members.settled {
        return RemovalDecision::Refused("another change of the servers is under way; try again".into());
    }
    if member.voter {
        let rest: Vec<&Member> = members
            .voters()
            .filter(|voter| voter.server_id != member.server_id)
            .collect();
        if rest.is_empty() {
            return RemovalDecision::Refused(format!(
                "{name} is the only server that votes: without it there is no cluster; let another one join first"
            ));
        }
        let alive = rest.iter().filter(|voter| is_alive(voter)).count();
        let needed = rest.len() / 2 + 1;
        if alive < needed {
            return RemovalDecision::Refused(format!(
                "without {name}, {} servers would vote and only {alive} of them answer, but {needed} are needed to agree on \
                 anything: bring others back, or remove a dead one first",
                rest.len()
            ));
        }
    }
    if member.server_id == own {
        return match successor(members, own) {
            Some(successor) => RemovalDecision::HandOver(successor),
            None => RemovalDecision::Refused(format!(
                "{name} leads and no other server that votes answers; it can be removed once one does"
            )),
        };
    }
    RemovalDecision::Change(MembershipChange::Remove {
        server_id: member.server_id,
        voter: member.voter,
    })
}

/// The server with this name (and number, unless that is 0).
pub(crate) fn find<'m>(members: &'m Members, name: &str, server_id: ServerId) -> Result<&'m Member, String> {
    let fits =
        |member: &&Member| member.server.name == name && (server_id == 0 || member.server_id == server_id);
    let found: Vec<&Member> = members.servers.iter().filter(fits).collect();
    match found.as_slice() {
        [member] => Ok(member),
        [] => {
            let names: BTreeSet<&str> = members
                .servers
                .iter()
                .map(|member| member.server.name.as_str())
                .collect();
            let names: Vec<&str> = names.into_iter().collect();
            Err(format!(
                "there is no server {name:?}; there are {}",
                names.join(", ")
            ))
        }
        several => {
            let numbers: Vec<String> = several
                .iter()
                .map(|member| member.server_id.to_string())
                .collect();
            Err(format!(
                "several servers are named {name} (one is about to take the place of the other): say which, by number: {}",
                numbers.join(", ")
            ))
        }
    }
}

/// The best successor of the leader `own`: the living voter with the longest log.
pub(crate) fn successor(members: &Members, own: ServerId) -> Option<ServerId> {
    members
        .voters()
        .filter(|voter| voter.server_id != own && is_alive(voter))
        .max_by_key(|voter| voter.matched_index)
        .map(|voter| voter.server_id)
}

/// Whether a server has answered the leader recently.
pub(crate) fn is_alive(member: &Member) -> bool {
    member.heard.is_some_and(|ago| ago <= ALIVE_WITHIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::test_members;

    /// Parses members such as `1=a:leader 2=b 3=c:dead 4=c:learner`. All have entry 10, unless they end in `@` and a
    /// number. A `!` means that a change is in progress.
    fn members(text: &str) -> Members {
        let server = |word: &str| {
            let (server_id, rest) = word.split_once('=').unwrap();
            let (rest, matched) = rest.split_once('@').unwrap_or((rest, "10"));
            let marks: Vec<&str> = rest.split(':').collect();
            let heard = if marks.contains(&"dead") {
                Some(Duration::from_secs(9))
            } else if marks.contains(&"unheard") {
                None
            } else {
                Some(Duration::from_millis(40))
            };
            Member {
                server_id: server_id.parse().unwrap(),
                server: named(marks[0]),
                voter: !marks.contains(&"learner"),
                heard,
                matched_index: Some(matched.parse().unwrap()),
            }
        };
        let words = text.split_whitespace().filter(|word| *word != "!");
        test_members::members_seen(words.map(server).collect(), !text.contains('!'))
    }

    fn named(name: &str) -> ServerAddress {
        ServerAddress {
            name: name.into(),
            address: format!("{name}:7600"),
            ..ServerAddress::default()
        }
    }

    fn ids(ids: &[ServerId]) -> BTreeSet<ServerId> {
        ids.iter().copied().collect()
    }

    const LONG: Duration = Duration::from_mins(1);

    #[test]
    fn a_new_server_is_taken_in_unless_one_of_its_name_is_alive() {
        let admit =
            |text: &str, name: &str, leading_for| decide_join(&members(text), leading_for, None, named(name));
        let add = |name: &str, replacing: &[ServerId]| {
            JoinDecision::Change(MembershipChange::Add {
                server: named(name),
                replacing: ids(replacing),
            })
        };
        assert_eq!(admit("1=a 2=b", "c", Duration::ZERO), add("c", &[]));
        // A dead voter is replaced when the new server can vote, a dead learner immediately.
        assert_eq!(admit("1=a 2=b 3=c:dead", "c", LONG), add("c", &[]));
        assert_eq!(
            admit("1=a 2=b 3=c:dead 4=c:dead:learner", "c", LONG),
            add("c", &[4])
        );
        assert_eq!(admit("1=a 2=b 3=c:unheard", "c", LONG), add("c", &[]));
        assert!(matches!(
            admit("1=a 2=b 3=c:unheard", "c", Duration::ZERO),
            JoinDecision::TryLater(_)
        ));
        assert!(matches!(admit("! 1=a 2=b", "c", LONG), JoinDecision::TryLater(_)));
        let JoinDecision::Refused(why) = admit("1=a 2=b 3=c", "c", LONG) else {
            panic!("two of one name")
        };
        assert!(why.contains("c:7600") && why.contains("--name"), "{why}");
    }

    #[test]
    fn a_server_with_a_number_is_told_its_place() {
        let admit =
            |text: &str, server_id, server| decide_join(&members(text), LONG, Some(server_id), server);
        assert_eq!(admit("1=a 2=b", 2, named("b")), JoinDecision::Member(2));
        assert_eq!(admit("1=a 2=b", 3, named("c")), JoinDecision::Removed);
        let moved = ServerAddress {
            address: "elsewhere:1".into(),
            ..named("b")
        };
        let update = MembershipChange::Update {
            server_id: 2,
            server: moved.clone(),
        };
        assert_eq!(admit("1=a 2=b", 2, moved.clone()), JoinDecision::Change(update));
        assert!(matches!(admit("! 1=a 2=b", 2, moved), JoinDecision::TryLater(_)));
    }

    #[test]
    fn a_server_that_could_not_read_the_log_is_refused() {
        let reads = |entry_format, name: &str| ServerAddress {
            entry_format,
            ..named(name)
        };
        let mut members = members("1=a 2=b");
        for (of_a, of_b, known_as, server, is_refused) in [
            (5, 5, None, reads(5, "c"), false),
            (5, 5, None, reads(4, "c"), true),
            (5, 5, None, named("c"), true),
            // The cluster still writes the format of b.
            (5, 4, None, reads(4, "c"), false),
            (5, 0, None, named("c"), false),
            // Its program was replaced by an older one.
            (5, 5, Some(2), reads(4, "b"), true),
            (5, 0, Some(1), reads(4, "a"), false),
        ] {
            members.servers[0].server.entry_format = of_a;
            members.servers[1].server.entry_format = of_b;
            let decision = decide_join(&members, LONG, known_as, server.clone());
            let refused = matches!(&decision, JoinDecision::Refused(why) if why.contains("older version"));
            assert_eq!(
                refused, is_refused,
                "{server:?} beside {of_a} and {of_b}: {decision:?}"
            );
            let changes = matches!(decision, JoinDecision::Change(_));
            assert_eq!(changes, !is_refused, "{server:?} beside {of_a} and {of_b}");
        }
    }

    #[test]
    fn a_server_that_could_not_decrypt_the_log_is_refused() {
        let has = |data_keys: &str, name: &str| ServerAddress {
            entry_format: 4,
            data_keys: data_keys
                .split_whitespace()
                .map(|number| number.parse().unwrap())
                .collect(),
            ..named(name)
        };
        let mut members = members("1=a 2=b");
        for (of_a, of_b, known_as, server, is_refused) in [
            ("1", "1", None, has("1", "c"), false),
            ("1", "1", None, has("", "c"), true),
            // One has no keyring yet, so the log is plain.
            ("1", "", None, has("", "c"), false),
            ("1 7", "1 7", None, has("1", "c"), true),
            ("1 7", "1", None, has("1", "c"), false),
            // It has forgotten a key that is not in use any more, and one that is.
            ("1 7", "1 7", Some(2), has("7", "b"), false),
            ("1 7", "1 7", Some(2), has("1", "b"), true),
        ] {
            members.servers[0].server = has(of_a, "a");
            members.servers[1].server = has(of_b, "b");
            let decision = decide_join(&members, LONG, known_as, server.clone());
            let refused = matches!(&decision, JoinDecision::Refused(why) if why.contains("file keyring"));
            assert_eq!(
                refused, is_refused,
                "{server:?} beside {of_a:?} and {of_b:?}: {decision:?}"
            );
        }
    }

    #[test]
    fn a_learner_votes_once_it_has_caught_up_in_place_of_the_dead_one() {
        let promote = |server_id, replacing: &[ServerId]| {
            Some(MembershipChange::Promote {
                server_id,
                replacing: ids(replacing),
            })
        };
        assert_eq!(next_change(&members("1=a 2=b"), 10), None);
        assert_eq!(next_change(&members("1=a 2=b:learner@9"), 10), None);
        assert_eq!(next_change(&members("1=a 2=b:learner:dead"), 10), None);
        assert_eq!(
            next_change(&members("1=a 2=b:learner 3=c:learner"), 10),
            promote(2, &[])
        );
        assert_eq!(
            next_change(&members("1=a 3=c:dead 4=c:learner"), 10),
            promote(4, &[3])
        );
        assert_eq!(
            next_change(&members("! 1=a 2=b:learner"), 10),
            Some(MembershipChange::Settle)
        );
    }

    #[test]
    fn nobody_is_removed_whom_the_rest_cannot_do_without() {
        let remove = |text: &str, name: &str| remove(&members(text), 1, name, 0);
        let change =
            |server_id, voter| RemovalDecision::Change(MembershipChange::Remove { server_id, voter });
        assert_eq!(remove("1=a 2=b 3=c", "c"), change(3, true));
        assert_eq!(remove("1=a 2=b 3=c:dead", "c"), change(3, true));
        assert_eq!(remove("1=a 2=b 3=c:learner:dead", "c"), change(3, false));
        assert_eq!(remove("1=a 2=b 3=c@9", "a"), RemovalDecision::HandOver(2));
        for (text, name, why) in [
            ("1=a", "a", "only server that votes"),
            ("1=a 2=b 3=c:dead", "b", "only 1 of them answer"),
            ("1=a 2=b:dead", "a", "0 of them answer"),
            ("1=a 2=b 3=c", "d", "there are a, b, c"),
            ("1=a 2=b 3=c:dead 4=c:learner", "c", "by number: 3, 4"),
            ("! 1=a 2=b 3=c", "c", "try again"),
        ] {
            let RemovalDecision::Refused(told) = remove(text, name) else {
                panic!("{name} of {text} is removed")
            };
            assert!(told.contains(why), "{name} of {text}: {told}");
        }
    }
}
