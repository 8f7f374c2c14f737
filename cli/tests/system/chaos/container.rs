//! Machines that are containers of the compose file in the root of the repository. They are killed, paused and taken off
//! their network; what runs inside them is nobody's business here.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use bosun_local_cluster::{Machine, Needs, run_tool as run};

use crate::chaos::settings;

/// Where the containers of pods find the folder for their records.
pub(crate) const RECORDS: &str = "/records";
/// The services that are no machines of the cluster.
const OTHERS: [&str; 4] = ["keys", "invitation", "client", "node"];
/// How often an invitation is asked for. Each time, the program in the container waits some seconds for the servers to form a cluster.
const INVITATIONS_MAX: usize = 20;

/// The running compose file. Taken down, with its volumes, when dropped.
pub(crate) struct Compose {
    project: String,
    changes: PathBuf,
}

/// One service of it.
pub(crate) struct Container {
    /// The service's name.
    name: String,
    /// Docker's name for it.
    id: String,
    network: String,
}

impl Compose {
    /// Brings it up, with `records` in every container.
    pub(crate) fn up(directory: &Path, records: &Path, services: &[String]) -> Result<Self> {
        let image = settings::image();
        let change = |service: &String| {
            let records = records.display();
            format!("  {service}:\n    image: {image}\n    volumes: [\"{records}:{RECORDS}\"]\n")
        };
        let others = OTHERS.map(str::to_owned);
        let changes: Vec<String> = services.iter().chain(&others).map(change).collect();
        let compose = Self {
            project: format!("bosunchaos{}", std::process::id()),
            changes: directory.join("docker-compose.chaos.yml"),
        };
        std::fs::write(&compose.changes, format!("services:\n{}", changes.concat()))?;
        run(Command::new("docker").args(["image", "inspect", &image])).with_context(|| {
            format!("this test needs Docker and the image {image}: build it with packaging/image")
        })?;
        run(compose.command().args(["up", "-d", "--no-build"])).context("docker-compose up")?;
        Ok(compose)
    }

    fn command(&self) -> Command {
        let mut command = Command::new("docker-compose");
        command
            .args([
                "-p",
                &self.project,
                "-f",
                concat!(env!("CARGO_MANIFEST_DIR"), "/../docker-compose.yml"),
                "-f",
            ])
            .arg(&self.changes)
            .env("BOSUN_REGISTRY_MIRROR", "none")
            .env_remove("BOSUN_RUNTIME");
        command
    }

    /// The container of a service.
    pub(crate) fn container(&self, service: &str) -> Result<Container> {
        let output = self.command().args(["ps", "-q", service]).output()?;
        let id = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        ensure!(!id.is_empty(), "docker-compose started no {service}");
        Ok(Container {
            name: service.to_owned(),
            id,
            network: format!("{}_default", self.project),
        })
    }

    /// An invitation for the clients of this test, which reach the servers at `addresses`.
    pub(crate) fn invite(&self, addresses: &[String]) -> Result<String> {
        let addresses = addresses.join(",");
        let words = "exec -T server-1 bosun invite user chaos --role cluster-admin --quiet --address";
        for _ in 0..INVITATIONS_MAX {
            let mut command = self.command();
            command
                .args(words.split(' '))
                .arg(&addresses)
                .stdin(Stdio::null());
            let output = command.output()?;
            if output.status.success() {
                return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
            }
        }
        bail!("the servers invite nobody")
    }

    /// The last lines that each service has logged: a number of them, or `all`.
    pub(crate) fn logs(&self, lines: &str) -> String {
        let mut command = self.command();
        match command.args(["logs", "--no-color", "--tail", lines]).output() {
            Ok(output) => String::from_utf8_lossy(&output.stdout).into_owned(),
            Err(error) => format!("docker-compose logs: {error}"),
        }
    }
}

impl Drop for Compose {
    fn drop(&mut self) {
        if let Err(error) = run(self.command().args(["down", "--volumes", "--timeout", "1"])) {
            eprintln!("chaos: docker-compose -p {} down: {error:#}", self.project);
        }
    }
}

impl Machine for Container {
    fn name(&self) -> &str {
        &self.name
    }

    fn can(&self, needs: Needs) -> bool {
        matches!(needs, Needs::Nothing | Needs::Network)
    }

    fn start(&mut self) -> Result<()> {
        run(Command::new("docker").args(["start", &self.id])).with_context(|| format!("start {}", self.name))
    }

    fn power_off(&mut self) -> Result<()> {
        self.try_to(&["kill"]);
        Ok(())
    }

    fn freeze(&self) {
        self.try_to(&["pause"]);
    }

    fn thaw_bosun(&self) {
        self.try_to(&["unpause"]);
    }

    fn unplug(&self) {
        self.try_to(&["network", "disconnect", &self.network]);
    }

    fn heal(&self) -> Result<()> {
        // Without its alias the others would not find it again.
        self.try_to(&["network", "connect", "--alias", &self.name, &self.network]);
        Ok(())
    }
}

impl Container {
    /// Refused when the container is in that state already, or has ended by itself: either is as good.
    fn try_to(&self, words: &[&str]) {
        drop(run(Command::new("docker").args(words).arg(&self.id)));
    }
}
