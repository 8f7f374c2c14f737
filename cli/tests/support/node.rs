//! A server with one agent, and the processes of its containers.

use std::path::Path;

use rustix::process::{Pid, Signal, kill_process};

use crate::cluster::Cluster;
use crate::program::Program;

/// A server, and one agent that can be killed without it.
pub(crate) struct Node {
    pub(crate) agent: Option<Program>,
    pub(crate) cluster: Cluster,
}

impl Node {
    pub(crate) fn start(options: &str) -> Self {
        Self::start_in(Cluster::of_server_alone(), options)
    }

    pub(crate) fn start_in(cluster: Cluster, options: &str) -> Self {
        let mut node = Self { agent: None, cluster };
        node.start_agent(options);
        node
    }

    pub(crate) fn start_agent(&mut self, options: &str) {
        let directory = self.cluster.place.path("agent");
        let line = format!(
            "agent --network relay --runtime process --node-name node-1 --data-dir {} {options}",
            directory.display()
        );
        self.agent = Some(self.cluster.begin(&line));
    }

    pub(crate) fn kill_agent(&mut self) {
        let agent = self.agent.take().expect("it runs");
        agent.signal(Signal::KILL);
        assert_eq!(agent.end().code, None);
    }

    pub(crate) fn kill_supervisor(&self) {
        let process = number_in(&self.cluster.place.path("agent/supervisor.pid"));
        let process = Pid::from_raw(process).expect("the number of a process");
        kill_process(process, Signal::KILL).expect("it runs");
    }

    /// The process of a pod whose script begins with [`SAY_PROCESS`].
    pub(crate) fn process_of(&self, pod: &str) -> i32 {
        process_in(&self.cluster.wait_line(pod, "process "))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Gently, so that it ends the containers.
        if let Some(agent) = self.agent.take() {
            agent.signal(Signal::TERM);
            let output = agent.end();
            assert!(std::thread::panicking() || output.code == Some(0), "{output:#?}");
        }
    }
}

/// Shell that prints the number of its process. $$ stands for one $ in a container's command.
pub(crate) const SAY_PROCESS: &str = "echo process $$$$";

pub(crate) fn process_in(line: &str) -> i32 {
    let number = line.trim().rsplit(' ').next();
    number
        .and_then(|number| number.parse().ok())
        .unwrap_or_else(|| panic!("no number of a process in {line:?}"))
}

pub(crate) fn number_in(file: &Path) -> i32 {
    let text = std::fs::read_to_string(file).expect("a file with a number");
    text.trim().parse().expect("a number")
}
