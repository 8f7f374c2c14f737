//! What keeps a machine from being a good server or node, and the cure for each. Pure.

use super::data_directories::PARENT_DIRECTORY;
use super::machine::Machine;

/// The oldest kernel that the built-in runtime supports (docs/use/images.md).
const KERNEL_MIN: (u32, u32) = (5, 11);
/// Servers count a clock as wrong if it differs by more (docs/reference/servers.md).
const CLOCK_DIFFERENCE_SECONDS_MAX: i64 = 10;

/// One thing that is wrong with a machine.
#[derive(Debug)]
pub(super) struct Finding {
    pub(super) severity: Severity,
    /// What is wrong, why it matters, and the cure.
    pub(super) message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Severity {
    /// The set-up stops.
    Problem,
    /// The node works, but not in every respect.
    Warning,
}

/// All findings, so that one round of repairs is enough.
pub(super) fn of(machine: &Machine) -> Vec<Finding> {
    let with = |severity| move |message| Finding { severity, message };
    let warnings = warnings(machine).into_iter().map(with(Severity::Warning));
    let problems = problems(machine).into_iter().map(with(Severity::Problem));
    warnings.chain(problems).collect()
}

fn problems(machine: &Machine) -> Vec<String> {
    let mut found = machine.network_obstacles.clone();
    if kernel_version(&machine.kernel).is_some_and(|version| version < KERNEL_MIN) {
        let (major, minor) = KERNEL_MIN;
        found.push(format!(
            "the kernel {} cannot run images; boot Linux {major}.{minor} or newer",
            machine.kernel
        ));
    }
    if !machine.has_overlayfs {
        found.push("the kernel has no overlayfs, which images need; install its module `overlay`".to_owned());
    }
    if !machine.has_tunnel {
        found.push(
            "the kernel has neither WireGuard nor /dev/net/tun, so pods could not reach other nodes; install its module `wireguard`"
                .to_owned(),
        );
    }
    for port in &machine.taken_ports {
        found.push(format!(
            "another program has the port {port}, perhaps `bosun up`; find it with `ss -lntup`, and stop it"
        ));
    }
    if let Some(address) = machine.foreign_address {
        found.push(format!(
            "no interface of this machine has the address {address}; give --address one of those that `ip address` shows"
        ));
    }
    if machine.is_server_locked_out {
        found.push(format!(
            "only root may enter {PARENT_DIRECTORY}, so the server's user cannot reach its data; run `sudo chmod 755 {PARENT_DIRECTORY}`"
        ));
    }
    let ahead = machine.clock_ahead_seconds;
    if ahead.abs() > CLOCK_DIFFERENCE_SECONDS_MAX {
        found.push(format!(
            "this machine's clock is {} s {} that of the servers; run `timedatectl set-ntp true` on the machine whose clock is wrong",
            ahead.abs(),
            if ahead.is_positive() { "ahead of" } else { "behind" }
        ));
    }
    if !machine.has_units && !machine.has_program {
        found.push(
            "systemd has no units for Bosun, and /usr/local/bin/bosun is missing; install a package, or run \
             `sudo install \"$(command -v bosun)\" /usr/local/bin/`"
                .to_owned(),
        );
    }
    found
}

fn warnings(machine: &Machine) -> Vec<String> {
    let mut found = Vec::new();
    for controller in &machine.missing_controllers {
        found.push(format!(
            "the cgroup controller `{controller}` is missing, so pods get no such limit; mount /sys/fs/cgroup, or boot with \
             cgroup_enable={controller}"
        ));
    }
    if machine.has_ufw {
        found.push(
            "ufw is on; unless you have done so, allow 7600/tcp and 7691/udp from the other machines, and run `ufw allow in on bosun0` and \
             `ufw allow in on bosun-wg`"
                .to_owned(),
        );
    }
    if machine.has_firewalld {
        found.push(
            "firewalld is on; unless you have done so, allow 7600/tcp and 7691/udp from the other machines, and put the interfaces bosun0 and \
             bosun-wg into the zone `trusted`"
                .to_owned(),
        );
    }
    for server in &machine.silent_servers {
        found.push(format!(
            "the server at {server} does not answer this machine; unless that server is down, let this machine through its firewall"
        ));
    }
    if !machine.is_clock_synchronized {
        found.push(
            "timedatectl does not report a synchronized clock, so CronJobs may drift; install systemd-timesyncd or chrony, and run \
             `timedatectl set-ntp true`"
                .to_owned(),
        );
    }
    if !machine.has_certificates {
        found.push(
            "this machine trusts no certificate authority, so it cannot pull images over HTTPS; install the package ca-certificates".to_owned(),
        );
    }
    found
}

/// The first two numbers of a release such as `6.1.0-18-amd64`.
fn kernel_version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(|char: char| !char.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `expected` is empty for no finding, and else a part of the only one. `!` before it stands for a problem.
    #[track_caller]
    fn check(change: fn(&mut Machine), expected: &str) {
        let mut machine = Machine {
            kernel: "6.1.0-18-amd64".to_owned(),
            has_overlayfs: true,
            has_tunnel: true,
            missing_controllers: Vec::new(),
            network_obstacles: Vec::new(),
            taken_ports: Vec::new(),
            foreign_address: None,
            is_server_locked_out: false,
            has_ufw: false,
            has_firewalld: false,
            silent_servers: Vec::new(),
            is_clock_synchronized: true,
            clock_ahead_seconds: 0,
            has_certificates: true,
            has_units: true,
            has_program: true,
        };
        change(&mut machine);
        let found = of(&machine);
        assert_eq!(found.len(), usize::from(!expected.is_empty()), "{found:?}");
        for finding in found {
            assert_eq!(finding.severity == Severity::Problem, expected.starts_with('!'));
            assert!(
                finding.message.contains(expected.trim_start_matches('!')),
                "{finding:?}"
            );
        }
    }

    #[test]
    fn each_finding_names_its_cure() {
        check(|_| (), "");
        check(|it| it.kernel = "5.11".into(), "");
        check(|it| it.kernel = "10.0-rc1".into(), "");
        check(|it| it.kernel = "5.10.0-28-amd64".into(), "!boot Linux 5.11");
        check(|it| it.kernel = "4.18.0-553.el8".into(), "!boot Linux 5.11");
        check(|it| it.has_overlayfs = false, "!module `overlay`");
        check(|it| it.has_tunnel = false, "!module `wireguard`");
        check(
            |it| it.network_obstacles.push("install nftables".into()),
            "!install nftables",
        );
        check(|it| it.taken_ports.push("7600/TCP".into()), "!port 7600/TCP");
        check(
            |it| it.foreign_address = "10.0.0.9".parse().ok(),
            "!give --address",
        );
        check(|it| it.is_server_locked_out = true, "!chmod 755 /var/lib/bosun");
        check(|it| it.clock_ahead_seconds = 10, "");
        check(|it| it.clock_ahead_seconds = 11, "!11 s ahead of");
        check(|it| it.clock_ahead_seconds = -11, "!11 s behind");
        check(|it| it.has_units = false, "");
        check(|it| it.has_program = false, "");
        check(
            |it| (it.has_units, it.has_program) = (false, false),
            "!sudo install",
        );
        check(|it| it.missing_controllers.push("memory"), "cgroup_enable=memory");
        check(|it| it.has_ufw = true, "ufw allow in on bosun0");
        check(|it| it.has_firewalld = true, "zone `trusted`");
        check(|it| it.silent_servers.push("b:1".into()), "b:1 does not answer");
        check(|it| it.is_clock_synchronized = false, "set-ntp");
        check(|it| it.has_certificates = false, "ca-certificates");
    }
}
