//! Owns `bosun servers`: who makes up the control plane, and changes of that.

use crate::command_context::CommandContext;
use crate::output::table::Table;
use crate::output::terminal::print_line;
use crate::verbs::recovery;
use anyhow::Result;
use bosun_client::{Client, ServerEntry, Servers};
use bosun_core::problems::servers::{self, ServerFacts, ServerProblem};
use clap::{Args as ClapArgs, Subcommand};

/// The arguments of `servers`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun servers\n  bosun servers remove server-2\n  bosun servers transfer server-1\n  bosun servers recover"
)]
pub struct Args {
    #[command(subcommand)]
    change: Option<Change>,
}

impl Args {
    /// Whether it does more than show the servers.
    pub fn is_change(&self) -> bool {
        self.change.is_some()
    }
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Take a server out of the cluster for good, alive or dead
    Remove {
        /// Its name
        name: String,
        /// Its number, where two have the name
        #[arg(long, value_name = "NUMBER", default_value_t = 0, hide_default_value = true)]
        id: u64,
    },
    /// Transfer leadership to a server
    Transfer {
        /// Its name
        name: String,
    },
    /// Go on with one server after most of them were lost for good. Without a name, it only says what that means
    Recover {
        /// The name of the server that goes on alone
        name: Option<String>,
        /// Do it although other servers answer. If these find a majority again, there are two clusters, and pods run twice
        #[arg(long, requires = "name")]
        force: bool,
    },
}

/// Shows or changes the servers.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    match args.change {
        None => show(context, &client).await?,
        Some(Change::Remove { name, id }) => {
            let number = client.remove_server(&name, id).await?;
            print_line(&format!("server {name} (number {number}) removed"))?;
        }
        Some(Change::Transfer { name }) => {
            client.transfer_leader(&name).await?;
            print_line(&format!("server {name} leads"))?;
        }
        Some(Change::Recover { name: None, force }) => {
            let recovery = client.recover_server(None, force).await?;
            print_line(&recovery::explain(&recovery))?;
        }
        Some(Change::Recover {
            name: Some(name),
            force,
        }) => {
            let recovery = client.recover_server(Some(&name), force).await?;
            recovery::wait(&client, &recovery).await?;
            show(context, &client).await?;
        }
    }
    Ok(())
}

/// Prints the servers, and what is wrong with them.
async fn show(context: &CommandContext, client: &Client) -> Result<()> {
    let servers = client.servers().await?;
    for line in table(&servers).lines(true) {
        print_line(&line)?;
    }
    if let Some(warning) = warning(&servers) {
        context.terminal.warning(&warning);
    }
    for warning in servers.servers.iter().filter_map(data_warning) {
        context.terminal.warning(&warning);
    }
    Ok(())
}

/// What is wrong with the data of a server, if anything is.
fn data_warning(server: &ServerEntry) -> Option<String> {
    let facts = ServerFacts {
        differs: server.differs,
        has_damaged_log: server.has_damaged_log,
        ..ServerFacts::default()
    };
    // One warning counts all silent servers.
    let problem = facts.problem().filter(|found| *found != ServerProblem::Silent)?;
    Some(format!("server {} {}", server.name, problem.predicate()))
}

/// How many servers answer and how many are needed, if some do not answer.
fn warning(servers: &Servers) -> Option<String> {
    if !servers.outage.is_empty() {
        return Some(servers.outage.clone());
    }
    let voters = servers.servers.iter().filter(|server| server.voter);
    let total = voters.clone().count();
    let silent: Vec<&str> = voters
        .filter(|server| is_silent(server))
        .map(|server| &*server.name)
        .collect();
    if !servers.from_leader || silent.is_empty() {
        return None;
    }
    let (answering, needed) = (total - silent.len(), total / 2 + 1);
    Some(format!(
        "{answering} of {total} servers answer, and {needed} are needed. No answer from {}: start it again, or a new one with its name. If its \
         machine has a new address, run `bosun cluster join --address IP` there, or change its --advertise",
        silent.join(", ")
    ))
}

/// Whether the leader has not heard from the server lately. True for all servers of a list that is not the leader's.
pub fn is_silent(server: &ServerEntry) -> bool {
    servers::is_silent(server.heard)
}

fn table(servers: &Servers) -> Table {
    let mut table = Table::new(["name", "number", "address", "role", "answered", "behind"]);
    for server in &servers.servers {
        table.push(row(server, servers.from_leader));
    }
    table
}

fn row(server: &ServerEntry, from_leader: bool) -> Vec<String> {
    let role = match (server.leader, server.voter) {
        (true, _) => "leader",
        (false, true) => "voter",
        (false, false) => "learner",
    };
    let answered = match (server.heard, from_leader) {
        (_, false) => match server.answers {
            Some(true) => "now",
            Some(false) => "no",
            None => "unknown",
        }
        .to_owned(),
        // A new leader does not know when the server has answered earlier leaders.
        (None, true) => "no".to_owned(),
        (Some(ago), true) if ago.as_secs() == 0 => "now".to_owned(),
        (Some(ago), true) => format!("{} s ago", ago.as_secs()),
    };
    let behind = match server.behind {
        _ if server.differs => "differs".to_owned(),
        _ if server.has_damaged_log => "damaged".to_owned(),
        Some(entries) => entries.to_string(),
        None => "unknown".to_owned(),
    };
    vec![
        server.name.clone(),
        server.server_id.to_string(),
        server.address.clone(),
        role.to_owned(),
        answered,
        behind,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn server(name: &str, server_id: u64) -> ServerEntry {
        ServerEntry {
            server_id,
            name: name.to_owned(),
            address: format!("{name}:7600"),
            voter: true,
            leader: false,
            heard: Some(Duration::from_millis(40)),
            has_damaged_log: false,
            differs: false,
            behind: Some(0),
            answers: None,
        }
    }

    fn listed(servers: Vec<ServerEntry>, from_leader: bool) -> Servers {
        Servers {
            servers,
            from_leader,
            time_zones: String::new(),
            outage: String::new(),
        }
    }

    #[test]
    fn servers_in_a_table() {
        let leader = ServerEntry {
            leader: true,
            ..server("a", 1)
        };
        let dead = ServerEntry {
            heard: Some(Duration::from_secs(7)),
            behind: Some(120),
            ..server("b", 3)
        };
        let new = ServerEntry {
            voter: false,
            heard: None,
            behind: None,
            ..server("c", 9)
        };
        let servers = vec![leader, dead, new];
        assert_eq!(
            table(&listed(servers.clone(), true)).lines(true),
            [
                "NAME   NUMBER   ADDRESS   ROLE      ANSWERED   BEHIND",
                "a      1        a:7600    leader    now        0",
                "b      3        b:7600    voter     7 s ago    120",
                "c      9        c:7600    learner   no         unknown",
            ]
        );
        assert!(table(&listed(servers, false)).lines(true)[1].contains("unknown"));
    }

    #[test]
    fn a_server_that_differs_is_not_shown_as_up_to_date() {
        assert_eq!(data_warning(&server("b", 3)), None);
        let differing = ServerEntry {
            differs: true,
            ..server("b", 3)
        };
        assert!(row(&differing, true).contains(&"differs".to_owned()));
        assert!(data_warning(&differing).unwrap().contains("server b differs"));
    }

    #[test]
    fn without_a_leader_the_table_says_who_answers() {
        let voter = |name, server_id, answers| ServerEntry {
            heard: None,
            behind: None,
            answers: Some(answers),
            ..server(name, server_id)
        };
        let servers = Servers {
            outage: "no server leads".to_owned(),
            ..listed(vec![voter("a", 1, true), voter("b", 3, false)], false)
        };
        assert_eq!(
            table(&servers).lines(true),
            [
                "NAME   NUMBER   ADDRESS   ROLE    ANSWERED   BEHIND",
                "a      1        a:7600    voter   now        unknown",
                "b      3        b:7600    voter   no         unknown",
            ]
        );
        assert_eq!(warning(&servers).as_deref(), Some("no server leads"));
    }

    #[test]
    fn people_are_warned_of_servers_that_do_not_answer() {
        let silent_for = |seconds| ServerEntry {
            heard: Some(Duration::from_secs(seconds)),
            ..server("b", 3)
        };
        let with = |other| listed(vec![server("a", 1), other, server("c", 4)], true);
        assert_eq!(warning(&with(silent_for(4))), None);
        let told = warning(&with(silent_for(5))).unwrap();
        assert!(
            told.starts_with("2 of 3 servers answer, and 2 are needed. No answer from b:"),
            "{told}"
        );
    }
}
