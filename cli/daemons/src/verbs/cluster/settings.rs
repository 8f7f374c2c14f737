//! The files in /etc/bosun from which the units take their options. Pure.
//!
//! People edit these files too, so their options stay. Apart from addresses, only a service that has no data yet gets further ones.

use super::data_directories::DataDirectories;
use anyhow::{Result, bail, ensure};
use bosun_commands::environment::MEMBER_OF;
use bosun_control_plane::TimeoutSettings;
use bosun_core::network::RangeSettings;
use bosun_identity::{AuthorityDigest, InvitationText};
use bosun_proto::network::TUNNEL_PORT;
use std::net::Ipv4Addr;

pub(super) const SERVER_FILE: &str = "/etc/bosun/server.env";
pub(super) const AGENT_FILE: &str = "/etc/bosun/agent.env";
const SERVER_OPTIONS: &str = "BOSUN_SERVER_OPTIONS";
const AGENT_OPTIONS: &str = "BOSUN_AGENT_OPTIONS";
pub(super) const INVITATION: &str = "BOSUN_INVITATION";
/// The TCP port of servers.
pub(super) const SERVER_PORT: u16 = 7600;

/// What the command line asks for.
#[derive(Debug)]
pub(super) struct Wanted {
    /// Of the node and the server.
    pub(super) name: String,
    /// The machine's address, if the user has given one. It replaces an earlier one.
    pub(super) address: Option<Ipv4Addr>,
    pub(super) allows_wider_routes: bool,
    /// `None` for a machine without a server.
    pub(super) server: Option<Server>,
}

/// The server that a machine shall have.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) address: Ipv4Addr,
    pub(super) peers: Peers,
    pub(super) ranges: RangeSettings,
}

/// How a server without data finds its cluster.
#[derive(Debug)]
pub(super) enum Peers {
    /// It forms one alone.
    Alone,
    /// It begins with a backup.
    Backup,
    /// It joins these servers.
    Join(Vec<String>),
    /// It is one of these servers, which form a cluster unless they have one.
    List(Vec<String>),
}

impl Server {
    /// Where the other machines reach it.
    pub(super) fn advertised(&self) -> String {
        format!("{}:{SERVER_PORT}", self.address)
    }
}

/// What is stored about one service.
#[derive(Debug, Default)]
pub(super) struct ServiceState {
    /// The text of its file; empty if there is none.
    pub(super) settings: String,
    /// Whether it has begun to take part in a cluster.
    pub(super) has_data: bool,
}

impl ServiceState {
    /// The UDP port of an agent with these settings.
    pub(super) fn tunnel_port(&self) -> u16 {
        let port = value_of(&self.settings, AGENT_OPTIONS)
            .and_then(|options| option_in(options, "--wireguard-port"));
        port.and_then(|port| port.parse().ok()).unwrap_or(TUNNEL_PORT)
    }

    /// Whether these are the settings of a server that forms a cluster alone.
    pub(super) fn is_first_server(&self) -> bool {
        value_of(&self.settings, SERVER_OPTIONS)
            .is_some_and(|options| option_in(options, "--servers").is_none())
    }

    /// The cluster to which a server with these settings belongs, even if it has lost its data.
    pub(super) fn member_of(&self) -> Option<AuthorityDigest> {
        value_of(&self.settings, MEMBER_OF)?.parse().ok()
    }

    /// The invitation of an agent with these settings.
    pub(super) fn invitation(&self) -> Option<InvitationText> {
        value_of(&self.settings, INVITATION)?.parse().ok()
    }

    /// The value of an option of either service.
    pub(super) fn option(&self, option: &str) -> Option<&str> {
        let options = value_of(&self.settings, SERVER_OPTIONS).or(value_of(&self.settings, AGENT_OPTIONS));
        option_in(options?, option)
    }

    /// The times of a server with these settings that decide how long a restore waits.
    pub(super) fn timeouts(&self) -> TimeoutSettings {
        let span = |option| bosun_commands::duration::parse(self.option(option)?).ok();
        TimeoutSettings {
            heartbeat_interval: span("--heartbeat-interval"),
            not_ready_after: span("--not-ready-after"),
            lease: span("--lease"),
            lost_after: span("--lost-after"),
        }
    }
}

/// The settings of a server that belongs to this cluster, and so never forms another one.
pub(super) fn as_member(text: &str, authority: AuthorityDigest) -> String {
    let authority = authority.to_string();
    if value_of(text, MEMBER_OF) == Some(&authority) {
        return text.to_owned();
    }
    with_variable(text, MEMBER_OF, &authority)
}

/// The cluster of a first server whose stored settings lack [`MEMBER_OF`]. Its agent's invitation names the cluster.
pub(super) fn unrecorded_cluster(stored: &DataDirectories) -> Option<AuthorityDigest> {
    let server = &stored.server;
    let is_by_hand = ["--servers", "--keys", "--restore"]
        .iter()
        .any(|option| server.service.option(option).is_some());
    // By hand, people invite the nodes and copy the keyring before the server's first start.
    let is_new = server.keyring.is_some() && !server.service.has_data;
    if is_by_hand
        || is_new
        || server.service.option("--advertise").is_none()
        || server.service.member_of().is_some()
    {
        return None;
    }
    Some(stored.agent.service.invitation()?.authority)
}

/// The texts that the files shall have. The agent's text gets its invitation later.
#[derive(Debug)]
pub(super) struct Files {
    pub(super) server: Option<String>,
    pub(super) agent: String,
}

/// The options that the command wants for one service. An option without a value has an empty one.
struct Options {
    file: &'static str,
    variable: &'static str,
    /// The file may not say anything else.
    required: Vec<(&'static str, String)>,
    /// These replace what the file says.
    replacing: Vec<(&'static str, String)>,
    /// The file decides, if it has these options.
    defaults: Vec<(&'static str, String)>,
}

/// Fails if a file contradicts the command line.
pub(super) fn files(wanted: &Wanted, stored: &DataDirectories) -> Result<Files> {
    let server = wanted.server.as_ref();
    let server = server.map(|server| server_file(wanted, server, &stored.server.service));
    Ok(Files {
        server: server.transpose()?,
        agent: merge(&agent_options(wanted), &stored.agent.service)?,
    })
}

fn server_file(wanted: &Wanted, server: &Server, stored: &ServiceState) -> Result<String> {
    let stored_options = value_of(&stored.settings, SERVER_OPTIONS).unwrap_or_default();
    if matches!(server.peers, Peers::Alone)
        && !stored.has_data
        && option_in(stored_options, "--servers").is_some()
    {
        bail!(
            "{SERVER_FILE} has --servers, so this machine was meant to join another cluster; for a new cluster, remove that file"
        );
    }
    let ranges = [
        ("--pod-cidr", server.ranges.pods),
        ("--service-cidr", server.ranges.services),
    ];
    let ranges = ranges
        .into_iter()
        .filter_map(|(option, range)| Some((option, range?.to_string())));
    let mut required = vec![
        ("--name", wanted.name.clone()),
        ("--advertise", server.advertised()),
    ];
    required.extend(ranges);
    // On 0.0.0.0, because root needs no key only at 127.0.0.1.
    required.push(("--listen", format!("0.0.0.0:{SERVER_PORT}")));
    let mut replacing = Vec::from_iter(wanted.address.map(|_| ("--advertise", server.advertised())));
    match &server.peers {
        Peers::List(servers) => replacing.extend([
            ("--advertise", server.advertised()),
            ("--servers", servers.join(",")),
        ]),
        Peers::Join(servers) if !stored.has_data => replacing.push(("--servers", others(servers, server)?)),
        Peers::Join(_) | Peers::Alone | Peers::Backup => {}
    }
    let options = Options {
        replacing,
        file: SERVER_FILE,
        variable: SERVER_OPTIONS,
        required,
        defaults: Vec::new(),
    };
    merge(&options, stored)
}

/// The list for a server that only joins, because it is not in its own list. With no list or with an old one, it could form a second cluster.
fn others(servers: &[String], server: &Server) -> Result<String> {
    // The cluster may still list this address, for a machine that was lost.
    let own = server.advertised();
    let others: Vec<&str> = servers
        .iter()
        .map(String::as_str)
        .filter(|other| *other != own)
        .collect();
    ensure!(
        !others.is_empty(),
        "the cluster's only server has the address {own}; give this machine another --address"
    );
    Ok(others.join(","))
}

fn agent_options(wanted: &Wanted) -> Options {
    let mut required = vec![("--node-name", wanted.name.clone())];
    if wanted.allows_wider_routes {
        required.push(("--allow-wider-routes", String::new()));
    }
    Options {
        file: AGENT_FILE,
        variable: AGENT_OPTIONS,
        required,
        replacing: Vec::from_iter(wanted.address.map(|address| ("--address", address.to_string()))),
        defaults: vec![("--runtime", "builtin".to_owned())],
    }
}

/// The stored text, with the options that it lacks.
fn merge(options: &Options, stored: &ServiceState) -> Result<String> {
    let Options { file, variable, .. } = options;
    let present = value_of(&stored.settings, variable).unwrap_or_default();
    ensure!(
        !present.ends_with('\\') && !present.starts_with(['"', '\'']),
        "{file} continues {variable} on another line; write its value on one line"
    );
    let is_replaced = |option: &str| options.replacing.iter().any(|(replaced, _)| *replaced == option);
    for (option, value) in options.required.iter().filter(|(option, _)| !is_replaced(option)) {
        // The message has no other options, because they may have secrets.
        let difference = match option_in(present, option) {
            Some(other) if other != value => format!("has `{option} {other}`"),
            None if stored.has_data => format!("has no {option}"),
            Some(_) | None => continue,
        };
        bail!(
            "{file} {difference}, but this command would set `{}`; give the command the options of the earlier set-up, or edit that file",
            format!("{option} {value}").trim_end()
        );
    }
    let all = options.required.iter().chain(&options.defaults);
    let missing = all.filter(|(option, _)| !stored.has_data && option_in(present, option).is_none());
    let mut line = present.to_owned();
    for (option, value) in missing.chain(&options.replacing) {
        line = with_option(&line, option, value);
    }
    if line == present {
        return Ok(stored.settings.clone());
    }
    Ok(with_variable(&stored.settings, variable, &line))
}

/// A line of options in which this one has this value.
fn with_option(line: &str, option: &str, value: &str) -> String {
    match option_in(line, option) {
        Some(present) if present == value => line.to_owned(),
        Some(_) => {
            let mut words = words_of(line).into_iter();
            let before: Vec<&str> = words.by_ref().take_while(|word| *word != option).collect();
            let words: Vec<&str> = before
                .into_iter()
                .chain([option, value])
                .chain(words.skip(1))
                .collect();
            words.join(" ")
        }
        None => format!("{line} {option} {value}").trim().to_owned(),
    }
}

/// The value of an option in a line of options; empty for an option without one.
fn option_in<'a>(options: &'a str, option: &str) -> Option<&'a str> {
    let mut rest = words_of(options).into_iter().skip_while(|word| *word != option);
    rest.next()?;
    Some(
        rest.next()
            .filter(|value| !value.starts_with("--"))
            .unwrap_or_default(),
    )
}

/// The options and their values. `--name=a` is two words.
fn words_of(options: &str) -> Vec<&str> {
    let parts = |word| match str::split_once(word, '=') {
        Some((option, value)) if option.starts_with("--") => vec![option, value],
        Some(_) | None => vec![word],
    };
    options.split_whitespace().flat_map(parts).collect()
}

/// The value of a variable. For systemd, the last line that sets it counts.
fn value_of<'a>(text: &'a str, variable: &str) -> Option<&'a str> {
    let value = text.lines().rev().find_map(|line| assignment(line, variable))?;
    let unquoted = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    Some(unquoted('"').or_else(|| unquoted('\'')).unwrap_or(value))
}

fn assignment<'a>(line: &'a str, variable: &str) -> Option<&'a str> {
    let (name, value) = line.split_once('=')?;
    (name.trim() == variable).then(|| value.trim())
}

/// The text with another value for a variable. All other lines stay.
pub(super) fn with_variable(text: &str, variable: &str, value: &str) -> String {
    let others = text.lines().filter(|line| assignment(line, variable).is_none());
    let others: String = others.flat_map(|line| [line, "\n"]).collect();
    format!("{others}{variable}={value}\n")
}

/// The lines of `new` that `old` lacks. The others may have the user's passwords.
pub(super) fn added_lines<'a>(old: &str, new: &'a str) -> Vec<&'a str> {
    new.lines()
        .filter(|line| old.lines().all(|known| known != *line))
        .collect()
}

#[cfg(test)]
#[path = "settings_tests.rs"]
mod tests;
