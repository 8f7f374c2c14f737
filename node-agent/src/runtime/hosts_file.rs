//! The file /etc/hosts of containers whose pod adds names to it. Docker writes that file itself.

use std::io;
use std::path::Path;

use bosun_host::{Disk, OpenMode};
use rustix::fs::{Mode, chmod};

/// The file with host names that programs read first.
pub(super) const HOSTS: &str = "/etc/hosts";

/// A line to add to /etc/hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostAlias {
    /// An IP address.
    pub address: String,
    /// The names that lead to it.
    pub names: Vec<String>,
}

/// The content of the node's own file; empty if it has none.
pub(super) fn of_node(disk: &dyn Disk) -> String {
    String::from_utf8_lossy(&disk.read(Path::new(HOSTS)).unwrap_or_default()).into_owned()
}

/// Writes `text` and then the aliases to `path`. Writes in place, so that running containers see a new address.
pub(super) fn write(disk: &dyn Disk, path: &Path, mut text: String, aliases: &[HostAlias]) -> io::Result<()> {
    if !aliases.is_empty() {
        text.push_str("\n# The hostAliases of the pod.\n");
    }
    text.extend(
        aliases
            .iter()
            .map(|alias| format!("{}\t{}\n", alias.address, alias.names.join("\t"))),
    );
    let file = disk.open(path, OpenMode::WriteOrCreate)?;
    // Shortened afterwards, so that a reader never finds it empty.
    file.write_at(0, text.as_bytes())?;
    file.set_length(text.len() as u64)?;
    Ok(chmod(path, Mode::from_raw_mode(0o644))?)
}
