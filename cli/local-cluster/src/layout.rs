//! Lays out a cluster of processes: its directories, addresses, keys and command lines.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use bosun_host::Host;
use bosun_identity::Keyring;
use rustix::mount::{UnmountFlags, unmount};

use crate::cluster::Cluster;
use crate::machine::Machine;
use crate::network::Network;
use crate::processes::Processes;
use crate::wall_clock::WallClock;

/// In namespaces, every server has an address of its own, and this port.
const PORT: u16 = 7600;
/// The number of the first node's address; those of servers are below.
const FIRST_NODE: u8 = 101;
/// The size of the one disk that is small enough to be filled.
const SMALL_DISK: &str = "512m";

/// What a cluster of processes is made of.
#[derive(Clone, Debug)]
pub struct Layout {
    /// The program `bosun`.
    pub program: PathBuf,
    /// Gets a folder and a log for each machine. Data of an earlier run is used.
    pub directory: PathBuf,
    /// How many servers it has, 100 at most.
    pub servers: u8,
    /// How many nodes it has, 100 at most.
    pub nodes: u8,
    /// Where the first server listens without a [`Network`]. The others take the next ports; with port 0, each takes a free one.
    pub listen: SocketAddr,
    /// Without a [`Network`], the nodes get the addresses that follow this one.
    pub loopback_base: Ipv4Addr,
    /// More options of `bosun server`.
    pub server_options: Vec<String>,
    /// More options of `bosun agent`.
    pub agent_options: Vec<String>,
    /// More environment variables of the programs. Those of [`Layout::new`] keep them from asking any registry.
    pub variables: Vec<(&'static str, OsString)>,
    /// The value of `bosun agent --network`.
    pub pod_network: &'static str,
    /// A command that runs each server, such as `nice`. It may be empty.
    pub server_wrapper: Vec<String>,
    /// A command that runs each agent, such as `unshare`. It may be empty.
    pub agent_wrapper: Vec<String>,
    /// The servers share a keyring: the file [`Layout::keys`], which is created if it is missing.
    pub has_keyring: bool,
    /// Where the programs log, and whether Ctrl-C reaches them.
    pub supervision: Supervision,
    /// In a [`Network`], the servers get wall clocks of their own, and the last one gets a disk that can be filled.
    pub has_breakable_servers: bool,
}

/// How the programs of a cluster relate to the process that starts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supervision {
    /// Each has its own process group and log file. Ctrl-C only reaches the starting process, which ends the machines in order.
    Background,
    /// Each has a log file. They share the process group of the starting process, so Ctrl-C ends them too.
    Foreground,
    /// They share the process group and the standard error of the starting process, and log only errors unless `BOSUN_LOG` is set.
    ForegroundWithErrors,
}

impl Layout {
    /// Three servers and three nodes, at free ports of loopback.
    pub fn new(program: impl Into<PathBuf>, directory: &Path) -> Self {
        Self {
            program: program.into(),
            directory: directory.to_owned(),
            servers: 3,
            nodes: 3,
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            loopback_base: Ipv4Addr::new(127, 0, 1, 0),
            server_options: Vec::new(),
            agent_options: ["--runtime", "process"].map(str::to_owned).into(),
            variables: vec![("BOSUN_REGISTRY_MIRROR", "none".into())],
            pod_network: "relay",
            server_wrapper: Vec::new(),
            agent_wrapper: Vec::new(),
            has_keyring: true,
            supervision: Supervision::Background,
            has_breakable_servers: false,
        }
    }

    /// The file with the keyring of the servers.
    pub fn keys(&self) -> PathBuf {
        self.directory.join("keys")
    }

    /// Starts the machines, in the `network` or on loopback.
    pub fn start(mut self, network: Option<Network>) -> Result<Cluster> {
        // Processes are recognised by these paths.
        (self.program, self.directory) = (self.program.canonicalize()?, self.directory.canonicalize()?);
        let (host, keys) = (Host::system(), self.keys());
        if self.has_keyring && !keys.exists() {
            Keyring::generate()?.write(&*host.disk, &keys)?;
        }
        let machines = |what: &str, count: u8, first: u8| -> Result<Vec<Processes>> {
            let machine =
                |index: u8| self.machine(network.as_ref(), format!("{what}-{}", index + 1), first + index);
            (0..count).map(machine).collect()
        };
        let (mut servers, mut nodes) = (
            machines("server", self.servers, 1)?,
            machines("node", self.nodes, FIRST_NODE)?,
        );
        let addresses: Vec<String> = match network {
            Some(_) => servers
                .iter()
                .map(|server| SocketAddr::new(server.address, PORT).to_string())
                .collect(),
            None => free_addresses(self.listen, self.servers)?,
        };
        self.write_command_lines(&mut servers, &mut nodes, &addresses, network.as_ref());
        if self.has_breakable_servers && network.is_some() {
            make_breakable(&mut servers)?;
        }
        if network.is_some() && self.pod_network != "relay" {
            // The lock files of network daemons end with the namespace.
            let own_locks = "mkdir -p /run/bosun-network; mount -t tmpfs chaos /run/bosun-network";
            nodes
                .iter()
                .try_for_each(|node| node.in_data_directory(own_locks))?;
        }
        let boxed = |machines: Vec<Processes>| {
            machines
                .into_iter()
                .map(|one| Box::new(one) as Box<dyn Machine>)
                .collect()
        };
        let mut cluster = Cluster::new(boxed(servers), boxed(nodes), addresses, host);
        cluster.network = network;
        cluster.start_all()?;
        Ok(cluster)
    }

    /// Kills all processes of a cluster with this layout, after the process that has started it has died.
    pub fn power_off_abandoned(mut self) -> Result<()> {
        (self.program, self.directory) = (self.program.canonicalize()?, self.directory.canonicalize()?);
        // A machine without a name has the whole directory, and so the processes of all machines.
        self.machine(None, String::new(), 1)?.power_off()
    }

    fn write_command_lines(
        &self,
        servers: &mut [Processes],
        nodes: &mut [Processes],
        addresses: &[String],
        network: Option<&Network>,
    ) {
        // Nobody else is in the namespaces.
        let common: Vec<_> = network
            .iter()
            .map(|_| "--insecure-plaintext".to_owned())
            .collect();
        let list = addresses.join(",");
        for (server, address) in servers.iter_mut().zip(addresses) {
            let words = format!(
                "server --name {} --listen {address} --servers {list}",
                server.name
            );
            server.arguments = arguments(server, &words, &[&common, &self.server_options]);
            server.wrapper.clone_from(&self.server_wrapper);
            if self.has_keyring {
                server.arguments.extend(["--keys".into(), self.keys().into()]);
            }
        }
        for node in nodes {
            let words = format!(
                "agent --network {} --node-name {} --address {} --server {list}",
                self.pod_network, node.name, node.address
            );
            node.arguments = arguments(node, &words, &[&common, &self.agent_options]);
            node.wrapper.clone_from(&self.agent_wrapper);
        }
    }

    fn machine(&self, network: Option<&Network>, name: String, number: u8) -> Result<Processes> {
        let on_loopback = self.loopback_base.to_bits() + u32::from(number % (FIRST_NODE - 1));
        let (place, address) = match network {
            Some(network) => network
                .place(number)
                .map(|(place, address)| (Some(place), address))?,
            None => (None, IpAddr::V4(on_loopback.into())),
        };
        let directory = self.directory.join(&name);
        std::fs::create_dir_all(directory.join("data")).with_context(|| directory.display().to_string())?;
        Ok(Processes {
            name,
            address,
            directory,
            place,
            wall_clock: None,
            program: self.program.clone(),
            arguments: Vec::new(),
            variables: self.variables.clone(),
            wrapper: Vec::new(),
            supervision: self.supervision,
            process: None,
            exit_status: None,
        })
    }
}

/// Addresses with consecutive ports from `first` on; with port 0, with different free ports. Listens at each for a moment, so that one
/// that is taken is named before anything starts.
///
/// A killed server finds its port free again, even if thousands of agents have connected meanwhile: Linux gives other ports to
/// connections than to listeners, as long as it can (`inet_csk_find_open_port`).
pub fn free_addresses(first: SocketAddr, count: u8) -> Result<Vec<String>> {
    let mut listeners = Vec::new();
    for index in 0..u16::from(count) {
        let port = if first.port() == 0 {
            0
        } else {
            first.port().saturating_add(index)
        };
        let address = SocketAddr::new(first.ip(), port);
        let listener = TcpListener::bind(address);
        listeners.push(
            listener
                .with_context(|| format!("cannot listen at {address}; choose other ports with --listen"))?,
        );
    }
    listeners
        .iter()
        .map(|listener| Ok(listener.local_addr()?.to_string()))
        .collect()
}

fn arguments(machine: &Processes, words: &str, options: &[&Vec<String>]) -> Vec<OsString> {
    let words = words
        .split(' ')
        .chain(options.iter().copied().flatten().map(String::as_str));
    words
        .map(OsString::from)
        .chain(["--data-dir".into(), machine.data().into()])
        .collect()
}

fn make_breakable(servers: &mut [Processes]) -> Result<()> {
    for server in &mut *servers {
        // What libfaketime shares between processes ends with the namespace.
        server.in_data_directory("mount -t tmpfs chaos /dev/shm")?;
        server.wall_clock = WallClock::new(server.directory.join("wall_clock"))?;
    }
    let small_disk = format!("mount -t tmpfs -o size={SMALL_DISK} chaos .");
    servers
        .last()
        .map_or(Ok(()), |server| server.in_data_directory(&small_disk))
}

/// The mount points in the text of /proc/self/mounts, each with the type of its file system.
pub(crate) fn mounts(table: &str) -> Vec<(PathBuf, &str)> {
    let entries = table.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        Some((
            PathBuf::from(fields.next()?.replace("\\040", " ")),
            fields.next()?,
        ))
    });
    entries.collect()
}

/// Removes the directory of a cluster whose machines are off. Volumes that were mounted in it are unmounted, never emptied.
pub fn remove_directory(directory: &Path) -> Result<()> {
    let directory = directory.canonicalize()?;
    let mounts = || -> Result<Vec<PathBuf>> {
        let table = std::fs::read_to_string("/proc/self/mounts")?;
        let points = mounts(&table).into_iter().map(|(point, _)| point);
        Ok(points.filter(|point| point.starts_with(&directory)).collect())
    };
    for point in mounts()?.iter().rev() {
        // It is gone already if it was below another one.
        unmount(point, UnmountFlags::DETACH).unwrap_or_default();
    }
    ensure!(mounts()?.is_empty(), "a volume is still mounted in it");
    Ok(std::fs::remove_dir_all(&directory)?)
}
