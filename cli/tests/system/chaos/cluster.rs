//! The cluster of this test, made of processes or of containers, and where its containers leave their records.

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use bosun_local_cluster::{Layout, Machine, Needs, Network};

use crate::chaos::container::{Compose, RECORDS};
use crate::chaos::login;

/// Servers; a majority of them is needed.
const SERVERS: usize = 3;
/// Nodes that run pods.
pub(crate) const NODES: usize = 3;

/// The machines of a run.
pub(crate) struct Cluster {
    machines: bosun_local_cluster::Cluster,
    /// Outlives its containers.
    compose: Option<Compose>,
    directory: PathBuf,
}

impl Cluster {
    /// Sets up machines made of processes below `directory` and starts their programs.
    pub(crate) fn of_processes(directory: &Path) -> Result<Self> {
        std::fs::create_dir(directory.join("records"))?;
        let network = Network::make()
            .context("this test needs root and the Debian packages iproute2, nftables and util-linux")?;
        let mut layout = Layout::new(env!("CARGO_BIN_EXE_bosun"), directory);
        layout
            .agent_options
            .extend(["--max-pods", "40"].map(str::to_owned));
        layout.has_breakable_servers = true;
        let machines = layout.start(Some(network))?;
        for (needs, package) in [(Needs::WallClocks, "libfaketime"), (Needs::Tracer, "strace")] {
            ensure!(
                machines.can(needs),
                "this test needs the Debian package {package}"
            );
        }
        Ok(Self {
            machines,
            compose: None,
            directory: directory.to_owned(),
        })
    }

    /// Brings up the compose file in the root of the repository.
    pub(crate) fn of_containers(directory: &Path) -> Result<Self> {
        let records = directory.join("records");
        std::fs::create_dir(&records)?;
        let names = |what: &str, count: usize| -> Vec<_> {
            (1..=count).map(|number| format!("{what}-{number}")).collect()
        };
        let (servers, nodes) = (names("server", SERVERS), names("node", NODES));
        let compose = Compose::up(directory, &records, &[servers.clone(), nodes.clone()].concat())?;
        let machines = |names: &[String]| -> Result<_> {
            let machine = |name: &String| Ok(Box::new(compose.container(name)?) as Box<dyn Machine>);
            names.iter().map(machine).collect()
        };
        // The ports that the file publishes.
        let addresses: Vec<String> = (1..=SERVERS)
            .map(|number| format!("127.0.0.1:760{number}"))
            .collect();
        let host = login::log_in(&compose.invite(&addresses)?, &addresses)?;
        Ok(Self {
            machines: bosun_local_cluster::Cluster::new(
                machines(&servers)?,
                machines(&nodes)?,
                addresses,
                host,
            ),
            compose: Some(compose),
            directory: directory.to_owned(),
        })
    }

    /// Where the records of containers are, as this test sees them.
    pub(crate) fn records(&self) -> PathBuf {
        self.directory.join("records")
    }

    /// The same, as the containers see them.
    pub(crate) fn records_inside(&self) -> PathBuf {
        self.compose
            .as_ref()
            .map_or_else(|| self.records(), |_| RECORDS.into())
    }

    /// The last lines of each machine's log.
    pub(crate) fn log_ends(&self) -> String {
        match &self.compose {
            Some(compose) => compose.logs("12"),
            None => self.machines.log_ends(),
        }
    }

    /// Copies what ends with this test to where it can be looked at.
    pub(crate) fn keep(&self) -> Result<()> {
        if let Some(compose) = &self.compose {
            std::fs::write(self.directory.join("compose.log"), compose.logs("all"))?;
        }
        self.on_small_disk("cp -a . ../data-kept")
            .context("keep the small disk")
    }
}

impl Deref for Cluster {
    type Target = bosun_local_cluster::Cluster;

    fn deref(&self) -> &Self::Target {
        &self.machines
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.machines
    }
}
