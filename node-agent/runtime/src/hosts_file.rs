//! The file /etc/hosts of containers whose pod adds names to it. Docker writes that file itself.

use std::io;
use std::path::Path;

use bosun_host::{Disk, OpenMode};

/// The file with host names that programs read first.
pub const HOSTS: &str = "/etc/hosts";
/// The file that says where else glibc looks for a name.
pub const NSSWITCH: &str = "/etc/nsswitch.conf";

/// A line to add to /etc/hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostAlias {
    /// An IP address.
    pub address: String,
    /// The names that lead to it.
    pub names: Vec<String>,
}

/// The content of the node's own file; empty if it has none.
pub(crate) fn of_node(disk: &dyn Disk) -> String {
    String::from_utf8_lossy(&disk.read(Path::new(HOSTS)).unwrap_or_default()).into_owned()
}

/// The content of /etc/hosts in a pod, as the kubelet writes it. Scripts in images recognise a pod by the first line.
pub fn own_hosts(address: &str, hostname: &str) -> String {
    format!(
        "# Kubernetes-managed hosts file.\n\
         127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\nfe00::\tip6-localnet\nfe00::\tip6-mcastprefix\n\
         fe00::1\tip6-allnodes\nfe00::2\tip6-allrouters\n{address}\t{hostname}\n"
    )
}

/// Writes `text` and then the aliases to `path`.
pub(crate) fn write(disk: &dyn Disk, path: &Path, text: String, aliases: &[HostAlias]) -> io::Result<()> {
    write_in_place(disk, path, &(text + &alias_lines(aliases)))
}

/// Empty without aliases.
pub fn alias_lines(aliases: &[HostAlias]) -> String {
    let mut text = String::new();
    if !aliases.is_empty() {
        text.push_str("\n# The hostAliases of the pod.\n");
    }
    text.extend(
        aliases
            .iter()
            .map(|alias| format!("{}\t{}\n", alias.address, alias.names.join("\t"))),
    );
    text
}

/// Writes a file that every user may read, so that containers which have mounted it see the change.
pub fn write_in_place(disk: &dyn Disk, path: &Path, text: &str) -> io::Result<()> {
    let file = disk.open(path, OpenMode::WriteOrCreate)?;
    // Shortened afterwards, so that a reader never finds it empty.
    file.write_at(0, text.as_bytes())?;
    file.set_length(text.len() as u64)?;
    file.let_everyone_read()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_first_line_marks_the_file_of_a_pod() {
        let text = super::own_hosts("10.0.0.5", "p");
        assert!(
            text.starts_with("# Kubernetes-managed hosts file.\n127.0.0.1\t"),
            "{text}"
        );
    }
}
