//! The files by which programs in a pod resolve names: which ones a pod gets, and what is in them.

use std::net::{IpAddr, Ipv4Addr};

use bosun_network::ResolverConfig;
use bosun_network::private::{self, AGENT_ADDRESS};
use bosun_network::relays::Plan;
use bosun_proto::Resource;
use bosun_proto::core_v1::{PodDnsConfig, PodSpec};
use bosun_proto::network::CLUSTER_DOMAIN;
use bosun_runtime::{API_HOST, HOSTS, NSSWITCH, alias_lines, own_hosts};

use super::container_spec::{host_aliases, hostname};
use super::network::{Reach, private_address};
use super::{NodeFacts, PodRecord, images};

/// Resolvers ignore further servers. Source: resolv.conf(5).
const SERVERS_MAX: usize = 3;

/// One file.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NameFile {
    /// Its name in the agent's directory.
    pub(crate) name: String,
    /// The host processes of a namespace share it, so that a short pod costs no file.
    pub(crate) is_shared: bool,
    /// A container that starts now gets it. One that started earlier may have it even if not.
    pub(crate) is_wanted: bool,
    namespace: String,
    has_own_network: bool,
    has_image: bool,
    /// The name server of a pod in the private network.
    private_server: Option<Ipv4Addr>,
    recipe: Recipe,
}

#[derive(Clone, Debug, PartialEq)]
enum Recipe {
    Resolver(Policy, Option<PodDnsConfig>),
    /// With the lines of the pod itself, and its [name below its Service](name_of_process).
    Hosts(String, Option<(String, IpAddr)>),
    NameSwitch,
}

/// What `dnsConfig` adds to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Policy {
    Cluster,
    Node,
    Nothing,
}

/// The files of a pod. `gateway` is where a pod with its own network reaches the node.
pub(crate) fn name_files(record: &PodRecord, node: &NodeFacts, gateway: Option<IpAddr>) -> Vec<NameFile> {
    let Some(spec) = record.pod.spec.as_ref().filter(|_| node.mounts_volumes) else {
        return Vec::new();
    };
    let policy = policy_of(spec);
    let has_image = node.runs_image(&record.pod);
    let private_server = private_address(&record.pod, node).map(private::name_server);
    let gateway = private_server.map_or(gateway, |_| Some(AGENT_ADDRESS.into()));
    let (namespace, address) = (&record.pod.metadata().namespace, record.own_address());
    let (by_dns, by_hosts) = match address {
        // The built-in runtime leaves both files to the agent.
        Some(_) if node.has_pod_networks => (true, true),
        Some(_) | None => ways_to_services(spec, policy, node),
    };
    let file = |extension: &str, is_plain: bool, is_wanted, recipe| {
        let is_shared = is_plain && !has_image;
        let name = if is_shared {
            format!("{namespace}.shared-{extension}")
        } else {
            format!("{}.{extension}", record.uid)
        };
        NameFile {
            name,
            is_shared,
            is_wanted,
            namespace: namespace.clone(),
            has_own_network: address.is_some(),
            has_image,
            private_server,
            recipe,
        }
    };
    let own_name = name_of_process(record, &spec.subdomain, node);
    let has_own_name = own_name.is_some();
    // The built-in runtime sets the hostname also where the pod has to share the node's network.
    let has_own_hostname = has_image && !node.has_images && !spec.host_network;
    let own = match address {
        Some(address) => own_lines(record, &spec.subdomain, address, gateway),
        None if has_own_name || has_own_hostname => {
            format!("{}\t{}\n", record.address(node), hostname(&record.pod))
        }
        None => String::new(),
    };
    let lines = own + &alias_lines(&host_aliases(&record.pod));
    let is_routed = address.is_some() && node.reach.bridge().is_some();
    let wants_hosts = by_hosts || has_own_hostname || (has_own_name && by_dns) || is_routed;
    let config = spec.dns_config.as_deref().cloned();
    let is_plain = config.is_none() && policy == Policy::Cluster;
    let wants_resolver = by_dns || config.is_some();
    let resolver = Recipe::Resolver(policy, config);
    let (is_hosts_plain, hosts) = (lines.is_empty(), Recipe::Hosts(lines, own_name));
    let mut files = vec![
        file("hosts", is_hosts_plain, wants_hosts, hosts),
        file("resolv", is_plain, wants_resolver, resolver),
        file("nsswitch", true, wants_resolver && !has_image, Recipe::NameSwitch),
    ];
    if has_own_name {
        // A running container of such a pod may have mounted the shared file.
        files.push(file("hosts", true, false, Recipe::Hosts(String::new(), None)));
    }
    files
}

fn policy_of(spec: &PodSpec) -> Policy {
    match spec.dns_policy.as_str() {
        "None" => Policy::Nothing,
        "ClusterFirstWithHostNet" => Policy::Cluster,
        "" | "ClusterFirst" if !spec.host_network => Policy::Cluster,
        _ => Policy::Node,
    }
}

/// Whether a pod that starts now finds Services by DNS, and by its hosts file.
fn ways_to_services(spec: &PodSpec, policy: Policy, node: &NodeFacts) -> (bool, bool) {
    // Nothing can be mounted later. But a cluster that only runs Jobs shall not pay for Services.
    let may_see_services =
        node.network.settings().is_some() || spec.restart_policy == "Always" || !spec.subdomain.is_empty();
    match node.reach {
        _ if policy != Policy::Cluster || !may_see_services => (false, false),
        Reach::Off => (false, false),
        Reach::Unused => (!node.has_images, false),
        Reach::Starting | Reach::Routed(_) => (true, false),
        // The node may enter the network later, once its problem is mended.
        Reach::Relayed => (
            !node.has_images && node.network.pod_cidr(&node.name).is_some(),
            true,
        ),
    }
}

/// The name and address of a host process with a subdomain. Its Service has that name only after the pod has started.
fn name_of_process(record: &PodRecord, subdomain: &str, node: &NodeFacts) -> Option<(String, IpAddr)> {
    if node.has_images || subdomain.is_empty() || record.own_address().is_some() {
        return None;
    }
    let address = images::address(&record.pod, node).parse().ok()?;
    Some((format!("{}.{subdomain}", hostname(&record.pod)), address))
}

fn own_lines(record: &PodRecord, subdomain: &str, address: Ipv4Addr, gateway: Option<IpAddr>) -> String {
    let (mut names, namespace) = (hostname(&record.pod), &record.pod.metadata().namespace);
    if !subdomain.is_empty() {
        names = format!("{names}.{subdomain}.{namespace}.svc.{CLUSTER_DOMAIN}\t{names}");
    }
    let agent = gateway.map(|gateway| format!("{gateway}\t{API_HOST}\n"));
    own_hosts(&address.to_string(), &names) + &agent.unwrap_or_default()
}

impl NameFile {
    /// The namespace, or the uid of the pod, to which the file of this name belongs.
    pub(crate) fn owner(name: &str) -> Option<&str> {
        Some(name.split_once('.')?.0)
    }

    /// Where containers have it.
    pub(crate) fn target(&self) -> &'static str {
        match self.recipe {
            Recipe::Resolver(..) => ResolverConfig::PATH,
            Recipe::Hosts(..) => HOSTS,
            Recipe::NameSwitch => NSSWITCH,
        }
    }

    /// `None` if the node's own file will do. `read` returns a file of the node.
    pub(crate) fn content(
        &self,
        node: &NodeFacts,
        plan: &Plan,
        read: &dyn Fn(&str) -> Option<String>,
    ) -> Option<String> {
        // The mount of a host process would create a missing file on the node.
        let of_node = read(self.target()).or(self.has_image.then(String::new))?;
        let server = node
            .network
            .ranges()
            .filter(|_| node.reach.bridge().is_some())
            .map(|ranges| ranges.dns_address());
        let server = self.private_server.or(server);
        match &self.recipe {
            Recipe::Hosts(lines, _) if self.private_server.is_some() => Some(lines.clone()),
            Recipe::Hosts(lines, _) if self.has_own_network => {
                Some(format!("{lines}{}", plan.hosts(&self.namespace, None)))
            }
            Recipe::Hosts(lines, own) => Some(format!(
                "{of_node}\n{lines}{}",
                plan.hosts(&self.namespace, own.as_ref())
            )),
            Recipe::NameSwitch => without_bypass(&of_node),
            Recipe::Resolver(_, None) if server.is_none() && !self.has_own_network => Some(of_node),
            Recipe::Resolver(policy, config) => {
                let mut base = ResolverConfig::parse(&of_node);
                match (policy, server) {
                    (Policy::Nothing, _) => base = ResolverConfig::default(),
                    (Policy::Cluster, Some(server)) => {
                        let own = [&format!("{}.svc.", self.namespace), "svc.", ""]
                            .map(|labels| format!("{labels}{CLUSTER_DOMAIN}"));
                        base.searches.splice(..0, own);
                        (base.servers, base.options) = (vec![server.to_string()], vec!["ndots:5".to_owned()]);
                    }
                    // The node's own servers may be on loopback, or have IPv6 addresses.
                    (Policy::Node, Some(server)) if self.private_server.is_some() => {
                        base.servers = vec![server.to_string()];
                    }
                    _ if self.has_own_network && !base.serves_pods() => {
                        base = read(ResolverConfig::OF_RESOLVED)
                            .map_or(base, |text| ResolverConfig::parse(&text));
                    }
                    (Policy::Cluster | Policy::Node, _) => {}
                }
                Some(merge(base, &config.clone().unwrap_or_default()).to_string())
            }
        }
    }
}

/// Servers and domains are appended, and an option replaces the one of its name.
fn merge(mut base: ResolverConfig, config: &PodDnsConfig) -> ResolverConfig {
    for (list, more) in [
        (&mut base.servers, &config.nameservers),
        (&mut base.searches, &config.searches),
    ] {
        for entry in more {
            if !list.contains(entry) {
                list.push(entry.clone());
            }
        }
    }
    base.servers.truncate(SERVERS_MAX);
    for option in &config.options {
        base.options
            .retain(|old| old.split(':').next() != Some(&option.name));
        let value = option.value.as_ref().filter(|value| !value.is_empty());
        base.options
            .push(value.map_or_else(|| option.name.clone(), |value| format!("{}:{value}", option.name)));
    }
    base
}

/// The node's nsswitch.conf with DNS before systemd-resolved and multicast DNS, which would deny the cluster's names without
/// reading resolv.conf. `None` if it has neither.
fn without_bypass(text: &str) -> Option<String> {
    let line = text.lines().find(|line| line.starts_with("hosts:"))?;
    let mut words: Vec<&str> = line.split_whitespace().collect();
    let bypass = words
        .iter()
        .position(|word| *word == "resolve" || word.starts_with("mdns"))?;
    words.splice(bypass..bypass, ["files", "dns"]);
    Some(text.replace(line, &words.join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::network::testing::route;
    use crate::pod::new_record;
    use crate::pod::testing::{at, node, pod};

    /// The content of all files of a host process, on one line.
    fn check(node: &NodeFacts, spec: &str) -> String {
        let pod = pod(&format!(
            r#"{{"metadata": {{"name": "p", "namespace": "n", "uid": "u"}}, "spec": {{{spec}}}}}"#
        ));
        let read = |path: &str| {
            (path == ResolverConfig::PATH).then(|| "nameserver 192.0.2.1\nsearch lan\n".to_owned())
        };
        let files = name_files(&new_record(pod, &[], at(0)), node, None);
        let contents = files
            .iter()
            .filter(|file| file.is_wanted)
            .filter_map(|file| file.content(node, &Plan::default(), &read));
        contents.collect::<String>().replace('\n', ";")
    }

    #[test]
    fn the_resolver_follows_the_policy_and_the_config() {
        let mut node = NodeFacts {
            reach: Reach::Unused,
            ..node()
        };
        assert_eq!(check(&node, r#""restartPolicy": "Never""#), "");
        assert_eq!(
            check(&node, r#""restartPolicy": "Always""#),
            "nameserver 192.0.2.1;search lan;"
        );
        route(&mut node, Vec::new());
        let cluster = "nameserver 10.96.0.10;search n.svc.cluster.local svc.cluster.local cluster.local lan;options ndots:5;";
        for (spec, expected) in [
            ("", cluster),
            (r#""hostNetwork": true"#, ""),
            (
                r#""hostNetwork": true, "dnsPolicy": "ClusterFirstWithHostNet""#,
                cluster,
            ),
            (r#""dnsPolicy": "Default""#, ""),
            (
                r#""dnsPolicy": "Default", "dnsConfig": {"searches": ["lan", "x"]}"#,
                "nameserver 192.0.2.1;search lan x;",
            ),
            (
                r#""dnsConfig": {"options": [{"name": "ndots", "value": "2"}]}"#,
                &cluster.replace(":5", ":2"),
            ),
            (
                r#""dnsPolicy": "None", "dnsConfig": {"nameservers": ["192.0.2.2"], "options": [{"name": "a\nb"}]}"#,
                "nameserver 192.0.2.2;options a b;",
            ),
        ] {
            assert_eq!(check(&node, spec), expected, "{spec}");
        }
    }

    #[test]
    fn an_image_resolves_its_hostname_with_and_without_a_private_network() {
        let builtin_images = Some(bosun_runtime::BuiltinImages::ByDefault);
        for (address, expected) in [
            ("", "127.0.0.1\tp\n"),
            (
                "10.191.7.2",
                "10.191.7.2\tp\n10.191.254.1\tbosun.internal\nnameserver 10.191.7.1\n",
            ),
        ] {
            let node = NodeFacts {
                builtin_images,
                has_pod_networks: !address.is_empty(),
                address: "127.0.0.1".to_owned(),
                ..node()
            };
            let pod = pod(
                r#"{"metadata": {"name": "p"}, "spec": {"dnsPolicy": "Default", "containers": [{"image": "i"}]}}"#,
            );
            let mut record = new_record(pod, &[], at(0));
            record.choose_image(&node, false, at(0));
            record.pod.status.get_or_insert_default().pod_ip = address.to_owned();
            let files = name_files(&record, &node, None)
                .into_iter()
                .filter(|file| file.is_wanted);
            let content: String = files
                .filter_map(|file| file.content(&node, &Plan::default(), &|_| None))
                .collect();
            assert!(content.ends_with(expected), "{content}");
        }
    }

    #[test]
    fn a_running_pod_gets_the_servers_of_its_node_back_when_the_network_goes() {
        let record = new_record(pod(r#"{"metadata": {"namespace": "n"}, "spec": {}}"#), &[], at(0));
        for reach in [Reach::Off, Reach::Relayed, Reach::Unused, Reach::Starting] {
            let node = NodeFacts { reach, ..node() };
            let files = name_files(&record, &node, None);
            let file = files.iter().find(|file| file.name == "n.shared-resolv").unwrap();
            assert_eq!(
                file.content(&node, &Plan::default(), &|_| Some("own".to_owned()))
                    .unwrap(),
                "own"
            );
        }
    }

    #[test]
    fn dns_comes_before_what_would_bypass_it() {
        assert_eq!(without_bypass("hosts: files dns\n"), None);
        let changed = without_bypass("passwd: files\nhosts:  myhostname resolve [!UNAVAIL=return] dns\n");
        assert_eq!(
            changed.unwrap(),
            "passwd: files\nhosts: myhostname files dns resolve [!UNAVAIL=return] dns\n"
        );
    }
}
