//! The path of docs/start/cluster.md, and its promise: the application survives the loss of any one machine.

use bosun_machines::{Machine, patiently};

use super::authority;
use super::site::{SECTIONS, Site, guide_commands, read};

#[test]
fn the_guide_is_short_and_no_command_is_left_out() {
    let commands = guide_commands();
    // The last command only shows the result.
    assert!((1..=7).contains(&commands.len()));
    for (section, command) in commands {
        assert!(SECTIONS.contains(&section.as_str()), "no test runs `{command}`");
    }
    assert!(read("examples/https-app.yaml").lines().count() <= 40);
}

#[test]
fn the_application_and_its_renewal_survive_the_loss_of_each_machine() {
    let site = Site::new();
    let output = site.form_cluster() + &site.serve_application();
    check_defaults(&site, &output);
    check_member(&site.first);
    let [first, second, third] = site.servers();
    lose_power(&site, first, [second, third]);
    lose_power(&site, second, [first, third]);
    lose_power(&site, third, [first, second]);
}

/// Pods get their image and a token, and the keyring is in no log. `output` is that of the guide's commands.
fn check_defaults(site: &Site, output: &str) {
    let script =
        "test ! -e /etc/debian_version && test -s /var/run/secrets/kubernetes.io/serviceaccount/token";
    site.first
        .run(&format!("sudo bosun run --image busybox -- sh -c '{script}'"));
    let secrets = site.first.run(
        r#"sudo jq -r '.token_key, .data_keys[0][], (.authority | split("\n")[1])' /var/lib/bosun/server/keyring | grep '.\{20\}'"#,
    );
    for machine in site.servers() {
        let logs = machine.run("sudo journalctl; sudo sh -c 'cat /etc/bosun/*'") + output;
        let has_secret = secrets.lines().any(|secret| logs.contains(secret));
        assert!(
            !has_secret,
            "a part of the keyring is in a log of {}",
            machine.name()
        );
    }
}

/// A role in one namespace runs images, and no process of the machine.
fn check_member(machine: &Machine) {
    machine.run(
        "sudo bosun create namespace research
         sudo bosun invite user alice --role edit -n research --quiet | bosun login --context alice",
    );
    let run = "bosun --context alice -n research run";
    machine.says(&format!("{run} -- id </dev/null || true"), "needs full control");
    machine.run(&format!(
        "{run} --image busybox -- test ! -e /var/lib/bosun </dev/null"
    ));
}

fn lose_power(site: &Site, machine: &Machine, survivors: [&Machine; 2]) {
    println!("{} loses power", machine.name());
    machine.power_off();
    authority::validate_at(&site.hub, survivors[1]);
    site.until_it_answers_steadily(&survivors);
    survivors[0].until_it_says("sudo bosun get deployment shop", "3/3");
    renew(site, survivors);

    machine.power_on();
    let wait = format!("sudo bosun wait --for condition=Ready node/{}", machine.name());
    machine.until_it_says(&wait, "condition met");
    patiently(|| {
        let is_current = serial(site, machine)? == serial(site, survivors[0])?;
        is_current
            .then_some(())
            .ok_or_else(|| "the machine serves an old certificate".to_owned())
    });
    site.until_it_answers_steadily(&site.servers());
    // Puts a replica on the machine that is next.
    machine.run("sudo bosun rollout restart deployment/shop; sudo bosun rollout status deployment/shop");
}

/// Only the six hours of the schedule are shortened.
fn renew(site: &Site, machines: [&Machine; 2]) {
    let before = serial(site, machines[0]).unwrap();
    machines[0].run(r#"sudo bosun patch cronjob certificate -n https -p 'spec: {schedule: "@every 20s"}'"#);
    for machine in machines {
        patiently(|| {
            let is_renewed = serial(site, machine)? != before;
            is_renewed
                .then_some(())
                .ok_or_else(|| "the certificate was not renewed".to_owned())
        });
    }
    machines[0].run("sudo bosun apply -f /usr/share/bosun/https.yaml");
    site.until_it_answers_steadily(&machines);
}

/// The serial number of the certificate that a machine serves.
fn serial(site: &Site, machine: &Machine) -> Result<String, String> {
    site.hub.try_run(&format!(
        "timeout 5 openssl s_client -connect {}:443 -servername shop.example.com | openssl x509 -noout -serial",
        machine.address()
    ))
}
