//! The content of a resolv.conf.

use std::fmt;
use std::net::IpAddr;

/// The settings that pods and the name server need. Source: resolv.conf(5).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResolverConfig {
    /// The addresses of name servers.
    pub servers: Vec<String>,
    /// The search path.
    pub searches: Vec<String>,
    /// Each is `NAME` or `NAME:VALUE`.
    pub options: Vec<String>,
}

impl ResolverConfig {
    /// Where programs read it.
    pub const PATH: &str = "/etc/resolv.conf";
    /// The upstream servers of systemd-resolved. Source: kubeadm points the kubelet at this file where systemd-resolved runs.
    pub const OF_RESOLVED: &str = "/run/systemd/resolve/resolv.conf";

    /// The last `search` or `domain` wins, and options add up.
    pub fn parse(text: &str) -> Self {
        let mut config = Self::default();
        for line in text.lines() {
            let mut words = line.split_whitespace().map(str::to_owned);
            match words.next().as_deref() {
                Some("nameserver") => config.servers.extend(words.next()),
                Some("search" | "domain") => config.searches = words.filter(|domain| domain != ".").collect(),
                Some("options") => config.options.extend(words),
                _ => {}
            }
        }
        config
    }

    /// The servers, without those on a link of the node: such an address names its link after a `%`, and so does not parse.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.servers.iter().flat_map(|server| server.parse())
    }

    /// Whether a pod with its own network reaches a server. It cannot reach the node's loopback.
    pub fn serves_pods(&self) -> bool {
        self.addresses().any(|address| !address.is_loopback())
    }
}

impl fmt::Display for ResolverConfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let servers = self.servers.chunks(1).map(|server| ("nameserver", server));
        let lines = servers.chain([("search", &*self.searches), ("options", &*self.options)]);
        for (keyword, words) in lines.filter(|(_, words)| !words.is_empty()) {
            // An option from a manifest must not begin another line.
            writeln!(
                formatter,
                "{keyword} {}",
                words.join(" ").replace(char::is_control, " ")
            )?;
        }
        Ok(())
    }
}
