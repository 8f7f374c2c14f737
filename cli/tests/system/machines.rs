//! The faults of the test machines are real. Otherwise, the tests that use them would pass for nothing.

use bosun_machines::{Kind, Machine};

use crate::needs;

/// `shell` runs a script as root.
fn check_faults(hub: &Machine, machine: &Machine, shell: &str) {
    let files = || {
        machine.run(&format!(
            "{shell} 'ls /etc/file /var/lib/file /run/file /var/lib/memory/file || true'"
        ))
    };
    let connect = format!("curl --max-time 1 http://{}:80/", hub.address());
    hub.spawn("web", "busybox httpd -f -p 80");
    machine.run(&format!(
        "{shell} 'mkdir /var/lib/memory; mount -t tmpfs memory /var/lib/memory
                  touch /etc/file /var/lib/file /run/file /var/lib/memory/file; sync -f /etc /var/lib'"
    ));
    assert_eq!(files().lines().count(), 4);
    machine.reboot();
    assert_eq!(files(), "/etc/file\n/var/lib/file");

    machine.until(&connect);
    machine.cut_link();
    machine.refuses(&connect, "timed out");
    machine.restore_link();
    machine.until(&connect);

    machine.wipe_disk();
    machine.refuses("true", "is off");
    machine.power_on();
    assert_eq!(files(), "");
    machine.until(&connect);
}

#[test]
fn namespaces_lose_what_a_machine_loses() {
    let hub = needs::hub(1);
    let program = &needs::program();
    let machine = hub.connect("first", 2, Kind::Namespaces { program });
    check_faults(&hub, &machine, "sh -ec");

    machine.enable("service", "sh -c 'echo boot $(cat /var/lib/count); sleep 600'");
    machine.until("grep boot /run/service.log");
    machine.run("echo 2 >/var/lib/count; sync -f /var/lib; echo lost >/var/lib/unsynced");
    machine.reboot();
    assert_eq!(machine.run("cat /var/lib/unsynced || true"), "");
    assert_eq!(machine.until("grep boot /run/service.log"), "boot 2");
    let log = machine.last_log_lines();
    assert!(log.contains("\nboot\n") && log.contains("\nboot 2\n"), "{log}");
}

/// `.ci/run` selects the tests that need systemd by this name.
mod systemd {
    use super::{Kind, check_faults, needs};

    #[test]
    fn a_container_loses_what_a_machine_loses() {
        let hub = needs::hub(254);
        let machine = hub.connect("first", 1, Kind::Systemd { hosts: &[] });
        check_faults(&hub, &machine, "sudo sh -ec");
    }
}
