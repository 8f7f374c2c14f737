//! The options of `bosun cluster init`, and what they ask for.

use super::Options;
use super::data_directories::DataDirectories;
use super::restore::Restore;
use super::role::{decode_keyring, read_keyring};
use super::settings::SERVER_PORT;
use crate::verbs::server::RangeOptions;
use anyhow::{Context as _, Result};
use bosun_commands::command_context::CommandContext;
use bosun_commands::raw_terminal::RawTerminal;
use bosun_core::network::RangeSettings;
use bosun_identity::Keyring;
use clap::Args as ClapArgs;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;

/// The arguments of `cluster init`.
#[derive(Debug, ClapArgs)]
pub(super) struct Args {
    #[command(flatten)]
    ranges: RangeOptions,
    /// The IPv4 addresses of all servers, the same list on each. This machine joins their cluster, and helps to form one only if none of them
    /// has one. Reads a keyring from standard input: the same for all, from `bosun keys new`
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',', value_parser = parse_server)]
    servers: Vec<Ipv4Addr>,
    /// Read the keyring from this file instead
    #[arg(long, value_name = "FILE", requires = "servers")]
    keys: Option<PathBuf>,
    /// Begin with this backup of a lost cluster
    #[arg(long, value_name = "FILE", conflicts_with_all = ["servers", "pod_cidr", "service_cidr"])]
    restore: Option<PathBuf>,
    /// The key of the backup [default: FILE.key, or else /etc/bosun/backup.key]
    #[arg(long, value_name = "KEYFILE", requires = "restore")]
    key: Option<PathBuf>,
    /// Restore a copy that cannot harm the original, and starts pods only in these namespaces
    #[arg(long, value_name = "NAMESPACES", value_delimiter = ',', num_args = 0..=1, requires = "restore")]
    rehearsal: Option<Vec<String>>,
}

/// A server that the command reaches on loopback: it begins a cluster, or has one already.
#[derive(Default)]
pub(super) struct Init {
    pub(super) ranges: RangeSettings,
    /// All servers, including this one. Empty if this server begins alone.
    pub(super) servers: Vec<Ipv4Addr>,
    /// The keyring of `servers`.
    pub(super) keyring: Option<Keyring>,
    pub(super) restore: Option<Restore>,
}

impl Args {
    /// Reads the keyring or the backup.
    pub(super) fn read(
        self,
        context: &CommandContext,
        options: &Options,
        directories: &DataDirectories,
    ) -> Result<Init> {
        let stored = directories.server.keyring.clone();
        let keyring = match (&self.keys, stored) {
            _ if self.servers.is_empty() => None,
            (_, Some(stored)) if options.in_background => Some(stored),
            (Some(file), _) => {
                let content = context.host.disk.read(file);
                Some(decode_keyring(&content.with_context(|| {
                    format!("--keys: cannot read {}", file.display())
                })?)?)
            }
            (None, Some(stored)) if RawTerminal::is_there() => Some(stored),
            (None, _) => Some(read_keyring(context)?),
        };
        let restore = self
            .restore
            .map(|file| Restore::read(context, file, self.key, self.rehearsal));
        Ok(Init {
            ranges: self.ranges.settings(),
            servers: self.servers,
            keyring,
            restore: restore.transpose()?,
        })
    }
}

/// Reads `IP` or `IP:7600`.
fn parse_server(text: &str) -> Result<Ipv4Addr, String> {
    let with_port = text
        .parse::<SocketAddrV4>()
        .ok()
        .filter(|address| address.port() == SERVER_PORT);
    let address = text.parse().ok().or(with_port.map(|address| *address.ip()));
    address.ok_or_else(|| "write IPv4 addresses, such as 10.0.0.1,10.0.0.2,10.0.0.3".to_owned())
}
