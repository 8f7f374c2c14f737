//! The machines of docs/start/cluster.md, and the servers that stand in for the internet.

use std::time::{Duration, Instant};

use bosun_machines::{Kind, Machine, checkout, serve_images, serve_release};

use super::authority;
use crate::needs;

pub(super) const KEYRING: &str = "sudo cat /var/lib/bosun/server/keyring";
pub(super) const INSTALL: &str = "curl -fsSL $RELEASE/install.sh | sudo sh";
/// The sections of the guide that have commands.
pub(super) const SECTIONS: [&str; 2] = ["Form the cluster", "Serve the application"];
/// The machines have the addresses 192.0.2.1 to 192.0.2.4.
const NAMES: [&str; 4] = ["first", "second", "third", "fourth"];
const RECOVERY_MAX: Duration = Duration::from_secs(90);

pub(super) struct Site {
    pub(super) first: Machine,
    pub(super) second: Machine,
    pub(super) third: Machine,
    /// Has the release, the registry and the certificate authority, and visits the application.
    pub(super) hub: Machine,
}

impl Site {
    /// Three machines without Bosun.
    pub(super) fn new() -> Self {
        let hub = needs::hub(254);
        serve_images(&hub, &["busybox", "nginx", "traefik", "lego", "kubectl"]);
        serve_release(&hub, &needs::program());
        Self {
            first: connect(&hub, 1),
            second: connect(&hub, 2),
            third: connect(&hub, 3),
            hub,
        }
    }

    /// A machine with only the binary, as after `cargo install`.
    pub(super) fn add_fourth(&self) -> Machine {
        let fourth = connect(&self.hub, 4);
        fourth.run("curl -fsS $RELEASE/bosun | sudo install /dev/stdin /usr/local/bin/bosun");
        fourth
    }

    pub(super) fn servers(&self) -> [&Machine; 3] {
        [&self.first, &self.second, &self.third]
    }

    /// Runs the commands of the guide that form the cluster.
    pub(super) fn form_cluster(&self) -> String {
        let output = self.run_guide(&SECTIONS[..1]);
        for text in [
            "it has one server",
            "both of its two servers",
            "survives the loss of any one machine",
        ] {
            assert!(
                output.contains(text),
                "the commands have not said {text:?}:\n{output}"
            );
        }
        output
    }

    /// Runs the commands of the guide that serve the application.
    pub(super) fn serve_application(&self) -> String {
        authority::start(&self.hub, &self.first);
        let settings = authority::settings(&self.hub);
        let manifest = read("examples/https-app.yaml").replace("  email:", &format!("{settings}  email:"));
        self.first
            .run(&format!("cat >https-app.yaml <<'END'\n{manifest}END"));
        let output = self.run_guide(&SECTIONS[1..]);
        assert!(output.contains("Welcome to nginx"), "{output}");
        output
    }

    /// Returns all that the commands of these sections have printed.
    fn run_guide(&self, sections: &[&str]) -> String {
        let commands = guide_commands()
            .into_iter()
            .filter(|(section, _)| sections.contains(&section.as_str()));
        commands
            .map(|(_, command)| self.first.says(&command, "") + "\n")
            .collect()
    }

    /// The output of a request to the application at a machine.
    pub(super) fn visit(&self, machine: &Machine) -> Result<String, String> {
        self.hub.try_run(&format!(
            "curl -fsS -m 3 --cacert {} --resolve shop.example.com:443:{} https://shop.example.com",
            authority::ROOT_CERTIFICATE,
            machine.address()
        ))
    }

    /// Waits until 30 requests in a row succeed at each machine, because only some go to a dead replica.
    #[track_caller]
    pub(super) fn until_it_answers_steadily(&self, machines: &[&Machine]) {
        let start = Instant::now();
        let requests = || machines.iter().cycle().take(30 * machines.len());
        while let Err(error) = requests().try_for_each(|machine| self.visit(machine).map(drop)) {
            assert!(
                start.elapsed() < RECOVERY_MAX,
                "the application does not answer steadily: {error}"
            );
        }
    }

    /// Waits for the first answer at `first`, and then for steady answers at all machines.
    #[track_caller]
    pub(super) fn until_it_is_back(&self, fourth: &Machine) {
        let page = bosun_machines::patiently(|| self.visit(&self.first));
        assert!(page.contains("nginx"), "{page}");
        self.until_it_answers_steadily(&[&self.first, &self.second, &self.third, fourth]);
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let (Ok(objects) | Err(objects)) = self
                .second
                .try_run("sudo timeout 10 bosun get nodes,pods,jobs,events -A -o wide");
            eprintln!("{objects}");
        }
    }
}

fn connect(hub: &Machine, number: u8) -> Machine {
    let names = NAMES.into_iter().zip(1..).chain([("shop.example.com", 1)]);
    let hosts: Vec<_> = names
        .map(|(name, number)| (name, format!("192.0.2.{number}")))
        .collect();
    hub.connect(
        NAMES[usize::from(number) - 1],
        number,
        Kind::Systemd { hosts: &hosts },
    )
}

/// A file of the repository.
pub(super) fn read(path: &str) -> String {
    std::fs::read_to_string(checkout().join(path)).unwrap()
}

/// The lines of the guide's `sh` blocks, each with the title of its section.
pub(super) fn guide_commands() -> Vec<(String, String)> {
    let mut commands = Vec::new();
    for section in read("docs/start/cluster.md").split("\n## ") {
        let title = section.lines().next().unwrap();
        let blocks = section
            .split("```sh\n")
            .skip(1)
            .map(|block| block.split_once("```").unwrap().0);
        commands.extend(
            blocks
                .flat_map(str::lines)
                .map(|line| (title.to_owned(), line.to_owned())),
        );
    }
    commands
}

/// The command with which a server makes `machine` another server, through the server `through`.
pub(super) fn join_command(machine: &Machine, through: &Machine) -> String {
    let name = machine.name();
    format!(
        "{KEYRING} | ssh {name} sudo bosun cluster join --control-plane {}:7600",
        through.address()
    )
}

/// Replaces a machine with a new one on which Bosun is installed.
pub(super) fn reinstall(machine: &Machine) {
    machine.wipe_disk();
    machine.power_on();
    machine.run(INSTALL);
}

/// Runs a command as root again and again, and kills it after its first line of output, then after its second one, until a run ends by itself.
/// The commands print a line for each step.
pub(super) fn interrupt(machine: &Machine, command: &str) {
    for lines in 1.. {
        let output = machine.run(&format!(
            "sudo bash -c 'exec 3< <(exec {command}); head -n {lines} <&3; kill -KILL $! 2>/dev/null; wait $!; echo code $?'"
        ));
        if output.ends_with("code 0") {
            return;
        }
        assert!(
            output.ends_with("code 137"),
            "`{command}` has failed after interruptions: {output}"
        );
    }
}
