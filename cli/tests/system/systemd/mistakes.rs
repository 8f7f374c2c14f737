//! Users leave the guide's path: they repeat commands, get them wrong, interrupt them, and replace machines.

use bosun_machines::Machine;

use super::site::{KEYRING, Site, join_command, reinstall};

pub(super) const INVITATION: &str = "sudo bosun invite node --quiet";
const INIT: &str = "sudo bosun cluster init";
const UNCHANGED: &str = "has changed nothing";

/// What `bosun cluster` could change on a machine.
fn state_of(machine: &Machine) -> String {
    machine.run(
        r#"sudo sh -c 'find /etc/bosun /usr/local/lib/systemd /var/lib/bosun/server/keyring /var/lib/bosun/agent/key -printf "%p %T@\n"
           ls -d /var/lib/bosun/* /etc/systemd/system/*/bosun*; systemctl show --property InvocationID bosun-server bosun-agent'"#,
    )
}

#[test]
fn second_runs_and_mistakes_change_nothing() {
    let site = Site::new();
    site.form_cluster();
    run_a_second_time(&site);
    let fourth = site.add_fourth();
    let before = state_of(&fourth);
    init_wrongly(&fourth);
    join_wrongly(&site, &fourth);
    assert_eq!(state_of(&fourth), before);
}

fn run_a_second_time(site: &Site) {
    let [first, second, third] = site.servers();
    let state = || {
        [
            state_of(first),
            state_of(second),
            first.run("sudo bosun get invitations,credentials -o name"),
        ]
    };
    let defaults = || first.run("sudo bosun get namespace kube-system -o yaml");
    assert!(defaults().contains("default-tokens"));
    first.run("sudo bosun annotate namespace kube-system bosun.dev/default-tokens-");
    let before = state();
    first.says(INIT, "survives the loss");
    first.says(&join_command(second, third), "survives the loss");
    second.says(INIT, "survives the loss");
    first.refuses(&format!("{INIT} --node-name other"), "would set `--name other`");
    assert_eq!(state(), before);
    assert!(
        !defaults().contains("default-tokens"),
        "a second run has set the defaults again"
    );
}

fn init_wrongly(machine: &Machine) {
    let dry_run = format!("{INIT} --dry-run");
    machine.refuses("bosun cluster init", "with sudo");
    machine.refuses(
        &format!("{INIT} --address 192.0.2.77"),
        "no interface of this machine",
    );
    machine.refuses(
        &format!("{INIT} --pod-cidr 192.0.0.0/16"),
        "give the servers another --pod-cidr",
    );
    machine.refuses(&format!("{INIT} --node-name 'a b'"), "give it a --node-name");

    let other = machine.start("echo $$ >other.pid; exec bosun server --data-dir other &>other.log");
    machine.until("grep 'listening on' other.log");
    machine.refuses(INIT, "port 7600/TCP");
    machine.run("kill $(<other.pid)");
    other.wait().expect("the server ends in order");

    machine.run("sudo mv /usr/sbin/nft /root/");
    machine.refuses(INIT, "install the package nftables");
    machine.run("sudo mv /root/nft /usr/sbin/; sudo mkdir --mode 700 /var/lib/bosun");
    machine.refuses(INIT, "chmod 755 /var/lib/bosun");
    // A node needs no user but root.
    machine.says(
        &format!("ssh first {INVITATION} | sudo bosun cluster join --dry-run"),
        UNCHANGED,
    );
    machine.refuses(
        &format!("sudo chmod 750 /var/lib/bosun; {dry_run}"),
        "only root may enter",
    );
    for change in [
        "chmod 755",
        "install -d -m 750 -g daemon",
        "install -d -m 700 -o daemon",
    ] {
        machine.says(&format!("sudo {change} /var/lib/bosun; {dry_run}"), UNCHANGED);
    }
    machine.run("sudo rmdir /var/lib/bosun");
    machine.says(
        &dry_run,
        "BOSUN_AGENT_OPTIONS=--node-name fourth --runtime builtin",
    );
}

fn join_wrongly(site: &Site, fourth: &Machine) {
    let first = &site.first;
    let as_node = format!("ssh {} sudo bosun cluster join", fourth.name());
    let as_server = format!("{as_node} --control-plane {}:7600", first.address());
    first.refuses(&format!("{INVITATION} | {as_server}"), "never makes a server");
    first.refuses(&format!("{KEYRING} | {as_node}"), "add --control-plane");
    first.run(&format!("{INVITATION} --valid-for 1s >expiring"));
    first.until_it_says(&format!("{as_node} --dry-run <expiring"), "has expired");
    first.refuses(&format!("{as_node} <expiring"), "has expired");
    first.refuses(
        &format!("{INVITATION} | {as_node} --node-name second"),
        "another --node-name",
    );
    first.refuses(
        &format!("{KEYRING} | {as_server} --node-name second"),
        "another --node-name",
    );
    first.refuses(
        &format!("{INVITATION} --address {}:7600 | {as_node}", site.hub.address()),
        "firewall",
    );
    first.refuses(
        &format!("bosun keys new other-keyring; {as_server} <other-keyring"),
        "no server answers",
    );
    let servers = format!(
        "--servers {}:7600,{}:7600",
        first.address(),
        site.second.address()
    );
    first.says(&format!("{KEYRING} | {as_server} --dry-run"), &servers);
}

#[test]
fn a_killed_join_is_repeated_and_a_lost_machine_is_replaced() {
    let site = Site::new();
    site.form_cluster();
    site.serve_application();
    let fourth = site.add_fourth();
    let [first, second, third] = site.servers();
    first.run(&format!(
        "{INVITATION} --address {}:7600 | ssh fourth 'cat >invitation'",
        first.address()
    ));
    for seconds in [0.05, 0.1, 0.2, 0.4, 0.8] {
        fourth.run(&format!(
            "sudo sh -c 'umask 077; timeout -s KILL {seconds} bosun cluster join' <invitation || true"
        ));
    }
    fourth.says("sudo bosun cluster join <invitation", "survives the loss");
    fourth.refuses(INIT, "data of another cluster");

    // The node boots without the only server that its invitation names.
    first.power_off();
    fourth.power_off();
    second.until_it_says("sudo bosun get node fourth", "NotReady");
    fourth.power_on();
    second.until_it_says(
        "sudo bosun wait --for condition=Ready node/fourth",
        "condition met",
    );
    second.says(&join_command(second, third), "only 2 of its 3 servers answer");

    reinstall(first);
    let join = join_command(first, second);
    second.refuses(&join, "bosun delete node first");
    second.until_it_says("sudo bosun delete node first", "deleted");
    first.run("sudo nft 'add table inet closed; add chain inet closed input { type filter hook input priority 0; tcp dport 7600 drop; }'");
    second.refuses(&format!("{join} --timeout 10s"), "the firewalls must let");
    first.run("sudo nft delete table inet closed");
    second.says(&join, "survives the loss");
    site.until_it_is_back(&fourth);
    first.says("sudo bosun network check", "ok      fourth");
}
