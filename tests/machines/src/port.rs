//! The port of the hub's switch that a machine is plugged into.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::process::Command;

use crate::host;

/// The address of the machine with this number.
pub(crate) fn address(number: u8) -> String {
    format!("192.0.2.{number}")
}

/// A machine keeps its MAC address when it boots again, so the neighbour tables of the others stay right.
pub(crate) fn mac_address(number: u8) -> String {
    format!("02:00:00:00:00:{number:02x}")
}

/// The hub's end of a veth pair.
pub(crate) struct Port {
    /// The hub's network namespace. Unlike a process id, an open file cannot come to mean another namespace.
    pub(crate) hub: File,
    pub(crate) hub_number: u8,
    /// The name of the interface, which is that of the machine.
    pub(crate) name: String,
}

impl Port {
    /// Replaces the address of the `eth0` that [`Self::plug`] has made.
    pub(crate) fn change_address(&self, pid: u32, number: u8) -> Result<(), String> {
        ip(&format!("/proc/{pid}/ns/net"), "address flush dev eth0")?;
        self.add_address(pid, number)
    }

    /// Gives the network namespace of a process its `eth0`, with an address and a route to the hub.
    pub(crate) fn plug(&self, pid: u32, number: u8) -> Result<(), String> {
        let name = &self.name;
        let mac = mac_address(number);
        self.ip(&format!(
            "link add {name} up master lan type veth peer eth0 address {mac} netns {pid}"
        ))?;
        ip(&format!("/proc/{pid}/ns/net"), "link set eth0 up")?;
        self.add_address(pid, number)
    }

    fn add_address(&self, pid: u32, number: u8) -> Result<(), String> {
        let machine = format!("/proc/{pid}/ns/net");
        ip(&machine, &format!("address add {}/24 dev eth0", address(number)))?;
        ip(
            &machine,
            &format!("route add default via {}", address(self.hub_number)),
        )
    }

    /// Removes both ends.
    pub(crate) fn unplug(&self) -> Result<(), String> {
        self.ip(&format!("link delete {}", self.name))
    }

    /// The switch drops all packets. The machine keeps its carrier, and so notices nothing but silence.
    pub(crate) fn cut(&self) -> Result<(), String> {
        self.ip(&format!("link set {} nomaster", self.name))
    }

    pub(crate) fn restore(&self) -> Result<(), String> {
        self.ip(&format!("link set {} master lan", self.name))
    }

    fn ip(&self, arguments: &str) -> Result<(), String> {
        ip(
            &format!("/proc/{}/fd/{}", std::process::id(), self.hub.as_raw_fd()),
            arguments,
        )
    }
}

fn ip(namespace: &str, arguments: &str) -> Result<(), String> {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={namespace}")).arg("ip");
    host::run(command.args(arguments.split(' '))).map(drop)
}
