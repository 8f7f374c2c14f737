//! A backup becomes a rehearsal, a cluster on new machines, and a cluster on the old ones.

use bosun_machines::Machine;

use super::emergencies::start_database;
use super::site::{Site, interrupt, join_command, read, reinstall};

const RESTORE: &str = "bosun cluster init --restore FILE --key KEYFILE";

#[test]
fn a_backup_is_rehearsed_and_restored_on_new_and_old_machines() {
    assert!(read("docs/operate/operations.md").contains(&format!("sudo {RESTORE} --replace")));
    let site = Site::new();
    site.form_cluster();
    site.serve_application();
    start_database(&site.first, &site.second);
    create_config_map(&site.third, "before");
    let backup = site.third.run(
        "sudo rm -r /var/lib/bosun/server/backups; until sudo sh -c 'cp /var/lib/bosun/server/backups/*.backup FILE' 2>/dev/null; do sleep 1; done
         sudo cp /etc/bosun/backup.key KEYFILE; sudo tar --create --gzip FILE KEYFILE | base64",
    );
    let bring_backup = |machine: &Machine| {
        machine.run(&format!(
            "base64 -d <<'END' | tar --extract --gzip\n{backup}\nEND"
        ))
    };
    create_config_map(&site.third, "after");

    let fourth = site.add_fourth();
    bring_backup(&fourth);
    rehearse(&site, &fourth);

    site.servers().into_iter().for_each(reinstall);
    bring_backup(&site.first);
    restore_on_new_machines(&site);
    check_restored(&site, &site.first);

    bring_backup(&site.second);
    restore_on_old_machine(&site);
    check_restored(&site, &site.second);
    restore_by_hand(&site);
    check_restored(&site, &site.third);
}

fn rehearse(site: &Site, fourth: &Machine) {
    fourth.refuses(&format!("sudo {RESTORE}"), "still has a server");
    site.third.refuses(
        &format!("sudo {RESTORE} --rehearsal default --node-name copy"),
        "a machine of its own",
    );
    fourth.refuses(
        &format!("sudo {RESTORE} --rehearsal shop"),
        "no namespace \"shop\"",
    );
    fourth.run("sudo nft 'add table inet seen; add chain inet seen output { type filter hook output priority 0; ip daddr 192.0.2.1-192.0.2.3 counter; }'");
    let rehearsal = format!("{RESTORE} --rehearsal default");
    interrupt(fourth, &rehearsal);
    fourth.says(&format!("sudo {rehearsal}"), "This is a rehearsal");
    fourth.until_it_says("sudo bosun get deployment shop", "3/3");
    fourth.until_it_says(
        "sudo bosun describe pods -n https",
        "starts no pods in the namespace https",
    );
    fourth.says("sudo nft list table inet seen", "packets 0 ");
    fourth.run("sudo test ! -e /var/lib/bosun/server/backups; sudo bosun cluster leave --without-cluster");
    site.first.says("sudo bosun status", "Nothing needs attention");
}

fn restore_on_new_machines(site: &Site) {
    let first = &site.first;
    first.refuses(&format!("sudo {RESTORE}"), "add --replace");
    first.says(
        &format!("sudo {RESTORE} --replace --dry-run"),
        "Restores the backup",
    );
    interrupt(first, &format!("{RESTORE} --replace"));
    let output = first.says(&format!("sudo {RESTORE} --replace"), "pvc data-db-0 -n default");
    let joins: Vec<&str> = output.lines().filter(|line| line.contains("| ssh ")).collect();
    assert_eq!(joins.len(), 2, "{output}");
    first.says(joins[0], "data-db-0");
    first.says(joins[1], "survives the loss");
}

/// The cluster goes back to a later backup, which has the keys of the present agents.
fn restore_on_old_machine(site: &Site) {
    let [first, second, third] = site.servers();
    back_up(second);
    second.refuses(&format!("sudo {RESTORE}"), "still has a server");
    for machine in site.servers() {
        machine.run("sudo systemctl disable --now bosun-server");
    }
    second.says(&format!("sudo {RESTORE}"), "Moved the server's old data");
    second.says(&join_command(first, second), "Moved the server's old data");
    second.says(&join_command(third, second), "survives the loss");
}

/// Restores by hand, without `cluster init --restore`.
fn restore_by_hand(site: &Site) {
    let [first, second, third] = site.servers();
    back_up(third);
    for machine in site.servers() {
        machine.run(
            "sudo systemctl disable --now bosun-server
             sudo mv -T --backup=numbered /var/lib/private/bosun/server /var/lib/private/bosun/server.old",
        );
    }
    let address = format!("{}:7600", third.address());
    let server = third.start(&format!(
        "sudo bosun server --restore FILE --key KEYFILE --data-dir /var/lib/private/bosun/server --name third --advertise {address} \
         --listen 0.0.0.0:7600 &>restore.log"
    ));
    third.until_it_says("cat restore.log", "listening on");
    third.run("sudo pkill -INT --full '^bosun server --restore'");
    server.wait().expect("the server ends in order");
    third.run("sudo systemctl enable --now bosun-server");
    third.until_it_says("sudo bosun servers", "leader");
    third.run(&format!(
        "sudo sh -c 'bosun cluster join --control-plane {address} </var/lib/bosun/server/keyring'"
    ));
    third.says(&join_command(first, third), "is Ready");
    third.says(&join_command(second, third), "survives the loss");
}

fn create_config_map(server: &Machine, name: &str) {
    server.run(&format!(
        "sudo bosun create -f - <<<'{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}}}'"
    ));
}

/// The backup lacks the ConfigMap `after`.
fn back_up(server: &Machine) {
    server.run("sudo bosun backup FILE --key KEYFILE");
    create_config_map(server, "after");
}

fn check_restored(site: &Site, server: &Machine) {
    server.says("sudo bosun get configmap before -o name", "configmap/before");
    server.refuses("sudo bosun get configmap after", "not found");
    server.until_it_says(
        "sudo bosun wait --for condition=Ready nodes --all",
        "condition met",
    );
    site.until_it_is_back(server);
}
