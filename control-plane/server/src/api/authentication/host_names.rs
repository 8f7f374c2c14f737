//! The host names of this server.

use std::collections::BTreeSet;
use std::sync::Arc;

use bosun_host::Encryption;
use bosun_identity::{API_SERVICE_NAMES, COMMON_SERVER_NAME};

use super::rules::host_name_of;
use crate::config::Config;
use crate::replica::Replica;

/// The names of this server and of the other members of the cluster. Cheap to clone.
#[derive(Clone)]
pub(super) struct HostNames {
    configured: Arc<BTreeSet<String>>,
    /// Knows the members' addresses. Clients that know several servers may send any of these names to each of them.
    replica: Option<Replica>,
}

impl HostNames {
    /// The names in the configuration of a server that the others reach at `advertised`.
    pub(super) fn new(config: &Config, advertised: &str) -> Self {
        let addresses = config.servers.iter().chain(&config.host_names);
        let names = addresses
            .map(|address| host_name_of(address))
            .chain([host_name_of(advertised), config.listen.ip().to_string()]);
        Self {
            configured: Arc::new(names.collect()),
            replica: None,
        }
    }

    /// The names in the configuration.
    pub(super) fn configured(&self) -> Vec<String> {
        self.configured.iter().cloned().collect()
    }

    /// Adds the names of the cluster's members.
    pub(super) fn with_members(self, replica: Replica) -> Self {
        Self {
            replica: Some(replica),
            ..self
        }
    }

    /// Whether `name`, in lower case, is one of them on a connection with this encryption. A name that all certificates have
    /// counts only by TLS: in plain text, a network whose DNS knows that name could give it to a web page.
    pub(super) fn has(&self, name: &str, encryption: Encryption) -> bool {
        if (name == COMMON_SERVER_NAME || API_SERVICE_NAMES.contains(&name)) && encryption == Encryption::Tls
        {
            return true;
        }
        let is_member = |replica: &Replica| {
            let members = replica.raft().members().servers;
            members
                .iter()
                .any(|member| host_name_of(&member.server.address) == name)
        };
        self.configured.contains(name) || self.replica.as_ref().is_some_and(is_member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_in_all_certificates_counts_only_by_tls() {
        let config = Config::new("/data", "127.0.0.1:7600".parse().unwrap());
        let names = HostNames::new(&config, "server-1:7600");
        for (name, in_plain_text, by_tls) in [
            ("server-1", true, true),
            ("bosun.internal", false, true),
            ("evil.example", false, false),
        ] {
            assert_eq!(names.has(name, Encryption::None), in_plain_text, "{name}");
            assert_eq!(names.has(name, Encryption::Tls), by_tls, "{name}");
        }
    }
}
