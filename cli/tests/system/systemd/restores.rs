//! The steps of "Restore a backup" in docs/operate/operations.md.

use bosun_machines::Machine;

use super::mistakes::INVITATION;
use super::site::{Site, join_command, read, reinstall};

#[test]
fn a_backup_is_restored_on_a_new_machine_and_on_one_that_had_joined() {
    let site = Site::new();
    site.form_cluster();
    site.serve_application();
    let fourth = site.add_fourth();
    site.first
        .run(&format!("{INVITATION} | ssh fourth sudo bosun cluster join"));
    create_config_map(&site.third, "before");
    restore_on_new_machine(&site);
    check_restored(&site, &site.first, &fourth);
    restore_on_old_machine(&site);
    check_restored(&site, &site.second, &fourth);
}

fn restore_on_new_machine(site: &Site) {
    let [first, second, third] = site.servers();
    reinstall(first);
    back_up(third, first);
    follow_manual(second, &["systemctl disable"]);
    follow_manual(third, &["systemctl disable", "mv"]);
    restore(first);
    first.refuses("sudo bosun cluster init", "If you have restored a backup");
    follow_manual(first, &["echo", "systemctl enable"]);
    first.refuses("sudo bosun cluster init", "bosun delete node first");
    first.until_it_says("sudo bosun delete node first", "deleted");
    first.says(&manual_command(first, "bosun cluster join"), "it has one server");
    first.refuses(
        &join_command(second, first),
        "move /var/lib/private/bosun/server away",
    );
    follow_manual(second, &["mv"]);
    first.says(&join_command(second, first), "both of its two servers");
    first.says(&join_command(third, first), "survives the loss");
}

fn restore_on_old_machine(site: &Site) {
    let [first, second, third] = site.servers();
    back_up(third, second);
    for machine in site.servers() {
        follow_manual(machine, &["systemctl disable", "mv"]);
    }
    restore(second);
    follow_manual(second, &["systemctl enable"]);
    second.until_it_says("sudo bosun servers", "leader");
    follow_manual(second, &["bosun cluster join"]);
    second.says(&join_command(first, second), "is Ready");
    second.says(&join_command(third, second), "survives the loss");
}

/// A script that runs, as root, the manual's command with this beginning, for the machine's name and address.
fn manual_command(machine: &Machine, beginning: &str) -> String {
    let page = read("docs/operate/operations.md");
    let (_, section) = page.split_once("\n## Restore a backup").unwrap();
    let mut lines = section
        .lines()
        .take_while(|line| !line.starts_with("### "))
        .map(str::trim);
    let command = lines.find(|line| line.starts_with(beginning));
    let command = command.unwrap_or_else(|| panic!("the manual has no command {beginning:?}"));
    let command = command.replace("--name a ", &format!("--name {} ", machine.name()));
    format!(
        "sudo sh -e <<'END'\n{}\nEND",
        command.replace("10.0.0.1", &machine.address())
    )
}

fn follow_manual(machine: &Machine, beginnings: &[&str]) {
    for beginning in beginnings {
        machine.run(&manual_command(machine, beginning));
    }
}

fn create_config_map(server: &Machine, name: &str) {
    server.run(&format!(
        "sudo bosun create -f - <<<'{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}}}'"
    ));
}

/// Copies a backup to `machine`. It lacks the ConfigMap `after`.
fn back_up(server: &Machine, machine: &Machine) {
    server.run("sudo bosun backup FILE --key KEYFILE");
    create_config_map(server, "after");
    server.run(&format!(
        "sudo tar --create FILE KEYFILE | ssh {} tar --extract",
        machine.name()
    ));
}

/// Interrupts the server once it listens, so that the service must take over.
fn restore(machine: &Machine) {
    let server = machine.start(&format!(
        "exec &>restore.log\n{}",
        manual_command(machine, "bosun server --restore")
    ));
    machine.until_it_says("cat restore.log", "listening on");
    machine.run("sudo pkill -INT --full '^bosun server --restore'");
    server.wait().expect("the server ends in order");
}

fn check_restored(site: &Site, server: &Machine, fourth: &Machine) {
    server.says("sudo bosun get configmap before -o name", "configmap/before");
    server.refuses("sudo bosun get configmap after", "not found");
    server.until_it_says(
        "sudo bosun wait --for condition=Ready nodes --all",
        "condition met",
    );
    site.until_it_is_back(fourth);
}
