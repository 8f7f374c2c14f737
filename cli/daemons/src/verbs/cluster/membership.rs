//! Whether this machine belongs to a cluster, as far as any user can tell without asking a server.

use super::settings::{AGENT_FILE, SERVER_FILE};
use crate::setup::node_key;
use bosun_host::Disk;
use std::path::{Path, PathBuf};

/// systemd has these links while the units are enabled. Unlike /etc/bosun, their directory is always open to all users.
const ENABLED_UNITS: [&str; 2] = [
    "/etc/systemd/system/multi-user.target.wants/bosun-server.service",
    "/etc/systemd/system/multi-user.target.wants/bosun-agent.service",
];

/// A file which shows that this machine is a server or a node. `data_home` contains the default directory of this user's agent.
pub(crate) fn sign_of_membership(disk: &dyn Disk, data_home: Option<&Path>) -> Option<PathBuf> {
    let of_services = [SERVER_FILE, AGENT_FILE].into_iter().chain(ENABLED_UNITS);
    let of_user = data_home.map(|home| home.join("agent").join(node_key::CLUSTER));
    // Only root can open some of these files.
    let is_listed = |file: &PathBuf| {
        let names = file.parent().and_then(|directory| disk.list(directory).ok());
        names.is_some_and(|names| names.iter().any(|name| file.ends_with(name)))
    };
    of_services.map(PathBuf::from).chain(of_user).find(is_listed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_host_testing::SimulatedDisk;

    #[test]
    fn a_machine_is_a_member_from_its_set_up_until_it_leaves() {
        for (file, is_member) in [
            (SERVER_FILE, true),
            (AGENT_FILE, true),
            (ENABLED_UNITS[0], true),
            (ENABLED_UNITS[1], true),
            ("/data/agent/cluster", true),
            // `cluster leave` keeps these two.
            ("/etc/bosun/agent.env.old-1", false),
            ("/etc/bosun/backup.key", false),
            // `bosun up` has this one.
            ("/data/server/identity", false),
        ] {
            let disk = SimulatedDisk::new();
            let file = Path::new(file);
            disk.create_directory(file.parent().unwrap()).unwrap();
            disk.write_atomically(file, b"").unwrap();
            let found = sign_of_membership(&disk, Some(Path::new("/data")));
            assert_eq!(found.as_deref(), is_member.then_some(file));
        }
    }
}
