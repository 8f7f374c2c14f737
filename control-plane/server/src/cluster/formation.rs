//! What a server with an empty disk does first, according to the other servers in its list. Pure.
//!
//! A new cluster is formed only when *all* servers in the list say that they belong to none, and only by the first
//! server in the list. A server that does not answer may hold the cluster's data. There cannot be two first servers,
//! because all must have the same list, which is checked.

/// The answer of another server in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServerAnswer {
    /// It did not answer; contains the reason.
    Silent(String),
    /// It belongs to no cluster.
    Empty {
        /// Its name.
        name: String,
        /// The list it was started with.
        servers: Vec<String>,
    },
    /// It belongs to a cluster.
    Member {
        /// The id of the cluster.
        cluster_id: String,
    },
}

/// The next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FormationStep {
    /// Form a new cluster.
    Form,
    /// Join the cluster that was found.
    Join,
    /// Ask again later. Contains what the server is waiting for.
    Wait(String),
    /// Stop. Contains the reason and the solution.
    Refuse(String),
}

/// Decides for the server `name` at `address`, which was started with the list `servers`. `answers` contains every
/// other server in the list.
pub(crate) fn decide(
    name: &str,
    address: &str,
    servers: &[String],
    answers: &[(String, ServerAnswer)],
) -> FormationStep {
    let mut clusters: Vec<(&str, &str)> = Vec::new();
    for (other, answer) in answers {
        if let ServerAnswer::Member { cluster_id } = answer
            && clusters.iter().all(|(_, known)| known != cluster_id)
        {
            clusters.push((other, cluster_id));
        }
    }
    match clusters.as_slice() {
        [] => {}
        [_] => return FormationStep::Join,
        several => {
            let told: Vec<String> = several
                .iter()
                .map(|(other, cluster_id)| format!("{other} to {cluster_id}"))
                .collect();
            return FormationStep::Refuse(format!(
                "--servers names servers of different clusters ({}): name those of one",
                told.join(", ")
            ));
        }
    }
    for (other, answer) in answers {
        let ServerAnswer::Empty {
            name: other_name,
            servers: their_list,
        } = answer
        else {
            continue;
        };
        if other_name == name {
            return FormationStep::Refuse(format!(
                "--name {name}: the server at {other} has the same name; each needs one of its own"
            ));
        }
        if their_list != servers {
            return FormationStep::Refuse(format!(
                "--servers: this server was given {}, the one at {other} {}; a new cluster needs the same list, in the \
                 same order, on every server",
                servers.join(","),
                if their_list.is_empty() {
                    "none".to_owned()
                } else {
                    their_list.join(",")
                }
            ));
        }
    }
    if let Some(wait) = wait_for_silent(answers) {
        return wait;
    }
    match servers.first() {
        Some(first) if first == address => FormationStep::Form,
        Some(first) if servers.iter().any(|server| server == address) => {
            FormationStep::Wait(format!("{first}, the first of --servers, to form the cluster"))
        }
        Some(_) | None => FormationStep::Wait(format!(
            "the servers of --servers to form a cluster; this one ({address}) is not among them and will join it"
        )),
    }
}

/// Waits for the servers that do not answer, and gives the first one's reason.
fn wait_for_silent(answers: &[(String, ServerAnswer)]) -> Option<FormationStep> {
    let silent = answers.iter().filter_map(|(other, answer)| match answer {
        ServerAnswer::Silent(why) => Some((other.as_str(), why)),
        ServerAnswer::Empty { .. } | ServerAnswer::Member { .. } => None,
    });
    let (others, reasons): (Vec<_>, Vec<_>) = silent.unzip();
    let why = reasons.first()?;
    Some(FormationStep::Wait(format!(
        "{}: a new cluster is formed only when all of --servers answer ({why})",
        others.join(", ")
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks `decide` for the server at `own` with the list a,b,c. `answers` has the form `b=empty c=silent
    /// d=member:x`.
    fn check(own: &str, answers: &str, expected: &str) {
        let list: Vec<String> = ["a:1", "b:1", "c:1"].map(str::to_owned).to_vec();
        let answers: Vec<(String, ServerAnswer)> = answers
            .split_whitespace()
            .map(|text| {
                let (server, answer) = text.split_once('=').unwrap();
                let answer = match answer.split_once(':').unwrap_or((answer, "")) {
                    ("silent", _) => ServerAnswer::Silent("refused".into()),
                    ("member", cluster) => ServerAnswer::Member {
                        cluster_id: cluster.into(),
                    },
                    ("empty", "") => ServerAnswer::Empty {
                        name: server.into(),
                        servers: list.clone(),
                    },
                    ("empty", "no-list") => ServerAnswer::Empty {
                        name: server.into(),
                        servers: Vec::new(),
                    },
                    ("empty", "same-name") => ServerAnswer::Empty {
                        name: own.into(),
                        servers: list.clone(),
                    },
                    other => panic!("{other:?}"),
                };
                (format!("{server}:1"), answer)
            })
            .collect();
        let next = match decide(own, &format!("{own}:1"), &list, &answers) {
            FormationStep::Form => "form".to_owned(),
            FormationStep::Join => "join".to_owned(),
            FormationStep::Wait(why) => format!("wait {why}"),
            FormationStep::Refuse(why) => format!("refuse {why}"),
        };
        assert!(
            next.starts_with(expected) || next.contains(expected),
            "{own} {answers:?}: {next}"
        );
    }

    #[test]
    fn a_cluster_is_formed_by_the_first_and_only_when_all_say_that_they_have_none() {
        check("a", "b=empty c=empty", "form");
        check("b", "a=empty c=empty", "wait a:1");
        check("a", "b=empty c=silent", "wait c:1: ");
        check("a", "b=empty c=silent", "(refused)");
        check("a", "b=silent c=silent", "wait b:1, c:1: ");
        check("d", "a=empty b=empty c=empty", "is not among them");
    }

    #[test]
    fn a_cluster_that_exists_is_joined_even_if_a_server_is_silent() {
        check("a", "b=member:x c=silent", "join");
        check("a", "b=empty c=member:x", "join");
        check("b", "a=member:x c=member:x", "join");
        check("d", "a=silent b=silent c=member:x", "join");
    }

    #[test]
    fn what_cannot_be_meant_is_refused() {
        check(
            "a",
            "b=member:x c=member:y",
            "refuse --servers names servers of different clusters",
        );
        check(
            "a",
            "b=empty:no-list c=empty",
            "refuse --servers: this server was given a:1,b:1,c:1, the one at b:1 none",
        );
        check("a", "b=empty:same-name c=empty", "refuse --name a");
    }
}
