//! Asks the kernel and the programs of this machine what a server and a node need to know. Changes nothing.

use super::data_directories::{DataDirectories, PARENT_DIRECTORY};
use super::settings::{SERVER_PORT, Wanted};
use super::sight::Sight;
use super::systemd::{self, SERVER_UNIT, succeeds};
use bosun_commands::command_context::CommandContext;
use bosun_host::Disk;
use bosun_runtime::linux::node_limits;
use bosun_runtime::linux::proc::read_proc;
use rustix::fs::{Mode, stat};
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;

/// The facts from which the findings follow.
#[derive(Clone, Debug)]
pub(super) struct Machine {
    /// As `uname -r` prints it.
    pub(super) kernel: String,
    pub(super) has_overlayfs: bool,
    /// WireGuard, or TUN for WireGuard in user space.
    pub(super) has_tunnel: bool,
    /// The cgroup controllers for limits that the kernel does not offer.
    pub(super) missing_controllers: Vec<&'static str>,
    /// Why the node could not join the pod network. Each text has its cure.
    pub(super) network_obstacles: Vec<String>,
    /// The ports of Bosun that other programs have, such as `7600/TCP`.
    pub(super) taken_ports: Vec<String>,
    /// The address of the server, if no interface has it.
    pub(super) foreign_address: Option<Ipv4Addr>,
    /// Whether the server, which does not run as root, could not reach its data directory.
    pub(super) is_server_locked_out: bool,
    pub(super) has_ufw: bool,
    pub(super) has_firewalld: bool,
    /// The servers that vote, but do not answer this machine.
    pub(super) silent_servers: Vec<String>,
    pub(super) is_clock_synchronized: bool,
    pub(super) clock_ahead_seconds: i64,
    pub(super) has_certificates: bool,
    pub(super) has_units: bool,
    /// Whether the program is where the units of the tarball expect it.
    pub(super) has_program: bool,
}

impl Machine {
    pub(super) async fn inspect(
        context: &CommandContext,
        wanted: &Wanted,
        directories: &DataDirectories,
        sight: &Sight,
    ) -> Self {
        let disk = &*context.host.disk;
        let network_checks = [
            bosun_network::daemon::check_nftables(),
            bosun_network::daemon::check_overlap(sight.ranges, &sight.servers, wanted.allows_wider_routes),
        ];
        let network_obstacles = network_checks.into_iter().filter_map(Result::err);
        let file_systems = read_proc(disk, "/proc/filesystems").unwrap_or_default();
        let server_address = wanted.server.as_ref().map(|server| server.address);
        // A server that this machine replaces may have had its address.
        let own = wanted.server.as_ref().map(super::settings::Server::advertised);
        let mut silent_servers = sight.silent_servers.clone();
        silent_servers.retain(|server| Some(server) != own.as_ref());
        Self {
            kernel: rustix::system::uname().release().to_string_lossy().into_owned(),
            has_overlayfs: file_systems.contains("\toverlay\n") || has_module(disk, "overlay").await,
            has_tunnel: has_entry(disk, "/dev/net", "tun") || has_module(disk, "wireguard").await,
            missing_controllers: node_limits::missing_controllers(disk),
            network_obstacles: network_obstacles.map(|error| format!("{error:#}")).collect(),
            taken_ports: taken_ports(context, wanted, directories).await,
            foreign_address: server_address.filter(|address| !can_bind_udp(*address, 0)),
            is_server_locked_out: wanted.server.is_some() && can_only_root_enter(PARENT_DIRECTORY),
            has_ufw: is_ufw_enabled(disk),
            has_firewalld: systemd::is_active("firewalld").await,
            silent_servers,
            is_clock_synchronized: systemd::is_clock_synchronized().await,
            clock_ahead_seconds: sight.clock_ahead_seconds,
            has_certificates: !rustls_native_certs::load_native_certs().certs.is_empty(),
            has_units: systemd::has_units().await,
            has_program: has_entry(disk, "/usr/local/bin", "bosun"),
        }
    }
}

/// After an earlier run, Bosun's own services have their ports.
async fn taken_ports(
    context: &CommandContext,
    wanted: &Wanted,
    directories: &DataDirectories,
) -> Vec<String> {
    let mut taken = Vec::new();
    if wanted.server.is_some() && !systemd::is_active(SERVER_UNIT).await {
        let address = (Ipv4Addr::UNSPECIFIED, SERVER_PORT).into();
        if context.host.network.listen(address).await.is_err() {
            taken.push(format!("{SERVER_PORT}/TCP"));
        }
    }
    let agent = &directories.agent.service;
    if !agent.has_data && !can_bind_udp(Ipv4Addr::UNSPECIFIED, agent.tunnel_port()) {
        taken.push(format!("{}/UDP", agent.tunnel_port()));
    }
    taken
}

#[expect(
    clippy::disallowed_methods,
    reason = "the host has no UDP, and the question is about this very kernel"
)]
pub(super) fn can_bind_udp(address: Ipv4Addr, port: u16) -> bool {
    UdpSocket::bind((address, port)).is_ok()
}

/// A server or an agent that root has started by hand creates the parents of its data directory with such permissions.
fn can_only_root_enter(directory: &str) -> bool {
    stat(directory).is_ok_and(|status| {
        let mode = Mode::from_raw_mode(status.st_mode);
        let can_other_group_enter = status.st_gid != 0 && mode.contains(Mode::XGRP);
        status.st_uid == 0 && !can_other_group_enter && !mode.contains(Mode::XOTH)
    })
}

/// The service of ufw is active even while its firewall is off.
fn is_ufw_enabled(disk: &dyn Disk) -> bool {
    let settings = disk.read(Path::new("/etc/ufw/ufw.conf")).unwrap_or_default();
    String::from_utf8_lossy(&settings)
        .lines()
        .any(|line| line.trim() == "ENABLED=yes")
}

/// Whether the kernel has loaded the module, or could load it.
async fn has_module(disk: &dyn Disk, module: &str) -> bool {
    has_entry(disk, "/sys/module", module) || succeeds("modprobe", &["--dry-run", module]).await
}

fn has_entry(disk: &dyn Disk, directory: &str, name: &str) -> bool {
    let names = disk.list(Path::new(directory));
    names.is_ok_and(|names| names.iter().any(|found| found == name))
}
