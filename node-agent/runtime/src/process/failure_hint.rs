//! Names the cure in the message of a container that may have failed because its agent is not root.

use bosun_launcher::IdMapping;
use rustix::process::getuid;

use super::Shared;
use crate::container::{ContainerId, ContainerSpec};
use crate::exit::Ended;
use crate::linux::proc::read_proc;
use crate::linux::user_namespace;
use crate::termination_message;

const SINGLE_USER: &str = "on this node, a container has only one user, so chown and su fail; if that is the cause, install the package \
                           uidmap and give the agent's user ranges in /etc/subuid and /etc/subgid, or set runAsUser";

/// The hint for a container whose output gives no better one.
pub(super) fn of_spec(spec: &ContainerSpec) -> Option<&'static str> {
    let may_lack_users =
        spec.root.is_some() && spec.user.is_none() && user_namespace::id_mapping() == IdMapping::Single;
    may_lack_users.then_some(SINGLE_USER)
}

/// Gives a hint to a container that has failed by itself, and has no message.
pub(super) async fn add(shared: &Shared, id: &ContainerId, ended: &mut Ended, of_spec: Option<&str>) {
    if ended.exit_code != 0 && ended.signal == 0 && ended.message.is_empty() {
        let of_output = refused_port(shared, id).await;
        ended.message = of_output.unwrap_or_else(|| of_spec.unwrap_or_default().to_owned());
    }
}

/// Reads the output, because many pods do not list their ports.
async fn refused_port(shared: &Shared, id: &ContainerId) -> Option<String> {
    if getuid().is_root() {
        return None;
    }
    let lowest = read_proc(
        &*shared.host.disk,
        "/proc/sys/net/ipv4/ip_unprivileged_port_start",
    )?;
    let output = termination_message::read(&*shared.host.disk, None, Some(shared.last_lines(id))).await;
    port_hint(&output, lowest.trim().parse().ok()?)
}

/// `lowest_port` is the first port on which every user may listen.
fn port_hint(output: &str, lowest_port: u16) -> Option<String> {
    let output = output.to_ascii_lowercase();
    let is_refused =
        output.contains("permission denied") && ["bind", "listen"].iter().any(|call| output.contains(call));
    (is_refused && lowest_port > 0).then(|| {
        format!(
            "without root, a container cannot listen on ports below {lowest_port}; if that is the cause, use a higher port, run Bosun \
             as root, or allow the port to all users, as in `sudo sysctl net.ipv4.ip_unprivileged_port_start=80`"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refused_port_gets_the_hint_about_ports() {
        for (output, lowest_port, expected) in [
            ("bind() to 0.0.0.0:80 failed (13: Permission denied)", 1024, true),
            ("Error: listen EACCES: permission denied 0.0.0.0:80", 1024, true),
            (
                "socket.bind(address)\nPermissionError: Permission denied",
                1024,
                true,
            ),
            ("bind: Permission denied", 0, false),
            ("bind: Address already in use", 1024, false),
            ("mkdir /data: Permission denied", 1024, false),
        ] {
            assert_eq!(port_hint(output, lowest_port).is_some(), expected, "{output}");
        }
    }
}
