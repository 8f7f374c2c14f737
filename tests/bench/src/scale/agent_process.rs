//! A process with many agents ([`super::agents`]), as the measurement sees it: how their sessions and their timers are.

use std::io::{BufRead, BufReader};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::Arc;

use anyhow::Context;
use bosun_local_cluster::Process;
use parking_lot::{Mutex, MutexGuard};

use super::agents::{Contact, INVITATION, Report};
use super::cores::Cores;
use crate::process::spawn;
use crate::servers::Servers;

/// The nodes of one process; they die with it.
pub(super) struct AgentProcess {
    process: Process,
    /// Sums up what was reported since the latest [`AgentProcess::take`].
    reported: Arc<Mutex<Report>>,
    /// The process ends when this is closed, so also if this program is killed.
    _stdin: ChildStdin,
}

impl AgentProcess {
    /// Starts so many agents. The names of their nodes begin with `prefix`.
    pub(super) fn start(
        servers: &Servers,
        cores: &Cores,
        prefix: &str,
        count: usize,
    ) -> anyhow::Result<Self> {
        let mut command = Command::new("taskset");
        command
            .args(["--cpu-list", &cores.agents])
            .arg(std::env::current_exe()?)
            .args(["agents", "--prefix", prefix, "--count", &count.to_string()])
            .args(["--servers", &servers.machines.addresses.join(",")])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        match servers.invitation.as_ref() {
            Some(invitation) => command.env(INVITATION, invitation.to_string()),
            None => command.env_remove(INVITATION),
        };
        let mut process = spawn(&mut command)?;
        let pipes = process.stdin.take().zip(process.stdout.take());
        let (stdin, stdout) = pipes.context("the agents have no pipes")?;
        let reported = Arc::new(Mutex::new(Report::default()));
        let sum = Arc::clone(&reported);
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                match serde_json::from_str(&line) {
                    Ok(report) => add(&mut lock(&sum), report),
                    Err(error) => println!("the agents have printed {line:?}: {error}"),
                }
            }
        });
        Ok(Self {
            process,
            reported,
            _stdin: stdin,
        })
    }

    /// The latest [`Report::contact`].
    pub(super) fn contact(&self) -> Option<Contact> {
        lock(&self.reported).contact
    }

    /// What was reported since this was last called.
    pub(super) fn take(&self) -> Report {
        let mut reported = lock(&self.reported);
        let left = Report {
            contact: reported.contact,
            ..Report::default()
        };
        std::mem::replace(&mut *reported, left)
    }

    /// Kills all agents in the same instant.
    pub(super) fn kill(self) {
        drop(self.process);
    }
}

fn lock(reported: &Mutex<Report>) -> MutexGuard<'_, Report> {
    reported.lock()
}

fn add(sum: &mut Report, next: Report) {
    sum.begun += next.begun;
    sum.leases_expired += next.leases_expired;
    sum.contact = next.contact;
    sum.late = sum.late.max(next.late);
}
