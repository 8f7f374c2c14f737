//! The commands for a machine that leaves, dies, is wiped or moves, and for what is left on it.

use bosun_machines::Machine;

use super::mistakes::INVITATION;
use super::site::{INSTALL, KEYRING, Site, interrupt, join_command, reinstall};

const WELL: &str = "Nothing needs attention";
const LEAVE: &str = "bosun cluster leave";
const DATABASE: &str = "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}},
  template: {metadata: {labels: {app: db}}, spec: {nodeSelector: {role: db}, terminationGracePeriodSeconds: 1,
    containers: [{name: c, image: busybox, command: [sleep, \"9999\"], volumeMounts: [{name: data, mountPath: /data}]}]}},
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}]}}";

/// Starts the pod `db-0`, whose claim is on `node`.
pub(super) fn start_database(server: &Machine, node: &Machine) {
    server.run(&format!(
        "sudo bosun label node {} role=db; sudo bosun apply -f - <<<'{DATABASE}'; sudo bosun rollout status statefulset/db",
        node.name()
    ));
}

/// The machine runs no process of Bosun, and has none of its interfaces and rules.
#[track_caller]
fn check_clean(machine: &Machine) {
    let left = machine.run("{ pgrep -a bosun; pgrep -a traefik; cat /proc/net/dev; sudo nft list ruleset; } | grep -i 'bosun\\|traefik' || true");
    assert_eq!(left, "", "{} is not clean", machine.name());
}

#[test]
fn one_script_provisions_all_servers_and_never_forms_a_second_cluster() {
    let site = Site::new();
    let [first, second, third] = site.servers();
    let list = site.servers().map(Machine::address).join(",");
    let init = format!("init --servers {list}");
    let script = format!("curl -fsSO $RELEASE/install.sh && sudo sh install.sh {init}");
    let keyring = site.hub.run("bosun keys new /run/keyring >&2; cat /run/keyring");
    let provision = |machine: &Machine, options: &str| {
        machine.run(&format!("cat >keyring <<'END'\n{keyring}\nEND"));
        format!("{script} {options} <keyring")
    };
    first.says(&provision(first, ""), "goes on by itself");
    second.says(&provision(second, ""), "goes on by itself");
    third.says(&provision(third, ""), "Keep a copy of /etc/bosun/backup.key");
    third.until_it_says("sudo bosun status", "3 of 3 Ready");
    third.until_it_says("sudo bosun status", WELL);
    second.run("sudo bosun create cronjob witness --schedule @yearly -- true; sudo bosun keys rotate");
    let key = second.run("sudo cat /etc/bosun/backup.key");

    first.run("sudo systemctl stop bosun-server; sudo rm -r /var/lib/private/bosun/server; sudo systemctl start bosun-server");
    first.until_it_says("sudo journalctl -u bosun-server", "never forms a second cluster");
    first.refuses("sudo bosun cluster init", "its server has no data");
    interrupt(first, &format!("bosun cluster {init} --keys keyring"));
    first.says(&provision(first, ""), "survives the loss");

    first.wipe_disk();
    first.power_on();
    first.refuses(&provision(first, ""), "add --replace");
    first.says(&provision(first, "--replace"), "survives the loss");
    first.says("sudo bosun get cronjobs", "witness");
    assert_eq!(first.run("sudo cat /etc/bosun/backup.key"), key);
    first.until_it_says(
        "sudo sh -c 'bosun backup --check /var/lib/bosun/server/backups/*_first.backup --key /etc/bosun/backup.key'",
        "can be restored",
    );
}

#[test]
fn a_single_machine_moves_and_keeps_its_cluster() {
    let site = Site::new();
    let first = &site.first;
    first.run(&format!("{INSTALL} -s init"));
    // An upgrade records the cluster, and replaces the timer that the package no longer has.
    first.run("sudo sed -i /MEMBER_OF/d /etc/bosun/server.env; sudo bosun backup --no-daily");
    first.run("cd /etc/systemd/system; sudo mkdir -p timers.target.wants; sudo ln -s /gone timers.target.wants/bosun-backup.timer");
    first.says("sudo bosun cluster prepare-upgrade", "The daily backups replace");
    first.run("sudo grep MEMBER_OF /etc/bosun/server.env && test ! -L /etc/systemd/system/timers.target.wants/bosun-backup.timer");
    start_database(first, first);

    first.change_address(21);
    first.refuses("sudo bosun cluster init", "give --address");
    interrupt(first, "bosun cluster init --address 192.0.2.21");
    first.says("sudo bosun cluster init --address 192.0.2.21", "is Ready");
    first.says(
        "sudo bosun servers; sudo bosun exec db-0 -- true",
        "192.0.2.21:7600",
    );

    // An upgrade replaces the binary, and restarts the agent.
    first.run("sudo sh -c 'cp /usr/bin/bosun /usr/bin/new; mv /usr/bin/new /usr/bin/bosun; systemctl restart bosun-agent'");
    first.until_it_says("sudo bosun status", "`systemctl kill bosun-agent`");
    first.run("sudo bosun drain first; sudo systemctl kill bosun-agent; sudo bosun uncordon first");
    first.until_it_says("sudo bosun status", WELL);
    first.until("sudo bosun exec db-0 -- true");

    first.refuses(&format!("sudo {LEAVE}"), "only server");
    first.run("sudo bosun create -f - <<<'{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {ports: [{port: 80}]}}'");
    first.until("sudo nft list table inet bosun");
    first.run("sudo dpkg --purge bosun");
    check_clean(first);
    first
        .run("sudo sh -c 'ls /var/lib/bosun/backups/*.backup /var/lib/bosun/agent/persistent-volumes/pvc-*'");
    first.says(&format!("{INSTALL} -s init"), "has kept volumes");
}

#[test]
fn machines_leave_are_replaced_and_move() {
    let site = Site::new();
    site.form_cluster();
    site.serve_application();
    let fourth = site.add_fourth();
    site.first
        .run(&format!("{INVITATION} | ssh fourth sudo bosun cluster join"));
    replace_node(&site, &fourth);
    leave_as_node(&site, &fourth);
    leave_as_server(&site);
    replace_server(&site);

    let [first, second, third] = site.servers();
    second.run("sudo nft 'add table inet closed; add chain inet closed input { type filter hook input priority -10; udp dport 7691 drop; }'");
    first.until_it_says("sudo bosun status", "Node second: TunnelBlocked");
    first.refuses("sudo bosun status -o json", "\"TunnelBlocked\": 1");
    second.run("sudo nft delete table inet closed");

    third.change_address(23);
    interrupt(third, "bosun cluster join --address 192.0.2.23");
    third.says(
        "sudo bosun cluster join --address 192.0.2.23",
        "survives the loss",
    );
    first.until_it_says("sudo bosun network check", "ok      third");
    first.until_it_says("sudo bosun status", WELL);
}

fn replace_node(site: &Site, fourth: &Machine) {
    let first = &site.first;
    start_database(first, fourth);
    let old_keys = first.run("sudo bosun get credentials -o name");
    let spare = "sudo bosun cluster join --replace --node-name second";
    let invitation = |name: &str| format!("{INVITATION} --replace {name}");
    fourth.wipe_disk();
    fourth.power_on();
    fourth.run("curl -fsS $RELEASE/bosun | sudo install /dev/stdin /usr/local/bin/bosun");
    first.refuses(&format!("{INVITATION} | ssh fourth {spare}"), "may not replace");
    first.refuses(
        &format!("{} | ssh fourth {spare}", invitation("fourth")),
        "may not replace",
    );
    first.refuses(
        &format!("{} | ssh fourth {spare} --timeout 3s", invitation("second")),
        "is not lost",
    );
    first.refuses(
        &format!("{} | ssh fourth sudo bosun cluster join", invitation("fourth")),
        "--replace",
    );

    first.run(&format!(
        "{} | ssh fourth 'cat >invitation'",
        invitation("fourth")
    ));
    interrupt(fourth, "bosun cluster join --replace <invitation");
    fourth.says(
        "sudo bosun cluster join --replace <invitation",
        "data-db-0 -n default",
    );
    first.says("sudo bosun get nodes -l role=db", "fourth");
    let new_keys = first.run("sudo bosun get credentials -o name");
    assert_eq!(old_keys.lines().filter(|key| !new_keys.contains(key)).count(), 1);
    first.until_it_says("sudo bosun describe pod db-0", "bosun volume restore");
}

fn leave_as_node(site: &Site, fourth: &Machine) {
    fourth.refuses(&format!("sudo {LEAVE}"), "bosun volume move data-db-0");
    site.first.run("sudo bosun delete statefulset/db pvc/data-db-0");
    fourth.says(&format!("sudo {LEAVE} --dry-run"), "has changed nothing");
    site.first.says(
        "sudo bosun get node fourth -o jsonpath=_{.spec.unschedulable}_",
        "__",
    );
    interrupt(fourth, LEAVE);
    fourth.says(&format!("sudo {LEAVE}"), "belongs to no cluster");
    site.first.refuses("sudo bosun get node fourth", "not found");
    check_clean(fourth);
}

fn leave_as_server(site: &Site) {
    let [first, second, third] = site.servers();
    third.run("sudo systemctl stop bosun-server");
    first.until_it_says("sudo bosun status", "Server third: Silent");
    first.refuses(&format!("sudo {LEAVE}"), "would lose its majority");
    third.run("sudo systemctl start bosun-server");
    first.until_it_says("sudo bosun status", WELL);
    interrupt(first, LEAVE);
    check_clean(first);
    assert!(
        !second
            .run("sudo bosun servers; sudo bosun get nodes")
            .contains("first")
    );
    site.until_it_answers_steadily(&[second, third]);
    second.says(&join_command(first, second), "survives the loss");
}

/// A second `init` on the new machine forms another cluster, because it knows of no other server.
fn replace_server(site: &Site) {
    let [first, second, _] = site.servers();
    reinstall(first);
    first.run("sudo bosun cluster init");
    first.refuses(
        &join_command(second, first),
        "leave --without-cluster` on that machine",
    );
    first.run(&format!("sudo {LEAVE} --without-cluster"));
    second.run(&format!("{KEYRING} | ssh first 'cat >keyring'"));
    let replace = format!(
        "bosun cluster join --replace --control-plane {}:7600 <keyring",
        second.address()
    );
    interrupt(first, &replace);
    first.says(&format!("sudo {replace}"), "survives the loss");
}
