//! The files in /etc/bosun from which the units take their options. Pure.
//!
//! People edit these files too, so their options stay, and only a service that has no data yet gets further ones.

use super::data_directories::DataDirectories;
use anyhow::{Result, bail, ensure};
use bosun_core::network::RangeSettings;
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
    /// The node's address, if the user has given one.
    pub(super) address: Option<Ipv4Addr>,
    pub(super) allows_wider_routes: bool,
    /// `None` for a machine without a server.
    pub(super) server: Option<Server>,
}

/// The server that a machine shall have.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) address: Ipv4Addr,
    /// The servers that it joins. Empty for the first one.
    pub(super) others: Vec<String>,
    pub(super) ranges: RangeSettings,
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
    /// The file decides, if it has these options.
    defaults: Vec<(&'static str, String)>,
}

/// Fails if a file contradicts the command line.
pub(super) fn files(wanted: &Wanted, stored: &DataDirectories) -> Result<Files> {
    let server = wanted.server.as_ref();
    let server = server.map(|server| server_file(&wanted.name, server, &stored.server.service));
    Ok(Files {
        server: server.transpose()?,
        agent: merge(&agent_options(wanted), &stored.agent.service)?,
    })
}

fn server_file(name: &str, server: &Server, stored: &ServiceState) -> Result<String> {
    let stored_options = value_of(&stored.settings, SERVER_OPTIONS).unwrap_or_default();
    if server.others.is_empty() && option_in(stored_options, "--servers").is_some() {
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
    let mut required = vec![("--name", name.to_owned()), ("--advertise", server.advertised())];
    required.extend(ranges);
    // On 0.0.0.0, because root needs no key only at 127.0.0.1.
    required.push(("--listen", format!("0.0.0.0:{SERVER_PORT}")));
    let options = Options {
        file: SERVER_FILE,
        variable: SERVER_OPTIONS,
        required,
        defaults: Vec::new(),
    };
    let text = merge(&options, stored)?;
    if stored.has_data || server.others.is_empty() {
        return Ok(text);
    }
    with_current_servers(&text, server)
}

/// Replaces `--servers`. With no list or with an old one, an empty server could form a second cluster.
fn with_current_servers(text: &str, server: &Server) -> Result<String> {
    // A server that is not in its own list only joins. The cluster may still list this address, for a machine that was lost.
    let own = server.advertised();
    let others: Vec<&str> = server
        .others
        .iter()
        .map(String::as_str)
        .filter(|other| *other != own)
        .collect();
    ensure!(
        !others.is_empty(),
        "the cluster's only server has the address {own}; give this machine another --address"
    );
    let mut words = words_of(value_of(text, SERVER_OPTIONS).unwrap_or_default()).into_iter();
    let before: Vec<&str> = words.by_ref().take_while(|word| *word != "--servers").collect();
    let list = others.join(",");
    let words: Vec<&str> = before
        .into_iter()
        .chain(["--servers", &list])
        .chain(words.skip(1))
        .collect();
    Ok(with_variable(text, SERVER_OPTIONS, &words.join(" ")))
}

fn agent_options(wanted: &Wanted) -> Options {
    let mut required = vec![("--node-name", wanted.name.clone())];
    required.extend(wanted.address.map(|address| ("--address", address.to_string())));
    if wanted.allows_wider_routes {
        required.push(("--allow-wider-routes", String::new()));
    }
    Options {
        file: AGENT_FILE,
        variable: AGENT_OPTIONS,
        required,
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
    for (option, value) in &options.required {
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
    let missing = all.filter(|(option, _)| option_in(present, option).is_none());
    let missing: Vec<&str> = missing.flat_map(|(option, value)| [*option, value]).collect();
    if stored.has_data || missing.is_empty() {
        return Ok(stored.settings.clone());
    }
    let words: Vec<&str> = [present]
        .into_iter()
        .chain(missing)
        .filter(|word| !word.is_empty())
        .collect();
    Ok(with_variable(&stored.settings, variable, &words.join(" ")))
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
